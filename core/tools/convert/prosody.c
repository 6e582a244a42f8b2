/*
 * convert/prosody.c - Prosody's data folder (storage "internal"), without Prosody
 *
 * DOMAIN/STORE/USER.dat holds a table, and USER.list a sequence of them; letters that a file name may not
 * have are written as %xx. Lists are read item by item.
 */
#include "tools/convert/convert.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "base/ban.h"

#define NS_MAM     "urn:xmpp:mam:2"
#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"

static const char *folder;             /* of a domain                           */
static const char *user;               /* as files name it                      */

/* ---- names ------------------------------------------------------------------------------------- */

static char *decoded(struct mk_arena *a, const char *name, size_t n)
{
	char *s = mk_arena_strndup(a, name, n), *to = s;
	unsigned c;

	for (const char *p = s; *p != '\0'; p++, to++) {
		*to = *p;
		if (*p == '%' && isxdigit((unsigned char)p[1]) && isxdigit((unsigned char)p[2]) &&
		    sscanf(p + 1, "%2x", &c) == 1) {
			*to = (char)c;
			p += 2;
		}
	}
	*to = '\0';
	return s;
}

/* Of a store, whose names keep their underscores. */
static const char *encoded(struct mk_arena *a, const char *name)
{
	const char *s = "";

	for (; *name != '\0'; name++)
		s = mk_arena_printf(a, isalnum((unsigned char)*name) || *name == '_' ? "%s%c" : "%s%%%02x", s,
			(unsigned char)*name);
	return s;
}

/* ---- files ---------------------------------------------------------------------------------------- */

/* How many files of a store of this domain were read. The others are told as left out. */
struct store { struct mk_map_item item; unsigned long read; char name[]; };
static struct mk_map stores;

static void note_read(const char *name)
{
	struct store *s = (struct store *)mk_map_get(&stores, mk_strz(name));

	if (s == NULL) {
		s = mk_alloc(sizeof *s + strlen(name) + 1);
		memcpy(s->name, name, strlen(name));
		mk_map_add(&stores, &s->item, mk_strz(s->name));
	}
	s->read++;
}

/* A file that ends in .lidx is the index of a list. */
static int is_data(const struct dirent *d)
{
	const char *ending = strrchr(d->d_name, '.');

	return d->d_name[0] != '.' && !mk_streq(ending, ".lidx");
}

/* A store of the domain itself is one file. */
static unsigned long count_files(const char *path)
{
	DIR *dir = opendir(path);
	unsigned long n = dir == NULL;

	for (const struct dirent *d; dir != NULL && (d = readdir(dir)) != NULL; )
		n += (unsigned long)is_data(d);
	if (dir != NULL)
		closedir(dir);
	return n;
}

static void tell_unread(struct mk_arena *a)
{
	struct dirent **found;
	int n = scandir(folder, &found, is_data, alphasort);

	if (n < 0 && errno != ENOTDIR)
		out_left("folders that can't be read");
	for (int k = 0; k < n; k++) {
		const char *name = found[k]->d_name;
		struct store *s = (struct store *)mk_map_get(&stores, mk_strz(name));
		unsigned long all = count_files(mk_arena_printf(a, "%s/%s", folder, name));
		unsigned long read = s != NULL ? s->read : 0;

		/* Each node is a store. */
		name = strncmp(name, "pep_", 4) == 0 ? "pep_*" : strncmp(name, "pubsub_", 7) == 0 ? "pubsub_*"
			: mk_arena_strndup(a, name, strcspn(name, "."));
		out_left_many(all > read ? all - read : 0, mk_arena_printf(a, "files of the store %s", name));
		free(found[k]);
	}
	if (n >= 0)
		free(found);
	for (struct mk_map_node *s = mk_map_next(&stores, NULL), *next; s != NULL; s = next) {
		next = mk_map_next(&stores, s);
		mk_free(s);
	}
	mk_map_fini(&stores);
	stores = (struct mk_map){ 0 };
}

