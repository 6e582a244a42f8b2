/*
 * admin/locks.c - locks by which the nodes take turns at writing an owner's rows (store/turns.h)
 *
 * The node that keeps a lock is chosen by rendezvous hashing over all nodes that are up, so nodes that see
 * each other agree on it. They would not agree on a home node until they are ready, and that moves with each
 * login. On the keeper, the worker of an address that is made of the owner's hash has the lock and its queue.
 */
#include "cluster/admin/admin.h"

#include <inttypes.h>
#include <stdio.h>

#include <meerkat/hash.h>
#include <meerkat/jid.h>

#include "loop/worker.h"
#include "route/nodes.h"
#include "base/ban.h"

/* Ends a lock whose release was lost. Longer than a storage call may take. */
#define LEASE_USEC mk_nodes_timeout(120000000)
#define CHECK_MS   250                 /* whether a holder is still there       */
#define TOKEN_TEXT 17

/* The oldest request for an address holds its lock. */
struct request {
	struct mk_list node;
	struct mk_wtimer timer;
	struct mk_jid *address;        /* ref                                   */
	char token[TOKEN_TEXT];
	int from;
	struct mk_cluster_question *question;  /* NULL once it holds the lock   */
	mk_usec until;
};
static _Thread_local struct mk_list requests;

/* ---- the node that keeps the lock ----------------------------------------------------------- */

/* token NULL: the oldest for this address. */
static struct request *find(const struct mk_jid *address, const char *token)
{
	for (struct mk_list *x = requests.next; x != NULL && x != &requests; x = x->next) {
		struct request *r = MK_CONTAINER(x, struct request, node);

		if (mk_str_eq(mk_jid_bare(r->address), mk_jid_bare(address)) &&
		    (token == NULL || memcmp(r->token, token, TOKEN_TEXT - 1) == 0))
			return r;
	}
	return NULL;
}

static void grant_next(const struct mk_jid *address)
{
	struct request *r = find(address, NULL);

	if (r != NULL && r->question != NULL) {
		r->until = mk_self->now + LEASE_USEC;
		mk_cluster_answer(&r->question, 0, MK_STR_NONE);
	}
}

static void request_end(struct request *r)
{
	mk_list_remove(&r->node);
	mk_wtimer_stop(&r->timer);
	if (r->question != NULL)
		mk_cluster_answer(&r->question, -MK_ECLOSED, MK_STR_NONE);
	grant_next(r->address);
	mk_jid_unref(&r->address);
	mk_free(r);
}

static void check_request(struct mk_wtimer *t)
{
	struct request *r = MK_CONTAINER(t, struct request, timer);

	if (mk_self->now >= r->until || (r->from != MK_CLUSTER_HERE && !mk_cluster->is_up(r->from)))
		request_end(r);
	else
		mk_wtimer_start(t, CHECK_MS, check_request);
}

static bool is_well_formed(const struct mk_cluster_msg *m)
{
	return m->about != NULL && m->bytes.n == TOKEN_TEXT - 1;
}

static void on_lock(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q == NULL)
		return;
	if (!is_well_formed(m)) {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	if (requests.next == NULL)
		mk_list_init(&requests);
	struct request *r = mk_alloc(sizeof *r);
	r->address = mk_jid_to_bare(m->about);
	memcpy(r->token, m->bytes.p, m->bytes.n);
	r->from = m->node;
	r->question = q;
	r->until = mk_self->now + LEASE_USEC;
	mk_list_push(&requests, &r->node);
	mk_wtimer_start(&r->timer, CHECK_MS, check_request);
	grant_next(r->address);
}

static void on_unlock(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct request *r = is_well_formed(m) ? find(m->about, m->bytes.p) : NULL;

	if (r != NULL)
		request_end(r);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

void mk_locks_init(void)
{
	mk_cluster_handle(NULL, "lock", 1, on_lock);
	mk_cluster_handle(NULL, "unlock", 1, on_unlock);
}

/* The newest first, so that none is granted any more. */
void mk_locks_worker_fini(void)
{
	while (requests.next != NULL && !mk_list_empty(&requests))
		request_end(MK_CONTAINER(requests.prev, struct request, node));
}

/* ---- the node that writes ------------------------------------------------------------------- */

static struct mk_jid *address_of(uint64_t owner)
{
	struct mk_jid *address = NULL;
	char text[40];

	snprintf(text, sizeof text, "%016" PRIx64 "@lock.invalid", owner);
	int r = mk_jid_parsez(text, &address);
	mk_assert(r == 0);
	return address;
}

struct keeper { const struct mk_jid *address; int node; uint64_t weight; };

static bool weigh(void *arg, int node)
{
	struct keeper *k = arg;
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(node, name);
	uint64_t weight = mk_fnv64(mk_fnv64(0, mk_strz(name)), mk_jid_bare(k->address));
	if (weight >= k->weight)
		*k = (struct keeper){ k->address, node, weight };
	return true;
}

static int keeper_of(const struct mk_jid *address)
{
	struct keeper k = { address, MK_CLUSTER_HERE, 0 };

	weigh(&k, MK_CLUSTER_HERE);
	mk_cluster_each(weigh, &k);
	return k.node;
}

/* text: room for the bytes. */
static struct mk_cluster_msg message(const char *name, const struct mk_jid *address, uint64_t token,
	char text[TOKEN_TEXT])
{
	snprintf(text, TOKEN_TEXT, "%016" PRIx64, token);
	return (struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1, .name = name,
		.node = keeper_of(address), .about = address, .bytes = { text, TOKEN_TEXT - 1 } };
}

void mk_locks_release(uint64_t owner, uint64_t token)
{
	char text[TOKEN_TEXT];

	if (mk_worker_count == 0)
		return;
	struct mk_jid *address = address_of(owner);
	struct mk_cluster_msg m = message("unlock", address, token, text);
	mk_cluster_tell(NULL, &m);
	mk_jid_unref(&address);
}

bool mk_locks_take(uint64_t owner, uint64_t token, mk_usec until)
{
	char text[TOKEN_TEXT];

	if (mk_worker_count == 0)
		return true;
	struct mk_jid *address = address_of(owner);
	struct mk_cluster_msg m = message("lock", address, token, text);
	int64_t left_ms = (until - mk_now_usec()) / 1000;
	struct mk_node_replies r = mk_nodes_ask(&m, left_ms > 100 ? left_ms : 100);
	bool is_held = r.n == 1 && r.v[0].err == 0;

	mk_node_replies_fini(&r);
	mk_jid_unref(&address);
	/* The request may still be in the queue there. */
	if (!is_held)
		mk_locks_release(owner, token);
	return is_held;
}
