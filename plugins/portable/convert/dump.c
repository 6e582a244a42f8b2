/*
 * convert/dump.c - all tables of Mnesia as text, from `ejabberdctl dump` or `mongooseimctl mnesia dump`
 *
 * The first term names the fields of each table, and the records follow. Each becomes a row for sorted.c.
 * Where the two servers differ, the form of a value tells whose it is.
 */
#include "convert.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "groups.h"
#include "base/ban.h"

static struct mk_arena *forever;
static const struct term *defs;        /* {Table, [{attributes, [...]}]}        */
static int64_t last_archived, last_seen;       /* seconds since 1970    */

/* The value that a record of this table has under a name. */
static const struct term *field(const struct term *record, const char *name)
{
	const struct term *a = term_at(term_get(term_get(defs, record->first->text), "attributes"), 0);
	unsigned k = 1;

	for (; a != NULL && strcmp(a->text, name) != 0; a = a->next)
		k++;
	return a != NULL ? term_at(record, k) : NULL;
}

/* ---- rows -------------------------------------------------------------------------------------- */

/* A row of the account or room {Name, Domain, ...}. */
#define row(table, whose, ...) sorted_row(table, owner_of_term(a, whose), __VA_ARGS__)

static struct mk_elem *elem_of(struct mk_arena *a, const struct term *t, const char *xmlns)
{
	struct mk_elem *e = term_elem(a, t, xmlns);

	if (e == NULL)
		out_left("stored elements that are no XML");
	return e;
}

static const char *xml_of(struct mk_arena *a, const struct term *t, const char *xmlns)
{
	struct mk_elem *e = elem_of(a, t, xmlns);

	return e != NULL ? record_xml(a, e) : NULL;
}

/* {MegaSeconds, Seconds, MicroSeconds}, or MongooseIM's microseconds; 0 for anything else. */
static int64_t usec_of(const struct term *t)
{
	uint64_t usec = 0;

	if (t != NULL && t->type == TERM_NUMBER)
		return t->number;
	for (unsigned k = 0; t != NULL && t->type == TERM_TUPLE && t->n == 3 && k < 3; k++)
		usec = usec * 1000000 + (uint64_t)term_at(t, k)->number;
	return (int64_t)usec;
}

static const char *time_of(struct mk_arena *a, const struct term *t)
{
	return sorted_number(a, usec_of(t));
}

static const char *source(struct mk_arena *a, const struct term *t)
{
	return t != NULL ? mk_arena_strndup(a, t->source.p, t->source.n) : "";
}

/* ---- records ------------------------------------------------------------------------------------- */

/* MongooseIM's #{iteration_count => N, sha => #{salt => ...}, ...}, as the text that its SQL table has. */
static const char *scram_text(struct mk_arena *a, const struct term *map)
{
	static const char *const hashes[][2] = { { "sha", "===SHA1===" }, { "sha224", "==SHA224==" },
		{ "sha256", "==SHA256==" }, { "sha384", "==SHA384==" }, { "sha512", "==SHA512==" } };
	const char *text = mk_arena_printf(a, "==MULTI_SCRAM==,%s",
		term_text(a, term_get(map, "iteration_count")));

	for (size_t k = 0; k < sizeof hashes / sizeof *hashes; k++) {
		const struct term *keys = term_get(map, hashes[k][0]);

		if (keys != NULL)
			text = mk_arena_printf(a, "%s,%s%s|%s|%s", text, hashes[k][1],
				term_text(a, term_get(keys, "salt")),
				term_text(a, term_get(keys, "stored_key")),
				term_text(a, term_get(keys, "server_key")));
	}
	return text;
}

/* A password; a map; or {scram, StoredKey, ServerKey, Salt, Hash, Iterations}, maybe without the hash. */
static void add_passwd(struct mk_arena *a, const struct term *t)
{
	const struct term *us = field(t, "us"), *password = field(t, "password");

	if (password != NULL && password->type == TERM_TUPLE)
		row(&tables.users, us, "", term_text(a, term_at(password, 1)),
			term_text(a, term_at(password, 2)), term_text(a, term_at(password, 3)),
			term_text(a, term_at(password, (unsigned)password->n - 1)));
	else if (password != NULL && password->type == TERM_LIST)
		row(&tables.users, us, "", "", scram_text(a, password));
	else
		row(&tables.users, us, "", term_text(a, password));
}

