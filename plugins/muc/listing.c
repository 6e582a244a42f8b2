/*
 * muc/listing.c - which rooms a service has (XEP-0045 6.3, XEP-0059)
 *
 * They are those in storage, and those that live in memory only. The latter are on all nodes of the
 * cluster. Each node notes those of all its workers in one list behind a lock, which is held for no
 * longer than a walk, and returns only the entries needed for one page. Then both kinds are walked
 * in the order of their addresses, as one list. Another region answers like a node, with its rooms
 * of both kinds.
 */
#include "placement.h"
#include "storage.h"

#include <meerkat/list.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- rooms that are not in storage, and public ones that are open -------------------- */

struct listing {
	struct mk_list node;
	struct mk_str domain;          /* of room                               */
	struct mk_jid *room;           /* ref                                   */
	char *name;                    /* or NULL                               */
	bool is_public;                /* and no longer locked                  */
	/* For channel search. Of a stored room, only the occupants are needed. */
	char *description, *language;  /* or NULL                               */
	bool is_stored, is_open, shows_addresses;
	const _Atomic uint32_t *occupants;     /* in the room                   */
};
struct listings {
	pthread_mutex_t lock;
	struct mk_list rooms;
	uint32_t n;
};

struct listings *listings_new(void)
{
	struct listings *l = mk_alloc(sizeof *l);

	pthread_mutex_init(&l->lock, NULL);
	mk_list_init(&l->rooms);
	return l;
}

void listings_free(struct listings **lp)
{
	struct listings *l = *lp;

	*lp = NULL;
	if (l == NULL)
		return;
	pthread_mutex_destroy(&l->lock);
	mk_free(l);
}

void listing_remove(struct room *r)
{
	struct listings *all = muc_listings(r->inst);
	struct listing *l = r->listing;

	if (l == NULL)
		return;
	r->listing = NULL;
	pthread_mutex_lock(&all->lock);
	mk_list_remove(&l->node);
	all->n--;
	pthread_mutex_unlock(&all->lock);
	mk_jid_unref(&l->room);
	mk_free(l->name);
	mk_free(l->description);
	mk_free(l->language);
	mk_free(l);
}

void listing_update(struct room *r)
{
	struct listings *all = muc_listings(r->inst);
	struct listing *l;

	listing_remove(r);
	if (r->is_stored && !r->conf.is_public)
		return;
	l = mk_alloc(sizeof *l);
	l->room = mk_jid_ref(r->jid);
	l->domain = r->domain;
	l->is_public = r->conf.is_public && !r->is_locked;
	l->is_stored = r->is_stored;
	l->occupants = &r->occupant_count;
	if (!r->is_stored) {
		l->name = r->conf.name != NULL ? mk_strdup(r->conf.name) : NULL;
		l->description = r->conf.desc != NULL ? mk_strdup(r->conf.desc) : NULL;
		l->language = r->conf.lang != NULL ? mk_strdup(r->conf.lang) : NULL;
		l->is_open = config_is_open(&r->conf);
		l->shows_addresses = r->conf.whois == WHOIS_ANYONE;
	}
	r->listing = l;
	pthread_mutex_lock(&all->lock);
	mk_list_push(&all->rooms, &l->node);
	all->n++;
	pthread_mutex_unlock(&all->lock);
}

static const char *or_empty(const char *text) { return text != NULL ? text : ""; }

void listing_channels(const struct mk_inst *i, struct mk_str domain, channel_fn *fn, void *arg)
{
	struct listings *all = muc_listings(i);

	pthread_mutex_lock(&all->lock);
	MK_LIST_EACH(node, &all->rooms) {
		const struct listing *l = MK_CONTAINER(node, struct listing, node);

		if (l->is_public && mk_str_eq(l->domain, domain))
			fn(arg, &(struct channel){ mk_jid_full(l->room), or_empty(l->name),
				or_empty(l->description), or_empty(l->language), *l->occupants, l->is_open,
				l->shows_addresses, l->is_stored });
	}
	pthread_mutex_unlock(&all->lock);
}

static int by_room(const void *a, const void *b)
{
	const struct stored_room *x = a, *y = b;
	size_t n = x->room.n < y->room.n ? x->room.n : y->room.n;
	int r = memcmp(x->room.p, y->room.p, n);

	return r != 0 ? r : x->room.n < y->room.n ? -1 : x->room.n > y->room.n;
}

