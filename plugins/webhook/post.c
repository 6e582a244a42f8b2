/*
 * webhook/post.c - checks the secret and the rate, and gives the message to the room
 *
 * At the room's home, so the rate is exact in a cluster. Each post reads storage, so a revocation takes
 * effect at once.
 */
#include "webhook.h"

#include <meerkat/activity.h>
#include <meerkat/carry.h>
#include <meerkat/rate.h>

enum { TIMEOUT_MS = 20 * 1000, RATE_PERIOD_MS = 60 * 1000 };

struct post {
	struct mk_cluster_question *question;
	struct mk_jid *room;
	char *name;                    /* of the webhook, once it is found      */
	int error;                     /* until then                            */
	size_t n;
	char bytes[];                  /* of the cluster message                */
};

static void finish(struct post *p, int error)
{
	mk_cluster_answer(&p->question, error, MK_STR_NONE);
	mk_jid_unref(&p->room);
	mk_free(p->name);
	mk_free(p);
}

static void on_answer(struct mk_inst *, const struct mk_stanza *answer, void *post)
{
	const struct mk_elem *e =
		answer != NULL ? mk_elem_child(mk_stanza_elem(answer), "error", NULL) : NULL;

	if (e == NULL)
		finish(post, answer != NULL ? 0 : -MK_ETIMEOUT);
	else if (mk_elem_child(e, "item-not-found", NULL) != NULL || mk_elem_child(e, "gone", NULL) != NULL)
		finish(post, -MK_EAUTH);
	else
		finish(post, mk_elem_child(e, "not-acceptable", NULL) != NULL ? -MK_EINVAL : -MK_EAGAIN);
}

static void find_webhook(struct mk_inst *, struct mk_store *st, void *data)
{
	struct post *p = data;
	struct mk_rows rows;

	if (store_list(st, p->room, &rows) < 0)
		return;
	p->error = -MK_EAUTH;
	for (uint32_t k = 0; k < rows.n && p->name == NULL; k++) {
		const struct mk_value *v = rows.row[k].v;
		int r;

		if (v[C_HASH].as.b.n != HASH_BYTES || !mk_equal_ct(v[C_HASH].as.b.p, p->bytes, HASH_BYTES))
			continue;
		r = store_check_maker(st, v);
		if (r == -MK_EAGAIN)
			p->error = r;
		if (r != 0)
			continue;
		p->name = mk_strndup(v[C_NAME].as.b.p, v[C_NAME].as.b.n);
		/* The webhook would end with its maker's account. */
		const struct mk_maker maker = store_maker(st, v);
		struct mk_jid *account = NULL;

		if (!maker.is_token && mk_jid_parsez(maker.name, &account) == 0)
			mk_account_used(account);
		mk_jid_unref(&account);
	}
}

static bool is_within_rate(struct mk_inst *i, const struct post *p)
{
	const struct settings *c = mk_inst_conf(i);
	const char *key = mk_arena_printf(mk_turn_arena(), "%s/%s", mk_jid_full(p->room), p->name);

	return mk_rate_take(mk_inst_data(i), key, c->rate, RATE_PERIOD_MS, mk_now_usec() / 1000);
}

static void ask_room(struct mk_inst *i, void *data)
{
	struct post *p = data;
	struct mk_stanza *iq;
	struct mk_elem *e;

	if (p->name == NULL || !is_within_rate(i, p)) {
		finish(p, p->name == NULL ? p->error : -MK_ELIMIT);
		return;
	}
	iq = mk_stanza_new(MK_IQ, "set", p->room, p->room);
	e = mk_elem_add_text(mk_stanza_root(iq), "post", MK_NS_ROOM_POST,
		(struct mk_str){ p->bytes + HASH_BYTES, p->n - HASH_BYTES });
	mk_elem_set(e, "nick", p->name);
	mk_iq_ask(i, &iq, TIMEOUT_MS, on_answer, p);
}

void post_handle(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct post *p;

	if (q == NULL)
		return;
	if (m->about == NULL || m->bytes.n <= HASH_BYTES) {
		mk_cluster_answer(&q, -MK_EVERSION, MK_STR_NONE);
		return;
	}
	p = mk_alloc(sizeof *p + m->bytes.n);
	*p = (struct post){ .question = q, .room = mk_jid_ref(m->about), .error = -MK_EAGAIN,
		.n = m->bytes.n };
	memcpy(p->bytes, m->bytes.p, p->n);
	if (mk_region_others() != 0)
		mk_region_job(i, find_webhook, ask_room, p);
	else
		mk_job(i, find_webhook, ask_room, p);
}
