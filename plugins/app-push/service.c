/*
 * app-push/service.c - see service.h
 */
#include "../lib/text/encode.h"
#include "service.h"

enum priority notice_priority(const struct notice *n)
{
	return n->is_call || n->form == FORM_CALL ? PRIORITY_HIGH : n->target.priority;
}

struct mk_str notice_title(const struct notice *n)
{
	if (n->sender_name.n != 0 && n->group_name.n != 0)
		return mk_strz(mk_arena_printf(n->arena, "%s (%s)", n->sender_name.p, n->group_name.p));
	return n->sender_name.n != 0 ? n->sender_name : n->group_name.n != 0 ? n->group_name : n->sender;
}

void put_str(struct mk_json *o, const char *key, struct mk_str text)
{
	if (text.n != 0)
		mk_json_put(o, key, mk_json_new_text(text));
}

void put_text(struct mk_json *o, const char *key, const char *text) { put_str(o, key, mk_strz(text)); }

struct mk_json *put_object(struct mk_json *o, const char *key)
{
	struct mk_json *inner = mk_json_object();

	mk_json_put(o, key, inner);
	return inner;
}

static void put_count(struct mk_json *o, const struct notice *n, bool only_text)
{
	if (only_text)
		put_text(o, "message-count", mk_arena_printf(n->arena, "%u", n->count));
	else
		mk_json_put(o, "message-count", mk_json_new_int(n->count));
}

/* "aps" is Apple's own key. */
static struct fit put_fields(struct mk_json *o, const struct notice *n, bool only_text)
{
	struct fit body = { 0 };

	for (const struct mk_elem *f = mk_elem_first(n->data); f != NULL; f = mk_elem_next(f)) {
		const char *var = mk_elem_attr(f, "var");

		if (var == NULL || mk_streq(var, "FORM_TYPE") || mk_streq(var, "aps"))
			continue;
		if (mk_streq(var, "message-count"))
			put_count(o, n, only_text);
		else if (mk_streq(var, "last-message-body"))
			body = (struct fit){ o, var, n->body };
		else
			put_str(o, var, mk_elem_child_text(f, "value", MK_NS_FORM));
	}
	return body;
}

struct fit put_data(struct mk_json *o, const struct notice *n, bool only_text)
{
	if (n->data != NULL)
		return put_fields(o, n, only_text);
	put_str(o, "sender-name", n->sender_name);
	put_str(o, "group-name", n->group_name);
	if (n->form == FORM_CALL) {
		put_text(o, "type", "jmi");
		put_str(o, "jmi-sid", n->call_id);
		put_str(o, "jmi-from", n->sender);
		return (struct fit){ 0 };
	}
	put_count(o, n, only_text);
	put_str(o, "last-message-sender", n->sender);
	return (struct fit){ n->body.n != 0 ? o : NULL, "last-message-body", n->body };
}

void post_finish(struct post *p, const struct notice *n, struct mk_json *root, struct fit body, size_t max)
{
	size_t whole = body.text.n;

	p->json = body.object != NULL ? json_fit(n->arena, root, &body, max) : mk_json_write(n->arena, root);
	p->max = max;
	p->is_cut = body.text.n < whole;
	mk_json_free(&root);
}

const char *post_url(struct mk_arena *a, const char *base, const char *prefix, const char *segment,
	const char *suffix)
{
	const char *escaped = percent_text(a, mk_strz(segment), ":");
	size_t n = strlen(base);

	while (n > 0 && base[n - 1] == '/')
		n--;
	return mk_arena_printf(a, "%.*s%s%s%s", (int)n, base, prefix, escaped, suffix);
}
