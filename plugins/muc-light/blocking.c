/*
 * muc-light/blocking.c - users' lists of rooms, and of inviters, that may not add them
 *
 * Each user has one list at the service. Somebody who tries to add the user learns nothing about it.
 */
#include "light.h"

#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>

enum { B_DOMAIN, B_USER, B_KIND, B_WHO, B_OWNER, B_COLUMNS };
enum kind { A_ROOM, A_USER };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_SORT },          /* whose list it is; bare    */
	{ "kind", MK_INT, MK_COL_SORT },           /* enum kind                 */
	{ "who", MK_TEXT, MK_COL_SORT },           /* bare                      */
	{ "owner", MK_TEXT, MK_COL_INDEX },        /* as user, to look for      */
	{ 0 }
};
const struct mk_table blocked_table = {
	.size = sizeof blocked_table, .version = 1, .name = "muc_light_blocked", .columns = columns,
	.user = "owner",
	.needs = MK_NEEDS(MK_NEED_BATCH), .feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "user", MK_ADDRESS_ERASED, NULL },
		{ "who", MK_ADDRESS_KEPT, "another user's block list" }),
};
static const char *const kinds[] = { "room", "user" };

enum { MOST = 1000, KEYS = 1000 };     /* items of a list; rows asked for at once */

static void key_of(struct mk_value *v, const struct mk_jid *service, const struct mk_jid *user,
	enum kind kind, struct mk_str who)
{
	v[B_DOMAIN] = mk_text(mk_claim_domain(service));
	v[B_USER] = mk_text(mk_jid_bare(user));
	v[B_KIND] = mk_int(kind);
	v[B_WHO] = mk_text(who);
}

/* ---- in force -------------------------------------------------------------------------- */

int blocked_drop(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *by,
	struct affs *changes)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*v)[B_COLUMNS] = mk_arena_alloc(a, KEYS * sizeof *v);
	const struct mk_value **key = mk_arena_alloc(a, KEYS * sizeof *key);
	struct mk_row *row = mk_arena_alloc(a, KEYS * sizeof *row);
	struct mk_str who = by != NULL ? mk_jid_bare(by) : MK_STR("");

	/* Go backwards, since removing an entry shifts the later ones. */
	for (uint32_t end = changes->n; end > 0;) {
		uint32_t first = end > KEYS / 2 ? end - KEYS / 2 : 0, n = 0;
		enum mk_store_status s;
		for (uint32_t k = first; k < end; k++, n += 2) {
			key_of(v[n], room, changes->v[k].jid, A_ROOM, mk_jid_bare(room));
			key_of(v[n + 1], room, changes->v[k].jid, A_USER, who);
			key[n] = v[n];
			key[n + 1] = v[n + 1];
		}
		s = mk_get_many(st, &blocked_table, key, n, row);
		if (mk_store_failure(s) < 0)
			return mk_store_failure(s);
		for (uint32_t k = end; k-- > first;) {
			const struct mk_row *of = &row[2 * (k - first)];
			if (changes->v[k].was == AFF_NONE && (of[0].v != NULL || of[1].v != NULL))
				affs_remove(changes, k);
		}
		end = first;
	}
	return 0;
}

/* ---- get and set ------------------------------------------------------------------------ */

static enum mk_store_status read_list(struct mk_store *st, const struct mk_jid *service,
	const struct mk_jid *user, struct mk_rows *rows)
{
	struct mk_value domain = mk_text(mk_claim_domain(service));
	struct mk_value after[B_COLUMNS], before[B_COLUMNS];
	struct mk_range range = { .size = sizeof range, .limit = MOST, .after = after + B_USER,
		.before = before + B_USER };

	key_of(after, service, user, A_ROOM, MK_STR(""));
	key_of(before, service, user, A_USER + 1, MK_STR(""));
	return mk_query(st, &blocked_table, &domain, &range, rows);
}

int blocked_list(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	struct mk_elem *query)
{
	struct mk_rows rows = { 0 };
	int err = mk_store_failure(read_list(st, service, user, &rows));

	for (uint32_t k = 0; err == 0 && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		mk_elem_set(mk_elem_add_text(query, kinds[v[B_KIND].as.i == A_USER], NULL,
			mk_value_str(&v[B_WHO])), "action", "deny");
	}
	return err;
}

