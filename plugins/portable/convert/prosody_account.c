/*
 * convert/prosody_account.c - Prosody's accounts, from the stores that they have
 */
#include "prosody.h"

#include <stdlib.h>

#include "../../lib/text/encode.h"
#include "groups.h"
#include "base/ban.h"

#define NS_MAM "urn:xmpp:mam:2"

static const char *domain;

static void put_if_any(const struct mk_elem *e)
{
	if (e != NULL && mk_elem_first(e) != NULL)
		mk_portable_put(out, e);
}

/* ---- passwords ---------------------------------------------------------------------------------------- */

static struct mk_str base64_of_hex(struct mk_arena *a, const char *hex)
{
	size_t n = hex != NULL ? strlen(hex) / 2 : 0;
	unsigned char *bytes = mk_arena_alloc(a, n + 1);

	for (size_t k = 0; k < n; k++)
		bytes[k] = (unsigned char)strtoul((char[]){ hex[2 * k], hex[2 * k + 1], '\0' }, NULL, 16);
	return base64_str(a, bytes, n);
}

static void put_keys(struct mk_arena *a, struct lua *t)
{
	struct mk_elem *e = mk_elem_new(a, "scram-credentials", NS_SCRAM);
	const char *rounds = lua_scalar(a, lua_get(t, "iteration_count")), *stored;

	if (rounds == NULL || lua_text(t, "salt") == NULL || (stored = lua_text(t, "stored_key")) == NULL)
		return;
	/* The hash is a setting of Prosody's, which the length tells as well. */
	mk_elem_setf(e, "mechanism", "SCRAM-SHA-%s", strlen(stored) == 40 ? "1" : "256");
	mk_elem_add_text(e, "iter-count", NULL, mk_strz(rounds));
	mk_elem_add_text(e, "salt", NULL, base64_str(a, lua_text(t, "salt"), lua_get(t, "salt")->n));
	mk_elem_add_text(e, "server-key", NULL, base64_of_hex(a, lua_text(t, "server_key")));
	mk_elem_add_text(e, "stored-key", NULL, base64_of_hex(a, stored));
	mk_portable_put(out, e);
}

static void add_account(struct mk_arena *a, struct lua *t, void *tag)
{
	const char *password = lua_text(t, "password");
	const struct lua *disabled = lua_get(t, "disabled");

	if (password != NULL)
		set_password(tag, password);
	out_user(tag);
	if (disabled != NULL && disabled->type != LUA_FALSE && disabled->type != LUA_NIL)
		put_suspension(a, lua_text(lua_get(t, "disabled_meta"), "reason"));
	if (password == NULL)
		put_keys(a, t);
}

/* ---- contacts ----------------------------------------------------------------------------------------- */

static void add_requests(struct mk_arena *a, const struct lua *pending)
{
	LUA_EACH(x, pending) {
		struct mk_elem *e = NULL;

		if (x->key.type != LUA_TEXT)
			continue;
		if (lua_first(lua_use(&x->value)) != NULL)
			e = lua_elem(a, &x->value, "jabber:client");
		if (e == NULL)
			e = mk_elem_new(a, "presence", "jabber:client");
		mk_elem_set(e, "type", "subscribe");
		mk_elem_set(e, "from", x->key.text);
		mk_portable_put(out, e);
	}
}

static void add_contact(struct mk_arena *a, struct mk_elem *query, const char *jid, struct lua *t)
{
	struct mk_elem *item = mk_elem_add(query, "item", NULL);

	mk_elem_set(item, "jid", jid);
	mk_elem_set(item, "name", lua_text(t, "name"));
	mk_elem_set(item, "subscription", lua_text(t, "subscription"));
	mk_elem_set(item, "ask", lua_text(t, "ask"));
	mk_elem_set(item, "approved", lua_scalar(a, lua_get(t, "approved")));
	LUA_EACH(g, lua_get(t, "groups"))
		if (g->key.type == LUA_TEXT) {
			mk_elem_add_text(item, "group", NULL, mk_strz(g->key.text));
			lua_use(&g->value);
		}
}

static void add_roster(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:roster");

	LUA_EACH(x, t) {
		if (x->key.type == LUA_FALSE) {
			add_requests(a, lua_get(lua_use(&x->value), "pending"));
			lua_skip(lua_get(&x->value, "version"));
		} else if (x->key.type == LUA_TEXT && strcmp(x->key.text, "pending") == 0) {
			add_requests(a, lua_use(&x->value));       /* of older versions */
		} else if (x->key.type == LUA_TEXT && x->value.type == LUA_TABLE) {
			add_contact(a, query, x->key.text, lua_use(&x->value));
		}
	}
	put_if_any(query);
}

