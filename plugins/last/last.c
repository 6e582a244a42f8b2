/*
 * last - Last Activity (XEP-0012): when somebody was here last, and how long the server has been running
 *
 * When the last available client of an account goes offline or loses its connection, the time is
 * stored. Anybody who may see a user's presence may ask. What clients tell of their activity
 * in presence (XEP-0256) goes to contacts as it is.
 */
#include "last.h"

#include <meerkat/compatibility.h>
#include <meerkat/move.h>
#include <meerkat/removal.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/status.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/roster.h>

#define NS "jabber:iq:last"
#define STORE_LOSS_MS 60000            /* a quicker resumption costs no write   */

static const struct mk_metric m_answered = { sizeof m_answered, MK_COUNTER, "answered_total",
	"Questions that were answered." };
static const struct mk_metric m_refused = { sizeof m_refused, MK_COUNTER, "refused_total",
	"Questions about users whose presence the asker may not see." };
static const struct mk_metric m_stored = { sizeof m_stored, MK_COUNTER, "stored_total",
	"Times that a user's last client went." };
static const struct mk_metric *const metrics[] = { &m_answered, &m_refused, &m_stored, NULL };
static const struct mk_table *const tables[] = { &last_table, NULL };

static mk_usec started;                /* when this process loaded the plugin   */

/* ---- who goes ------------------------------------------------------------------------------- */

/* A session has this while it waits for its client. Its end then says nothing about the user. */
struct lost {
	int64_t time_ms;
	struct mk_timer *timer;        /* while that time is still to be stored */
};
static uint32_t lost_slot;

static struct lost *lost_of(const struct mk_session *s) { return mk_session_slot_peek(s, lost_slot); }

static bool is_present(const struct mk_session *s)
{
	return mk_session_is_open(s) && mk_session_is_available(s) && lost_of(s) == NULL;
}

static bool is_here(const struct mk_entity *e, const struct mk_session *but)
{
	struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	for (; s != NULL; s = mk_session_next(s))
		if (s != but && is_present(s))
			return true;
	return false;
}

/* An account has at most one. */
static struct lost *unstored_loss(const struct mk_entity *e)
{
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (lost_of(s) != NULL && lost_of(s)->timer != NULL)
			return lost_of(s);
	return NULL;
}

/* Whether the user goes with s. An earlier loss then no longer counts. */
static bool leave(const struct mk_entity *e, const struct mk_session *s)
{
	struct lost *earlier = unstored_loss(e);

	if (is_here(e, s))
		return false;
	if (earlier != NULL)
		mk_timer_stop(&earlier->timer);
	return true;
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE && mk_stanza_to(ev->stanza) == NULL &&
	    mk_session_is_reachable(ev->session) && leave(ev->entity, ev->session))
		gone_add(i, mk_entity_jid(ev->entity), mk_wall_ms(),
			mk_elem_child_text(mk_stanza_elem(ev->stanza), "status", NULL), MK_CLOSE_BY_CLIENT);
	return MK_NEXT;
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct lost *l = lost_of(ev->session);

	if (ev->reason != MK_CLOSE_MOVED && mk_session_is_available(ev->session) &&
	    (l == NULL || l->timer != NULL) && leave(ev->entity, ev->session))
		gone_add(i, mk_entity_jid(ev->entity), l != NULL ? l->time_ms : mk_wall_ms(), MK_STR_NONE,
			(enum mk_close_reason)ev->reason);
}

static void store_loss(struct mk_inst *i, void *session)
{
	struct lost *l = lost_of(session);

	l->timer = NULL;
	gone_add(i, mk_entity_jid(mk_session_entity(session)), l->time_ms, MK_STR_NONE, MK_CLOSE_LOST);
}

static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	struct lost *l;

	if (!mk_session_is_available(ev->session) || lost_of(ev->session) != NULL)
		return MK_NEXT;
	l = mk_session_slot(ev->session, lost_slot);
	l->time_ms = mk_wall_ms();
	if (leave(ev->entity, ev->session))
		l->timer = mk_timer_start(i, STORE_LOSS_MS, store_loss, ev->session);
	return MK_NEXT;
}

static void on_resumed(struct mk_inst *, const struct mk_ev_session *ev)
{
	mk_session_slot_clear(ev->session, lost_slot);
}

static void lost_fini(void *data)
{
	mk_timer_stop(&((struct lost *)data)->timer);
}

static int lost_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct lost *l = data;

	mk_pack_int(p, l->timer != NULL ? l->time_ms : 0);
	return 0;
}

static int lost_unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct lost *l = data;

	l->time_ms = mk_unpack_int(u, 0, INT64_MAX);
	if (l->time_ms != 0)
		l->timer = mk_timer_start(i, STORE_LOSS_MS, store_loss, s);
	return 0;
}

static void forget_account(struct mk_inst *i, const struct mk_jid *user)
{
	gone_forget(i, user);
}

/* ---- answers ---------------------------------------------------------------------------------- */

