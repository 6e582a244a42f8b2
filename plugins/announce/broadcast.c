/*
 * announce/broadcast.c - messages to all accounts of a domain, each at a speed of its own
 *
 * Each broadcast's progress is stored. One node of the cluster advances it every second, in a job.
 * If that node is lost or restarts, that second's messages are sent again. Nothing is polled while
 * there is no broadcast. `announce all` is a broadcast whose row is deleted when it has finished.
 */
#include "announce.h"

#include <meerkat/carry.h>

#include <meerkat/auth.h>
#include <meerkat/cursor.h>
#include <meerkat/fanout.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>
#include <stdatomic.h>

#include "../lib/command-results/command_results.h"
#include "../lib/text/text.h"

#define STEP_MS 1000
#define PAGE    1000
#define RATE    10000                  /* most in a second                      */
#define MOST    1000                   /* of a domain, running or not           */
#define KEPT_BYTES (8 << 20)           /* of their texts, which are read at once */
#define ALL     "announce all"         /* the name of its broadcasts            */

enum { B_DOMAIN, B_ID, B_NAME, B_SUBJECT, B_TEXT, B_SENDER, B_RATE, B_STATE, B_WHY, B_NODE, B_CREATED,
	B_STOPPED, B_RECIPIENTS, B_PROCESSED, B_LAST, B_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "name", MK_TEXT, 0 }, { "subject", MK_TEXT, 0 }, { "text", MK_TEXT, 0 },
	{ "sender", MK_TEXT, 0 },
	{ "rate", MK_INT, 0 },                 /* in a second                           */
	{ "state", MK_INT, 0 },                /* enum state                            */
	{ "why", MK_TEXT, 0 },
	{ "node", MK_TEXT, 0 },                /* on which it was begun                 */
	{ "created", MK_INT, 0 }, { "stopped", MK_INT, 0 },    /* ms since 1970; 0      */
	{ "recipients", MK_INT, 0 }, { "processed", MK_INT, 0 },
	{ "last", MK_TEXT, 0 },                /* the last recipient                    */
	{ 0 }
};
const struct mk_table broadcast_table = { .size = sizeof broadcast_table, .version = 1,
	.name = "announce_broadcast", .columns = columns,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "name subject text why node", MK_ADDRESS_NONE, NULL },
		{ "sender last", MK_ADDRESS_KEPT, "the operator's record of a broadcast" }) };

enum state { RUNNING, FINISHED, FAILED, ENDED };
static const char *const states[] = { "running", "finished", "abort-error", "abort-admin" };

/* Counts the hints that a new broadcast may exist. Each instance remembers the last value that it has
 * seen. */
static _Atomic uint64_t news = 1;

/* ---- sending ---------------------------------------------------------------------------------- */

/* Sends to the next page of accounts, after the position in the row v. Returns their number, or an
 * error. *is_held_out: the server has had no room for all of them. */
static int send_page(struct mk_inst *i, struct mk_store *st, struct mk_value *v, uint32_t n,
	bool *is_held_out)
{
	struct mk_str domain = mk_value_str(&v[B_DOMAIN]), *users;
	struct mk_jid *from, *to;
	struct mk_stanza *s;
	int found = mk_account_list(st, domain, mk_value_str(&v[B_LAST]), n, &users), sent = 0;
	bool has_room = true;

	if (found <= 0 || mk_jid_parse(mk_value_str(&v[B_SENDER]), &from) < 0)
		return found;
	const bool is_chat = mk_workaround(i, &wa_chat) && !mk_str_eqz(mk_value_str(&v[B_NAME]), ALL);

	s = announcement(is_chat ? "chat" : NULL, from, mk_value_str(&v[B_SUBJECT]),
		mk_value_str(&v[B_TEXT]));
	for (; sent < found && has_room; sent += has_room) {
		if (mk_jid_make(users[sent], domain, MK_STR_NONE, &to) < 0)
			continue;
		has_room = mk_send_if_room(s, to);
		mk_jid_unref(&to);
	}
	mk_stanza_unref(&s);
	mk_jid_unref(&from);
	mk_metric_add(i, SENT, sent);
	if (sent != 0)
		v[B_LAST] = mk_text(users[sent - 1]);
	v[B_PROCESSED].as.i += sent;
	*is_held_out = !has_room;
	return found;
}

