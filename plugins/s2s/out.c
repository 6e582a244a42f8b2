/*
 * s2s/out.c - the life of an outgoing stream: its start, its end, and what follows a break or a drain
 *
 * A stream that the server has opened may carry our stanzas, too (XEP-0288). It belongs to in.c; once it is
 * over, what is left goes by a stream that we open.
 */
#include "out.h"

#define END_MS 5000                    /* for the server's end of a stream  */

struct mk_inst *out_inst(const struct out *o) { return inst(o); }
struct out *out_next(const struct out *o) { return o->next; }
struct remote *out_remote(const struct out *o) { return o->remote; }
struct route **out_routes(struct out *o) { return &o->routes; }
bool out_is_stopped(const struct out *o) { return o->is_stopped; }
bool out_is_in_line(const struct out *o) { return o->turn.line != NULL; }
bool out_is_urgent(const struct out *o) { return o->remote->questions != NULL; }
struct acks *out_acks(struct out *o) { return &o->acks; }
const struct mk_jid *out_from(const struct out *o) { return o->from; }
const struct in *out_host(const struct out *o) { return o->host; }
const char *out_awaited(const struct out *o) { return o->awaited; }
bool out_is_packed(const struct out *o)
{
	char node[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, node);
	return o->remote->entity != NULL && node[0] == '\0';
}

void out_unlist(struct out *o)
{
	struct out **at = &o->remote->outs;

	while (*at != o)
		at = &(*at)->next;
	*at = o->next;
}

void out_free(struct out *o)
{
	login_cancel_posh(o);
	if (o->own_lookup != NULL)
		o->own_lookup->out = NULL;
	mk_free(o->own_dns);
	mk_jid_unref(&o->from);
	places_clear(o);
	acks_free(&o->acks);
	mk_free(o->id);
	mk_free(o->why);
	mk_free(o->awaited);
	mk_free(o);
}

void out_deactivate(struct out *o)
{
	mk_timer_stop(&o->timer);
	share_end(&o->share);
	line_leave(&o->turn, o->remote->all);
	if (o->has_worked)
		mk_metric_add(inst(o), M_OUT, -1);
	o->has_worked = o->is_ready = false;
}

void out_end(struct out *o, uint16_t error, const char *why)
{
	struct remote *r = o->remote;
	struct question *q;

	out_deactivate(o);
	/* Stanzas sent before a graceful stop will arrive, so they are not queued again. */
	if (!o->is_stopped)
		remote_back(r, o, acks_give_up(&o->acks));
	out_unlist(o);
	while ((q = o->asked) != NULL) {
		o->asked = q->next;
		question_back(r->inst, q, "remote-server-timeout");
	}
	remote_lost(r, o, error, why);
	o->is_over = true;
	if (o->phase != LOOKS_UP)
		out_free(o);
}

void out_disconnect(struct out *o)
{
	struct mk_xmlstream *x = o->x;

	acks_lost(&o->acks);
	o->x = NULL;
	if (o->host != NULL)
		in_end(o->host);
	else if (x != NULL)
		mk_xmlstream_close(x, NULL, NULL);
	o->host = NULL;
}

void out_stop(struct out *o)
{
	o->is_stopped = true;
	out_disconnect(o);
	out_end(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "this server talks with no others now");
}

struct out *out_new(struct remote *r, const struct mk_jid *from)
{
	struct out *o = mk_alloc(sizeof *o);

	o->remote = r;
	o->from = mk_jid_ref(from);
	acks_init(&o->acks, o);
	o->next = r->outs;
	r->outs = o;
	record_begin(r->record, TO_IT);
	record_set(r->record, STATE_CONNECTING);
	connect_start(o);
	return o;
}

struct out *out_restore(struct remote *r, const struct mk_jid *from, const char *id)
{
	struct out *o = mk_alloc(sizeof *o);

	o->remote = r;
	o->from = mk_jid_ref(from);
	acks_init(&o->acks, o);
	o->next = r->outs;
	r->outs = o;
	o->phase = PAUSES;
	o->broke = mk_now_usec();
	o->awaited = id != NULL ? mk_strdup(id) : NULL;
	o->timer = mk_timer_start(r->inst, id != NULL ? RESUME_MS : 0, connect_after_pause, o);
	record_set(r->record, STATE_CONNECTING);
	return o;
}

bool out_has_work(const struct out *o)
{
	const struct route *t = o->routes;

	/* Other domains can find a stream for themselves. */
	while (t != NULL && !(t->remote == o->remote && t->first != NULL))
		t = t->beside;
	return t != NULL || o->acks.n != 0;
}

/* True if the server may be waiting for our count of its stanzas (XEP-0288). */
static bool is_awaited(const struct out *o)
{
	return o->is_bidi && o->phase == TALKS && o->acks.id != NULL && o->acks.handled != 0;
}

void out_reconnect(struct out *o)
{
	login_reset(o);
	if (!out_has_work(o) && !is_awaited(o)) {
		out_end(o, 0, NULL);
		return;
	}
	if (o->acks.n != 0 && ++o->acks.tries > TRIES_MAX) {
		out_end(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "the stream to that server breaks again and again");
		return;
	}
	out_deactivate(o);
	if (o->broke == 0)
		o->broke = mk_now_usec();
	record_set(o->remote->record, STATE_CONNECTING);
	if (o->acks.tries > 1)
		connect_failed(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "the stream to that server breaks");
	else
		connect_start(o);
}

