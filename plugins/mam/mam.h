/*
 * mam/mam.h - what the files of this plugin share
 *
 * archive.c keeps and reads archives, count.c and runs.c count, waits.c knows what is to be
 * delivered, order.c keeps ids ascending, query.c speaks the protocol, bound.c greets who binds by
 * Bind 2, prefs.c knows whose messages are kept, keep.c lets old ones go, retract.c takes back what its
 * author retracts, ctl.c has commands for operators, portable.c reads and writes whole archives, mam.c
 * is the plugin. moved.h has what only a cluster needs, history.h what users delete themselves.
 */
#ifndef MAM_H
#define MAM_H

#include <stdio.h>
#include <stdlib.h>

#include <meerkat/claim.h>
#include <meerkat/copies.h>
#include <meerkat/cursor.h>
#include <meerkat/form.h>
#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>
#include <meerkat/tombstone.h>

#define NS_MAM      "urn:xmpp:mam:2"
#define NS_MAM_1    "urn:xmpp:mam:1"   /* the same but for <metadata/>          */
#define NS_FORWARD  "urn:xmpp:forward:0"
#define NS_SID      "urn:xmpp:sid:0"
#define NS_HINTS    "urn:xmpp:hints"
#define NS_CORRECT  "urn:xmpp:message-correct:0"
#define NS_RETRACT  "urn:xmpp:message-retract:1"
#define NS_RETRACT_0 "urn:xmpp:message-retract:0"
#define NS_RETRACT_ESL "urn:esl:message-retract-by-stanza-id:0"
#define NS_FULLTEXT "urn:xmpp:fulltext:0"
#define VAR_FULLTEXT "{" NS_FULLTEXT "}fulltext"

struct mam_conf {
	int64_t page, max_page;        /* results                               */
	int64_t room_retention;        /* ms; 0 = as retention                  */
	int64_t retention;             /* ms; 0 = for ever                      */
	int64_t quota;                 /* bytes of a user's archive; 0 = any    */
	int64_t quota_messages;        /* 0 = any                               */
	int dflt;                      /* enum prefs_default                    */
	bool preferences, search, groupchat, markers, retraction, counts, user_deletion, needs_body;
};

enum mam_metric { STORED, QUERIES, RESULTS, EXPIRED, OVER_QUOTA, RETRACTED, REFUSED, OVERTAKEN };

/* ---- archive.c ----------------------------------------------------------------- */

extern const struct mk_table archive_box, archive_days, archive_text,
	archive_prefs, archive_cursor, archive_waiting, archive_runs, archive_retracting, archive_purged,
	archive_old_ids, archive_undecided;

void archive_load(void);
int  archive_start(struct mk_inst *i);
/* Rows of archive_days may have been erased. Any thread. */
void days_forget(void);

enum box_flag {
	BOX_OUT = 1,                   /* the owner sent it                     */
	BOX_GROUPCHAT = 2,             /* a room's message in a user's archive  */
	BOX_WAITS = 4,                 /* nobody was there: to be delivered, if it is
	                                * behind the cursor (waits.c)           */
	BOX_OLD_ID = 8,                /* its text has the id of another server (oldids.c) */
};

struct entry;

/* Whose archive: the first columns of its rows. */
struct owner { struct mk_str domain, user; };
/* Borrows from j, or of a for a room. */
struct owner owner_of_account(const struct mk_jid *j);
struct owner owner_of(const struct mk_jid *j);
static inline bool owner_is_room(struct owner o)
{
	return o.user.n != 0 && memchr(o.user.p, '@', o.user.n) != NULL;
}
struct mk_str owner_address(struct mk_arena *a, struct owner o);
/* The running instance of the owner's host type, or NULL. */
struct mk_inst *instance_of(struct owner o);
/* In a job: tells a room's plugin of entries that were purged or retracted. */
void report_removed(struct mk_store *st, struct owner o, const struct entry *e, uint32_t n);
/* Hashes with a secret: owner_hash(o), and more of what is hashed. */
uint64_t owner_hash(struct owner o);
uint64_t hash_more(uint64_t h, struct mk_str s);
/* Changes whenever the owner gets an entry (and, rarely, when another does). */
uint64_t box_mark(struct owner o);
/* A row of the owner was appended to t. see_appended_to, in a job, waits until such rows are written. The
 * box, the search index and the list of what waits may be in three backends. */
