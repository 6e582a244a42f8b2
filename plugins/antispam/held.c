/*
 * antispam/held.c - what waits until the user, or an answer, lets it in
 *
 * In jobs. A stanza is kept whole, under its uid, for a time that the operator chooses.
 */
#include "antispam.h"

#define HOUR_MS (60 * 60 * 1000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "uid", MK_INT, MK_COL_SORT },
	{ "sender", MK_TEXT, MK_COL_INDEX },
	{ "answer", MK_INT, 0 },       /* to the question that was asked; 0: none */
	{ "stanza", MK_TEXT, 0 },
	{ 0 }
};
enum { C_DOMAIN, C_USER, C_UID, C_SENDER, C_ANSWER, C_STANZA, C_COUNT };
const struct mk_table held_table = { .size = sizeof held_table, .version = 1,
	.name = "antispam_held", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.addresses = MK_ADDRESSES(
		{ "sender stanza", MK_ADDRESS_KEPT, "a message that waits for another user" }) };

static int failure(enum mk_store_status s) { return s == MK_STORE_RETRY ? -MK_EAGAIN : -MK_EIO; }

/* Oldest first. */
static enum mk_store_status read_all(struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender, struct mk_rows *out)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_value equals[C_COUNT] = { [C_SENDER] = mk_text(mk_jid_bare(sender)) };
	struct mk_range r = { .size = sizeof r, .equals = equals, .limit = 1000 };
	enum mk_store_status s = mk_query(st, &held_table, partition, &r, out);

	if (s == MK_STORE_NOTFOUND)
		*out = (struct mk_rows){ NULL, 0, false };
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

int held_count(struct mk_store *st, const struct mk_jid *user, const struct mk_jid *sender,
	struct waiting *out)
{
	struct mk_rows rows;
	enum mk_store_status s = read_all(st, user, sender, &rows);

	if (s != MK_STORE_OK)
		return failure(s);
	*out = (struct waiting){ .n = rows.n };
	for (uint32_t k = 0; k < rows.n; k++)
		if (rows.row[k].v[C_ANSWER].as.i != 0)
			out->answer = rows.row[k].v[C_ANSWER].as.i;
	return 0;
}

int held_put(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_stanza *s, int64_t answer)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	struct mk_value row[C_COUNT] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(mk_stanza_uid(s)), mk_text(mk_jid_bare(mk_stanza_from(s))), mk_int(answer),
		mk_text(mk_stanza_write(mk_store_arena(st), s)) };
	struct mk_range all = { .size = sizeof all, .limit = (uint32_t)c->max_held };
	enum mk_store_status r;
	uint64_t n;

	r = mk_count_rows(st, &held_table, row, &all, &n);
	if (r == MK_STORE_OK && n >= (uint64_t)c->max_held)
		return -MK_ELIMIT;
	if (r == MK_STORE_OK)
		r = mk_put(st, &held_table, row, MK_ANY);
	if (r == MK_STORE_OK)
		mk_metric_add(i, HELD, 1);
	return r == MK_STORE_OK ? 0 : failure(r);
}

/* As it came, with the time when it did. */
static void send_on(struct mk_store *st, const struct mk_jid *user, const struct mk_value *v)
{
	struct mk_stanza *s;
	struct mk_elem *e;

	if (mk_elem_read(mk_store_arena(st), mk_value_str(&v[C_STANZA]), &e) < 0 ||
	    mk_stanza_from_elem(e, &s) < 0)
		return;
	mk_stanza_set_uid(s, v[C_UID].as.i);
	mk_delay_add(mk_stanza_root(s), mk_jid_domain(user), mk_uid_time(v[C_UID].as.i));
	mk_send_to(s, user);
	mk_stanza_unref(&s);
}

int held_release(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender)
{
	struct mk_rows rows;
	enum mk_store_status s = read_all(st, user, sender, &rows);

	for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
		s = mk_delete(st, &held_table, rows.row[k].v);
		/* NOTFOUND: another of the user's stanzas has released it. */
		if (s == MK_STORE_OK) {
			send_on(st, user, rows.row[k].v);
			mk_metric_add(i, RELEASED, 1);
		}
		s = s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
	}
	return s == MK_STORE_OK ? 0 : failure(s);
}

/* ---- the end of their time --------------------------------------------------------------------- */

static void expire(struct mk_inst *i, struct mk_store *st)
{
	const struct antispam_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &held_table, c->keep_held);
}

int held_start(struct mk_inst *i) { return mk_cluster_every(i, HOUR_MS, expire); }
