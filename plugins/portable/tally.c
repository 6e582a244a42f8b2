/*
 * portable/tally.c - counts what was stored, and what was left out and why
 *
 * There is one line for each kind of data and result. A file can cause any number of reasons, so
 * the number of lines is capped.
 */
#include "inner.h"

#include <meerkat/hash.h>

#define KINDS 500

void tally_begin(struct tally *t)
{
	*t = (struct tally){ .arena = mk_arena_new() };
	pthread_mutex_init(&t->lock, NULL);
}

bool tally_has_left(const struct tally *t, const struct mk_jid *user)
{
	const uint64_t hash = mk_hash_str(mk_jid_bare(user));

	for (size_t at = 0; at < t->left.n; at += sizeof hash)
		if (memcmp(t->left.p + at, &hash, sizeof hash) == 0)
			return true;
	return false;
}

void tally_forget_left(struct tally *t)
{
	mk_buf_free(&t->left);
}

static void note_left(struct tally *t, const struct mk_jid *user)
{
	const uint64_t hash = mk_hash_str(mk_jid_bare(user));

	if (t->left.n == 0 || memcmp(t->left.p + t->left.n - sizeof hash, &hash, sizeof hash) != 0)
		mk_buf_add(&t->left, &hash, sizeof hash);
}

void tally_add(struct tally *t, const char *what, const char *result, uint64_t n,
	const struct mk_jid *user)
{
	struct line **at = &t->lines;

	if (n == 0)
		return;
	pthread_mutex_lock(&t->lock);
	if (user != NULL && strncmp(result, "left", 4) == 0)
		note_left(t, user);
	while (*at != NULL && (strcmp((*at)->what, what) != 0 || strcmp((*at)->result, result) != 0))
		at = &(*at)->next;
	if (*at == NULL && t->kinds < KINDS) {
		struct line *l = mk_arena_alloc(t->arena, sizeof *l);
		l->what = mk_arena_strdup(t->arena, what);
		l->result = mk_arena_strdup(t->arena, result);
		l->example = user != NULL ? mk_arena_strdup(t->arena, mk_jid_full(user)) : NULL;
		*at = t->last = l;
		t->kinds++;
	}
	/* Once the number of lines is at its limit, new results are added to the last line. */
	(*at != NULL ? *at : t->last)->n += n;
	pthread_mutex_unlock(&t->lock);
}

static bool is_written(const struct line *l)
{
	return strncmp(l->result, "left out", 8) != 0;
}

void tally_end(struct tally *t, portable_row_fn *row, void *arg)
{
	/* The lines for stored items come first. */
	for (int pass = 0; pass < 2; pass++)
		for (const struct line *l = t->lines; l != NULL && row != NULL; l = l->next)
			if (is_written(l) == (pass == 0))
				row(arg, l->what, l->n, l->result, l->example);
	pthread_mutex_destroy(&t->lock);
	mk_arena_free(&t->arena);
	tally_forget_left(t);
}

void parts_count(const struct mk_portable *p, const char *what, struct tally *t)
{
	parts_count_as(p, what, p->is_trial ? "would be stored" : "stored", t);
}

void parts_count_as(const struct mk_portable *p, const char *what, const char *result, struct tally *t)
{
	struct mk_buf b = { 0 };

	tally_add(t, what, result, p->took, NULL);
	for (uint32_t k = 0; k < p->lefts; k++) {
		mk_buf_clear(&b);
		mk_buf_printf(&b, "left out: %s", p->left[k].why);
		tally_add(t, what, mk_buf_z(&b), p->left[k].n, p->user);
	}
	mk_buf_free(&b);
}