void box_note_appended(struct owner o, const struct mk_table *t);
enum mk_store_status see_appended_to(struct mk_store *st, struct owner o, const struct mk_table *t);
/* The same for archive_box, once undecided messages and postponed retractions are dealt with. */
enum mk_store_status see_appended(struct mk_store *st, struct owner o);
/* Whether another node may still have to write the entry with this id, though its other rows are there. */
bool box_may_lack(int64_t id);

/* What is stored of a stanza: its text without what only this delivery added, in a. */
struct mk_str stored_text(struct mk_arena *a, const struct mk_stanza *s,
	const struct mk_jid *account);

struct entry {
	int64_t id, flags, size;       /* size: bytes of the text, when read, and
	                                * where xml is not there                */
	struct mk_str with;            /* bare                                  */
	struct mk_str xml;             /* appended: n 0 if is_shared; read: n 0: gone */
	bool is_shared;                /* it is in the peer's row               */
};
/* Rows for one owner. text: what is to be found by search, or none. */
void box_append(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o,
	const struct entry *e, struct mk_str text);
/* The same in a job, for an entry that comes from another server. is_new: nobody has used the archive yet. */
void box_import(struct mk_inst *i, struct owner o, const struct entry *e, struct mk_str text, bool is_new);
/* Notes that the sender's row of id, to this account, was appended; and whether it was
 * (and its size): a "no" may be wrong, and costs a copy. Any thread. */
void shared_note(int64_t id, const struct mk_jid *to, size_t bytes);
bool shared_noted(int64_t id, const struct mk_jid *to, int64_t *bytes);
/* After shared_noted has returned true and the row is appended. Deletions of the text wait for this. */
void shared_release(int64_t id);

struct box_range {
	int64_t after, before;         /* exclusive; INT64_MIN, INT64_MAX: open */
	struct mk_str with;            /* bare; n 0 = any                       */
	const char *search;            /* or NULL                               */
	bool waits;                    /* only those with no flag but BOX_WAITS */
	bool received;                 /* only those with no flag               */
	uint32_t limit;                /* of counts and walks, too; there 0 = none */
	bool backward;
	/* Only for walks: */
	bool needs_texts;              /* also those that are shared            */
	uint32_t expected;             /* entries that fn is likely to want; 0: limit */
};
struct box_page { struct entry *e; uint32_t n; bool more; };
/* In jobs. What was appended before is seen. Entries are in the job's arena, in the
 * order of reading. */
enum mk_store_status box_read(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_page *out);
/* The same without what is shared. */
enum mk_store_status box_rows(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_page *out);
/* Walks, with the rules of meerkat/cursor.h: they call fn for each entry, or for a few at a time, until it
 * returns false. */
typedef bool entry_fn(void *arg, const struct entry *e);
enum mk_store_status box_each(struct mk_store *st, struct owner o, const struct box_range *r, entry_fn *fn,
	void *arg);
enum mk_store_status box_each_part(struct mk_store *st, struct owner o, const struct box_range *r,
	bool (*fn)(void *arg, struct box_page *part), void *arg);
