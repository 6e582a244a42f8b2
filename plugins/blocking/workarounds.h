/*
 * blocking/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef BLOCKING_WORKAROUNDS_H
#define BLOCKING_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_pushes, wa_privacy_lists, wa_lenient;
extern struct mk_workaround *const workarounds[];

#endif
