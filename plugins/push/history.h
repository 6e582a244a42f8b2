/*
 * push/history.h - what became of the last notification of each device, for `meerkatctl push why`
 *
 * In memory, on the node that sent it. Any thread.
 */
#ifndef PUSH_HISTORY_H
#define PUSH_HISTORY_H

#include <meerkat/plugin.h>

struct outcome {
	int64_t at_ms;                 /* since 1970                            */
	const char *node, *text;
};

int history_start(struct mk_inst *i);
/* With is_removal, it is also remembered as the account's last removed device. */
void history_note(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	const char *text, bool is_removal);
/* service NULL: of the last removed device. The texts are in a. False: nothing is remembered. */
bool history_find(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	struct mk_arena *a, struct outcome *out);
/* Forgets the last removed device. */
void history_forget(struct mk_inst *i, const struct mk_jid *user);

#endif