/* True if xml can't contain id: an id that needs no escaping would appear literally. */
bool can_skip(struct mk_str xml, const char *id);
struct entry entry_copy(struct mk_arena *a, const struct entry *e);
/* Adds up the entries of a range. It ends with the first one beyond a `most`, or after `until`; 0: never. */
struct box_sum {
	int64_t most_entries, most_bytes;
	mk_usec until;
	int64_t entries, bytes, last_id;
	bool is_cut;
};
enum mk_store_status box_add_up(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_sum *sum);
enum mk_store_status box_count(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out);
/* Announces box_rows or box_count (mk_read_ahead) of a range without `with` and `search`. */
bool box_ahead(struct mk_store *st, struct owner o, const struct box_range *r, bool is_count);
/* Those that are there, in the order of ids: n of them. */
enum mk_store_status box_get(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out);
/* The same without what is shared; and that. */
enum mk_store_status box_find(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out);
/* box_find without waiting for rows that are queued. */
enum mk_store_status box_find_written(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out);
enum mk_store_status box_bodies(struct mk_store *st, struct owner o, struct entry *e, uint32_t n);
enum mk_store_status box_replace(struct mk_store *st, struct owner o, const struct entry *e,
	struct mk_str xml);
/* Gives an entry that box_blank has emptied its message and words again. */
enum mk_store_status box_restore(struct mk_store *st, struct owner o, const struct entry *e,
	struct mk_str text);
/* Sets `from` of an imported entry, unless it has one or is gone. */
enum mk_store_status box_add_sender(struct mk_store *st, struct owner o, int64_t id, const char *from);
/* Search no longer finds it. */
enum mk_store_status text_forget(struct mk_store *st, struct owner o, int64_t id);
/* The message of an entry, parsed in a, without forged stanza ids. NULL: it is gone or damaged. */
struct mk_elem *entry_message(struct mk_arena *a, struct owner o, const struct entry *e);
/* The same with the id that it had at another server, or NULL. */
struct mk_elem *entry_read(struct mk_arena *a, struct owner o, const struct entry *e, const char **old_out);
void entry_out(struct mk_store *st, struct owner o, const struct entry *e, struct mk_archive_entry *out);
/* A step over archive_days: those of days before an id's go, of wanted domains. after: a
 * key, in and out, as mk_scan's. */
enum mk_store_status days_delete(struct mk_store *st, int64_t before,
	bool (*wanted)(void *arg, struct mk_str domain), void *arg, const struct mk_value **after,
	bool *more);
/* One owner's. */
enum mk_store_status days_delete_of(struct mk_store *st, struct owner o, int64_t before);
/* One owner's with one peer. */
enum mk_store_status days_delete_with(struct mk_store *st, struct owner o, struct mk_str peer,
	int64_t before);
/* The first peer after this one with whom the owner may have entries, or NOTFOUND. */
enum mk_store_status days_next_peer(struct mk_store *st, struct owner o, struct mk_str after,
	struct mk_str *peer_out);
/* Deletes the owner's oldest entries, which e has in their order.
 * What others need of them they take over. */
enum mk_store_status box_delete(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n);
/* The same, but their places stay: ids, times and peers (XEP-0313 3.2). */
enum mk_store_status box_blank(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n);

/* ---- oldids.c ------------------------------------------------------------------- */

#define OLD_ID_MAX 127                 /* bytes of one that results show        */

/* An id as a client or a document has it, and ours for it; 0: none is known. */
struct named { struct mk_str text; int64_t id; bool is_found; };
/* Takes text for a number. True: it has the form of our ids, so it need not be looked for at first. */
bool named_parse(struct named *name, struct mk_str text);
/* In jobs. Those that are old ids get our ids, and is_found. */
enum mk_store_status old_ids_find(struct mk_store *st, struct owner o, struct named *v, uint32_t n);
/* The same for an import, whose ids tell the time at which to look. */
enum mk_store_status old_ids_match(struct mk_store *st, struct owner o, struct named *v, uint32_t n);
/* Adds those that have a text, and were not found. If none has a text, it adds the last one, so that each
 * import leaves a row. */
void old_ids_append(struct mk_inst *i, struct mk_arena *a, struct owner o, const struct named *v, uint32_t n);
/* Whether the archive has imported entries. */
enum mk_store_status old_ids_exist(struct mk_store *st, struct owner o, bool *exist_out);
/* Entries with ids below before were deleted. */
enum mk_store_status old_ids_delete(struct mk_store *st, struct owner o, int64_t before);
/* A client was given this id, and is likely to name it. */
void old_id_served(struct owner o, const char *old, int64_t id);
/* Our id for an id of either kind. The entry may be gone. */
enum mk_store_status id_find(struct mk_store *st, struct owner o, const char *text, int64_t *id_out);
int svc_find(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, const char *id,
	int64_t *id_out);
