/*
 * command-results/json_command.h - for commands that keep an app's texts and JSON objects in XML
 */
#ifndef JSON_COMMAND_H
#define JSON_COMMAND_H

#include <meerkat/app_command.h>

/* For mk_cmd_answer. Takes fields. */
static inline struct mk_json *cmd_record_answer(struct mk_json *fields)
{
	struct mk_json *answer = mk_json_object(), *rows = mk_json_array();

	mk_json_put(rows, NULL, fields);
	mk_json_put(answer, "ok", mk_json_new_bool(true));
	mk_json_put(answer, "rows", rows);
	mk_json_put(answer, "record", mk_json_new_bool(true));
	return answer;
}

/* Answers with one record, whose values may be objects. Takes fields, and returns 0. */
static inline int cmd_record(struct mk_cmd *c, struct mk_json *fields)
{
	struct mk_cmd_deferred *d = mk_cmd_defer(c);

	mk_cmd_answer(&d, cmd_record_answer(fields));
	return 0;
}

/* The object that text holds, or JSON's null. */
static inline struct mk_json *json_object_in(struct mk_str text)
{
	struct mk_json *j = NULL;

	if (text.n != 0 && mk_json_read(text, NULL, &j) == 0 && mk_json_type_of(j) == MK_JSON_OBJECT)
		return j;
	mk_json_free(&j);
	return mk_json_new_null();
}

static inline bool is_json_object(struct mk_str text)
{
	struct mk_json *j = json_object_in(text);
	const bool is = mk_json_type_of(j) == MK_JSON_OBJECT;

	mk_json_free(&j);
	return is;
}

/* XML has no place for some characters, and its writer would replace them. */
static inline int cmd_check_value(struct mk_cmd *c, const char *name, const char *text, size_t max)
{
	for (const unsigned char *p = (const unsigned char *)text; *p != '\0'; p++)
		if ((*p < ' ' && *p != '\t' && *p != '\n' && *p != '\r') ||
			(p[0] == 0xef && p[1] == 0xbf && p[2] >= 0xbe))
			return mk_cmd_fail(c, -MK_EINVAL, "'%s' has a control character", name);
	return strlen(text) <= max ? 0
				   : mk_cmd_fail(c, -MK_ELIMIT, "'%s' may have at most %zu bytes", name, max);
}

/* These read an argument of at most max bytes. *out is NULL if it was left out. 0, or the command fails. */
static inline int cmd_arg_text(struct mk_cmd *c, const char *name, size_t max, const char **out)
{
	*out = mk_cmd_arg(c, name);
	return *out != NULL ? cmd_check_value(c, name, *out, max) : 0;
}

/* The object is written without white space, into a. */
static inline int cmd_arg_object(struct mk_cmd *c, struct mk_arena *a, const char *name, size_t max,
	const char **out)
{
	*out = mk_cmd_arg(c, name);
	if (*out == NULL)
		return 0;
	struct mk_json *j = json_object_in(mk_strz(*out));
	const bool is_object = mk_json_type_of(j) == MK_JSON_OBJECT;

	*out = mk_json_write(a, j).p;
	mk_json_free(&j);
	return is_object ? cmd_check_value(c, name, *out, max)
			 : mk_cmd_fail(c, -MK_EINVAL, "'%s' must be a JSON object", name);
}

#endif
