/*
 * session/ending.c - see ending.h
 */
#include "session/ending.h"

#include "base/log.h"
#include "loop/worker.h"
#include "session/backlog.h"
#include "session/parcel.h"
#include "base/ban.h"

/* Freed by its parcel, which stays in the queue if the timer comes first. */
struct wait {
	struct mk_wtimer timer;
	void (*fn)(void *arg); /* NULL once it was called */
	void *arg;
	bool is_second_pass;
};

static void end_wait(struct mk_wtimer *t)
{
	struct wait *w = MK_CONTAINER(t, struct wait, timer);
	void (*fn)(void *arg) = w->fn;

	w->fn = NULL;
	if (fn != NULL)
		fn(w->arg);
}

static void on_turn(struct mk_parcel *p, struct mk_entity *)
{
	struct wait *w = p->data;

	/* The stanzas are handled. Their answers, and what they have posted to the account, came later. */
	if (!w->is_second_pass) {
		w->is_second_pass = true;
		mk_parcel_send(p);
		return;
	}
	mk_parcel_free(p);
	mk_wtimer_stop(&w->timer);
	end_wait(&w->timer);
	mk_free(w);
}

void mk_session_after_input(struct mk_session *s, int64_t limit_ms, void (*fn)(void *arg), void *arg)
{
	static const struct mk_parcel_kind kind = { .run = on_turn };
	struct mk_parcel *p = mk_parcel_new(&kind);
	struct wait *w = mk_alloc(sizeof *w);

	w->fn = fn;
	w->arg = arg;
	mk_wtimer_start(&w->timer, limit_ms, end_wait);
	p->to = mk_jid_to_bare(s->jid);
	p->dest.worker = mk_self;
	p->data = w;
	mk_parcel_send(p);
}

struct closing {
	struct mk_session *session; /* ref */
	enum mk_close_reason why;
};

static void close_now(void *closing)
{
	static _Thread_local struct mk_log_crowd crowd;
	static const char late[] = "a session ends before its last stanzas are handled";
	struct closing *c = closing;
	struct mk_session *s = c->session;

	if (mk_session_is_open(s) && s->in_pending != 0 && mk_log_may(&crowd, MK_WARN, late))
		mk_log(NULL, MK_WARN, late, "jid=%s stanzas=%u", mk_jid_full(s->jid), s->in_pending);
	mk_session_close(s, c->why, NULL, NULL);
	mk_session_unref(&c->session);
	mk_free(c);
}

void mk_session_close_in_turn(struct mk_session *s, enum mk_close_reason why)
{
	struct closing *c;

	if (!mk_session_has_pending_input(s) || !mk_session_is_open(s) || s->stream != NULL ||
		why == MK_CLOSE_SHUTDOWN) {
		mk_session_close(s, why, NULL, NULL);
		return;
	}
	s->is_ending = true;
	/* What arrives for it meanwhile is routed again when it closes. */
	mk_backlog_begin(s);
	c = mk_alloc(sizeof *c);
	*c = (struct closing){ mk_session_ref(s), why };
	mk_session_after_input(s, MK_ENDING_SESSION_MS, close_now, c);
}
