/*
 * s2s/pack.c - hands a remote domain's queued stanzas to the new process at an upgrade
 *
 * First come the streams that can be resumed (XEP-0198), with what the other server has not acknowledged;
 * then all that any stream is to send. The counts of incoming streams are handed over by tally.c.
 */
#include "remote.h"

#include <meerkat/memory.h>

/* ---- writing ------------------------------------------------------------------------- */

/* A filter by sender and recipient domain; NULL matches all. */
struct pair { const struct mk_jid *from, *to; };

static bool is_in(const struct pair *p, const struct waiting *w)
{
	return (p->to == NULL || mk_str_eq(mk_jid_domain(w->to), mk_jid_domain(p->to))) &&
	       (p->from == NULL || mk_str_eq(mk_jid_domain(mk_stanza_from(w->stanza)),
	                                     mk_jid_domain(p->from)));
}

static void pack_list(struct mk_pack *p, const struct waiting *first, struct pair pair)
{
	int64_t n = 0;

	for (const struct waiting *w = first; w != NULL; w = w->next)
		n += is_in(&pair, w);
	mk_pack_int(p, n);
	for (const struct waiting *w = first; w != NULL; w = w->next)
		if (is_in(&pair, w)) {
			mk_pack_stanza(p, w->stanza);
			mk_pack_jid(p, w->to);
		}
}

/* Packs the local domains whose routes use o. */
static void pack_domains(struct mk_pack *p, const struct remote *r, const struct out *o)
{
	int64_t n = 0;

	for (const struct route *t = r->routes; t != NULL; t = t->next)
		n += t->out == o;
	mk_pack_int(p, n);
	for (const struct route *t = r->routes; t != NULL; t = t->next)
		if (t->out == o)
			mk_pack_jid(p, t->from);
}

/* The stream's resumption id, or NULL if it has none. *handled: the stanzas received on it. */
static const char *id_of(struct out *o, uint32_t *handled)
{
	const struct tally *t;

	*handled = out_acks(o)->handled;
	if (out_awaited(o) != NULL)
		return tally_count(out_awaited(o), handled) ? out_awaited(o) : NULL;
	if (out_host(o) == NULL)
		return out_acks(o)->id;
	t = in_tally(out_host(o), handled);
	return t != NULL ? tally_id(t) : NULL;
}

static void pack_stream(struct mk_pack *p, const struct remote *r, struct out *o)
{
	uint32_t handled;
	const char *id = id_of(o, &handled);

	mk_pack_int(p, out_host(o) != NULL || out_awaited(o) != NULL);
	mk_pack_jid(p, out_from(o));
	mk_pack_str(p, mk_strz(id));
	mk_pack_int(p, out_acks(o)->acked);
	mk_pack_int(p, handled);
	pack_list(p, out_acks(o)->first, (struct pair){ NULL, NULL });
	pack_domains(p, r, o);
}

/* True for another domain's route on a resumable stream. Its stanzas wait until that is resumed. */
static bool is_held(const struct route *t) { return t->is_guest && out_acks(t->out)->id != NULL; }

static void pack_guests(struct mk_pack *p, const struct remote *r)
{
	int64_t n = 0;

	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		for (const struct route *t = *out_routes(o); t != NULL; t = t->beside)
			n += is_held(t);
	mk_pack_int(p, n);
	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		for (const struct route *t = *out_routes(o); t != NULL; t = t->beside)
			if (is_held(t)) {
				mk_pack_str(p, mk_strz(out_acks(o)->id));
				mk_pack_jid(p, t->remote->jid);
				mk_pack_jid(p, t->from);
			}
}

/* True for a route whose stream was opened to another domain, and can't be resumed. */
static bool is_left(const struct route *t) { return t->is_guest && out_acks(t->out)->id == NULL; }

/* Of a stream that can't be resumed. If its connection is handed over, they stay in flight there. */
static const struct waiting *to_send_again(struct out *o)
{
	return out_host(o) != NULL && in_is_handed_over(out_host(o)) ? NULL : acks_left(out_acks(o));
}

void out_pack_flight(struct out *o, struct mk_pack *p)
{
	const struct acks *a = out_acks(o);

	mk_pack_int(p, a->counts);
	mk_pack_int(p, a->acked);
	mk_pack_int(p, a->n);
	for (const struct waiting *w = a->first; w != NULL; w = w->next) {
		mk_pack_stanza(p, w->stanza);
		mk_pack_jid(p, w->to);
		mk_pack_int(p, (int64_t)w->sent);
		mk_pack_int(p, w->size);
	}
}