static void go_on(struct mk_inst *i, struct mk_store *st, const struct mk_row *row)
{
	struct mk_value v[B_COLUMNS];
	int64_t left;
	int n = 1;
	bool is_held = false;

	memcpy(v, row->v, sizeof v);
	for (left = v[B_RATE].as.i; left > 0 && n > 0 && !is_held; left -= n)
		n = send_page(i, st, v, left < PAGE ? (uint32_t)left : PAGE, &is_held);
	if (n == -MK_EAGAIN || n == -MK_EIO)
		return;                /* the next second tries again           */
	if (n <= 0) {
		v[B_STATE] = mk_int(n == 0 ? FINISHED : FAILED);
		v[B_WHY] = mk_textz(n == 0 ? "" : mk_strerror(-n));
		v[B_STOPPED] = mk_int(mk_wall_ms());
	}
	if (n == 0 && mk_str_eqz(mk_value_str(&v[B_NAME]), ALL)) {
		const struct mk_write w = { MK_WRITE_DELETE, &broadcast_table, v, row->version };

		mk_batch(st, &w, 1, NULL);
		return;
	}
	/* If a command has ended the broadcast meanwhile, its write wins. */
	if (mk_put(st, &broadcast_table, v, row->version) == MK_STORE_OK && n <= 0)
		mk_log(i, MK_NOTICE, "a broadcast has ended", "domain=%s id=%lld state=%s users=%lld",
			column_text(st, &v[B_DOMAIN]), (long long)v[B_ID].as.i, states[v[B_STATE].as.i],
			(long long)v[B_PROCESSED].as.i);
}

static bool is_ours(const struct mk_inst *i, const struct mk_row *row)
{
	struct mk_jid *j;
	bool is;

	if (mk_jid_parse(mk_value_str(&row->v[B_DOMAIN]), &j) < 0)
		return false;
	is = mk_streq(mk_domain_type(j), mk_inst_type(i));
	mk_jid_unref(&j);
	return is;
}

static void step(struct mk_inst *i, struct mk_store *st)
{
	struct announce_state *state = mk_inst_data(i);
	uint64_t now = atomic_load(&news);
	struct mk_cursor c = { .table = &broadcast_table };
	uint32_t running = 0;

	if (state->seen_news == now)
		return;
	MK_EACH_ROW(row, st, &c)
		if (row->v[B_STATE].as.i == RUNNING && is_ours(i, row)) {
			running++;
			go_on(i, st, row);
		}
	if (c.status == MK_STORE_OK && running == 0)
		state->seen_news = now;
}

static void on_news(struct mk_inst *, struct mk_str)
{
	atomic_fetch_add(&news, 1);
}

int broadcast_start(struct mk_inst *i)
{
	int r = mk_cluster_cache(i, "broadcast", on_news);

	mk_inst_set_data(i, mk_alloc(sizeof(struct announce_state)));
	return r < 0 ? r : mk_cluster_every(i, STEP_MS, step);
}

void broadcast_stop(struct mk_inst *i)
{
	mk_free(mk_inst_data(i));
	mk_inst_set_data(i, NULL);
}

/* ---- commands --------------------------------------------------------------------------------- */

static int away(struct mk_cmd *c) { return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer now"); }

static int not_served(struct mk_cmd *c, const struct mk_jid *domain)
{
	return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
}

/* Reads a domain's broadcasts, or the one that the command names. On error, fails the command. */
static int read_rows(struct mk_cmd *c, struct mk_store *st, struct mk_rows *out)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	const struct mk_value partition[] = { mk_text(mk_jid_domain(domain)) },
		before = mk_int(mk_cmd_arg_int(c, "id", 0)), next = mk_int(before.as.i + 1),
		last = mk_int(before.as.i - 1);
	struct mk_range r = { .size = sizeof r, .limit = MOST };
	enum mk_store_status s;

	if (mk_domain_type(domain) == NULL)
		return not_served(c, domain);
	if (before.as.i != 0) {
		r.after = &last;
		r.before = &next;
	}
	s = mk_query(st, &broadcast_table, partition, &r, out);
	if (s == MK_STORE_NOTFOUND)
		out->n = 0;
	else if (s != MK_STORE_OK)
		return away(c);
	return out->n != 0 || before.as.i == 0 ? 0
		: mk_cmd_fail(c, -MK_ENOENT, "%s has no such broadcast", mk_jid_full(domain));
}

struct draft {
	const struct mk_jid *domain, *from;
	const char *name, *after;
	struct mk_str subject, text;
	int64_t rate, recipients;
};