/* Calls fn for each value of the user's file in a store; how many. */
static unsigned each_value(const char *store, const char *ending,
	void (*fn)(struct mk_arena *a, const struct lua *v, void *arg), void *arg)
{
	struct mk_buf path = { 0 };
	struct stat st;
	unsigned n = 0;
	int r = 0;

	mk_buf_printf(&path, "%s/%s/%s.%s", folder, store, user, ending);
	int fd = open(mk_buf_z(&path), O_RDONLY | O_CLOEXEC);
	if (fd >= 0)
		note_read(store);
	if (fd >= 0 && fstat(fd, &st) == 0 && st.st_size > 0) {
		char *all = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
		const char *p = all, *end = all + st.st_size;
		while (all != MAP_FAILED) {
			struct mk_arena *a = mk_arena_new();
			struct lua v;
			r = lua_next(a, &p, end, &v);
			if (r > 0 && v.type == LUA_TABLE) {
				fn(a, &v, arg);
				n++;
			}
			mk_arena_free(&a);
			if (r <= 0)
				break;
		}
		if (all == MAP_FAILED || r < 0)
			fprintf(stderr, "%s is damaged: what is behind the damage is left out\n",
				mk_buf_z(&path));
		if (all != MAP_FAILED)
			munmap(all, (size_t)st.st_size);
	}
	if (fd >= 0)
		close(fd);
	mk_buf_free(&path);
	return n;
}

/* ---- elements ---------------------------------------------------------------------------------------- */

/* As util.stanza keeps it: name, attr, and children as numbered values. NULL: it is no element. */
static struct mk_elem *elem_of(struct mk_arena *a, const struct lua *t, struct mk_elem *parent,
	const char *xmlns)
{
	const char *name = lua_text(t, "name"), *own;
	const struct lua *attr = lua_get(t, "attr");
	struct mk_elem *e;

	if (!name_ok(name))
		return NULL;
	own = lua_text(attr, "xmlns");
	e = parent != NULL ? mk_elem_add(parent, name, own)
		: mk_elem_new(a, name, own != NULL ? own : xmlns);
	for (const struct lua_entry *x = attr != NULL ? attr->first : NULL; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT && x->value.type == LUA_TEXT &&
		    strcmp(x->key.text, "xmlns") != 0 &&
		    (name_ok(x->key.text) || strcmp(x->key.text, "xml:lang") == 0))
			mk_elem_set(e, x->key.text, x->value.text);
		else if (x->key.type == LUA_TEXT && strchr(x->key.text, '\1') != NULL)
			out_left("attributes with a namespace");
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next) {
		if (x->key.type != LUA_NUMBER)
			continue;
		if (x->value.type == LUA_TABLE)
			elem_of(a, &x->value, e, NULL);
		else if (x->value.type == LUA_TEXT)
			mk_elem_text_add(e, (struct mk_str){ x->value.text, x->value.n });
	}
	return e;
}

/* An entry of a list, without the times that the store has put on it. */
static struct mk_elem *entry_of(struct mk_arena *a, const struct lua *t, const char *xmlns)
{
	struct mk_elem *e = elem_of(a, t, NULL, xmlns);

	if (e == NULL) {
		out_left("stored elements that are no XML");
		return NULL;
	}
	mk_elem_set(e, "stamp", NULL);
	mk_elem_set(e, "stamp_legacy", NULL);
	return e;
}

static int64_t when_of(const struct lua *t)
{
	const struct lua *when = lua_get(t, "when");
	const char *stamp = lua_text(lua_get(t, "attr"), "stamp");
	int64_t ms = 0;

	if (when != NULL && when->type == LUA_NUMBER && when->number > 0 && when->number < 1e11)
		return (int64_t)(when->number * 1000);
	return stamp != NULL && mk_time_parse(mk_strz(stamp), &ms) == 0 ? ms : 0;
}

/* ---- passwords ---------------------------------------------------------------------------------------- */

/* Hexadecimal digits as base64. */
static const char *base64_of(struct mk_arena *a, const char *hex)
{
	size_t n = hex != NULL ? strlen(hex) / 2 : 0;
	unsigned char *bytes = mk_arena_alloc(a, n + 1);
	char *text = mk_arena_alloc(a, 4 * ((n + 2) / 3) + 1);
	unsigned c;

	for (size_t k = 0; k < n && sscanf(hex + 2 * k, "%2x", &c) == 1; k++)
		bytes[k] = (unsigned char)c;
	mk_base64_encode(text, bytes, n);
	return text;
}

