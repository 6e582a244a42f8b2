/*
 * ctl/json_plain.c - see json_plain.h
 */
#include "ctl/json_plain.h"

#include "base/ban.h"

#define DEPTH_MAX 16

/* How many bytes at the start of p stand for themselves in a string. */
static size_t plain_bytes(const char *p, size_t n)
{
	size_t k = 0;

	while (k < n && p[k] >= ' ' && p[k] < 0x7f && p[k] != '"' && p[k] != '\\')
		k++;
	return k;
}

/* ---- reading ------------------------------------------------------------------------------- */

static bool take(struct mk_str *rest, struct mk_str word)
{
	if (rest->n < word.n || memcmp(rest->p, word.p, word.n) != 0)
		return false;
	*rest = (struct mk_str){ rest->p + word.n, rest->n - word.n };
	return true;
}

static bool take_plain(struct mk_str *rest, struct mk_str *out)
{
	if (rest->n < 2 || *rest->p != '"')
		return false;
	*out = (struct mk_str){ rest->p + 1, plain_bytes(rest->p + 1, rest->n - 1) };
	if (out->n + 1 == rest->n || out->p[out->n] != '"')
		return false;
	*rest = (struct mk_str){ out->p + out->n + 1, rest->n - out->n - 2 };
	return true;
}

/* A number, or a string that is not plain. */
static json_t *take_other(struct mk_str *rest)
{
	size_t n = 1;

	if (rest->n == 0 || (*rest->p != '"' && *rest->p != '-' && (*rest->p < '0' || *rest->p > '9')))
		return NULL;
	if (*rest->p == '"') {
		while (n < rest->n && rest->p[n] != '"')
			n += rest->p[n] == '\\' ? 2 : 1;
		n++;
	} else {
		while (n < rest->n && rest->p[n] != '\0' && strchr("0123456789.eE+-", rest->p[n]) != NULL)
			n++;
	}
	if (n > rest->n)
		return NULL;
	*rest = (struct mk_str){ rest->p + n, rest->n - n };
	return json_loadb(rest->p - n, n, JSON_DECODE_ANY, NULL);
}

static json_t *take_value(struct mk_str *rest, int depth);

static bool take_member(struct mk_str *rest, json_t *into, int depth)
{
	const size_t before = json_object_size(into);
	struct mk_str key;

	if (json_is_array(into))
		return json_array_append_new(into, take_value(rest, depth)) == 0;
	/* A key that comes twice adds no member. */
	return take_plain(rest, &key) && take(rest, MK_STR(":")) &&
		json_object_setn_new_nocheck(into, key.p, key.n, take_value(rest, depth)) == 0 &&
		json_object_size(into) > before;
}

static json_t *take_members(struct mk_str *rest, json_t *into, struct mk_str end, int depth)
{
	bool is_good = depth < DEPTH_MAX;

	for (bool is_first = true; is_good && !take(rest, end); is_first = false)
		is_good = (is_first || take(rest, MK_STR(","))) && take_member(rest, into, depth + 1);
	if (is_good)
		return into;
	json_decref(into);
	return NULL;
}

static json_t *take_value(struct mk_str *rest, int depth)
{
	struct mk_str text;

	if (take_plain(rest, &text))
		return json_stringn_nocheck(text.p, text.n);
	if (take(rest, MK_STR("{")))
		return take_members(rest, json_object(), MK_STR("}"), depth);
	if (take(rest, MK_STR("[")))
		return take_members(rest, json_array(), MK_STR("]"), depth);
	if (take(rest, MK_STR("null")))
		return json_null();
	if (take(rest, MK_STR("true")))
		return json_true();
	return take(rest, MK_STR("false")) ? json_false() : take_other(rest);
}

json_t *mk_json_plain_read(struct mk_str text)
{
	json_t *value = take_value(&text, 0);

	if (text.n == 0)
		return value;
	json_decref(value);
	return NULL;
}

/* ---- writing ------------------------------------------------------------------------------- */

struct output {
	char *p;
	size_t room, n; /* n goes on counting beyond room */
};

static int put(const char *p, size_t n, void *output)
{
	struct output *o = output;

	if (o->n + n <= o->room)
		memcpy(o->p + o->n, p, n);
	o->n += n;
	return 0;
}

static bool put_plain(struct output *o, const char *p, size_t n)
{
	if (plain_bytes(p, n) != n)
		return false;
	put("\"", 1, o);
	put(p, n, o);
	put("\"", 1, o);
	return true;
}

static void put_value(struct output *o, json_t *value);

static void put_object(struct output *o, json_t *object)
{
	const size_t first = o->n + 1;

	put("{", 1, o);
	for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
		const char *key = json_object_iter_key(at);

		if (o->n != first)
			put(",", 1, o);
		if (!put_plain(o, key, strlen(key))) {
			json_t *name = json_string_nocheck(key);

			put_value(o, name);
			json_decref(name);
		}
		put(":", 1, o);
		put_value(o, json_object_iter_value(at));
	}
	put("}", 1, o);
}

static void put_value(struct output *o, json_t *value)
{
	if (json_is_object(value)) {
		put_object(o, value);
	} else if (json_is_array(value)) {
		put("[", 1, o);
		for (size_t k = 0; k < json_array_size(value); k++) {
			if (k != 0)
				put(",", 1, o);
			put_value(o, json_array_get(value, k));
		}
		put("]", 1, o);
	} else if (json_is_null(value)) {
		put("null", 4, o);
	} else if (!json_is_string(value) ||
		!put_plain(o, json_string_value(value), json_string_length(value))) {
		json_dump_callback(value, put, o, JSON_ENCODE_ANY);
	}
}

size_t mk_json_plain_write(const json_t *value, char *to, size_t room)
{
	struct output o = { .room = room };

	o.p = to;
	put_value(&o, (json_t *)(uintptr_t)value);
	return o.n;
}
