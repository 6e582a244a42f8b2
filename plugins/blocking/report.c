/*
 * blocking/report.c - reports of abuse (XEP-0377 0.4.1)
 *
 * A report is a request of its own, or comes with a block command, which is carried out whatever stands in
 * the report. It is kept for the operator, for a time that he chooses. Nothing goes to other servers.
 */
#include "blocking.h"

#include <meerkat/app_command.h>
#include <meerkat/cursor.h>
#include <meerkat/quota.h>
#include <meerkat/status.h>
#include <meerkat/words.h>
#include <meerkat/svc/events.h>
#include <meerkat/table_home.h>
#include <meerkat/utf8.h>

#include "../lib/command-results/command_results.h"
#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

#define NS_REPORTING "urn:xmpp:reporting:1"
#define NS_JID       "urn:xmpp:jid:0"
#define NS_SID       "urn:xmpp:sid:0"
#define TEXT_MAX     4096
#define MESSAGES_MAX 100
#define SHOWN        1000
#define SHOWN_MAX    10000
#define SHOWN_BYTES  (4u << 20)        /* of the messages; a page ends soon after that */
#define READ_AT_ONCE 50
#define HOUR_MS      (60 * 60 * 1000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "reporter", MK_TEXT, MK_COL_INDEX },
	{ "about", MK_TEXT, MK_COL_INDEX },
	{ "reason", MK_TEXT, 0 },
	{ "text", MK_TEXT, MK_COL_NULL },
	{ "messages", MK_TEXT, MK_COL_NULL },  /* stanza ids, as the reporter has named them */
	{ "archive", MK_TEXT, MK_COL_NULL },   /* these three: struct reported; since version 2 */
	{ "entry", MK_INT, MK_COL_NULL },
	{ "edit", MK_INT, MK_COL_NULL },
	{ 0 }
};
enum { C_DOMAIN, C_ID, C_REPORTER, C_ABOUT, C_REASON, C_TEXT, C_MESSAGES, C_ARCHIVE, C_ENTRY, C_EDIT,
	C_COUNT };
static const char *const keys[] = { [C_REPORTER] = "reporter", [C_ABOUT] = "about", [C_REASON] = "reason",
	[C_TEXT] = "text", [C_MESSAGES] = "messages" };
const struct mk_table report_table = { .size = sizeof report_table, .version = 2,
	.name = "abuse_report", .columns = columns, .flags = MK_TABLE_TIME, .user = "reporter",
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "reporter", MK_ADDRESS_HOME, NULL },
		{ "about text archive", MK_ADDRESS_KEPT, "another user's report" },
		{ "reason messages", MK_ADDRESS_NONE, NULL }) };

/* ---- keeping ------------------------------------------------------------------------------- */

static struct mk_value ids_of(struct mk_arena *a, const struct mk_elem *report)
{
	const char *ids = "";
	int n = 0;

	for (const struct mk_elem *c = mk_elem_first(report); c != NULL && n < MESSAGES_MAX;
	     c = mk_elem_next(c))
		if (mk_elem_is(c, "stanza-id", NS_SID) && mk_elem_attr(c, "id") != NULL)
			ids = mk_arena_printf(a, "%s%s%.64s", ids, n++ != 0 ? " " : "",
				mk_elem_attr(c, "id"));
	return n != 0 ? mk_textz(ids) : mk_absent();
}

static void put_fields(struct mk_json *to, const struct mk_value *row)
{
	for (int k = C_REPORTER; k <= C_MESSAGES; k++)
		json_put_str(to, keys[k], mk_value_str(&row[k]));
}

static const char *digits(struct mk_store *st, const struct mk_value *v)
{
	return mk_arena_printf(mk_store_arena(st), "%lld", (long long)v->as.i);
}

/* The event has only the message's place, since no deletion would reach a text in it. */
static int tell_events(struct mk_store *st, const struct mk_jid *reporter, const struct mk_value *row,
	const struct reported *m)
{
	struct mk_inst *events;
	const struct mk_events_svc *svc = service_at(mk_jid_domain(reporter), "events", &events);

	if (svc == NULL)
		return 0;
	struct mk_json *data = mk_json_object();

	put_fields(data, row);
	if (row[C_ENTRY].type != 0) {
		const struct mk_str archive = mk_value_str(&row[C_ARCHIVE]);

		json_put_str(data, "chat",
			mk_str_eq(archive, mk_jid_bare(reporter)) ? mk_jid_bare(m->author) : archive);
		json_put_text(data, "cursor", digits(st, &row[C_ENTRY]));
	}
	const int r = svc->report(events, st, reporter, data);

	mk_json_free(&data);
	return r;
}