/* Into a message that is to be stored; out of the parsed message of e; from e into its next text. */
void old_id_set(struct mk_elem *message, const char *old);
const char *old_id_take(const struct entry *e, struct mk_elem *message);
struct mk_str old_id_keep(struct mk_arena *a, const struct entry *e, struct mk_str xml);

/* ---- news.c --------------------------------------------------------------------- */

int news_start(struct mk_inst *i);

/* ---- order.c -------------------------------------------------------------------- */

int order_load(struct mk_module *m);
/* At the account's home: a row with this id was appended to its archive. */
void order_note(const struct mk_jid *account, int64_t id);
/* For a message that has just passed the archive for the first time: 0 if it was appended, -MK_ENOENT if
 * not, -MK_EAGAIN if the table can't tell. */
int order_find(const struct mk_jid *account, int64_t id);
/* In stanza_deliver, before anybody uses the message's id: makes it final. */
void order_accept(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_archived);

/* ---- idset.c -------------------------------------------------------------------- */

/* Zeroed: empty. */
struct id_set { uint64_t *key; uint32_t n, room; };
void id_set_add(struct id_set *s, uint64_t key);
bool id_set_has(const struct id_set *s, uint64_t key);
/* Frees its memory. */
void id_set_clear(struct id_set *s);

/* ---- waits.c -------------------------------------------------------------------- */

/* Whether a message to account, which is archived now, is to be marked as waiting;
 * notes it if so. At the account's home. */
bool waits_note(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* Whether a message that the journal handed back was delivered from here meanwhile. */
bool waits_was_delivered(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* Lists the message of ev, which is in the archive, as waiting. By write-behind. */
void waits_append(struct mk_inst *i, const struct mk_ev_stanza *ev);
bool svc_is_waiting(struct mk_inst *i, const struct mk_jid *account, int64_t id);
int svc_wait(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t id);
int svc_wait_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const int64_t *ids, uint32_t n, bool *found);
int svc_waiting(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	int64_t after, uint32_t limit,
	void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
void svc_waiting_ahead(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t after,
	uint32_t limit);
int svc_delivered(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const int64_t *id, uint32_t n);
int svc_waiting_count(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint64_t *n_out);
int svc_waiting_drop(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint32_t limit, uint64_t *n_out);
/* On the thread that writes: `offline purge` covers this row of archive_box, so it must not wait. */
enum mk_store_status waits_cancel(struct mk_store *st, const struct mk_value *row);
/* Whether a replayed message comes from the quarantine. */
bool is_from_quarantine(const struct mk_stanza *s);
void waits_load(void);
/* A cursor of the account may have passed this id, so messages with lower ones can't wait by themselves. */
void waits_pass(const struct mk_jid *account, int64_t id);
struct waits;                          /* what the journal handed back          */
struct waits *waits_new(void);
void waits_free(struct waits **w);
/* After the row of what waits_note() said to wait was appended. */
void waits_late(struct mk_inst *i, const struct mk_ev_stanza *ev);

/* The offered service, but for query(). */
/* sent.c */
/* Whether the settings `markers` and `needs_body` let this message be archived. */
bool is_wanted_content(const struct mk_inst *i, const struct mk_elem *e);
void svc_append_sent(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
	const struct mk_stanza *sent, struct mk_str with, void (*add)(void *arg, struct mk_elem *message),
	void *arg);
bool svc_append_again(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_archive_entry *out);
void svc_append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
	const struct mk_archive_entry *entry);
int svc_recent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t before,
	uint32_t limit, void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
int svc_following(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, void (*fn)(void *arg, const struct mk_archive_entry *entry),
	void *arg);
int svc_range(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, void (*fn)(void *arg, const struct mk_archive_entry *entry),
	void *arg);
int svc_search(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, const char *text,
	void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
int svc_get_many(struct mk_inst *i, struct mk_store *st, const struct mk_archive_place *places, uint32_t n,
	struct mk_archive_entry *out);
int svc_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t id,
	struct mk_archive_entry *out);
int svc_replace(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t id,
	const struct mk_elem *message);
int svc_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner);

