/*
 * main/losses.c - see losses.h
 */
#include "main/losses.h"

#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "main/inside.h"
#include "session/pack.h"
#include "session/walk.h"
#include "stream/carry.h"
#include "tls/tls.h"
#include "base/ban.h"

struct count {
	struct mk_losses *losses;
	bool is_packed, with_far;
	struct mk_pack *scratch;
};

/* MK_LOSS_COUNT: nothing lasting keeps the connection from being handed over. */
static enum mk_loss connection_loss(struct count *c, struct mk_stream *st)
{
	mk_pack_clear(c->scratch);
	if (st->conn->tls != NULL && mk_tls_pack(st->conn->tls, c->scratch) < 0)
		return MK_LOSS_TLS;
	if (st->busy == 0 && mk_stream_pack_connection(st, c->scratch) == -MK_EPERM)
		return MK_LOSS_TRANSPORT;
	return MK_LOSS_COUNT;
}

static void add(struct count *c, enum mk_loss why, bool can_resume)
{
	if (why == MK_LOSS_COUNT && !c->is_packed)
		return;
	c->losses->clients[why != MK_LOSS_COUNT ? why : MK_LOSS_BUSY]++;
	c->losses->can_resume += can_resume;
}

static void count_session(struct count *c, const struct mk_session *s)
{
	bool can_resume = (s->flags & MK_SES_RESUMABLE) != 0;

	if (s->stream == NULL || (s->flags & (MK_SES_PACKED | MK_SES_CLOSING)))
		return;
	if (c->is_packed && !mk_session_slots_are_ready(s, c->scratch)) {
		add(c, MK_LOSS_BUSY, false);
	} else if (mk_stream_is_carried(s->stream)) {
		add(c, MK_LOSS_REGION, can_resume);
	} else if (mk_stream_is_guest(s->stream)) {
		add(c, c->with_far ? MK_LOSS_COUNT : MK_LOSS_NODE, can_resume);
	} else {
		add(c, connection_loss(c, s->stream), can_resume);
	}
}

static bool count_entity(struct mk_entity *e, void *arg)
{
	struct count *c = arg;
	const struct mk_module *m;

	mk_pack_clear(c->scratch);
	m = mk_entity_dropped_by(e, c->is_packed ? c->scratch : NULL);
	if (m != NULL) {
		c->losses->rooms++;
		c->losses->room_plugin = m->plugin->name;
	}
	for (const struct mk_session *s = e->sessions; s != NULL; s = s->next)
		count_session(c, s);
	return true;
}

/* Only the session's home node knows whether the client can resume. */
static void count_proxy(struct mk_stream *st, void *arg)
{
	struct count *c = arg;

	add(c, c->with_far ? connection_loss(c, st) : MK_LOSS_NODE, false);
}

static void count_worker(struct mk_worker *, void *arg)
{
	struct count *c = arg;

	c->scratch = mk_pack_new(true);
	if (mk_entities_slice(mk_call_cursor(), count_entity, c)) {
		c->losses->clients[MK_LOSS_LOGIN] += mk_streams_logging_in();
		c->losses->clients[MK_LOSS_REGION] += mk_entries_count();
		if (mk_cluster != NULL)
			mk_cluster->proxies_each_unpacked(count_proxy, c);
	}
	mk_pack_free(&c->scratch);
}

static void count_links(struct mk_losses *losses)
{
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		const struct mk_transport *t = mk_plugin_transport(x->module->plugin);
		uint32_t lost;

		if (t == NULL || t->upgrade_losses == NULL)
			continue;
		lost = t->upgrade_losses(x->inst);
		losses->clients[MK_LOSS_LINK] += lost;
		if (lost != 0)
			losses->link_plugin = x->module->plugin->name;
	}
}

void mk_losses_count(bool is_packed, bool with_far, struct mk_losses *out)
{
	struct count c = { out, is_packed, with_far, NULL };

	*out = (struct mk_losses){ 0 };
	mk_workers_call(count_worker, &c);
	count_links(out);
}

int64_t mk_losses_clients(const struct mk_losses *l)
{
	int64_t n = 0;

	for (int why = 0; why < MK_LOSS_COUNT; why++)
		n += l->clients[why];
	return n;
}

void mk_losses_describe(const struct mk_losses *l, struct mk_buf *out)
{
	static const char *const reasons[MK_LOSS_COUNT] = {
		[MK_LOSS_LOGIN] = "in the middle of a login",
		[MK_LOSS_TLS] = "with TLS 1.2 or other TLS state that can't be handed over",
		[MK_LOSS_TRANSPORT] = "on a transport that can't hand the connection over",
		[MK_LOSS_NODE] = "shared with another node while the number of workers changes",
		[MK_LOSS_REGION] = "shared with another region",
		[MK_LOSS_BUSY] = "with a request that did not finish in time",
		[MK_LOSS_LINK] = "in a transfer through plugin ",
	};
	const char *const plugins[MK_LOSS_COUNT] = { [MK_LOSS_LINK] = l->link_plugin };
	const char *separator = "";

	for (int why = 0; why < MK_LOSS_COUNT; why++) {
		if (l->clients[why] == 0)
			continue;
		mk_buf_printf(out, "%s%lld %s %s%s", separator, (long long)l->clients[why],
			l->clients[why] == 1 ? "client" : "clients", reasons[why],
			plugins[why] != NULL ? plugins[why] : "");
		separator = "; ";
	}
	if (l->rooms != 0)
		mk_buf_printf(out, "%s%lld %s whose state is not packed by plugin %s", separator,
			(long long)l->rooms, l->rooms == 1 ? "room" : "rooms", l->room_plugin);
}
