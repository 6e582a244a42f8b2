/*
 * muc/storage.h - storage: a room's rows, its archive, the lists of rooms, and its replica on another node
 */
#ifndef MUC_STORAGE_H
#define MUC_STORAGE_H

#include "copy.h"
#include "nicks.h"
#include "room.h"

struct mk_check;

/* ---- tables.c --------------------------------------------------------------------------- */

extern const struct mk_table room_table, affil_table, vcard_table, activity_table;

/* ---- archive.c -------------------------------------------------------------------------- */

bool archive_is_offered(struct mk_inst *i);
/* Whether the room can have archived messages, also if it archives no new ones. */
static inline bool room_has_archive(const struct room *r)
{
	return r->is_stored || r->conf.has_temporary_archive;
}
/* MongooseIM archives temporary rooms too, so with muc.temporary-archives they get one unasked. */
void archive_by_default(const struct room *r, struct config *c);
/* The temporary room is about to end: erases its archive in a job, for which its entity is held. */
void archive_drop(struct room *r);
/* Whether what is said there is archived now. */
bool room_is_archived(const struct room *r);
/* Appends what s's client said by ev, as it was sent to all; both NULL: the room's own. */
void archive_add(struct room *r, const struct mk_ev_stanza *ev, const struct seat *s,
	const struct mk_stanza *sent);
/* The same of a message that a lost node had appended, but maybe not written. */
void archive_again(struct room *r, const struct copied_message *m, const struct mk_stanza *sent);
/* Whether ev is an entry that the journal hands back after a crash: then it is appended again,
 * and belongs to the history. r may be NULL. */
bool archive_recover(struct room *r, const struct mk_ev_stanza *ev);
/* Before a message to all. MK_NEXT: go on. Otherwise the verdict to return; `then` follows a job. */
enum mk_verdict archive_load_prefs(struct room *r, struct mk_ev_stanza *ev, mk_ev_done_fn *then);
enum mk_verdict archive_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
/* In jobs: 0 or -MK_EAGAIN, -MK_EIO. The newest messages, oldest first; *out is freed
 * with mk_free, its stanzas are references. */
struct recalled {
	struct mk_stanza *stanza;
	int64_t time_ms;
};
int archive_recent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, uint32_t most,
	struct recalled **out, uint32_t *n_out);
int archive_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
/* The same for an address that rarely has an archive: it reads first, and writes only if there is one. */
int archive_erase_leftover(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);

/* ---- load.c ----------------------------------------------------------------------------- */

struct loaded_affil {
	struct mk_jid *jid;
	char *nick, *reason;
	uint8_t affil;
	int64_t password_id;
};
struct loaded {
	struct mk_jid *jid; /* ref */
	char *domain;
	bool is_found; /* in storage */
	bool is_locked;
	struct config conf;
	char *subject, *subject_nick, *subject_id, *vcard, *avatar;
	int64_t subject_ms;
	uint8_t secret[32];
	struct hats *hats;
	struct activity activity;
	int64_t affil_version;
	struct loaded_affil *affils;
	uint32_t n;
	struct recalled *history; /* refs; oldest first */
	uint32_t history_n;
};
/* l may be NULL. */
void room_unload(struct loaded *l);
/* In a job, as struct mk_claim wants it: *state_out is a struct loaded, or NULL if the room has no rows. */
int room_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare, const struct mk_stanza *s,
	void **state_out);
/* r becomes as l has it, but for its occupants, their ids, and its history. l gets what r had. */
void loaded_apply(struct room *r, struct loaded *l);

/* ---- store.c ---------------------------------------------------------------------------- */

/* In a job: 0, -MK_EAGAIN, -MK_EIO. What c changes of r; all of r if it is not stored yet. */
int store_write(struct mk_store *st, const struct room *r, const struct room_change *c);
/* All rows of a room, and its archive unless keeps_archive. */
int store_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, bool keeps_archive);
/* The same, with the tombstone of a room that c destroys. */
int store_destroy(struct mk_store *st, const struct room *r, const struct room_change *c);
/* As store_erase, before a room is first stored, when there is rarely anything to erase. */
int store_erase_leftover(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	bool keeps_archive);

/* ---- store_lists.c ---------------------------------------------------------------------- */

