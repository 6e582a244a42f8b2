/*
 * stream/far.c - words from other nodes, and for which front or guest they are
 *
 * Each worker has a table of its own.
 */
#include "stream/far.h"

#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "xml/pack.h"
#include "base/ban.h"

#define VERSION 1
#define ID_GAP  (1u << 20)             /* the old process may still give out some ids */

static _Thread_local struct mk_map ends;
static _Thread_local uint32_t last_id;

static bool id_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	(void)key_n;
	return MK_CONTAINER(n, struct mk_far_end, node)->id == *(const uint32_t *)key;
}

static uint64_t hash_of(uint32_t id) { return id * UINT64_C(0x9e3779b97f4a7c15) >> 20; }

static struct mk_far_end *find(uint32_t id)
{
	struct mk_map_node *n = mk_map_find(&ends, hash_of(id), &id, sizeof id);

	return n != NULL ? MK_CONTAINER(n, struct mk_far_end, node) : NULL;
}

static bool is_front(uint32_t id) { return id & 1; }

void mk_far_put_back(struct mk_far_end *e) { mk_map_insert(&ends, &e->node, hash_of(e->id)); }

void mk_far_add(struct mk_far_end *e, struct mk_away *away, bool front)
{
	do
		e->id = (last_id += 2) | front;
	while (find(e->id) != NULL);
	e->away = away;
	mk_far_put_back(e);
}

void mk_far_remove(struct mk_far_end *e) { mk_map_remove(&ends, &e->node); }

void mk_far_say(struct mk_far_end *e, enum mk_far_kind kind, uint64_t n, struct mk_str text)
{
	struct mk_far_word w = { (uint8_t)kind, e->other.worker, e->other.id, n, text };

	e->said += text.n;
	mk_cluster->send_proxy_frame(e->away, &w);
}

/* To a front or guest whose other side is not there. */
static void say_lost(struct mk_away *node, struct mk_far_place to)
{
	mk_cluster->send_proxy_frame(node, &(struct mk_far_word){ MK_FAR_END, to.worker, to.id, 1,
		MK_STR_NONE });
}

/* ---- to the right worker --------------------------------------------------------- */

struct word {
	struct mk_msg msg;
	struct mk_away *from;
	struct mk_jid *account;        /* with OPEN                             */
	struct mk_far_word w;
	char text[];
};

static void hear(struct mk_away *from, const struct mk_far_word *w, const struct mk_jid *account)
{
	struct mk_far_end *e;

	if (w->kind == MK_FAR_OPEN) {
		mk_guest_open(from, w, account);
		return;
	}
	e = find(w->id);
	if (e == NULL || e->away != from) {
		/* It has ended meanwhile. A guest hears of that here, as nobody could tell it before. */
		if (w->kind == MK_FAR_TAKEN)
			say_lost(from, (struct mk_far_place){ (uint16_t)(w->n >> 32), (uint32_t)w->n });
		return;
	}
	if (is_front(w->id))
		mk_front_heard(e, w);
	else
		mk_guest_heard(e, w);
}

static void arrived(struct mk_msg *m)
{
	struct word *x = MK_CONTAINER(m, struct word, msg);

	hear(x->from, &x->w, x->account);
	if (x->account != NULL)
		mk_jid_unref(&x->account);
	explicit_bzero(x->text, x->w.text.n);  /* it may hold a new password        */
	mk_free(x);
}

void mk_far_heard(struct mk_away *node, const struct mk_far_word *w)
{
	struct mk_jid *account = NULL;
	struct mk_worker *to;
	struct word *x;

	if (w->kind == MK_FAR_OPEN) {
		const char *end = memchr(w->text.p, '\n', w->text.n);
		if (end == NULL || mk_jid_parse((struct mk_str){ w->text.p,
		    (size_t)(end - w->text.p) }, &account) < 0)
			return;
		to = mk_home_of(account);
	} else if (w->worker < mk_worker_count) {
		to = mk_worker(w->worker);
	} else {
		return;
	}
	if (to == mk_self) {
		hear(node, w, account);
		if (account != NULL)
			mk_jid_unref(&account);
		return;
	}
	x = mk_alloc(sizeof *x + w->text.n);
	*x = (struct word){ { NULL, arrived }, node, account, *w };
	memcpy(x->text, w->text.p, w->text.n);
	x->w.text.p = x->text;
	mk_worker_post(to, &x->msg);
}

/* ---- where clients reach nodes ----------------------------------------------------- */

/* A client over WebSocket or BOSH would need a URI. One with direct TLS can't use the port for STARTTLS. */
static const char *address_for(const struct mk_stream *st, const struct mk_away *node)
{
	const char *address = mk_cluster != NULL && !mk_stream_is_framed(st) ?
		mk_cluster->client_address(node) : NULL;
	const char *colon = address != NULL ? strrchr(address, ':') : NULL;

	if (colon == NULL || strchr(colon, ']') != NULL || st->acceptor->tls_mode != MK_TLS_DIRECT)
		return address;
	return mk_arena_strndup(&mk_self->turn, address, (size_t)(colon - address));
}

const char *mk_stream_location(const struct mk_stream *st) { return address_for(st, NULL); }

bool mk_far_redirect(struct mk_stream *st, const struct mk_away *node)
{
	const char *address = address_for(st, node);

	if (address != NULL)
		mk_stream_redirect(st, address);
	return address != NULL;
}

/* ---- to another process, and from there --------------------------------------------- */

/* All that the old process had, also those that could not go along. */
static _Thread_local struct { struct mk_far_end *v; uint32_t n; } listed;

