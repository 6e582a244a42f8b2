/*
 * graphql/export-csv.c - MongooseIM's CSV files of personal data (RFC 4180)
 *
 * They are views of the rows of `storage export`. Runs in the job of export.c.
 */
#include "json.h"
#include "../lib/first-giver/first_giver.h"
#include "../lib/text/encode.h"
#include "operation.h"

#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/roster.h>

enum { COLUMNS = 7 };

/* old_type: see old_node_type in svc/pubsub.h. */
struct row { const struct mk_json *json; const char *old_type; };

/* key: a column of the row. The text is borrowed from the row, or in a. */
typedef const char *cell_fn(struct mk_arena *a, const struct row *row, const char *key);

static const char *plain(struct mk_arena *a, const struct row *row, const char *key)
{
	return json_text(a, mk_json_get(row->json, key));
}

static int64_t number(const struct row *row, const char *key)
{
	return mk_json_int(mk_json_get(row->json, key), 0);
}

/* In whole seconds. */
static const char *date(struct mk_arena *a, const struct row *row, const char *key)
{
	return mk_arena_printf(a, "%.19sZ", time_text(a, number(row, key)));
}

static const char *date_of_id(struct mk_arena *a, const struct row *row, const char *key)
{
	return time_text(a, mk_uid_wall_ms(number(row, key)));
}

static const char *first_word(struct mk_arena *a, const struct row *row, const char *key)
{
	const char *z = plain(a, row, key);

	return mk_arena_strndup(a, z, strcspn(z, " "));
}

static const char *account(struct mk_arena *a, const struct row *row, const char *key)
{
	return mk_arena_printf(a, "%s@%s", plain(a, row, key), plain(a, row, "domain"));
}

static const char *publisher(struct mk_arena *a, const struct row *row, const char *key)
{
	return *plain(a, row, key) != '\0' ? plain(a, row, key) : account(a, row, "user");
}

static const char *sender(struct mk_arena *a, const struct row *row, const char *key)
{
	struct mk_elem *e;

	return mk_elem_read(a, mk_strz(plain(a, row, key)), &e) == 0 && mk_elem_attr(e, "from") != NULL
		? mk_elem_attr(e, "from") : "";
}

static const char *status(struct mk_arena *a, const struct row *row, const char *key)
{
	struct mk_elem *e;
	struct mk_str s = mk_elem_read(a, mk_strz(plain(a, row, key)), &e) == 0
		? mk_elem_child_text(e, "status", NULL) : MK_STR_NONE;

	return s.n != 0 ? mk_arena_strndup(a, s.p, s.n) : "";
}

static const char *subscription(struct mk_arena *, const struct row *row, const char *key)
{
	static const char *const names[] = { "none", [MK_ROSTER_TO] = "to", [MK_ROSTER_FROM] = "from",
		[MK_ROSTER_TO | MK_ROSTER_FROM] = "both" };

	return names[number(row, key) & (MK_ROSTER_TO | MK_ROSTER_FROM)];
}

static const char *requests(struct mk_arena *, const struct row *row, const char *key)
{
	static const char *const names[2][2] = { { "none", "in" }, { "out", "both" } };

	return names[number(row, key) != 0][!json_is_null(mk_json_get(row->json, "pending_in"))];
}

/* Each one ends with a line feed; a backslash escapes. */
static const char *groups(struct mk_arena *a, const struct row *row, const char *key)
{
	struct mk_buf t = { 0 };

	for (const char *p = plain(a, row, key); *p != '\0' && p[1] != '\0'; p++) {
		if (*p == '\n')
			mk_buf_printf(&t, ", ");
		else
			mk_buf_printf(&t, "%c", *p == '\\' ? *++p : *p);
	}
	return text_finish(&t, a).p;
}

/* A node has a line NAME=VALUE for each option that is not the default. name ends with '='. */
static const char *node_option(struct mk_arena *a, const char *lines, const char *name, const char *absent)
{
	for (const char *p = lines; *p != '\0'; p += 1 + (*p == '\\' && p[1] != '\0'))
		if ((p == lines || *p == '\n') && strncmp(p + (*p == '\n'), name, strlen(name)) == 0) {
			p = strchr(p, '=') + 1;
			return mk_arena_strndup(a, p, strcspn(p, "\n"));
		}
	return absent;
}

static bool is_personal(struct mk_arena *a, const struct row *node)
{
	return *plain(a, node, "user") != '\0';
}

static const char *access_model(struct mk_arena *a, const struct row *row, const char *key)
{
	if (json_is_null(mk_json_get(row->json, key)))
		return "";
	return node_option(a, plain(a, row, key), "access_model=", is_personal(a, row) ? "presence" : "open");
}

static const char *node_type(struct mk_arena *a, const struct row *row, const char *key)
{
	if (is_personal(a, row))
		return "pep";
	return node_option(a, plain(a, row, key), "push=", NULL) != NULL ? "push" : row->old_type;
}

