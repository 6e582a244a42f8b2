/* store/journal_inner.h - what the files of the journal share; journal.c explains the design */
#ifndef MK_STORE_JOURNAL_INNER_H
#define MK_STORE_JOURNAL_INNER_H

#include <pthread.h>
#include "store/journal.h"
#include "store/journal_delay.h"
#include "store/journal_marks.h"
#include "store/segment.h"

#define RETRY_USEC     1000000         /* after a file couldn't be made     */
#define READ_MANY      (64 * 1024)     /* bytes to read ahead for records in their order */

/* With MK_STAGE_FINISHED, in marks only: nothing that a crash of the machine can undo has caused it. */
enum { STAGE_CERTAIN = 16 };
/* In marks only: mk_journal_set_tentative. No stanza has this combination. */
enum { STAGE_TENTATIVE = MK_STAGE_RECEIVED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ROUTED };

struct wait {
	struct mk_list node;
	int64_t position;
	struct mk_task *task;
};
/*
 * A record whose message has got a copy with another uid. Its mark may say so only when the copy is
 * synced, and the copy may be retired only when that mark is synced. So it takes two rounds.
 */
struct replaced {
	struct mk_list node;
	mk_mark *record;
	struct mk_pin *pin, *copy_pin;
	bool is_marked;
};
/* What a worker has. Aligned, so that workers don't share cache lines. */
struct log {
	/* its worker's */
	_Alignas(64) mk_mark *unwritten;       /* the last record to flush, or NULL */
	struct mk_list waits;          /* of struct wait                        */
	struct wait *free_wait;        /* one kept for the next time            */
	int64_t held_from;             /* mk_journal_hold                       */
	struct mk_task *on_held_wait;
	unsigned index;
	struct mk_buf to_retire;       /* of mk_mark *: retired after the flush */
	/* any thread */
	_Atomic int64_t written;       /* position of the newest record         */
	_Atomic bool has_waits;
	_Atomic unsigned acks;         /* waits for one since the last round    */
	pthread_mutex_t lock;
	struct mk_list newly_replaced; /* of struct replaced, under lock        */
	/* sync thread's */
	_Alignas(64) _Atomic int64_t synced;
	struct mk_msg msg;
	_Atomic bool is_posted;
	int64_t round_position;        /* what this round will have synced      */
};

struct mk_journal {
	struct mk_segments segments;
	struct log *logs;
	unsigned workers;
	int64_t sync_usec, ack_delay_usec;
	int64_t short_delay_usec;      /* while few clients share a sync        */
	_Atomic bool is_open, is_frozen, is_lent;
	_Atomic bool is_given_away;    /* another process may use the files     */
	_Atomic(struct mk_segment *) current;  /* changes under switching       */
	_Atomic bool has_asked;        /* for a spare                           */
	_Atomic uint64_t switches;     /* to another segment                    */
	_Atomic bool is_starved;       /* and gets none: max_bytes              */
	_Atomic bool is_compacting;    /* a sparse segment is being moved       */
	_Atomic bool is_stuck;         /* can't save what is suspect            */

	pthread_mutex_t switching;     /* to the next segment                   */
	_Atomic(struct mk_segment *) spare;    /* changes under switching       */
	mk_usec switch_at;             /* no new file before; under switching   */

	/* Workers read the fields above for each message, and each round writes those below. */
	_Alignas(64) pthread_t thread;
	pthread_mutex_t round, lock;
	pthread_cond_t wake;
	bool is_stopping, is_mute;     /* under lock                            */
	bool wakes_soon;               /* within short_delay_usec; under lock   */
	_Atomic uint64_t copies;       /* entries ever in a newly_replaced      */
	_Atomic bool wants_round, wants_house;
	_Atomic bool wants_late_round; /* within ack_delay_usec                 */
	_Atomic mk_usec late_since;    /* when that was set                     */
	_Atomic mk_usec hurry_until;   /* no acknowledgement is delayed before  */
	_Atomic mk_usec prompt_until;  /* a client waits for each of its own    */
	/* under round */
	mk_usec backoff;
	mk_usec save_at, move_at;      /* the next try with suspect segments, and with others */
	_Atomic uint64_t good_rounds;  /* in which all was synced               */
	bool is_lost;                  /* a suspect segment is damaged: for good */
	struct mk_list replaced;
	uint64_t copies_in_round;
	_Atomic uint64_t copies_synced;
	_Atomic mk_usec round_end, retry_at;
	_Atomic unsigned round_acks;   /* that shared the last round            */
	_Atomic bool has_many_senders; /* a node: mk_journal_takes_whole_delay  */

