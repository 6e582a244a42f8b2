/*
 * convert/cassandra.c - MongooseIM's archives and their preferences in Cassandra
 *
 * Each table is read whole, page by page. MongooseIM stores a message once for each filter that can find it.
 * The copy with an empty filter is the archive; the others are skipped.
 */
#include "convert.h"

#include "storage/cassandra/client.h"
#include "base/ban.h"

#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

struct source {
	const struct remote *remote;
	struct cql_client *client;
	const char *keyspace;
	uint16_t consistency;
};

/* The columns of both archives, in the order in which they are selected. */
enum { OWNER, FILTER, ID, SENDER, OTHER, MESSAGE };

static bool is_archived(const struct mk_str *cell)
{
	if (cell[FILTER].n != 0)
		return false;
	if (cql_integer(cell[ID]) < 0)
		out_left("messages in Cassandra with a negative id");
	return cql_integer(cell[ID]) >= 0;
}

static void add_message(struct mk_arena *a, const struct mk_str *cell)
{
	if (is_archived(cell))
		record_archived(a, cell[OWNER], cql_integer(cell[ID]), cell[SENDER], cell[OTHER],
			cell[MESSAGE]);
}

static void add_room_message(struct mk_arena *a, const struct mk_str *cell)
{
	if (is_archived(cell))
		record_room_message(a, cell[OWNER], cql_integer(cell[ID]), cell[OTHER], cell[SENDER],
			cell[MESSAGE]);
}

static void add_preference(struct mk_arena *a, const struct mk_str *cell)
{
	struct mk_str address = cell[1], behaviour = cell[2];
	const char *known = address.n == 0 ? "ANR" : "AN";

	if (behaviour.n != 1 || *behaviour.p == '\0' || strchr(known, *behaviour.p) == NULL)
		out_left("archive preferences in a form that is not known");
	else
		sorted_row(&tables.prefs, owner_of_jid(a, cell[0]), "",
			address.n != 0 ? mk_arena_strndup(a, address.p, address.n) : "",
			mk_arena_strndup(a, behaviour.p, 1));
}

static const struct table {
	const char *name, *holds, *select;
	uint32_t columns;
	void (*add)(struct mk_arena *a, const struct mk_str *cell);
} known_tables[] = {
	{ "mam_message", "archives of users", "user_jid, with_jid, id, from_jid, remote_jid, message", 6,
		add_message },
	{ "mam_muc_message", "archives of rooms", "room_jid, with_nick, id, from_jid, nick_name, message", 6,
		add_room_message },
	{ "mam_config", "archive preferences", "user_jid, remote_jid, behaviour", 3, add_preference },
};
#define KNOWN_TABLES (sizeof known_tables / sizeof *known_tables)

static void run(const struct source *s, struct cql_request *q, struct mk_arena *a)
{
	if (cql_run(s->client, q, 1, a))
		return;
	bool lacks_replicas = q->reply.opcode == CQL_ERROR && q->reply.error == CQL_UNAVAILABLE;
	fail("Cassandra at %s%s", cql_failure(s->client), !lacks_replicas ? s->remote->tls_advice
		: ". Start the missing nodes, or read fewer replicas with ?consistency=quorum or one");
}

static bool table_exists(const struct source *s, const struct table *t)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_value key[] = { mk_textz(s->keyspace), mk_textz(t->name) };
	struct cql_statement statement = { .values = key, .n = 2, .text = "SELECT table_name "
		"FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?" };
	struct cql_request q = { .statements = &statement, .n = 1, .options.consistency = CQL_ONE };

	run(s, &q, a);
	mk_arena_free(&a);
	return q.reply.rows != 0;
}

static void read_table(const struct source *s, const struct table *t)
{
	struct mk_arena *a = mk_arena_new(), *previous = NULL;         /* has the paging state */
	struct cql_statement statement = {
		.text = mk_arena_printf(a, "SELECT %s FROM \"%s\".%s", t->select, s->keyspace, t->name) };
	struct cql_request q = { .statements = &statement, .n = 1,
		.options = { .consistency = s->consistency, .page_size = CQL_PAGE_FIRST } };

	do {
		struct mk_arena *page = mk_arena_new();

		run(s, &q, page);
		mk_arena_free(&previous);
		previous = page;
		if (q.reply.rows != 0 && q.reply.columns != t->columns)
			fail("%s: the rows of %s lack the columns that were asked for", s->remote->name,
				t->name);
		for (size_t k = 0; k < q.reply.rows; k++)
			t->add(page, q.reply.cells + k * t->columns);
	} while (cql_next_page(&q));
	mk_arena_free(&previous);
	mk_arena_free(&a);
}

/* MongooseIM writes at the level ONE, so only ALL is sure to see each message. */
static uint16_t consistency_of(const struct remote *r)
{
	static const struct { const char *name; uint16_t level; } levels[] = { { "all", CQL_ALL },
		{ "quorum", CQL_QUORUM }, { "local_quorum", CQL_LOCAL_QUORUM }, { "one", CQL_ONE } };

	for (size_t k = 0; k < sizeof levels / sizeof *levels; k++)
		if (mk_streq(levels[k].name, remote_option(r, "consistency", "all")))
			return levels[k].level;
	fail("consistency must be all, quorum, local_quorum or one");
}

void cassandra_read(const struct remote *r)
{
	struct source s = { r, NULL, *r->path != '\0' ? r->path : "mongooseim", consistency_of(r) };
	bool exists[KNOWN_TABLES], has_any = false;

	if (s.keyspace[strspn(s.keyspace, NAME_CHARS)] != '\0')
		fail("the name of a keyspace has only letters, digits and _");
	struct remote_hosts *hosts = remote_hosts_new(NULL, &r->conf);
	s.client = cql_client_new(NULL, hosts, &r->conf);
	for (size_t k = 0; k < KNOWN_TABLES; k++) {
		exists[k] = table_exists(&s, &known_tables[k]);
		has_any |= exists[k];
	}
	if (!has_any)
		fail("%s has no keyspace %s with tables of MongooseIM", r->name, s.keyspace);
	for (size_t k = 0; k < KNOWN_TABLES; k++)
		if (exists[k])
			read_table(&s, &known_tables[k]);
		else
			fprintf(stderr, "meerkat-convert: %s has no table %s, so no %s are read\n", r->name,
				known_tables[k].name, known_tables[k].holds);
	cql_client_free(&s.client);
	remote_hosts_free(&hosts);
}