static int keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_jid *about, const struct mk_elem *report, const struct reported *m)
{
	struct mk_str reason = mk_utf8_cut(mk_strz(mk_elem_attr(report, "reason")), 256);
	struct mk_str text = mk_utf8_cut(mk_elem_child_text(report, "text", NS_REPORTING), TEXT_MAX);
	struct mk_value row[C_COUNT] = { mk_text(mk_jid_domain(reporter)), mk_int(mk_uid()),
		mk_text(mk_jid_bare(reporter)), mk_textz(mk_jid_full(about)), mk_text(reason),
		text.n != 0 ? mk_text(text) : mk_absent(), ids_of(mk_store_arena(st), report) };

	if (m->id != 0) {
		row[C_ARCHIVE] = mk_text(m->archive);
		row[C_ENTRY] = mk_int(m->id);
		row[C_EDIT] = mk_int(m->edit);
	}
	mk_metric_add(i, REPORTS, 1);
	mk_log(i, MK_NOTICE, "a user reported abuse", "user=%s about=%s reason=%.*s",
		mk_jid_full(reporter), mk_jid_full(about), (int)reason.n, reason.n != 0 ? reason.p : "");
	if (mk_put(st, &report_table, row, MK_ANY) != MK_STORE_OK)
		return -MK_EAGAIN;
	return tell_events(st, reporter, row, m);
}

static int measure(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct mk_value partition = mk_text(mk_jid_domain(account));
	const struct mk_value equals[C_COUNT] = { [C_REPORTER] = mk_text(mk_jid_bare(account)) };
	const struct mk_range all = { .size = sizeof all, .equals = equals };
	uint64_t n = 0;
	enum mk_store_status s = mk_count_rows(st, &report_table, &partition, &all, &n);

	out->count = (int64_t)n;
	return mk_store_failure(s);
}

static const struct mk_quota quota = { .size = sizeof quota, .name = "reports", .what = "reports of abuse",
	.count_setting = "max_reports", .measure = measure };

/* The block holds whatever the report names, so a message that can't be found is left out. */
static int keep_with_block(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_jid *about, const struct mk_elem *report)
{
	MK_SCRATCH(st);
	struct reported m;

	reported_find(st, reporter, about, mk_elem_child(report, "stanza-id", NS_SID), &m);
	const int r = keep(i, st, reporter, about, report, &m);

	mk_jid_unref(&m.author);
	return r;
}

int reports_keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_elem *block)
{
	struct mk_quota_amount used = { -1, -1 };
	int refused = 0, r = 0;

	for (const struct mk_elem *c = mk_elem_first(block); c != NULL && r == 0; c = mk_elem_next(c)) {
		const struct mk_elem *report = mk_elem_child(c, "report", NS_REPORTING);
		struct mk_jid *about = NULL;

		if (report == NULL || mk_elem_attr(report, "reason") == NULL ||
		    mk_jid_parsez(mk_elem_attr(c, "jid"), &about) < 0)
			continue;
		if (used.count < 0)
			r = measure(i, st, reporter, &used);
		if (r == 0 && mk_quota_fits(i, &quota, used, 1, 0) == 0)
			r = keep_with_block(i, st, reporter, about, report);
		else
			refused++;
		used.count++;
		mk_jid_unref(&about);
	}
	return r < 0 ? r : refused;
}

void reports_refuse(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_stanza *s;
	struct mk_jid *server;
	char text[MK_QUOTA_TEXT];

	if (mk_jid_make(MK_STR_NONE, mk_jid_domain(mk_iq_from(r)), MK_STR_NONE, &server) < 0)
		return;
	s = mk_stanza_new(MK_MESSAGE, "headline", server, mk_iq_from(r));
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(mk_arena_printf(mk_iq_arena(r),
		"The block is in force, but your report was not stored. %s",
		mk_quota_text(i, &quota, text))));
	mk_send(&s);
	mk_jid_unref(&server);
}

/* ---- a report without a block ------------------------------------------------------------------ */