/* Returns the id, or an error; -MK_ECONFLICT: another command has taken the id; -MK_EPERM: too many run. */
static int64_t try_store(struct mk_store *st, const struct draft *d)
{
	const struct mk_value domain = mk_text(mk_jid_domain(d->domain));
	const struct mk_range all = { .size = sizeof all, .limit = MOST };
	struct mk_rows rows = { 0 };
	char node[MK_CLUSTER_NAME];
	size_t kept = 0, running = 0;
	bool makes_room = false;       /* one will be deleted when it is finished */

	if (mk_query(st, &broadcast_table, &domain, &all, &rows) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const size_t bytes = mk_value_str(&v[B_SUBJECT]).n + mk_value_str(&v[B_TEXT]).n;

		kept += bytes;
		running += v[B_STATE].as.i == RUNNING ? bytes : 0;
		makes_room |= v[B_STATE].as.i == RUNNING && mk_str_eqz(mk_value_str(&v[B_NAME]), ALL);
	}
	if ((running >= WAITING_BYTES && d->after == NULL) || (rows.n == MOST && makes_room))
		return -MK_EPERM;
	if (rows.n == MOST || (kept >= KEPT_BYTES && d->after == NULL))
		return -MK_ELIMIT;
	mk_cluster_name(MK_CLUSTER_HERE, node);
	const struct mk_value v[B_COLUMNS] = { [B_DOMAIN] = domain,
		[B_ID] = mk_int(rows.n != 0 ? rows.row[rows.n - 1].v[B_ID].as.i + 1 : 1),
		[B_NAME] = mk_textz(d->name),
		[B_SUBJECT] = mk_text(d->subject.n != 0 ? d->subject : MK_STR("")),
		[B_TEXT] = mk_text(d->text.n != 0 ? d->text : MK_STR("")),
		[B_SENDER] = mk_textz(mk_jid_full(d->from != NULL ? d->from : d->domain)),
		[B_RATE] = mk_int(d->rate), [B_STATE] = mk_int(RUNNING), [B_WHY] = mk_textz(""),
		[B_NODE] = mk_textz(node), [B_CREATED] = mk_int(mk_wall_ms()), [B_STOPPED] = mk_int(0),
		[B_RECIPIENTS] = mk_int(d->recipients), [B_PROCESSED] = mk_int(0),
		[B_LAST] = mk_textz(d->after != NULL ? d->after : "") };
	const enum mk_store_status s = mk_put(st, &broadcast_table, v, MK_NEW);

	return s == MK_STORE_OK ? v[B_ID].as.i : s == MK_STORE_CONFLICT ? -MK_ECONFLICT : -MK_EAGAIN;
}

static int64_t store(struct mk_inst *i, struct mk_store *st, const struct draft *d)
{
	int64_t id = -MK_ECONFLICT;

	MK_UPDATE(&broadcast_table, mk_jid_domain(d->domain), MK_STR_NONE, id == -MK_ECONFLICT)
		id = try_store(st, d);
	mk_cluster_forget(i, "broadcast", MK_STR_NONE);
	return id;
}

/* Completes d from the command, and stores it. Returns the id, or fails the command. */
static int64_t begin(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct draft d)
{
	d.subject = mk_strz(mk_cmd_arg(c, "subject"));
	d.text = mk_strz(mk_cmd_arg(c, "text"));
	const int64_t id = has_room_for(c) ? store(i, st, &d) : -MK_EPERM;

	if (id == -MK_EPERM)
		return mk_cmd_fail(c, -MK_EAGAIN, TOO_MANY_WAIT);
	if (id == -MK_ELIMIT)
		return mk_cmd_fail(c, -MK_ELIMIT, "%s has too many broadcasts: remove old ones",
			mk_jid_full(d.domain));
	if (id == -MK_ECONFLICT)
		return mk_cmd_fail(c, -MK_EAGAIN, "another one was begun at the same moment");
	return id < 0 ? away(c) : id;
}