static uint32_t below(const struct stored_room *v, uint32_t n, struct mk_str room)
{
	const struct stored_room key = { .room = room };
	uint32_t k = 0;

	while (k < n && by_room(&v[k], &key) < 0)
		k++;
	return k;
}

/* The query for one page. An empty bound means none. */
struct wanted {
	struct mk_str domain, after, before;
	bool backward, hidden_too;
	uint32_t most;                 /* rooms that are enough                 */
};
/* Temporary rooms, in order, from one end of the wanted range. */
struct part {
	struct stored_room *v;
	uint32_t n;
	uint64_t earlier, total;       /* rooms before these; all rooms         */
};

/* Lists this node's temporary rooms. */
static struct part in_memory(struct listings *all, struct mk_arena *a, const struct wanted *w)
{
	struct stored_room *v;
	uint32_t n = 0, low = 0, high;

	pthread_mutex_lock(&all->lock);
	v = mk_arena_alloc(a, (all->n + 1) * sizeof *v);
	MK_LIST_EACH(node, &all->rooms) {
		const struct listing *l = MK_CONTAINER(node, struct listing, node);

		if (!l->is_stored && mk_str_eq(l->domain, w->domain) && (w->hidden_too || l->is_public)) {
			struct stored_room *x = &v[n++];
			x->room = mk_strz(mk_arena_strdup(a, mk_jid_full(l->room)));
			x->is_public = l->is_public;
			x->name = l->name != NULL ? mk_strz(mk_arena_strdup(a, l->name)) : MK_STR_NONE;
		}
	}
	pthread_mutex_unlock(&all->lock);
	qsort(v, n, sizeof *v, by_room);
	if (w->after.n != 0)
		low = below(v, n, w->after);
	if (low < n && mk_str_eq(v[low].room, w->after))
		low++;
	high = w->before.n != 0 ? below(v, n, w->before) : n;
	if (high < low)
		high = low;
	if (high - low > w->most && w->backward)
		low = high - w->most;
	else if (high - low > w->most)
		high = low + w->most;
	return (struct part){ v + low, high - low, low, n };
}

/* ---- those of all nodes ---------------------------------------------------------------- */

/* Messages between nodes are sequences of NUL-terminated strings. */
enum { ANSWER_MS = 2000, NUMBER = 24 /* bytes of one at the most */ };
/* Only a region reports stored rooms. */
enum { IS_PUBLIC = 1, IS_STORED = 2 };

static struct mk_str copy(struct mk_arena *a, struct mk_str s)
{
	return (struct mk_str){ mk_arena_strndup(a, s.p, s.n), s.n };
}

static char *put(char *to, struct mk_str s)
{
	if (s.n != 0)
		memcpy(to, s.p, s.n);
	to[s.n] = '\0';
	return to + s.n + 1;
}

static char *put_number(char *to, uint64_t n)
{
	return to + snprintf(to, NUMBER, "%llu", (unsigned long long)n) + 1;
}

/* Takes the next string; "" after the last. */
static struct mk_str take(struct mk_str *rest)
{
	const char *end = rest->n != 0 ? memchr(rest->p, '\0', rest->n) : NULL;
	struct mk_str s = { rest->p, end != NULL ? (size_t)(end - rest->p) : 0 };

	*rest = end != NULL ? (struct mk_str){ end + 1, rest->n - s.n - 1 } : MK_STR_NONE;
	return end != NULL ? s : MK_STR("");
}

static uint64_t take_number(struct mk_str *rest)
{
	int64_t n;

	return mk_parse_int(take(rest), 0, INT64_MAX, &n) == 0 ? (uint64_t)n : 0;
}

static struct mk_str wanted_write(struct mk_arena *a, const struct wanted *w)
{
	char *text = mk_arena_alloc(a, w->domain.n + w->after.n + w->before.n + 3 + 3 * NUMBER);
	char *end = put(put(put(text, w->domain), w->after), w->before);

	end = put_number(put_number(put_number(end, w->most), w->backward), w->hidden_too);
	return (struct mk_str){ text, (size_t)(end - text) };
}