/* 1, 0, or an error. */
int store_has_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid);
/* mk_room_readers_svc.name. A room that is not persistent has none. */
struct mk_str store_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid);
/* Rooms of a domain in storage, by name; in a job. */
struct stored_room {
	struct mk_str room, name;
	bool is_public, is_stored;
};
int store_list(struct mk_store *st, struct mk_str domain, struct mk_str after, struct mk_str before,
	bool backward, bool hidden_too, uint32_t limit, struct stored_room **out, uint32_t *n_out);
/* Public ones; before.n 0: all of them. */
int store_count(struct mk_store *st, struct mk_str domain, struct mk_str before, uint64_t *out);
/* Persistent rooms that jid (bare) owns; in a job. */
int store_owned(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *jid, uint64_t *out);
int store_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg);
/* In a job: calls fn with the address of each stored room, until it fails. */
int store_each_room(struct mk_store *st, struct mk_str domain, int (*fn)(void *arg, struct mk_str room),
	void *arg);
/* A public room. No text is NULL. */
struct channel {
	const char *address, *name, *description, *language;
	uint32_t occupants;
	bool is_open; /* needs no membership and no password */
	bool shows_addresses;
	bool is_stored;
};
typedef void channel_fn(void *arg, const struct channel *c);
/* Job. The next public rooms in storage, by address and without occupants. 1: there may be more; 0; or a
 * failure. *after is NULL at first, and then in a. */
int store_channels(struct mk_store *st, struct mk_str domain, struct mk_arena *a, const char **after,
	channel_fn *fn, void *arg);

/* ---- store_xml.c ------------------------------------------------------------------------ */

/* What storage would have of a room that has no rows, as XML in a. */
struct mk_str store_pack(struct mk_arena *a, const struct room *r);
/* What another node had of a room; NULL: nothing. */
struct loaded *store_unpack(struct mk_inst *i, const struct mk_jid *room, const char *packed);

/* ---- store_activity.c ------------------------------------------------------------------- */

/* A message with a body was sent to all: counted, and written every ten minutes at most. */
void room_spoke(struct room *r);
/* Writes what is not stored yet of how much was said, soon. */
void activity_save(struct room *r);

/* ---- ownerless.c ------------------------------------------------------------------------ */

/* mk_checks.health: names the stored rooms that have no owner. */
void store_check_owners(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

/* ---- tombstone.c ------------------------------------------------------------------------ */

#define TOMBSTONE_TEXT "This room was destroyed."
struct tombstone {
	char *venue, *reason;
}; /* may be NULL */
extern const struct mk_table tombstone_table;
enum { TOMBSTONE_ROWS = 2 };
/* In a job: fills in a tombstone's writes, and returns their number, -MK_EAGAIN or -MK_EIO. by: who destroys
 * the room; venue and reason may be NULL. */
int tombstone_prepare(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *by, const char *venue, const char *reason, struct mk_write w[TOMBSTONE_ROWS]);
/* In jobs: 0, -MK_EAGAIN or -MK_EIO. */
int tombstone_erase(struct mk_store *st, const struct mk_jid *room);
/* Also -MK_EPERM: who may not create the room. Then *out (may be NULL) is set, for tombstone_clear. */
int tombstone_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *who, struct tombstone *out);
void tombstone_clear(struct tombstone *t);
/* For export and import: <destroyed jid='ROOM' by='OWNER' venue='ROOM' reason='TEXT'/> */
extern const struct mk_portable_svc tombstone_portable;

/* ---- undecided.c ------------------------------------------------------------------------ */

/* who takes part in a room of that domain, so an undecided room stays open to such users. */
void undecided_note(struct config *c, struct mk_str domain, const struct mk_jid *who);
/* In jobs: 0, -MK_EAGAIN or -MK_EIO. The first notes the archive's senders, the second the members too. */
int undecided_read_archive(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct config *c);
int undecided_load(struct mk_inst *i, struct mk_store *st, struct loaded *l);
/* r has come from storage or another process. Notes its occupants and members, and has the result stored. */
void undecided_open(struct room *r);

/* ---- listing.c -------------------------------------------------------------------------- */

