/*
 * muc-light/request.c - requests to a room
 *
 * Queries are answered from the copy in memory. Changes are made in a job, while the room is held;
 * then the occupants are told, and the answer follows.
 */
#include "light.h"

/* ---- changes ------------------------------------------------------------------------- */

/* In the arena of the request. */
struct pending { struct wish *wish; struct outcome outcome; };

static int make(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	struct pending *p = *mk_iq_data(q);

	return change_make(i, st, mk_iq_arena(q), p->wish, &p->outcome);
}

static void made(struct mk_inst *i, struct mk_iq_req *q, int err)
{
	struct pending *p = *mk_iq_data(q);
	struct outcome *o = &p->outcome;
	struct mk_entity *e = mk_iq_entity(q);

	if (err < 0) {
		mk_metric_add(i, FAILED, 1);
	} else if (o->error != 0) {
		mk_metric_add(i, REFUSED, 1);
	} else if (o->after != o->before) {
		if (e != NULL)
			room_put(i, e, o->after);
		tell_change(i, p->wish, o, mk_stanza_id(mk_iq_stanza(q)));
	}
	outcome_clear(o);
	wish_clear(p->wish);
	if (err == 0 && o->error != 0)
		mk_iq_error(q, o->error, o->why);
	else if (err == 0)
		mk_iq_result(q, NULL);
}

enum mk_verdict wish_start(struct mk_inst *, struct mk_iq_req *q, struct wish *w)
{
	struct pending *p = mk_arena_alloc(mk_iq_arena(q), sizeof *p);

	p->wish = w;
	*mk_iq_data(q) = p;
	return mk_iq_job_then(q, make, made);
}

/* Starts a change requested by the sender of q. */
static struct wish *wish_new(struct mk_iq_req *q, enum what what, const struct mk_jid *room)
{
	struct wish *w = mk_arena_alloc(mk_iq_arena(q), sizeof *w);

	w->what = what;
	w->room = mk_jid_ref(room);
	w->by = mk_jid_to_bare(mk_iq_from(q));
	return w;
}

static enum mk_verdict refuse(struct mk_inst *i, struct mk_iq_req *q, uint16_t error, const char *why)
{
	mk_metric_add(i, REFUSED, 1);
	mk_iq_error(q, error, why);
	return MK_DONE;
}

/* Adds the user with this address. NULL, or what is wrong. */
static const char *user_add(struct mk_inst *i, struct affs *l, struct mk_str address, enum aff is)
{
	struct mk_jid *full = NULL, *bare;
	bool is_user;

	if (mk_jid_parse(address, &full) < 0)
		return "Not the address of a user";
	bare = mk_jid_to_bare(full);
	mk_jid_unref(&full);
	/* A room must not write to itself. */
	is_user = mk_jid_local(bare).n != 0 && !mk_claim_is_of(i, bare);
	if (is_user)
		affs_add(l, bare, is, 0);
	mk_jid_unref(&bare);
	return is_user ? NULL : "Not the address of a user";
}

/* Reads the <user/> children of list (may be NULL) into l. Returns NULL, or an error text. */
static const char *users_read(struct mk_inst *i, const struct mk_elem *list, struct affs *l)
{
	const char *why = NULL;
	enum aff is;

	for (const struct mk_elem *e = list != NULL ? mk_elem_first(list) : NULL; e != NULL && why == NULL;
	     e = mk_elem_next(e))
		why = mk_elem_is(e, "user", NULL) && aff_parse(mk_strz(mk_elem_attr(e, "affiliation")), &is)
			? user_add(i, l, mk_elem_text(e), is) : "An element does not belong here";
	return why;
}

static enum mk_verdict create(struct mk_inst *i, struct mk_iq_req *q, const struct mk_jid *room)
{
	const struct mk_elem *query = mk_iq_payload(q);
	struct wish *w = wish_new(q, CREATE, room);
	const char *why;

