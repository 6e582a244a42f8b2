/*
 * http/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef HTTP_WORKAROUNDS_H
#define HTTP_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_unknown_paths, wa_dino_downloads;
extern struct mk_workaround *const workarounds[];

#endif