void out_break(struct out *o, const char *why)
{
	SAY(o, "%s", why);
	out_disconnect(o);
	out_reconnect(o);
}

static void ended_too_late(struct mk_inst *, void *data)
{
	struct out *o = data;

	o->timer = NULL;
	out_disconnect(o);
	out_reconnect(o);
}

void out_finish(struct out *o)
{
	if (o->acks.counts && o->acks.n != 0) {
		acks_flush(&o->acks);
	} else if (o->host != NULL) {
		in_finish(o->host);
	} else if (!o->is_finished && acks_tell(&o->acks)) {
		if (o->is_drained)
			mk_xmlstream_write(o->x, stream_error("system-shutdown"));
		mk_xmlstream_finish(o->x);
		o->is_finished = true;
	}
}

void out_await_end(struct out *o)
{
	mk_timer_stop(&o->timer);
	o->timer = mk_timer_start(inst(o), END_MS, ended_too_late, o);
}

void out_told(struct out *o)
{
	if (o->phase == ENDS)
		out_finish(o);
}

void out_close(struct out *o)
{
	if (o->phase == ENDS)
		return;
	if (!o->is_ready) {
		out_disconnect(o);
		out_end(o, 0, NULL);
		return;
	}
	share_end(&o->share);
	o->phase = ENDS;
	o->is_ready = false;
	out_await_end(o);
	out_finish(o);
}

static bool has_waiting(const struct out *o)
{
	const struct route *t = o->routes;

	while (t != NULL && t->first == NULL)
		t = t->beside;
	return t != NULL;
}

bool out_flush(struct out *o)
{
	acks_flush(&o->acks);
	/* A server that could not be reached a moment ago is not waited for. */
	return (!has_waiting(o) && o->acks.n == 0) || (o->broke != 0 && o->phase == PAUSES);
}

bool out_can_resume(const struct out *o)
{
	uint32_t handled;

	if (o->host == NULL)
		return o->acks.id != NULL;
	return in_tally(o->host, &handled) != NULL || in_can_hand_over(o->host);
}

bool out_drain(struct out *o)
{
	bool is_upgrade = o->remote->all->stage == MK_DRAIN_UPGRADE;

	if (o->phase == ENDS)
		return false;
	/* The peer may already write by it, and only a stream that is ready can be resumed or drained. */
	if (is_upgrade && !o->is_ready && o->is_bidi && o->x != NULL && !out_can_resume(o))
		return false;
	if (!o->is_ready || (is_upgrade && out_can_resume(o)))
		return true;
	acks_flush(&o->acks);
	if (is_upgrade && in_from_out(o) != -MK_EPERM)
		return false;
	/* Without XEP-0198, what TCP has not acknowledged at the end would be sent again. */
	if (o->asked != NULL || (!is_upgrade && has_waiting(o)) || (!o->acks.counts && o->acks.n != 0))
		return false;
	if (drain_is_stopping())
		acks_last(&o->acks);
	o->is_drained = true;
	out_close(o);
	return false;
}

bool out_answers(const struct out *o, const struct mk_jid *from)
{
	return o->host != NULL && o->is_ready && in_knows(o->host, from);
}

bool out_takes_more(const struct out *o)
{
	return o->phase != TALKS || o->is_zero || (o->offers.dialback && !o->has_enough);
}

/* ---- a stream that the server has opened (XEP-0288) ----------------------------------- */

struct out *out_over(struct mk_inst *i, struct in *host, struct mk_xmlstream *x,
	const struct mk_jid *domain, const struct mk_jid *ours)
{
	struct remote *r = remote_get(i, domain);
	struct out *o = mk_alloc(sizeof *o);

	o->remote = r;
	o->from = mk_jid_ref(ours);
	o->phase = TALKS;
	o->x = x;
	o->host = host;
	acks_init(&o->acks, o);
	o->is_ready = acks_begin(&o->acks, i, x, false);
	o->next = r->outs;
	r->outs = o;
	return o;
}

void out_counts(struct out *o, uint32_t handled) { acks_count(&o->acks, handled); }
void out_pause(struct out *o) { o->is_ready = false; }

void out_continue(struct out *o)
{
	routes_flush(o);
	acks_ask(&o->acks);
}

static void leave(struct out *o)
{
	acks_lost(&o->acks);
	o->x = NULL;
	o->host = NULL;
	o->is_ready = false;
}

void out_leave(struct out *o, const char *id)
{
	bool has_counted = o->acks.counts && o->acks.n != 0;

	leave(o);
	if (id == NULL || !has_counted) {
		out_reconnect(o);
		return;
	}
	login_reset(o);
	o->broke = mk_now_usec();
	o->phase = PAUSES;
	o->awaited = mk_strdup(id);
	mk_timer_stop(&o->timer);
	o->timer = mk_timer_start(inst(o), RESUME_MS, connect_after_pause, o);
}

void out_leave_for_good(struct out *o)
{
	leave(o);
	o->is_stopped = true;
	out_end(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "this server stops");
}

void out_resumed(struct out *o, const char *id, uint32_t handled)
{
	struct out *old = o->remote->outs;

	out_counts(o, handled);
	while (old != NULL && !mk_streq(old->awaited, id))
		old = old->next;
	if (old == NULL)
		return;
	acks_taken(&old->acks, handled);
	out_end(old, 0, NULL);
}
