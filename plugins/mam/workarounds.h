/*
 * mam/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef MAM_WORKAROUNDS_H
#define MAM_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_results, wa_skip_messages, wa_room_preferences;
extern struct mk_workaround wa_one_page, wa_whole_seconds;
extern struct mk_workaround *const workarounds[];

#endif
