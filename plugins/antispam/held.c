/*
 * antispam/held.c - holds strangers' stanzas until the user replies or the challenge is answered
 *
 * A stanza is kept whole, under its uid, for a time that the operator chooses. Rows are read and written in
 * jobs; a release continues at the user's home.
 */
#include <meerkat/auth.h>
#include <meerkat/copies.h>
#include <meerkat/delivery.h>
#include <meerkat/relay.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/tombstone.h>

#include "antispam.h"

#define NS_RELEASED "urn:meerkat:antispam:released"
#define WARN_INTERVAL_USEC (60 * INT64_C(1000000))
#define HOUR_MS (60 * 60 * 1000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "uid", MK_INT, MK_COL_SORT },
	[HELD_SENDER] = { "sender", MK_TEXT, MK_COL_INDEX },
	{ "answer", MK_INT, 0 },       /* to the question that was asked; 0: none */
	{ "stanza", MK_TEXT, 0 },
	{ 0 }
};
enum { C_DOMAIN, C_USER, C_UID, C_SENDER, C_ANSWER, C_STANZA, C_COUNT };
const struct mk_table held_table = { .size = sizeof held_table, .version = 1,
	.name = "antispam_held", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "sender", MK_ADDRESS_ERASED, NULL },
		{ "stanza", MK_ADDRESS_KEPT, "a held message of another sender may mention it" }) };

/* If the account does not exist, a row has this in place of a contact request, and no text for a message. */
#define EARLY_REQUEST "?"

static bool is_stanza(struct mk_str text) { return text.n != 0 && !mk_str_eqz(text, EARLY_REQUEST); }

/* Oldest first. sender NULL: of all senders. */
static enum mk_store_status read_all(struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender, struct mk_rows *out)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_value equals[C_COUNT] = {
		[C_SENDER] = sender != NULL ? mk_text(mk_jid_bare(sender)) : mk_absent() };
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
		return mk_store_code(s);
	*out = (struct waiting){ .n = rows.n };
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_str text = mk_value_str(&rows.row[k].v[C_STANZA]), tag = MK_STR("<presence");

		out->has_stanza |= is_stanza(text);
		out->has_request |= text.n > tag.n && memcmp(text.p, tag.p, tag.n) == 0;
		out->has_early_request |= mk_str_eqz(text, EARLY_REQUEST);
		if (rows.row[k].v[C_ANSWER].as.i != 0)
			out->answer = rows.row[k].v[C_ANSWER].as.i;
	}
	return 0;
}

static const struct mk_quota held_quota = { .size = sizeof held_quota, .name = "held",
	.what = "waiting stanzas of strangers", .count_setting = "max_held", .table = &held_table };

/* If s is a retraction, the messages that it covers lose their content. A row may also hold the answer. */
static int retract(struct mk_store *st, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct mk_retraction r = { .owner = user, .message = mk_stanza_elem(s) };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_retractable *v;
	struct mk_value row[C_COUNT];
	struct mk_elem *e;
	struct mk_rows rows;
	enum mk_store_status status;

	if (mk_stanza_kind(s) != MK_MESSAGE || mk_retraction_target(r.message, NULL) == NULL ||
	    !mk_retraction_is_enabled(&r))
		return 0;
	status = read_all(st, user, mk_stanza_from(s), &rows);
	if (status != MK_STORE_OK)
		return mk_store_code(status);
	v = mk_arena_alloc(a, (rows.n + 1) * sizeof *v);
	for (uint32_t k = 0; k < rows.n; k++)
		if (mk_elem_read(a, mk_value_str(&rows.row[k].v[C_STANZA]), &e) == 0 &&
		    mk_elem_is(e, "message", NULL))
			v[k] = (struct mk_retractable){ .message = e, .uid = rows.row[k].v[C_UID].as.i };
	mk_retraction_select(&r, v, rows.n);
	for (uint32_t k = 0; status == MK_STORE_OK && k < rows.n; k++) {
		if (!v[k].is_retracted)
			continue;
		e = mk_elem_copy(a, v[k].message);
		mk_retraction_strip(e, mk_stanza_id(s), mk_stanza_uid(s));
		memcpy(row, rows.row[k].v, sizeof row);
		row[C_STANZA] = mk_text(mk_elem_write(a, e));
		status = mk_put(st, &held_table, row, MK_ANY);
	}
	return mk_store_code(status);
}

/* Deletes the oldest row of a blocked or suspended sender, which nobody else would remove. -MK_ELIMIT if
 * there is none. */
