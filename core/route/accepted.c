/*
 * route/accepted.c - runs the hook message_accepted
 *
 * At the recipient's home, after stanza_deliver and stanza_failed have ended. The handlers return no
 * verdict, so they can't change what happens to the message.
 */
#include "route/route.h"

#include <meerkat/hash.h>
#include "loop/worker.h"
#include "route/stage.h"
#include "base/ban.h"

#define NS_MUC_USER "http://jabber.org/protocol/muc#user"
#define RECENT      256
#define COPY_USEC   (10 * INT64_C(1000000))    /* the copies of one message arrive within this time */

/* The latest private messages from rooms, by hash. An eviction lets a copy count as a message. */
static _Thread_local struct recent { uint64_t message, resource; int64_t uid; mk_usec time; } recent[RECENT];

/* Copies from a remote room have different uids, so the content is compared. */
int64_t mk_first_copy(const struct mk_stanza *s, const struct mk_jid *to)
{
	struct recent *r;
	uint64_t message, resource;
	mk_usec now;

	/* A compact stanza is a broadcast, and looking into it would parse it. */
	if (mk_jid_is_bare(to) || s->type == MK_TYPE_GROUPCHAT || s->from == NULL ||
	    mk_stanza_is_compact(s) || mk_elem_child(mk_stanza_elem(s), "x", NS_MUC_USER) == NULL)
		return 0;
	const uint64_t parts[] = { mk_jid_hash(to), mk_hash_bytes(s->from->text, s->from->full_n),
		mk_hash_str(mk_strz(s->id != NULL ? s->id : "")),
		mk_fnv64(MK_FNV64_INIT, mk_elem_child_text(mk_stanza_elem(s), "body", NULL)) };
	message = mk_hash_bytes(parts, sizeof parts);
	resource = mk_hash_str(mk_jid_resource(to));
	r = &recent[message % RECENT];
	now = mk_now_usec();
	if (r->message == message && r->resource != resource && now - r->time < COPY_USEC)
		return r->uid;
	*r = (struct recent){ message, resource, mk_stanza_uid(s), now };
	return 0;
}

static void ended(struct mk_event *, enum mk_verdict) { }

void mk_accepted(const struct mk_event *done, const struct mk_jid *to, const struct mk_dispatch *d)
{
	struct mk_stanza *s = done->ev.stanza;
	/* Somebody may have logged in while a job was at work. */
	struct mk_entity *entity = done->parked ? mk_entity_find(to) : done->ev.entity;
	struct mk_event ev;

	if (mk_dispatch_chain(d, MK_HOOK_message_accepted, 0, entity != NULL ? entity->skipped : 0)->n == 0 ||
	    mk_first_copy(s, to) != 0)
		return;
	mk_event_init(&ev, MK_HOOK_message_accepted, ended, NULL);
	ev.ev = (struct mk_ev_stanza){ .stanza = s, .entity = entity, .from = s->from, .to = to,
		.match = MK_M_MESSAGE };
	mk_event_run(&ev, d);
}