int remote_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	static const struct remote nothing;
	const struct remote *r = *(struct remote *const *)data;
	int64_t streams = 0, lists = 0;
	uint32_t handled;

	if (r == NULL)
		r = &nothing;
	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		*(id_of(o, &handled) != NULL ? &streams : &lists) += 1;
	mk_pack_int(p, streams);
	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		if (id_of(o, &handled) != NULL)
			pack_stream(p, r, o);
	for (const struct route *t = r->routes; t != NULL; t = t->next)
		lists += 1 + is_left(t);
	mk_pack_int(p, lists + 1);
	pack_list(p, r->overdue, (struct pair){ NULL, NULL });
	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		if (id_of(o, &handled) == NULL)
			pack_list(p, to_send_again(o), (struct pair){ NULL, r->jid });
	for (const struct route *t = r->routes; t != NULL; t = t->next) {
		if (is_left(t))
			pack_list(p, acks_left(out_acks(t->out)), (struct pair){ t->from, r->jid });
		pack_list(p, t->first, (struct pair){ NULL, NULL });
	}
	pack_guests(p, r);             /* since version 2                       */
	mk_pack_int(p, 0);             /* version 3: tallies, which older programs put here */
	return 0;
}

/* ---- reading ------------------------------------------------------------------------- */

static struct waiting *unpack_one(struct mk_unpack *u)
{
	struct waiting *w = mk_alloc(sizeof *w);
	struct mk_stanza *s = mk_unpack_stanza(u);

	w->stanza = s != NULL ? mk_stanza_ref_queued(s) : NULL;
	mk_stanza_unref(&s);
	w->to = mk_unpack_jid(u);
	if (w->stanza != NULL && w->to != NULL && mk_stanza_from(w->stanza) != NULL)
		return w;
	mk_unpack_fail(u);
	if (w->stanza != NULL)
		mk_stanza_unref_queued(&w->stanza);
	mk_jid_unref(&w->to);
	mk_free(w);
	return NULL;
}

void out_unpack_flight(struct out *o, struct mk_unpack *u)
{
	struct acks *a = out_acks(o);
	struct waiting *w;

	a->counts = mk_unpack_int(u, 0, 1) != 0;
	a->acked = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	for (uint32_t n = mk_unpack_count(u); n > 0 && (w = unpack_one(u)) != NULL; n--) {
		w->sent = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
		w->size = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
		a->flight += w->size;
		acks_restore(a, w);
	}
}

static void unpack_stream(struct remote *r, struct mk_unpack *u)
{
	bool is_theirs = mk_unpack_int(u, 0, 1) != 0;
	struct mk_jid *from = mk_unpack_jid(u);
	struct mk_str id = mk_unpack_str(u);
	uint32_t acked = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	uint32_t handled = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	struct waiting *w;
	struct acks *a;
	struct out *o;
	char *name;

	if (from == NULL || id.p == NULL) {
		mk_unpack_fail(u);
		mk_jid_unref(&from);
		return;
	}
	name = mk_strndup(id.p, id.n);
	if (is_theirs)
		tally_restore(name, r->jid, handled);
	o = out_restore(r, from, is_theirs ? name : NULL);
	mk_jid_unref(&from);
	a = out_acks(o);
	a->acked = acked;
	if (is_theirs) {
		mk_free(name);
	} else {
		a->id = name;
		a->handled = a->kept = a->told = handled;
	}
	for (uint32_t n = mk_unpack_count(u); n > 0 && (w = unpack_one(u)) != NULL; n--)
		acks_restore(a, w);
	for (uint32_t n = mk_unpack_count(u); n > 0 && (from = mk_unpack_jid(u)) != NULL; n--) {
		remote_carry(r, from, o);
		mk_jid_unref(&from);
	}
}

static struct out *find_stream(const struct remote *r, struct mk_str id)
{
	struct out *o = r->outs;

	while (o != NULL && !(out_acks(o)->id != NULL && mk_str_eqz(id, out_acks(o)->id)))
		o = out_next(o);
	return o;
}

static void unpack_guest(const struct remote *r, struct mk_unpack *u)
{
	struct out *o = find_stream(r, mk_unpack_str(u));
	struct mk_jid *to = mk_unpack_jid(u), *from = mk_unpack_jid(u);

	if (o != NULL && to != NULL && from != NULL)
		remote_carry(remote_get(r->inst, to), from, o);
	else
		mk_unpack_fail(u);
	mk_jid_unref(&to);
	mk_jid_unref(&from);
}

int remote_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t)
{
	struct remote *r = remote_get(i, mk_entity_jid(e));
	struct waiting *w;

	remote_attach(r, e);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--)
		unpack_stream(r, u);
	for (uint32_t lists = mk_unpack_count(u); lists > 0 && mk_unpack_ok(u); lists--)
		for (uint32_t n = mk_unpack_count(u); n > 0 && (w = unpack_one(u)) != NULL; n--)
			route_restore(r, w);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--)
		unpack_guest(r, u);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--)
		tally_unpack(r->jid, u);
	remote_leave(r);
	return mk_unpack_ok(u) ? 0 : -MK_EINVAL;
}