static struct wanted wanted_read(struct mk_str text)
{
	struct wanted w = { .domain = take(&text) };

	w.after = take(&text);
	w.before = take(&text);
	w.most = (uint32_t)take_number(&text);
	w.backward = take_number(&text) != 0;
	w.hidden_too = take_number(&text) != 0;
	return w;
}

/* The last ones are missing if they are too many for a message: only a page that begins at an
 * index of a hundred thousand needs so many. */
static struct mk_str part_write(struct mk_arena *a, const struct part *p)
{
	size_t bytes = 2 * NUMBER;
	uint32_t n = 0;
	char *text, *end;

	for (; n < p->n; n++) {
		size_t more = p->v[n].room.n + p->v[n].name.n + 2 + NUMBER;
		if (bytes + more > MK_CLUSTER_BYTES)
			break;
		bytes += more;
	}
	text = mk_arena_alloc(a, bytes);
	end = put_number(put_number(text, p->earlier), p->total);
	for (uint32_t k = 0; k < n; k++)
		end = put_number(put(put(end, p->v[k].room), p->v[k].name),
			(p->v[k].is_public ? IS_PUBLIC : 0) | (p->v[k].is_stored ? IS_STORED : 0));
	return (struct mk_str){ text, (size_t)(end - text) };
}

struct told { struct mk_cluster_question *question; size_t n; char text[]; };

/* Runs in a job. */
static void tell(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct told *t = data;
	struct mk_arena *a = mk_store_arena(st);
	const struct wanted w = wanted_read((struct mk_str){ t->text, t->n });
	const struct part part = in_memory(muc_listings(i), a, &w);

	mk_cluster_answer(&t->question, 0, part_write(a, &part));
}

static void told(struct mk_inst *, void *data)
{
	struct told *t = data;

	if (t->question != NULL)
		mk_cluster_answer(&t->question, -MK_ECLOSED, MK_STR_NONE);
	mk_free(t);
}

void listing_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct told *t;

	if (q == NULL)
		return;
	t = mk_alloc(sizeof *t + m->bytes.n);
	t->question = q;
	t->n = m->bytes.n;
	memcpy(t->text, m->bytes.p, m->bytes.n);
	mk_job(i, tell, told, t);
}

/* Merges the nodes' replies. A room that is moving may be in two of them. */
static struct part parts_join(struct mk_arena *a, const struct mk_cluster_reply *replies, size_t n)
{
	struct part all = { 0 };
	uint32_t room = 0, kept = 0;

	for (size_t r = 0; r < n; r++) {
		struct mk_str rest = replies[r].err == 0 ? replies[r].bytes : MK_STR_NONE;
		all.earlier += take_number(&rest);
		all.total += take_number(&rest);
		while (rest.n != 0) {
			if (all.n == room) {
				struct stored_room *v = mk_arena_alloc(a, (2 * room + PAGE) * sizeof *v);
				if (all.n != 0)
					memcpy(v, all.v, all.n * sizeof *v);
				room = 2 * room + PAGE;
				all.v = v;
			}
			struct stored_room *x = &all.v[all.n++];
			x->room = copy(a, take(&rest));
			x->name = copy(a, take(&rest));
			uint64_t flags = take_number(&rest);
			x->is_public = (flags & IS_PUBLIC) != 0;
			x->is_stored = (flags & IS_STORED) != 0;
		}
	}
	if (all.n == 0)
		return all;
	qsort(all.v, all.n, sizeof *all.v, by_room);
	for (uint32_t k = 1; k < all.n; k++)
		if (by_room(&all.v[k], &all.v[kept]) != 0)
			all.v[++kept] = all.v[k];
	all.total -= all.n - (kept + 1);
	all.n = kept + 1;
	return all;
}

/* ---- all of them, in order ------------------------------------------------------------- */

/* Iterates over the rooms between `after` and `before` (empty: no bound), in a job. */
struct walk {
	struct mk_store *store;
	struct mk_str domain, after, before;
	/* Only those at this address: others were stored when the service had another one. */
	const struct mk_jid *service;          /* or NULL                       */
	bool backward, hidden_too;
	uint32_t batch;                        /* rows to read at a time        */
	const struct stored_room *memory;      /* what is left of it: [low, high) */
	uint32_t low, high;
	struct stored_room *stored;            /* read, and from `at` on not walked yet */
	uint32_t at, n;
	bool is_over;                          /* nothing more to read          */
};

