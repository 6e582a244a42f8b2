/*
 * session/trace.c - meerkatctl trace
 *
 * The traced JID is replaced whole and freed after quiescence.
 */
#include "session/trace.h"

#include <pthread.h>
#include <stdio.h>

#include <meerkat/hash.h>
#include "loop/worker.h"
#include "xml/known.h"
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

static bool is_traced(const struct mk_jid *from, const struct mk_jid *to)
{
	const struct mk_jid *t = atomic_load(&traced);

	return t != NULL && ((from != NULL && mk_jid_bare_eq(from, t)) ||
		(to != NULL && mk_jid_bare_eq(to, t)));
}

/* A plugin sends its error before it returns its verdict, and another worker routes that. So the two lines
 * come in either order, and the later one repeats what the earlier one knew. */
static struct outcome {
	uint64_t key;
	char plugin[64], error[32];
} outcomes[64];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Under the lock. */
static struct outcome *outcome_of(const struct mk_jid *sender, const char *id)
{
	const uint64_t key = (sender != NULL ? sender->bare_hash : 0) ^
		(id != NULL ? mk_hash_str(mk_strz(id)) : 0);
	struct outcome *o = &outcomes[key % (sizeof outcomes / sizeof *outcomes)];

	if (o->key != key)
		*o = (struct outcome){ .key = key };
	return o;
}

static const char *text_of(const struct mk_jid *j) { return j != NULL ? mk_jid_full(j) : ""; }

static void write_line(const struct mk_event *e, const struct mk_inst *i, enum mk_verdict v,
	const char *verdict)
{
#define HOOK_NAME(n, name, ev) [n] = #name,
#define LINE "hook=%s kind=%s stanza_type=%s id=%s from=%s to=%s verdict=%s"
	static const char *const hooks[] = { [MK_EVENT_CLAIM] = "claim", MK_HOOKS(HOOK_NAME, HOOK_NAME) };
	static const char *const kinds[] = { "", "message", "presence", "iq" };
	const struct mk_stanza *s = e->ev.stanza;
	const char *type = mk_stanza_type_name(s->type) != NULL ? mk_stanza_type_name(s->type) : "";
	const char *id = s->id != NULL ? s->id : "";
	struct outcome none = { 0 };

	pthread_mutex_lock(&lock);
	struct outcome *o = s->match == MK_M_MESSAGE ? outcome_of(e->ev.from, s->id) : &none;

	/* An id may be used again. */
	if (e->hook == MK_HOOK_stanza_in && v == MK_NEXT)
		*o = (struct outcome){ .key = o->key };
	if (i != NULL && v != MK_NEXT && !e->taken)
		snprintf(o->plugin, sizeof o->plugin, "%s", v != MK_WAIT ? mk_inst_plugin(i) : "");
	if (*o->error != '\0' && v != MK_NEXT)
		mk_log(i, MK_NOTICE, "trace", LINE " error=%s", hooks[e->hook], kinds[s->kind], type, id,
			text_of(e->ev.from), text_of(e->ev.to), "fail", o->error);
	else
		mk_log(i, MK_NOTICE, "trace", LINE, hooks[e->hook], kinds[s->kind], type, id,
			text_of(e->ev.from), text_of(e->ev.to), verdict);
	pthread_mutex_unlock(&lock);
}

void mk_trace_verdict(const struct mk_event *e, const struct mk_inst *i, enum mk_verdict v)
{
	static const char *const verdicts[] = { "next", "done", "drop", "fail", "wait" };
	static _Thread_local uint64_t delivered;       /* the serial of that event */

	if (!is_traced(e->ev.from, e->ev.to))
		return;
	if (v == MK_DROP || v == MK_FAIL) {
		write_line(e, i, v, verdicts[v]);
		return;
	}
	/* These come after the verdict. An error has the id of the stanza that it answers. */
	if (e->hook == MK_HOOK_message_accepted || e->ev.stanza->type == MK_TYPE_ERROR ||
	    (e->hook == MK_HOOK_stanza_out && v == MK_NEXT) || (e->taken && delivered == e->serial))
		return;
	if (e->taken)
		delivered = e->serial;
	write_line(e, i, v, e->taken ? "delivered" : verdicts[v % 5]);
}

void mk_trace_end(const struct mk_event *e, enum mk_verdict v)
{
	if (e->hook == MK_HOOK_stanza_failed && v == MK_NEXT && !e->taken &&
	    is_traced(e->ev.from, e->ev.to) && e->ev.stanza->type != MK_TYPE_ERROR)
		write_line(e, NULL, v, "undeliverable");
}

void mk_trace_error(const struct mk_stanza *s, const struct mk_jid *to)
{
#define RETURNED "hook=return kind=message stanza_type=error id=%s from=%s to=%s verdict=fail error=%s"
	if (s->kind != MK_MESSAGE || !is_traced(s->from, to))
		return;
	const struct mk_elem *error = mk_elem_child(mk_stanza_elem(s), "error", NULL);
	const struct mk_elem *condition = error != NULL ? mk_elem_first(error) : NULL;
	const char *id = s->id != NULL ? s->id : "";

	while (condition != NULL && (mk_streq(mk_elem_name(condition), "text") ||
	       !mk_elem_is(condition, mk_elem_name(condition), MK_NS_STANZAS)))
		condition = mk_elem_next(condition);
	pthread_mutex_lock(&lock);
	struct outcome *o = outcome_of(to, s->id);

	snprintf(o->error, sizeof o->error, "%s",
		condition != NULL ? mk_elem_name(condition) : "undefined-condition");
	if (*o->plugin != '\0')
		mk_log(NULL, MK_NOTICE, "trace", "plugin=%s " RETURNED, o->plugin, id, text_of(to),
			text_of(s->from), o->error);
	else
		mk_log(NULL, MK_NOTICE, "trace", RETURNED, id, text_of(to), text_of(s->from), o->error);
	pthread_mutex_unlock(&lock);
}