static int run_begin(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct draft d = { .domain = mk_cmd_arg_jid(c, "domain"), .from = mk_cmd_arg_jid(c, "from"),
		.name = mk_cmd_arg(c, "name"), .rate = mk_cmd_arg_int(c, "rate", 100) };
	uint64_t n = 0;
	int r;

	if (mk_domain_type(d.domain) == NULL)
		return not_served(c, d.domain);
	if (d.rate < 1 || d.rate > RATE)
		return mk_cmd_fail(c, -MK_EINVAL, "the rate must be from 1 to %d in a second", RATE);
	if (d.from != NULL && (d.from = mk_cmd_arg_account(c, "from", st)) == NULL)
		return -MK_ENOENT;
	r = mk_account_count(st, mk_jid_domain(d.domain), &n);
	if (r < 0 || (n == 0 && mk_region_others() == 0))
		return mk_cmd_fail(c, r < 0 ? r : -MK_ECONFLICT, r == 0 ? "%s has no accounts"
			: "the accounts of %s can't be counted", mk_jid_full(d.domain));
	d.recipients = (int64_t)n;
	const int64_t id = begin(i, c, st, d);

	if (id > 0)
		mk_cmd_int(c, "id", id);
	return id < 0 ? (int)id : 0;
}

static struct draft draft_to_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain)
{
	const struct announce_conf *conf = mk_inst_conf(i);
	uint64_t n = 0;

	mk_account_count(st, mk_jid_domain(domain), &n);       /* only for the list of broadcasts */
	return (struct draft){ .domain = domain, .name = ALL, .rate = conf->rate, .recipients = (int64_t)n };
}

static int run_to_all(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	struct mk_str *first;

	if (mk_domain_type(domain) == NULL)
		return not_served(c, domain);
	if (mk_account_list(st, mk_jid_domain(domain), MK_STR_NONE, 1, &first) == -MK_EPERM)
		return mk_cmd_fail(c, -MK_EPERM, "the accounts of %s can't be listed; "
			"use 'announce motd-set'", mk_jid_full(domain));
	const int64_t id = begin(i, c, st, draft_to_all(i, st, domain));

	return id < 0 ? (int)id : 0;
}

struct rest { struct mk_jid *domain; char *subject, *text, *after; };

static void store_rest(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct rest *r = data;
	struct draft d = draft_to_all(i, st, r->domain);

	d.subject = mk_strz(r->subject);
	d.text = mk_strz(r->text);
	d.after = r->after;
	if (store(i, st, &d) < 0)
		mk_log(i, MK_ERROR, "an announcement ends before all accounts got it", "domain=%s after=%s",
			mk_jid_full(r->domain), r->after);
}

static void rest_free(struct mk_inst *, void *data)
{
	struct rest *r = data;

	mk_jid_unref(&r->domain);
	mk_free(r->subject);
	mk_free(r->text);
	mk_free(r->after);
	mk_free(r);
}

static char *copy_child(const struct mk_stanza *s, const char *name)
{
	const struct mk_str text = mk_elem_child_text(mk_stanza_elem(s), name, NULL);

	return mk_strndup(text.n != 0 ? text.p : "", text.n);
}

void broadcast_resume(struct mk_inst *i, const struct mk_jid *domain, const struct mk_stanza *s,
	const char *after)
{
	struct rest *r = mk_alloc(sizeof *r);

	*r = (struct rest){ mk_jid_ref(domain), copy_child(s, "subject"), copy_child(s, "body"),
		mk_strdup(after) };
	mk_job(i, store_rest, rest_free, r);
}

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	static const struct { const char *key; int column; } texts[] = { { "name", B_NAME },
		{ "subject", B_SUBJECT }, { "text", B_TEXT }, { "from", B_SENDER }, { "node", B_NODE },
		{ "why", B_WHY } };
	struct mk_rows rows;
	int r = read_rows(c, st, &rows);

	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		mk_cmd_row(c);
		mk_cmd_int(c, "id", v[B_ID].as.i);
		for (size_t t = 0; t < sizeof texts / sizeof *texts; t++)
			mk_cmd_str(c, texts[t].key, column_text(st, &v[texts[t].column]));
		mk_cmd_str(c, "state", states[v[B_STATE].as.i & 3]);
		mk_cmd_int(c, "rate", v[B_RATE].as.i);
		mk_cmd_int(c, "recipients", v[B_RECIPIENTS].as.i);
		mk_cmd_int(c, "processed", v[B_PROCESSED].as.i);
		cmd_optional_time(c, "created", v[B_CREATED].as.i);
		cmd_optional_time(c, "stopped", v[B_STOPPED].as.i);
	}
	return r;
}

