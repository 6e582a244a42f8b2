/*
 * inbox/inbox.h - what the files of this plugin share
 *
 * news.c notes what happens in conversations, entries.c keeps and reads them, query.c lists them,
 * conversation.c shows and changes one, recount.c corrects one by the archive, bin.c and limit.c let the
 * old ones go, inbox.c is the plugin.
 */
#ifndef INBOX_H
#define INBOX_H

#include <meerkat/auth.h>
#include <meerkat/chat.h>
#include <meerkat/compatibility.h>
#include <meerkat/copies.h>
#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/retention.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/tombstone.h>

#define NS_INBOX        "erlang-solutions.com:xmpp:inbox:0"
#define NS_CONVERSATION NS_INBOX "#conversation"
#define NS_HINTS        "urn:xmpp:hints"
#define NS_MARKERS      MK_NS_CHAT_MARKERS
#define NS_SID          "urn:xmpp:sid:0"
#define NS_CORRECT      "urn:xmpp:message-correct:0"
#define NS_EARLIER      "urn:meerkat:inbox:earlier"    /* correct.c; only in storage */
#define NS_FORWARD      "urn:xmpp:forward:0"

struct inbox_conf {
	struct mk_conf_list reset_markers, groupchat, boxes;
	int64_t max_results, max_conversations;        /* 0 = any               */
	int64_t bin_ttl, bin_clean_after;      /* ms                            */
	bool aff_changes, remove_on_kicked, count_all;
};

enum inbox_metric { NEWS, QUERIES, REFUSED, REMOVED, EXPIRED, OVER_QUOTA };

/* For mk_job_batched: only the members of a room get a message all at once. */
static inline const struct mk_jid *batch_account(const struct mk_jid *account, const struct mk_stanza *s)
{
	return mk_stanza_type(s) == MK_TYPE_GROUPCHAT ? account : NULL;
}

/* False if the inbox counts as MongooseIM's does. */
bool is_exact(const struct mk_inst *i);

static inline bool is_automatic(const struct mk_elem *message)
{
	return mk_elem_child(message, "automatic", MK_NS_AUTOMATIC) != NULL;
}

bool list_has(const struct mk_conf_list *l, const char *word);

/* ---- news.c: deltas, the unmerged changes of an inbox --------------------------- */

/* A delta: one event in a conversation of an account. */
struct news {
	const struct mk_jid *account;
	struct mk_str with;            /* the conversation: an address          */
	int64_t id;                    /* the stanza's mk_stanza_uid            */
	struct mk_stanza *message;     /* what was said, or NULL                */
	const char *read;              /* the user has read the message that has this id, or NULL */
	struct mk_stanza *marker;      /* the stanza that says so; held until the row is written */
	bool is_moderation;            /* message does not count; see retract_last() and correct_last() */
	bool is_correction;            /* message is one; is_moderation is set, too */
	bool is_retraction;            /* message is one, or a moderation       */
	bool may_be_erased;            /* it needs a row of its own, which the core may leave out */
	bool is_own;                   /* the user has said it                  */
	bool is_over;                  /* delete the conversation               */
	bool is_binned;                /* the user has left the room: it goes to the bin */
	bool is_back;                  /* the user has joined the room: delete its binned entry */
	bool is_notice;                /* message is about her membership, and does not count */
	bool has_joined;               /* with is_notice                        */
	bool is_replay;                /* mk_ev_is_replay: it may have been counted before */
};

int  news_load(struct mk_module *m);
/* Records a delta, at the account's home. Returns true if the conversation may have been archived until
 * now. */
bool news_note(struct mk_inst *i, const struct news *n);
/* Those of enum news_flag that n itself states. */
uint32_t news_flags(const struct news *n);
/* True if the conversation had a delta recently, which proves that the account exists. */
bool news_knows(const struct mk_jid *account, struct mk_str with);
/* Notes that the user may have archived the conversation. At the account's home. */
void news_archive(const struct mk_jid *account, struct mk_str with);
/* An account was removed. Any thread. */
void news_forget(void);
/* What a reader of the account's rows waits for (mk_append_wait). Any thread. */
uint64_t news_mark(const struct mk_jid *account);
/* Whether a message is what a marker with this id is about (XEP-0333). */
bool is_marked(const struct mk_elem *message, const char *id);