	w->config = mk_elem_child(query, "configuration", NULL);
	w->is_by_api = mk_jid_is_bare(mk_iq_from(q)) && mk_domain_type(mk_iq_from(q)) != NULL;
	why = users_read(i, mk_elem_child(query, "occupants", NULL), &w->affs);
	if (why == NULL)
		return wish_start(i, q, w);
	wish_clear(w);
	return refuse(i, q, MK_ERR_BAD_REQUEST, why);
}

enum mk_verdict room_create_iq(struct mk_inst *i, struct room *, struct mk_iq_req *q)
{
	return mk_iq_is_set(q) ? create(i, q, mk_iq_to(q)) : MK_FAIL;
}

enum mk_verdict room_destroy_iq(struct mk_inst *i, struct room *, struct mk_iq_req *q)
{
	return mk_iq_is_set(q) ? wish_start(i, q, wish_new(q, DESTROY, mk_iq_to(q))) : MK_FAIL;
}

/* ---- what is so ---------------------------------------------------------------------- */

/* Whether to answer: the one who asks is in the room, and does not know this version. */
static bool is_news(struct mk_inst *i, const struct room *r, struct mk_iq_req *q)
{
	struct mk_str known = mk_elem_child_text(mk_iq_payload(q), "version", NULL);
	int64_t version;

	if (r == NULL || affs_find(&r->occupants, mk_iq_from(q)) == NULL) {
		refuse(i, q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return false;
	}
	if (mk_parse_int(known, 0, INT64_MAX, &version) == 0 && version == r->version) {
		mk_iq_result(q, NULL);
		return false;
	}
	return true;
}

static struct mk_elem *answer(const struct room *r, struct mk_iq_req *q)
{
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", mk_elem_xmlns(mk_iq_payload(q)));

	tell_version(query, "version", r->version);
	return query;
}

static void add_config(struct mk_inst *i, const struct room *r, struct mk_elem *to)
{
	const struct light_conf *c = mk_inst_conf(i);

	config_write(config_fields(&c->fields), r->config, to);
}

enum mk_verdict room_config_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_elem *query;
	struct wish *w;

	if (mk_iq_is_set(q)) {
		w = wish_new(q, CONFIGURE, mk_iq_to(q));
		w->config = mk_iq_payload(q);
		return wish_start(i, q, w);
	}
	if (!is_news(i, r, q))
		return MK_DONE;
	query = answer(r, q);
	add_config(i, r, query);
	mk_iq_result(q, query);
	return MK_DONE;
}

enum mk_verdict room_affs_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_elem *query;
	struct wish *w;
	const char *why;

	if (mk_iq_is_set(q)) {
		w = wish_new(q, AFFILIATE, mk_iq_to(q));
		why = users_read(i, mk_iq_payload(q), &w->affs);
		if (why == NULL)
			return wish_start(i, q, w);
		wish_clear(w);
		return refuse(i, q, MK_ERR_BAD_REQUEST, why);
	}
	if (!is_news(i, r, q))
		return MK_DONE;
	query = answer(r, q);
	tell_affs(query, &r->occupants);
	mk_iq_result(q, query);
	return MK_DONE;
}

enum mk_verdict room_info_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_elem *query;

	if (mk_iq_is_set(q))
		return MK_FAIL;
	if (!is_news(i, r, q))
		return MK_DONE;
	query = answer(r, q);
	add_config(i, r, mk_elem_add(query, "configuration", NULL));
	tell_affs(mk_elem_add(query, "occupants", NULL), &r->occupants);
	mk_iq_result(q, query);
	return MK_DONE;
}

/* ---- a room whose name the service makes ------------------------------------------------- */

enum mk_verdict service_create(struct mk_inst *i, struct mk_iq_req *q)
{
	struct mk_jid *room = NULL;
	char name[40];
	enum mk_verdict v;

	mk_token(name, sizeof name, 16);
	if (mk_jid_make(mk_strz(name), mk_jid_domain(mk_iq_to(q)), MK_STR_NONE, &room) < 0)
		return refuse(i, q, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	v = create(i, q, room);
	mk_jid_unref(&room);
	return v;
}