static int get(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", NS_BLOCKING);
	int err = blocked_list(st, mk_iq_to(q), mk_iq_from(q), query);

	if (err == 0)
		mk_iq_result(q, query);
	return err;
}

/* What <room/> or <user/> says, as a write. false: it is malformed. */
static bool read_item(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_write *w)
{
	struct mk_value *v = mk_arena_alloc(mk_store_arena(st), B_COLUMNS * sizeof *v);
	const char *action = mk_elem_attr(e, "action");
	bool is_user = mk_streq(mk_elem_name(e), kinds[A_USER]);
	struct mk_jid *who = NULL;
	struct mk_str bare;

	if ((!is_user && !mk_streq(mk_elem_name(e), kinds[A_ROOM])) ||
	    (!mk_streq(action, "deny") && !mk_streq(action, "allow")) ||
	    mk_jid_parse(mk_elem_text(e), &who) < 0)
		return false;
	bare = mk_jid_bare(who);
	key_of(v, service, user, is_user ? A_USER : A_ROOM,
		mk_strz(mk_arena_strndup(mk_store_arena(st), bare.p, bare.n)));
	v[B_OWNER] = v[B_USER];
	mk_jid_unref(&who);
	*w = (struct mk_write){ mk_streq(action, "deny") ? MK_WRITE_PUT : MK_WRITE_DELETE,
		&blocked_table, v, MK_ANY };
	return true;
}

static int set(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), MOST * sizeof *w);
	struct mk_rows rows = { 0 };
	uint32_t n = 0, added = 0;
	int err = mk_store_failure(read_list(st, mk_iq_to(q), mk_iq_from(q), &rows));

	if (err < 0)
		return err;
	for (const struct mk_elem *e = mk_elem_first(mk_iq_payload(q)); e != NULL; e = mk_elem_next(e)) {
		if (n == MOST || !read_item(st, mk_iq_to(q), mk_iq_from(q), e, &w[n])) {
			mk_iq_error(q, MK_ERR_BAD_REQUEST, NULL);
			return 0;
		}
		added += w[n++].op == MK_WRITE_PUT;
	}
	if (n == 0) {
		mk_iq_error(q, MK_ERR_BAD_REQUEST, NULL);
		return 0;
	}
	if (added != 0 && rows.n + added > MOST) {
		mk_iq_error(q, MK_ERR_RESOURCE_CONSTRAINT, "You block too many rooms and users");
		return 0;
	}
	err = mk_store_failure(mk_batch(st, w, n, NULL));
	if (err == 0)
		mk_iq_result(q, NULL);
	return err;
}

static bool is_listed(const struct mk_rows *rows, const struct mk_value *v)
{
	for (uint32_t k = 0; k < rows->n; k++)
		if (rows->row[k].v[B_KIND].as.i == v[B_KIND].as.i &&
		    mk_str_eq(mk_value_str(&rows->row[k].v[B_WHO]), mk_value_str(&v[B_WHO])))
			return true;
	return false;
}

int blocked_add(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	const struct mk_elem *query, bool is_trial, struct blocked_counts *out)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), (MOST + 1) * sizeof *w);
	struct mk_rows rows = { 0 };
	uint32_t n = 0;
	int err = mk_store_failure(read_list(st, service, user, &rows));

	for (const struct mk_elem *e = mk_elem_first(query); err == 0 && e != NULL; e = mk_elem_next(e)) {
		if (!read_item(st, service, user, e, &w[n]) || w[n].op != MK_WRITE_PUT) {
			out->invalid++;
		} else if (is_listed(&rows, w[n].row)) {
			out->listed++;
		} else if (rows.n + n < MOST) {
			out->listed++;
			n++;
		} else {
			out->surplus++;
		}
	}
	return err < 0 || n == 0 || is_trial ? err : mk_store_failure(mk_batch(st, w, n, NULL));
}

int blocked_remove(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	const struct mk_elem *e)
{
	struct mk_write w;

	return read_item(st, service, user, e, &w) ? mk_store_failure(mk_delete(st, &blocked_table, w.row))
		: -MK_EINVAL;
}

enum mk_verdict service_blocking(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct light_conf *c = mk_inst_conf(i);

	if (!c->blocking) {
		mk_iq_error(q, MK_ERR_BAD_REQUEST, "Blocking is switched off");
		return MK_DONE;
	}
	return mk_iq_job(q, mk_iq_is_set(q) ? set : get);
}
