/*
 * account/rights.c - reports changed credentials to the plugins of all nodes (meerkat/rights.h)
 *
 * A watcher is a service of its instance, so it is withdrawn when the instance stops. A node that may
 * have missed reports runs `domain refresh`, which calls mk_rights_check_all.
 */
#include "account/rights.h"

#include "account/account.h"
#include "account/record.h"
#include "account/removal.h"
#include "base/buf.h"
#include "domain/domain.h"
#include "loop/worker.h"
#include "plugin/inst.h"
#include "session/credential.h"
#include "base/ban.h"

#define SERVICE MK_RIGHTS_WATCHER
#define MESSAGE "rights"               /* one byte, the reason; then the address, if there is one */

/* The host types that have had a watcher. Only the main thread may walk mk_host_types. This list only
 * grows, and host types are never freed, so any thread may walk it. */
struct watched { const struct watched *next; const struct mk_host_type *type; };
static _Atomic(const struct watched *) watched;

int mk_rights_watch(struct mk_inst *i, const struct mk_rights_watcher *w)
{
	const struct watched *first = atomic_load(&watched), *known = first;
	int r = mk_inst_may_register(i) ? mk_service_offer(i, SERVICE, 1, w) : -MK_EINVAL;

	while (known != NULL && known->type != i->type)
		known = known->next;
	if (r == 0 && known == NULL) {
		struct watched *added = mk_alloc(sizeof *added);

		*added = (struct watched){ first, i->type };
		atomic_store(&watched, added);
	}
	return r;
}

/* Calls `revoke` of each watcher, or `changed` if st is NULL. */
static int call_watchers(struct mk_store *st, const struct mk_rights_change *c)
{
	int result = 0;

	for (const struct watched *t = atomic_load(&watched); t != NULL; t = t->next) {
		const struct mk_dispatch *d = mk_dispatch(t->type);

		for (uint32_t k = 0; d != NULL && k < d->service_count; k++) {
			const struct mk_rights_watcher *w = d->services[k].r->fns;
			struct mk_inst *i = d->services[k].inst;
			int r = 0;

			/* Each host type also lists the global instances. */
			if (i->type != t->type || !mk_streq(d->services[k].r->name, SERVICE) ||
			    !mk_inst_enter(i))
				continue;
			if (st == NULL && w->changed != NULL)
				w->changed(i, c);
			else if (st != NULL && w->revoke != NULL)
				r = w->revoke(i, st, c);
			if (r < 0)
				mk_log(i, MK_ERROR, "grants could not be revoked; repeat the change",
					"of=%s reason=%s", mk_jid_full(c->who), mk_strerror(-r));
			mk_inst_leave(i);
			result = result < 0 ? result : r;
		}
	}
	return result;
}

bool mk_rights_affects(const struct mk_rights_change *c, const struct mk_jid *j)
{
	if (c->who == NULL)
		return true;
	return mk_jid_local(c->who).n != 0 ? mk_jid_bare_eq(c->who, j)
		: mk_str_eq(mk_jid_domain(c->who), mk_jid_domain(j));
}

/* ---- this node ------------------------------------------------------------------------------- */

static void on_worker(struct mk_worker *, void *change)
{
	call_watchers(NULL, change);
	mk_credentials_recheck(((const struct mk_rights_change *)change)->who);
}

static void notify_workers(const struct mk_jid *who, enum mk_change_reason reason)
{
	struct mk_rights_change c = { sizeof c, reason, who };

	if (mk_worker_count != 0)
		mk_workers_call(on_worker, &c);
}

struct received { struct mk_msg msg; struct mk_jid *who; uint8_t reason; };

static void on_received(struct mk_msg *m)
{
	struct received *x = MK_CONTAINER(m, struct received, msg);

	call_watchers(NULL, &(struct mk_rights_change){ sizeof(struct mk_rights_change), x->reason, x->who });
	mk_credentials_recheck(x->who);
	mk_jid_unref(&x->who);
	mk_free(x);
}

/* As notify_workers, but it does not wait for them. */
static void post_to_workers(const struct mk_jid *who, uint8_t reason)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct received *x = mk_alloc(sizeof *x);

		*x = (struct received){ .msg.fn = on_received, .who = who != NULL ? mk_jid_ref(who) : NULL,
			.reason = reason };
		mk_worker_post(mk_worker(k), &x->msg);
	}
}

/* A reload must not hang on a worker that does. */
void mk_rights_check_all(void) { post_to_workers(NULL, MK_CHANGE_OTHER); }

