/*
 * account/invalidate.c - applies a change of an account to the caches, sessions and plugins in memory
 *
 * In a cluster, the node that made the change broadcasts it, and each peer applies it too.
 */
#include "account/inner.h"

#include <meerkat/credential.h>
#include <meerkat/password.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>

#include "account/record.h"
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "session/session.h"
#include "store/journal.h"
#include "base/ban.h"

#define RECENT 1024
static struct { _Atomic uint64_t hash; _Atomic mk_usec time; } recently_ended[RECENT];

bool mk_account_ended_since(const struct mk_jid *user, mk_usec since)
{
	return recently_ended[user->bare_hash % RECENT].hash == user->bare_hash &&
		recently_ended[user->bare_hash % RECENT].time > since;
}

/* The last ending that came with an id (mk_account_end_all), for the accounts of this worker. */
#define HEARD 64
static _Thread_local struct heard { uint64_t hash; int64_t id, wall_ms; } heard[HEARD];

int64_t mk_account_end_heard_ms(const struct mk_jid *user, int64_t id)
{
	const int64_t node_bits = INT64_C(1023) << 12;
	const struct heard *h = &heard[(user->bare_hash >> 32) % HEARD];

	/* Only the ids of one node are in order. */
	return h->hash == user->bare_hash && id <= h->id && ((id ^ h->id) & node_bits) == 0 ? h->wall_ms
		: INT64_MAX;
}

static void note_heard(const struct mk_account_change *n)
{
	if (n->id != 0)
		heard[(n->user->bare_hash >> 32) % HEARD] =
			(struct heard){ n->user->bare_hash, n->id, mk_wall_ms() };
}

bool mk_ending_spares(const char *text, const struct mk_session *s)
{
	return mk_streq(text, MK_ENDED_BY_CHANGE) && mk_session_credential(s) != 0;
}

static void end_session(struct mk_session *s, const struct mk_account_change *n)
{
	if (n->last != NULL && mk_jid_eq(n->last->to, s->jid) && mk_session_is_open(s))
		mk_session_deliver(s, n->last, NULL);
	mk_session_close(s, MK_CLOSE_KICKED, n->condition, n->text);
}

/* Runs on the account's home worker. kept: NULL, or the client of mk_account_end_other_clients. */
static void end_sessions(const struct mk_account_change *n, const struct mk_jid *kept)
{
	struct mk_entity *e = mk_entity_find(n->user);
	struct mk_session *s, *next;

	recently_ended[n->user->bare_hash % RECENT].hash = n->user->bare_hash;
	recently_ended[n->user->bare_hash % RECENT].time = mk_now_usec();
	note_heard(n);
	if (mk_account_ends != NULL)
		mk_account_ends(n->user);
	if (e == NULL)
		return;
	mk_entity_keep(e);             /* e must outlive its last session */
	for (s = mk_entity_sessions(e); s != NULL; s = next) {
		next = mk_session_next(s);
		if ((kept == NULL || !mk_jid_eq(s->jid, kept)) && !mk_ending_spares(n->text, s))
			end_session(s, n);
	}
	mk_entity_unkeep(e);
}

struct ending { struct mk_account_change change; struct mk_jid *const *user; size_t n; };

static void at_home(struct mk_worker *w, void *arg)
{
	struct ending *x = arg;

	for (size_t k = 0; k < x->n; k++) {
		x->change.user = x->user[k];
		if (mk_home_of(x->user[k]) == w)
			end_sessions(&x->change, NULL);
	}
}

void mk_account_end_here(struct mk_jid *const *user, size_t n, const char *condition, const char *text,
	struct mk_stanza *last)
{
	struct ending x = { { .kind = MK_ACCOUNT_ENDS, .condition = condition, .text = text, .last = last },
		user, n };

	if (mk_worker_count != 0)
		mk_workers_call(at_home, &x);
}

static void broadcast(const struct mk_account_change *n)
{
	if (mk_cluster != NULL)
		mk_cluster->broadcast_account(n);
}

void mk_account_end_all(const struct mk_jid *user, const char *condition, const char *text,
	struct mk_stanza *last)
{
	struct mk_jid *one = mk_jid_ref(user);
	struct ending x = { { .kind = MK_ACCOUNT_ENDS, .user = user, .condition = condition, .text = text,
		.last = last, .id = mk_uid() }, &one, 1 };

	if (mk_worker_count != 0)
		mk_workers_call(at_home, &x);
	broadcast(&x.change);
	mk_jid_unref(&one);
}

static void hear(struct mk_worker *w, void *change)
{
	const struct mk_account_change *n = change;

	if (mk_home_of(n->user) == w)
		note_heard(n);
}

