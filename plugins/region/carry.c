/*
 * carry.c - see carry.h
 */
#include "carry.h"

#include <meerkat/carry.h>
#include <meerkat/list.h>
#include <meerkat/region.h>

#include "conf.h"
#include "conn.h"
#include "directory.h"
#include "members.h"
#include "rpc.h"

#define STREAM "stream"
#define COMMAND "command"
#define QUESTION "question"
/* Idle clients should cost little. The heartbeats of the regions notice a cut long before this. */
#define SILENCE_MS 300000

struct channel {
	struct mk_list node;           /* in channels, if end is set            */
	struct conn *conn;
	struct mk_carried *end;        /* NULL: accepted, and not taken by the core yet */
	char *first;                   /* frame, on the way to another worker   */
	size_t first_n;
};

static _Thread_local struct mk_list channels;  /* of this worker; zeroed at first */

static struct mk_list *own_channels(void)
{
	if (channels.next == NULL)
		mk_list_init(&channels);
	return &channels;
}

/* ---- connections ---------------------------------------------------------------------- */

static void channel_free(struct channel *ch)
{
	if (ch->end != NULL)
		mk_list_remove(&ch->node);
	mk_free(ch->first);
	mk_free(ch);
}

static void channel_close(void *channel, const char *why)
{
	struct channel *ch = channel;

	conn_close(ch->conn, why);
	channel_free(ch);
}

static void channel_send(void *channel, struct mk_str head, struct mk_str body)
{
	conn_send(((struct channel *)channel)->conn, head, body);
}

static void on_opened(struct conn *c)
{
	struct channel *ch;

	if (conn_data(c) != NULL)
		return;
	ch = mk_alloc(sizeof *ch);
	ch->conn = c;
	conn_set_data(c, ch);
}

static void take(struct channel *ch, struct mk_str first)
{
	const char *why = NULL;

	ch->end = mk_carried_accept(ch, first, &why);
	if (ch->end == NULL) {
		channel_close(ch, why);
		return;
	}
	mk_list_push(own_channels(), &ch->node);
	mk_free(ch->first);
	ch->first = NULL;
	mk_metric_add(region_inst, METRIC_CARRIED, 1);
}

static void on_arrived(struct conn *c)
{
	struct channel *ch = conn_data(c);

	take(ch, (struct mk_str){ ch->first, ch->first_n });
}

static void on_frame(struct conn *c, struct mk_str bytes)
{
	struct channel *ch = conn_data(c);
	unsigned worker;

	if (ch->end != NULL) {
		mk_carried_receive(ch->end, bytes);
		return;
	}
	worker = mk_carried_worker(bytes);
	if (worker == mk_worker_here()) {
		take(ch, bytes);
		return;
	}
	ch->first = memcpy(mk_alloc(bytes.n), bytes.p, bytes.n);
	ch->first_n = bytes.n;
	if (!conn_go(c, worker, on_arrived))
		channel_close(ch, NULL);
}

static void on_closed(struct conn *c, const char *)
{
	struct channel *ch = conn_data(c);
	struct mk_carried *end;

	if (ch == NULL)
		return;
	end = ch->end;
	channel_free(ch);
	if (end != NULL)
		mk_carried_lost(end);
}

static const struct conn_ops ops = { .opened = on_opened, .frame = on_frame, .closed = on_closed,
	.silence_ms = SILENCE_MS };

static void *channel_open(unsigned region, struct mk_carried *end)
{
	struct channel *ch;

	if (region == region_self() || !region_is_reachable((region_id)region))
		return NULL;
	ch = mk_alloc(sizeof *ch);
	ch->conn = conn_open((region_id)region, STREAM, &ops, ch);
	if (ch->conn == NULL) {
		mk_free(ch);
		return NULL;
	}
	ch->end = end;
	mk_list_push(own_channels(), &ch->node);
	return ch;
}

static void on_region(region_id r, bool is_reachable)
{
	struct mk_list lost, *n, *next;

	if (is_reachable)
		return;
	/* The end of one stream may close another channel, so they are collected first. */
	mk_list_init(&lost);
	for (n = own_channels()->next; n != &channels; n = next) {
		next = n->next;
		if (conn_peer(MK_CONTAINER(n, struct channel, node)->conn) == r) {
			mk_list_remove(n);
			mk_list_push(&lost, n);
		}
	}
	while ((n = mk_list_first(&lost)) != NULL) {
		struct channel *ch = MK_CONTAINER(n, struct channel, node);
		struct mk_carried *end = ch->end;

		channel_close(ch, NULL);
		mk_carried_lost(end);
	}
}

/* ---- requests ------------------------------------------------------------------------- */

static int call(struct mk_store *st, unsigned region, bool is_command, struct mk_str request,
	struct mk_str *reply_out, int64_t limit_ms)
{
	return rpc_call(st, (region_id)region, is_command ? COMMAND : QUESTION, request, reply_out, limit_ms);
}

static int on_command(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	return mk_region_run_command(st, request, reply_out);
}

static int on_question(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	return mk_region_answer(st, request, reply_out);
}

/* ---- where things are ----------------------------------------------------------------- */

static unsigned here(void) { return region_self(); }

static uint64_t others(void) { return region_members() & ~(UINT64_C(1) << region_self()); }

static void name(unsigned region, char name_out[MK_REGION_NAME]) { region_name((region_id)region, name_out); }

static unsigned unless_here(region_id r)
{
	return region_self() != REGION_NONE && r != region_self() ? r : 0;
}

static unsigned region_of(const struct mk_jid *j)
{
	if (mk_jid_local(j).n == 0 && mk_domain_type(j) != NULL)
		return unless_here(directory_placed(mk_jid_domain(j)));
	return unless_here(directory_locate(j, mk_region_address_of(j)));
}

static unsigned region_for_new(const struct mk_jid *j)
{
	region_id entry = directory_entry(j);

	return unless_here(entry != REGION_NONE ? entry : directory_placed(mk_jid_domain(j)));
}

static const char *redirect(void)
{
	const char *address = region_conf()->redirect;

	return address != NULL && *address != '\0' ? address : NULL;
}

int carry_start(struct mk_inst *i)
{
	static const struct mk_carrier carrier = { .size = sizeof carrier, .here = here, .others = others,
		.region_of = region_of, .region_for_new = region_for_new, .name = name, .call = call,
		.redirect = redirect, .open = channel_open, .send = channel_send, .close = channel_close };

	conn_serve(STREAM, &ops);
	rpc_serve(COMMAND, on_command);
	rpc_serve(QUESTION, on_question);
	region_watch(on_region);
	return mk_service_offer(i, MK_CARRIER, 1, &carrier);
}
