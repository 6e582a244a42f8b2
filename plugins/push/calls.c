/*
 * push/calls.c - see calls.h
 */
#include "calls.h"

#include <meerkat/array.h>
#include <meerkat/cache.h>
#include <meerkat/compact.h>
#include <meerkat/hash.h>

#include "peers.h"
#include "publish.h"

#define CACHE   "calls"
#define SHARED  "call"                 /* the message to other nodes            */
#define RING_MS 60000                  /* Monal ignores older proposals         */
#define ID_MAX  256

struct call {
	struct mk_jid *caller;         /* ref                                   */
	bool is_over, has_rung;
	uint32_t n;
	uint64_t *devices;             /* hashes of the nodes that were notified */
};

static void call_free(void *value)
{
	struct call *c = value;

	mk_jid_unref(&c->caller);
	mk_free(c->devices);
	mk_free(c);
}

const struct mk_elem *call_element(const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_stanza_child(s, NULL, NS_CALL);
	const char *id = e != NULL ? mk_elem_attr(e, "id") : NULL;

	return id != NULL && strlen(id) <= ID_MAX && mk_stanza_type(s) != MK_TYPE_GROUPCHAT ? e : NULL;
}

const char *call_medium(const struct mk_elem *description)
{
	const char *media = mk_elem_is(description, "description", "urn:xmpp:jingle:apps:rtp:1")
		? mk_elem_attr(description, "media") : NULL;

	return mk_streq(media, "audio") || mk_streq(media, "video") ? media : NULL;
}

static struct mk_str key_of(const struct mk_jid *user, const struct mk_elem *e)
{
	struct mk_str bare = mk_jid_bare(user);

	return mk_strz(mk_arena_printf(mk_turn_arena(), "%.*s/%s", (int)bare.n, bare.p,
		mk_elem_attr(e, "id")));
}

static struct call *find(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct mk_elem *e = call_element(s);
	void *value;

	return e != NULL && mk_cache_get(i, CACHE, key_of(user, e), &value) ? value : NULL;
}

/* With rules, a proposal need not name its media. */
static bool can_ring(const struct mk_inst *i, const struct mk_stanza *s, const struct mk_elem *propose)
{
	const struct push_conf *c = mk_inst_conf(i);
	const struct mk_elem *delay = mk_elem_child(mk_stanza_elem(s), "delay", "urn:xmpp:delay");
	const struct mk_elem *e = mk_elem_first(propose);
	int64_t sent = mk_stanza_time(s), stamp;

	if (delay != NULL && mk_time_parse(mk_strz(mk_elem_attr(delay, "stamp")), &stamp) == 0 &&
	    stamp < sent)
		sent = stamp;
	while (e != NULL && call_medium(e) == NULL)
		e = mk_elem_next(e);
	return (e != NULL || c->rules.n != 0) && mk_wall_ms() - sent < RING_MS;
}

static void add(struct mk_inst *i, struct mk_str key, const struct mk_jid *caller)
{
	struct call *c = mk_alloc(sizeof *c);

	c->caller = mk_jid_ref(caller);
	if (!mk_cache_put(i, CACHE, key, c, sizeof *c + strlen(mk_jid_full(caller)),
	    mk_cache_ticket(i, CACHE, key)))
		call_free(c);
}

enum call_step call_received(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct mk_elem *e = call_element(s);
	const struct mk_jid *from = mk_stanza_from(s);
	struct call *c;

	if (e == NULL || from == NULL || mk_jid_bare_eq(from, user))
		return CALL_NONE;
	c = find(i, user, s);
	if (c != NULL && !mk_jid_bare_eq(c->caller, from))
		return CALL_NONE;
	if (mk_elem_is(e, "propose", NULL) && can_ring(i, s, e)) {
		if (c == NULL)
			add(i, key_of(user, e), from);
		return CALL_PROPOSED;
	}
	/* <finish/> normally follows an answer, which has ended the ringing already. */
	if (c != NULL ? c->is_over || !(mk_elem_is(e, "retract", NULL) || mk_elem_is(e, "finish", NULL))
	    : !mk_elem_is(e, "retract", NULL))
		return CALL_NONE;
	if (c != NULL)
		c->is_over = true;
	return CALL_RETRACTED;
}

