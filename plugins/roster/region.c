/*
 * roster/region.c - changes to the roster of a contact who lives in another region
 *
 * A message is one character, then the address of the user: '0' to '3', the user's state in the contact's
 * roster.
 */
#include "roster.h"

#include <meerkat/region.h>

#include "../lib/first-giver/first_giver.h"

#define OTHER_SIDE "other-side"

void roster_region_mirror(const struct mk_jid *contact, const struct mk_jid *user, uint32_t state)
{
	struct mk_inst *theirs = giver_at(mk_jid_domain(contact), "roster");

	if (theirs == NULL || mk_jid_local(contact).n == 0 || mk_domain_type(contact) == NULL)
		return;
	struct mk_arena *a = mk_arena_new();

	mk_region_tell(theirs, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = OTHER_SIDE, .node = MK_CLUSTER_HOME, .about = contact,
		.bytes = mk_strz(mk_arena_printf(a, "%u%s", state, mk_jid_full(user))) });
	mk_arena_free(&a);
}

struct task {
	struct mk_entity *held;        /* so that two changes keep their order  */
	struct mk_jid *contact, *user;
	uint32_t state;
};

static void task_run(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct task *t = data;
	int r = roster_mirror(i, st, t->contact, t->user, t->state);

	if (r < 0)
		mk_log(i, MK_WARN, "a roster can't be changed for another region",
			"user=%s contact=%s why=%s",
			mk_jid_full(t->contact), mk_jid_full(t->user), mk_strerror(-r));
}

static void task_done(struct mk_inst *, void *data)
{
	struct task *t = data;

	if (t->held != NULL)
		mk_entity_release(t->held);
	mk_jid_unref(&t->contact);
	mk_jid_unref(&t->user);
	mk_free(t);
}

static void on_other_side(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_jid *user;
	struct task *t;

	if (q != NULL)
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
	if (m->about == NULL || m->bytes.n < 2 || m->bytes.p[0] < '0' || m->bytes.p[0] > '3' ||
	    mk_jid_parse((struct mk_str){ m->bytes.p + 1, m->bytes.n - 1 }, &user) < 0)
		return;
	t = mk_alloc(sizeof *t);
	*t = (struct task){ e, mk_jid_ref(m->about), user, (uint32_t)(m->bytes.p[0] - '0') };
	if (e != NULL)
		mk_entity_hold(e);
	mk_job(i, task_run, task_done, t);
}

int roster_region_start(struct mk_inst *i) { return mk_cluster_handle(i, OTHER_SIDE, 1, on_other_side); }