static int make_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool has_reader)
{
	struct mk_rows rows = { NULL, 0, false };
	int r = mk_store_code(read_all(st, user, NULL, &rows));
	struct mk_jid **senders = mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof(struct mk_jid *));
	bool *is_allowed = mk_arena_alloc(mk_store_arena(st), rows.n + 1);
	const struct mk_value *unwanted = NULL;
	uint32_t n = 0;

	while (r == 0 && n < rows.n && mk_jid_parse(mk_value_str(&rows.row[n].v[C_SENDER]), &senders[n]) == 0)
		n++;
	if (r == 0)
		r = mk_blocking_check_many(i, st, user, (const struct mk_jid *const *)senders, n,
			MK_BLOCKING_MESSAGE_IN, is_allowed);
	while (n-- > 0) {
		if (!is_allowed[n] || antispam_is_blocked(mk_inst_conf(i), senders[n]) ||
		    mk_account_is_suspended(senders[n]) ||
		    (has_reader && !is_stanza(mk_value_str(&rows.row[n].v[C_STANZA]))))
			unwanted = rows.row[n].v;
		mk_jid_unref(&senders[n]);
	}
	return r < 0 ? r : unwanted == NULL ? -MK_ELIMIT
		: mk_store_failure(mk_delete(st, &held_table, unwanted));
}

static int find_place(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender, bool has_reader)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	struct waiting w = { 0 };
	int r = held_count(st, user, sender, &w);

	if (r < 0)
		return r;
	if (w.n >= (c->max_held + 3) / 4)
		return -MK_ELIMIT;
	r = mk_quota_check(i, st, &held_quota, user, 1, 0);
	return r == -MK_ELIMIT ? make_room(i, st, user, has_reader) : r;
}

int held_put(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender, const struct mk_stanza *s, int64_t answer, bool has_reader)
{
	struct mk_value row[C_COUNT] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(mk_stanza_uid(s)), mk_text(mk_jid_bare(sender)), mk_int(answer),
		has_reader ? mk_text(mk_stanza_write(mk_store_arena(st), s))
			: mk_textz(mk_stanza_kind(s) == MK_PRESENCE ? EARLY_REQUEST : "") };
	int err = retract(st, user, s);
	enum mk_store_status r;

	if (err == 0)
		err = find_place(i, st, user, sender, has_reader);
	if (err < 0)
		return err;
	r = mk_put(st, &held_table, row, MK_ANY);
	if (r == MK_STORE_OK)
		mk_metric_add(i, HELD, 1);
	return mk_store_code(r);
}

/* ---- release ------------------------------------------------------------------------------------ */

/*
 * A stanza must not be lost or doubled by a crash between the deletion of its row and its delivery. So
 * it first goes into the journal inside an envelope: a message from the user to himself, with the row's
 * uid. The envelope's handler deletes the row, and sends the stanza on. If two envelopes are made for
 * one row, only the one that deletes the row counts.
 */
struct envelopes { uint32_t n; struct mk_stanza *v[]; };

static void envelopes_free(void *data)
{
	struct envelopes *l = data;

	for (uint32_t k = 0; k < l->n; k++)
		mk_stanza_unref(&l->v[k]);
	mk_free(l);
}

static void envelopes_send(struct mk_inst *, bool is_kept, void *data)
{
	struct envelopes *l = data;

	for (uint32_t k = 0; is_kept && k < l->n; k++)
		mk_send(&l->v[k]);
	envelopes_free(l);
}

static void envelopes_keep(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *data)
{
	struct envelopes *l = data;

	for (uint32_t k = 0; k < l->n; k++)
		if (mk_stanza_try_keep(l->v[k]) == -MK_EAGAIN) {
			held_release_failed(i, user);
			while (l->n > k)
				mk_stanza_unref(&l->v[--l->n]);
		}
	mk_kept_then(i, user, envelopes_send, l);
}

static struct mk_stanza *envelope_of(const struct mk_jid *user, const struct mk_value *row)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, user, user);

	mk_stanza_set_uid(s, row[C_UID].as.i);
	mk_elem_add_text(mk_stanza_root(s), "released", NS_RELEASED, mk_value_str(&row[C_STANZA]));
	mk_elem_add(mk_stanza_root(s), "store", "urn:xmpp:hints");
	return s;
}

int held_release(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender)
{
	struct mk_rows rows;
	enum mk_store_status s = read_all(st, user, sender, &rows);
	struct envelopes *l;

	if (s != MK_STORE_OK || rows.n == 0)
		return mk_store_code(s);
	l = mk_alloc(sizeof *l + rows.n * sizeof(struct mk_stanza *));
	for (; l->n < rows.n; l->n++)
		l->v[l->n] = envelope_of(user, rows.row[l->n].v);
	mk_entity_post(i, user, envelopes_keep, l, envelopes_free);
	return 0;
}

static bool is_first_of_sender(const struct mk_rows *rows, uint32_t at)
{
	const struct mk_str sender = mk_value_str(&rows->row[at].v[C_SENDER]);

	for (uint32_t k = 0; k < at; k++)
		if (mk_str_eq(mk_value_str(&rows->row[k].v[C_SENDER]), sender))
			return false;
	return true;
}

int held_release_known(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_rows rows;
	enum mk_store_status s = read_all(st, user, NULL, &rows);
	int r = mk_store_code(s);

	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		struct mk_jid *sender = NULL;

		if (is_first_of_sender(&rows, k) &&
		    mk_jid_parse(mk_value_str(&rows.row[k].v[C_SENDER]), &sender) == 0)
			r = known_read(i, st, user, sender);
		if (r > 0)
			r = held_release(i, st, user, sender);
		mk_jid_unref(&sender);
	}
	return r;
}