/* ---- entries.c -------------------------------------------------------------------- */

extern const struct mk_table inbox_news, inbox_entry, inbox_bin, inbox_owner;
/* Whose row it is: a reference, or NULL. */
struct mk_jid *account_of(const struct mk_value *row);

enum { NEWS_ID = 2, NEWS_WITH, NEWS_FLAGS, NEWS_UNREAD, NEWS_LAST, NEWS_READ, NEWS_MESSAGE,
	NEWS_USEC, NEWS_COLUMNS };
/* Of inbox_entry and inbox_bin. */
enum { ENTRY_ID = 2 };
/* A delta applies in this order: the deletion, the marker in NEWS_READ, then the new messages. */
enum news_flag {
	NEWS_IS_OVER = 1,
	NEWS_IS_RESET = 2,             /* unread counts anew, from the uid in NEWS_READ on */
	NEWS_IS_AGAIN = 4,             /* from the journal: may have been counted */
	NEWS_IS_MODERATION = 8,        /* nothing else: see struct news         */
	NEWS_IS_BINNED = 16,           /* after the message                     */
	NEWS_IS_BACK = 32,             /* NEWS_IS_OVER, if it is in the bin     */
	NEWS_IS_CORRECTION = 64,       /* with NEWS_IS_MODERATION, so that older nodes ignore it */
	NEWS_IS_NOTICE = 128,          /* its message is the last only if there is no other */
	/* The archive has to be asked. With NEWS_IS_MODERATION, it holds the struct doubts of a merge. */
	NEWS_IS_DOUBT = 256,
};

/* A conversation of an account. */
struct entry {
	int64_t id;                    /* of the last message: has the time     */
	int64_t usec;                  /* within that millisecond; 0 without inbox.microseconds */
	struct mk_str with, box, message;
	int64_t unread;
	int64_t position;              /* she has read up to this id; 0: unknown */
	int64_t earlier_position;      /* before her last messages have moved it; 0: that is final */
	int64_t newest;                /* the highest id that was entered; not below `id` */
	int64_t muted;                 /* muted until this time (ms since 1970); 0: not muted */
};

/* What a user wants changed. */
struct wish {
	struct mk_str with;
	const char *box;               /* NULL: as it is                        */
	int read;                      /* 0, 1; -1: as it is                    */
	int64_t muted;                 /* until; -1: as it is                   */
	const char *displayed;         /* she has read the message with this id; or NULL */
	const char *refused;           /* her message with this id was refused; or NULL */
	const struct mk_value *delta;  /* a row of inbox_news to enter, or NULL; later rows then stay */
};

/*
 * In jobs: merges all deltas into the account's conversations, applies the change w (may be NULL),
 * and returns that conversation in *out. NOTFOUND: there is no such conversation. left and left_n
 * (may be NULL) get the conversations that deltas took out of the archive.
 */
enum mk_store_status settle(struct mk_store *st, const struct mk_jid *account,
	const struct wish *w, struct entry *out, struct entry **left, uint32_t *left_n);
/* The same as the end of a batched job. It leaves the last write to mk_batch_later, which sets m->status.
 * Unless must_recount, it leaves asking the archive to a later merge. */
struct merge {
	const struct mk_jid *account;
	enum mk_store_status status;
	bool must_recount;
};
enum mk_store_status settle_later(struct mk_store *st, struct merge *m, struct entry **left,
	uint32_t *left_n);

struct range {
	int64_t after, before;         /* exclusive; INT64_MIN, INT64_MAX: open */
	const char *box;               /* "all"; NULL: all but the bin          */
	bool is_unread;                /* only those with something unread      */
	bool backward;                 /* the newest first                      */
	bool is_whole;                 /* otherwise large messages end it before the limit */
	uint32_t limit;
};
/* In jobs, after settle(). *more: there are others in the range. */
enum mk_store_status entries_read(struct mk_store *st, const struct mk_jid *account,
	const struct range *r, struct entry **out, uint32_t *n_out, bool *more);
enum mk_store_status entry_find(struct mk_store *st, const struct mk_jid *account,
	struct mk_str with, struct entry *out);