void mk_ended_announce(const struct mk_jid *who)
{
	struct mk_jid *user = mk_jid_to_bare(who);
	struct mk_account_change n = { .kind = MK_ACCOUNT_CHANGED, .user = user, .id = mk_uid() };

	mk_workers_call(hear, &n);
	broadcast(&n);
	mk_jid_unref(&user);
}

struct other_clients { struct mk_store *st; const struct mk_jid *kept; struct mk_jid *user; int err; };

static struct mk_account_change ending_by_change(const struct mk_jid *user)
{
	return (struct mk_account_change){ .kind = MK_ACCOUNT_ENDS, .user = user,
		.condition = "not-authorized", .text = MK_ENDED_BY_CHANGE };
}

static void end_other_sessions(struct mk_worker *w, void *arg)
{
	const struct other_clients *x = arg;
	const struct mk_account_change ending = ending_by_change(x->user);

	if (mk_home_of(x->user) == w)
		end_sessions(&ending, x->kept);
}

static bool end_other_grants(struct mk_inst *giver, const void *fns, void *arg)
{
	struct other_clients *x = arg;

	if (((const struct mk_client_grants_svc *)fns)->end_others(giver, x->st, x->kept) < 0)
		x->err = -MK_EAGAIN;
	return true;
}

/*
 * All sessions of an account are on one node. They end first, so that none renews its grants. The record is
 * for the plugins that do not run now. It comes last, because it would also end those grants of the client
 * that a plugin has failed to renew. It gets the generation of the new password, which older nodes know too.
 */
int mk_account_end_other_clients(struct mk_store *st, const struct mk_jid *client)
{
	struct other_clients x = { st, client, mk_jid_to_bare(client), 0 };
	struct mk_account_record record = { .size = sizeof record };
	const struct mk_account_change ending = ending_by_change(x.user);

	mk_workers_call(end_other_sessions, &x);
	broadcast(&ending);            /* for the logins that are under way there */
	x.err = mk_account_record(st, x.user, &record);
	mk_service_each(NULL, mk_jid_domain(client), "client-grants", 1, end_other_grants, &x);
	if (x.err == 0) {
		x.err = mk_record_end_clients(st, x.user, record.credentials);
		mk_rights_changed(x.user, MK_CHANGE_OTHER);
	}
	mk_jid_unref(&x.user);
	return x.err;
}

void mk_account_changed(const struct mk_jid *user)
{
	mk_account_forget(user);
	broadcast(&(struct mk_account_change){ .kind = MK_ACCOUNT_CHANGED, .user = user });
}

/* Runs on the account's home worker. */
static void plugins_forget(const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(user));
	const struct mk_chain *c = d != NULL ? &d->chain[MK_HOOK_account_removed][0] : NULL;
	const struct mk_ev_account ev = { user };

	for (uint32_t k = 0; c != NULL && k < c->n; k++)
		if (c->h[k].run == MK_INLINE)
			((mk_account_removed_fn *)c->h[k].fn)(c->h[k].inst, &ev);
	for (uint32_t k = 0; d != NULL && k < d->service_count; k++) {
		const struct mk_reg_service *s = d->services[k].r;
		const struct mk_removal_handler *h = s->fns;

		if (s->version == 2 && mk_streq(s->name, MK_REMOVAL) && h->forget != NULL)
			h->forget(d->services[k].inst, user);
	}
}

static void removed_here(struct mk_worker *w, void *arg)
{
	const struct mk_account_change *n = arg;

	if (mk_home_of(n->user) == w)
		plugins_forget(n->user);
}

void mk_account_removed(const struct mk_jid *user)
{
	struct mk_account_change n = { .kind = MK_ACCOUNT_REMOVED, .user = user };

	if (mk_worker_count != 0)
		mk_workers_call(removed_here, &n);
	mk_journal_forget_account(user, INT64_MAX);
	broadcast(&n);
}

int mk_account_reload(struct mk_store *st, const struct mk_jid *user)
{
	mk_account_forget(user);
	mk_record_forget(user);
	if (mk_worker_count != 0)
		mk_workers_call(removed_here, &(struct mk_account_change){ .user = user });
	return mk_suspended_reload(st, user);
}

void mk_account_apply_change(const struct mk_account_change *n)
{
	switch (n->kind) {
	case MK_ACCOUNT_CHANGED:
		note_heard(n);
		mk_account_forget(n->user);
		break;
	case MK_ACCOUNT_ENDS:
		end_sessions(n, NULL);
		break;
	case MK_ACCOUNT_SUSPENDED:
		mk_suspended_add(n->user, n->since_ms, n->text != NULL ? mk_strz(n->text) : MK_STR_NONE);
		break;
	case MK_ACCOUNT_RESUMED:
		mk_suspended_forget(n->user);
		break;
	case MK_ACCOUNT_REMOVED:
		plugins_forget(n->user);
		break;
	}
}
