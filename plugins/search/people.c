/*
 * search/people.c - see people.h
 *
 * Each region returns its first `limit` people, and the first `limit` of them all make the page. Questions
 * and answers are JSON.
 */
#include "people.h"

#include <meerkat/carry.h>
#include <stdlib.h>

#include "../lib/json-members/json_members.h"

#define THREADS 4                      /* searches wait for other regions       */

/* Room for n people. */
static struct people people_new(struct mk_store *st, uint32_t n)
{
	return (struct people){ .v = mk_arena_alloc(mk_store_arena(st),
		((size_t)n + 1) * sizeof(struct mk_vcard_person)) };
}

static void add(void *arg, const struct mk_vcard_person *p)
{
	struct people *all = arg;

	all->v[all->n++] = *p;
}

static int find_here(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	const struct mk_vcard_search *s, struct people *all)
{
	struct mk_inst *vi;
	const struct mk_vcard_svc *svc = mk_service_get(i, "vcard", 1, &vi);

	return svc != NULL ? svc->search(vi, st, domain, s, add, all, &all->has_more) : -MK_ECLOSED;
}

/* ---- as JSON -------------------------------------------------------------------------- */

static struct mk_json *text_new(struct mk_str s) { return mk_json_new_text(s.n != 0 ? s : MK_STR("")); }

static struct mk_str text_read(struct mk_store *st, const struct mk_json *v)
{
	return mk_strz(mk_arena_strdup(mk_store_arena(st), mk_json_text(v, "")));
}

static void fields_write(struct mk_json *o, const struct mk_str field[MK_VCARD_FIELD_COUNT])
{
	struct mk_json *list = mk_json_array();

	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		mk_json_put(list, NULL, text_new(field[f]));
	mk_json_put(o, "fields", list);
}

static void fields_read(struct mk_store *st, const struct mk_json *o, struct mk_str out[MK_VCARD_FIELD_COUNT])
{
	for (size_t f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		out[f] = text_read(st, mk_json_at(mk_json_get(o, "fields"), f));
}

/* Frees o. */
static struct mk_str finish(struct mk_store *st, struct mk_json *o)
{
	return json_finish(mk_store_arena(st), &o);
}

static struct mk_str question_write(struct mk_store *st, const struct mk_vcard_search *s)
{
	struct mk_json *o = mk_json_object();

	fields_write(o, s->field);
	mk_json_put(o, "after", text_new(s->after));
	mk_json_put(o, "before", text_new(s->before));
	mk_json_put(o, "backward", mk_json_new_bool(s->backward));
	mk_json_put(o, "limit", mk_json_new_int(s->limit));
	mk_json_put(o, "asker", text_new(mk_strz(mk_jid_full(s->asker))));
	return finish(st, o);
}

/* The caller unrefs *asker_out. */
static bool question_read(struct mk_store *st, struct mk_str text, struct mk_vcard_search *s,
	struct mk_jid **asker_out)
{
	struct mk_json *o = NULL;
	int64_t limit;
	bool is_valid;

	if (mk_json_read(text, NULL, &o) < 0)
		return false;
	limit = json_int_at(o, "limit");
	is_valid = limit >= 1 && limit <= PEOPLE_MAX &&
		mk_jid_parsez(json_text_at(o, "asker"), asker_out) == 0;
	*s = (struct mk_vcard_search){ .size = sizeof *s, .limit = (uint32_t)limit, .asker = *asker_out,
		.after = text_read(st, mk_json_get(o, "after")),
		.before = text_read(st, mk_json_get(o, "before")),
		.backward = mk_json_bool(mk_json_get(o, "backward"), false) };
	fields_read(st, o, s->field);
	mk_json_free(&o);
	return is_valid;
}

static struct mk_str answer_write(struct mk_store *st, const struct people *all)
{
	struct mk_json *o = mk_json_object(), *list = mk_json_array();

	for (uint32_t k = 0; k < all->n; k++) {
		struct mk_json *person = mk_json_object();

		mk_json_put(person, "jid", text_new(mk_strz(all->v[k].jid)));
		fields_write(person, all->v[k].field);
		mk_json_put(list, NULL, person);
	}
	mk_json_put(o, "people", list);
	mk_json_put(o, "more", mk_json_new_bool(all->has_more));
	return finish(st, o);
}

/* Adds limit people at most. */
static bool answer_read(struct mk_store *st, struct mk_str text, uint32_t limit, struct people *all)
{
	const struct mk_json *list;
	struct mk_json *o = NULL;

	if (mk_json_read(text, NULL, &o) < 0)
		return false;
	list = mk_json_get(o, "people");
	for (size_t k = 0; k < mk_json_count(list) && k < limit; k++) {
		struct mk_vcard_person *p = &all->v[all->n++];

		p->jid = text_read(st, mk_json_get(mk_json_at(list, k), "jid")).p;
		fields_read(st, mk_json_at(list, k), p->field);
	}
	all->has_more |= mk_json_bool(mk_json_get(o, "more"), false);
	mk_json_free(&o);
	return true;
}

/* ---- asking and answering ------------------------------------------------------------- */

static int on_question(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	struct mk_jid *asker = NULL;
	struct mk_vcard_search s;
	struct people all;
	int r = -MK_EINVAL;

	if (question_read(st, question, &s, &asker)) {
		all = people_new(st, s.limit);
		r = find_here(i, st, domain, &s, &all);
	}
	if (r >= 0)
		*answer_out = answer_write(st, &all);
	mk_jid_unref(&asker);
	return r < 0 ? r : 0;
}

static int by_name(const void *a, const void *b)
{
	struct mk_str x = ((const struct mk_vcard_person *)a)->field[MK_VCARD_USER];
	struct mk_str y = ((const struct mk_vcard_person *)b)->field[MK_VCARD_USER];
	int r = memcmp(x.p, y.p, x.n < y.n ? x.n : y.n);

	return r != 0 ? r : (x.n > y.n) - (x.n < y.n);
}

static int by_name_backward(const void *a, const void *b) { return by_name(b, a); }

/* Two regions have an account while it moves. */
static void merge(struct people *all, const struct mk_vcard_search *s)
{
	uint32_t n = 0;

	qsort(all->v, all->n, sizeof *all->v, s->backward ? by_name_backward : by_name);
	for (uint32_t k = 0; k < all->n; k++)
		if (n == 0 || by_name(&all->v[n - 1], &all->v[k]) != 0)
			all->v[n++] = all->v[k];
	all->has_more |= n > s->limit;
	all->n = n < s->limit ? n : s->limit;
}

int people_find(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const struct mk_vcard_search *s,
	struct people *out)
{
	const uint64_t others = mk_region_others();
	struct mk_str question, answer;
	int r;

	*out = people_new(st, s->limit * (1 + (uint32_t)__builtin_popcountll(others)));
	r = find_here(i, st, domain, s, out);
	if (r < 0 || others == 0)
		return r < 0 && r != -MK_EINVAL ? r : 0;
	question = question_write(st, s);
	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		if (!(others >> region & 1))
			continue;
		r = mk_region_query(i, st, region, domain, question, &answer);
		/* A region without this plugin has no directory. */
		if (r != -MK_EVERSION && (r < 0 || !answer_read(st, answer, s->limit, out)))
			out->is_partial = true;
	}
	merge(out, s);
	return 0;
}

int people_start(struct mk_inst *i)
{
	static const struct mk_region_answers answers = { sizeof answers, on_question };
	int r = mk_job_threads(i, THREADS);

	return r < 0 ? r : mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);
}
