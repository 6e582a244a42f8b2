/*
 * announce - announcements to all users of a domain: at once, or as a message of the day
 *
 * Each user gets the message of the day once, at login. Where there is none, a login costs a look
 * at a short list in memory.
 */
#include "announce.h"

#include <meerkat/delivery.h>
#include <meerkat/table_home.h>

static const struct mk_column motd_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, 0 },                   /* grows                                 */
	{ "subject", MK_TEXT, 0 },
	{ "text", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table motd_table = { .size = sizeof motd_table, .version = 1, .name = "announce_motd",
	.columns = motd_columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_DOMAIN,
	.addresses = MK_ADDRESSES({ "subject text", MK_ADDRESS_NONE, NULL }) };
static const struct mk_column seen_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "name", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, 0 },
	{ 0 }
};
const struct mk_table seen_table = { .size = sizeof seen_table, .version = 1, .name = "announce_seen",
	.columns = seen_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS) };
static const struct mk_table *const tables[] = { &motd_table, &seen_table, &broadcast_table, NULL };

static const struct mk_metric sent = { sizeof sent, MK_COUNTER, "sent_total",
	"Messages to a user or a session, each of them counted." };
static const struct mk_metric motds = { sizeof motds, MK_COUNTER, "motd_total",
	"Users who got a message of the day." };
static const struct mk_metric *const metrics[] = { &sent, &motds, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct announce_conf, rate, "1000", "1..1000000",
		"How many get an announcement in a second. For online users, each node counts for itself."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct announce_conf, items);

struct mk_workaround wa_chat = MK_WORKAROUND("announce.chat", 0,
	"The messages of `announce broadcast` have the type `chat`.");
static struct mk_workaround *const workarounds[] = { &wa_chat, NULL };

struct mk_stanza *announcement(const char *type, const struct mk_jid *from, struct mk_str subject,
	struct mk_str text)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, type, from, NULL);
	struct mk_elem *e = mk_stanza_root(s);

	if (subject.n != 0)
		mk_elem_add_text(e, "subject", NULL, subject);
	mk_elem_add_text(e, "body", NULL, text);
	return s;
}

/* Initial presence. */
static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_to(ev->stanza) == NULL && mk_stanza_type(ev->stanza) == MK_TYPE_NONE &&
	    !mk_session_is_available(ev->session) && !mk_session_is_dormant(ev->session) &&
	    line_has_motd(mk_session_jid(ev->session)))
		line_add_motd(i, mk_session_jid(ev->session), 0);
	return MK_NEXT;
}

static int start(struct mk_inst *i)
{
	int r = mk_on_stanza_in(i, MK_PRIO_COPY, MK_M_PRESENCE, on_presence);

	if (r == 0)
		r = line_start(i);
	if (r == 0)
		r = broadcast_start(i);
	return r < 0 ? r : announce_commands_start(i);
}

MK_PLUGIN(announce, "announce", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Sends announcements to all users, and a message of the day.", .conf = &schema,
	.tables = tables, .metrics = metrics, .commands = announce_commands, .load = line_load,
	.start = start, .stop = broadcast_stop, .workarounds = workarounds,
	.worker_start = line_worker_start, .worker_stop = line_worker_stop)
