/*
 * inbox/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef INBOX_WORKAROUNDS_H
#define INBOX_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_bin_rooms, wa_counts, wa_microseconds, wa_form_errors, wa_addressee;
extern struct mk_workaround *const workarounds[];

#endif