/* ---- vCards, private data, lists ---------------------------------------------------------------------- */

static void add_vcard(struct mk_arena *a, struct lua *t, void *)
{
	put_if_any(lua_elem(a, t, "vcard-temp"));
}

static void add_private(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:private"), *e;

	LUA_EACH(x, t)
		if ((e = lua_elem(a, &x->value, "jabber:iq:private")) != NULL)
			mk_elem_adopt(query, e);
	put_if_any(query);
}

static void add_blocked(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *list = mk_elem_new(a, "blocklist", "urn:xmpp:blocking");

	LUA_EACH(x, t) {
		if (x->key.type == LUA_TEXT)
			mk_elem_set(mk_elem_add(list, "item", NULL), "jid", x->key.text);
		/* The key false has when the list was made. */
		if (x->key.type == LUA_TEXT || x->key.type == LUA_FALSE)
			lua_skip(&x->value);
	}
	put_if_any(list);
}

static void add_rule(struct mk_arena *a, struct mk_elem *list, struct lua *t)
{
	static const char *const kinds[] = { "message", "iq", "presence-in", "presence-out" };
	struct mk_elem *item = mk_elem_add(list, "item", NULL);

	mk_elem_set(item, "type", lua_text(t, "type"));
	mk_elem_set(item, "value", lua_text(t, "value"));
	mk_elem_set(item, "action", lua_text(t, "action"));
	mk_elem_set(item, "order", lua_scalar(a, lua_get(t, "order")));
	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++)
		if (mk_streq(lua_scalar(a, lua_get(t, kinds[k])), "true"))
			mk_elem_add(item, kinds[k], NULL);
}

/* Of a module that newer versions don't have. */
static void add_privacy(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:privacy");
	const char *default_name = lua_text(t, "default");

	LUA_EACH(x, lua_get(t, "lists")) {
		struct mk_elem *list = mk_elem_add(query, "list", NULL);

		mk_elem_set(list, "name", x->key.text);
		lua_skip(lua_get(lua_use(&x->value), "name"));
		LUA_EACH(rule, lua_get(&x->value, "items"))
			add_rule(a, list, lua_use(&rule->value));
	}
	if (default_name != NULL)
		mk_elem_set(mk_elem_add(query, "default", NULL), "name", default_name);
	put_if_any(query);
}

/* ---- messages ----------------------------------------------------------------------------------------- */

static void open_once(struct mk_arena *a, bool *is_open, const char *name, const char *xmlns)
{
	if (!*is_open)
		mk_portable_open(out, mk_elem_new(a, name, xmlns));
	*is_open = true;
}

static void add_offline(struct mk_arena *a, struct lua *t, void *is_open)
{
	struct mk_elem *e = store_item_elem(a, t, "jabber:client");
	int64_t ms = store_item_ms(t), there;

	lua_skip(t);                   /* its key and the other address         */
	if (e == NULL)
		return;
	if (ms != 0 && mk_delay_find(e, MK_STR_NONE, &there) < 0)
		mk_delay_add(e, MK_STR_NONE, ms);
	open_once(a, is_open, "offline-messages", NS_PIE);
	mk_portable_put(out, e);
}

static void add_archived(struct mk_arena *a, struct lua *t, void *is_open)
{
	/* It has no namespace where it stands as what a client sent. */
	struct mk_elem *message = store_item_elem(a, t, "jabber:client");

	if (message == NULL) {
		lua_skip(t);
		return;
	}
	lua_skip(lua_get(t, "with"));
	open_once(a, is_open, "archive", NS_PIE "#mam");
	put_result(a, lua_text(t, "key"), store_item_ms(t), message);
}

static void add_prefs(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *e = mk_elem_new(a, "prefs", NS_MAM);
	struct mk_elem *always = mk_elem_add(e, "always", NULL), *never = mk_elem_add(e, "never", NULL);

	mk_elem_set(e, "default", "always");
	LUA_EACH(x, t) {
		if (x->key.type == LUA_FALSE)
			mk_elem_set(e, "default", lua_use(&x->value)->type == LUA_TRUE ? "always"
				: x->value.type == LUA_FALSE ? "never" : "roster");
		else if (x->key.type == LUA_TEXT)
			mk_elem_add_text(lua_use(&x->value)->type == LUA_TRUE ? always : never, "jid", NULL,
				mk_strz(x->key.text));
	}
	mk_portable_put(out, e);
}

static bool add_list(const char *store, const char *user, store_fn *fn)
{
	bool is_open = false;

	store_list(store, user, fn, &is_open);
	if (is_open)
		mk_portable_close(out);
	return is_open;
}