static void answer(struct mk_inst *i, struct mk_iq_req *r, int64_t ms, struct mk_str status)
{
	struct mk_elem *q = mk_elem_new(mk_iq_arena(r), "query", NS);

	/* The clock may have been set back. */
	mk_elem_set_int(q, "seconds", ms > 0 ? ms / 1000 : 0);
	mk_elem_text_add(q, status);
	mk_metric_add(i, ANSWERED, 1);
	mk_iq_result(r, q);
}

static enum mk_verdict on_host(struct mk_inst *i, struct mk_iq_req *r)
{
	answer(i, r, (mk_now_usec() - started) / 1000, MK_STR_NONE);
	return MK_DONE;
}

/* XEP-0012 4: those who may see the user's presence. -1: the roster has to be read. */
static int may_ask(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *user,
	const struct mk_jid *asker)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *svc = mk_service_get(i, "roster", 1, &ri);
	int flags;

	if (mk_jid_bare_eq(user, asker))
		return 1;
	flags = svc != NULL ? svc->flags(ri, e, asker) : 0;
	return flags < 0 ? -1 : (flags & MK_ROSTER_FROM) != 0;
}

/* Like may_ask, but in a job. May return an error. */
static int may_ask_stored(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *asker)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *svc = mk_service_get(i, "roster", 1, &ri);
	struct mk_jid *u = mk_jid_to_bare(user), *a = mk_jid_to_bare(asker);
	struct mk_roster_item item = { .flags = 0 };
	int r = svc != NULL ? svc->get(ri, st, u, a, &item) : -MK_ENOENT;

	if (mk_jid_eq(u, a))
		r = 1;
	else
		r = r == 0 ? (item.flags & MK_ROSTER_FROM) != 0 : r == -MK_ENOENT ? 0 : r;
	mk_jid_unref(&u);
	mk_jid_unref(&a);
	return r;
}

static void refuse(struct mk_inst *i, struct mk_iq_req *r)
{
	mk_metric_add(i, REFUSED, 1);
	mk_iq_error(r, MK_ERR_FORBIDDEN, NULL);
}

/* *mk_iq_data is the time of absence, if the sessions tell it. */
static int look(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_to(r));
	struct mk_str status = { NULL, 0 };
	int64_t time_ms = 0;
	int err = may_ask_stored(i, st, user, mk_iq_from(r));

	if (err > 0)
		err = mk_blocking_check(i, st, user, mk_iq_from(r), MK_BLOCKING_PRESENCE_OUT);
	if (err == 0) {
		refuse(i, r);
	} else if (err > 0 && *mk_iq_data(r) != NULL) {
		answer(i, r, *(int64_t *)*mk_iq_data(r), MK_STR_NONE);
		err = 0;
	} else if (err > 0) {
		err = gone_get(i, st, user, &time_ms, &status);
		if (err == 0)
			answer(i, r, mk_wall_ms() - time_ms, status);
		else if (err == -MK_ENOENT)
			mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, "This user was never here.");
	}
	mk_jid_unref(&user);
	return err == -MK_ENOENT ? 0 : err;
}

/* Whether the user has a client online that no privacy list hides from the asker. */
static bool is_visible(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *asker)
{
	struct mk_inst *bi;
	const struct mk_blocking_svc *svc = mk_service_get(i, "blocking", 1, &bi);
	struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	for (; s != NULL; s = mk_session_next(s))
		if (is_present(s) && (svc == NULL || svc->allows(bi, e, s, asker, MK_BLOCKING_PRESENCE_OUT)))
			return true;
	return false;
}

static enum mk_verdict on_account(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_entity *e = mk_entity_find(mk_iq_to(r));
	int may = may_ask(i, e, mk_iq_to(r), mk_iq_from(r));
	bool is = is_visible(i, e, mk_iq_from(r));
	const struct lost *l = unstored_loss(e);
	int64_t *absent_ms = NULL;

	if (may == 0) {
		refuse(i, r);
		return MK_DONE;
	}
	if (is || l != NULL) {
		absent_ms = mk_arena_alloc(mk_iq_arena(r), sizeof *absent_ms);
		*absent_ms = is ? 0 : mk_wall_ms() - l->time_ms;
	}
	if (may > 0 && absent_ms != NULL && (is || !mk_blocking_needs_check(i, mk_entity_jid(e)))) {
		answer(i, r, *absent_ms, MK_STR_NONE);
		return MK_DONE;
	}
	*mk_iq_data(r) = absent_ms;
	return mk_iq_job(r, look);
}

static const struct mk_iq iqs[] = {
	{ .size = sizeof(struct mk_iq), .xmlns = NS, .name = "query", .fn = on_host,
		.flags = MK_IQ_GET | MK_IQ_HOST | MK_IQ_UNORDERED },
	{ .size = sizeof(struct mk_iq), .xmlns = NS, .name = "query", .fn = on_account,
		.flags = MK_IQ_GET | MK_IQ_ACCOUNT | MK_IQ_OTHERS | MK_IQ_UNORDERED },
};

