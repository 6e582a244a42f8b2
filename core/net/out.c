/*
 * net/out.c - output that waits: a queue of blocks
 */
#include "net/out.h"

#include <pthread.h>
#include <stdlib.h>
#include <meerkat/pack.h>
#include "base/assert.h"
#include "loop/watch.h"
#include "base/ban.h"

enum { TINY, SMALL, BIG, KINDS };

struct mk_out_block {
	struct mk_out_block *next;
	struct mk_out_block *last;     /* of the queue; in its head only        */
	const char *p;                 /* first byte not written yet            */
	uint32_t n;                    /* bytes from p                          */
	uint32_t room;                 /* free bytes after the data             */
	int kind;
	char bytes[];
};
/* A message for many makes each of their connections take a block in one turn. Those are
 * tiny, as they are written, sent and used again while the processor has them at hand. */
static const struct { uint32_t bytes; unsigned cached; } kinds[KINDS] = {
	[TINY] = { 1024, 1024 }, [SMALL] = { 4096, 64 }, [BIG] = { 16384, 16 },
};
#define PREFETCH_MAX 1024

struct block_cache {
	struct mk_out_block *free[KINDS];
	unsigned count[KINDS];
};
static _Thread_local struct block_cache *cache;
static pthread_key_t cache_key;
static pthread_once_t cache_once = PTHREAD_ONCE_INIT;

static void cache_end(void *p)
{
	struct block_cache *b = p;

	for (int kind = 0; kind < KINDS; kind++)
		while (b->free[kind] != NULL) {
			struct mk_out_block *next = b->free[kind]->next;
			free(b->free[kind]);
			b->free[kind] = next;
		}
	mk_free(b);
	cache = NULL;
}

void mk_out_free_spares(void)
{
	if (cache == NULL)
		return;
	pthread_setspecific(cache_key, NULL);
	cache_end(cache);
}

static void cache_init(void)
{
	int r = pthread_key_create(&cache_key, cache_end);

	mk_assert(r == 0);
}

/* This thread's cache, which is freed when the thread ends. */
static struct block_cache *block_cache(void)
{
	if (cache == NULL) {
		pthread_once(&cache_once, cache_init);
		cache = mk_alloc(sizeof *cache);
		pthread_setspecific(cache_key, cache);
	}
	return cache;
}

/* malloc, as zeroing 16 KB that are about to be filled costs more than the
 * rest of a write. */
static void *raw_alloc(size_t n)
{
	void *p = malloc(n);

	mk_assert(p != NULL);
	return p;
}

static struct mk_out_block *block_new(int kind)
{
	struct block_cache *b = block_cache();
	struct mk_out_block *o;

	if (b->free[kind] != NULL) {
		o = b->free[kind];
		b->free[kind] = o->next;
		b->count[kind]--;
		mk_prefetch(o->next, sizeof *o);       /* a room takes many in a row */
	} else {
		o = raw_alloc(kinds[kind].bytes);
	}
	o->room = kinds[kind].bytes - sizeof *o;
	o->kind = kind;
	o->next = NULL;
	o->p = o->bytes;
	o->n = 0;
	return o;
}

static void block_free(struct mk_out_block *o)
{
	struct block_cache *b = block_cache();

	if (b->count[o->kind] >= kinds[o->kind].cached) {
		free(o);
		return;
	}
	o->next = b->free[o->kind];
	b->free[o->kind] = o;
	b->count[o->kind]++;
}

static struct mk_out_block *last_of(const struct mk_out *out)
{
	return out->head != NULL ? out->head->last : NULL;
}

static void push(struct mk_out *out, struct mk_out_block *o)
{
	struct mk_out_block *last = last_of(out);

	if (last != NULL)
		last->next = o;
	else
		out->head = o;
	out->head->last = o;
}

/* The smallest that holds n bytes; else a big one. */
static struct mk_out_block *block_for(size_t n)
{
	int kind = TINY;

	while (kind < BIG && n > kinds[kind].bytes - sizeof(struct mk_out_block))
		kind++;
	return block_new(kind);
}

/* A larger block in the place of the only one: one piece is written by a plain send, which can share
 * its system call with others. */
static struct mk_out_block *outgrow(struct mk_out *out, size_t n)
{
	struct mk_out_block *old = out->head, *o = block_for(old->n + n);

	memcpy(o->bytes, old->p, old->n);
	o->n = old->n;
	o->room -= old->n;
	out->head = NULL;
	push(out, o);
	block_free(old);
	return o;
}

void mk_out_copy(struct mk_out *out, const char *p, size_t n)
{
	out->bytes += n;
	while (n > 0) {
		struct mk_out_block *o = last_of(out);
		size_t part;

		if (o != NULL && o->kind < BIG && o == out->head && o->room < n) {
			o = outgrow(out, n);
		} else if (o == NULL || o->room == 0) {
			o = o == NULL ? block_for(n) : block_new(BIG);
			push(out, o);
		}
		part = n < o->room ? n : o->room;
		memcpy((char *)o->p + o->n, p, part);
		o->n += part;
		o->room -= part;
		p += part;
		n -= part;
		/* Output that gathers, as in a busy room, goes on with about as much again. */
		if (o->n > part && part <= o->room && part <= PREFETCH_MAX)
			mk_prefetch(o->p + o->n, part);
	}
}

void mk_out_consume(struct mk_out *out, size_t n)
{
	out->bytes -= n;
	for (struct mk_out_block *o; n > 0 && (o = out->head) != NULL;) {
		if (n < o->n) {
			o->p += n;
			o->n -= n;
			return;
		}
		n -= o->n;
		out->head = o->next;
		if (out->head != NULL)
			out->head->last = o->last;
		block_free(o);
	}
}

void mk_out_drop(struct mk_out *out)
{
	while (out->head != NULL) {
		struct mk_out_block *next = out->head->next;
		block_free(out->head);
		out->head = next;
	}
	out->bytes = 0;
}

unsigned mk_out_pieces(const struct mk_out *out, struct iovec *v, unsigned max, size_t *total)
{
	unsigned n = 0;

	*total = 0;
	for (struct mk_out_block *o = out->head; o != NULL && n < max; o = o->next) {
		v[n].iov_base = (void *)o->p;
		v[n++].iov_len = o->n;
		*total += o->n;
	}
	return n;
}

/* Packs a string for each block, then an end marker. */
void mk_out_pack(const struct mk_out *out, struct mk_pack *p)
{
	for (const struct mk_out_block *b = out->head; b != NULL; b = b->next)
		mk_pack_str(p, (struct mk_str){ b->p, b->n });
	mk_pack_str(p, MK_STR_NONE);
}

void mk_out_unpack(struct mk_out *out, struct mk_unpack *u)
{
	for (struct mk_str s = mk_unpack_str(u); s.p != NULL; s = mk_unpack_str(u))
		if (s.n > 0)
			mk_out_copy(out, s.p, s.n);
}