/* ---- other nodes ----------------------------------------------------------------------------- */

static void on_message(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_jid *who = NULL;
	uint8_t reason = MK_CHANGE_OTHER;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	/* Without a usable address, all rights are checked. */
	if (m->bytes.n > 1 && mk_jid_parse((struct mk_str){ m->bytes.p + 1, m->bytes.n - 1 }, &who) == 0)
		reason = (uint8_t)m->bytes.p[0];
	/* The report of the password cache may be handled later, on another worker. */
	if (who != NULL && mk_jid_local(who).n != 0)
		mk_account_forget(who);
	if (who != NULL)
		mk_record_forget(who);
	post_to_workers(who, reason);
	mk_jid_unref(&who);
}

void mk_rights_cluster_start(void)
{
	mk_cluster_handle(NULL, MESSAGE, 1, on_message);
	mk_ranks_cluster_start();
}

static bool send_to_node(void *message, int node)
{
	struct mk_cluster_msg *m = message;

	m->node = node;
	mk_cluster_tell(NULL, m);
	return true;
}

static _Thread_local unsigned broadcast_count;

unsigned mk_rights_broadcast_count(void) { return broadcast_count; }

void mk_rights_broadcast(const char *name, struct mk_str bytes)
{
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = name, .bytes = bytes };

	broadcast_count++;
	if (mk_worker_count != 0)
		mk_cluster_each(send_to_node, &m);
}

void mk_rights_changed(const struct mk_jid *who, enum mk_change_reason reason)
{
	struct mk_buf bytes = { 0 };

	mk_buf_printf(&bytes, "%c%s", (char)reason, who != NULL ? mk_jid_full(who) : "");
	mk_rights_broadcast(MESSAGE, (struct mk_str){ bytes.p, bytes.n });
	mk_buf_free(&bytes);
	notify_workers(who, reason);
}

/* For the plugins that do not run now. */
static int record_change(struct mk_store *st, const struct mk_jid *who, enum mk_change_reason reason)
{
	if (reason == MK_CHANGE_REMOVED)
		return mk_removal_mark(st, who);
	if (reason == MK_CHANGE_RESET)
		return mk_record_change(st, who, MK_RECORD_RESET);
	return reason == MK_CHANGE_CREDENTIALS ? mk_record_change(st, who, MK_RECORD_CREDENTIALS) : 0;
}

int mk_rights_revoke(struct mk_store *st, const struct mk_jid *who, enum mk_change_reason reason)
{
	int recorded = record_change(st, who, reason);
	int r = call_watchers(st, &(struct mk_rights_change){ sizeof(struct mk_rights_change), reason, who });

	mk_rights_changed(who, reason);
	return recorded < 0 ? recorded : r;
}

/* ---- the rights that hold now ---------------------------------------------------------------- */

bool mk_account_is_active(const struct mk_jid *account)
{
	return mk_domain_of(account) != NULL && !mk_account_is_suspended(account);
}

struct question { const struct mk_jid *account; enum mk_rights rights; };

static bool ask_for_rights(struct mk_inst *giver, const void *fns, void *arg)
{
	struct question *q = arg;
	enum mk_rights rights = ((const struct mk_administrators_svc *)fns)->rights(giver, q->account);

	if (rights > q->rights)
		q->rights = rights;
	return true;
}

enum mk_rights mk_account_rights(const struct mk_jid *account)
{
	struct question q = { account, MK_RIGHTS_NONE };

	if (mk_jid_local(account).n != 0 && mk_domain_of(account) != NULL)
		mk_service_each(NULL, mk_jid_domain(account), "administrators", 1, ask_for_rights, &q);
	return q.rights;
}

bool mk_account_outranks(const struct mk_jid *account, const struct mk_cmd_asker *asker)
{
	enum mk_rights own = asker->account != NULL ? MK_RIGHTS_NONE
		: asker->domain != NULL ? MK_RIGHTS_DOMAIN : MK_RIGHTS_SERVER;

	if (asker->account != NULL && mk_jid_bare_eq(account, asker->account))
		return false;
	/* A token for some commands ranks below an account that may run all. Otherwise one for `account
	 * password` could take over that account. */
	if (asker->commands != NULL && !asker->only_reads && own != MK_RIGHTS_NONE)
		return mk_account_rank(account) >= own;
	return own != MK_RIGHTS_SERVER && mk_account_rank(account) > own;
}