/* ---- questions to clients ----------------------------------------------------------------------- */

static enum mk_verdict judge(struct mk_inst *i, struct mk_ev_stanza *ev, int may)
{
	if (may > 0)
		return MK_NEXT;
	if (may == 0)
		mk_metric_add(i, REFUSED, 1);
	ev->error = may == 0 ? MK_ERR_FORBIDDEN : MK_ERR_INTERNAL_SERVER_ERROR;
	return MK_FAIL;
}

static enum mk_verdict judge_stored(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st)
{
	return judge(i, ev, may_ask_stored(i, st, ev->to, ev->from));
}

/* XEP-0012 5: a client is not asked by somebody who may not see its presence. */
static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	int may;

	if (mk_jid_is_bare(ev->to) || ev->from == NULL || mk_stanza_type(ev->stanza) != MK_TYPE_GET ||
	    mk_elem_child(mk_stanza_elem(ev->stanza), "query", NS) == NULL)
		return MK_NEXT;
	may = may_ask(i, ev->entity, ev->to, ev->from);
	return may < 0 ? mk_ev_job(ev, judge_stored) : judge(i, ev, may);
}

/* ---- life --------------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct lost), .fini = lost_fini, .name = "lost", .version = 1,
		.pack = lost_pack, .unpack = lost_unpack };

	started = mk_now_usec();
	return mk_slot_register(m, &slot, &lost_slot);
}

static void stop(struct mk_inst *i)
{
	struct gone *g = mk_inst_data(i);
	gone_free(&g);
}

/* Export and import. 'seconds' is relative to the time of writing, so the absolute time is added. */
static int portable_write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), "query", NS);
	struct mk_str status;
	char stamp[32];
	int64_t ms;
	int r = gone_get(i, st, user, &ms, &status);

	if (r < 0)
		return r == -MK_ENOENT ? 0 : r;
	mk_time_format(stamp, ms);
	mk_elem_set_int(e, "seconds", mk_wall_ms() > ms ? (mk_wall_ms() - ms) / 1000 : 0);
	mk_elem_set(e, "stamp", stamp);
	mk_elem_text_add(e, status);
	mk_portable_put(p, e);
	return 0;
}

static int portable_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	const char *stamp = mk_elem_attr(e, "stamp");
	int64_t ms, seconds, known_ms;
	struct mk_str status;
	int r = 0;

	if (stamp == NULL || mk_time_parse(mk_strz(stamp), &ms) < 0) {
		if (mk_parse_int(mk_strz(mk_elem_attr(e, "seconds")), 0, UINT32_MAX, &seconds) < 0) {
			mk_portable_left(p, 1, "it has no time");
			return 0;
		}
		ms = mk_wall_ms() - seconds * 1000;
	}
	int found = mk_portable_is_new(p) ? -MK_ENOENT : gone_get(i, st, user, &known_ms, &status);

	if (found < 0 && found != -MK_ENOENT)
		return found;
	if (found == 0 && known_ms > ms) {
		mk_portable_left(p, 1, "the account was active here later");
		return 0;
	}
	if (!mk_portable_is_trial(p))
		r = gone_set(i, st, user, ms, mk_elem_text(e));
	if (r == 0)
		mk_portable_took(p, 1);
	return r;
}

static int portable_remove(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *, struct mk_portable *p)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };

	mk_portable_took(p, 1);
	return mk_portable_is_trial(p) ? 0 : mk_store_failure(mk_delete(st, &last_table, key));
}

static const struct mk_portable_takes takes[] = { { "query", NS, 0 }, { 0 } };
static const struct mk_portable_svc portable = { .size = sizeof portable, .what = "last activity",
	.takes = takes, .write = portable_write, .read = portable_read, .remove = portable_remove,
	.tables = "last" };

static int start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal, .forget = forget_account };
	static const struct mk_move_table own = { sizeof own, &last_table, "name", true, NULL };
	int r;

	mk_inst_set_data(i, gone_new());
	if ((r = mk_job_threads(i, 4)) < 0 ||      /* the one that writes pauses */
	    (r = mk_iq_handle(i, &iqs[0])) < 0 || (r = mk_iq_handle(i, &iqs[1])) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_COPY, MK_M_PRESENCE, on_in)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_COPY, on_close)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_COPY, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_COPY, on_resumed)) < 0 ||
	    (r = mk_move_table_add(&own)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 10, MK_M_IQ, on_deliver)) < 0 ||
	    (r = mk_service_offer(i, "portable", 1, &portable)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS)) < 0) {
		stop(i);
		mk_inst_set_data(i, NULL);
	}
	return r;
}

static const char *const needs[] = { "?svc:roster/1", NULL };

MK_PLUGIN(last, "last", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Tells when somebody was here last (XEP-0012).", .needs = needs, .tables = tables,
	.metrics = metrics, .commands = last_commands, .load = load, .start = start, .stop = stop)
