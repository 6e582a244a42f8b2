/*
 * graphql/ask.c - operations that have no command, and send a stanza as the account
 *
 * It is sent at the account's home, which may be another worker or another node, as if a client of
 * the account had sent it. So archives, block lists and limits apply as usual, and a room decides
 * who may do what.
 */
#include "graphql.h"

#include <meerkat/audit.h>
#include <meerkat/account.h>
#include <meerkat/rights.h>

#include "../lib/json-members/json_members.h"

#define VALUES 8                       /* of a field; the one list that is used has three roles */

const char *as_account_refusal(uint16_t error, const char *text)
{
	static const char *const names[] = { "",
#define NAME(id, name, type, code) name,
		MK_STANZA_ERRORS(NAME)
	};

	(void)text;
	return error < sizeof names / sizeof *names ? names[error] : "undefined-condition";
}

/* ---- the answer, as a command would tell it ---------------------------------------------------- */

/* Those of a form's field, with spaces between them. */
static struct mk_str values_of(struct mk_arena *a, const struct mk_elem *field)
{
	const char *all = NULL;
	unsigned n = 0;

	for (const struct mk_elem *v = mk_elem_first(field); v != NULL && n < VALUES; v = mk_elem_next(v)) {
		struct mk_str z = mk_elem_text(v);

		if (mk_elem_is(v, "value", NULL))
			all = mk_arena_printf(a, "%s%s%.*s", all != NULL ? all : "", n++ != 0 ? " " : "",
				(int)z.n, z.n != 0 ? z.p : "");
	}
	return mk_strz(all);
}

/* Converts an element to a row: its name, text, attributes, and the texts of its children. */
static struct mk_json *row_of(struct mk_arena *a, const struct mk_elem *e)
{
	static const char *const attrs[] = { "jid", "nick", "role", "affiliation", "name", "var", "action",
		"url" };
	struct mk_json *o = mk_json_object();

	json_put_str(o, "_name", mk_strz(mk_elem_name(e)));
	json_put_str(o, "_text", mk_elem_text(e));
	/* The same members as in the rows of a form's fields. */
	json_put_str(o, "field",
		mk_strz(mk_elem_attr(e, "var") != NULL ? mk_elem_attr(e, "var") : mk_elem_name(e)));
	json_put_str(o, "value", mk_elem_text(e));
	for (size_t k = 0; k < sizeof attrs / sizeof *attrs; k++)
		if (mk_elem_attr(e, attrs[k]) != NULL)
			json_put_str(o, attrs[k], mk_strz(mk_elem_attr(e, attrs[k])));
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		json_put_str(o, mk_elem_name(c), mk_elem_text(c));
	if (mk_elem_attr(e, "var") != NULL)
		json_put_str(o, "value", values_of(a, e));
	return o;
}

/* XEP-0059: what the next page begins behind, or NULL if this is the last one. n: its items.
 * goes_to_end: only an empty page is the last of several. */
static const char *cursor_of(struct mk_arena *a, const struct mk_elem *query, size_t n, bool goes_to_end)
{
	const struct mk_elem *set = query != NULL ? mk_elem_child(query, "set", MK_NS_RSM) : NULL;
	const struct mk_elem *first = set != NULL ? mk_elem_child(set, "first", NULL) : NULL;
	struct mk_str last = first != NULL ? mk_elem_child_text(set, "last", NULL) : MK_STR_NONE;
	int64_t index, count;

	if (goes_to_end && last.n != 0)
		return mk_arena_strndup(a, last.p, last.n);
	if (last.n == 0 || mk_parse_int(mk_strz(mk_elem_attr(first, "index")), 0, INT32_MAX, &index) < 0 ||
	    mk_parse_int(mk_elem_child_text(set, "count", NULL), 0, INT32_MAX, &count) < 0)
		return NULL;
	return n != 0 && index + (int64_t)n < count ? mk_arena_strndup(a, last.p, last.n) : NULL;
}

