/*
 * announce/commands.c - meerkatctl announce ...
 *
 * A command runs in a job, and sessions belong to workers. So it sends a message to all nodes, each
 * of which queues the announcement for its online users.
 */
#include "announce.h"

#include <meerkat/delivery.h>
#include <meerkat/admission.h>

#include <meerkat/carry.h>
#include <meerkat/compact.h>
#include <meerkat/status.h>

#include "../lib/json-members/json_members.h"

/* An announcement for one domain, on its way to the workers' queues. */
struct call {
	struct mk_jid *domain;
	struct mk_stanza *s;           /* NULL: the message of the day          */
	int64_t id;                    /* of that                               */
};

static void call_free(void *data)
{
	struct call *c = data;

	mk_jid_unref(&c->domain);
	mk_stanza_unref(&c->s);
	mk_free(c);
}

/* ---- who is online --------------------------------------------------------------------------- */

static void add_session(struct mk_inst *i, struct mk_session *s, void *data)
{
	const struct call *c = data;
	const struct mk_jid *to = mk_session_jid(s);

	if (!mk_session_is_available(s) || !mk_str_eq(mk_jid_domain(to), mk_jid_domain(c->domain)))
		return;
	/* The message of the day comes only once, and an event stream's session would not show it. */
	if (c->s != NULL)
		line_add(i, to, c->s);
	else if (mk_session_priority(s) >= 0 || !mk_session_is_dormant(s))
		line_add_motd(i, to, c->id);
}

/* ---- on a worker of each node ---------------------------------------------------------------- */

/* {"domain": "example.org", "subject": "...", "text": "..."}, or for the message of the day
 * {"domain": "example.org", "id": 1} */
static struct call *call_read(struct mk_str bytes)
{
	struct call *c = mk_alloc(sizeof *c);
	struct mk_json *o = NULL;
	const char *text;

	if (mk_json_read(bytes, NULL, &o) < 0 ||
	    mk_jid_parsez(mk_json_text(mk_json_get(o, "domain"), ""), &c->domain) < 0) {
		mk_free(c);
		c = NULL;
	} else if ((text = mk_json_text(mk_json_get(o, "text"), NULL)) != NULL) {
		struct mk_stanza *open = announcement(NULL, c->domain,
			mk_strz(mk_json_text(mk_json_get(o, "subject"), "")), mk_strz(text));

		c->s = mk_stanza_compact(open);        /* seals it, because all workers send it */
		mk_stanza_unref(&open);
	} else {
		c->id = mk_json_int(mk_json_get(o, "id"), 0);
	}
	mk_json_free(&o);
	return c;
}

static void on_online(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct call *c = call_read(m->bytes);

	if (c != NULL)
		mk_sessions_visit(i, add_session, c, call_free);
}

int announce_commands_start(struct mk_inst *i) { return mk_cluster_handle(i, "online", 1, on_online); }

/* ---- the commands ---------------------------------------------------------------------------- */

/* Takes o. */
static void tell(struct mk_inst *i, struct mk_store *st, struct mk_json *o, struct mk_str domain)
{
	mk_json_put(o, "domain", mk_json_new_text(domain));
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "online", .node = MK_CLUSTER_ALL, .bytes = json_finish(mk_store_arena(st), &o) });
}

bool has_room_for(struct mk_cmd *c)
{
	return mk_admit_input(mk_jid_hash(mk_cmd_arg_jid(c, "domain")), strlen(mk_cmd_arg(c, "text")), true);
}

static int run_online(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *subject = mk_cmd_arg(c, "subject");

	if (line_is_full() || !has_room_for(c))
		return mk_cmd_fail(c, -MK_EAGAIN, TOO_MANY_WAIT);
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "text", mk_json_new_text(mk_strz(mk_cmd_arg(c, "text"))));
	if (subject != NULL)
		mk_json_put(o, "subject", mk_json_new_text(mk_strz(subject)));
	tell(i, st, o, mk_jid_domain(mk_cmd_arg_jid(c, "domain")));
	return 0;
}

static int away(struct mk_cmd *c, enum mk_store_status s)
{
	return mk_cmd_fail(c, mk_store_code(s), "storage does not answer now");
}