static bool is_at(const struct mk_jid *service, struct mk_str room)
{
	struct mk_str host = mk_jid_domain(service);

	return room.n > host.n && room.p[room.n - host.n - 1] == '@' &&
	       memcmp(room.p + room.n - host.n, host.p, host.n) == 0;
}

/* Peeks at the next stored room without consuming it. Returns 1, 0 at the end, or an error. */
static int peek_stored(struct walk *w)
{
	for (;; w->at++) {
		if (w->at == w->n) {
			int err;
			if (w->is_over)
				return 0;
			err = store_list(w->store, w->domain, w->after, w->before, w->backward,
				w->hidden_too, w->batch, &w->stored, &w->n);
			if (err < 0)
				return err;
			w->at = 0;
			w->is_over = w->n < w->batch;
			if (w->n == 0)
				return 0;
			*(w->backward ? &w->before : &w->after) = w->stored[w->n - 1].room;
		}
		if (w->service == NULL || is_at(w->service, w->stored[w->at].room))
			return 1;
	}
}

/* 1 and the next room; 0 at the end; or a failure. */
static int walk_next(struct walk *w, struct stored_room *out)
{
	const struct stored_room *m = w->low >= w->high ? NULL
		: w->backward ? &w->memory[w->high - 1] : &w->memory[w->low];
	int r = peek_stored(w);

	if (r < 0 || (r == 0 && m == NULL))
		return r;
	if (r == 0 || (m != NULL && (by_room(m, &w->stored[w->at]) < 0) != w->backward)) {
		*out = *m;
		if (w->backward)
			w->high--;
		else
			w->low++;
	} else {
		*out = w->stored[w->at++];
	}
	return 1;
}

/* ---- for another region ------------------------------------------------------------------ */

struct region_part {
	struct mk_arena *arena;
	struct mk_cluster_question *question;
	struct wanted wanted;
	struct part memory;
};

static int walk_part(struct mk_inst *i, struct mk_store *st, const struct region_part *x, struct part *out)
{
	const struct wanted *want = &x->wanted;
	struct mk_jid *service = NULL;
	struct walk w = { .store = st, .domain = want->domain, .after = want->after, .before = want->before,
		.hidden_too = want->hidden_too, .backward = want->backward, .batch = PAGE,
		.memory = x->memory.v, .high = x->memory.n };
	struct stored_room next;
	int r = mk_claim_address(((const struct muc_conf *)mk_inst_conf(i))->host, want->domain, &service);

	w.service = want->hidden_too ? NULL : service;
	while (r >= 0 && out->n < want->most && (r = walk_next(&w, &next)) > 0)
		MK_PUSH(out->v, out->n) = next;
	mk_jid_unref(&service);
	if (out->n != 0)
		qsort(out->v, out->n, sizeof *out->v, by_room);
	return r;
}

/* Runs in a job. */
static void region_part_send(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct region_part *x = data;
	const struct mk_str after = x->wanted.after;
	struct part p = { 0 };
	int r = walk_part(i, st, x, &p);
	/* Without a room, the part begins right behind `after`. No address has a control character. */
	struct mk_str first = p.n != 0 ? p.v[0].room
		: mk_strz(mk_arena_printf(x->arena, "%.*s\x01", (int)after.n, after.p));

	if (r >= 0)
		r = store_count(st, x->wanted.domain, MK_STR_NONE, &p.total);
	if (r >= 0)
		r = store_count(st, x->wanted.domain, first, &p.earlier);
	p.total += x->memory.total;
	p.earlier += x->memory.earlier + below(x->memory.v, x->memory.n, first);
	mk_cluster_answer(&x->question, r, r == 0 ? part_write(x->arena, &p) : MK_STR_NONE);
	mk_free(p.v);
}

static void region_part_free(struct mk_inst *, void *data)
{
	struct region_part *x = data;
	struct mk_arena *a = x->arena;

	if (x->question != NULL)
		mk_cluster_answer(&x->question, -MK_ECLOSED, MK_STR_NONE);
	mk_arena_free(&a);
}

