/*
 * route/refusal.c - sends the errors that have to reach their recipient (meerkat/refusal.h)
 *
 * Any worker or job thread. A job has no journal, so its refusal gets a record only where it has to wait.
 */
#include "xml/refusal.h"

#include <meerkat/bounce.h>
#include <meerkat/delivery.h>
#include <meerkat/region.h>
#include "loop/worker.h"
#include "route/route.h"
#include "route/stage.h"
#include "session/commit.h"
#include "base/ban.h"

static bool is_from_client(const struct mk_stanza *s)
{
	return s->from != NULL && s->from->local_n != 0 && !mk_jid_is_bare(s->from) &&
	       mk_domain_of(s->from) != NULL;
}

/* Within a region, a message to a room is acknowledged only when the room has handled it. So a replayed one
 * was passed on before the crash or never acknowledged, though the room refuses it now that it is empty. */
static bool is_replayed_to_room(const struct mk_stanza *s)
{
	return (s->flags & MK_STANZA_REPLAYED) && s->to != NULL &&
	       mk_region_address_of(s->to) == MK_REGION_STATEFUL && !mk_region_is_remote(s->to) &&
	       !mk_region_is_remote(s->from);
}

/* A failure of storage can take so long that the sender has gone, or hit her own handlers, which run before
 * the message has a record. */
static bool is_storage_error(const struct mk_stanza *error)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(error), "error", NULL);

	return e != NULL && mk_elem_child(e, "internal-server-error", NULL) != NULL;
}

/* A frozen journal keeps the message itself, and the next start judges it again. */
static bool needs_refusal(const struct mk_stanza *s, const struct mk_stanza *error)
{
	return s->match == MK_M_MESSAGE &&
	       (s->awaited != MK_AWAITED_NOT || mk_stanza_is_kept(s) || is_storage_error(error)) &&
	       is_from_client(s) && !mk_stanza_is_compact(s) && mk_message_has_content(s) &&
	       !is_replayed_to_room(s) && !mk_journal_is_frozen();
}

static void make_refusal(struct mk_stanza *error)
{
	mk_refusal_mark(error);
	/* Its 'from' has not sent it, so a replay must not run that account's handlers. */
	mk_stanza_set_stored(error, true);
	mk_stanza_seal(error);
}

void mk_send_late_refusal(struct mk_stanza **error)
{
	if ((*error)->to->local_n != 0 && mk_domain_of((*error)->to) != NULL)
		make_refusal(*error);
	mk_send(error);
}

/* The message's record stays for as long as the error needs one, and a replay judges the message again. */
static void borrow_record(struct mk_stanza *error, const struct mk_stanza *refused)
{
	if (error->original != NULL || !mk_stanza_is_kept(refused))
		return;
	mk_stanza_uid(error); /* or it would get the message's */
	error->original = mk_stanza_ref(refused);
	mk_stage_leave_unfinished(refused);
}

void mk_send_refusal(struct mk_stanza **error, const struct mk_stanza *refused)
{
	bool lacks_record = false;

	mk_send_note_answer(refused, *error);
	if (needs_refusal(refused, *error)) {
		make_refusal(*error);
		lacks_record = mk_self != NULL && !mk_commits_keep_refusal(*error, refused);
	}
	if (lacks_record)
		borrow_record(*error, refused);
	mk_send(error);
	if (lacks_record && refused->awaited != MK_AWAITED_NOT)
		mk_commits_await_error(refused);
}
