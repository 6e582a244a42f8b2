/*
 * chat - commands for chats, for apps and backends that know no XMPP
 *
 * It stores nothing. Each command becomes the stanza that a client would send, or reads from the plugin that
 * owns the data.
 */
#include "events.h"

#include <meerkat/rate.h>
#include <meerkat/removal.h>
#include <meerkat/svc/rooms.h>

#define MINUTE_MS 60000
#define PRIO_BEFORE_GUARDS 70

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct chat_conf, rate, "600", "0..",
		"Requests that an account may make per minute. Its list and history do not count. "
		"0: no limit."),
	MK_CONF_FIELD(struct chat_conf, repeat_window, int64_t, MK_CONF_DURATION, 0, "10m", "1s..1d",
		"How long a repeated send with the same client_id makes no second message."),
	MK_CONF_I(struct chat_conf, max_streams, "20", "1..1000",
		"Event streams that a user may have open. Backends may have as many more for her."),
	MK_CONF_B(struct chat_conf, online_members, "no",
		"The members of a MUC Light group see who of them is online, as contacts do."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct chat_conf, items);

static const struct mk_metric m_repeats = { sizeof m_repeats, MK_COUNTER, "repeats_total",
	"Repeated sends that made no second message." };
static const struct mk_metric m_limited = { sizeof m_limited, MK_COUNTER, "limited_total",
	"Requests that were refused because their account made too many." };
static const struct mk_metric *const metrics[] = { &m_repeats, &m_limited, NULL };

struct state {
	struct mk_rate *rate;
	struct repeats *repeats;
	struct refusals *refusals;
};

struct repeats *repeats_of(const struct mk_inst *i)
{
	return ((const struct state *)mk_inst_data(i))->repeats;
}

struct refusals *refusals_of(const struct mk_inst *i)
{
	return ((const struct state *)mk_inst_data(i))->refusals;
}

bool admit(struct mk_inst *i, const struct mk_jid *account, struct mk_cluster_question **q)
{
	const struct chat_conf *conf = mk_inst_conf(i);
	const struct state *state = mk_inst_data(i);

	if (mk_rate_take(state->rate, mk_jid_full(account), conf->rate, MINUTE_MS, mk_now_usec() / 1000))
		return true;
	mk_metric_add(i, LIMITED, 1);
	reply(q, failure("limit", MK_CMD_TOO_MANY_REQUESTS));
	return false;
}

static bool is_not_its_room(struct mk_inst *giver, const void *, void *arg)
{
	const struct mk_jid **room = arg;

	if (mk_claim_is_of(giver, *room))
		*room = NULL;
	return *room != NULL;
}

/* Addresses that a plugin claims and that are no rooms, as those of a gateway, stand for people. */
enum chat_type chat_type_of(struct mk_inst *i, const struct mk_jid *with)
{
	const struct mk_str domain = mk_claim_domain(with);

	if (mk_jid_local(with).n == 0 || !mk_jid_is_bare(with))
		return CHAT_UNSUPPORTED;
	if (mk_claim_writes_to_accounts(with))
		return CHAT_GROUP;
	if (domain.n != 0)
		mk_service_each(i, domain, "room-readers", 1, is_not_its_room, &with);
	return with != NULL ? CHAT_DIRECT : CHAT_UNSUPPORTED;
}

static void on_reading(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	reply_from_job(i, m, q, mk_streq(m->name, ASK_LIST) ? list_read : history_read);
}

/* A search of all chats asks each group's archive, so it counts as a request. */
static void on_search(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL && m->about != NULL && chat_type_of(i, m->about) != CHAT_GROUP &&
		!admit(i, m->about, &q))
		return;
	reply_from_job(i, m, q, search_read);
}

static void stop(struct mk_inst *i)
{
	struct state *state = mk_inst_data(i);

	mk_rate_free(&state->rate);
	repeats_free(&state->repeats);
	refusals_free(&state->refusals);
	mk_free(state);
}

static int start(struct mk_inst *i)
{
	static const struct {
		const char *name;
		mk_cluster_fn *fn;
	} handlers[] = {
		{ ASK_SEND, on_send },
		{ ASK_SEND_ONCE, on_send },
		{ ASK_TYPING, on_typing },
		{ ASK_BARRIER, on_barrier },
		{ ASK_PASSED, on_passed },
		{ ASK_REQUEST, on_request },
		{ ASK_HISTORY, on_reading },
		{ ASK_LIST, on_reading },
		{ ASK_SEARCH, on_search },
	};
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.forget = recipients_forget };
	struct state *state = mk_alloc(sizeof *state);
	int r = 0;

	*state = (struct state){ mk_rate_new(), repeats_new(), refusals_new() };
	mk_inst_set_data(i, state);
	for (size_t k = 0; r == 0 && k < sizeof handlers / sizeof *handlers; k++)
		r = mk_cluster_handle_read_only(i, handlers[k].name, 1, handlers[k].fn);
	if (r == 0)
		r = mk_on_stanza_deliver(i, PRIO_BEFORE_GUARDS, MK_M_MESSAGE | MK_M_ERROR, on_deliver);
	if (r == 0)
		r = mk_removal_handle(i, &removal);
	if (r == 0)
		r = watchers_start(i);
	if (r == 0)
		r = fellows_start(i);
	if (r == 0)
		r = streams_start(i);
	if (r < 0)
		stop(i);
	return r;
}

static int load(struct mk_module *m)
{
	const int r = watchers_load(m);

	return r < 0 ? r : fellows_load(m);
}

static const char *const needs[] = { "?svc:archive/1", "?svc:inbox/1", NULL };

MK_PLUGIN(chat, "chat", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lets apps and backends chat in JSON, by commands and over HTTP.", .needs = needs,
	.conf = &schema, .metrics = metrics, .commands = chat_commands, .load = load, .start = start,
	.stop = stop, .worker_stop = streams_worker_stop)