enum call_step call_sent(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct mk_elem *e = call_element(s);
	struct call *c = e != NULL ? find(i, user, s) : NULL;

	/* Older clients send <accept/> to their own account before <proceed/>. */
	if (c == NULL || c->is_over || !(mk_elem_is(e, "proceed", NULL) || mk_elem_is(e, "accept", NULL) ||
	    mk_elem_is(e, "reject", NULL)))
		return CALL_NONE;
	c->is_over = true;
	return CALL_ANSWERED;
}

bool call_is_ringing(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct call *c = find(i, user, s);

	return c != NULL && !c->is_over && mk_elem_is(call_element(s), "propose", NULL) &&
	       mk_jid_bare_eq(c->caller, mk_stanza_from(s)) && can_ring(i, s, call_element(s));
}

const struct mk_jid *call_caller(const struct mk_inst *i, const struct mk_jid *user,
	const struct mk_stanza *s)
{
	const struct call *c = find(i, user, s);

	return c != NULL ? c->caller : NULL;
}

/* The same on all nodes, and below 2^63. */
static uint64_t device_hash(const char *node) { return mk_fnv64(MK_FNV64_INIT, mk_strz(node)) >> 1; }

static void add_device(struct call *c, uint64_t hash)
{
	MK_PUSH(c->devices, c->n) = hash;
	c->has_rung = true;
}

/* The index of the device, or c->n. */
static uint32_t device_index(const struct call *c, uint64_t hash)
{
	uint32_t k = 0;

	while (k < c->n && c->devices[k] != hash)
		k++;
	return k;
}

void call_note_device(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s,
	const char *node)
{
	struct call *c = find(i, user, s);
	uint64_t hash = device_hash(node);

	if (c != NULL && device_index(c, hash) == c->n)
		add_device(c, hash);
}

bool call_take_device(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s,
	const char *node)
{
	struct call *c = find(i, user, s);
	uint32_t k = c != NULL ? device_index(c, device_hash(node)) : 0;

	if (c == NULL || !c->is_over || k == c->n)
		return false;
	c->devices[k] = c->devices[--c->n];
	return true;
}

/* ---- other nodes ---- */

/* <call id caller [over]> with a <device hash/> for each device that rings. */
void call_share(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct call *c = find(i, user, s);
	struct mk_arena *a = mk_turn_arena();
	struct mk_elem *e;

	if (c == NULL || !c->has_rung)
		return;
	e = mk_elem_new(a, "call", NS_CALL);
	mk_elem_set(e, "id", mk_elem_attr(call_element(s), "id"));
	mk_elem_set(e, "caller", mk_jid_full(c->caller));
	mk_elem_set(e, "over", c->is_over ? "true" : NULL);
	for (uint32_t k = 0; k < c->n; k++)
		mk_elem_set(mk_elem_add(e, "device", NULL), "hash",
			mk_arena_printf(a, "%lld", (long long)c->devices[k]));
	peers_tell(i, SHARED, user, mk_elem_write(a, e));
}

static void take_state(struct call *c, const struct mk_elem *e)
{
	int64_t hash;

	c->has_rung = true;
	c->is_over |= mk_elem_attr(e, "over") != NULL;
	c->n = 0;
	for (const struct mk_elem *d = mk_elem_first(e); d != NULL; d = mk_elem_next(d))
		if (mk_parse_int(mk_strz(mk_elem_attr(d, "hash")), 0, INT64_MAX, &hash) == 0)
			add_device(c, (uint64_t)hash);
}

static void on_shared(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_jid *caller;
	struct mk_elem *e;
	struct mk_str key;
	void *call;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about == NULL || mk_elem_read(mk_turn_arena(), m->bytes, &e) < 0 ||
	    mk_elem_attr(e, "id") == NULL || mk_jid_parse(mk_strz(mk_elem_attr(e, "caller")), &caller) < 0)
		return;
	key = key_of(m->about, e);
	if (!mk_cache_get(i, CACHE, key, &call))
		add(i, key, caller);
	mk_jid_unref(&caller);
	if (mk_cache_get(i, CACHE, key, &call))
		take_state(call, e);
}

int calls_start(struct mk_inst *i)
{
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE, .max_bytes = 4 << 20,
		.max_age_ms = INT64_C(2) * RING_MS, .free = call_free };
	int r = mk_cluster_handle(i, SHARED, 1, on_shared);

	return r < 0 ? r : mk_cache_add(i, &cache);
}
