/*
 * offline/split.c - messages that were stored while their recipient was connected to a node out of reach
 *
 * Each worker remembers for whom it has stored lately. When a node is there again, the homes of those who
 * are online hear of it, and deliver. That is quick, and works with nodes of older versions. The event of
 * meerkat/reconcile.h covers the accounts that the table has forgotten, or whose storing node has restarted.
 */
#include "offline.h"

#include <meerkat/compact.h>
#include <meerkat/cluster.h>
#include <meerkat/reconcile.h>

#define WAITS "waits"                  /* to the home of an account             */
enum { VERSION = 1 };

#define SETS 4096
#define WAYS 8
/* After so many ms the nodes know each other's accounts: mostly, and after a long split. */
#define FIRST_MS 1000
#define LAST_MS  5000

/* In each set the newest is first. NULL: this server has never seen another node. */
struct lately { struct mk_jid *(*set)[WAYS]; };
static uint32_t slot;

static void fini(void *data)
{
	struct lately *l = data;

	for (uint32_t k = 0; l->set != NULL && k < SETS * WAYS; k++)
		mk_jid_unref(&l->set[k / WAYS][k % WAYS]);
	mk_free(l->set);
}

void split_stored(const struct mk_jid *to)
{
	struct lately *l = mk_worker_slot(slot);
	struct mk_jid **set, *account;
	int k = 0;

	if (l->set == NULL)
		return;
	account = mk_jid_to_bare(to);
	set = l->set[(mk_jid_hash(account) >> 16) % SETS];
	while (k < WAYS - 1 && (set[k] == NULL || !mk_jid_eq(set[k], account)))
		k++;
	mk_jid_unref(&set[k]);
	for (; k > 0; k--)
		set[k] = set[k - 1];
	set[0] = account;
}

static void tell_homes(struct mk_inst *i, bool is_last)
{
	struct lately *l = mk_worker_slot(slot);

	for (uint32_t k = 0; k < SETS * WAYS; k++) {
		struct mk_jid **account = &l->set[k / WAYS][k % WAYS];

		if (*account == NULL || !mk_streq(mk_domain_type(*account), mk_inst_type(i)) ||
		    !mk_cluster_is_open(*account))
			continue;
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = VERSION, .name = WAITS, .node = MK_CLUSTER_HOME, .about = *account });
		if (is_last)
			mk_jid_unref(account);
	}
}

static void tell_first(struct mk_inst *i, void *data)
{
	(void)data;
	tell_homes(i, false);
}

static void tell_last(struct mk_inst *i, void *data)
{
	(void)data;
	tell_homes(i, true);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	struct lately *l = mk_worker_slot(slot);

	(void)node;
	if (l->set == NULL)
		l->set = mk_alloc_sparse(SETS * sizeof *l->set);
	if (what != MK_CLUSTER_UP)
		return;
	mk_timer_start(i, FIRST_MS, tell_first, NULL);
	mk_timer_start(i, LAST_MS, tell_last, NULL);
}

static void on_waits(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)m;
	if (e != NULL)
		deliver_again(i, e);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

int split_load(struct mk_module *m)
{
	const struct mk_slot of_worker = { .size = sizeof of_worker,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct lately), .fini = fini };

	return mk_slot_register(m, &of_worker, &slot);
}

static int reconcile(struct mk_inst *i, struct mk_reconcile *r)
{
	deliver_again(i, r->entity);
	return 0;
}

int split_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops, MK_RECONCILE_CUT_OFF, MK_RECONCILE_CONTENT,
		reconcile };
	int r = mk_cluster_handle(i, WAITS, VERSION, on_waits);

	if (r >= 0)
		r = mk_reconcile_register(i, &ops);
	return r < 0 ? r : mk_cluster_watch(i, on_node);
}
