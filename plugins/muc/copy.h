/*
 * muc/copy.h - a room as text, for another node (pure)
 *
 * The home of a room tells another node all of it, and then what changes. Each thing in the text is
 * a line with its kind and two lengths, and then a key and a value of these lengths. Who reads it
 * passes over kinds that he does not know: they are of a newer version.
 */
#ifndef MUC_COPY_H
#define MUC_COPY_H

#include <meerkat/jid.h>
#include <meerkat/map.h>


struct text { char *p; size_t n, size; };
void text_free(struct text *t);

/* A client in the room. */
struct copied_client {
	struct mk_map_item item;       /* copy.clients, by full JID             */
	const struct mk_jid *jid;      /* of a copy: a reference                */
	const char *nick, *presence;   /* presence: XML, or NULL                */
	uint8_t role, affil;
	bool is_seen;                  /* the others see this one of its nickname */
	bool is_absent;                /* went with a node; it may come back    */
	bool is_back;                  /* merge.c: it was absent here, or unknown */
};
/* What was said to all. */
struct copied_message {
	struct copied_message *next;
	bool is_kept;                  /* it is of the history                  */
	int64_t id, time_ms;
	int64_t source;                /* id of the client's own stanza, or 0   */
	const char *author;            /* full JID; "": its archive has it surely */
	uint8_t role, affil;           /* the author's                          */
	struct mk_str xml;             /* as it was sent to all                 */
};

/* Forget all that was told. since, is_changed: as in struct copy. */
void text_add_begin(struct text *t, int64_t since, bool is_changed);
/* What rows would have; "": storage has them. most: messages that the history keeps. */
void text_add_head(struct text *t, struct mk_str xml, uint32_t most);
void text_add_client(struct text *t, const struct copied_client *c);
void text_add_gone(struct text *t, const struct mk_jid *client);
void text_add_message(struct text *t, const struct copied_message *m);
void text_add_retracted(struct text *t, int64_t id);

/* Oldest first. */
struct copied_messages { struct copied_message *oldest, *newest; uint32_t n; };

struct copy {
	struct mk_map_item item;       /* the keeper's                          */
	struct mk_jid *room;           /* the same                              */
	int from;
	int64_t since;                 /* messages up to this id came with the room */
	bool is_changed;               /* and the head is another one than then */
	char *head;                    /* NULL: nothing was told                */
	struct mk_map clients;
	uint32_t most;
	/* The history, and the rest. Of both there is also what was said in the last seconds: its
	 * senders may not have heard that it was taken. */
	struct copied_messages kept, loose;
};
/* Whether the text tells all from the beginning. */
bool copy_is_begin(struct mk_str text);
/* The whole copy, as it was told. */
void copy_write(const struct copy *c, struct text *t);
/* Takes over what the text tells. -MK_EINVAL: something is wrong behind that. */
int  copy_read(struct copy *c, struct mk_str text);
struct copied_client *copy_client(const struct copy *c, const struct mk_jid *jid);
/* What was made of the client's stanza with this id, or NULL. */
const struct copied_message *copy_said(const struct copy *c, int64_t source);
/* Frees what is told, and room, but not c. */
void copy_clear(struct copy *c);

#endif
