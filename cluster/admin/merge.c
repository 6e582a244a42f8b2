/*
 * admin/merge.c - joins the answers of several nodes to one command
 */
#include "cluster/admin/admin.h"

#include <stdlib.h>
#include "base/ban.h"

const char *mk_admin_result_error(const struct mk_admin_result *t)
{
	const char *error = json_string_value(json_object_get(t->answer, "error"));

	return t->err == -MK_ETIMEOUT ? "it did not answer in time" :
		t->err == -MK_ECLOSED ? "it can't be reached" :
		t->err == -MK_ELIMIT ? "its answer is too long; ask for less" :
		t->err < 0 ? "it has another version" : error != NULL ? error : "it failed";
}

bool mk_admin_result_is_ok(const struct mk_admin_result *t)
{
	return t->err == 0 && json_is_true(json_object_get(t->answer, "ok"));
}

/* The node does not have the object that the command names. */
static bool found_nothing(const struct mk_admin_result *t)
{
	const char *code = json_string_value(json_object_get(t->answer, "code"));

	return t->err == 0 && mk_streq(code, "not-found");
}

static void add_numbers(json_t *to, const json_t *from)
{
	const char *key;
	json_t *v;

	json_object_foreach((json_t *)from, key, v) {
		json_t *old = json_object_get(to, key);

		if (json_is_integer(old) && json_is_integer(v))
			json_integer_set(old, json_integer_value(old) + json_integer_value(v));
	}
}

static void add_rows(json_t *all, const struct mk_admin_result *t)
{
	json_t *rows = json_object_get(t->answer, "rows"), *to = json_object_get(all, "rows"), *row;
	size_t k;

	if (rows == NULL)
		return;
	if (json_is_true(json_object_get(t->answer, "record")) && to != NULL) {
		add_numbers(json_array_get(to, 0), json_array_get(rows, 0));
		return;
	}
	if (to == NULL)
		json_object_set_new(all, "rows", to = json_array());
	json_array_foreach(rows, k, row) {
		if (!json_is_true(json_object_get(t->answer, "record")))
			json_object_set_new(row, "node", json_string(t->node));
		else
			json_object_set_new(all, "record", json_true());
		json_array_append(to, row);
	}
}

/* Text that several nodes return is added once. */
static void add_text(struct mk_buf *b, const struct mk_admin_result *t)
{
	const char *text = json_string_value(json_object_get(t->answer, "text"));

	if (text != NULL && (b->n == 0 || strstr(mk_buf_z(b), text) == NULL))
		mk_buf_addz(b, text);
}

static size_t limit_of(const json_t *args)
{
	const json_t *limit = json_object_get(args, "limit");
	int64_t n = json_integer_value(limit);

	if (json_is_string(limit))
		mk_parse_int(mk_strz(json_string_value(limit)), 1, INT64_MAX, &n);
	return n > 0 ? (size_t)n : SIZE_MAX;
}

/* The first value of a row (mk_cmd_row_sorted). */
static const char *key_of(const json_t *row)
{
	const char *key = json_string_value(json_object_iter_value(json_object_iter((json_t *)row)));

	return key != NULL ? key : "";
}

static int by_key(const void *a, const void *b)
{
	return strcmp(key_of(*(json_t *const *)a), key_of(*(json_t *const *)b));
}

/* Sorts rows, and drops those behind `last`, unless that is NULL. */
static void sort_rows(json_t *rows, const char *last)
{
	size_t n = json_array_size(rows);
	json_t **v = mk_alloc((n + 1) * sizeof(json_t *));

	for (size_t k = 0; k < n; k++)
		v[k] = json_incref(json_array_get(rows, k));
	qsort(v, n, sizeof(json_t *), by_key);
	json_array_clear(rows);
	for (size_t k = 0; k < n; k++) {
		if (last == NULL || strcmp(key_of(v[k]), last) <= 0)
			json_array_append(rows, v[k]);
		json_decref(v[k]);
	}
	mk_free(v);
}

/* Makes one page of the pages of all nodes. It must end where the first of theirs ends. */
static void cut_page(json_t *all, const struct mk_admin_result *t, size_t n, size_t limit, bool is_sorted)
{
	json_t *rows = json_object_get(all, "rows");
	bool has_more = json_array_size(rows) > limit;
	const char *last = NULL;

	for (size_t k = 0; k < n; k++) {
		const char *next = json_string_value(json_object_get(t[k].answer, "next"));

		has_more |= json_is_true(json_object_get(t[k].answer, "more"));
		if (next != NULL && (last == NULL || strcmp(next, last) < 0))
			last = next;
	}
	if (is_sorted)
		sort_rows(rows, last);
	while (json_array_size(rows) > limit)
		json_array_remove(rows, json_array_size(rows) - 1);
	if (has_more)
		json_object_set_new(all, "more", json_true());
	if (has_more && is_sorted && json_array_size(rows) != 0)
		json_object_set_new(all, "next",
			json_string(key_of(json_array_get(rows, json_array_size(rows) - 1))));
}

static bool has_cursor(const struct mk_command *c)
{
	const struct mk_arg *a = c->args;

	while (a != NULL && a->name != NULL && strcmp(a->name, "after") != 0)
		a++;
	return a != NULL && a->name != NULL;
}

json_t *mk_admin_merge(const struct mk_command *c, const json_t *args, const struct mk_admin_result *t,
	size_t n)
{
	struct mk_buf text = { 0 }, missing = { 0 };
	json_t *all = json_pack("{s:b}", "ok", 1);
	const struct mk_admin_result *failed = NULL;
	size_t done = 0;

	for (size_t k = 0; k < n; k++) {
		if (mk_admin_result_is_ok(&t[k])) {
			done++;
			add_rows(all, &t[k]);
			add_text(&text, &t[k]);
			continue;
		}
		if (failed == NULL || found_nothing(failed))
			failed = &t[k];
		if (!found_nothing(&t[k]))
			mk_buf_printf(&missing, "%snode %s: %s", missing.n != 0 ? "\n" : "", t[k].node,
				mk_admin_result_error(&t[k]));
	}
	if (done == 0 && failed != NULL) {
		json_decref(all);
		all = failed->err == 0 ? json_incref(failed->answer)
			: mk_cmd_refused("try-again", mk_admin_result_error(failed));
	} else {
		cut_page(all, t, n, limit_of(args), has_cursor(c));
		/* A text like "no sessions" is dropped if other nodes returned rows. */
		if (text.n != 0 && json_array_size(json_object_get(all, "rows")) == 0)
			json_object_set_new(all, "text", mk_text_json(text.p, text.n));
		if (missing.n != 0)
			json_object_set_new(all, "warning", mk_text_json(missing.p, missing.n));
	}
	mk_buf_free(&text);
	mk_buf_free(&missing);
	return all;
}
