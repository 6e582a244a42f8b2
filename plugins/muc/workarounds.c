/*
 * muc/workarounds.c - what differs with `compatibility: mongooseim`, and for some apps
 */
#include "workarounds.h"

struct mk_workaround wa_addressee = MK_WORKAROUND("muc.addressee", 0,
	"A private message keeps the occupant's address that it was sent to, which the inbox shows as "
	"`to`.");
struct mk_workaround wa_archive_view = MK_WORKAROUND("muc.archive-view", 0,
	"Archived messages lack the room's ids, and readers see their own address even in an anonymous "
	"room.");
struct mk_workaround wa_discovery = MK_WORKAROUND("muc.discovery", 0,
	"The service and its rooms list MongooseIM's features, which lack hats, moderation and occupant "
	"ids, and a page has 1,000 rooms, named by localpart.");
struct mk_workaround wa_errors = MK_WORKAROUND("muc.errors", 0,
	"Refusals by rooms and the service have MongooseIM's conditions.");
struct mk_workaround wa_fewer_notices = MK_WORKAROUND("muc.fewer-notices", 0,
	"Rooms send no status 104, 170 or 171 as a message, and no message about the affiliation of "
	"somebody outside.");
struct mk_workaround wa_form = MK_WORKAROUND("muc.form", 0,
	"The configuration also has `allow_query_users` and `allow_private_messages`.");
struct mk_workaround wa_member_lists = MK_WORKAROUND("muc.member-lists", MK_WEAKENS,
	"The roles in `getmemberlist` get all lists with real addresses, even in an anonymous room, unless "
	"the field names all three roles.");
struct mk_workaround wa_new_rooms = MK_WORKAROUND("muc.new-rooms", 0,
	"By default a new room takes 200 occupants, lets participants set the subject, and shows the "
	"member list only to admins and owners.");
struct mk_workaround wa_open_rooms = MK_WORKAROUND("muc.open-rooms", MK_WEAKENS,
	"Unlisted rooms admit users of other domains and servers, and by default anybody creates rooms, "
	"which are listed and temporary.");
struct mk_workaround wa_password_retry = MK_WORKAROUND("muc.password-retry", 0,
	"`password_url` is asked again right after a failure.");
struct mk_workaround wa_presence = MK_WORKAROUND("muc.presence", 0,
	"The reason for a removal is the first status code, clients that share a nickname see each other, "
	"and most errors from an occupant remove that occupant.");
struct mk_workaround wa_public_list = MK_WORKAROUND("muc.public-list", MK_WEAKENS,
	"Anybody can list the nicknames in a new room, until its owner clears `public_list`.");
struct mk_workaround wa_request_ids = MK_WORKAROUND("muc.request-ids", 0,
	"A request between occupants keeps its id, unless its sender has several clients in the room.");
struct mk_workaround wa_reserved_nicks = MK_WORKAROUND("muc.reserved-nicks", 0,
	"A room can't reserve a nickname that another user has registered with the service.");
struct mk_workaround wa_temporary_archives = MK_WORKAROUND("muc.temporary-archives", 0,
	"Temporary rooms have an archive while they exist.");
struct mk_workaround wa_room_preferences = MK_WORKAROUND_REF("mam.room-preferences");
struct mk_workaround wa_nfkc_resources = MK_WORKAROUND_REF("core.nfkc-resources");
struct mk_workaround wa_cut_lists = MK_WORKAROUND("muc.cut-lists", MK_FOR_APPS,
	"Movim submits only one address of a room's admins and of its owners. So such a form demotes nobody "
	"if its sender's resource begins with `movim`.");
struct mk_workaround wa_first_settings = MK_WORKAROUND("muc.first-settings", MK_FOR_APPS,
	"If its first form changes a room's settings, the room announces that, since Dino shows the name and "
	"offers encryption only then.");
struct mk_workaround wa_password_checkbox = MK_WORKAROUND("muc.password-checkbox", MK_FOR_APPS,
	"A new password protects a room even if its checkbox in the form is not set.");
struct mk_workaround wa_private_archive = MK_WORKAROUND("muc.private-archive", MK_FOR_APPS,
	"Clearing only `enablelogging` leaves the archive of a private room on, since Conversations and "
	"Monal take that field for a public log.");

struct mk_workaround *const workarounds[] = { &wa_addressee, &wa_archive_view, &wa_discovery, &wa_errors,
	&wa_fewer_notices, &wa_form, &wa_member_lists, &wa_new_rooms, &wa_password_retry, &wa_presence,
	&wa_public_list, &wa_request_ids, &wa_reserved_nicks, &wa_temporary_archives, &wa_room_preferences,
	&wa_nfkc_resources, &wa_open_rooms,
	&wa_cut_lists, &wa_first_settings, &wa_password_checkbox, &wa_private_archive, NULL };
