/*
 * presence/commands.c - meerkatctl presence ...
 *
 * In jobs.
 */
#include "presence.h"

#include <meerkat/send.h>

#include "../lib/text/text.h"

#define LIST_MOST 1000000

/* ---- who says what ------------------------------------------------------------------------ */

struct listing {
	struct mk_cmd *c;
	const struct mk_jid *domain;   /* NULL: all                             */
	const char *show;              /* NULL: any                             */
	int64_t limit;
};

static void add_row(struct listing *l, struct mk_arena *a, const struct mk_session *s,
	const struct mk_elem *e)
{
	struct mk_str show = mk_elem_child_text(e, "show", NULL);

	if (show.n == 0)
		show = MK_STR("available");
	if (l->show != NULL && !mk_str_eqz(show, l->show))
		return;
	if (!mk_cmd_row_sorted(l->c, mk_jid_full(mk_session_jid(s)), (uint32_t)l->limit))
		return;
	mk_cmd_str(l->c, "jid", mk_jid_full(mk_session_jid(s)));
	mk_cmd_str(l->c, "show", str_text(a, show));
	mk_cmd_str(l->c, "text", str_text(a, mk_elem_child_text(e, "status", NULL)));
	mk_cmd_int(l->c, "priority", mk_session_priority(s));
}

static void look(struct mk_inst *, struct mk_session *s, void *data)
{
	struct listing *l = data;
	const struct presence *p = presence_peek(s);
	struct mk_arena *a;
	struct mk_elem *e;

	if (p == NULL || p->last == NULL || !mk_session_is_available(s) ||
	    (l->domain != NULL && !mk_str_eq(mk_jid_domain(mk_session_jid(s)), mk_jid_domain(l->domain))))
		return;
	/* Use a separate arena: this loop iteration may visit a million sessions. */
	a = mk_arena_new();
	if (mk_elem_read(a, mk_strz(p->last), &e) == 0)
		add_row(l, a, s, e);
	mk_arena_free(&a);
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	struct listing l = { .c = c, .domain = mk_cmd_arg_jid(c, "domain"), .show = mk_cmd_arg(c, "show"),
		.limit = mk_cmd_arg_int(c, "limit", 1000) };

	if (l.limit < 1 || l.limit > LIST_MOST)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", LIST_MOST);
	if (l.domain != NULL && mk_domain_type(l.domain) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(l.domain));
	mk_sessions_visit(i, look, &l, NULL);
	return 0;
}

/* ---- saying it for a client ------------------------------------------------------------------ */

static void add(struct mk_stanza *s, const char *name, const char *text)
{
	if (text != NULL && *text != '\0')
		mk_elem_add_text(mk_stanza_root(s), name, NULL, mk_strz(text));
}

static int run_set(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const char *client = mk_cmd_arg(c, "client"), *show = mk_cmd_arg(c, "show"), *why = NULL;
	bool is_gone = mk_streq(show, "unavailable");
	int64_t priority = mk_cmd_arg_int(c, "priority", 0);
	struct mk_jid *who;
	struct mk_stanza *s;
	int r;

	if (user == NULL)
		return -MK_ENOENT;
	if (priority < -128 || priority > 127)
		return mk_cmd_fail(c, -MK_EINVAL, "a priority must be from -128 to 127");
	if (*client == '\0' ||
	    mk_jid_make(mk_jid_local(user), mk_jid_domain(user), mk_strz(client), &who) < 0)
		return mk_cmd_fail(c, -MK_EJID, "'%s' can't be the name of a client", client);
	s = mk_stanza_new(MK_PRESENCE, is_gone ? "unavailable" : NULL, who, NULL);
	if (!is_gone && !mk_streq(show, "available"))
		add(s, "show", show);
	add(s, "status", mk_cmd_arg(c, "status"));
	if (!is_gone && priority != 0)
		add(s, "priority", mk_arena_printf(mk_store_arena(st), "%d", (int)priority));
	r = mk_send_and_wait(i, st, &s, &why);
	if (r < 0)
		mk_cmd_fail(c, r, "%s%s", r == -MK_ENOENT ? mk_jid_full(who) : why != NULL ? why
			: "the server is stopping", r == -MK_ENOENT ? " is not connected" : "");
	mk_jid_unref(&who);
	return r;
}

/* ---- the table ---------------------------------------------------------------------------------- */

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only users of this domain" },
	{ "show", MK_ARG_TEXT, true, "only clients that say this: available, away, chat, dnd or xa" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" },
	{ "after", MK_ARG_TEXT, true, "begin after this full JID" }, { 0 } };
static const struct mk_arg_values list_values[] = {
	{ "show", "available|away|chat|dnd|xa", NULL, NULL }, { 0 } };
static const struct mk_command command_list = { .size = sizeof command_list, .name = "presence list",
	.rest = "GET /presences", .who = MK_CMD_FOR_DOMAIN, .place = MK_CMD_ALL,
	.doc = "Lists available clients, and what they say of themselves, sorted by address.",
	.args = list_args, .values = list_values, .run = run_list,
	.result = "[jid, show, text, priority:int]" };

static const struct mk_arg set_args[] = {
	{ "user", MK_ARG_JID, false, "the user's bare JID" },
	{ "client", MK_ARG_TEXT, false, "which of his clients: its resource. It must be connected" },
	{ "show", MK_ARG_TEXT, false, "available, away, chat, dnd, xa or unavailable" },
	{ "status", MK_ARG_TEXT, true, "a few words for people" },
	{ "priority", MK_ARG_INT, true, "from -128 to 127 (0)" }, { 0 } };
static const struct mk_arg_values set_values[] = {
	{ "show", "available|away|chat|dnd|xa|unavailable", NULL, NULL }, { 0 } };
static const struct mk_command command_set = { .size = sizeof command_set, .name = "presence set",
	.rest = "PUT /accounts/{user}/presence", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Tells a user's contacts another presence of one of his clients.",
	.args = set_args, .values = set_values, .run = run_set };

const struct mk_command *const presence_commands[] = { &command_list, &command_set, NULL };
