/*
 * push/history.c - see history.h
 */
#include "history.h"

#include <meerkat/cache.h>
#include <meerkat/hash.h>

#define CACHE "history"

struct entry {
	int64_t at_ms;
	size_t bytes;
	char texts[];                  /* the node and the text, each with its NUL */
};

/* Of the user and of the device. The hashes are keyed, so nobody can choose a collision. */
struct key { uint64_t user, service, node; };

static struct key key_of(const struct mk_jid *user, const char *service, const char *node)
{
	return (struct key){ mk_hash_str(mk_jid_bare(user)),
		service != NULL ? mk_hash_str(mk_strz(service)) : 0,
		service != NULL ? mk_hash_str(mk_strz(node)) : 0 };
}

static struct mk_str bytes_of(const struct key *k) { return (struct mk_str){ (const char *)k, sizeof *k }; }

static void *entry_copy(void *value)
{
	const struct entry *e = value;

	return memcpy(mk_alloc(e->bytes), e, e->bytes);
}

int history_start(struct mk_inst *i)
{
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_SHARED,
		.name = CACHE, .max_bytes = 8 << 20, .max_age_ms = INT64_C(7) * 86400 * 1000, .free = mk_free,
		.copy = entry_copy };

	return mk_cache_add(i, &cache);
}

static void put(struct mk_inst *i, struct key k, const char *node, const char *text)
{
	size_t node_n = strlen(node) + 1, text_n = strlen(text) + 1;
	struct entry *e = mk_alloc(sizeof *e + node_n + text_n);

	e->at_ms = mk_wall_ms();
	e->bytes = sizeof *e + node_n + text_n;
	memcpy(e->texts, node, node_n);
	memcpy(e->texts + node_n, text, text_n);
	if (!mk_cache_put(i, CACHE, bytes_of(&k), e, e->bytes, mk_cache_ticket(i, CACHE, bytes_of(&k))))
		mk_free(e);
}

void history_note(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	const char *text, bool is_removal)
{
	put(i, key_of(user, service, node), "", text);
	if (is_removal)
		put(i, key_of(user, NULL, NULL), node, text);
}

bool history_find(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	struct mk_arena *a, struct outcome *out)
{
	const struct key k = key_of(user, service, node);
	const struct entry *e;
	void *value;

	if (!mk_cache_get(i, CACHE, bytes_of(&k), &value))
		return false;
	e = value;
	*out = (struct outcome){ e->at_ms, mk_arena_strdup(a, e->texts),
		mk_arena_strdup(a, e->texts + strlen(e->texts) + 1) };
	mk_free(value);
	return true;
}

void history_forget(struct mk_inst *i, const struct mk_jid *user)
{
	const struct key k = key_of(user, NULL, NULL);

	mk_cache_remove(i, CACHE, bytes_of(&k));
}
