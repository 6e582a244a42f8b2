/*
 * pubsub/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef PUBSUB_WORKAROUNDS_H
#define PUBSUB_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_collections, wa_defaults, wa_discovery, wa_errors, wa_forms, wa_items,
	wa_notices, wa_strict_pep, wa_caps_forget;
extern struct mk_workaround wa_first_bookmark;
extern struct mk_workaround *const workarounds[];

#endif
