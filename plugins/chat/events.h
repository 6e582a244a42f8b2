/*
 * chat/events.h - the event stream, GET /accounts/{user}/events
 *
 * stream.c has the HTTP request, on any node. It registers as a watcher at the account's home (watchers.c),
 * which from then on sends it a notice for each event. Then it reads from the archive what its client has
 * missed (missed.c), and holds the notices back meanwhile. fellows.c tells a user's presence to the members
 * of her groups.
 */
#ifndef CHAT_EVENTS_H
#define CHAT_EVENTS_H

#include "chat.h"

#include <meerkat/list.h>
#include <meerkat/svc/event-stream.h>

/* Nodes send each other these names, with JSON. "stream" is the number of a stream. */
#define ASK_WATCH "watch"      /* "stream", "is_own"; the answer has "now", an id */
#define ASK_WATCHED "watched"  /* "stream"; fails if the home no longer knows it */
#define ASK_MISSED "missed"    /* see missed_read */
#define TELL_UNWATCH "unwatch" /* "stream" */
/* To a stream's node: "stream", and "event" with its "data" as text, or "is_over". An entry also has "id" and
 * "is_archived". A node answers any notice for a stream that it lacks with TELL_UNWATCH. */
#define TELL_NOTICE "notice"

/* Takes message. Any thread. */
void tell_node(struct mk_inst *i, int node, const struct mk_jid *user, const char *name, int64_t stream,
	struct mk_json *message);

/* ---- stream.c: on the worker of the connection ----------------------------------------------- */

int streams_start(struct mk_inst *i);
void streams_worker_stop(struct mk_inst *i);
/* Ends those of this worker that their homes have forgotten. */
void streams_verify(struct mk_inst *i);

/* ---- watchers.c: at the account's home ------------------------------------------------------- */

int watchers_load(struct mk_module *m);
int watchers_start(struct mk_inst *i);
/* For an entry that passes no hook on its way into the user's archive. */
void watchers_tell_entry(const struct mk_jid *user, const struct mk_archive_entry *e);

/* ---- missed.c -------------------------------------------------------------------------------- */

/*
 * The question has a cursor's "position" and "time", unless the stream begins anew, and "is_first". The
 * answer has "rows" and the "position" behind them, and may have "more", "reset", or the data of the event
 * "changed".
 */
reader_fn missed_read;

/* ---- fellows.c: at the account's home -------------------------------------------------------- */

int fellows_load(struct mk_module *m);
int fellows_start(struct mk_inst *i);
/* Whether the other account is a contact, or gets the session's presence as a member of her groups. */
bool shares_presence(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *other);
/* Sends available presence as the session's client would. to may be NULL. */
void send_presence(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *to);

#endif