static void add_roster(struct mk_arena *a, const struct term *t)
{
	record_roster(a, owner_of_term(a, field(t, "us")), t);
}

static void add_vcard(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "vcard"), "vcard-temp");

	if (xml != NULL)
		row(&tables.vcards, field(t, "us"), "", xml);
}

static void add_private(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "xml"), "");

	if (xml != NULL)
		row(&tables.private_data, field(t, "usns"), "", xml);
}

static void add_lists(struct mk_arena *a, const struct term *t)
{
	const struct term *dflt = field(t, "default");

	for (const struct term *l = term_at(field(t, "lists"), 0); l != NULL; l = l->next)
		record_privacy_list(a, owner_of_term(a, field(t, "us")), term_text(a, term_at(l, 0)),
			term_at(l, 1), dflt != NULL && dflt->type == TERM_TEXT ? dflt->text : "");
}

static void add_waiting(struct mk_arena *a, const struct term *t)
{
	record_offline(a, owner_of_term(a, field(t, "us")), elem_of(a, field(t, "packet"), "jabber:client"),
		term_jid(a, field(t, "from")), usec_of(field(t, "timestamp")), usec_of(field(t, "expire")));
}

static void add_archived(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "packet"), "jabber:client");
	const char *when = time_of(a, field(t, "timestamp"));
	bool is_room = strcmp(term_text(a, field(t, "type")), "groupchat") == 0;

	if (usec_of(field(t, "timestamp")) / 1000000 > last_archived)
		last_archived = usec_of(field(t, "timestamp")) / 1000000;
	if (xml != NULL && is_room)
		row(&tables.said, field(t, "us"), when, when, xml, term_text(a, field(t, "nick")),
			term_jid(a, field(t, "peer")));
	else if (xml != NULL)
		row(&tables.archive, field(t, "us"), when, when, xml);
}

static void add_prefs(struct mk_arena *a, const struct term *t)
{
	row(&tables.prefs, field(t, "us"), "", "", term_text(a, field(t, "default")),
		source(a, field(t, "always")), source(a, field(t, "never")));
}

static void add_room(struct mk_arena *a, const struct term *t)
{
	row(&tables.rooms, field(t, "name_host"), "", source(a, field(t, "opts")));
}

static void add_last(struct mk_arena *a, const struct term *t)
{
	const struct term *when = field(t, "timestamp");

	if (when != NULL && when->number > last_seen)
		last_seen = when->number;
	record_last(a, owner_of_term(a, field(t, "us")), when != NULL ? when->number : 0,
		mk_strz(term_text(a, field(t, "status"))));
}

/* The newest first, as an import takes no more than max_devices. */
static void add_push_session(struct mk_arena *a, const struct term *t)
{
	const struct term *form = field(t, "xml");
	const char *xml = form != NULL && form->type == TERM_TUPLE ? xml_of(a, form, MK_NS_FORM) : "";
	int64_t usec = usec_of(field(t, "timestamp"));

	if (xml != NULL)
		row(&tables.push_devices, field(t, "us"), sorted_number(a, usec > 0 ? INT64_MAX - usec : 0),
			term_jid(a, field(t, "service")), term_text(a, field(t, "node")), xml);
}

/* us_host: {{User, Domain}, Service} */
static void add_nickname(struct mk_arena *a, const struct term *t)
{
	const struct term *key = field(t, "us_host");
	const struct owner service = { .name = "", .host = term_text(a, term_at(key, 1)) };

	sorted_row(&tables.nicknames, service, "", term_jid(a, term_at(key, 0)),
		term_text(a, field(t, "nick")));
}

static void add_group(struct mk_arena *a, const struct term *t)
{
	const struct owner group = owner_of_term(a, field(t, "group_host"));

	groups_from_ejabberd(group.host, group.name, field(t, "opts"));
}