	struct live *live;             /* between open and replay               */
	size_t live_n;

	_Atomic uint64_t syncs, errors, bad_files;
	uint32_t metric_syncs, metric_errors, metric_usec, metric_live, metric_bytes;
};
extern struct mk_journal mk_journal;

/* journal.c */
void mk_journal_wake(_Atomic bool *flag);
void mk_journal_count_error(void);
/* One stanza less; the last one to let a segment go has it looked after. */
void mk_journal_let_go(struct mk_segment *g);
bool mk_journal_is_live(uint8_t mark);
void mk_journal_retire_record(mk_mark *r);
void mk_journal_on_retire(const struct mk_stanza_record *r);
void mk_journal_flush_log(struct log *l);
uint8_t mk_journal_loaded_stage(const mk_mark *r);
void mk_journal_on_settle(const struct mk_stanza_record *r, bool is_for_recipient);
void mk_journal_mark_durably(mk_mark *r, uint8_t stage);
void mk_journal_replaced_take(void);
void mk_journal_replaced_free(struct replaced *p);
void mk_journal_replaced_advance(void);
void mk_journal_on_message(struct mk_msg *m);
void mk_journal_post(struct log *l);
/* Reports a damaged mark of a record that was loaded, and restores what the record itself tells. */
void mk_journal_check_mark(mk_mark *r, const struct mk_record_data *d);

/* journal_append.c. Any thread. A new file is made only if all stay within limit bytes. */
/* The journal goes on in a new segment. -MK_ELIMIT, -MK_EIO. */
int mk_journal_next_segment(int64_t limit);
/* The same, unless the current one is sound and has room for so many bytes of records. */
int mk_journal_make_room(size_t bytes, int64_t limit);
/* Adds a record that holds its segment until it is retired. */
int mk_journal_append(const struct mk_record_data *d, uint8_t mark, int64_t limit, mk_mark **out);
/* Counts a record. False: the journal is in its last segment, and the sender has used up his share of it. */
bool mk_journal_charge(uint64_t sender, size_t bytes);
/* Writes the records of r's segment up to r. false: that segment is torn. */
bool mk_journal_flush_record(const mk_mark *r);
/* Makes g the spare. -MK_EIO, or -MK_ECONFLICT if it is too late; the caller frees it then. Under round. */
int mk_journal_give_spare(struct mk_segment *g);
bool mk_journal_needs_spare(void);

/* journal_move.c. Under round. */
/* Copies what is live in g to the end of the journal. g may go after the next good round. -MK_ELIMIT,
 * -MK_EIO: no room, later perhaps; -MK_EINVAL: g is damaged, or too big. */
int mk_journal_move(struct mk_segment *g, int64_t limit);
/* Whether a segment that could not be synced is still to be moved. */
bool mk_journal_has_suspects(void);
/* Moves those. */
int mk_journal_save_suspects(void);
/* Moves those, or else one segment that is mostly finished. true: there may be more to move now. */
bool mk_journal_move_some(void);

/* journal_sync.c */
/* Whether many clients are sending. Only then does the whole ack_delay save syncs. Any thread. */
bool mk_journal_is_busy(mk_usec now);
/* The same, but a node must also have had a round that many shared, as one fast client makes it busy. */
bool mk_journal_takes_whole_delay(mk_usec now);
void mk_journal_sync_round(void);
void *mk_journal_sync_main(void *arg);

#endif