/* about may be NULL. */
static int keep_request(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st,
	const struct mk_jid *about)
{
	const struct mk_elem *report = mk_iq_payload(r);
	struct mk_jid *reporter = mk_jid_to_bare(mk_iq_from(r));
	struct reported m = { 0 };
	int err = mk_quota_check(i, st, &quota, reporter, 1, 0);

	if (err == 0)
		err = reported_find(st, reporter, about, mk_elem_child(report, "stanza-id", NS_SID), &m);
	if (err == 0 && about == NULL && m.author == NULL)
		err = -MK_ENOENT;
	if (err == 0)
		err = keep(i, st, reporter, about != NULL ? about : m.author, report, &m);
	mk_jid_unref(&m.author);
	mk_jid_unref(&reporter);
	return err;
}

static int on_report(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_elem *report = mk_iq_payload(r), *jid = mk_elem_child(report, "jid", NS_JID);
	const struct mk_jid *from = mk_iq_from(r);
	struct mk_jid *about = NULL;
	int err = 0;

	if (mk_jid_local(from).n == 0 || !mk_str_eq(mk_jid_domain(from), mk_jid_domain(mk_iq_to(r))))
		mk_iq_error(r, MK_ERR_FORBIDDEN, "Only users of this domain can report here.");
	else if (mk_elem_attr_nonempty(report, "reason") == NULL ||
	         (jid == NULL && mk_elem_child(report, "stanza-id", NS_SID) == NULL))
		mk_iq_error(r, MK_ERR_BAD_REQUEST, "A report needs a reason, and an address or a message.");
	else if (jid != NULL && mk_jid_parse(mk_elem_text(jid), &about) < 0)
		mk_iq_error(r, MK_ERR_JID_MALFORMED, NULL);
	else if ((err = keep_request(i, r, st, about)) == 0)
		mk_iq_result(r, NULL);
	else if (err == -MK_ENOENT)
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, "You have got no such message.");
	else if (err == -MK_ELIMIT)
		mk_quota_refuse_iq(i, &quota, r);
	mk_jid_unref(&about);
	return err == -MK_ENOENT || err == -MK_ELIMIT ? 0 : err;
}

/* ---- the end of their time ------------------------------------------------------------------- */

static void expire(struct mk_inst *i, struct mk_store *st)
{
	const struct blocking_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &report_table, c->keep_reports);
}

int report_start(struct mk_inst *i)
{
	static const struct mk_iq request = { .size = sizeof request, .xmlns = NS_REPORTING, .name = "report",
		.flags = MK_IQ_SET | MK_IQ_HOST | MK_IQ_ACCOUNT, .stored_fn = on_report };
	int r = mk_cluster_every(i, HOUR_MS, expire);

	if (r == 0)
		r = mk_iq_handle(i, &request);
	if (r == 0)
		r = mk_quota_add(i, &quota);
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST, NS_REPORTING);
}

/* ---- for the operator -------------------------------------------------------------------------- */

/* Adds up to READ_AT_ONCE rows. Returns the bytes of their messages, or an error. */
static int64_t show(struct mk_store *st, const struct mk_row *row, uint32_t n, struct mk_json *shown)
{
	MK_SCRATCH(st);
	struct mk_json *messages[READ_AT_ONCE];
	struct reported places[READ_AT_ONCE] = { 0 };
	int64_t bytes = 0;
	char time[32];

	for (uint32_t k = 0; k < n; k++)
		if (row[k].v[C_ENTRY].type != 0)
			places[k] = (struct reported){ mk_value_str(&row[k].v[C_ARCHIVE]),
				row[k].v[C_ENTRY].as.i, row[k].v[C_EDIT].as.i, NULL };
	const int r = reported_read(st, mk_value_str(&row->v[C_DOMAIN]), places, n, messages);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_json *o = mk_json_object();
		struct mk_json *message = messages[k] != NULL ? messages[k] : mk_json_new_null();

		mk_time_format(time, mk_uid_time(row[k].v[C_ID].as.i));
		json_put_text(o, "id", digits(st, &row[k].v[C_ID]));
		json_put_text(o, "time", time);
		put_fields(o, row[k].v);
		bytes += (int64_t)mk_json_write(mk_store_arena(st), message).n;
		mk_json_put(o, "message", message);
		mk_json_put(shown, NULL, o);
	}
	return r < 0 ? r : bytes;
}