static void add_group_member(struct mk_arena *a, const struct term *t)
{
	const struct owner group = owner_of_term(a, field(t, "group_host"));

	groups_add_member(group.host, group.name, term_jid(a, field(t, "us")));
}

/* ---- records that only MongooseIM has ------------------------------------------------------------- */

/* A user of the owner's domain; {Domain, User}; or {Domain, User, Resource}. */
static const char *rule_jid(struct mk_arena *a, const struct term *rule, struct owner o)
{
	bool is_tuple = rule->type == TERM_TUPLE;
	const char *host = is_tuple ? term_text(a, term_at(rule, 0)) : o.host;
	const char *name = term_text(a, is_tuple ? term_at(rule, 1) : rule);
	const char *resource = term_text(a, term_at(rule, 2));

	return mk_arena_printf(a, "%s%s%s%s%s", name, *name != '\0' ? "@" : "", host,
		*resource != '\0' ? "/" : "", resource);
}

static void add_mam_prefs(struct mk_arena *a, const struct term *t)
{
	const struct term *key = field(t, "host_user");
	const struct owner o = { .host = term_text(a, term_at(key, 0)),
		.name = term_text(a, term_at(key, 1)) };

	sorted_row(&tables.prefs, o, "", "", term_text(a, field(t, "default_mode")));
	for (const struct term *r = term_at(field(t, "always_rules"), 0); r != NULL; r = r->next)
		sorted_row(&tables.prefs, o, "", rule_jid(a, r, o), "A");
	for (const struct term *r = term_at(field(t, "never_rules"), 0); r != NULL; r = r->next)
		sorted_row(&tables.prefs, o, "", rule_jid(a, r, o), "N");
}

static void add_light_room(struct mk_arena *a, const struct term *t)
{
	const struct term *room = field(t, "room");

	row(&tables.light, room, "", "");
	for (const struct term *u = term_at(field(t, "aff_users"), 0); u != NULL; u = u->next)
		row(&tables.light_people, room, "", term_jid(a, term_at(u, 0)),
			strcmp(term_text(a, term_at(u, 1)), "owner") == 0 ? "1" : "2");
	for (const struct term *s = term_at(field(t, "config"), 0); s != NULL; s = s->next) {
		const struct term *value = term_at(s, 1);

		/* A number may have a fraction, which only its source has. */
		row(&tables.light_settings, room, "", term_text(a, term_at(s, 0)),
			value != NULL && value->type == TERM_NUMBER ? source(a, value) : term_text(a, value));
	}
}

static void add_light_blocked(struct mk_arena *a, const struct term *t)
{
	const struct term *item = field(t, "item");

	row(&tables.light_blocked, field(t, "user"), "", term_text(a, term_at(item, 0)),
		term_jid(a, term_at(item, 1)));
}

static void add_push_device(struct mk_arena *a, const struct term *t)
{
	row(&tables.push_devices, field(t, "user_jid"), "", term_jid(a, field(t, "pubsub_jid")),
		term_text(a, field(t, "pubsub_node")), source(a, field(t, "form")));
}

/* ---- nodes: their items name them by a number ----------------------------------------------------- */

struct node { struct mk_map_node node; const char *id, *name; struct owner o; struct node_tables *in; };
static struct mk_map nodes;

static bool is_node(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct node *x = MK_CONTAINER(n, struct node, node);

	return strlen(x->id) == key_n && memcmp(x->id, key, key_n) == 0;
}

