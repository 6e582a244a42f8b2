/*
 * roster/far.c - roster changes made on a node other than the owner's home node
 *
 * An operator's command changes both sides of a subscription, and each side may be at home elsewhere.
 */
#include "../lib/json-members/json_members.h"
#include "roster.h"

static void tell_home(struct mk_inst *i, const struct mk_roster_change *c)
{
	struct mk_json *o = mk_json_object(), *groups = mk_json_array();
	struct mk_arena *a = mk_arena_new();

	json_put_optional(o, "contact", mk_jid_full(c->contact));
	json_put_optional(o, "name", c->name);
	mk_json_put(o, "flags", mk_json_new_int(c->flags));
	mk_json_put(o, "old_flags", mk_json_new_int(c->old_flags));
	mk_json_put(o, "push", mk_json_new_bool(c->is_push));
	mk_json_put(o, "defers_presence", mk_json_new_bool(c->defers_presence));
	mk_json_put(o, "version", mk_json_new_int(c->version));
	mk_json_put(o, "seq", mk_json_new_int(c->seq));
	for (uint32_t k = 0; k < c->groups_n; k++)
		json_put_text(groups, NULL, c->groups[k]);
	mk_json_put(o, "groups", groups);
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "change", .node = MK_CLUSTER_HOME, .about = c->user, .bytes = json_finish(a, &o) });
	mk_arena_free(&a);
}

/* Runs at the home of the roster's owner. */
static void on_change(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct mk_roster_change *c;
	const struct mk_json *groups;
	struct mk_json *o = NULL;
	struct mk_jid *contact = NULL;
	const char **v, *name;

	if (mk_json_read(m->bytes, NULL, &o) == 0)
		mk_jid_parsez(json_text_at(o, "contact"), &contact);
	if (contact != NULL) {
		c = roster_change_new(m->about, contact);
		groups = mk_json_get(o, "groups");
		name = json_optional_at(o, "name");
		c->name = name != NULL ? mk_arena_strdup(c->arena, name) : NULL;
		c->flags = (uint32_t)json_int_at(o, "flags");
		c->old_flags = (uint32_t)json_int_at(o, "old_flags");
		c->is_push = mk_json_bool(mk_json_get(o, "push"), false);
		c->defers_presence = mk_json_bool(mk_json_get(o, "defers_presence"), false);
		c->version = json_int_at(o, "version");
		c->seq = json_int_at(o, "seq");
		c->groups_n = (uint32_t)mk_json_count(groups);
		v = mk_arena_alloc(c->arena, (c->groups_n + 1) * sizeof *v);
		for (uint32_t k = 0; k < c->groups_n; k++)
			v[k] = mk_arena_strdup(c->arena, mk_json_text(mk_json_at(groups, k), ""));
		c->groups = v;
		roster_apply(i, e, &c);
	}
	mk_jid_unref(&contact);
	mk_json_free(&o);
}

static void apply_post(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *data)
{
	struct mk_roster_change *c = data;

	roster_apply(i, e, &c);
}

static void apply_drop(void *data)
{
	struct mk_roster_change *c = data;

	roster_change_free(&c);
}

void roster_apply_later(struct mk_inst *i, struct mk_roster_change **c)
{
	if (mk_cluster_home((*c)->user) == MK_CLUSTER_HERE) {
		mk_entity_post(i, (*c)->user, apply_post, *c, apply_drop);
		*c = NULL;
		return;
	}
	tell_home(i, *c);
	roster_change_free(c);
}

int roster_far_start(struct mk_inst *i) { return mk_cluster_handle(i, "change", 1, on_change); }