enum { PAGE = 100 }; /* most items of a list in one answer */
/* On each worker that has rooms; listings are of all workers, behind a lock. */
struct listings;
struct listings *listings_new(void);
void listings_free(struct listings **l);
/* After r was made, configured, or is about to go: is it not stored? */
void listing_update(struct room *r);
void listing_remove(struct room *r);
/* What other nodes ask for, by this name. */
#define LISTING "rooms"
mk_cluster_fn listing_asked;
/* Answers with a page of rooms as items of query; hidden ones, too, if the service itself asks
 * (ctl.c). MK_FAIL: bad-request. */
enum mk_verdict service_items(struct mk_inst *i, struct mk_iq_req *q, struct mk_elem *query);
/* The public rooms that are open on this node; stored ones without their texts. fn runs under a lock. */
void listing_channels(const struct mk_inst *i, struct mk_str domain, channel_fn *fn, void *arg);

/* ---- recent.c --------------------------------------------------------------------------- */

struct recent_entry {
	struct mk_list node;
	struct mk_map_item item; /* by_id or by_nick */
	int64_t id;
	mk_usec added;
	struct message message; /* stanza NULL: the entry is for nick */
	size_t bytes;
	char nick[];
};
struct recent_log {
	struct mk_list entries; /* oldest first */
	struct mk_map by_id, by_nick;
	size_t bytes;
	int64_t expired_id;      /* newest message that nobody needed any more */
	int64_t dropped_id;      /* newest message that was evicted although it may be needed */
	int64_t dropped_nick_id; /* the same for presence changes */
	struct mk_timer *timer;
};
/* Open, with its id; NULL if it can't be parsed. */
struct mk_stanza *copied_stanza(const struct copied_message *m);
void recent_init(struct room *r);
void recent_clear(struct room *r);
/* A client whose node is declared lost now has got all messages up to this id. */
int64_t recent_settled_id(void);
/* These two need r->cluster. s went to all, and is referenced unless the log has its id already. */
void recent_add_message(struct room *r, struct mk_stanza *s, int64_t time_ms);
/* The occupant with this nickname has come, gone or changed; id tells when. */
void recent_add_nick(struct room *r, struct mk_str nick, int64_t id);
/* NULL if the log has no message with this id. */
struct message *recent_message(const struct room *r, int64_t id);
void recent_write(const struct room *r, struct text *t);
void recent_pack(const struct room *r, struct mk_pack *p);
void recent_unpack(struct room *r, struct mk_unpack *u);

/* ---- replica.c -------------------------------------------------------------------------- */

/* The message that hands a room to its home node, and the version of a copy. */
#define MERGE "merge"
enum { COPY_VERSION = 1 };
struct room_cluster {
	int64_t since;    /* messages up to this id came from the previous home node */
	uint32_t changes; /* counts changes of the head */
	/* replica.c */
	struct mk_replica *replica;
	struct text unsent;
	bool needs_full, needs_head, needs_clients;
	/* failover.c */
	struct copy *previous; /* what the room was opened from, for a minute */
	struct mk_timer *previous_timer;
	/* reload.c */
	struct reload *reload; /* NULL: no job is running */
	struct mk_timer *reload_timer;
	int64_t reload_delay_ms;
	int64_t removals_since; /* it may have missed account removals after this id; 0: none */
	struct recent_log recent;
};
/* Sets r->cluster. */
void replica_open(struct room *r);
void replica_write(struct mk_inst *i, struct mk_replica *replica, void *data, bool is_full);
/* r ends. True if another node continues it. */
bool replica_close(struct room *r);
/* Whether another node would continue r if this one stopped now. */
bool replica_has_successor(const struct room *r);
/* These report changes, and do nothing if r->cluster is NULL. */
void replica_resend(struct room *r); /* everything */
void replica_head(struct room *r);   /* configuration, affiliations, subject */
void replica_client(struct room *r, struct occupant *o);
void replica_left(struct room *r, const struct mk_jid *client);
/* A new entry of the log of recent.c. */
void replica_nick(struct room *r, struct mk_str nick, int64_t id);
/* sent went to all. author: the sender of the stanza `source`, or NULL. is_kept: it is in the history. */
void replica_message(struct room *r, const struct seat *author, int64_t source, const struct mk_stanza *sent,
	bool is_kept);
void replica_retracted(struct room *r, int64_t id);
/* Sends a room to its home node, which merges or opens it. */
void replica_send(struct mk_inst *i, const struct mk_jid *room, const struct text *t);

#endif