/* In jobs, after settle(): stores conversations, except those that have a later message already, which
 * *kept_out counts. One without a message is deleted. CONFLICT: somebody else has changed the inbox
 * meanwhile. */
enum mk_store_status entries_import(struct mk_store *st, const struct mk_jid *account,
	const struct entry *e, uint32_t n, uint32_t *kept_out);
/* A stored conversation that a deletion concerns. */
struct affected { struct entry e; bool loses_last, needs_recount; };
void row_read(const struct mk_value *row, struct entry *out);
/* In jobs: stores the result of entry_forget for n conversations, and adds those that it has changed to
 * *count. */
enum mk_store_status entries_forget(struct mk_store *st, const struct mk_jid *account,
	const struct mk_deletion *d, const struct affected *v, uint32_t n, uint64_t *count);

/* ---- recount.c ---------------------------------------------------------------------- */

struct marker { const char *target; int64_t id; const struct marker *next; };
/* Why a conversation's count or last message may be wrong. */
struct doubts {
	int64_t id;                    /* of the latest delta that has caused one; 0: there are none */
	const struct marker *markers;  /* for other entries than the last message; the latest first */
	struct mk_str retraction;      /* the latest <message/> of that kind, or none */
	int64_t retraction_id;
	const struct marker *refusals; /* of her messages, which the archive does not have yet */
	bool is_edit_refused;          /* one of them has corrected the last message */
};
/* In jobs: corrects e by the archive, if that has the conversation. 0, 1 if the archive is not up to date
 * yet, or an error. */
int recount(struct mk_store *st, const struct mk_jid *account, struct entry *e, const struct doubts *doubts);

/* ---- refused.c: in jobs ------------------------------------------------------------- */

/* mk_inbox_svc.refused */
int refusal_note(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *with, const char *id);
/* What that does to the conversation. 0, or an error. */
int refusal_apply(struct mk_store *st, const struct mk_jid *account, struct entry *e, const char *refused);

/* ---- copies.c: in jobs -------------------------------------------------------------- */

extern const struct mk_copy_holder inbox_holder;
/* Puts the message before it in the place of e's last one. Without one, e ends unless it is muted or
 * unread. 0, or an error. */
int entry_drop_last(struct mk_store *st, const struct mk_jid *account, struct entry *e,
	const struct doubts *doubts);
/* Takes the last message, which d covers, out of e. False: e has not changed. */
bool entry_forget(struct mk_arena *a, const struct mk_jid *account, const struct mk_deletion *d,
	struct entry *e);
/* The same for MK_DELETE_SENT, which leaves her own messages: 1 if e has changed, 0, or an error. */
int entry_forget_sender(struct mk_store *st, const struct mk_jid *account, struct entry *e);
/* Calls entry_forget if a delta has given e a message that was purged meanwhile. */
enum mk_store_status entry_check_purged(struct mk_store *st, const struct mk_jid *account, struct entry *e,
	bool is_replayed);
/* Applies retention to one inbox. */
enum mk_store_status copies_expire(struct mk_inst *i, struct mk_store *st, const struct mk_value *owner,
	int64_t until);

/* ---- retract.c ---------------------------------------------------------------------- */

/* Whether the retraction, a <message/> with this uid, covers the message with that id. */
bool retraction_covers(const struct mk_jid *account, const struct mk_elem *retraction, int64_t uid,
	const struct mk_elem *message, int64_t id);
/* Removes the content of e's last message if the retraction covers it. */
void retract_last(struct mk_arena *a, const struct mk_jid *account, struct entry *e, struct mk_str retraction,
	int64_t uid);
/* Whether a retraction or a purge has taken its content. */
bool is_gone(const struct mk_elem *message);
/* A text that is equal for messages of the same author. */
struct mk_str author_of(const struct mk_elem *message);
/* Whether e's last message is the account's own, and has no part in its count. */
bool is_last_own(const struct mk_jid *account, const struct entry *e, const struct mk_elem *last);
/* An address, or the one in an attribute, without its resource. */
struct mk_str bare_text(struct mk_str address);
struct mk_str bare_attr(const struct mk_elem *message, const char *name);

/* ---- correct.c ---------------------------------------------------------------------- */