/* The words of a message: its bodies and subjects, in a. */
struct mk_str words_of(struct mk_arena *a, const struct mk_elem *message);

/* ---- count.c ------------------------------------------------------------------- */

#define COUNT_MAX 5000
/* In jobs: how many entries r has, whose limit is ignored; COUNT_MAX + 1: more than that. */
enum mk_store_status count_set(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out);
/* The same of any range; nothing is remembered. */
enum mk_store_status count_range(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out);
/* Which one of r's an entry is (the first: 0), as count_note() said it lately. */
bool count_index(struct owner o, const struct box_range *r, int64_t id, int64_t *index);
/* A page's first and last. */
void count_note(struct owner o, const struct box_range *r, const int64_t id[2],
	const int64_t index[2]);
/* Entries were deleted. */
void count_forget(void);

/* ---- runs.c -------------------------------------------------------------------- */

/* Entries between r's ids, whatever else r asks for; above COUNT_MAX: at least so many. In
 * jobs, at about the same cost however many there are. */
enum mk_store_status runs_count(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out);
/* The row of an entry was appended. */
void runs_see(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o, int64_t id);
/* Entries with ids below before were deleted. */
enum mk_store_status runs_delete(struct mk_store *st, struct owner o, int64_t before);

/* ---- retract.c ----------------------------------------------------------------- */

#define REACH 1000                     /* entries among which a message or its versions are looked for */

/* Whether it asks for the retraction of another message (XEP-0424). */
bool is_retraction(const struct mk_stanza *s);
/* In a job: puts a tombstone in the place of the message that ev retracts, in the archive
 * of its sender (is_in) or of its recipient. Both may only name what the sender sent.
 * For a correction it calls versions_correct. False: storage has failed; call retract_later on the worker. */
bool retract(struct mk_inst *i, struct mk_store *st, const struct mk_ev_stanza *ev, bool is_in);
void retract_later(struct mk_inst *i, const struct mk_ev_stanza *ev, bool is_in);
/* At the room's home, if what it has sent retracts a message of the same author. */
void retract_in_room(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *sent,
	struct mk_str author);
/* The same for a correction: calls versions_correct in a job. */
void correct_in_room(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *sent,
	struct mk_str author);
/* In a job: carries out the retractions that the core has kept for this plugin. */
enum mk_store_status retract_catch_up(struct mk_store *st);
mk_retraction_fn retract_missed;
bool is_tombstone(const struct mk_elem *message);
/* Whether e's message and another one with the same peer and direction have one author. */
bool is_same_author(struct owner o, const struct entry *e, const struct mk_elem *message,
	const struct mk_elem *other);
/* For mk_every: carries out retractions that have waited. */
void retract_step(struct mk_inst *i, struct mk_store *st);

/* ---- versions.c ---------------------------------------------------------------- */

/* The id of the message that this one corrects, or NULL. */
const char *corrected_id(const struct mk_elem *message);
/* In a job: search no longer finds the version before this correction. e needs its id, peer and direction. */
enum mk_store_status versions_correct(struct mk_store *st, struct owner o, const struct entry *e,
	const struct mk_elem *correction);
/* On a worker: if the error at e refuses a correction by the account, the search forgets that. */
void versions_refuse(struct mk_inst *i, const struct mk_jid *account, const struct entry *e,
	const struct mk_elem *error);
/* In a job: puts the tombstone in the place of e and of its other versions. by_uid is of the retraction.
 * *lacks_original: e is a correction, and the search for the original has ended at REACH. */
enum mk_store_status versions_replace(struct mk_store *st, struct owner o, const struct entry *e,
	const struct mk_elem *tombstone, int64_t by_uid, bool *lacks_original);

