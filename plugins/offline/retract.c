/*
 * offline/retract.c - deletes stored messages that their senders retract (XEP-0424)
 *
 * The retraction itself is stored like any message. Those that wait in the archive are the business of mam.
 */
#include <meerkat/array.h>
#include <meerkat/batched.h>
#include <meerkat/cursor.h>

#include "offline.h"

#define ROWS     2000                  /* how far back the message is looked for */
#define EVERY_MS 2000
#define NS_CORRECT "urn:xmpp:message-correct:0"

/* The ids of the stored versions of the message that r names, oldest first, in the job's arena. */
struct versions {
	int64_t *uid;
	uint32_t n;
	bool has_original;
};

/* Looks among the messages with ids above `after`. */
static enum mk_store_status find_after(struct mk_store *st, const struct mk_retraction *r, int64_t after,
	struct versions *out)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(r->owner)), mk_text(mk_jid_local(r->owner)) };
	const struct mk_value bounds[] = { mk_int(after), mk_int(r->uid) };
	struct mk_cursor c = { .table = &offline_message, .partition = owner, .after = &bounds[0],
		.before = &bounds[1], .backward = true, .must_finish = true };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_retractable *v = NULL;
	uint32_t n = 0;

	MK_EACH_ROW(row, st, &c) {
		struct mk_retractable *m = &MK_PUSH(v, n);
		struct mk_elem *message;

		*m = (struct mk_retractable){ .uid = row->v[COL_UID].as.i };
		if (mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[COL_STANZA]), &message) == 0)
			m->message = mk_retraction_outline(a, message);
		if (n == ROWS)
			break;
	}
	for (uint32_t k = 0; k < n / 2; k++) {
		const struct mk_retractable newer = v[k];

		v[k] = v[n - 1 - k];
		v[n - 1 - k] = newer;
	}
	*out = (struct versions){ .uid = mk_arena_alloc(a, n * sizeof *out->uid + 1) };
	if (c.status == MK_STORE_OK && n != 0 && mk_retraction_select(r, v, n))
		for (const struct mk_retractable *m = v; m < v + n; m++)
			if (m->is_retracted) {
				out->has_original |= mk_elem_child(m->message, "replace", NS_CORRECT) == NULL;
				out->uid[out->n++] = m->uid;
			}
	mk_free(v);
	return c.status;
}

/* Deletes all versions but the oldest, which a second attempt needs to find the others. key_out is that of
 * the oldest. NOTFOUND: none is stored. */
static enum mk_store_status delete_newer(struct mk_store *st, const struct mk_retraction *r, uint64_t mark,
	struct mk_value key_out[static COL_UID + 1])
{
	/* A room's copies are mostly stored under the id that names them. */
	const int64_t named = mk_streq(mk_elem_attr(r->message, "type"), "groupchat")
		? mk_retraction_target_uid(r) : 0;
	enum mk_store_status s = mk_append_wait(st, &offline_message, mark);
	struct versions found = { 0 };

	if (s == MK_STORE_OK && named != 0)
		s = find_after(st, r, named - 1, &found);
	if (s == MK_STORE_OK && !found.has_original)
		s = find_after(st, r, INT64_MIN, &found);
	if (s != MK_STORE_OK || found.n == 0)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	key_out[0] = mk_text(mk_jid_domain(r->owner));
	key_out[1] = mk_text(mk_jid_local(r->owner));
	for (uint32_t k = found.n; k-- > 0 && s <= MK_STORE_NOTFOUND;) {
		key_out[COL_UID] = mk_int(found.uid[k]);
		s = k != 0 ? mk_delete(st, &offline_message, key_out) : MK_STORE_OK;
	}
	return s;
}

enum mk_store_status retract_stored(struct mk_store *st, const struct mk_retraction *r)
{
	struct mk_value key[COL_UID + 1];
	const enum mk_store_status s = delete_newer(st, r, mk_append_mark(&offline_message), key);

	if (s == MK_STORE_NOTFOUND)
		return MK_STORE_OK;
	return s == MK_STORE_OK ? mk_delete(st, &offline_message, key) : s;
}

static struct mk_retraction retraction_of(const struct mk_ev_stanza *ev)
{
	return (struct mk_retraction){ .owner = ev->to, .message = mk_stanza_elem(ev->stanza),
		.uid = mk_stanza_uid(ev->stanza) };
}

void retract_later(const struct mk_ev_stanza *ev)
{
	const struct mk_retraction r = retraction_of(ev);

	if (mk_retraction_target(r.message, NULL) != NULL)
		mk_retraction_postpone(ev, &r, MK_IN_OFFLINE);
}

struct attempt {
	uint64_t mark;                 /* keep_mark                             */
	enum mk_store_status status;
};

static void deleted(struct mk_store *, const struct mk_write *, uint32_t, enum mk_store_status s, void *data)
{
	((struct attempt *)data)->status = s;
}

static void retract_now(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const struct mk_retraction r = retraction_of(ev);
	struct attempt *x = data;
	struct mk_value key[COL_UID + 1];

	x->status = mk_retraction_is_enabled(&r) ? delete_newer(st, &r, x->mark, key) : MK_STORE_NOTFOUND;
	if (x->status == MK_STORE_OK)
		mk_batch_later(st, &(struct mk_write){ MK_WRITE_DELETE, &offline_message, key, MK_ANY }, 1,
			deleted, x);
}

static enum mk_verdict retract_done(struct mk_inst *, struct mk_ev_stanza *ev, void *data)
{
	if (((struct attempt *)data)->status > MK_STORE_NOTFOUND)
		retract_later(ev);
	mk_free(data);
	return MK_NEXT;
}

static enum mk_verdict on_failed(struct mk_inst *, struct mk_ev_stanza *ev)
{
	if (mk_retraction_target(mk_stanza_elem(ev->stanza), NULL) == NULL)
		return MK_NEXT;
	struct attempt *x = mk_alloc(sizeof *x);

	x->mark = keep_mark(ev->to);
	return mk_ev_job_batched(ev, retract_now, retract_done, x);
}

enum mk_store_status retract_catch_up(struct mk_store *st)
{
	return mk_retractions_catch_up(st, MK_IN_OFFLINE, retract_stored);
}

static void step(struct mk_inst *, struct mk_store *st)
{
	retract_catch_up(st);
	mk_copies_catch_up(st);
}

int retract_start(struct mk_inst *i)
{
	int r = mk_on_stanza_failed(i, MK_PRIO_LAST - 1, MK_M_MESSAGE, on_failed);

	return r < 0 ? r : mk_every(i, EVERY_MS, step);
}