static int run_end(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_value v[B_COLUMNS];
	struct mk_rows rows;
	enum mk_store_status s = MK_STORE_CONFLICT;
	int r = 0;

	/* Retry on conflicts: the running broadcast keeps updating its row. */
	MK_UPDATE(&broadcast_table, mk_strz(mk_cmd_arg(c, "domain")), MK_STR_NONE, s == MK_STORE_CONFLICT) {
		if ((r = read_rows(c, st, &rows)) < 0)
			return r;
		memcpy(v, rows.row[0].v, sizeof v);
		if (v[B_STATE].as.i != RUNNING)
			return mk_cmd_fail(c, -MK_ECONFLICT, "it does not run");
		v[B_STATE] = mk_int(ENDED);
		v[B_STOPPED] = mk_int(mk_wall_ms());
		s = mk_put(st, &broadcast_table, v, rows.row[0].version);
	}
	return s == MK_STORE_OK ? 0 : away(c);
}

/* "1,2", or NULL: all. */
static bool is_among(const char *ids, int64_t id)
{
	int64_t n;

	for (const char *p = ids; p != NULL && *p != '\0'; p += strcspn(p, ","), p += *p == ',')
		if (mk_parse_int((struct mk_str){ p, strcspn(p, ",") }, 1, INT64_MAX, &n) == 0 && n == id)
			return true;
	return ids == NULL;
}

static int run_remove(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *ids = mk_cmd_arg(c, "ids");
	struct mk_rows rows;
	int r = read_rows(c, st, &rows);

	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		if (v[B_STATE].as.i == RUNNING || !is_among(ids, v[B_ID].as.i))
			continue;
		if (!mk_cmd_flag(c, "dry-run") && mk_delete(st, &broadcast_table, v) > MK_STORE_NOTFOUND)
			return away(c);
		mk_cmd_row(c);
		mk_cmd_int(c, "id", v[B_ID].as.i);
	}
	return r;
}

#define DOMAIN { "domain", MK_ARG_DOMAIN, false, "whose users" }
static const struct mk_arg begin_args[] = { DOMAIN,
	{ "name", MK_ARG_TEXT, false, "what administrators call it" },
	{ "text", MK_ARG_TEXT, false, "the words" },
	{ "subject", MK_ARG_TEXT, true, "a subject line" },
	{ "from", MK_ARG_JID, true, "the account that it is from (the domain)" },
	{ "rate", MK_ARG_INT, true, "how many get it in a second (100)" }, { 0 } };
static const struct mk_arg to_all_args[] = { DOMAIN, { "text", MK_ARG_TEXT, false, "the words" },
	{ "subject", MK_ARG_TEXT, true, "a subject line" }, { 0 } };
static const struct mk_arg list_args[] = { DOMAIN, { "id", MK_ARG_INT, true, "only this one" }, { 0 } };
static const struct mk_arg end_args[] = { DOMAIN, { "id", MK_ARG_INT, false, "which one" }, { 0 } };
static const struct mk_arg remove_args[] = { DOMAIN,
	{ "ids", MK_ARG_TEXT, true, "only these: 1,2" },
	{ "dry-run", MK_ARG_FLAG, true, "only list them" }, { 0 } };

#define COMMAND_AT(where, id, words, route, text, ...)                         \
	const struct mk_command broadcast_##id = { .size = sizeof(struct mk_command), .name = (words), \
		.rest = (route), .doc = (text), .args = id##_args, .run = run_##id, \
		.who = MK_CMD_FOR_DOMAIN, .place = (where), __VA_ARGS__ }
#define COMMAND(...) COMMAND_AT(MK_CMD_HOME, __VA_ARGS__)
COMMAND_AT(MK_CMD_EVERY_REGION, begin, "announce broadcast", "POST /domains/{domain}/broadcasts",
	"Sends a message to all accounts, at a speed of its own. A restart does not end it.",
	.result = "id:int");
COMMAND_AT(MK_CMD_HERE | MK_CMD_EVERY_REGION, to_all, ALL, "POST /domains/{domain}/announcements/all",
	"Sends a message to all accounts. Who is offline gets it later.");
COMMAND(list, "announce broadcasts", "GET /domains/{domain}/broadcasts",
	"Lists the broadcasts of a domain, and how far they have come.",
	.result = "[id:int, name, subject, text, from, node, why, state, rate:int, recipients:int, "
		"processed:int, created, stopped]");
COMMAND(end, "announce broadcast-end", "POST /domains/{domain}/broadcasts/{id}/end", "Ends a broadcast.");
COMMAND(remove, "announce broadcast-remove", "DELETE /domains/{domain}/broadcasts",
	"Removes broadcasts that do not run any more from the list.", .result = "[id:int]");
