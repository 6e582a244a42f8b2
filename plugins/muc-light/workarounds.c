/*
 * muc-light/workarounds.c - what differs with `compatibility: mongooseim`
 */
#include "workarounds.h"

struct mk_workaround wa_service = MK_WORKAROUND("muc-light.service", 0,
	"The service lists MongooseIM's features, sorts rooms by localpart, and refuses messages with "
	"`bad-request`.");
struct mk_workaround wa_existence = MK_WORKAROUND("muc-light.existence", MK_WEAKENS,
	"The APIs tell a user whether a room exists that the user is not in.");
struct mk_workaround wa_silent_creation = MK_WORKAROUND("muc-light.silent-creation", 0,
	"The owner gets no notice of a room that an API creates without other members.");
struct mk_workaround wa_notice_ids = MK_WORKAROUND("muc-light.notice-ids", 0,
	"A notice to the remaining members has the `<stanza-id/>` of its entry in the archive.");
struct mk_workaround wa_room_preferences = MK_WORKAROUND_REF("mam.room-preferences");

struct mk_workaround *const workarounds[] = { &wa_service, &wa_existence, &wa_silent_creation,
	&wa_notice_ids, &wa_room_preferences, NULL };
