/*
 * ctl/json.c - JSON for plugins (meerkat/json.h)
 *
 * A struct mk_json is jansson's json_t by another name: plugins see no type of a library.
 */
#include <jansson.h>
#include <meerkat/app_command.h>
#include <meerkat/conf.h>
#include <meerkat/json.h>

#include "base/assert.h"
#include "base/buf.h"
#include "conf/node.h"
#include "ctl/cmd.h"
#include "ctl/json_numbers.h"
#include "base/ban.h"

/* Casts away const: jansson changes reference counts even for readers. */
static json_t *in(const struct mk_json *j) { return (json_t *)(uintptr_t)j; }
static struct mk_json *out(json_t *j) { return (struct mk_json *)j; }

int mk_json_read(struct mk_str text, struct mk_diag *d, struct mk_json **result)
{
	json_error_t e;
	json_t *j = json_loadb(text.n != 0 ? text.p : "", text.n,
		JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &e);

	if (j == NULL) {
		if (d != NULL)
			mk_diag_add(d, "line %d, column %d: %s", e.line, e.column,
				json_error_code(&e) == json_error_null_character
					? "a text must not have the character U+0000" : e.text);
		return -MK_EINVAL;
	}
	*result = out(j);
	return 0;
}

const char *mk_json_fault(struct mk_arena *a, struct mk_str text)
{
	struct mk_diag d = { 0 };
	struct mk_json *j = NULL;
	const char *fault = NULL;

	if (mk_json_read(text, &d, &j) < 0)
		fault = mk_arena_strndup(a, mk_diag_text(&d), strcspn(mk_diag_text(&d), "\n"));
	mk_json_free(&j);
	mk_diag_fini(&d);
	return fault;
}

/* A longer text is only measured, and then written again into its place. That spares two copies of it. */
#define COPIED_BYTES (256 << 10)

struct writing { struct mk_buf text; size_t n; };

static int add_piece(const char *piece, size_t n, void *writing)
{
	struct writing *w = writing;

	if ((w->n += n) <= COPIED_BYTES)
		mk_buf_add(&w->text, piece, n);
	return 0;
}

struct mk_str mk_json_write(struct mk_arena *a, const struct mk_json *j)
{
	enum { FLAGS = JSON_COMPACT | JSON_ENCODE_ANY };
	struct writing w = { 0 };
	const int r = json_dump_callback(in(j), add_piece, &w, FLAGS);
	char *text = mk_arena_alloc(a, w.n + 1);

	mk_assert(r == 0);
	if (w.n <= COPIED_BYTES)
		memcpy(text, w.text.p, w.n);
	else
		json_dumpb(in(j), text, w.n, FLAGS);
	mk_buf_free(&w.text);
	return (struct mk_str){ text, mk_json_shorten_numbers(text, w.n) };
}

void mk_json_free(struct mk_json **j)
{
	json_decref(in(*j));
	*j = NULL;
}

enum mk_json_type mk_json_type_of(const struct mk_json *j)
{
	static const uint8_t types[] = { [JSON_OBJECT] = MK_JSON_OBJECT, [JSON_ARRAY] = MK_JSON_ARRAY,
		[JSON_STRING] = MK_JSON_TEXT, [JSON_INTEGER] = MK_JSON_INT, [JSON_REAL] = MK_JSON_REAL,
		[JSON_TRUE] = MK_JSON_BOOL, [JSON_FALSE] = MK_JSON_BOOL, [JSON_NULL] = MK_JSON_NULL };

	return j != NULL ? (enum mk_json_type)types[json_typeof(in(j))] : MK_JSON_NONE;
}

const struct mk_json *mk_json_get(const struct mk_json *j, const char *key)
{
	return out(json_object_get(in(j), key));
}

size_t mk_json_count(const struct mk_json *j)
{
	return json_is_object(in(j)) ? json_object_size(in(j)) : json_array_size(in(j));
}

const struct mk_json *mk_json_at(const struct mk_json *j, size_t i)
{
	return out(json_array_get(in(j), i));
}

void mk_json_each(const struct mk_json *j,
	bool (*fn)(void *arg, const char *key, const struct mk_json *value), void *arg)
{
	const char *key;
	json_t *v;

	json_object_foreach(in(j), key, v)
		if (!fn(arg, key, out(v)))
			return;
}

const char *mk_json_text(const struct mk_json *j, const char *dflt)
{
	return json_is_string(in(j)) ? json_string_value(in(j)) : dflt;
}

int64_t mk_json_int(const struct mk_json *j, int64_t dflt)
{
	return json_is_integer(in(j)) ? json_integer_value(in(j)) : dflt;
}

double mk_json_real(const struct mk_json *j, double dflt)
{
	return json_is_number(in(j)) ? json_number_value(in(j)) : dflt;
}

bool mk_json_bool(const struct mk_json *j, bool dflt)
{
	return json_is_boolean(in(j)) ? json_is_true(in(j)) : dflt;
}

struct mk_json *mk_json_object(void) { return out(json_object()); }
struct mk_json *mk_json_array(void) { return out(json_array()); }
struct mk_json *mk_json_new_text(struct mk_str s) { return out(mk_text_json(s.n != 0 ? s.p : "", s.n)); }
struct mk_json *mk_json_new_int(int64_t n) { return out(json_integer(n)); }
struct mk_json *mk_json_new_bool(bool is) { return out(json_boolean(is)); }
struct mk_json *mk_json_new_null(void) { return out(json_null()); }
struct mk_json *mk_json_share(const struct mk_json *j) { return out(json_incref(in(j))); }

struct mk_json *mk_json_new_real(double n)
{
	json_t *j = json_real(n);

	return out(j != NULL ? j : json_null());       /* JSON has no infinity, nor NaN */
}

void mk_json_put(struct mk_json *to, const char *key, struct mk_json *value)
{
	if (key != NULL)
		json_object_set_new(in(to), key, in(value));
	else
		json_array_append_new(in(to), in(value));
}
