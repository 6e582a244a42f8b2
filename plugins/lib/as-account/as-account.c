/*
 * as-account.c - passes a stanza to an account's home, and sends it from there
 */
#include "as-account.h"

#include <meerkat/region.h>
#include <meerkat/send.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/send-guard.h>

#define ANSWER_MS 20000 /* for an IQ */
#define HOME_MS 30000   /* for the account's home */

static void on_answer(struct mk_inst *, const struct mk_stanza *answer, void *data)
{
	struct mk_cluster_question *q = data;

	mk_cluster_answer(&q, answer != NULL ? 0 : -MK_ETIMEOUT,
		answer != NULL ? mk_stanza_write(mk_turn_arena(), answer) : MK_STR_NONE);
}

static void on_sent(struct mk_inst *, uint16_t error, const char *text, void *data)
{
	struct mk_cluster_question *q = data;

	mk_cluster_answer(&q, 0, error != 0 ? mk_strz(as_account_refusal(error, text)) : MK_STR_NONE);
}

struct query {
	struct mk_stanza *stanza;
	struct mk_cluster_question *question;
	int may;
};

static void check_lists(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct query *q = data;

	q->may = mk_blocking_check(i, st, mk_stanza_from(q->stanza), mk_stanza_to(q->stanza),
		MK_BLOCKING_OTHER);
}

static void lists_checked(struct mk_inst *i, void *data)
{
	struct query *q = data;

	if (q->may == 1) {
		mk_iq_ask_for(i, &q->stanza, NULL, ANSWER_MS, on_answer, q->question);
	} else {
		mk_cluster_answer(&q->question, q->may,
			mk_strz(as_account_refusal(MK_ERR_NOT_ACCEPTABLE, NULL)));
		mk_stanza_unref(&q->stanza);
	}
	mk_free(q);
}

/* Takes s. An IQ does not pass the handlers of what clients send, so the sender's lists are asked here. */
static void send_query(struct mk_inst *i, struct mk_stanza *s, struct mk_cluster_question *question)
{
	struct query *q = mk_alloc(sizeof *q);
	bool is_checked = !mk_jid_bare_eq(mk_stanza_from(s), mk_stanza_to(s)) &&
		mk_blocking_needs_check(i, mk_stanza_from(s));

	*q = (struct query){ s, question, is_checked ? -MK_EAGAIN : 1 };
	if (is_checked)
		mk_job(i, check_lists, lists_checked, q);
	else
		lists_checked(i, q);
}

static void on_stanza(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_elem *text;
	struct mk_stanza *s;

	if (q == NULL)
		return;
	if (mk_elem_read(mk_turn_arena(), m->bytes, &text) < 0 || mk_stanza_from_elem(text, &s) < 0)
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
	else if (mk_stanza_kind(s) == MK_IQ)
		send_query(i, s, q);
	else
		mk_send_as_account(i, &s, on_sent, q);
}

int as_account_start(struct mk_inst *i)
{
	return mk_cluster_handle(i, "stanza", 1, on_stanza);
}

struct refused {
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data);
	void *data;
	uint16_t error;
};

static void report_refusal(struct mk_inst *i, void *data)
{
	struct refused *r = data;

	r->done(i, &(struct mk_cluster_reply){ .bytes = mk_strz(as_account_refusal(r->error, NULL)) }, 1,
		r->data);
	mk_free(r);
}

void as_account_send(struct mk_inst *i, const struct mk_jid *account, const struct mk_stanza *s, bool is_own,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data),
	void *data)
{
	const uint16_t error = is_own && mk_stanza_kind(s) == MK_IQ ? mk_send_guard_refusal(i, s) : 0;

	if (error != 0) {
		struct refused *r = mk_alloc(sizeof *r);

		*r = (struct refused){ done, data, error };
		mk_worker_ask(i, mk_worker_here(), report_refusal, r);
		return;
	}
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = "stanza",
		.node = MK_CLUSTER_HOME,
		.about = account,
		.bytes = mk_stanza_write(mk_turn_arena(), s) };

	mk_region_ask(i, &m, HOME_MS, done, data);
}
