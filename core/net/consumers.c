/*
 * net/consumers.c - see consumers.h
 *
 * Only the worker that has a descriptor writes its entry, or follows the pointer in it. Parts of the table
 * are allocated when first needed, and stay.
 */
#include "net/consumers.h"

#include <meerkat/compact.h>
#include "base/ban.h"

#define PART_FDS 4096

#define LOAD(x) atomic_load_explicit(&(x), memory_order_relaxed)
#define STORE(x, value) atomic_store_explicit(&(x), value, memory_order_relaxed)

struct part {
	_Atomic uint16_t worker[PART_FDS];     /* its index + 1; 0: not tracked */
	_Atomic(struct mk_watch *) watch[PART_FDS];
};

static _Atomic(struct part *) parts[MK_DESCRIPTORS_MAX / PART_FDS];
static _Atomic int lowest_fd = MK_DESCRIPTORS_MAX;
static _Thread_local int highest_fd;
struct mk_consumer (*mk_conn_consumer)(const struct mk_conn *c);

const char *mk_consumer_kind_name(enum mk_consumer_kind kind)
{
	static const char *const names[] = { [MK_CONSUMER_SERVER] = "server",
		[MK_CONSUMER_SESSIONS] = "sessions", [MK_CONSUMER_ACCOUNT] = "account",
		[MK_CONSUMER_ADDRESS] = "address", [MK_CONSUMER_OUTGOING] = "outgoing",
		[MK_CONSUMER_CONNECTING] = "connecting", [MK_CONSUMER_CLOSING] = "closing" };

	return names[kind];
}

/* ---- the table -------------------------------------------------------------------------------- */

static bool has_entry(int fd) { return fd >= 0 && fd < MK_DESCRIPTORS_MAX; }

static struct part *part_of(int fd)
{
	struct part *p = atomic_load(&parts[fd / PART_FDS]), *fresh;

	if (p != NULL)
		return p;
	fresh = mk_alloc_sparse(sizeof *fresh);
	if (atomic_compare_exchange_strong(&parts[fd / PART_FDS], &p, fresh))
		return fresh;
	mk_free(fresh);
	return p;
}

/* NULL unless this worker tracks fd. */
static struct mk_watch *watch_of(int fd)
{
	struct part *p = part_of(fd);

	return LOAD(p->worker[fd % PART_FDS]) == mk_self->index + 1 ? LOAD(p->watch[fd % PART_FDS]) : NULL;
}

void mk_socket_track(struct mk_watch *w)
{
	struct part *p;

	if (!has_entry(w->fd))
		return;
	p = part_of(w->fd);
	STORE(p->watch[w->fd % PART_FDS], w);
	STORE(p->worker[w->fd % PART_FDS], (uint16_t)(mk_self->index + 1));
	if (w->fd > highest_fd)
		highest_fd = w->fd;
	if (w->fd < LOAD(lowest_fd))   /* a race leaves it slightly too high    */
		STORE(lowest_fd, w->fd);
}

void mk_socket_untrack(const struct mk_watch *w)
{
	if (has_entry(w->fd))
		STORE(part_of(w->fd)->worker[w->fd % PART_FDS], 0);
}

int mk_consumers_lowest_fd(void) { return LOAD(lowest_fd); }

/* ---- counts ----------------------------------------------------------------------------------- */

static const struct mk_socket_ops *ops_of(const struct mk_watch *w)
{
	return MK_CONTAINER(w->ops, const struct mk_socket_ops, watch);
}

/* As in net/limit.h, an IPv6 address counts with its /64. */
static void format_network(struct mk_addr a, char out[INET6_ADDRSTRLEN])
{
	if (!IN6_IS_ADDR_V4MAPPED(&a.ip))
		memset(a.ip.s6_addr + 8, 0, 8);
	mk_addr_format(&a, out);
}

/* The hash is keyed and has 64 bits, so it identifies the consumer. */
static struct mk_consumer_count *count_of(struct mk_map *counts, struct mk_watch *w)
{
	struct mk_consumer who = ops_of(w)->consumer(w);
	char network[INET6_ADDRSTRLEN] = "";
	struct mk_consumer_count *c;
	struct mk_map_node *n;
	struct mk_str name;
	uint64_t hash;

	if (who.address != NULL)
		format_network(*who.address, network);
	name = mk_strz(who.name != NULL ? who.name : network);
	hash = mk_hash_bytes(name.p, name.n) + who.kind;
	if ((n = mk_map_find_hash(counts, hash)) != NULL)
		return MK_CONTAINER(n, struct mk_consumer_count, node);
	c = mk_alloc(sizeof *c + name.n + 1);
	c->kind = who.kind;
	memcpy(c->name, name.p, name.n);
	mk_map_insert(counts, &c->node, hash);
	return c;
}

void mk_consumers_count(struct mk_map *counts)
{
	for (int fd = 0; fd <= highest_fd; fd++) {
		struct mk_watch *w = watch_of(fd);

		if (w != NULL)
			count_of(counts, w)->sockets++;
	}
}

/* The highest go first: they tend to be the newest, so what a consumer had before its flood stays. */
unsigned mk_consumers_evict(struct mk_map *counts)
{
	unsigned evicted = 0;

	for (int fd = highest_fd; fd >= 0; fd--) {
		struct mk_watch *w = watch_of(fd);
		struct mk_consumer_count *c = w != NULL ? count_of(counts, w) : NULL;

		if (c != NULL && c->to_evict > 0) {
			c->to_evict--;
			evicted++;
			ops_of(w)->evict(w);
		}
	}
	return evicted;
}

void mk_consumers_free(struct mk_map *counts)
{
	MK_MAP_EACH(n, counts)
		mk_free(MK_CONTAINER(n, struct mk_consumer_count, node));
	mk_map_fini(counts);
}
