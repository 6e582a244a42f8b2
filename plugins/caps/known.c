/*
 * caps/known.c - the cache of what clients can do
 *
 * A hash table of small buckets. An entry takes a free place of its bucket, or evicts the least
 * recently used one. Each lock guards some of the buckets.
 *
 * XEP-0115 hashes a text in which a feature can be made to look like an identity or a form, with the
 * same hash. So somebody could answer for all with fewer features. Therefore every part of that text
 * counts as a feature here: what is known depends on the hash alone, and not on who was asked.
 */
#include "known.h"

#include <meerkat/hash.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "../lib/text/order.h"

struct features {
	uint32_t n;
	struct { uint32_t at, n; } f[];        /* sorted; the text follows            */
};

struct known {
	_Atomic uint32_t refs;
	_Atomic(struct features *) features;
	uint64_t hash;
	uint32_t key_n;
	char key[];
};

enum { PLACES = 8, LOCKS = 64 };
struct place { struct known *known; uint64_t used; };
struct cache {
	pthread_mutex_t lock[LOCKS];
	uint64_t used[LOCKS];
	uint32_t buckets;
	struct place place[][PLACES];
};

/* ---- features ------------------------------------------------------------------------ */

static const char *text_of(const struct features *f) { return (const char *)&f->f[f->n]; }

static int by_text(const void *a, const void *b)
{
	return str_order(*(const struct mk_str *)a, *(const struct mk_str *)b);
}

static struct mk_str feature_at(const struct features *f, uint32_t k)
{
	return (struct mk_str){ text_of(f) + f->f[k].at, f->f[k].n };
}

static struct features *features_new(int version, struct mk_str hashed)
{
	const char sep = version == 1 ? '<' : '\x1f';
	const char *end = version == 1 ? NULL : memchr(hashed.p, '\x1c', hashed.n);
	struct mk_str *v;
	struct features *f;
	uint32_t n = 0, at = 0;
	char *text;

	if (end != NULL)
		hashed.n = (size_t)(end - hashed.p);
	for (size_t k = 0; k < hashed.n; k++)
		n += hashed.p[k] == sep;
	v = mk_alloc((n + 1) * sizeof *v);
	n = 0;
	for (size_t k = 0, from = 0; k < hashed.n; k++)
		if (hashed.p[k] == sep) {
			v[n++] = (struct mk_str){ hashed.p + from, k - from };
			from = k + 1;
		}
	qsort(v, n, sizeof *v, by_text);
	f = mk_alloc(sizeof *f + n * sizeof f->f[0] + hashed.n + 1);
	f->n = n;
	text = (char *)&f->f[n];
	for (uint32_t k = 0; k < n; k++) {
		f->f[k].at = at;
		f->f[k].n = (uint32_t)v[k].n;
		memcpy(text + at, v[k].p, v[k].n);
		at += f->f[k].n;
	}
	mk_free(v);
	return f;
}

void known_set(struct known *k, int version, struct mk_str hashed)
{
	struct features *f = features_new(version, hashed), *none = NULL;

	if (!atomic_compare_exchange_strong(&k->features, &none, f))
		mk_free(f);
}

bool known_has_features(const struct known *k) { return atomic_load(&k->features) != NULL; }

bool known_has(const struct known *k, struct mk_str feature)
{
	const struct features *f = atomic_load(&k->features);
	uint32_t from = 0, to = f != NULL ? f->n : 0;

	while (from < to) {
		uint32_t mid = from + (to - from) / 2;
		int r = str_order(feature, feature_at(f, mid));
		if (r == 0)
			return true;
		if (r < 0)
			to = mid;
		else
			from = mid + 1;
	}
	return false;
}

void known_each(const struct known *k, struct mk_str suffix,
	void (*fn)(void *arg, struct mk_str feature), void *arg)
{
	const struct features *f = atomic_load(&k->features);

	for (uint32_t n = 0; f != NULL && n < f->n; n++) {
		struct mk_str s = feature_at(f, n);
		if (s.n >= suffix.n &&
		    (suffix.n == 0 || memcmp(s.p + s.n - suffix.n, suffix.p, suffix.n) == 0))
			fn(arg, s);
	}
}

/* ---- entries ------------------------------------------------------------------------- */

struct known *known_ref(struct known *k)
{
	atomic_fetch_add(&k->refs, 1);
	return k;
}

void known_unref(struct known **kp)
{
	struct known *k = *kp;

	*kp = NULL;
	if (k == NULL || atomic_fetch_sub(&k->refs, 1) != 1)
		return;
	mk_free(atomic_load(&k->features));
	mk_free(k);
}

struct mk_str known_key(const struct known *k) { return (struct mk_str){ k->key, k->key_n }; }

static struct known *known_new(struct mk_str key, uint64_t hash)
{
	struct known *k = mk_alloc(sizeof *k + key.n + 1);

	atomic_store(&k->refs, 1);
	k->hash = hash;
	k->key_n = (uint32_t)key.n;
	memcpy(k->key, key.p, key.n);
	return k;
}

/* ---- the cache ----------------------------------------------------------------------- */

struct cache *cache_new(uint32_t entries)
{
	uint32_t buckets = entries / PLACES + 1;
	struct cache *c = mk_alloc(sizeof *c + buckets * sizeof c->place[0]);

	c->buckets = buckets;
	for (int k = 0; k < LOCKS; k++)
		pthread_mutex_init(&c->lock[k], NULL);
	return c;
}

void cache_free(struct cache **cp)
{
	struct cache *c = *cp;

	*cp = NULL;
	if (c == NULL)
		return;
	for (uint32_t b = 0; b < c->buckets; b++)
		for (int k = 0; k < PLACES; k++)
			known_unref(&c->place[b][k].known);
	for (int k = 0; k < LOCKS; k++)
		pthread_mutex_destroy(&c->lock[k]);
	mk_free(c);
}

struct known *cache_get(struct cache *c, struct mk_str key, bool make)
{
	uint64_t hash = mk_hash_str(key);
	uint32_t bucket = (uint32_t)(hash % c->buckets), lock = bucket % LOCKS;
	struct place *oldest = &c->place[bucket][0];
	struct known *found = NULL;

	pthread_mutex_lock(&c->lock[lock]);
	for (struct place *p = c->place[bucket], *end = p + PLACES; p < end && found == NULL; p++) {
		if (p->known != NULL && p->known->hash == hash && mk_str_eq(known_key(p->known), key)) {
			p->used = ++c->used[lock];
			found = known_ref(p->known);
		} else if (p->known == NULL || p->used < oldest->used) {
			oldest = p;
		}
	}
	if (found == NULL && make) {
		known_unref(&oldest->known);
		oldest->known = known_new(key, hash);
		oldest->used = ++c->used[lock];
		found = known_ref(oldest->known);
	}
	pthread_mutex_unlock(&c->lock[lock]);
	return found;
}