static void region_nodes_answered(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n,
	void *data)
{
	struct region_part *x = data;

	if (replies == NULL) {
		region_part_free(i, x);
		return;
	}
	x->memory = parts_join(x->arena, replies, n);
	mk_job(i, region_part_send, region_part_free, x);
}

void listing_region_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_arena *a;
	struct region_part *x;
	char *bytes;

	if (q == NULL)
		return;
	a = mk_arena_new();
	bytes = mk_arena_alloc(a, m->bytes.n + 1);
	put(bytes, m->bytes);
	x = mk_arena_alloc(a, sizeof *x);
	*x = (struct region_part){ .arena = a, .question = q,
		.wanted = wanted_read((struct mk_str){ bytes, m->bytes.n }) };
	mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof *m, .version = 1, .name = LISTING,
		.node = MK_CLUSTER_ALL, .bytes = m->bytes }, ANSWER_MS, region_nodes_answered, x);
}

/* ---- pages ------------------------------------------------------------------------------- */

struct asked_page {
	struct mk_rsm page;
	struct wanted wanted;
	bool is_operators;             /* of all services that the domain ever had */
	struct part memory;
	const char *missing;                   /* nodes that did not answer, or NULL */
	struct mk_elem *query;
};

/* Rows that are read at a time to get to an index. */
enum { SKIP = 1000 };
/* MongooseIM lists all rooms at once, so its clients may never ask for a second page. */
enum { MONGOOSEIM_PAGE = 1000 };

static void add_items(struct asked_page *ap, const struct stored_room *v, uint32_t n)
{
	for (uint32_t k = 0; k < n; k++) {
		struct mk_elem *item = mk_elem_add(ap->query, "item", NULL);
		mk_elem_set_str(item, "jid", v[k].room);
		if (v[k].name.n != 0)
			mk_elem_set_str(item, "name", v[k].name);
		if (ap->is_operators) {
			mk_elem_set_int(item, "persistent", v[k].is_stored);
			mk_elem_set_int(item, "public", v[k].is_public);
		}
	}
}

/* How <set/> names a room. */
static struct mk_str page_id(const struct mk_inst *i, const struct asked_page *ap, struct mk_str room)
{
	const char *at = memchr(room.p, '@', room.n);

	if (at != NULL && !ap->is_operators && mk_workaround(i, &wa_discovery))
		room.n = (size_t)(at - room.p);
	return room;
}

/* Runs in a job. */
static int list_rooms(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	struct asked_page *ap = *mk_iq_data(q);
	const struct mk_rsm *p = &ap->page;
	const struct wanted *want = &ap->wanted;
	const struct part *memory = &ap->memory;
	const uint32_t skipped = p->index > 0 ? (uint32_t)p->index : 0, most = want->most - skipped;
	struct stored_room *page = mk_arena_alloc(mk_iq_arena(q), (most + 1) * sizeof *page);
	struct walk w = { .store = st, .domain = want->domain, .after = want->after,
		.before = want->before, .hidden_too = want->hidden_too, .backward = want->backward,
		.service = ap->is_operators ? NULL : mk_iq_to(q), .batch = skipped != 0 ? SKIP : most,
		.memory = memory->v, .high = memory->n };
	uint64_t count, index = 0;
	uint32_t skip = skipped, n = 0;
	int r = store_count(st, want->domain, MK_STR_NONE, &count);

	if (r < 0)
		return r;
	count += memory->total;
	if (most == 0 || (p->index > 0 && (uint64_t)p->index >= count))
		r = 0;
	else
		while (n < most && (r = walk_next(&w, &page[n])) > 0)
			if (skip > 0)
				skip--;
			else
				n++;
	if (r < 0)
		return r;
	if (p->backward)
		qsort(page, n, sizeof *page, by_room);
	add_items(ap, page, n);
	if (p->is_given || count > n) {
		if (n != 0 && p->index >= 0) {
			index = (uint64_t)p->index;
		} else if (n != 0) {
			if ((r = store_count(st, want->domain, page[0].room, &index)) < 0)
				return r;
			index += memory->earlier + below(memory->v, memory->n, page[0].room);
		}
		mk_rsm_write(ap->query, n != 0 ? page_id(i, ap, page[0].room) : MK_STR_NONE,
			n != 0 ? page_id(i, ap, page[n - 1].room) : MK_STR_NONE, (int64_t)index,
			(int64_t)count);
	}
	if (ap->is_operators)
		mk_elem_set(ap->query, "missing", ap->missing);
	mk_iq_result(q, ap->query);
	return 0;
}