/* ---- undecided.c --------------------------------------------------------------- */

struct prefs;
/* In a job: whether messages with `other` are archived for the account: 1, 0 or -MK_EAGAIN. */
int wants_archived(struct mk_inst *i, struct mk_store *st, const struct prefs *p, const struct mk_jid *mine,
	const struct mk_jid *other);
/* In the place of box_append, if a lookup has failed. e is not shared. */
void undecided_append(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o, const struct entry *e,
	const struct mk_jid *other);
/* In a job: decides the owner's. */
enum mk_store_status undecided_settle(struct mk_store *st, struct owner o);
/* A node that is lost may have left some. */
void undecided_expect(void);
/* For mk_every. */
void undecided_step(struct mk_inst *i, struct mk_store *st);

/* ---- purged.c ------------------------------------------------------------------ */

/* In a job, before the owner's messages up to id are purged. */
enum mk_store_status purged_note(struct mk_store *st, struct owner o, int64_t id);
/* In a job: the last id that was purged, or INT64_MIN and NOTFOUND. */
enum mk_store_status purged_last(struct mk_store *st, struct owner o, int64_t *last_out);
/* Whether ev is a replayed message for which purged_has has to be asked. Any thread. */
bool purged_may_have(const struct mk_ev_stanza *ev, struct owner o);
/* In a job: whether the message of ev was purged from the owner's archive: 1, 0 or -MK_EAGAIN. */
int purged_has(struct mk_store *st, const struct mk_ev_stanza *ev, struct owner o);

/* ---- query.c ------------------------------------------------------------------- */

int  query_load(struct mk_module *m);
/* The queries of s that name no page size get the largest one. */
void query_expect_one_page(struct mk_session *s);
/* Handler of <query/> and <metadata/> to an account. */
enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r);
enum mk_verdict svc_query(struct mk_inst *i, struct mk_iq_req *r, const struct mk_archive_query *q);

/* An archive's first and last entry (XEP-0313 5); both 0: it is empty. */
struct ends { int64_t id[2]; char old[2][OLD_ID_MAX + 1]; };
enum mk_store_status ends_read(struct mk_store *st, struct owner o, struct ends *out);
/* Into <metadata/>. */
void ends_tell(const struct ends *ends, struct mk_elem *metadata);

/* ---- bound.c ------------------------------------------------------------------- */

int bound_start(struct mk_inst *i);

/* ---- roomprefs.c: at the room's home -------------------------------------------- */

int  room_prefs_load(struct mk_module *m);
bool room_prefs_want(const struct mk_inst *i, const struct mk_jid *room, const struct mk_jid *occupant);
/* e may be NULL. */
void room_prefs_forget(struct mk_entity *e);
/* In a job. */
enum mk_store_status room_prefs_erase(struct mk_store *st, const struct mk_jid *room);
enum mk_verdict svc_load_prefs(struct mk_inst *i, struct mk_ev_stanza *ev, mk_ev_done_fn *then);
enum mk_verdict svc_prefs(struct mk_inst *i, struct mk_iq_req *r);

/* ---- prefs.c ------------------------------------------------------------------- */

/* What a user wants kept (XEP-0441). */
struct prefs {
	bool is_stale;                 /* of a room: read them again            */
	bool is_chosen;                /* by the user; else dflt does not count */
	uint8_t dflt;                  /* enum prefs_default                    */
	char *always, *never;          /* JIDs, each with a newline behind it;
	                                * NULL = none; of mk_alloc              */
};
enum prefs_default { PREFS_ALWAYS, PREFS_NEVER, PREFS_ROSTER };

/* p with the setting `default`, if the user has chosen nothing. It borrows the lists of p. */
struct prefs prefs_in_effect(const struct mk_inst *i, const struct prefs *p);
int  prefs_load(struct mk_module *m);
/* Of the owner of a box, if they are in memory at this, its home worker; e may be
 * NULL. To be used before anything else runs. */
