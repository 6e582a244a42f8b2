/*
 * ctl/client/escape.c - keeps what users have written from controlling the operator's terminal
 *
 * All text comes from jansson, so it is valid UTF-8.
 */
#include "ctl/client/tool.h"

#include <stdlib.h>
#include <string.h>

#include "base/control.h"
#include "ctl/json_numbers.h"

static bool is_kept(unsigned code, enum escape_mode mode)
{
	return mode != ESCAPE_CELL && (code == '\n' || code == '\t');
}

void put_escaped(FILE *f, const char *text, enum escape_mode mode)
{
	while (*text != '\0') {
		unsigned code;
		size_t n = mk_control_at(text, strnlen(text, 3), &code);

		if (n == 0 || is_kept(code, mode)) {
			putc(*text++, f);
			continue;
		}
		if (mode == ESCAPE_JSON || code > 0x7f)
			fprintf(f, "\\u%04x", code);
		else if (code == '\n' || code == '\t' || code == '\r')
			fputs(code == '\n' ? "\\n" : code == '\t' ? "\\t" : "\\r", f);
		else
			fprintf(f, "\\x%02x", code);
		text += n;
	}
}

void put_json(const json_t *value, size_t flags)
{
	char *text = mk_json_dumps(value, flags);

	if (text == NULL)
		exit(EXIT_FAILED);
	put_escaped(stdout, text, ESCAPE_JSON);
	free(text);
}

static bool has_control(const char *text)
{
	unsigned code;

	for (size_t n = strlen(text); n > 0; n--, text++)
		if (mk_control_at(text, n, &code) != 0)
			return true;
	return false;
}

static void escape_string(json_t *string)
{
	char *text = NULL;
	size_t n = 0;
	FILE *f = open_memstream(&text, &n);

	if (f == NULL)
		exit(EXIT_FAILED);
	put_escaped(f, json_string_value(string), ESCAPE_CELL);
	if (fclose(f) != 0 || json_string_setn(string, text, n) != 0)
		exit(EXIT_FAILED);
	free(text);
}

void escape_cells(json_t *value) // NOLINT(misc-no-recursion): jansson limits the depth
{
	const char *key;
	json_t *inner;
	size_t k;

	if (json_is_string(value) && has_control(json_string_value(value)))
		escape_string(value);
	json_array_foreach(value, k, inner)
		escape_cells(inner);
	json_object_foreach(value, key, inner)
		escape_cells(inner);
}