static void nodes_answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n,
	void *data)
{
	struct mk_iq_req *q = data;
	struct asked_page *ap;
	char name[MK_CLUSTER_NAME];

	if (replies == NULL)
		return;                /* the core answers q, or has                */
	ap = *mk_iq_data(q);
	ap->memory = parts_join(mk_iq_arena(q), replies, n);
	for (size_t k = 0; k < n; k++) {
		if (replies[k].err == 0)
			continue;
		if (replies[k].node != MK_CLUSTER_NONE)
			mk_cluster_name(replies[k].node, name);
		else
			snprintf(name, sizeof name, OTHER_REGION);
		ap->missing = mk_arena_printf(mk_iq_arena(q), "%s%s%s",
			ap->missing != NULL ? ap->missing : "",
			ap->missing != NULL ? ", " : "", name);
	}
	mk_iq_job(q, list_rooms);
}

/* Clients of MongooseIM name a room by its localpart alone. */
static struct mk_str whole_address(struct mk_iq_req *q, struct mk_str id)
{
	if (id.n == 0 || memchr(id.p, '@', id.n) != NULL)
		return id;
	return mk_strz(mk_arena_printf(mk_iq_arena(q), "%.*s@%s", (int)id.n, id.p,
		mk_jid_full(mk_iq_to(q))));
}

/* MongooseIM ignores an empty <after/> beside <index/>, and finds nothing at a negative index. */
static const struct mk_elem *lenient_set(struct mk_arena *a, const struct mk_elem *query)
{
	struct mk_elem *copy = mk_elem_copy(a, query), *set = mk_elem_child(copy, "set", MK_NS_RSM);
	struct mk_elem *index = set != NULL ? mk_elem_child(set, "index", MK_NS_RSM) : NULL, *after;
	int64_t n;

	if (index == NULL)
		return query;
	after = mk_elem_child(set, "after", MK_NS_RSM);
	if (after != NULL && mk_elem_text(after).n == 0)
		mk_elem_remove(set, after);
	if (mk_parse_int(mk_elem_text(index), INT64_MIN, -1, &n) == 0) {
		mk_elem_remove(set, index);
		mk_elem_add_text(set, "index", MK_NS_RSM, MK_STR("2147483647"));
	}
	return copy;
}

enum mk_verdict service_items(struct mk_inst *i, struct mk_iq_req *q, struct mk_elem *query)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	uint32_t most = mk_workaround(i, &wa_discovery) ? MONGOOSEIM_PAGE : PAGE;
	struct asked_page *ap = mk_arena_alloc(mk_iq_arena(q), sizeof *ap);
	struct mk_rsm *p = &ap->page;
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = LISTING,
		.node = MK_CLUSTER_ALL };

	p->size = sizeof *p;
	if (mk_rsm_read(mk_workaround(i, &wa_discovery) ? lenient_set(mk_iq_arena(q), mk_iq_payload(q))
	                                          : mk_iq_payload(q), p) != 0)
		return MK_FAIL;
	ap->is_operators = mk_jid_eq(mk_iq_from(q), mk_iq_to(q));
	if (conf->rooms_per_page != 0 && !ap->is_operators)
		most = (uint32_t)conf->rooms_per_page;
	if (p->max >= 0 && p->max < most)
		most = (uint32_t)p->max;
	/* Nobody has so many rooms. */
	if (p->index > INT32_MAX)
		p->index = INT32_MAX;
	ap->wanted = (struct wanted){ .domain = mk_claim_domain(mk_iq_to(q)),
		.after = whole_address(q, p->after), .before = whole_address(q, p->before),
		.backward = p->backward, .hidden_too = ap->is_operators,
		.most = most + (p->index > 0 ? (uint32_t)p->index : 0) };
	ap->query = query;
	*mk_iq_data(q) = ap;
	m.bytes = wanted_write(mk_iq_arena(q), &ap->wanted);
	ask_nodes_and_regions(i, &m, REGION_LISTING, ANSWER_MS, nodes_answered, q);
	return MK_DONE;
}
