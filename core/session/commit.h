/*
 * session/commit.h - acknowledged when others have done their part
 *
 * A session's stanzas that wait for more than their own journal record, in their order.
 * With durability 'commit' that is every one: it is over when it was delivered (or refused)
 * and every row that was appended for it on the way is written. Else it is messages to
 * claimed addresses, like rooms: who is in a room is known in memory only, so that after a
 * crash the room could not handle them. They are over when the room has handled them, and
 * what it keeps of them is in the journal (mk_ev_keep). The end is a stanza's last ticket
 * (xml/stanza.h). The session's home worker.
 */
#ifndef MK_SESSION_COMMIT_H
#define MK_SESSION_COMMIT_H

#include "base/list.h"
#include "store/journal.h"
#include "xml/stanza.h"

struct mk_session;
struct mk_commit { uint32_t count; struct mk_stanza *stanza; };
struct mk_commits {
	struct mk_session *session;    /* or NULL, and again instead of mk_session_again */
	void (*again)(struct mk_commits *c);
	struct mk_commit *v;           /* a ring                                */
	uint32_t head, n, cap;
	struct mk_list node;           /* in tables.committing (with a ref of the
	                                * session)                              */
	bool is_waiting;
};

/* s, before it is routed, is a message to a claimed address. */
void mk_commits_await(struct mk_stanza *s, enum mk_durability durability);
/* original (takes a reference) is the session's stanza number count. */
void mk_commits_add(struct mk_commits *c, uint32_t count, struct mk_stanza *original);
/* durable, or less if an earlier stanza is not over. */
uint32_t mk_commits_reached(struct mk_commits *c, uint32_t durable);
/* mk_session_again is called when one of them is over, if there are any. */
void mk_commits_wait(struct mk_commits *c);
void mk_commits_end(struct mk_commits *c);
/* Writes a refusal (meerkat/refusal.h) to the journal. The refused message keeps its record, and is not
 * acknowledged, until that is durable. False: the journal has not taken it. */
bool mk_commits_keep_refusal(struct mk_stanza *refusal, const struct mk_stanza *refused);
/* An error without a record has just been sent for this awaited message. The message is not over before the
 * error has had its turn at the sender's account, which may be busy. */
void mk_commits_await_error(const struct mk_stanza *refused);
/* Calls, on its worker, of a new worker's tables. */
void mk_commits_worker_init(struct mk_worker *w);
void mk_commits_worker_fini(struct mk_worker *w);

#endif
