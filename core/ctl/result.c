/*
 * ctl/result.c - the fields that a command declares (mk_command.result), as JSON
 */
#include "ctl/cmd.h"

#include "base/ban.h"

static void add_field(json_t *to, const char *p, size_t n)
{
	const char *colon = memchr(p, ':', n);
	size_t name_n = colon != NULL ? (size_t)(colon - p) : n;

	json_object_setn_new(to, p, name_n,
		colon != NULL ? mk_text_json(colon + 1, n - name_n - 1) : json_string("text"));
}

json_t *mk_cmd_describe_result(const struct mk_command *command)
{
	const char *p = command->result;
	json_t *result, *to;

	if (p == NULL)
		return json_null();
	result = json_pack("{s:{}, s:{}}", "record", "items");
	to = json_object_get(result, "record");
	while (*p != '\0') {
		size_t n = strcspn(p, "[], ");

		if (n != 0)
			add_field(to, p, n);
		else if (*p == '[' || *p == ']')
			to = json_object_get(result, *p == '[' ? "items" : "record");
		p += n != 0 ? n : 1;
	}
	if (mk_cmd_place(command) & MK_CMD_ALL && json_object_size(json_object_get(result, "items")) != 0)
		json_object_set_new(json_object_get(result, "items"), "node", json_string("text"));
	return result;
}
