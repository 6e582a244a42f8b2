/*
 * offline/retract.c - deletes stored messages that their senders retract (XEP-0424)
 *
 * The retraction itself is stored like any message. Those that wait in the archive are the business of mam.
 */
#include <meerkat/cursor.h>

#include "offline.h"

#define ROWS     2000                  /* how far back the message is looked for */
#define EVERY_MS 2000

enum mk_store_status retract_stored(struct mk_store *st, const struct mk_retraction *r)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(r->owner)), mk_text(mk_jid_local(r->owner)),
		mk_int(r->uid) };
	struct mk_cursor c = { .table = &offline_message, .partition = key, .before = &key[COL_UID],
		.backward = true, .must_finish = true };
	enum mk_store_status s = mk_append_wait(st, &offline_message, mk_append_mark(&offline_message));
	struct mk_arena *a = mk_store_arena(st);
	struct mk_retractable *v = mk_arena_alloc(a, ROWS * sizeof *v);
	uint32_t first = ROWS;

	if (s != MK_STORE_OK)
		return s;
	MK_EACH_ROW(row, st, &c) {
		struct mk_elem *message;

		v[--first].uid = row->v[COL_UID].as.i;
		if (mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[COL_STANZA]), &message) == 0)
			v[first].message = mk_retraction_outline(a, message);
		if (first == 0)
			break;
	}
	if (c.status != MK_STORE_OK)
		return c.status;
	mk_retraction_select(r, v + first, ROWS - first);
	/* The newest first, so that a second attempt still finds the original. */
	for (uint32_t k = ROWS; k-- > first && s <= MK_STORE_NOTFOUND;) {
		key[COL_UID] = mk_int(v[k].uid);
		if (v[k].is_retracted)
			s = mk_delete(st, &offline_message, key);
	}
	return s;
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

static enum mk_verdict retract_now(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st)
{
	const struct mk_retraction r = retraction_of(ev);

	if (mk_retraction_is_enabled(&r) && retract_stored(st, &r) > MK_STORE_NOTFOUND)
		retract_later(ev);
	return MK_NEXT;
}

static enum mk_verdict on_failed(struct mk_inst *, struct mk_ev_stanza *ev)
{
	return mk_retraction_target(mk_stanza_elem(ev->stanza), NULL) != NULL ? mk_ev_job(ev, retract_now)
		: MK_NEXT;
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