/* With the time at which it came, and under a new id: clients have read the archive past the old one. */
static void send_on(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_str xml = mk_elem_child_text(mk_stanza_elem(ev->stanza), "released", NS_RELEASED);
	struct mk_stanza *s;
	struct mk_elem *e;
	int r;

	if (!is_stanza(xml))                   /* it came before the account existed */
		return;
	r = mk_elem_read(mk_turn_arena(), xml, &e);
	if (r == 0) {
		mk_elem_set(e, "to", mk_jid_full(ev->to));
		r = mk_stanza_from_elem(e, &s);
	}
	if (r != 0) {
		mk_log(i, MK_ERROR, "a held stanza can't be read, and is lost", "user=%s",
			mk_jid_full(ev->to));
		return;
	}
	mk_delay_add(mk_stanza_root(s), mk_jid_domain(ev->to), mk_uid_time(mk_stanza_uid(ev->stanza)));
	mk_stanza_set_stored(s, false);
	mk_stanza_keep(s);
	mk_send(&s);
	mk_metric_add(i, RELEASED, 1);
}

static void row_delete(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(ev->to)), mk_text(mk_jid_local(ev->to)),
		mk_int(mk_stanza_uid(ev->stanza)) };

	*(enum mk_store_status *)data = mk_delete(st, &held_table, key);
}

static enum mk_verdict row_deleted(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	enum mk_store_status s = *(enum mk_store_status *)data;

	mk_free(data);
	/* If the row may have been deleted, here or before a crash, the envelope is the only copy. */
	if (s == MK_STORE_OK || s == MK_STORE_UNCERTAIN || mk_ev_is_replay(ev))
		send_on(i, ev);
	else if (s != MK_STORE_NOTFOUND)
		held_release_failed(i, ev->to);
	return MK_DROP;
}

static enum mk_verdict on_envelope(struct mk_inst *, struct mk_ev_stanza *ev)
{
	enum mk_store_status *s;

	/* What clients send has a full 'from'. */
	if (ev->from == NULL || !mk_jid_is_bare(ev->from) || !mk_jid_eq(ev->from, ev->to) ||
	    mk_elem_child(mk_stanza_elem(ev->stanza), "released", NS_RELEASED) == NULL)
		return MK_NEXT;
	s = mk_alloc(sizeof *s);
	*s = MK_STORE_RETRY;                   /* if the job does not run           */
	return mk_ev_job_then(ev, row_delete, row_deleted, s);
}

void held_release_failed(struct mk_inst *i, const struct mk_jid *user)
{
	/* While storage is down, this happens for each message that anybody sends. */
	static _Thread_local mk_usec quiet_until;
	mk_usec now = mk_now_usec();
	enum mk_level level = now >= quiet_until ? MK_WARN : MK_DEBUG;

	known_forget(mk_entity_find(user));
	if (level == MK_WARN)
		quiet_until = now + WARN_INTERVAL_USEC;
	mk_log(i, level, "messages of a stranger could not be released; the user's next message to him "
		"tries again", "user=%s", mk_jid_full(user));
}

/* ---- the end of their time --------------------------------------------------------------------- */

static void expire(struct mk_inst *i, struct mk_store *st)
{
	const struct antispam_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &held_table, c->keep_held);
}

/* Requests for a subscription stay, unless they are a spammer's. */
static int remove_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *n)
{
	for (const struct mk_row *row = page->row; row < page->row + page->n; row++) {
		const struct mk_stored_copy c = { mk_value_str(&row->v[C_DOMAIN]),
			mk_value_str(&row->v[C_SENDER]), row->v[C_UID].as.i, false };
		struct mk_elem *e;

		if (mk_deletion_covers(st, d, &c) <= 0 ||
		    mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[C_STANZA]), &e) < 0 ||
		    (!mk_elem_is(e, "message", NULL) && d->reason != MK_DELETE_SENT))
			continue;
		if (!d->is_dry_run && mk_delete(st, &held_table, row->v) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		++*n;
	}
	return 0;
}

static int remove_copies(struct mk_inst *, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	return mk_deletion_is_of_room(d) ? 0 : mk_deletion_each_page(st, d, &held_table, remove_page, n);
}

int held_start(struct mk_inst *i)
{
	static const struct mk_copy_holder holder = { sizeof holder,
		MK_DELETE_EXPIRED | MK_DELETE_PURGED | MK_DELETE_SENT, remove_copies, NULL };
	int r = mk_on_stanza_deliver(i, MK_PRIO_GUARD - 20, MK_M_MESSAGE, on_envelope);

	if (r >= 0)
		r = mk_quota_add(i, &held_quota);
	if (r >= 0)
		r = mk_copies_hold(i, &holder);
	return r < 0 ? r : mk_cluster_every(i, HOUR_MS, expire);
}