static void add_account(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *tag = arg, *e = mk_elem_new(a, "scram-credentials", NS_SCRAM);
	const char *password = lua_text(t, "password"), *stored = lua_text(t, "stored_key");
	const struct lua *rounds = lua_get(t, "iteration_count"), *salt = lua_get(t, "salt");
	const struct lua *disabled = lua_get(t, "disabled");

	if (password != NULL)
		set_password(tag, password);
	out_user(tag);
	if (disabled != NULL && disabled->type != LUA_FALSE && disabled->type != LUA_NIL)
		put_suspension(a, lua_text(lua_get(t, "disabled_meta"), "reason"));
	if (password != NULL || stored == NULL || salt == NULL || salt->type != LUA_TEXT || rounds == NULL)
		return;
	/* The hash is a setting of Prosody's, which the length tells as well. */
	mk_elem_setf(e, "mechanism", "SCRAM-SHA-%s", strlen(stored) == 40 ? "1" : "256");
	mk_elem_add_text(e, "iter-count", NULL, mk_strz(mk_arena_printf(a, "%.0f", rounds->number)));
	char *text = mk_arena_alloc(a, 4 * ((salt->n + 2) / 3) + 1);
	mk_base64_encode(text, salt->text, salt->n);
	mk_elem_add_text(e, "salt", NULL, mk_strz(text));
	mk_elem_add_text(e, "server-key", NULL, mk_strz(base64_of(a, lua_text(t, "server_key"))));
	mk_elem_add_text(e, "stored-key", NULL, mk_strz(base64_of(a, stored)));
	mk_portable_put(out, e);
}

/* ---- contacts
 * ------------------------------------------------------------------------------------------- */

static void add_requests(struct mk_arena *a, const struct lua *pending)
{
	for (const struct lua_entry *x = pending != NULL ? pending->first : NULL; x != NULL; x = x->next) {
		struct mk_elem *e = x->value.type == LUA_TABLE
			? elem_of(a, &x->value, NULL, "jabber:client") : NULL;
		if (x->key.type != LUA_TEXT)
			continue;
		if (e == NULL)
			e = mk_elem_new(a, "presence", "jabber:client");
		mk_elem_set(e, "type", "subscribe");
		mk_elem_set(e, "from", x->key.text);
		mk_portable_put(out, e);
	}
}

static void add_roster(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:roster");

	(void)arg;
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next) {
		const struct lua *groups = lua_get(&x->value, "groups");
		if (x->key.type == LUA_FALSE)
			add_requests(a, lua_get(&x->value, "pending"));
		/* Of older versions. */
		if (x->key.type == LUA_TEXT && strcmp(x->key.text, "pending") == 0) {
			add_requests(a, &x->value);
			continue;
		}
		if (x->key.type != LUA_TEXT || x->value.type != LUA_TABLE)
			continue;
		struct mk_elem *item = mk_elem_add(query, "item", NULL);
		mk_elem_set(item, "jid", x->key.text);
		mk_elem_set(item, "name", lua_text(&x->value, "name"));
		mk_elem_set(item, "subscription", lua_text(&x->value, "subscription"));
		mk_elem_set(item, "ask", lua_text(&x->value, "ask"));
		for (const struct lua_entry *g = groups != NULL ? groups->first
			: NULL; g != NULL; g = g->next)
			if (g->key.type == LUA_TEXT)
				mk_elem_add_text(item, "group", NULL, mk_strz(g->key.text));
	}
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
}

/* ---- vCards, private data, lists
 * ------------------------------------------------------------------------- */

static void add_vcard(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *e = elem_of(a, t, NULL, "vcard-temp");

	(void)arg;
	if (e != NULL)
		mk_portable_put(out, e);
}

static void add_private(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:private");

	(void)arg;
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next)
		if (x->value.type == LUA_TABLE)
			elem_of(a, &x->value, query, NULL);
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
}

static void add_blocked(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *list = mk_elem_new(a, "blocklist", "urn:xmpp:blocking");

	(void)arg;
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT)
			mk_elem_set(mk_elem_add(list, "item", NULL), "jid", x->key.text);
	if (mk_elem_first(list) != NULL)
		mk_portable_put(out, list);
}