/* Whether the <message/> with this uid corrects e's last message, which then gets its content. */
bool correct_last(struct mk_arena *a, struct entry *e, struct mk_str correction, int64_t uid);
/* Before a stored message leaves the plugin. */
void earlier_ids_remove(struct mk_elem *message);

/* ---- missed.c ----------------------------------------------------------------------- */

/* In jobs, before conversations are read. */
enum mk_store_status missed_catch_up(struct mk_store *st);
mk_retraction_fn missed_retraction;
int missed_start(struct mk_inst *i);

/* ---- merge.c ------------------------------------------------------------------------ */

/* After the retraction was noted. */
void merge_soon(struct mk_inst *i, const struct mk_jid *account, struct mk_stanza *retraction);
/* Around the time in which a message waits to be noted. */
void merge_hold(const struct mk_jid *account);
void merge_release(struct mk_inst *i, const struct mk_jid *account);

/* ---- portable.c --------------------------------------------------------------------- */

int portable_start(struct mk_inst *i);

/* ---- limit.c ------------------------------------------------------------------------ */

int limit_start(struct mk_inst *i);
void limit_stop(struct mk_inst *i);
/* In jobs: settle(), and then removes the conversations that are too old or too many. */
enum mk_store_status settle_within_limits(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account);

/* ---- query.c ------------------------------------------------------------------------ */

int query_load(struct mk_module *m);
enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r);
/* mk_inbox_svc.each */
int query_each(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t before,
	bool only_unread, bool (*fn)(void *arg, const struct mk_inbox_entry *e), void *arg);
/* A list-single field with all boxes. */
void boxes_field(struct mk_elem *x, const struct inbox_conf *c);
bool box_ok(const struct inbox_conf *c, struct mk_str box);
/* <forwarded/> with the last message. */
void message_add(struct mk_elem *parent, const struct entry *e);

/* ---- conversation.c ----------------------------------------------------------------- */

enum mk_verdict on_conversation(struct mk_inst *i, struct mk_iq_req *r);
/* <read/>, <box/>, <archive/>, <mute/>. */
void properties_add(struct mk_elem *parent, const struct entry *e);
/* A message came in a conversation of e, which may be NULL. If that was in the archive, it is no
 * longer, and e's clients hear of it. At e's home. */
void archive_look(struct mk_inst *i, const struct mk_entity *e, struct mk_str with);
/* Runs settle() in a job, and tells clients what has left the archive. The journal keeps `cause` until then.
 * At the account's home. */
void settle_and_tell(struct mk_inst *i, const struct mk_jid *account, struct mk_stanza *cause);
/* In a job: tells her clients the conversation's properties. */
void tell_from_job(struct mk_inst *i, const struct mk_jid *account, const struct entry *e);

/* ---- inbox.c ------------------------------------------------------------------------ */

/* is_exact for the account's inbox. Any thread. */
bool counts_exactly(const struct mk_jid *account);
/* What a stored <message/> is to the account. The last two can be a conversation's last message. */
enum entry_kind { ENTRY_OTHER, ENTRY_NOTICE, ENTRY_CORRECTION, ENTRY_MESSAGE };
enum entry_kind kind_of(const struct mk_elem *message, const struct mk_jid *account);
/* The key of account's conversation with j: the bare address, or, of an occupant of a room, the whole
 * one (XEP-0045 7.5). is_occupant: it is known to be one. Borrowed of j. */
struct mk_str conversation_of(struct mk_inst *i, const struct mk_jid *account, const struct mk_jid *j,
	bool is_occupant);
/* Sets is_over, is_binned and is_back by a MUC Light room's notice. False: it is not about n->account. */
bool read_membership(struct mk_inst *i, const struct mk_elem *notice, struct news *n);

/* ---- displayed.c -------------------------------------------------------------------- */

int displayed_start(struct mk_inst *i);

/* ---- bin.c -------------------------------------------------------------------------- */

enum mk_verdict on_empty_bin(struct mk_inst *i, struct mk_iq_req *r);
/* mk_cluster_every */
void bin_clean(struct mk_inst *i, struct mk_store *st);
extern const struct mk_command *const inbox_commands[];

#endif
