/*
 * adapter/release.c - gives up the ownership of an account, a room or a remote domain that is idle
 *
 * It is idle when its entity has ended, no stanza has come for QUIET_MS, and all rows are written. Then the
 * next home node finds everything in storage. Each entity's home worker does this.
 */
#include "cluster/adapter/adapter.h"

#include "cluster/table/activity.h"
#include "loop/worker.h"
#include "session/session.h"
#include "store/store.h"
#include "base/ban.h"

#define QUIET_MS 100                   /* until a routed stanza has reached its handlers */

struct release {
	struct mk_map_node node;       /* the hash is the fingerprint */
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *who;
	mk_usec since;
	struct mk_append_point rows;
	bool has_rows;
};
static _Thread_local struct mk_map releases;

static bool is_of(const struct mk_map_node *n, const void *who, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, const struct release, node)->who, who);
}

static void release_free(struct release *r)
{
	mk_map_remove(&releases, &r->node);
	if (releases.count == 0)
		mk_map_fini(&releases);
	mk_list_remove(&r->later.node);
	mk_wtimer_stop(&r->timer);
	mk_jid_unref(&r->who);
	mk_free(r);
}

static void release_drop(struct mk_adapter_later *l) { release_free(MK_CONTAINER(l, struct release, later)); }

static void check(struct mk_wtimer *t);

static void restart(struct release *r)
{
	r->since = mk_now_usec();
	r->has_rows = false;
	mk_activity_watch(r->node.hash);
	mk_wtimer_start(&r->timer, QUIET_MS, check);
}

static void check(struct mk_wtimer *t)
{
	struct release *r = MK_CONTAINER(t, struct release, timer);

	/* The entity is open again. Its next end starts another release. */
	if (mk_entity_find(r->who) != NULL) {
		release_free(r);
		return;
	}
	if (mk_activity_watch(r->node.hash) >= r->since) {
		restart(r);
		return;
	}
	if (!r->has_rows)
		mk_append_point(&r->rows);
	r->has_rows = true;
	if (!mk_append_is_past(&r->rows)) {
		mk_wtimer_start(t, QUIET_MS, check);
		return;
	}
	/* If a login is in progress, its end starts another release. */
	mk_adapter_try_release(r->node.hash);
	release_free(r);
}

/* An entity has one release at a time, however often it ends. */
static void begin(const struct mk_jid *who)
{
	const uint64_t account = mk_node_fingerprint(who);
	struct mk_map_node *n;
	struct release *r;

	if (releases.eq == NULL)
		mk_map_init(&releases, is_of);
	n = mk_map_find(&releases, account, who, 0);
	if (n != NULL) {
		restart(MK_CONTAINER(n, struct release, node));
		return;
	}
	r = mk_alloc(sizeof *r);
	r->who = mk_jid_to_bare(who);
	mk_map_insert(&releases, &r->node, account);
	mk_adapter_later(&r->later, release_drop);
	restart(r);
}

struct posted { struct mk_msg msg; struct mk_jid *who; };

static void begin_posted(struct mk_msg *m)
{
	struct posted *p = MK_CONTAINER(m, struct posted, msg);

	begin(p->who);
	mk_jid_unref(&p->who);
	mk_free(p);
}

void mk_adapter_entity_ended(const struct mk_jid *who)
{
	struct mk_worker *home = mk_home_of(who);
	struct posted *p;

	if ((home == mk_self && mk_entity_find(who) != NULL) || !mk_node_has(mk_node_fingerprint(who)))
		return;
	if (home == mk_self) {
		begin(who);
		return;
	}
	p = mk_alloc(sizeof *p);
	*p = (struct posted){ { .fn = begin_posted }, mk_jid_to_bare(who) };
	mk_worker_post(home, &p->msg);
}
