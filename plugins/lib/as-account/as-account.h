/*
 * as-account.h - sends a stanza in an account's name, at that account's home
 */
#ifndef AS_ACCOUNT_H
#define AS_ACCOUNT_H

#include <meerkat/cluster.h>
#include <meerkat/plugin.h>

/* From start(). */
int as_account_start(struct mk_inst *i);

/*
 * Has s, which is borrowed, sent at the home of the bare address account. The reply's bytes are empty if a
 * message or presence was accepted. Otherwise they are the XML of an IQ's answer, or as_account_refusal.
 * is_own: the user herself asks, and no administrator, so an IQ has to pass the filters of what she sends.
 */
void as_account_send(struct mk_inst *i, const struct mk_jid *account, const struct mk_stanza *s, bool is_own,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data),
	void *data);

/* Each plugin defines this, because nodes of older releases read its own format. text may be NULL. */
const char *as_account_refusal(uint16_t error, const char *text);

#endif