/* nodeid: {Account, Name} or {Service, Name} */
static void add_node(struct mk_arena *a, const struct term *t)
{
	const struct term *id = field(t, "nodeid"), *whose = term_at(id, 0);
	struct node *n;

	if (whose == NULL || field(t, "id") == NULL) {
		out_left("nodes in a form that is not known");
		return;
	}
	n = mk_arena_alloc(forever, sizeof *n);
	n->id = mk_arena_strdup(forever, term_text(a, field(t, "id")));
	n->name = mk_arena_strdup(forever, term_text(a, term_at(id, 1)));
	n->o = owner_of_jid(forever, mk_strz(whose->type == TERM_TUPLE ? term_jid(a, whose) : whose->text));
	n->in = *n->o.name != '\0' ? &tables.personal : &tables.service;
	mk_map_insert(&nodes, &n->node, mk_hash_bytes(n->id, strlen(n->id)));
	sorted_row(&n->in->nodes, n->o, "", n->name, source(a, field(t, "options")),
		term_jid(a, term_at(field(t, "owners"), 0)), term_text(a, term_at(field(t, "parents"), 0)),
		term_text(a, field(t, "type")));
}

/* key: {_, Number of the node}. NULL: there is no such node. */
static const struct node *node_of(struct mk_arena *a, const struct term *key)
{
	const char *id = term_text(a, term_at(key, 1));
	struct mk_map_node *found = mk_map_find(&nodes, mk_hash_bytes(id, strlen(id)), id, strlen(id));

	return found != NULL ? MK_CONTAINER(found, struct node, node) : NULL;
}

static void add_state(struct mk_arena *a, const struct term *t)
{
	const struct node *n = node_of(a, field(t, "stateid"));
	const char *jid = term_jid(a, term_at(field(t, "stateid"), 0));

	if (n == NULL) {
		out_left("affiliations and subscriptions that belong to no node");
		return;
	}
	sorted_row(&n->in->affiliations, n->o, "", n->name, jid, term_text(a, field(t, "affiliation")));
	for (const struct term *s = term_at(field(t, "subscriptions"), 0); s != NULL; s = s->next)
		sorted_row(&n->in->subscriptions, n->o, "", n->name, jid,
			mk_arena_printf(a, "%.1s:%s", term_text(a, term_at(s, 0)),
				term_text(a, term_at(s, 1))));
}

static void add_item(struct mk_arena *a, const struct term *t)
{
	const struct node *n = node_of(a, field(t, "itemid"));
	const struct term *payload = term_at(field(t, "payload"), 0), *change = field(t, "modification");
	const char *xml = "", *when = time_of(a, term_at(change, 0));

	if (n == NULL)
		out_left("items that belong to no node");
	if (n == NULL || (payload != NULL && (xml = xml_of(a, payload, "")) == NULL))
		return;
	if (payload != NULL && payload->next != NULL)
		out_left("further payloads of items that have several");
	sorted_row(&n->in->items, n->o, mk_arena_printf(a, "%s\x01%s", n->name, when), n->name,
		term_text(a, term_at(field(t, "itemid"), 0)), xml, term_jid(a, term_at(change, 1)), when);
}

/* ---- the file -------------------------------------------------------------------------------------- */

static const struct table {
	const char *name;
	void (*fn)(struct mk_arena *a, const struct term *t);
	bool is_second;                /* when nodes and groups are known       */
} known[] = {
	{ "passwd", add_passwd, false }, { "roster", add_roster, false }, { "vcard", add_vcard, false },
	{ "private_storage", add_private, false }, { "privacy", add_lists, false },
	{ "offline_msg", add_waiting, false }, { "archive_msg", add_archived, false },
	{ "archive_prefs", add_prefs, false }, { "muc_room", add_room, false },
	{ "pubsub_node", add_node, false }, { "pubsub_item", add_item, true },
	{ "pubsub_state", add_state, true },
	{ "last_activity", add_last, false }, { "mam_prefs", add_mam_prefs, false },
	{ "muc_light_room", add_light_room, false }, { "push_subscription", add_push_device, false },
	{ "muc_light_blocking", add_light_blocked, false }, { "muc_registered", add_nickname, false },
	{ "push_session", add_push_session, false },
	{ "sr_group", add_group, false }, { "sr_user", add_group_member, true },
	/* Indexes, versions, counters and caches: nothing is lost without them. */
	{ "muc_light_user_room", NULL, false }, { "pubsub_index", NULL, false },
	{ "reg_users_counter", NULL, false }, { "roster_version", NULL, false },
	{ "vcard_search", NULL, false }, { "caps_features", NULL, false },
	{ "pubsub_last_item", NULL, false },
};