static bool is_local(const char *address)
{
	struct mk_jid *j = NULL;
	bool is = address != NULL && mk_jid_parsez(address, &j) == 0 && mk_claim_domain(j).n != 0;

	mk_jid_unref(&j);
	return is;
}

/* A read-only token does not get the password of a room. */
static bool is_secret(const struct mk_elem *field)
{
	return mk_streq(mk_elem_attr(field, "var"), "muc#roomconfig_roomsecret");
}

/* e may be NULL. */
static struct mk_json *xml_row(struct run *x, const struct mk_elem *e)
{
	struct mk_json *row = mk_json_object();
	struct mk_str xml = e != NULL ? mk_elem_write(x->scratch, e) : MK_STR("");

	json_put_str(row, "xml", e != NULL && x->asker.only_reads ? mk_xml_redact(x->scratch, xml) : xml);
	return row;
}

static struct mk_json *item_row(struct run *x, const struct mk_elem *item)
{
	struct mk_json *row = xml_row(x, mk_elem_first(item));

	json_put_str(row, "id", mk_strz(mk_elem_attr(item, "id")));
	return row;
}

static void take_rows(struct run *x, struct told *t, const struct mk_elem *answer)
{
	const struct gql_value *in = value_named(t->step->args, "in");
	const bool is_whole = value_named(t->step->args, "whole") != NULL;
	const bool goes_to_end = value_named(t->step->args, "to_end") != NULL;
	const struct mk_elem *e = mk_elem_first(answer);
	struct mk_json *rows = mk_json_array();

	if (e != NULL && in != NULL) {
		e = mk_elem_child(e, in->text.p, NULL);
	} else if (e != NULL && is_whole) {
		mk_json_put(rows, NULL, xml_row(x, e));
		e = NULL;
	}
	for (e = e != NULL ? mk_elem_first(e) : NULL; e != NULL; e = mk_elem_next(e))
		if (!mk_elem_is(e, "set", MK_NS_RSM) && !(x->asker.only_reads && is_secret(e)))
			mk_json_put(rows, NULL, is_whole ? item_row(x, e) : row_of(x->scratch, e));
	run_keep_rows(x, t, mk_json_write(x->scratch, rows));
	t->cursor = cursor_of(x->r.arena, mk_elem_first(answer), mk_json_count(rows), goes_to_end);
	/* Another server could go on for ever. */
	if (t->cursor != NULL && !goes_to_end && !is_local(mk_elem_attr(answer, "from"))) {
		t->cursor = NULL;
		t->code = "too_complex";
		t->error = "The other server gives this list only in pages";
	}
	t->is_open = t->cursor != NULL;
	mk_json_free(&rows);
}

/* "item-not-found", of an answer that is an error; or NULL. */
static const char *condition(const struct mk_elem *answer)
{
	const struct mk_elem *e = mk_streq(mk_elem_attr(answer, "type"), "error")
		? mk_elem_child(answer, "error", NULL) : NULL;

	e = e != NULL ? mk_elem_first(e) : NULL;
	return e != NULL ? mk_elem_name(e) : NULL;
}

static void on_reply(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct run *x = data;
	struct told *t = run_told(x);
	struct mk_elem *answer;

	if (reply == NULL) {
		run_done(x, true);
		return;
	}
	t->is_answer = true;
	if (n == 0 || reply->err != 0) {
		t->code = "service-unavailable";
	} else if (reply->bytes.n != 0 && *reply->bytes.p != '<') {
		t->code = mk_arena_strndup(x->r.arena, reply->bytes.p, reply->bytes.n);
		t->lacks_room = mk_streq(t->code, "resource-constraint");
	} else if (reply->bytes.n != 0) {
		if (mk_elem_read(x->scratch, reply->bytes, &answer) < 0)
			t->code = "internal-server-error";
		else if (condition(answer) == NULL)
			take_rows(x, t, answer);
		else if (!run_tolerates(x, condition(answer)))
			t->code = mk_arena_strdup(x->r.arena, condition(answer));
	}
	run_on(x);
}

