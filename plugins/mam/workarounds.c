/*
 * mam/workarounds.c - what differs with `compatibility: mongooseim`, and for some apps
 */
#include "workarounds.h"

struct mk_workaround wa_results = MK_WORKAROUND("mam.results", 0,
	"A result's `<delay/>` names the sender, times have six decimals, `simple` leaves out count and "
	"index, and an id that can't be MongooseIM's gets `not-acceptable`.");
struct mk_workaround wa_skip_messages = MK_WORKAROUND("mam.skip-messages", 0,
	"Markers that are passed on with a delay, fastenings that name no message, and the history that a "
	"room sends to a user are not archived.");
struct mk_workaround wa_room_preferences = MK_WORKAROUND("mam.room-preferences", 0,
	"The owners of a room can set preferences for its archive.");
struct mk_workaround wa_one_page = MK_WORKAROUND("mam.one-page", MK_FOR_APPS,
	"Kaidan, which catches up with a single query, gets `max_page` results for it, and is sent its "
	"undelivered messages if they fill a `page`.");
struct mk_workaround wa_whole_seconds = MK_WORKAROUND("mam.whole-seconds", MK_FOR_APPS,
	"An `end` without a fraction includes its whole second if the query asks for what precedes a message "
	"of that second, as Dino's queries do.");

struct mk_workaround *const workarounds[] = { &wa_results, &wa_skip_messages, &wa_room_preferences,
	&wa_one_page, &wa_whole_seconds, NULL };
