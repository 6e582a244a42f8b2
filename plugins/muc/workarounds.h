/*
 * muc/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef MUC_WORKAROUNDS_H
#define MUC_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_addressee, wa_archive_view, wa_discovery, wa_errors, wa_fewer_notices, wa_form,
	wa_member_lists, wa_new_rooms, wa_password_retry, wa_presence, wa_public_list, wa_request_ids,
	wa_reserved_nicks, wa_temporary_archives, wa_room_preferences, wa_nfkc_resources, wa_open_rooms;
extern struct mk_workaround wa_cut_lists, wa_first_settings, wa_password_checkbox, wa_private_archive;
extern struct mk_workaround *const workarounds[];

#endif
