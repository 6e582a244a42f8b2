/*
 * markers/markers.h - what the files of this plugin share
 *
 * rows.c keeps markers, side.c reads them for an answer, markers.c notes them, answers queries, and is
 * the plugin.
 */
#ifndef MARKERS_H
#define MARKERS_H

#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/svc/rooms.h>

#define ASK_MS 10000
#define TEXT_MAX 1023                  /* bytes of a thread, and of a message's id */
#define NS_SMART   "esl:xmpp:smart-markers:0"
#define NS_MARKERS "urn:xmpp:chat-markers:0"

extern const struct mk_table marker_table;
extern const uint32_t marker_peer_column;
extern const struct mk_quota marker_quota;

enum markers_metric { STORED, QUERIES, OVER_QUOTA };

/* A conversation as one side has it. */
struct side {
	struct mk_str domain;          /* of the sender, or of the room         */
	struct mk_str to;              /* bare: whom the markers went to        */
	struct mk_str thread;          /* n 0: the main one                     */
	struct mk_str from;            /* bare; n 0: anybody's, of a room       */
};

struct marker {
	struct mk_str from, type, marked;      /* marked: the message's id      */
	int64_t id;                    /* has the time                          */
};

/* Stores a marker by write-behind. ev is the stanza that carried it, or NULL in the job of an import. */
void marker_append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct side *s,
	const struct marker *m);

/* In a job: waits until all markers appended so far can be read. */
enum mk_store_status markers_settle(struct mk_store *st);
/* In jobs. The last ones of each type, sent at an id's time or later, in their order; older ones
 * are deleted. */
enum mk_store_status markers_read(struct mk_store *st, const struct side *s, int64_t since,
	struct marker **out, uint32_t *n_out);
/* Deletes the markers sent to `to` by `from`, or by anybody if from is empty. */
enum mk_store_status markers_delete(struct mk_store *st, struct mk_str domain, struct mk_str to,
	struct mk_str from);
/* In jobs: adds the last markers in a room, or those that an account has sent, to `to`, in the form of
 * portable.c. */
enum mk_store_status markers_list(struct mk_store *st, const struct mk_jid *owner, struct mk_elem *to);
/* Deletes one of those, and the older ones that it has replaced. */
enum mk_store_status marker_delete_listed(struct mk_store *st, const struct mk_jid *owner,
	const struct mk_elem *e);
/* As mk_move_table.is_own: markers in rooms stay in the room's region. */
int marker_is_own(struct mk_store *st, const struct mk_value *row, const struct mk_jid *user);

/* In a job: adds a <marker/> to answer for each that markers_read finds. */
enum mk_store_status side_write(struct mk_store *st, const struct side *s, int64_t since,
	struct mk_elem *answer);
/* Asks the region of peer for that. The reply is an element with those children, as text. */
void side_ask(struct mk_inst *i, const struct mk_jid *peer, const struct side *s, int64_t since,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data);
int side_start(struct mk_inst *i);

int portable_start(struct mk_inst *i);

#endif
