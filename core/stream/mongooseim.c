/*
 * stream/mongooseim.c - where a client's stream differs with `compatibility: mongooseim`
 *
 * Runs on the stream's worker.
 */
#include "stream/mongooseim.h"

#include <ctype.h>
#include <meerkat/backlog.h>

#include "loop/worker.h"
#include "plugin/workaround.h"
#include "base/ban.h"

#define NS_SM   "urn:xmpp:sm:3"
#define NS_FAST "urn:xmpp:fast:0"
#define SESSION_WAIT_MS 1000

bool mk_stream_workaround_at(const struct mk_stream *st, size_t index)
{
	return st->domain != NULL && mk_type_workaround(st->domain->type, index);
}

/* ---- errors ----------------------------------------------------------------------------- */

static const char *code_of(const struct mk_elem *error)
{
	static const struct { const char *name, *code; } codes[] = {
#define CODE(id, name, type, code) { name, code },
		MK_STANZA_ERRORS(CODE)
#undef CODE
	};

	for (size_t k = 0; k < sizeof codes / sizeof *codes; k++)
		if (mk_elem_child(error, codes[k].name, MK_NS_STANZAS) != NULL)
			return codes[k].code;
	return NULL;
}

struct mk_elem *mk_mongooseim_error(const struct mk_elem *stanza)
{
	const struct mk_elem *old = mk_elem_child(stanza, "error", MK_NS_CLIENT);
	const char *code = old != NULL && mk_elem_attr(old, "code") == NULL ? code_of(old) : NULL;
	struct mk_elem *copy, *error;

	if (code == NULL)
		return NULL;
	copy = mk_elem_copy(&mk_self->turn, stanza);
	error = mk_elem_child(copy, "error", MK_NS_CLIENT);
	mk_elem_set(error, "code", code);
	if (mk_elem_child(error, "internal-server-error", MK_NS_STANZAS) != NULL)
		mk_elem_set(error, "type", "wait");
	return copy;
}

/* ---- unknown elements --------------------------------------------------------------------- */

void mk_mongooseim_unknown(struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_elem *answer, *error;

	if (mk_elem_is(e, "enable", NS_SM) || mk_elem_is(e, "resume", NS_SM)) {
		answer = mk_elem_new(&mk_self->turn, "failed", NS_SM);
		mk_elem_add(answer, "feature-not-implemented", MK_NS_STANZAS);
	} else if (mk_elem_is(e, NULL, MK_NS_CSI)) {
		answer = mk_elem_new(&mk_self->turn, e->name, MK_NS_CSI);
		mk_elem_set(answer, "type", "error");
		error = mk_elem_add(answer, "error", NULL);
		mk_elem_set(error, "type", "modify");
		mk_elem_set(error, "code", "400");
		mk_elem_add(error, "bad-request", MK_NS_STANZAS);
	} else {
		mk_log(NULL, MK_DEBUG, "an unknown element was ignored", "user=%s name=%s xmlns=%s",
			mk_jid_full(st->jid), e->name, mk_elem_xmlns(e));
		return;
	}
	mk_stream_write(st, answer);
}

/* ---- SASL2 -------------------------------------------------------------------------------- */

static bool is_random_uuid(const char *id)
{
	static const char form[] = "xxxxxxxx-xxxx-4xxx-xxxx-xxxxxxxxxxxx";

	for (size_t k = 0; k < sizeof form; k++)
		if (form[k] == 'x' ? !isxdigit((unsigned char)id[k]) : id[k] != form[k])
			return false;
	return true;
}

enum mk_agent_fault mk_mongooseim_agent_fault(const struct mk_elem *authenticate)
{
	const struct mk_elem *agent = mk_elem_child(authenticate, "user-agent", MK_NS_SASL2);
	const char *id = agent != NULL ? mk_elem_attr(agent, "id") : NULL;

	if (id != NULL)
		return is_random_uuid(id) ? MK_AGENT_FINE : MK_AGENT_INVALID;
	return mk_elem_child(authenticate, "request-token", NS_FAST) != NULL ? MK_AGENT_MISSING
		: MK_AGENT_FINE;
}

/* ---- between bind and <session/> ------------------------------------------------------------ */

void mk_mongooseim_session_begins(struct mk_stream *st)
{
	st->flags &= (uint16_t)~MK_ST_AWAITS_SESSION;
	if (st->session != NULL)
		mk_session_pause(st->session, false);
}

static void session_wait_over(struct mk_wtimer *t)
{
	struct mk_stream *st = MK_CONTAINER(t, struct mk_pace, timer)->stream;

	if (st->flags & MK_ST_AWAITS_SESSION)
		mk_mongooseim_session_begins(st);
	mk_stream_timer_again(st);
}

void mk_mongooseim_await_session(struct mk_stream *st)
{
	mk_session_pause(st->session, true);
	mk_stream_timer_start(st, SESSION_WAIT_MS, session_wait_over);
}