/* Of a module that newer versions don't have. */
static void add_privacy(struct mk_arena *a, const struct lua *t, void *arg)
{
	static const char *const kinds[] = { "message", "iq", "presence-in", "presence-out" };
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:privacy");
	const struct lua *lists = lua_get(t, "lists"), *items;
	const char *dflt = lua_text(t, "default");

	(void)arg;
	for (const struct lua_entry *x = lists != NULL ? lists->first : NULL; x != NULL; x = x->next) {
		struct mk_elem *list = mk_elem_add(query, "list", NULL);
		mk_elem_set(list, "name", x->key.text);
		items = lua_get(&x->value, "items");
		for (const struct lua_entry *y = items != NULL ? items->first
			: NULL; y != NULL; y = y->next) {
			struct mk_elem *item = mk_elem_add(list, "item", NULL);
			const struct lua *order = lua_get(&y->value, "order");
			mk_elem_set(item, "type", lua_text(&y->value, "type"));
			mk_elem_set(item, "value", lua_text(&y->value, "value"));
			mk_elem_set(item, "action", lua_text(&y->value, "action"));
			if (order != NULL && order->type == LUA_NUMBER)
				mk_elem_set_int(item, "order", (int64_t)order->number);
			else
				mk_elem_set(item, "order", lua_text(&y->value, "order"));
			for (int k = 0; k < 4; k++) {
				const struct lua *is = lua_get(&y->value, kinds[k]);
				if (is != NULL && is->type == LUA_TRUE)
					mk_elem_add(item, kinds[k], NULL);
			}
		}
	}
	if (dflt != NULL)
		mk_elem_set(mk_elem_add(query, "default", NULL), "name", dflt);
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
}

/* ---- messages
 * ---------------------------------------------------------------------------------------------- */

static void open_once(struct mk_arena *a, bool *is_open, const char *name, const char *xmlns)
{
	if (!*is_open)
		mk_portable_open(out, mk_elem_new(a, name, xmlns));
	*is_open = true;
}

static void add_offline(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *e = entry_of(a, t, "jabber:client");
	int64_t there;

	if (e == NULL)
		return;
	if (when_of(t) != 0 && mk_delay_find(e, MK_STR_NONE, &there) < 0)
		mk_delay_add(e, MK_STR_NONE, when_of(t));
	open_once(a, arg, "offline-messages", NS_PIE);
	mk_portable_put(out, e);
}

static void add_archived(struct mk_arena *a, const struct lua *t, void *arg)
{
	/* It has no namespace where it stands as what a client sent. */
	struct mk_elem *message = entry_of(a, t, "jabber:client");

	if (message == NULL)
		return;
	open_once(a, arg, "archive", NS_PIE "#mam");
	put_result(a, lua_text(t, "key"), when_of(t), message);
}

static void add_prefs(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *e = mk_elem_new(a, "prefs", NS_MAM);
	struct mk_elem *always = mk_elem_add(e, "always", NULL), *never = mk_elem_add(e, "never", NULL);

	(void)arg;
	mk_elem_set(e, "default", "always");
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next) {
		if (x->key.type == LUA_FALSE)
			mk_elem_set(e, "default", x->value.type == LUA_TRUE ? "always"
				: x->value.type == LUA_FALSE ? "never" : "roster");
		else if (x->key.type == LUA_TEXT)
			mk_elem_add_text(x->value.type == LUA_TRUE ? always : never, "jid", NULL,
				mk_strz(x->key.text));
	}
	mk_portable_put(out, e);
}

static void add_list(const char *store, void (*fn)(struct mk_arena *a, const struct lua *v, void *arg))
{
	bool is_open = false;

	each_value(store, "list", fn, &is_open);
	if (is_open)
		mk_portable_close(out);
}

/* ---- personal nodes
 * ------------------------------------------------------------------------------------------ */

static void add_option(struct mk_elem *form, const char *var, const struct lua *v)
{
	char number[32];

	if (v->type != LUA_TEXT && v->type != LUA_NUMBER && v->type != LUA_TRUE && v->type != LUA_FALSE)
		return;
	snprintf(number, sizeof number, "%.0f", v->number);
	mk_form_add_field(form, var, NULL, NULL, v->type == LUA_TEXT ? v->text
		: v->type == LUA_NUMBER ? number : v->type == LUA_TRUE ? "1" : "0");
}

/* What Prosody calls the options of a node, and XEP-0060. */
static const char *const options[][2] = {
	{ "title", "title" }, { "description", "description" }, { "payload_type", "type" },
	{ "max_items", "max_items" }, { "persist_items", "persist_items" },
	{ "access_model", "access_model" }, { "publish_model", "publish_model" },
	{ "send_last_published_item", "send_last_published_item" },
	{ "notify_items", "deliver_notifications" }, { "include_payload", "deliver_payloads" },
	{ "notification_type", "notification_type" }, { "notify_delete", "notify_delete" },
	{ "notify_retract", "notify_retract" },
};