static const struct view {
	const char *file;
	enum { ALL, ACCOUNT, ROOMS, NEW_PUBSUB, OLD_PUBSUB } scope;
	const char *tables[2];
	struct { const char *title; cell_fn *fn; const char *key; } columns[COLUMNS];
} views[EXPORT_CSV_FILES] = {
	{ "vcard.csv", ALL, { "vcard" }, { { "jid", plain, "user" }, { "vcard", plain, "vcard" } } },
	{ "roster.csv", ALL, { "roster" }, { { "jid", plain, "contact" }, { "name", plain, "name" },
		{ "subscription", subscription, "subscription" }, { "ask", requests, "ask" },
		{ "groups", groups, "groups" }, { "askmessage", status, "pending_in" },
		{ "xs", NULL, NULL } } },
	{ "private.csv", ALL, { "private" }, { { "ns", first_word, "element" },
		{ "xml", plain, "xml" } } },
	{ "offline.csv", ALL, { "offline_message" }, { { "timestamp", date, "time" },
		{ "from", sender, "stanza" }, { "to", account, "user" }, { "packet", plain, "stanza" } } },
	{ "mam_pm.csv", ACCOUNT, { "archive_box" }, { { "id", plain, "id" }, { "from", sender, "stanza" },
		{ "message", plain, "stanza" } } },
	{ "inbox.csv", ALL, { "inbox_entry", "inbox_bin" }, { { "jid", plain, "peer" },
		{ "content", plain, "message" }, { "unread_count", plain, "unread" },
		{ "timestamp", date_of_id, "id" } } },
	{ "mam_muc.csv", ROOMS, { "archive_box" }, { { "id", plain, "id" },
		{ "message", plain, "stanza" } } },
	{ "pubsub_items.csv", NEW_PUBSUB, { "pubsub_item" }, { { "node_id", plain, "node" },
		{ "item_id", plain, "item" }, { "publisher_jid", publisher, "publisher" },
		{ "payload", plain, "payload" } } },
	{ "pubsub_nodes.csv", NEW_PUBSUB, { "pubsub_node" }, { { "node_id", plain, "node" },
		{ "access_model", access_model, "config" } } },
	{ "pubsub_subscriptions.csv", NEW_PUBSUB, { "pubsub_subscription" }, {
		{ "service_jid", plain, "account" }, { "node_id", plain, "node" },
		{ "subscriber_jid", plain, "jid" } } },
	{ "pubsub_payloads.csv", OLD_PUBSUB, { "pubsub_item" }, { { "node_name", plain, "node" },
		{ "item_id", plain, "item" }, { "payload", plain, "payload" } } },
	{ "pubsub_nodes.csv", OLD_PUBSUB, { "pubsub_node" }, { { "node_name", plain, "node" },
		{ "type", node_type, "config" } } },
	{ "pubsub_subscriptions.csv", OLD_PUBSUB, { "pubsub_subscription" }, {
		{ "node_name", plain, "node" } } },
};

/* Whether a spreadsheet would run it. Strangers write some cells. A phone number, also in a JID, is safe. */
static bool is_formula(const char *z)
{
	if (*z == '+' || *z == '-')
		return strpbrk(z, "(|!") != NULL;
	return *z != '\0' && strchr("=@\t\r", *z) != NULL;
}

static void add_cell(struct mk_buf *t, const char *z)
{
	const char *quote = strpbrk(z, "\",\r\n") != NULL ? "\"" : "";

	mk_buf_printf(t, "%s%s", quote, is_formula(z) ? "'" : "");
	for (const char *end; (end = strchr(z, '"')) != NULL; z = end + 1)
		mk_buf_printf(t, "%.*s\"\"", (int)(end - z), z);
	mk_buf_printf(t, "%s%s", z, quote);
}

/* row NULL: the titles. */
static void add_line(struct mk_buf *t, const struct view *v, const struct row *row)
{
	struct mk_arena *a = mk_arena_new();

	for (size_t k = 0; k < COLUMNS && v->columns[k].title != NULL; k++) {
		mk_buf_printf(t, "%s", k != 0 ? "," : "");
		if (row == NULL)
			add_cell(t, v->columns[k].title);
		else if (v->columns[k].fn != NULL)
			add_cell(t, v->columns[k].fn(a, row, v->columns[k].key));
	}
	mk_buf_printf(t, "\r\n");
	mk_arena_free(&a);
}

static bool belongs_in(struct mk_arena *a, const struct view *v, const struct row *row)
{
	const char *table = plain(a, row, "table");

	if (!mk_streq(table, v->tables[0]) && !mk_streq(table, v->tables[1]))
		return false;
	if (v->scope == ACCOUNT || v->scope == ROOMS)
		return (strchr(plain(a, row, "user"), '@') != NULL) == (v->scope == ROOMS);
	return v->scope == ALL || (row->old_type != NULL) == (v->scope == OLD_PUBSUB);
}

struct mk_str export_csv(struct mk_arena *a, const struct mk_json *rows, unsigned index,
	const char **name_out)
{
	const struct view *v = &views[index];
	struct mk_buf t = { 0 };
	struct row row = { 0 };

	for (size_t k = 0; k < mk_json_count(rows); k++) {
		row.json = mk_json_at(rows, k);
		if (k == 0) {
			struct mk_inst *giver;
			const struct mk_pubsub_svc *pubsub =
				service_at(mk_strz(plain(a, &row, "domain")), "pubsub", &giver);

			row.old_type = pubsub != NULL ? pubsub->old_node_type(giver) : NULL;
		}
		if (!belongs_in(a, v, &row))
			continue;
		if (t.n == 0)
			add_line(&t, v, NULL);
		add_line(&t, v, &row);
	}
	*name_out = v->file;
	return text_finish(&t, a);
}