static enum mk_store_status find(struct mk_store *st, const struct mk_jid *domain, struct mk_row *row)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(domain)) };

	return mk_get(st, &motd_table, key, row);
}

static int run_motd(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	struct mk_row row;
	enum mk_store_status s = find(st, domain, &row);

	if (s == MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no message of the day", mk_jid_full(domain));
	if (s != MK_STORE_OK)
		return away(c, s);
	mk_cmd_str(c, "subject", mk_arena_strndup(mk_store_arena(st), row.v[M_SUBJECT].as.b.p,
		row.v[M_SUBJECT].as.b.n));
	mk_cmd_str(c, "text", mk_arena_strndup(mk_store_arena(st), row.v[M_TEXT].as.b.p,
		row.v[M_TEXT].as.b.n));
	return 0;
}

static int run_set(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	const char *subject = mk_cmd_arg(c, "subject");
	struct mk_value v[M_COLUMNS] = { mk_text(mk_jid_domain(domain)), mk_int(mk_wall_ms()),
		mk_textz(subject != NULL ? subject : ""), mk_textz(mk_cmd_arg(c, "text")) };
	struct mk_json *o;
	struct mk_row old;
	enum mk_store_status s = find(st, domain, &old);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return away(c, s);
	/* `quietly` keeps the id, so that users who have read the old text don't get the correction. */
	if (s == MK_STORE_OK)
		v[M_ID].as.i = mk_cmd_flag(c, "quietly") ? old.v[M_ID].as.i
			: v[M_ID].as.i > old.v[M_ID].as.i ? v[M_ID].as.i : old.v[M_ID].as.i + 1;
	s = mk_put(st, &motd_table, v, MK_ANY);
	if (s != MK_STORE_OK)
		return away(c, s);
	o = mk_json_object();
	mk_json_put(o, "id", mk_json_new_int(v[M_ID].as.i));
	tell(i, st, o, mk_jid_domain(domain));
	return 0;
}

static int run_remove(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	const struct mk_value key[] = { mk_text(mk_jid_domain(domain)) };
	enum mk_store_status s = mk_delete(st, &motd_table, key);

	if (s == MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no message of the day", mk_jid_full(domain));
	if (s != MK_STORE_OK)
		return away(c, s);
	return 0;
}

#define DOMAIN { "domain", MK_ARG_DOMAIN, false, "whose users" }
#define TEXT { "text", MK_ARG_TEXT, false, "the words" }
#define SUBJECT { "subject", MK_ARG_TEXT, true, "a subject line" }
static const struct mk_arg domain_args[] = { DOMAIN, { 0 } };
static const struct mk_arg text_args[] = { DOMAIN, TEXT, SUBJECT, { 0 } };
static const struct mk_arg set_args[] = { DOMAIN, TEXT, SUBJECT,
	{ "quietly", MK_ARG_FLAG, true, "users who got the one before do not get this one" }, { 0 } };

#define COMMAND_IN(regions, id, words, route, text, arg_list, ...)             \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), .name = (words), \
		.rest = (route), .doc = (text), .args = (arg_list), .run = run_##id,                        \
		.place = MK_CMD_HERE | (regions), .who = MK_CMD_FOR_DOMAIN, __VA_ARGS__ }
#define COMMAND(...) COMMAND_IN(MK_CMD_EVERY_REGION, __VA_ARGS__)
COMMAND(online, "announce online", "POST /domains/{domain}/announcements/online",
	"Sends a message to all users who are online.", text_args);
COMMAND_IN(MK_CMD_THIS_REGION, motd, "announce motd", "GET /domains/{domain}/motd",
	"Shows the message of the day.", domain_args, .result = "subject, text");
COMMAND(set, "announce motd-set", "PUT /domains/{domain}/motd",
	"Sets a message of the day: each user gets it once, now or at the next login.", set_args);
COMMAND(remove, "announce motd-remove", "DELETE /domains/{domain}/motd",
	"Removes the message of the day.", domain_args);
const struct mk_command *const announce_commands[] = { &command_online, &broadcast_to_all, &command_motd,
	&command_set, &command_remove, &broadcast_begin, &broadcast_list, &broadcast_end, &broadcast_remove,
	NULL };