static void add_config(struct mk_arena *a, const char *node, const struct lua *t)
{
	struct mk_elem *e = mk_elem_new(a, "configure", NS_PUBSUB "#owner");
	struct mk_elem *form = mk_form_add(e, "form", NS_PUBSUB "#node_config");
	const struct lua *config = lua_get(t, "config"), *people = lua_get(t, "affiliations"), *v;

	mk_elem_set(e, "node", node);
	for (size_t k = 0; k < sizeof options / sizeof *options; k++)
		if ((v = lua_get(config, options[k][0])) != NULL)
			add_option(form, mk_arena_printf(a, "pubsub#%s", options[k][1]), v);
	mk_portable_put(out, e);
	for (const struct lua_entry *x = people != NULL ? people->first : NULL; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT && x->value.type == LUA_TEXT)
			put_affiliation(node, x->key.text, x->value.text);
	people = lua_get(t, "subscribers");
	for (const struct lua_entry *x = people != NULL ? people->first : NULL; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT)
			put_subscription(node, x->key.text, "subscribed", NULL);
}

static void add_item(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *item = mk_elem_new(a, "item", NS_PUBSUB), *payload = entry_of(a, t, "");

	(void)arg;
	mk_elem_set(item, "id", lua_text(t, "key"));
	mk_elem_set(item, "publisher", lua_text(t, "with"));
	if (payload != NULL)
		mk_elem_adopt(item, payload);
	mk_portable_put(out, item);
}

static void add_nodes(struct mk_arena *a, const struct lua *t, void *arg)
{
	(void)arg;
	if (t->first == NULL)
		return;
	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB "#owner"));
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT)
			add_config(a, x->key.text, &x->value);
	mk_portable_close(out);
	mk_portable_open(out, mk_elem_new(a, "pubsub", NS_PUBSUB));
	for (const struct lua_entry *x = t->first; x != NULL; x = x->next) {
		if (x->key.type != LUA_TEXT)
			continue;
		struct mk_elem *items = mk_elem_new(a, "items", NS_PUBSUB);
		mk_elem_set(items, "node", x->key.text);
		mk_portable_open(out, items);
		each_value(encoded(a, mk_arena_printf(a, "pep_%s", x->key.text)), "list", add_item, NULL);
		mk_portable_close(out);
	}
	mk_portable_close(out);
}

/* ---- rooms
 * ------------------------------------------------------------------------------------------------ */

static const char *text_of(struct mk_arena *a, const struct lua *v)
{
	return v->type == LUA_TEXT ? v->text : v->type == LUA_NUMBER ? mk_arena_printf(a, "%.0f", v->number)
		: v->type == LUA_TRUE ? "true" : "false";
}

static void add_person(const struct lua *table, const char *jid, const char *affiliation)
{
	const struct lua *data = lua_get(lua_get(table, "_affiliation_data"), jid);

	room_person(jid, affiliation, lua_text(data, "reserved_nickname"), NULL);
}

static void add_said(struct mk_arena *a, const struct lua *t, void *arg)
{
	struct mk_elem *e = entry_of(a, t, "jabber:client");

	(void)arg;
	/* It may have presences, too. */
	if (e != NULL && mk_streq(mk_elem_name(e), "message"))
		room_said(lua_text(t, "key"), when_of(t), NULL, NULL, e);
}

