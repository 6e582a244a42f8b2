/*
 * chunk.h - the queue of outbound.c, which overflow.c moves to the table and back
 */
#ifndef REGION_CHUNK_H
#define REGION_CHUNK_H

#include "transit.h"

/* Consecutive stanzas of one kind. It becomes one frame, and at most one row. */
struct chunk {
	struct mk_list node;           /* in waiting or sent; in none once it is acknowledged */
	struct mk_list unstored;       /* in that list while it has records     */
	uint8_t kind;                  /* enum batch_kind                       */
	bool is_sealed;                /* it takes no more stanzas              */
	bool is_sent;
	bool is_in_job;                /* it is not freed or changed meanwhile  */
	struct spool_key key;          /* id 0: the table has never been given it */
	int64_t time_ms;               /* of its first stanza                   */
	mk_usec made;
	uint32_t stanzas, bytes;
	struct mk_buf entries;         /* empty while only the table has them   */
	struct mk_stanza **records;    /* in the journal: one for each stanza, until the table has them */
	struct mk_cluster_question *question;
};

struct restored { int64_t sequence; struct mk_stanza *record; };

struct outbound {
	struct mk_list waiting, sent, unstored;        /* chunks, oldest first  */
	int64_t stanzas, durable_bytes;
	int64_t record_bytes;          /* memory of the durable stanzas that the table lacks */
	int64_t volatile_bytes;        /* memory of the chunks of other kinds   */

	/* outbound.c */
	uint64_t id;
	struct conn *conn;
	bool is_up, is_pump_due;
	bool is_removed;               /* the region is, so the stanzas go back to their senders */
	bool has_urgent, has_transient;        /* false: no chunk is of that kind */
	bool has_missed, is_missed_queued;     /* BATCH_MISSED                  */
	mk_usec down_since, next_dial;
	int64_t sent_stanzas, sent_bytes;
	uint32_t shortage;             /* of the region, as of its last acknowledgement */

	/* overflow.c */
	bool is_loaded;                /* what an earlier queue has left is in `waiting` */
	bool is_busy;
	mk_usec next_job;
	struct mk_list rows;           /* chunks of the table, until is_loaded  */
	struct restored *restored;     /* likewise, of the journal              */
	uint32_t restored_n;
	struct spool_key *obsolete;    /* rows to delete                        */
	uint32_t obsolete_n;
};

static inline struct chunk *chunk_first(struct mk_list *l)
{
	return mk_list_empty(l) ? NULL : MK_CONTAINER(l->next, struct chunk, node);
}

static inline struct chunk *chunk_last(struct mk_list *l)
{
	return mk_list_empty(l) ? NULL : MK_CONTAINER(l->prev, struct chunk, node);
}

/* ---- chunk.c ---------------------------------------------------------------------------- */

/* These append to `waiting`. */
struct chunk *chunk_new(struct outbound *o, enum batch_kind kind, int64_t sequence, int64_t time_ms);
/* entry is as entry_put writes it. Takes record, which only a durable one has. */
void chunk_add(struct outbound *o, enum batch_kind kind, int64_t sequence, struct mk_str entry,
	struct mk_stanza *record);
/* A chunk in no list, for a row. Its entries are not copied. */
struct chunk *chunk_of_row(struct outbound *o, const struct spool_row *row);
/* With more record_bytes, chunks go to the table even while the link is up. */
int64_t record_bytes_high(void);
/* The table has it, so it needs no memory until it is sent. */
void chunk_is_stored(struct outbound *o, struct chunk *c);
/* It is acknowledged or given up: takes it out of the queue, and has its row deleted. */
void chunk_end(struct outbound *o, struct chunk *c, int err);
void chunk_free(struct chunk *c);
void chunk_delete_row(struct outbound *o, struct spool_key key);

/* ---- outbound.c ------------------------------------------------------------------------- */

/* Sends what the window allows. */
void outbound_pump(struct peer *p);

/* ---- overflow.c ------------------------------------------------------------------------- */

/* Starts a job if one is due. False: none will be without a further call of peer_wake. */
bool overflow_run(struct peer *p);
void overflow_close(struct peer *p);

#endif
