/*
 * graphql/workarounds.h - the workarounds that this plugin reads; workarounds.c describes them
 */
#ifndef GRAPHQL_WORKAROUNDS_H
#define GRAPHQL_WORKAROUNDS_H

#include <meerkat/workaround.h>

extern struct mk_workaround wa_answers, wa_documents, wa_ban, wa_contacts, wa_existence, wa_export,
	wa_global_bin, wa_last_activity, wa_metrics, wa_old_users, wa_raw_tokens, wa_rooms;
extern struct mk_workaround *const workarounds[];

#endif
