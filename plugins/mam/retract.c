/*
 * mam/retract.c - tombstones in the place of what was retracted (XEP-0424 5)
 *
 * In jobs. A client names the message by its id; clients of before version 0.4 name its
 * origin-id, inside a fastening (XEP-0422), and those made for MongooseIM its id in the
 * archive. The tombstone is in the namespace that the retraction used.
 */
#include "mam.h"

#define ROWS 1000                      /* how far back the message is looked for */

struct wish { const char *xmlns, *id; };

/* What s retracts, or xmlns NULL. */
static struct wish wish_of(const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "retract", NS_RETRACT);
	static const char *const fastened[] = { NS_RETRACT_0, NS_RETRACT_ESL };
	struct wish w = { NULL, NULL };

	if (e != NULL && mk_stanza_id(s) != NULL) {
		w = (struct wish){ NS_RETRACT, mk_elem_attr(e, "id") };
	} else if ((e = mk_elem_child(mk_stanza_elem(s), "apply-to", "urn:xmpp:fasten:0")) != NULL) {
		for (int k = 0; k < 2; k++)
			if (mk_elem_child(e, "retract", fastened[k]) != NULL)
				w = (struct wish){ fastened[k], mk_elem_attr(e, "id") };
	}
	if (w.id == NULL)
		w.xmlns = NULL;
	return w;
}

bool is_retraction(const struct mk_stanza *s) { return wish_of(s).xmlns != NULL; }

/* Text that needs no escaping is there as it is, if it is there. */
static bool can_skip(struct mk_str xml, const char *id)
{
	size_t n = strlen(id);

	if (n == 0 || strpbrk(id, "&<>'\"") != NULL)
		return false;
	for (const char *p; xml.n >= n && (p = memchr(xml.p, *id, xml.n - n + 1)) != NULL;) {
		if (memcmp(p, id, n) == 0)
			return false;
		xml.n -= (size_t)(p + 1 - xml.p);
		xml.p = p + 1;
	}
	return true;
}

static bool is_tombstone(const struct mk_elem *message)
{
	return mk_elem_child(message, "retracted", NS_RETRACT) != NULL ||
	       mk_elem_child(message, "retracted", NS_RETRACT_0) != NULL ||
	       mk_elem_child(message, "retracted", NS_RETRACT_ESL) != NULL;
}

/* The message of e, if it is the one that w names; else NULL. */
static struct mk_elem *find_in(const struct wish *w, const struct entry *e, struct mk_arena *a)
{
	bool by_place = strcmp(w->xmlns, NS_RETRACT_ESL) == 0;
	const struct mk_elem *named, *tomb;
	struct mk_elem *message;

	if (e->xml.n == 0 || (!by_place && can_skip(e->xml, w->id)) ||
	    mk_elem_read(a, e->xml, &message) < 0)
		return NULL;
	named = message;
	if (strcmp(w->xmlns, NS_RETRACT_0) == 0) {
		tomb = mk_elem_child(message, "retracted", NS_RETRACT_0);
		named = mk_elem_child(tomb != NULL ? tomb : message, "origin-id", NS_SID);
	}
	return by_place || (named != NULL && mk_streq(mk_elem_attr(named, "id"), w->id))
		? message : NULL;
}

static struct mk_elem *tombstone(const struct wish *w, const struct mk_elem *message,
	const struct mk_stanza *by, const struct mk_jid *archive, struct mk_arena *a)
{
	static const char *const kept[] = { "from", "to", "type", "id" };
	struct mk_elem *tomb = mk_elem_new(a, "message", "jabber:client"), *x, *id;
	char stamp[32];

	for (size_t k = 0; k < sizeof kept / sizeof *kept; k++)
		mk_elem_set(tomb, kept[k], mk_elem_attr(message, kept[k]));
	x = mk_elem_add(tomb, "retracted", w->xmlns);
	mk_time_format(stamp, mk_uid_time(mk_stanza_uid(by)));
	mk_elem_set(x, "stamp", stamp);
	if (strcmp(w->xmlns, NS_RETRACT) == 0) {
		mk_elem_set(x, "id", mk_stanza_id(by));
		return tomb;
	}
	id = mk_elem_add(x, strcmp(w->xmlns, NS_RETRACT_0) == 0 ? "origin-id" : "stanza-id", NS_SID);
	mk_elem_set(id, "id", w->id);
	if (strcmp(w->xmlns, NS_RETRACT_ESL) == 0)
		mk_elem_set_str(id, "by", mk_jid_bare(archive));
	return tomb;
}

void retract(struct mk_inst *i, struct mk_store *st, const struct mk_ev_stanza *ev, bool is_in)
{
	const struct mk_jid *mine = is_in ? ev->from : ev->to, *other = is_in ? ev->to : ev->from;
	struct box_range r = { .after = INT64_MIN, .before = mk_stanza_uid(ev->stanza),
		.with = mk_jid_bare(other), .limit = 100, .backward = true };
	const struct wish w = wish_of(ev->stanza);
	struct mk_arena *a = mk_store_arena(st);
	struct owner o = owner_of_account(mine);
	struct box_page page = { .more = true };
	int64_t id;

	if (w.id == NULL)
		return;
	if (strcmp(w.xmlns, NS_RETRACT_ESL) == 0) {
		if (mk_parse_int(mk_strz(w.id), 1, r.before - 1, &id) < 0)
			return;
		r.after = id - 1;
		r.before = id + 1;
	}
	for (uint32_t rows = 0; rows < ROWS && page.more; rows += page.n) {
		if (box_read(st, o, &r, &page) != MK_STORE_OK || page.n == 0)
			return;
		for (uint32_t k = 0; k < page.n; k++) {
			const struct entry *e = &page.e[k];
			const struct mk_elem *was = NULL;
			r.before = e->id;
			if (!(e->flags & BOX_OUT) == !is_in)
				was = find_in(&w, e, a);
			if (was == NULL)
				continue;
			if (is_tombstone(was))
				/* By the other side's job; ours knows our words. */
				text_forget(st, o, e->id);
			else if (box_replace(st, o, e, mk_elem_write(a,
			         tombstone(&w, was, ev->stanza, mine, a))) == MK_STORE_OK)
				mk_metric_add(i, RETRACTED, 1);
			return;
		}
	}
}
