/*
 * session/trace.c - meerkatctl trace
 *
 * The traced JID is replaced whole and freed after quiescence.
 */
#include "session/trace.h"

#include "loop/worker.h"
#include "base/ban.h"

static _Atomic(struct mk_jid *) traced;

static void jid_gone(void *p)
{
	struct mk_jid *j = p;
	mk_jid_unref(&j);
}

void mk_trace_set(const char *bare)
{
	struct mk_jid *j = NULL;

	if (bare != NULL && mk_jid_parsez(bare, &j) < 0)
		return;
	if (j != NULL)
		atomic_fetch_or(&mk_watching, MK_WATCHING_TRACE);
	else
		atomic_fetch_and(&mk_watching, ~(uint32_t)MK_WATCHING_TRACE);
	struct mk_jid *old = atomic_exchange(&traced, j);
	if (old != NULL)
		mk_quiesce(jid_gone, old);
}

static bool is_traced(const struct mk_event *e)
{
	const struct mk_jid *t = atomic_load(&traced);

	return t != NULL && ((e->ev.from != NULL && mk_jid_bare_eq(e->ev.from, t)) ||
		(e->ev.to != NULL && mk_jid_bare_eq(e->ev.to, t)));
}

static void write_line(const struct mk_event *e, const struct mk_inst *i, const char *verdict)
{
#define HOOK_NAME(n, name, ev) [n] = #name,
	static const char *const hooks[] = { [MK_EVENT_CLAIM] = "claim", MK_HOOKS(HOOK_NAME, HOOK_NAME) };
	static const char *const kinds[] = { "", "message", "presence", "iq" };
	const struct mk_stanza *s = e->ev.stanza;

	mk_log(i, MK_NOTICE, "trace", "hook=%s kind=%s stanza_type=%s id=%s from=%s to=%s verdict=%s",
		hooks[e->hook], kinds[s->kind],
		mk_stanza_type_name(s->type) != NULL ? mk_stanza_type_name(s->type) : "",
		s->id != NULL ? s->id : "", e->ev.from != NULL ? mk_jid_full(e->ev.from) : "",
		e->ev.to != NULL ? mk_jid_full(e->ev.to) : "", verdict);
}

void mk_trace_verdict(const struct mk_event *e, const struct mk_inst *i, enum mk_verdict v)
{
	static const char *const verdicts[] = { "next", "done", "drop", "fail", "wait" };
	static _Thread_local uint64_t delivered;       /* the serial of that event */

	if (!is_traced(e))
		return;
	if (v == MK_DROP || v == MK_FAIL) {
		write_line(e, i, verdicts[v]);
		return;
	}
	/* These come after the verdict. An error has the id of the stanza that it answers. */
	if (e->hook == MK_HOOK_message_accepted || e->ev.stanza->type == MK_TYPE_ERROR ||
	    (e->hook == MK_HOOK_stanza_out && v == MK_NEXT) || (e->taken && delivered == e->serial))
		return;
	if (e->taken)
		delivered = e->serial;
	write_line(e, i, e->taken ? "delivered" : verdicts[v % 5]);
}

void mk_trace_end(const struct mk_event *e, enum mk_verdict v)
{
	if (e->hook == MK_HOOK_stanza_failed && v == MK_NEXT && !e->taken && is_traced(e) &&
	    e->ev.stanza->type != MK_TYPE_ERROR)
		write_line(e, NULL, "undeliverable");
}
