/*
 * adapter/invalidate.c - broadcasts changes of accounts, and applies those of peers
 * (core/account/invalidate.c)
 */
#include "cluster/adapter/adapter.h"

#include "account/account.h"
#include "cluster/adapter/replicas.h"
#include "cluster/channel/channel.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "loop/job.h"
#include "session/session.h"
#include "store/journal.h"
#include "store/store.h"
#include "base/ban.h"

struct broadcast { struct mk_msg msg; struct mk_buf body; };

static void send_to_peer(int peer, void *arg)
{
	const struct broadcast *n = arg;

	mk_channel_send(peer, MK_FRAME_INVALIDATE, (struct mk_str){ n->body.p, n->body.n }, NULL,
		MK_ACK_RECEIVED);
}

static void send_to_all(struct mk_msg *m)
{
	struct broadcast *n = MK_CONTAINER(m, struct broadcast, msg);

	mk_adapter_each(send_to_peer, n);
	explicit_bzero(n->body.p, n->body.cap);
	mk_buf_free(&n->body);
	mk_free(n);
}

static struct mk_str text_of(const char *z) { return z != NULL ? mk_strz(z) : MK_STR_NONE; }

void mk_adapter_broadcast_account(const struct mk_account_change *what)
{
	struct broadcast *n;

	if (mk_worker_count == 0)
		return;
	n = mk_alloc(sizeof *n);
	mk_field_add_int(&n->body, what->kind);
	mk_field_add_str(&n->body, mk_strz(mk_jid_full(what->user)));
	mk_field_add_str(&n->body, text_of(what->condition));
	mk_field_add_str(&n->body, text_of(what->text));
	mk_field_add_int(&n->body, (uint64_t)what->since_ms);
	if (what->last != NULL) {
		struct mk_buf xml = { 0 };
		mk_stanza_render_alone(&xml, what->last, NULL);
		mk_field_add_str(&n->body, (struct mk_str){ xml.p, xml.n });
		mk_buf_free(&xml);
	} else {
		mk_field_add_str(&n->body, MK_STR_NONE);
	}
	n->msg.fn = send_to_all;
	mk_worker_post(mk_home_of(what->user), &n->msg);
	if (what->kind == MK_ACCOUNT_REMOVED)
		mk_message_failover_forget_account(what->user, INT64_MAX);
}

struct received {
	struct mk_msg msg;
	struct mk_account_change what;
	struct mk_jid *user;
	char *condition, *text;
};

/* The journal and the replicas on this node may have stanzas of an account that another node has removed. */
struct removal { struct mk_job job; struct mk_jid *user; int64_t received_ms; };

static void mark_stanzas(struct mk_job *job, void *)
{
	const struct removal *r = MK_CONTAINER(job, struct removal, job);

	mk_journal_forget_account(r->user, r->received_ms);
	mk_message_failover_forget_account(r->user, r->received_ms);
}

static void removal_free(struct mk_job *job)
{
	struct removal *r = MK_CONTAINER(job, struct removal, job);

	mk_jid_unref(&r->user);
	mk_free(r);
}

static void start_marking(const struct mk_jid *user)
{
	struct removal *r = mk_alloc(sizeof *r);

	*r = (struct removal){ { .run = mark_stanzas, .done = removal_free }, mk_jid_ref(user),
		mk_wall_ms() };
	mk_pool_submit(mk_cpu_pool(), &r->job);
}

static void apply(struct mk_msg *m)
{
	struct received *h = MK_CONTAINER(m, struct received, msg);

	mk_account_apply_change(&h->what);
	if (h->what.kind == MK_ACCOUNT_REMOVED)
		start_marking(h->user);
	if (h->what.last != NULL)
		mk_stanza_unref(&h->what.last);
	mk_jid_unref(&h->user);
	mk_free(h->condition);
	mk_free(h->text);
	mk_free(h);
}

static char *copy(struct mk_str s) { return s.n != 0 ? mk_strndup(s.p, s.n) : NULL; }

bool mk_adapter_receive_change(const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	struct received *h = mk_alloc(sizeof *h);
	struct mk_str user, last;

	h->what.kind = (uint8_t)mk_field_int(&b, UINT8_MAX);
	user = mk_field_str(&b, 3071);
	h->what.condition = h->condition = copy(mk_field_str(&b, 64));
	h->what.text = h->text = copy(mk_field_str(&b, 65536));
	h->what.since_ms = (int64_t)mk_field_int(&b, INT64_MAX);
	last = mk_field_str(&b, UINT32_MAX);
	if (mk_fields_end(&b) < 0 || mk_jid_parse(user, &h->user) < 0) {
		mk_free(h->condition);
		mk_free(h->text);
		mk_free(h);
		return false;
	}
	h->what.user = h->user;
	if (last.n != 0 && (h->what.last = mk_adapter_stanza(last, 0)) != NULL)
		mk_stanza_seal(h->what.last);
	h->msg.fn = apply;
	mk_worker_post(mk_home_of(h->user), &h->msg);
	return true;
}
