/*
 * blocking/report.c - reports of abuse (XEP-0377 0.4.1)
 *
 * A report comes with a block command, which is carried out whatever stands in the report. It is kept
 * for the operator, for a time that he chooses. Nothing goes to other servers.
 */
#include "blocking.h"

#include <meerkat/quota.h>
#include <meerkat/status.h>
#include <meerkat/svc/events.h>
#include <meerkat/table_home.h>
#include <meerkat/utf8.h>

#include "../lib/command-results/command_results.h"
#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"

#define NS_REPORTING "urn:xmpp:reporting:1"
#define NS_SID       "urn:xmpp:sid:0"
#define TEXT_MAX     4096
#define MESSAGES_MAX 100
#define SHOWN        1000
#define SHOWN_MAX    10000
#define HOUR_MS      (60 * 60 * 1000)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "reporter", MK_TEXT, MK_COL_INDEX },
	{ "about", MK_TEXT, MK_COL_INDEX },
	{ "reason", MK_TEXT, 0 },
	{ "text", MK_TEXT, MK_COL_NULL },
	{ "messages", MK_TEXT, MK_COL_NULL },  /* ids in the reporter's archive */
	{ 0 }
};
enum { C_DOMAIN, C_ID, C_REPORTER, C_ABOUT, C_REASON, C_TEXT, C_MESSAGES, C_COUNT };
static const char *const keys[] = { [C_REPORTER] = "reporter", [C_ABOUT] = "about", [C_REASON] = "reason",
	[C_TEXT] = "text", [C_MESSAGES] = "messages" };
const struct mk_table report_table = { .size = sizeof report_table, .version = 1,
	.name = "abuse_report", .columns = columns, .flags = MK_TABLE_TIME, .user = "reporter",
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "reporter", MK_ADDRESS_HOME, NULL },
		{ "about text", MK_ADDRESS_KEPT, "another user's report" },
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

/* The event has the fields that `blocking reports` lists. */
static int tell_events(struct mk_store *st, const struct mk_jid *reporter, const struct mk_value *row)
{
	struct mk_inst *events;
	const struct mk_events_svc *svc = service_at(mk_jid_domain(reporter), "events", &events);

	if (svc == NULL)
		return 0;
	struct mk_json *data = mk_json_object();

	for (int k = C_REPORTER; k < C_COUNT; k++)
		json_put_str(data, keys[k], mk_value_str(&row[k]));
	const int r = svc->report(events, st, reporter, data);

	mk_json_free(&data);
	return r;
}

static int keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_jid *about, const struct mk_elem *report)
{
	struct mk_str reason = mk_utf8_cut(mk_strz(mk_elem_attr(report, "reason")), 256);
	struct mk_str text = mk_utf8_cut(mk_elem_child_text(report, "text", NS_REPORTING), TEXT_MAX);
	struct mk_value row[C_COUNT] = { mk_text(mk_jid_domain(reporter)), mk_int(mk_uid()),
		mk_text(mk_jid_bare(reporter)), mk_textz(mk_jid_full(about)), mk_text(reason),
		text.n != 0 ? mk_text(text) : mk_absent(), ids_of(mk_store_arena(st), report) };

	mk_metric_add(i, REPORTS, 1);
	mk_log(i, MK_NOTICE, "a user reported abuse", "user=%s about=%s reason=%.*s",
		mk_jid_full(reporter), mk_jid_full(about), (int)reason.n, reason.n != 0 ? reason.p : "");
	if (mk_put(st, &report_table, row, MK_ANY) != MK_STORE_OK)
		return -MK_EAGAIN;
	return tell_events(st, reporter, row);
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
			r = keep(i, st, reporter, about, report);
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

/* ---- the end of their time ------------------------------------------------------------------- */

static void expire(struct mk_inst *i, struct mk_store *st)
{
	const struct blocking_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &report_table, c->keep_reports);
}

int report_start(struct mk_inst *i)
{
	int r = mk_cluster_every(i, HOUR_MS, expire);

	if (r == 0)
		r = mk_quota_add(i, &quota);
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST, NS_REPORTING);
}

/* ---- for the operator -------------------------------------------------------------------------- */

static void show(struct mk_cmd *c, struct mk_store *st, const struct mk_value *v)
{
	mk_cmd_row(c);
	mk_cmd_str(c, "id", mk_arena_printf(mk_store_arena(st), "%lld", (long long)v[C_ID].as.i));
	cmd_time(c, "time", mk_uid_time(v[C_ID].as.i));
	for (int k = C_REPORTER; k < C_COUNT; k++) {
		struct mk_str s = mk_value_str(&v[k]);
		mk_cmd_str(c, keys[k], mk_arena_strndup(mk_store_arena(st), s.n != 0 ? s.p : "", s.n));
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
	s = mk_query(st, &report_table, &partition, &newest, &rows);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return cmd_no_storage(c);
	for (uint32_t k = 0; k < rows.n; k++)
		show(c, st, rows.row[k].v);
	if (rows.more)
		mk_cmd_more(c, mk_arena_printf(mk_store_arena(st), "%lld",
			(long long)rows.row[rows.n - 1].v[C_ID].as.i));
	return 0;
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of those who reported" },
	{ "about", MK_ARG_JID | MK_ARG_ANYBODY, true, "only reports about this address" },
	{ "after", MK_ARG_TEXT, true, "begin after the report with this id" },
	{ "limit", MK_ARG_INT, true, "the largest number of reports (1000)" }, { 0 }
};
static const struct mk_command command_list = { .size = sizeof command_list,
	.name = "blocking reports",
	.rest = "GET /domains/{domain}/reports", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists reports of abuse, the newest first.",
	.args = list_args, .run = run_list, .result = "[id, time, reporter, about, reason, text, messages]" };
const struct mk_command *const report_commands[] = { &command_list, NULL };
