/*
 * muc/copy.h - a room as text, for another node (pure)
 *
 * The text is a sequence of records: a line with the kind and two lengths, then a key and a value of these
 * lengths. It begins with the whole room, and changes follow. Readers skip kinds that they don't know, so
 * nodes of different versions understand each other as long as kinds are only added.
 */
#ifndef MUC_COPY_H
#define MUC_COPY_H

#include <meerkat/buf.h>
#include <meerkat/jid.h>
#include <meerkat/map.h>

struct text {
	struct mk_buf bytes;
	size_t limit;                  /* records beyond it are left out; 0: none */
	bool is_truncated;
};
void text_free(struct text *t);

struct copied_client {
	struct mk_map_item item;       /* copy.clients, by full JID             */
	const struct mk_jid *jid;      /* in a copy: a reference                */
	const char *nick, *presence;   /* presence: XML, or NULL; interned in a copy */
	int64_t since;                 /* as in struct seat; 0: unknown         */
	uint8_t role, affil;
	bool is_seen;                  /* the client that others see under the nickname */
	bool is_absent;                /* its node is lost                      */
	bool is_taken_in;              /* merge.c has seated it                 */
};
/* A message to all occupants. */
struct copied_message {
	struct copied_message *next;
	bool is_kept;                  /* it belongs in the history             */
	int64_t id, time_ms;
	int64_t source;                /* id of the client's own stanza, or 0   */
	const char *author;            /* full JID; "": it needs no archiving   */
	uint8_t role, affil;           /* the author's                          */
	struct mk_str xml;             /* as it was sent                        */
};

/* Resets the copy. since: as in struct copy. */
void text_add_begin(struct text *t, int64_t since);
/* xml: store_pack of a temporary room, or "". most: the length of the history. */
void text_add_head(struct text *t, struct mk_str xml, uint32_t most);
/* After an empty head: store_pack of a stored room. */
void text_add_stored(struct text *t, struct mk_str xml);
void text_add_client(struct text *t, const struct copied_client *c);
void text_add_gone(struct text *t, const struct mk_jid *client);
void text_add_message(struct text *t, const struct copied_message *m);
void text_add_retracted(struct text *t, int64_t id);
/* The log of recent.c: its messages, its nicknames, and its dropped_id. */
void text_add_recent(struct text *t, int64_t id, int64_t time_ms, struct mk_str xml);
void text_add_nick(struct text *t, int64_t id, struct mk_str nick);
void text_add_dropped(struct text *t, int64_t id);
/* A later addition to these nicknames. The copy forgets those up to settled_id. */
void text_add_changed(struct text *t, int64_t id, struct mk_str nick, int64_t settled_id);

/* Oldest first. */
struct copied_messages { struct copied_message *oldest, *newest; uint32_t n; };

struct copy {
	struct copy *next;             /* another one of the same room, owned; or NULL */
	struct mk_jid *room;           /* ref, or NULL                          */
	bool is_replica;               /* its node was lost, and did not hand it over */
	int64_t since;                 /* messages up to this id are from an earlier home node */
	char *head, *stored;           /* or NULL                               */
	struct mk_map clients;
	uint32_t most;
	/* The history, and other messages. Both lists also keep those of the last seconds, whose senders may
	 * not have got an acknowledgement. */
	struct copied_messages kept, loose;
	int64_t trimmed_id;            /* the newest message that fell out of kept */
	struct copied_messages recent, nicks;  /* nicks: xml is the nickname */
	int64_t dropped_id;
};
struct copy *copy_new(const struct mk_jid *room);
void copy_free(struct copy **c);
/* Frees what c holds, but not c. */
void copy_clear(struct copy *c);
void copy_write(const struct copy *c, struct text *t);
/* Applies the records of the text. -MK_EINVAL: one is malformed; those before it are applied. */
int  copy_read(struct copy *c, struct mk_str text);
struct copied_client *copy_client(const struct copy *c, const struct mk_jid *jid);
/* The message that was made of the client's stanza with this id, or NULL. */
const struct copied_message *copy_said(const struct copy *c, int64_t source);

#endif