static int show_page(struct mk_cmd *c, struct mk_store *st, const struct mk_rows *rows)
{
	struct mk_json *answer = mk_json_object(), *shown = mk_json_array();
	int64_t bytes = 0, added = 0;
	uint32_t k = 0;

	mk_json_put(answer, "ok", mk_json_new_bool(true));
	mk_json_put(answer, "rows", shown);
	for (uint32_t n; k < rows->n && added >= 0 && bytes < SHOWN_BYTES; k += n, bytes += added) {
		n = rows->n - k < READ_AT_ONCE ? rows->n - k : READ_AT_ONCE;
		added = show(st, rows->row + k, n, shown);
	}
	if (added < 0) {
		mk_json_free(&answer);
		return cmd_no_storage(c);
	}
	if (rows->more || k < rows->n) {
		mk_json_put(answer, "more", mk_json_new_bool(true));
		json_put_text(answer, "next", digits(st, &rows->row[k - 1].v[C_ID]));
	}
	struct mk_cmd_deferred *d = mk_cmd_defer(c);

	mk_cmd_answer(&d, answer);
	return 0;
}

static bool contains(struct mk_arena *a, const struct mk_value *row, const char *text)
{
	static const int searched[] = { C_ABOUT, C_REPORTER, C_TEXT };
	const char *wanted = mk_words_fold(a, mk_strz(text)).p;

	for (size_t k = 0; k < sizeof searched / sizeof *searched; k++)
		if (row[searched[k]].type != 0 &&
		    strstr(mk_words_fold(a, mk_value_str(&row[searched[k]])).p, wanted) != NULL)
			return true;
	return false;
}

/* As mk_query, for the rows that contain a text. It stops at the first page of storage that has any. */
static enum mk_store_status search(struct mk_cmd *c, struct mk_store *st, const struct mk_value *partition,
	struct mk_range range, struct mk_rows *out)
{
	const uint32_t limit = range.limit;
	struct mk_value cursor;

	range.limit = SHOWN;
	for (;; mk_store_job_end(st)) {
		struct mk_rows page = { 0 };
		const enum mk_store_status s = mk_query(st, &report_table, partition, &range, &page);
		struct mk_row *found = mk_arena_alloc(mk_store_arena(st), (page.n + 1) * sizeof *found);
		uint32_t n = 0;

		for (uint32_t k = 0; s == MK_STORE_OK && k < page.n; k++)
			if (contains(mk_store_arena(st), page.row[k].v, mk_cmd_arg(c, "text")))
				found[n++] = page.row[k];
		*out = (struct mk_rows){ found, n < limit ? n : limit, page.more || n > limit };
		if (s != MK_STORE_OK || n != 0 || !page.more)
			return s;
		cursor = page.row[page.n - 1].v[C_ID];
		range.before = &cursor;
	}
}

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *about = mk_cmd_arg_jid(c, "about");
	struct mk_value partition = mk_textz(mk_cmd_arg(c, "domain")), equals[C_COUNT] = { { 0 } };
	struct mk_range newest = { .size = sizeof newest, .backward = true };
	const char *after = mk_cmd_arg(c, "after");
	int64_t limit = mk_cmd_arg_int(c, "limit", SHOWN);
	struct mk_value cursor = mk_int(0);
	struct mk_rows rows = { NULL, 0, false };
	enum mk_store_status s;

	if (limit < 1 || limit > SHOWN_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", SHOWN_MAX);
	if (after != NULL && mk_parse_int(mk_strz(after), 0, INT64_MAX, &cursor.as.i) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' must be the id of a report");
	newest.limit = (uint32_t)limit;
	newest.before = after != NULL ? &cursor : NULL;
	if (about != NULL) {
		equals[C_ABOUT] = mk_textz(mk_jid_full(about));
		newest.equals = equals;
	}
	s = mk_cmd_arg(c, "text") != NULL ? search(c, st, &partition, newest, &rows)
		: mk_query(st, &report_table, &partition, &newest, &rows);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return cmd_no_storage(c);
	return rows.n != 0 ? show_page(c, st, &rows) : 0;
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of those who reported" },
	{ "about", MK_ARG_JID | MK_ARG_ANYBODY, true, "only reports about this address" },
	{ "after", MK_ARG_TEXT, true, "begin after the report with this id" },
	{ "limit", MK_ARG_INT, true, "the largest number of reports (1000)" },
	{ "text", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "only reports whose addresses or text contain this" },
	{ 0 }
};
static const struct mk_command command_list = { .size = sizeof command_list,
	.name = "blocking reports",
	.rest = "GET /domains/{domain}/reports", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists reports of abuse, the newest first.",
	.args = list_args, .run = run_list,
	.result = "[id, time, reporter, about, reason, text, messages, message:object]" };
const struct mk_command *const report_commands[] = { &command_list, NULL };
