/*
 * client-api/contacts.c - the account's contacts
 */
#include "../lib/json-members/json_members.h"
#include "../lib/json-members/json_parts.h"
#include "client-api.h"
#include "workarounds.h"

#include <meerkat/buf.h>

#define NS_ROSTER "jabber:iq:roster"

/* ---- the list: also people who only wait for an answer, whom XMPP's rosters leave out ------- */

/* only: that contact alone, or NULL. */
static void with_list(struct ask *a, const struct mk_jid *only,
	void (*fn)(struct mk_inst *i, const struct mk_cmd_told *told, void *data))
{
	struct mk_json *args = mk_json_object();

	json_put_str(args, "user", mk_jid_bare(a->me));
	if (only != NULL)
		json_put_str(args, "contact", mk_jid_bare(only));
	mk_command_ask(a->inst, &(struct mk_cmd_asker){ .size = sizeof(struct mk_cmd_asker), .account = a->me,
		.name = mk_jid_full(a->me) }, "roster list", args, fn, a);
}

static void add_member(struct mk_buf *to, const char *before, struct mk_str row, const char *key)
{
	const struct mk_str value = json_member_part(row, key);

	mk_buf_addz(to, before);
	mk_buf_add(to, value.p, value.n);
}

static void on_list(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct ask *a = data;
	struct mk_buf all = { 0 };

	if (told == NULL || told->code != NULL) {
		say_nothing(a, 503);
		return;
	}
	mk_buf_addc(&all, '[');
	for (struct mk_str rows = told->rows, row; (row = json_next_part(&rows)).n != 0; ) {
		const struct mk_str waits = json_member_part(row, "waits_for");

		add_member(&all, all.n > 1 ? ",{\"jid\":" : "{\"jid\":", row, "contact");
		add_member(&all, ",\"subscription\":", row, "subscription");
		mk_buf_addz(&all, mk_str_eqz(waits, "\"contact\"") ? ",\"ask\":\"out\"}"
			: mk_str_eqz(waits, "\"user\"") ? ",\"ask\":\"in\"}" : ",\"ask\":\"none\"}");
	}
	mk_buf_addc(&all, ']');
	say_json_text(a, 200, (struct mk_str){ all.p, all.n });
	mk_buf_free(&all);
}

void contacts_list(struct ask *a) { with_list(a, NULL, on_list); }

/* ---- changes --------------------------------------------------------------------------------- */

static void set_item(struct ask *a, const struct mk_jid *contact, const char *subscription,
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload))
{
	struct mk_elem *query = mk_elem_new(a->arena, "query", NS_ROSTER);
	struct mk_elem *item = mk_elem_add(query, "item", NULL);

	mk_elem_set_str(item, "jid", mk_jid_bare(contact));
	mk_elem_set(item, "subscription", subscription);
	ask_iq(a, a->me, true, query, then);
}

static void on_account(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct ask *a = data;

	if (told != NULL && told->code == NULL)
		set_item(a, a->other, NULL, say_done);
	else if (told != NULL && mk_streq(told->code, "not-found"))
		say_text(a, 404, "There is no such account");
	else
		say_text(a, 503, "Accounts can't be read now");
}

void contacts_add(struct ask *a)
{
	const char *jid = body_text(a, "jid");

	if (jid == NULL || mk_jid_parsez(jid, &a->other) < 0)
		say_text(a, 400, "The body needs an address 'jid'");
	else if (mk_domain_workaround(a->me, &wa_existence) && mk_jid_local(a->other).n != 0 &&
	         mk_domain_type(a->other) != NULL)
		ask_exists(a, "account check", "jid", on_account);
	else
		set_item(a, a->other, NULL, say_done);
}

void contact_remove(struct ask *a) { set_item(a, a->other, "remove", say_done); }

/* {"to_delete": [...]}: one after the other; a->out has those that could not be. */
static void remove_next(struct ask *a);

static void removed(struct ask *a, uint16_t error, const struct mk_elem *)
{
	const struct mk_json *all = mk_json_get(a->body, "to_delete");

	if (error != 0)
		json_put_text(a->out, NULL, mk_json_text(mk_json_at(all, a->next), ""));
	a->next++;
	remove_next(a);
}

static void remove_next(struct ask *a)
{
	const struct mk_json *all = mk_json_get(a->body, "to_delete");
	struct mk_json *o;

	mk_jid_unref(&a->other);
	if (a->next < mk_json_count(all)) {
		if (mk_jid_parsez(mk_json_text(mk_json_at(all, a->next), ""), &a->other) == 0)
			set_item(a, a->other, "remove", removed);
		else
			removed(a, MK_ERR_JID_MALFORMED, NULL);
		return;
	}
	o = mk_json_object();
	mk_json_put(o, "not_deleted", a->out);
	say_json(a, 200, o);
}

static bool is_address(const char *text)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parsez(text, &j) == 0;

	mk_jid_unref(&j);
	return is;
}

void contacts_remove(struct ask *a)
{
	const struct mk_json *all = mk_json_get(a->body, "to_delete");
	bool is_good = mk_json_type_of(all) == MK_JSON_ARRAY && mk_json_count(all) <= 1000;

	for (size_t k = 0; is_good && k < mk_json_count(all); k++)
		is_good = mk_json_text(mk_json_at(all, k), NULL) != NULL &&
			(!a->is_mongooseim || is_address(mk_json_text(mk_json_at(all, k), "")));
	if (!is_good) {
		say_text(a, 400, "'to_delete' takes a list of at most 1000 addresses");
		return;
	}
	a->out = mk_json_array();
	remove_next(a);
}

/* ---- subscriptions ------------------------------------------------------------------------------ */

static void on_known(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct ask *a = data;
	const char *action = body_text(a, "action");
	struct mk_stanza *s;
	struct mk_jid *bare;
	bool is_known = false;

	/* The account's home may run release 0.4.0, which gives only the whole list. */
	if (told != NULL && mk_streq(told->code, "invalid") && a->next++ == 0) {
		with_list(a, NULL, on_known);
		return;
	}
	if (told == NULL || told->code != NULL) {
		say_nothing(a, 503);
		return;
	}
	for (struct mk_str rows = told->rows, row; !is_known && (row = json_next_part(&rows)).n != 0; ) {
		struct mk_json *contact = json_of_part(json_member_part(row, "contact"));

		is_known = mk_str_eqz(mk_jid_bare(a->other), mk_json_text(contact, ""));
		mk_json_free(&contact);
	}
	if (!is_known) {
		say_nothing(a, 404);
		return;
	}
	bare = mk_jid_to_bare(a->other);
	s = mk_stanza_new(MK_PRESENCE, strcmp(action, "invite") == 0 ? "subscribe" : "subscribed", a->me,
		bare);
	mk_jid_unref(&bare);
	ask_send(a, &s, say_done);
}

void contact_change(struct ask *a)
{
	const char *action = body_text(a, "action");

	if (mk_streq(action, "invite") || mk_streq(action, "accept"))
		with_list(a, a->other, on_known);
	else if (a->is_mongooseim)
		say_text(a, 400, "'action' must be invite or accept");
	else
		say_nothing(a, action != NULL ? 501 : 400);
}