static void add_room(struct mk_arena *a, const struct lua *t, void *arg)
{
	const struct lua *data = lua_get(t, "_data"), *older = lua_get(t, "_affiliations");
	const struct lua *persistent = lua_get(data, "persistent"), *time = lua_get(data, "subject_time");
	const struct lua *destroyed = lua_get(data, "destroyed");
	const char *jid = lua_text(t, "_jid") != NULL ? lua_text(t, "_jid") : lua_text(t, "jid"), *from;

	(void)arg;
	if (destroyed != NULL && destroyed->type == LUA_TRUE) {
		out_left("rooms that were destroyed");
		return;
	}
	if (jid == NULL || persistent == NULL || persistent->type != LUA_TRUE) {
		out_left("rooms that end with their last occupant");
		return;
	}
	room_begin(jid);
	for (const struct lua_entry *x = data->first; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT && x->value.type != LUA_TABLE)
			room_option(x->key.text, text_of(a, &x->value));
		else if (x->key.type == LUA_TEXT)
			for (const struct lua_entry *y = x->value.first; y != NULL; y = y->next)
				if (y->key.type == LUA_TEXT && y->value.type == LUA_TRUE)
					room_option(x->key.text, y->key.text);
	for (const struct lua_entry *x = older != NULL ? older->first : t->first; x != NULL; x = x->next)
		if (x->key.type == LUA_TEXT && x->key.text[0] != '_' && x->value.type == LUA_TEXT &&
		    strcmp(x->key.text, "jid") != 0)
			add_person(t, x->key.text, x->value.text);
	from = lua_text(data, "subject_from");
	from = from != NULL ? strchr(from, '/') : NULL;
	room_subject(lua_text(data, "subject"), from != NULL ? from + 1 : NULL,
		time != NULL && time->type == LUA_NUMBER ? (int64_t)(time->number * 1000) : 0);
	each_value("muc_log", "list", add_said, NULL);
	room_end();
}

static void add_rooms(struct mk_arena *a, const char *name)
{
	(void)a;
	user = name;
	each_value("config", "dat", add_room, NULL);
}

/* ---- accounts and domains
 * --------------------------------------------------------------------------------------- */

static void add_user(struct mk_arena *a, const char *name)
{
	struct mk_elem *tag = mk_elem_new(a, "user", NS_PIE);

	mk_elem_set(tag, "name", decoded(a, name, strlen(name)));
	user = name;
	/* Who logs in elsewhere has no password here. */
	if (each_value("accounts", "dat", add_account, tag) == 0)
		out_user(tag);
	each_value("roster", "dat", add_roster, NULL);
	each_value("vcard", "dat", add_vcard, NULL);
	each_value("private", "dat", add_private, NULL);
	if (each_value("blocklist", "dat", add_blocked, NULL) == 0)
		each_value("privacy", "dat", add_privacy, NULL);
	add_list("offline", add_offline);
	each_value("archive_prefs", "dat", add_prefs, NULL);
	add_list("archive", add_archived);
	each_value("pep", "dat", add_nodes, NULL);
	out_user_end();
}

static int is_table(const struct dirent *d)
{
	size_t n = strlen(d->d_name);

	return n > 4 && strcmp(d->d_name + n - 4, ".dat") == 0;
}

/* Calls fn, which may be NULL, for each user of a store; how many. -1: there is no such store. */
static int each_user(const char *store, void (*fn)(struct mk_arena *a, const char *name))
{
	struct mk_buf path = { 0 };
	struct dirent **found;

	mk_buf_printf(&path, "%s/%s", folder, store);
	int n = scandir(mk_buf_z(&path), &found, is_table, alphasort);
	for (int k = 0; k < n; k++) {
		struct mk_arena *a = mk_arena_new();
		if (fn != NULL)
			fn(a, mk_arena_strndup(a, found[k]->d_name, strlen(found[k]->d_name) - 4));
		mk_arena_free(&a);
		free(found[k]);
	}
	if (n >= 0)
		free(found);
	mk_buf_free(&path);
	return n;
}

static int is_domain(const struct dirent *d) { return d->d_name[0] != '.'; }

bool convert_prosody(const char *data)
{
	struct dirent **found;
	int n = scandir(data, &found, is_domain, alphasort);
	bool any = false;

	for (int k = 0; k < n; k++) {
		struct mk_arena *a = mk_arena_new();
		const char *store = "accounts";
		folder = mk_arena_printf(a, "%s/%s", data, found[k]->d_name);
		if (each_user(store, NULL) < 0)
			store = "roster";
		bool is_global = found[k]->d_name[0] == '_';
		bool has_users = !is_global && each_user(store, NULL) > 0;
		bool has_rooms = !is_global && each_user("config", NULL) > 0;
		any = any || has_users || has_rooms;
		if (has_users || has_rooms)
			out_host(decoded(a, found[k]->d_name, strlen(found[k]->d_name)));
		if (has_users)
			each_user(store, add_user);
		if (has_rooms)
			each_user("config", add_rooms);
		tell_unread(a);
		if (strcmp(found[k]->d_name, "prosody.sqlite") == 0)
			out_left("databases prosody.sqlite");
		mk_arena_free(&a);
		free(found[k]);
	}
	if (n >= 0)
		free(found);
	return any;
}