const struct prefs *prefs_peek(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *account);
/* Take a ticket before reading them. Unless they were written since, prefs_put takes what p holds. */
uint64_t prefs_ticket(const struct mk_inst *i, const struct mk_jid *account);
void prefs_put(struct mk_inst *i, const struct mk_jid *account, struct prefs *p, uint64_t ticket);
/* After a removal, which need not write a row here. */
void prefs_forget(struct mk_inst *i, const struct mk_jid *account);
void prefs_clear(struct prefs *p);
/* In a job. */
enum mk_store_status prefs_read(struct mk_store *st, const struct mk_jid *account,
	struct prefs *out);
/*
 * Phones query their archive when they log in. That job also reads the preferences, which saves the first
 * message a job of its own. begin and end run on the home worker, read in the job.
 */
struct prefs_preload { struct mk_inst *inst; bool is_read; uint64_t ticket; struct prefs p; };
void prefs_preload_begin(struct mk_inst *i, struct prefs_preload *l, const struct mk_session *s);
void prefs_preload_read(struct prefs_preload *l, struct mk_store *st, const struct mk_jid *account);
void prefs_preload_end(struct prefs_preload *l, const struct mk_session *s);
/* As a client sends and gets them. 0, or enum mk_stanza_error. */
uint16_t prefs_parse(struct mk_inst *i, const struct mk_elem *e, struct prefs *out);
struct mk_elem *prefs_elem(struct mk_arena *a, const char *xmlns, const struct prefs *p);
enum mk_store_status prefs_write(struct mk_store *st, const struct mk_jid *account,
	const struct prefs *p);
/* 1, 0, or -1: it depends on whether other is in the roster. */
int  prefs_want(const struct prefs *p, const struct mk_jid *other);
enum mk_verdict on_prefs(struct mk_inst *i, struct mk_iq_req *r);
int  prefs_start(struct mk_inst *i);
/* "always", "never" or "roster". */
const char *prefs_word(const struct prefs *p);

/* ---- keep.c -------------------------------------------------------------------- */

struct keep;                           /* where its walk stands                 */
struct keep *keep_new(void);
void keep_free(struct keep **k);
/* mk_every: a step of the walk over archives. */
void keep_step(struct mk_inst *i, struct mk_store *st);
/* In a job: the id from which neither age, quota, a purge nor an import can have left out entries. */
enum mk_store_status keep_complete_since(struct mk_store *st, struct owner o, int64_t *id_out);
/* For `account usage`. Nothing is refused: keep_step removes the oldest messages. */
extern const struct mk_quota archive_quota;

/* ---- unread.c ------------------------------------------------------------------ */

bool unread_is_wanted(struct mk_inst *i);
/* In a job, before the owner's entries below that id expire. Negative: an error, and nothing was reported. */
int unread_report(struct mk_inst *i, struct mk_store *st, struct owner o, int64_t before);
/* The same before a quota deletes them: lowers *before to the first waiting message that was not seen. */
int unread_spare(struct mk_inst *i, struct mk_store *st, struct owner o, int64_t *before);

/* ---- copies.c ------------------------------------------------------------------ */

extern const struct mk_copy_holder archive_holder;
/* In a job: o's part of a purge, or of MK_DELETE_SENT. Adds the number of messages to *n. */
enum mk_store_status purge_box(struct mk_store *st, struct owner o, const struct mk_deletion *d, uint64_t *n);

/* ---- ctl.c --------------------------------------------------------------------- */

extern const struct mk_command *const mam_commands[];
/* The archive that the argument `address` names. 0, or the command has failed. */
int owner_arg(struct mk_cmd *c, struct mk_store *st, struct owner *o);

/* ---- portable.c ---------------------------------------------------------------- */

int portable_start(struct mk_inst *i);

/* ---- mam.c --------------------------------------------------------------------- */

struct mam {
	struct keep *keep;
	struct waits *waits;
	/* deletions.c; the times belong to its job */
	_Atomic bool has_deletions, is_deleting;
	mk_usec deletions_due, retention_due, sweep_due, search_due;
};

#endif
