/*
 * muc-light/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef MUC_LIGHT_WORKAROUNDS_H
#define MUC_LIGHT_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_service, wa_existence, wa_silent_creation, wa_notice_ids, wa_room_preferences;
extern struct mk_workaround *const workarounds[];

#endif