static void read_record(struct mk_arena *a, const struct term *t, bool is_second)
{
	const char *name = t->first != NULL ? t->first->text : "";
	const struct table *table = known, *end = known + sizeof known / sizeof *known;

	while (table < end && strcmp(table->name, name) != 0)
		table++;
	if (table == end && !is_second)
		out_left(mk_arena_printf(a, "records of the table %.64s%s", name_ok(name) ? name : "?",
			table_content(name)));
	else if (table < end && table->is_second == is_second && table->fn != NULL)
		table->fn(a, t);
}

static void read_records(const char *path, const char *p, const char *end, bool is_second)
{
	int r = 1;

	while (r > 0) {
		struct mk_arena *a = mk_arena_new();
		struct term *t = NULL;
		r = term_next(a, &p, end, &t);
		if (r < 0)
			fail("%s is damaged, or cut off", path);
		if (r > 0)
			read_record(a, t, is_second);
		mk_arena_free(&a);
	}
}

/* Mnesia keeps the old table when mod_mam changes to SQL. */
static void warn_if_archive_is_elsewhere(void)
{
	const int64_t week = INT64_C(7) * 86400;
	const bool is_ejabberd = term_get(defs, "oauth_token") != NULL;

	if (is_ejabberd && (last_archived == 0 || last_archived < last_seen - week))
		fprintf(stderr, "warning: the dump has no %sarchived messages. If mod_mam keeps them in "
			"SQLite or another database, import that too\n", last_archived != 0 ? "recent " : "");
}

static bool has_table(const char *name) { return term_get(defs, name) != NULL; }

#define BEGINNING "{tables,"
#define DISK_LOG  "\1\2\3\4"           /* begins a binary backup of Mnesia      */

/* Closes fd. */
static bool convert_mapped(int fd, const char *path)
{
	struct term *first;
	struct stat st;

	if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode) || (size_t)st.st_size < sizeof BEGINNING) {
		close(fd);
		return false;
	}
	char *all = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	const char *p = all, *end = all + st.st_size;
	close(fd);
	if (all == MAP_FAILED || memcmp(all, BEGINNING, sizeof BEGINNING - 1) != 0) {
		if (all != MAP_FAILED)
			munmap(all, (size_t)st.st_size);
		return false;
	}
	forever = mk_arena_new();
	if (term_next(forever, &p, end, &first) <= 0)
		fail("%s is damaged", path);
	defs = term_at(first, 1);
	out_source("mnesia", tables_lacking(forever, has_table));
	mk_map_init(&nodes, is_node);
	sorted_begin();
	read_records(path, p, end, false);
	read_records(path, p, end, true);
	sorted_convert();
	warn_if_archive_is_elsewhere();
	mk_map_fini(&nodes);
	mk_arena_free(&forever);
	munmap(all, (size_t)st.st_size);
	return true;
}

bool convert_dump(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd >= 0 && convert_mapped(fd, path);
}

/* A dump is read twice, so one that comes from a pipe is copied to a temporary file without a name. */
bool convert_dump_input(struct input *in, const char *path)
{
	char block[8192];
	FILE *copy;
	ssize_t n;

	if (input_begins(in, DISK_LOG))
		fail("%s is a binary file of Mnesia. Name a file that 'ejabberdctl dump' or "
			"'mongooseimctl mnesia dump' has written", path);
	if (!input_begins(in, BEGINNING))
		return false;
	if ((copy = tmpfile()) == NULL)
		fail("%s can't be copied to a temporary file: %s", path, strerror(errno));
	while ((n = input_read(in, block, sizeof block)) > 0)
		if (fwrite(block, 1, (size_t)n, copy) != (size_t)n)
			break;
	if (ferror(copy) || fflush(copy) != 0)
		fail("%s can't be copied to a temporary file: %s", path, strerror(errno));
	if (!convert_mapped(dup(fileno(copy)), path))
		fail("%s is damaged", path);
	fclose(copy);
	return true;
}
