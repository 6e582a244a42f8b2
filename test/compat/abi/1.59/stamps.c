/*
 * stamps.c - a plugin of interface 1.59: stamps the messages that clients send
 *
 * A message whose text is a word of the settings gets <stamp/> with that word's label and two
 * counters of the session. One counter is in a slot that is packed. The other slot has no pack
 * function, as 1.59 allowed, and starts again after an upgrade. Also uses: a map of settings, a rate
 * limit, a request to all nodes, steps, the service of old-polls, a message in a
 * user's name, and a part of the account export.
 */
#include <meerkat/plugin.h>
#include <meerkat/rate.h>
#include <meerkat/send.h>
#include <meerkat/svc/portable.h>

#include "polls.h"

#define NS "urn:test:stamps"

struct word { const char *label; int64_t per_day; };
static const struct mk_conf_item word_items[] = {
	MK_CONF_STR(struct word, label, "none", "The label of the stamp."),
	MK_CONF_I(struct word, per_day, "0", "0..", "Messages with this word in a day; 0: no limit."),
	{ 0 }
};
static const struct mk_conf_schema word_schema = MK_CONF_SCHEMA(struct word, word_items);

struct conf { struct mk_conf_map words; };
static const struct mk_conf_item items[] = {
	MK_CONF_ENTRIES(struct conf, words, &word_schema, "The words that get a stamp."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

static const struct mk_metric steps_total = { sizeof steps_total, MK_COUNTER, "steps_total",
	"Steps of messages that this plugin has handled." };
static const struct mk_metric *const metrics[] = { &steps_total, NULL };

/* ---- stamps ---- */

static uint32_t packed_slot, unpacked_slot;

static int pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s, const void *data,
	struct mk_pack *p)
{
	(void)i, (void)e, (void)s;
	mk_pack_int(p, *(const int64_t *)data);
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)i, (void)e, (void)s;
	*(int64_t *)data = mk_unpack_int(u, 0, INT64_MAX);
	return mk_unpack_ok(u) && version == 3 ? 0 : -MK_EINVAL;
}

static int load(struct mk_module *m)
{
	static const struct mk_slot packed = { .size = sizeof packed, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(int64_t), .name = "stamped", .version = 3, .pack = pack, .unpack = unpack };
	static const struct mk_slot unpacked = { .size = sizeof unpacked, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(int64_t) };
	int r = mk_slot_register(m, &packed, &packed_slot);

	return r < 0 ? r : mk_slot_register(m, &unpacked, &unpacked_slot);
}

static enum mk_verdict stamp(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct conf *conf = mk_inst_conf(i);
	struct mk_str body = mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL);

	for (uint32_t k = 0; k < conf->words.n && ev->session != NULL; k++) {
		const struct mk_conf_entry *entry = &conf->words.v[k];
		const struct word *word = entry->values;
		struct mk_elem *e;

		if (!mk_str_eqz(body, entry->name))
			continue;
		if (!mk_rate_take(mk_inst_data(i), entry->name, word->per_day, 86400000,
		    mk_now_usec() / 1000))
			return mk_ev_refuse(ev, MK_ERR_POLICY_VIOLATION, "That word was used too often.");
		e = mk_ev_add(ev, "stamp", NS);
		mk_elem_set(e, "label", word->label);
		mk_elem_set_int(e, "packed", ++*(int64_t *)mk_session_slot(ev->session, packed_slot));
		mk_elem_set_int(e, "unpacked", ++*(int64_t *)mk_session_slot(ev->session, unpacked_slot));
	}
	return MK_NEXT;
}

static bool wants_steps(struct mk_inst *i, const struct mk_stanza *s)
{
	(void)i;
	return mk_stanza_type(s) == MK_TYPE_CHAT;
}

static void on_step(struct mk_inst *i, const struct mk_step *step)
{
	if (step->plugin != NULL && strcmp(step->plugin, mk_inst_plugin(i)) == 0)
		mk_metric_add(i, 0, 1);
}

/* ---- <echo/>: each node answers with the text of the request ---- */

static void echo(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)i, (void)e;
	mk_cluster_answer(&q, 0, m->bytes);
}

static void echoed(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct mk_iq_req *r = data;
	struct mk_elem *answer = mk_elem_new(mk_iq_arena(r), "echo", NS);

	(void)i;
	for (size_t k = 0; replies != NULL && k < n; k++)
		if (replies[k].err == 0)
			mk_elem_add_text(answer, "node", NULL, replies[k].bytes);
	mk_iq_result(r, answer);
}

static enum mk_verdict on_echo(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "echo",
		.node = MK_CLUSTER_ALL, .bytes = mk_elem_text(mk_iq_payload(r)) };

	mk_cluster_ask(i, &m, 30000, echoed, r);
	return MK_DONE;
}

/* ---- the number of polls, in an export and in a message ---- */

static int64_t count_polls(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct polls_svc *polls = mk_service_get(i, "polls", 1, &giver);

	return polls != NULL ? polls->count(giver, st, mk_jid_domain(user)) : -MK_EAGAIN;
}

static int write_export(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "polls", NS);
	int64_t n = count_polls(i, st, user);

	if (n < 0)
		return (int)n;
	mk_elem_set_int(e, "count", n);
	mk_portable_put(p, e);
	return 0;
}
static const struct mk_portable_svc portable = { .size = sizeof portable, .what = "polls",
	.write = write_export };

static int remind(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *from = mk_cmd_arg_account(c, "from", st);
	const char *why = "it was not sent";
	struct mk_stanza *s;
	int r;

	if (from == NULL)
		return -MK_ENOENT;
	s = mk_stanza_new(MK_MESSAGE, "chat", from, mk_cmd_arg_jid(c, "to"));
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, MK_STR("Please vote."));
	r = mk_send_and_wait(i, st, &s, &why);
	return r < 0 ? mk_cmd_fail(c, r, "%s", why) : 0;
}
static const struct mk_arg remind_args[] = { { "from", MK_ARG_JID, false, "the sender" },
	{ "to", MK_ARG_JID | MK_ARG_ANYBODY, false, "the recipient" }, { 0 } };
static const struct mk_command remind_command = { .size = sizeof remind_command, .name = "old-stamps remind",
	.doc = "Sends a reminder in a user's name.", .args = remind_args, .run = remind,
	.who = MK_CMD_FOR_ACCOUNT };
static const struct mk_command *const commands[] = { &remind_command, NULL };

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq, .flags = MK_IQ_GET | MK_IQ_HOST, .xmlns = NS,
		.name = "echo", .fn = on_echo };
	int r;

	if ((r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_MESSAGE, stamp)) < 0 ||
	    (r = mk_iq_handle(i, &iq)) < 0 || (r = mk_cluster_handle(i, "echo", 1, echo)) < 0 ||
	    (r = mk_steps_watch(i, wants_steps, on_step)) < 0 ||
	    (r = mk_service_offer(i, "portable", 1, &portable)) < 0)
		return r;
	mk_inst_set_data(i, mk_rate_new());
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct mk_rate *rate = mk_inst_data(i);

	mk_rate_free(&rate);
}

static const char *const needs[] = { "svc:polls/1", NULL };

MK_PLUGIN(stamps, "old-stamps", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .license = "BSD-2-Clause",
	.summary = "Made for tests.", .needs = needs, .conf = &schema, .metrics = metrics,
	.commands = commands, .load = load, .start = start, .stop = stop)
