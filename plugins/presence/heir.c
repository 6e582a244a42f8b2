/*
 * presence/heir.c - the wills of other nodes' sessions (will.c)
 *
 * When a node is lost, its wills become an estate. After the setting grace each of them goes to the home
 * of its account. If the node comes back later, the homes hear that they were void.
 *
 * On the worker of each will's account.
 */
#include "presence.h"

#include <meerkat/map.h>

enum {
	AGREE_MS = 3000,               /* for nodes that meet to agree on accounts */
	FOR_GOOD_MS = 24 * 3600 * 1000,        /* then a node is not expected back */
	AT_A_TIME = 200,               /* wills in a turn                       */
};

struct kept {
	struct mk_list link;           /* living, or in an estate               */
	struct mk_map_item by_client;
	struct mk_inst *inst;
	struct mk_jid *client;
	int node;
	bool is_living;
	bool is_latest;                /* of that client: it is in the map      */
	size_t n;
	char will[];
};

struct estate {
	struct mk_list link;
	struct mk_inst *inst;
	int node;
	bool is_back;
	struct mk_timer *timer;
	struct mk_list waiting, done;
};

/* Of all host types. */
static _Thread_local struct { struct mk_map by_client; struct mk_list living, estates; } here;

static void here_begin(void)
{
	if (here.living.next != NULL)
		return;
	mk_list_init(&here.living);
	mk_list_init(&here.estates);
}

/* ---- keeping --------------------------------------------------------------------------- */

static struct kept *latest_of(const struct mk_jid *client)
{
	return MK_MAP_GET(&here.by_client, mk_strz(mk_jid_full(client)), struct kept, by_client);
}

static void outdate(struct kept *k)
{
	if (k->is_latest)
		mk_map_remove(&here.by_client, &k->by_client.node);
	if (here.by_client.count == 0)
		mk_map_fini(&here.by_client);
	k->is_latest = false;
}

static void kept_free(struct kept *k)
{
	if (k->is_living)
		mk_metric_add(k->inst, WILLS, -1);
	outdate(k);
	mk_list_remove(&k->link);
	mk_jid_unref(&k->client);
	mk_free(k);
}

void heir_forget(const struct mk_jid *client)
{
	struct kept *k = latest_of(client);

	if (k != NULL)
		kept_free(k);
}

/* Takes client. One of a lost node stays: a new session of that address may know fewer people. */
static void replace(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_jid *client)
{
	struct kept *k = latest_of(client);

	if (k != NULL && k->is_living)
		kept_free(k);
	else if (k != NULL)
		outdate(k);
	k = mk_alloc(sizeof *k + m->bytes.n);
	*k = (struct kept){ .inst = i, .client = client, .node = m->node, .is_living = true,
		.n = m->bytes.n };
	memcpy(k->will, m->bytes.p, k->n);
	k->is_latest = true;
	mk_map_add(&here.by_client, &k->by_client, mk_strz(mk_jid_full(client)));
	here_begin();
	mk_list_push(&here.living, &k->link);
	mk_metric_add(i, WILLS, 1);
}

void heir_keep(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_str rest = m->bytes;
	char kind;
	struct mk_jid *client = will_line(&rest, &kind);
	struct kept *k;

	(void)e;
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (client == NULL)
		return;
	if (rest.n != 0) {
		replace(i, m, client);
		return;
	}
	/* The session may have moved, and have a will from its new node. */
	k = latest_of(client);
	if (k != NULL && k->node == m->node)
		kept_free(k);
	mk_jid_unref(&client);
}

/* ---- a node is lost ---------------------------------------------------------------------- */

static void estate_free(struct estate *x)
{
	while (!mk_list_empty(&x->waiting))
		kept_free(MK_CONTAINER(mk_list_pop(&x->waiting), struct kept, link));
	while (!mk_list_empty(&x->done))
		kept_free(MK_CONTAINER(mk_list_pop(&x->done), struct kept, link));
	mk_list_remove(&x->link);
	mk_free(x);
}

static void give_up(struct mk_inst *i, void *estate)
{
	(void)i;
	estate_free(estate);
}

static void settle(struct mk_inst *i, void *estate)
{
	struct estate *x = estate;

	for (int n = 0; n < AT_A_TIME; n++) {
		bool is_due = !mk_list_empty(&x->waiting);
		struct kept *k;

		if (!is_due && mk_list_empty(&x->done)) {
			estate_free(x);
			return;
		}
		if (!is_due && !x->is_back) {
			x->timer = mk_timer_start(i, FOR_GOOD_MS, give_up, x);
			return;
		}
		k = MK_CONTAINER(mk_list_pop(is_due ? &x->waiting : &x->done), struct kept, link);
		will_tell(i, is_due ? WILL_DUE : WILL_VOID, MK_CLUSTER_HOME, k->client,
			(struct mk_str){ k->will, k->n });
		if (x->is_back)
			kept_free(k);
		else
			mk_list_push(&x->done, &k->link);
	}
	x->timer = mk_timer_start(i, 1, settle, x);
}

static void inherit(struct mk_inst *i, int node)
{
	const struct presence_conf *conf = mk_inst_conf(i);
	struct estate *x = mk_alloc(sizeof *x);

	*x = (struct estate){ .inst = i, .node = node };
	mk_list_init(&x->waiting);
	mk_list_init(&x->done);
	MK_LIST_EACH(r, &here.living) {
		struct kept *k = MK_CONTAINER(r, struct kept, link);

		if (k->inst != i || k->node != node)
			continue;
		k->is_living = false;
		mk_metric_add(i, WILLS, -1);
		mk_list_remove(r);
		mk_list_push(&x->waiting, r);
	}
	mk_list_push(&here.estates, &x->link);
	x->timer = mk_timer_start(i, conf->grace, settle, x);
}

void heir_hears(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what != MK_CLUSTER_LOST && what != MK_CLUSTER_UP)
		return;
	here_begin();
	MK_LIST_EACH(r, &here.estates) {
		struct estate *x = MK_CONTAINER(r, struct estate, link);

		if (x->inst != i || x->node != node)
			continue;
		x->is_back = what == MK_CLUSTER_UP;
		if (x->is_back && (mk_list_empty(&x->waiting) || mk_timer_left(x->timer) < AGREE_MS)) {
			mk_timer_stop(&x->timer);
			x->timer = mk_timer_start(i, AGREE_MS, settle, x);
		}
	}
	if (what == MK_CLUSTER_LOST)
		inherit(i, node);
}

/* The core has stopped its timers. */
void heir_worker_stop(struct mk_inst *i)
{
	here_begin();
	MK_LIST_EACH(r, &here.estates) {
		if (MK_CONTAINER(r, struct estate, link)->inst == i)
			estate_free(MK_CONTAINER(r, struct estate, link));
	}
	MK_LIST_EACH(r, &here.living) {
		if (MK_CONTAINER(r, struct kept, link)->inst == i)
			kept_free(MK_CONTAINER(r, struct kept, link));
	}
}