void mk_far_end_pack(const struct mk_far_end *e, struct mk_pack *p)
{
	mk_pack_int(p, mk_self->index);
	mk_pack_int(p, e->id);
	mk_cluster->pack_route(e->away, p);
	mk_pack_int(p, e->other.worker);
	mk_pack_int(p, e->other.id);
	mk_pack_int(p, (int64_t)e->said);
	mk_pack_int(p, (int64_t)e->heard);
}

void mk_far_end_unpack(struct mk_far_end *e, struct mk_unpack *u)
{
	/* Words for it come to the worker that it had. */
	mk_unpack_int(u, mk_self->index, mk_self->index);
	e->id = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	e->away = mk_cluster->unpack_route(u);
	e->other.worker = (uint16_t)mk_unpack_int(u, 0, UINT16_MAX);
	e->other.id = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	e->said = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	e->heard = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	if (find(e->id) != NULL)
		mk_unpack_fail(u);
}

/* A part for each: who it is, and then all of a front that can go along. */
static bool pack_one(struct mk_map_node *n, void *arg)
{
	struct mk_far_end *e = MK_CONTAINER(n, struct mk_far_end, node);
	struct mk_pack *p = arg;
	size_t part = mk_pack_part(p), front;
	uint32_t fds_n = p->fds_n;

	/* The guest of a front that is not taken yet hears of the end when it answers. */
	if (!is_front(e->id) || mk_front_is_taken(e))
		mk_far_end_pack(e, p);
	front = p->n;
	e->is_packed = is_front(e->id) && mk_front_is_taken(e) && mk_front_pack(e, p) == 0;
	if (!e->is_packed) {
		p->n = front;
		p->fds_n = fds_n;
	}
	mk_pack_part_end(p, part);
	return true;
}

void mk_far_pack(struct mk_pack *p)
{
	size_t part;

	mk_pack_int(p, VERSION);
	mk_pack_int(p, last_id);
	part = mk_pack_part(p);
	mk_cluster->channels_pack(p);
	mk_pack_part_end(p, part);
	mk_pack_int(p, ends.count);
	mk_map_each(&ends, pack_one, p);
}

static bool stay(struct mk_map_node *n, void *arg)
{
	(void)arg;
	MK_CONTAINER(n, struct mk_far_end, node)->is_packed = false;
	return true;
}

void mk_far_stays_here(void) { mk_map_each(&ends, stay, NULL); }

struct visit { void (*fn)(struct mk_stream *st, void *arg); void *arg; };

static bool visit_front(struct mk_map_node *n, void *arg)
{
	const struct mk_far_end *e = MK_CONTAINER(n, struct mk_far_end, node);
	const struct visit *v = arg;

	if (is_front(e->id) && mk_front_is_taken(e) && !e->is_packed)
		v->fn(mk_front_stream(e), v->arg);
	return true;
}

void mk_far_each_unpacked_front(void (*fn)(struct mk_stream *st, void *arg), void *arg)
{
	mk_map_each(&ends, visit_front, &(struct visit){ fn, arg });
}

int mk_far_unpack(struct mk_str bytes, int *fds, uint32_t fds_n)
{
	struct mk_unpack u = { .p = bytes.p, .end = bytes.p + bytes.n, .fds = fds, .fds_n = fds_n }, part;
	uint32_t n;

	mk_unpack_int(&u, 1, VERSION);
	last_id = (uint32_t)mk_unpack_int(&u, 0, UINT32_MAX) + ID_GAP;
	part = mk_unpack_part(&u);
	mk_cluster->channels_unpack(&part);
	u.has_failed |= part.has_failed;
	n = mk_unpack_count(&u);
	listed.v = mk_alloc((n + 1) * sizeof *listed.v);
	for (; n > 0 && !u.has_failed; n--) {
		part = mk_unpack_part(&u);
		mk_far_end_unpack(&listed.v[listed.n], &part);
		listed.n += !part.has_failed;
		if (!mk_unpack_is_at_end(&part))
			mk_front_unpack(&listed.v[listed.n - 1], &part);
	}
	mk_unpack_close(&u);
	return u.has_failed ? -MK_EINVAL : 0;
}

void mk_far_go_on(void)
{
	for (uint32_t k = 0; k < listed.n; k++) {
		struct mk_far_end *e = find(listed.v[k].id);

		if (e == NULL)
			say_lost(listed.v[k].away, listed.v[k].other);
		else if (is_front(e->id))
			mk_front_go_on(e);
	}
	mk_free(listed.v);
	listed.v = NULL;
	listed.n = 0;
}

/* ---- the end --------------------------------------------------------------------- */

struct some { const struct mk_away *away; uint32_t id[256]; unsigned n; };

static bool add(struct mk_map_node *n, void *arg)
{
	const struct mk_far_end *e = MK_CONTAINER(n, struct mk_far_end, node);
	struct some *s = arg;

	if (s->away == NULL ? is_front(e->id) && !e->is_packed : e->away == s->away)
		s->id[s->n++] = e->id;
	return s->n < sizeof s->id / sizeof s->id[0];
}

/* In parts, and by their ids, as the end of one may bring that of others. */
static void end_those_of(const struct mk_away *away, const char *condition)
{
	struct some s;

	do {
		s.away = away;
		s.n = 0;
		mk_map_each(&ends, add, &s);
		for (unsigned k = 0; k < s.n; k++) {
			struct mk_far_end *e = find(s.id[k]);
			if (e != NULL && is_front(e->id))
				mk_front_lost(e, condition);
			else if (e != NULL)
				mk_guest_lost(e);
		}
	} while (s.n > 0);
}

void mk_far_lost(const struct mk_away *node) { end_those_of(node, NULL); }
void mk_far_close_all(const char *condition) { end_those_of(NULL, condition); }

void mk_far_worker_init(void) { mk_map_init(&ends, id_eq); }
void mk_far_worker_fini(void) { mk_map_fini(&ends); }
