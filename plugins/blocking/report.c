/*
 * blocking/report.c - reports of abuse (XEP-0377 0.4.1)
 *
 * A report comes with a block command, which is carried out whatever stands in the report. It is kept
 * for the operator, for a time that he chooses. Nothing goes to other servers.
 */
#include "blocking.h"

#define NS_REPORTING "urn:xmpp:reporting:1"
#define NS_SID       "urn:xmpp:sid:0"
#define TEXT_MAX     4096
#define MESSAGES_MAX 100
#define SHOWN_MAX    1000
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
const struct mk_table report_table = { .size = sizeof report_table, .version = 1,
	.name = "abuse_report", .columns = columns, .flags = MK_TABLE_TIME, .user = "reporter",
	.addresses = MK_ADDRESSES(
		{ "reporter", MK_ADDRESS_HOME, NULL },
		{ "about text", MK_ADDRESS_KEPT, "another user's report" },
		{ "reason messages", MK_ADDRESS_NONE, NULL }) };

/* ---- keeping ------------------------------------------------------------------------------- */

/* Whole characters. */
static struct mk_str cut(struct mk_str s, size_t max)
{
	if (s.n > max)
		for (s.n = max; s.n > 0 && ((unsigned char)s.p[s.n] & 0xc0) == 0x80;)
			s.n--;
	return s;
}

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

static void keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_jid *about, const struct mk_elem *report)
{
	struct mk_str reason = cut(mk_strz(mk_elem_attr(report, "reason")), 256);
	struct mk_str text = cut(mk_elem_child_text(report, "text", NS_REPORTING), TEXT_MAX);
	struct mk_value row[C_COUNT] = { mk_text(mk_jid_domain(reporter)), mk_int(mk_uid()),
		mk_text(mk_jid_bare(reporter)), mk_textz(mk_jid_full(about)), mk_text(reason),
		text.n != 0 ? mk_text(text) : mk_absent(), ids_of(mk_store_arena(st), report) };

	mk_metric_add(i, REPORTS, 1);
	mk_log(i, MK_NOTICE, "a user reported abuse", "user=%s about=%s reason=%.*s",
		mk_jid_full(reporter), mk_jid_full(about), (int)reason.n, reason.n != 0 ? reason.p : "");
	if (mk_put(st, &report_table, row, MK_ANY) != MK_STORE_OK)
		mk_log(i, MK_WARN, "a report of abuse could not be stored", NULL);
}

void reports_keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_elem *block)
{
	for (const struct mk_elem *c = mk_elem_first(block); c != NULL; c = mk_elem_next(c)) {
		const struct mk_elem *report = mk_elem_child(c, "report", NS_REPORTING);
		struct mk_jid *about = NULL;
		if (report != NULL && mk_elem_attr(report, "reason") != NULL &&
		    mk_jid_parsez(mk_elem_attr(c, "jid"), &about) == 0)
			keep(i, st, reporter, about, report);
		mk_jid_unref(&about);
	}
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

	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST, NS_REPORTING);
}

/* ---- for the operator -------------------------------------------------------------------------- */

static void show(struct mk_cmd *c, struct mk_store *st, const struct mk_value *v)
{
	static const char *const keys[] = { [C_REPORTER] = "reporter", [C_ABOUT] = "about",
		[C_REASON] = "reason", [C_TEXT] = "text", [C_MESSAGES] = "messages" };
	char time[32];

	mk_time_format(time, mk_uid_time(v[C_ID].as.i));
	mk_cmd_row(c);
	mk_cmd_str(c, "time", time);
	for (int k = C_REPORTER; k < C_COUNT; k++) {
		struct mk_str s = mk_value_str(&v[k]);
		mk_cmd_str(c, keys[k], mk_arena_strndup(mk_store_arena(st), s.n != 0 ? s.p : "", s.n));
	}
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *about = mk_cmd_arg_jid(c, "about");
	struct mk_value partition = mk_textz(mk_cmd_arg(c, "domain")), equals[C_COUNT] = { { 0 } };
	struct mk_range newest = { .size = sizeof newest, .backward = true, .limit = SHOWN_MAX };
	struct mk_rows rows = { NULL, 0, false };
	enum mk_store_status s;

	(void)i;
	if (about != NULL) {
		equals[C_ABOUT] = mk_textz(mk_jid_full(about));
		newest.equals = equals;
	}
	s = mk_query(st, &report_table, &partition, &newest, &rows);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
	for (uint32_t k = 0; k < rows.n; k++)
		show(c, st, rows.row[k].v);
	return 0;
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of those who reported" },
	{ "about", MK_ARG_JID | MK_ARG_ANYBODY, true, "only reports about this address" }, { 0 }
};
static const struct mk_command command_list = { .size = sizeof command_list,
	.name = "blocking reports",
	.rest = "GET /domains/{domain}/reports", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists the newest reports of abuse, at most 1000.",
	.args = list_args, .run = run_list };
const struct mk_command *const report_commands[] = { &command_list, NULL };
