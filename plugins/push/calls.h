/*
 * push/calls.h - calls (XEP-0353): which messages start and end the ringing, and which devices ring
 *
 * A call is remembered on its account's worker for as long as a phone may ring for it. The phone that
 * wakes up may log in at any node, which then becomes the account's home. So all nodes get a copy of a call
 * for which a device rings.
 */
#ifndef PUSH_CALLS_H
#define PUSH_CALLS_H

#include "device.h"

#define NS_CALL "urn:xmpp:jingle-message:0"

enum call_step {
	CALL_NONE,
	CALL_PROPOSED,
	CALL_RETRACTED,                /* the caller has hung up                */
	CALL_ANSWERED,                 /* a client of the user has taken or declined it */
};

int calls_start(struct mk_inst *i);
/* The child of s that has the call's id, or NULL. */
const struct mk_elem *call_element(const struct mk_stanza *s);
/* "audio" or "video" for such a child of a proposal, else NULL. */
const char *call_medium(const struct mk_elem *description);
/* Notes what a message to the user, or from one of the user's clients, means for a call. A proposal that is
 * too old to ring, or is not for audio or video, is CALL_NONE. */
enum call_step call_received(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s);
enum call_step call_sent(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s);
/* Whether s is the proposal of a call that nobody has answered or retracted yet. */
bool call_is_ringing(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s);
/* The following take any message about the call. caller: borrowed; NULL if the call is not known. */
const struct mk_jid *call_caller(const struct mk_inst *i, const struct mk_jid *user,
	const struct mk_stanza *s);
void call_note_device(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s,
	const char *node);
/* Whether the call is over, and that device was notified of its proposal. True only once. */
bool call_take_device(const struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s,
	const char *node);
/* Sends the state of the call to the other nodes, if a device has been notified of it. */
void call_share(struct mk_inst *i, const struct mk_jid *user, const struct mk_stanza *s);

#endif
