/*
 * meerkat/relay.h - the journal, for a plugin that relays stanzas exactly once
 *
 * The sending side replaces a stanza's journal record by one of its own, and repeats the stanza until it is
 * acknowledged. The receiving side must recognize a repetition after a crash, too. So it writes a note into
 * the record of each stanza: either both survive, or neither. Workers only.
 */
#ifndef MK_RELAY_H
#define MK_RELAY_H

#include <meerkat/hook.h>

MK_BEGIN_DECLS

/* The stanza as text, in a, as the recipient `to` would get it. mk_stanza_read (compact.h) reads it. */
MK_API struct mk_str mk_stanza_write_to(struct mk_arena *a, const struct mk_stanza *s,
	const struct mk_jid *to);
/* For an open stanza: mk_stanza_is_renamed is true from now on. */
MK_API void mk_stanza_set_renamed(struct mk_stanza *s);
/* For an open stanza: its mk_stanza_time, at which rate limits count it. So it must come from a
 * trusted server, and never from the stanza's content. */
MK_API void mk_stanza_set_time(struct mk_stanza *s, int64_t time_ms);

/*
 * For the handler of a claim: mk_ev_keep, but `record` is written even if nobody waits, and takes the place
 * of ev->stanza. Once it is durable, a replay no longer routes that. -MK_ELIMIT, -MK_EIO: it was not written.
 */
MK_API int mk_ev_keep_instead(const struct mk_ev_stanza *ev, struct mk_stanza *record);

/*
 * Writes an open stanza of any kind, which has a 'to', to the journal. It stays open. After a crash it is
 * routed to its 'to' without stanza_recovered or s2s_in. The replay also sends `notify` a message from itself
 * with <note xmlns=MK_NS_RELAY>note</note>, even if the stanza needs no further delivery.
 * *pin_out keeps the record for that, until mk_note_release. -MK_ELIMIT, -MK_EIO: it was not written.
 */
struct mk_pin;
#define MK_NS_RELAY "meerkat:relay"
MK_API int mk_stanza_keep_noted(struct mk_stanza *s, const struct mk_jid *notify, const char *note,
	struct mk_pin **pin_out);
/*
 * For a stanza of mk_stanza_keep_noted that is neither routed nor acknowledged yet, and that its
 * sender will repeat, perhaps to another node. If the process ends while the record is tentative, the next
 * one discards it with its note. A replica is replayed in any case, and so is the record after a power cut.
 */
MK_API void mk_stanza_set_tentative(const struct mk_stanza *s, bool is_tentative);
/* *pin may be NULL, and is so afterwards. */
MK_API void mk_note_release(struct mk_pin **pin);
/* What this worker has written to the journal survives the process when this returns. Otherwise that holds
 * from the worker's next output on, but another thread may retire an older record sooner. */
MK_API void mk_keep_flush(void);
/* done runs on this worker once what it has written by now also survives the loss of this node, or if i
 * stops. That takes a round trip to the backup node, but no disk. False: there is nothing to wait for. */
MK_API bool mk_replicated_then(struct mk_inst *i, void (*done)(struct mk_inst *i, void *data), void *data);

/*
 * mk_stanza_keep for who goes on to acknowledge s, or to delete another copy of it: after a
 * failure, mk_kept_then and mk_job_kept do not cover s. -MK_EAGAIN: the journal is full, or its disk fails.
 * -MK_ELIMIT: s is longer than a file of the journal.
 */
MK_API int mk_stanza_try_keep(struct mk_stanza *s);

/* Takes *s, and leaves its record for the next start. For a plugin that stops while it has the only copy. */
MK_API void mk_stanza_keep_for_restart(struct mk_stanza **s);

MK_END_DECLS
#endif