/* ---- the question ------------------------------------------------------------------------------- */

/* The default namespace is jabber:client. */
static struct mk_elem *read(struct mk_arena *a, const char *xml)
{
	struct mk_elem *e;

	return mk_elem_read(a, mk_strz(mk_arena_printf(a, "<x xmlns='jabber:client'>%s</x>", xml)), &e) == 0
		? mk_elem_first(e) : NULL;
}

static bool make(struct run *x, struct mk_elem *e, const struct envelope *given, struct mk_jid **who,
	struct mk_stanza **out)
{
	struct mk_jid *j = NULL;

	if (given->from == NULL || mk_jid_parsez(given->from, &j) < 0)
		return false;
	*who = mk_jid_to_bare(j);
	/* Presence of a client is for the command `presence set`. */
	mk_elem_set(e, "from", mk_jid_full(mk_streq(mk_elem_name(e), "presence") ? *who : j));
	mk_jid_unref(&j);
	/* Only local accounts can be acted for. */
	if (mk_jid_local(*who).n == 0 || mk_domain_type(*who) == NULL)
		return false;
	if (run_in_pages(x) != NULL && mk_elem_first(e) != NULL)
		mk_elem_add_text(mk_elem_add(mk_elem_first(e), "set", MK_NS_RSM), "after", NULL,
			mk_strz(run_in_pages(x)->cursor));
	if (given->to != NULL)
		mk_elem_set(e, "to", given->to);
	if (given->type != NULL)
		mk_elem_set(e, "type", given->type);
	if (given->id != NULL)
		mk_elem_set(e, "id", given->id);
	if (mk_elem_attr(e, "id") == NULL)
		mk_elem_set(e, "id", mk_arena_printf(x->r.arena, "%llx", (unsigned long long)mk_uid()));
	return mk_stanza_from_elem(e, out) == 0;
}

/* A token limited to some commands can't send stanzas, and a read-only one can send only "get". */
static bool may(const struct run *x, const char *type)
{
	return x->asker.commands == NULL && (!x->asker.only_reads || mk_streq(type, "get"));
}

/* With a request of its own choice, a token could set its own account's password, get tokens for logins, or
 * use the menus of an administrator. */
static bool could_take_over(const struct run *x, const struct mk_stanza *s, const struct mk_jid *who)
{
	const struct mk_elem *e = mk_stanza_elem(s);

	if (!x->asker.is_token || mk_stanza_kind(s) != MK_IQ ||
	    !mk_streq(x->now->chosen->field->name, "sendStanza"))
		return false;
	return mk_account_rank(who) != MK_RIGHTS_NONE || (x->asker.account != NULL &&
		(mk_elem_child(e, "query", "jabber:iq:register") != NULL ||
		 mk_elem_child(e, "query", "erlang-solutions.com:xmpp:token-auth:0") != NULL));
}

void ask_begin(struct run *x, const char *xml, const struct envelope *given)
{
	const char *type = given->type;
	struct mk_stanza *s = NULL;
	struct mk_jid *who = NULL;
	struct mk_elem *e;

	if (!may(x, type)) {
		run_told(x)->code = "not-allowed";
	} else if ((e = read(x->scratch, xml)) == NULL || !make(x, e, given, &who, &s)) {
		run_told(x)->code = "invalid";
	} else if (mk_account_outranks(who, &x->asker) || could_take_over(x, s, who)) {
		run_told(x)->code = "not-allowed";
		mk_stanza_unref(&s);
	} else {
		if (!mk_streq(type, "get"))
			mk_audit(x->inst, "sent for an account",
				"account=%s operation=%s by=%s from=%s", mk_jid_full(who),
				x->now->chosen->field->name, x->asker.name != NULL ? x->asker.name : "",
				x->asker.address != NULL ? x->asker.address : "");
		as_account_send(x->inst, who, s, x->asker.account != NULL, on_reply, x);
		mk_stanza_unref(&s);
		mk_jid_unref(&who);
		return;
	}
	mk_jid_unref(&who);
	run_on(x);
}