/* ---- push devices and last activity ------------------------------------------------------------------- */

struct device { int64_t ms; struct mk_elem *enable; };

static int newest_first(const void *x, const void *y)
{
	const struct device *a = x, *b = y;

	return (a->ms < b->ms) - (a->ms > b->ms);
}

/* The newest first, as an import takes no more than max_devices. */
static void add_devices(struct mk_arena *a, struct lua *t, void *)
{
	struct device *devices;
	size_t n = 1;

	LUA_EACH(x, t)
		n++;
	devices = mk_arena_alloc(a, n * sizeof *devices);
	n = 0;
	LUA_EACH(x, t) {
		const char *jid = lua_text(&x->value, "jid");
		struct lua *options = lua_get(&x->value, "options");
		struct mk_elem *form = lua_first(options) != NULL ? lua_elem(a, options, MK_NS_FORM) : NULL;

		if (jid == NULL)
			continue;
		devices[n].ms = lua_time_ms(lua_use(&x->value), "timestamp");
		devices[n].enable = push_device(a, jid, lua_text(&x->value, "node"), NULL);
		if (form != NULL)
			mk_elem_adopt(devices[n].enable, form);
		n++;
	}
	qsort(devices, n, sizeof *devices, newest_first);
	for (size_t k = 0; k < n; k++)
		mk_portable_put(out, devices[k].enable);
}

static void note_time(int64_t *latest, const struct lua *t)
{
	int64_t ms = lua_time_ms(t, "timestamp");

	if (ms > *latest)
		*latest = ms;
}

/* A store has one time, or one for each kind of event. */
static void note_activity(struct mk_arena *, struct lua *t, void *latest)
{
	note_time(latest, t);
	note_time(latest, lua_get(t, "login"));
	note_time(latest, lua_get(t, "logout"));
}

/* Prosody's own module "lastactivity" stores nothing. */
static void add_last_activity(struct mk_arena *a, const char *user)
{
	static const char *const stores[] = { "account_activity", "lastlog2", "lastlog" };
	int64_t latest = 0;
	struct mk_elem *e;

	for (size_t k = 0; k < sizeof stores / sizeof *stores; k++)
		store_table(stores[k], user, note_activity, &latest);
	if (latest != 0 && (e = last_activity(a, latest / 1000, MK_STR_NONE)) != NULL)
		mk_portable_put(out, e);
}

/* ---- accounts ----------------------------------------------------------------------------------------- */

static struct mk_elem *user_tag(struct mk_arena *a, const char *user)
{
	struct mk_elem *tag = mk_elem_new(a, "user", NS_PIE);

	mk_elem_set(tag, "name", user);
	return tag;
}

static void add_user(struct mk_arena *a, const char *user)
{
	struct mk_elem *tag = user_tag(a, user);

	/* Who logs in elsewhere has no password here. */
	if (store_table("accounts", user, add_account, tag) == 0)
		out_user(tag);
	store_table("roster", user, add_roster, NULL);
	store_table("vcard", user, add_vcard, NULL);
	store_table("private", user, add_private, NULL);
	if (store_table("blocklist", user, add_blocked, NULL) == 0)
		store_table("privacy", user, add_privacy, NULL);
	add_list("offline", user, add_offline);
	/* Older versions call the archive so. */
	if (store_table("archive_prefs", user, add_prefs, NULL) == 0)
		store_table("archive2_prefs", user, add_prefs, NULL);
	if (!add_list("archive", user, add_archived))
		add_list("archive2", user, add_archived);
	prosody_personal_nodes(user);
	store_table("cloud_notify", user, add_devices, NULL);
	add_last_activity(a, user);
	prosody_uploads(a, user, domain);
	out_user_end();
}

/* The names of deleted accounts, which nobody could register again. That stays so. */
static void add_tombstones(struct mk_arena *a, struct lua *t, void *store)
{
	LUA_EACH(x, t) {
		if (x->key.type != LUA_TEXT || store_has_user(store, x->key.text))
			continue;
		lua_use(&x->value);
		out_user(user_tag(a, x->key.text));
		put_suspension(a, "deleted on Prosody; the name stays reserved");
		out_user_end();
	}
}

bool prosody_accounts(const char *name)
{
	static char accounts[] = "accounts", roster[] = "roster";
	char *store = store_has_user(accounts, NULL) ? accounts : roster;

	if (!store_has_user(store, NULL))
		return false;
	domain = name;
	out_host(domain);
	store_table("tombstones", NULL, add_tombstones, store);
	groups_from_prosody(domain);
	store_each_user(store, add_user);
	return true;
}
