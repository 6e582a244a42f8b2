/*
 * upload/upload.h - declarations shared by the plugin's files
 */
#ifndef UPLOAD_UPLOAD_H
#define UPLOAD_UPLOAD_H

#include <meerkat/address_state.h>
#include <meerkat/check.h>
#include <meerkat/cluster.h>
#include <meerkat/cursor.h>
#include <meerkat/json.h>
#include <meerkat/pool.h>
#include <meerkat/quota.h>
#include <meerkat/svc/files.h>
#include <meerkat/svc/http.h>
#include <meerkat/svc/portable.h>
#include <pthread.h>
#include <stdatomic.h>

#include "link.h"

struct upload_conf {
	const char *host, *name, *url, *dir;
	struct mk_conf_list types, old_paths;
	int64_t max_size, max_profile, per_day, quota, files_per_day, max_files, slot_timeout, keep;
	int64_t component_per_day, component_quota, total_quota, keep_free;
	bool components, affects_ready, direct;
};

#define UPLOAD_DAY_MS INT64_C(86400000)
/* A slot lasts a day at most, and its upload gets another one. */
#define UPLOAD_SLOT_MAX_MS (2 * UPLOAD_DAY_MS)
/* The files are cleaned in so many parts, one at each interval. */
#define UPLOAD_PARTS 16
#define UPLOAD_CLEAN_MS INT64_C(300000)

enum upload_role {
	UPLOAD_UNDECIDED,
	UPLOAD_OWNER,                  /* of the bucket                         */
	UPLOAD_WAITING,                /* the owner has not run since this database was its own */
	UPLOAD_COPY,                   /* the owner has run with another database */
};
struct upload_observed { int64_t bucket, first_row_counter, marker_counter; mk_usec silent_since; };

struct upload_space {
	_Atomic int64_t total;         /* bytes of all files                    */
	_Atomic bool is_counted, is_counting;
	_Atomic mk_usec logged_at;
};

struct upload_threads {
	struct mk_job_pool *pool;
	_Atomic unsigned pending;
};

/* The background job's walk over all files. */
struct upload_pass {
	bool has_begun;
	char *domain;                  /* with id: the last file; NULL: none    */
	int64_t id, debt;              /* bytes that count towards the rate     */
	uint64_t copied, left;
	mk_usec next;
};

/* Only in a cluster. */
struct upload_peers {
	struct mk_jid *nobody;         /* its worker sends the questions of jobs */
	struct upload_threads answering, copying;
	_Atomic unsigned changes, greeted;     /* nodes that have come up; then asked */
	_Atomic bool has_older, is_pass_due;
	_Atomic int64_t older_noted_ms;
	_Atomic mk_usec lost_at;       /* the last node; or the start           */
	_Atomic uint64_t uncopied;     /* the files that this node's last pass has left with one copy */
	_Atomic mk_usec passed_at;
	struct upload_pass pass;
};

/* The data of an instance. */
struct upload_own {
	struct mk_arena *arena;        /* of itself and its routes              */
	struct upload_faults *faults;  /* fault.c                               */
	struct upload_space space;     /* space.c                               */
	struct upload_peers peers;     /* peers.c, copies.c                     */
	/* owner.c */
	pthread_mutex_t lock;          /* for observed                          */
	struct upload_observed observed;
	_Atomic enum upload_role role;
	_Atomic bool has_stored;
	/* clean.c */
	unsigned next_part;
	_Atomic uint64_t unknown[UPLOAD_PARTS];        /* files, at the last walk */
};

enum upload_metric { SLOTS, REFUSED, UPLOADED, UPLOADED_BYTES, FAILED, DOWNLOADED, DOWNLOADED_BYTES,
	REMOVED };

/* The key that signs URLs; the same on all nodes. */
const uint8_t *upload_secret(void);

/* How the URLs of a domain's files begin, unless they lead to a bucket. */
const char *upload_base_url(struct mk_inst *i, struct mk_arena *a, struct mk_str domain);
/* Where a file can be downloaded; in a. */
const char *upload_url(struct mk_inst *i, struct mk_arena *a, const char *domain, int64_t id,
	const char *name);
/* Makes a slot's PUT and GET URLs, in a, and counts the slot. */
void upload_addresses(struct mk_inst *i, struct mk_arena *a, const struct upload_slot *s,
	const char **put_out, const char **get_out);

/* ---- store.c: the files, and a row for each; all in jobs -------------------------------------- */

/*
 * Each row describes a file stored at <dir>/DOMAIN/HASH OF THE USER/NUMBER. Nodes of a cluster can
 * share the folder; if they do not, the row names one that has the bytes. If a plugin offers an
 * external store (svc:files), complete files go there.
 */
extern const struct mk_table upload_table, upload_reset_table, upload_moved_table;

struct upload_file {
	int64_t id, size, expires_ms;
	const char *domain, *user, *name, *type, *node;
	const char *object;            /* its name in the external store (direct.c), or NULL */
	bool is_whole;                 /* all of it has come                    */
	int64_t message;               /* a hash of the one that has it, or one of these: */
};
/* Kept are files in several messages, of profiles, and those whose messages are not known. */
enum { UPLOAD_KEPT = -1, UPLOAD_UNATTACHED };

/* A file as the folder or the bucket lists it. */
struct upload_found {
	const char *name;              /* its path, or its name in the bucket   */
	const char *domain, *user_hash;
	int64_t id, written_ms;
	bool is_part;
};
#define UPLOAD_OBJECT_MAX 1200         /* bytes of a name in the bucket         */

/* Places; results are in a. A prefix and an object are a folder and a path in the bucket. */
const char *upload_hash(struct mk_arena *a, const char *user);
const char *upload_root(struct mk_inst *i, struct mk_arena *a);
const char *upload_folder(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user);
const char *upload_path(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user,
	int64_t id);
const char *upload_prefix(struct mk_arena *a, const char *domain, const char *user);
const char *upload_object(struct mk_arena *a, const char *domain, const char *user, int64_t id);
/* Encrypts an upload_hash for the public name of one direct file, or decrypts it. */
const char *upload_mask_hash(struct mk_arena *a, const char *hash, const char *domain, int64_t id);
/* False if this name in the bucket is not that of an upload. */
bool upload_parse_object(struct mk_arena *a, const char *name, struct upload_found *out);
/* False with errno. */
bool upload_make_folders(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user);
/* The external store, or NULL. */
const struct mk_files_svc *upload_bucket(struct mk_inst *i, struct mk_inst **giver_out);
/* Logs errno, and returns -MK_EIO. */
int upload_io_error(struct mk_inst *i, const char *what, const char *path);
/* The same for a write of an upload, which also sets the fault. UPLOAD_NO_ROOM if the disk is full. */
int upload_cannot_store(struct mk_inst *i, const struct upload_slot *s, const char *what, const char *path);

void upload_read_row(struct mk_arena *a, const struct mk_value *v, struct upload_file *out);
/* Whether it can be downloaded from us. */
bool upload_is_served(const struct upload_file *f);
/* Whether it may be deleted for that. */
bool upload_has_expired(const struct upload_file *f);
/* 0 also if the file is gone, or expires earlier. */
int upload_shorten(struct mk_store *st, const char *domain, int64_t id, int64_t expires_ms);
/* 0 also if the file is gone. */
int upload_set_node(struct mk_store *st, const struct mk_row *row, const char *node);
/* Its owner has attached it to this message. */
int upload_attach(struct mk_store *st, const char *domain, int64_t id, int64_t message);
int upload_delete_row(struct mk_store *st, const char *domain, int64_t id);
/* The rows of n > 0 files, in the job's arena; NULL for each that has none. -MK_EIO. */
int upload_find_many(struct mk_store *st, const struct upload_found *found, uint32_t n,
	struct upload_file **files_out);
/* Strings are of a. -MK_ENOENT, -MK_EIO. */
int upload_find(struct mk_store *st, struct mk_arena *a, const char *domain, int64_t id,
	struct upload_file *out);
/* The same for a URL of ours. -MK_EINVAL: it is none, or that of an imported file. */
int upload_find_by_url(struct mk_store *st, const char *url, struct upload_file *out);
/* The same in the first of n domains that has it. */
int upload_find_any(struct mk_store *st, struct mk_arena *a, const char *const *domains, uint32_t n,
	int64_t id, struct upload_file *out);
/* Up to `limit` files with ids below `before`, newest first, in the job's arena. owner: a bare JID, or NULL
 * for all. Returns their number, or -MK_EIO. */
int upload_list(struct mk_store *st, const char *domain, const char *owner, int64_t before, uint32_t limit,
	struct upload_file **files_out);
/* Begins a file: its row, and *fd_out to write to. -MK_EEXIST: it exists, or is being uploaded;
 * -MK_ELIMIT: it would exceed the user's quota; UPLOAD_NO_ROOM; -MK_EIO. */
int upload_create(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out);
/* The same, whatever the quotas say, and in the place of an earlier attempt. -MK_EIO. */
int upload_create_imported(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out);
/* Only the row, for a direct slot. -MK_ELIMIT, UPLOAD_NO_ROOM, -MK_EIO. */
int upload_reserve(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, const char *object);
/* Marks a direct slot's file as complete, after it was seen in the external store. */
void upload_set_whole(struct mk_store *st, const char *domain, int64_t id);
/* Opens a file that was begun. -MK_ENOENT, -MK_EIO. */
int upload_reopen(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out);
/* Completes an upload: the file is then on disk and readable. Closes fd. */
int upload_finish(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd);
/* Writes the row of a file that is in the bucket already. object: as in struct upload_file. */
int upload_add_stored(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	const char *object);
/* Discards an incomplete upload. */
void upload_abandon(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd);
/* The bytes of a file, to read. outside: its name at svc:files, of the arena that upload_open got. */
struct upload_bytes { int fd; const char *outside; };
#define UPLOAD_NOWHERE ((struct upload_bytes){ -1, NULL })
/* -MK_ENOENT: neither this node nor the external store has it. */
int upload_open(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user, int64_t id,
	struct upload_bytes *out);
/* Reads from 1 to max bytes at offset `at`. -MK_ENOENT: the external store lacks the file; -MK_EIO. */
int upload_read(struct mk_inst *i, const struct upload_bytes *b, char *p, size_t max, int64_t at,
	size_t *n_out);
void upload_close(struct upload_bytes *b);

struct upload_use {
	int64_t files, day_files;
	int64_t bytes;                 /* of all files                          */
	int64_t day_bytes;             /* of those of the last 24 hours         */
	int64_t day_first_ms;          /* when the first of them came           */
	int64_t unconfirmed;           /* id of an old direct slot that may be unused, or 0 */
	bool is_of_component;
};
int upload_used_here(struct mk_store *st, const char *domain, const char *user, struct upload_use *out);
/* moved.c: the same with the files in the account's former regions, which it may ask. */
int upload_used(struct mk_inst *i, struct mk_store *st, const char *domain, const char *user,
	struct upload_use *out);
/* How many files the user has in this region. */
int upload_count(struct mk_store *st, const char *domain, const char *user, uint64_t *out);
/* recent.c: upload_used for the owner of a new slot. If the slot fits, the sums may be a few minutes old. */
int upload_used_for_slot(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	struct upload_use *out);
void upload_remember_use(const char *domain, const char *user, const struct upload_use *use, mk_usec began);
/* For a row that is added without a look at the quotas. */
void upload_forget_use(const struct upload_slot *s);
/* Sets bit N for each other region N in which the account has files. */
int upload_former_regions(struct mk_store *st, const struct mk_jid *user, uint64_t *regions);
/* Another region whose files of the domain get the same addresses; 0 if none that answers does. */
unsigned upload_region_with_same_url(struct mk_inst *i, struct mk_store *st, const char *domain);
int upload_moved_start(struct mk_inst *i);
extern const struct mk_quota upload_quota, upload_day_quota, upload_component_day_quota;
/* The quota that size more bytes would exceed, or NULL. */
const struct mk_quota *upload_excess(struct mk_inst *i, const struct upload_use *u, int64_t size);

/* Both set or clear the fault (fault.c). The first stores a small file as an upload of that user would, and
 * removes it. The second only looks at the permissions of the folder, and may also run in start(). */
void upload_probe(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user);
void upload_check_folder(struct mk_inst *i);

/* ---- space.c: limits for all files together; all in jobs --------------------------------------- */

#define UPLOAD_NO_ROOM (-MK_ECONFLICT) /* other data holds the space            */
#define UPLOAD_NO_ROOM_TEXT "The server has no space for this file"
/* Whether `size` more bytes fit. */
bool upload_disk_has_room(struct mk_inst *i, struct mk_arena *a, int64_t size);
/* Whether they would fill the disk beyond 80 %. */
bool upload_disk_is_crowded(struct mk_inst *i, struct mk_arena *a, int64_t size);
bool upload_total_has_room(struct mk_inst *i, int64_t size);
/* These return 0, or log and return UPLOAD_NO_ROOM. upload_check_space checks both limits for a slot. */
int upload_check_disk(struct mk_inst *i, struct mk_store *st, int64_t size);
int upload_check_total(struct mk_inst *i, struct mk_store *st, int64_t size);
int upload_check_space(struct mk_inst *i, struct mk_store *st, int64_t size);
/* upload_check_total and upload_add_to_total in one step. */
int upload_take_space(struct mk_inst *i, struct mk_store *st, int64_t size);
void upload_add_to_total(struct mk_inst *i, int64_t size);
void upload_count_total(struct mk_inst *i, struct mk_store *st);

/* ---- peers.c: what the other nodes have; in jobs ----------------------------------------------- */

#define UPLOAD_TICK_MS 2000
extern const struct mk_table upload_mixed_table;
struct upload_peers *upload_peers(struct mk_inst *i);
int upload_peers_start(struct mk_inst *i);
void upload_peers_init(struct upload_peers *p);
void upload_peers_fini(struct upload_peers *p);
/* mk_cluster_ask for a job. Returns the number of replies, which are in `out`; 0 if i stops. */
size_t upload_ask(struct mk_inst *i, struct mk_arena *out, const struct mk_cluster_msg *m, int64_t limit_ms,
	const struct mk_cluster_reply **replies_out);
/* On a worker: lets fn answer a question in JSON, on one of these threads. */
typedef int upload_answer_fn(struct mk_inst *i, struct mk_store *st, const struct mk_json *request,
	struct mk_str *answer_out);
void upload_answer_in(struct mk_inst *i, struct upload_threads *t, const struct mk_cluster_msg *m,
	struct mk_cluster_question *q, upload_answer_fn *fn);
/* Whether the whole file is there, and in a cluster also synced. */
bool upload_has_bytes(const char *path, int64_t size);

struct upload_held {
	const struct mk_row *row;
	struct upload_file file;
	unsigned copies;               /* nodes that are up and have it         */
	int holder;                    /* one of them, or MK_CLUSTER_NONE       */
	int nodes;                     /* that were asked, with this one        */
	bool is_here;
	bool is_certain;               /* all nodes that are up have answered   */
};
typedef int upload_held_fn(struct mk_inst *i, struct mk_store *st, const struct upload_held *h, void *arg);
/* Calls fn, like the body of a walk, for each file that the instance serves. c may have `after` and `until`.
 * Returns fn's first result but 0, or -MK_EAGAIN if the walk has ended early. */
int upload_survey(struct mk_inst *i, struct mk_store *st, struct mk_cursor *c, upload_held_fn *fn, void *arg);
/* For a file that has expired, or has no row any more. True if no other member has it now. */
bool upload_drop_copies(struct mk_inst *i, struct mk_store *st, const struct upload_found *f,
	bool *has_deleted);
/* Finds out whether a node of 0.4.0 or older is up, unless that is known. -MK_EAGAIN. */
int upload_greet(struct mk_inst *i, struct mk_store *st);
/* Whether such a node has run since the file came: 1, 0 or an error. */
int upload_has_met_older_node(struct mk_inst *i, struct mk_store *st, int64_t id);

/* ---- copies.c: each file on two nodes ---------------------------------------------------------- */

int upload_copies_start(struct mk_inst *i);
/* Needs no network, so unattended checks have it. */
void upload_check_copying(struct mk_inst *i, struct mk_check *c);
/* On a worker, for a file that is complete. done runs when a second node has it, or none takes it in time. */
void upload_copy_new(struct mk_inst *i, const struct upload_slot *s,
	void (*done)(struct mk_inst *i, void *data), void *data);
/* Lets the background job look for files with one copy. Any thread. */
void upload_note_one_copy(struct mk_inst *i);
/* The node to ask for a file after `last`, or MK_CLUSTER_NONE. `first` was asked first, or is no peer. */
int upload_next_source(int first, int last);
/* In a job: writes the file to fd. -MK_ENOENT: no other node sends it; -MK_EIO. */
int upload_fetch(struct mk_inst *i, const struct upload_file *f, int first, int fd);

/* ---- nodes.c: files with one copy or none ------------------------------------------------------ */

int upload_nodes_start(struct mk_inst *i);
void upload_check_nodes(struct mk_inst *i, struct mk_check *check, struct mk_store *st);
extern const struct mk_command upload_adopt_command, upload_remove_missing_command;

/* ---- files.c, deleted.c, menu.c: users delete their own files ---------------------------------- */

extern const struct mk_command upload_files_command, upload_delete_command;
/* As mk_region_answers.answer. */
int upload_files_answer(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str request,
	struct mk_str *answer_out);
extern const struct mk_table upload_deleted_table;
int upload_note_deleted(struct mk_store *st, const struct mk_jid *user, int64_t id, int64_t size);
/* -MK_EEXIST: the slot was used, and its file deleted. */
int upload_check_deleted(struct mk_store *st, const struct upload_slot *s);
/* Adds the deleted files of the last 24 hours. owner: the domain and the user. */
int upload_add_deleted(struct mk_store *st, const struct mk_value *owner, struct upload_use *use);
int upload_menu_start(struct mk_inst *i);

/* ---- attached.c: files go with their messages -------------------------------------------------- */

extern const struct mk_table upload_kept_table;
void upload_expire_notes(struct mk_inst *i, struct mk_store *st);
enum mk_verdict upload_on_message(struct mk_inst *i, struct mk_ev_stanza *ev);
/* As in mk_upload_svc. */
int upload_message_deleted(struct mk_inst *i, struct mk_store *st, const struct mk_jid *author,
	struct mk_str chat, const struct mk_elem *message);

/* ---- owner.c: whose bucket it is; all in jobs -------------------------------------------------- */

extern const struct mk_table upload_owner_table;
enum upload_claim {
	UPLOAD_ASK,
	UPLOAD_RENEW,                  /* an owner also shows that it still runs */
	UPLOAD_FORCE,                  /* takes the bucket from any other server */
};
/* 0: this server may delete in the bucket. -MK_EPERM: it may not; -MK_ENOENT: it has used none. */
int upload_own_bucket(struct mk_inst *i, struct mk_store *st, enum upload_claim how);
/* At each upload, so that a new bucket has its owner before any backup knows a file in it. */
void upload_mark_bucket(struct mk_inst *i, struct mk_store *st);
/* Whether another region uses it too: 1, 0 or -MK_EIO. */
int upload_bucket_is_shared(struct mk_inst *i, struct mk_arena *a);

/* ---- remove.c: removals; all in jobs ----------------------------------------------------------- */

extern const struct mk_table upload_removal_table;
/* 0; 1: the bytes are deleted later; -MK_ENOENT. is_test: the caller has just uploaded the file itself, so
 * the bucket's owner does not matter. */
int upload_remove(struct mk_inst *i, struct mk_store *st, const char *domain, int64_t id, bool is_test);
/* Stores the removal of a user's files, except those that came after the erasure, and deletes some now. */
enum {
	UPLOAD_BY_ROWS = 1,            /* direct files, before the core erases their rows */
	UPLOAD_BY_NAMES = 2,           /* the others, in this node's folder and in the bucket */
};
int upload_remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, unsigned steps);
extern const struct mk_guests_svc upload_guests;
/* Whether the file, its account or its domain was removed: 1, 0 or an error. */
int upload_is_removed(struct mk_store *st, const struct upload_found *f);
/* The same for a file that has a row: whether a removal of its account or domain is about to take that row.
 * removal_out gets its mk_uid, and may be NULL. */
int upload_goes_with_owner(struct mk_store *st, const char *domain, const char *user, int64_t id,
	int64_t *removal_out);
/* Before a file is imported: the removals of its owner so far no longer take files that have rows. */
int upload_note_return(struct mk_store *st, const struct upload_slot *s);
/* After its bytes were deleted in the bucket, or in this node's folder. */
void upload_end_removal(struct mk_inst *i, struct mk_store *st, const struct upload_found *f,
	bool is_in_bucket);

/* ---- keep.c: expiry while a lower `keep` waits; all but the first in jobs ---------------------- */

/* For the slot of a new file. */
int64_t upload_expiry(struct mk_inst *i);
extern const struct mk_table upload_lowered_table;
/* After the last write of the file's row. */
int upload_note_lowered(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s);
void upload_apply_lowered(struct mk_inst *i, struct mk_store *st);

/* ---- clean.c: deletes what has expired or was removed ------------------------------------------ */

struct upload_cleaning {
	/* If set, the unknown files are deleted instead, and this is called for each. */
	void (*unknown_fn)(const struct upload_cleaning *job, const struct upload_found *f);
	struct mk_cmd *cmd;
	bool is_dry_run;
	/* Results. */
	uint64_t removed, unknown;
	bool is_bucket_foreign, is_bucket_shared;
	int error;                     /* -MK_EIO: files were skipped; -MK_EAGAIN: the walk ended early */
};
void upload_clean(struct mk_inst *i, struct mk_store *st, struct upload_cleaning *job);
int upload_clean_start(struct mk_inst *i);

/* ---- direct.c: slots that lead to the store outside; all in jobs ------------------------------- */

/* As upload_addresses, in the job's arena. -MK_ELIMIT: another slot has just used up the quota; -MK_EIO. */
int upload_direct_slot(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	const char **put_out, const char **get_out);
const char *upload_direct_object(struct mk_arena *a, const struct upload_slot *s);
const char *upload_direct_url(struct mk_inst *i, struct mk_arena *a, const struct upload_file *f);
/* As upload_find; -MK_EINVAL: it is no URL of such a file. */
int upload_direct_find(struct mk_store *st, const char *url, struct upload_file *out);
/* Asks the store about u->unconfirmed. If the slot was not used, it no longer counts, also in u. */
void upload_direct_confirm(struct mk_inst *i, struct mk_store *st, const char *domain, struct upload_use *u);

/* ---- fault.c: whether uploads fail ------------------------------------------------------------ */

enum upload_fault { UPLOAD_WORKS, UPLOAD_FOLDER_FAILS, UPLOAD_STORE_FAILS, UPLOAD_DISK_FULL };
/* s: the upload that has shown it, or NULL. */
void upload_set_fault(struct mk_inst *i, enum upload_fault fault, const struct upload_slot *s);
/* Tries a store that has failed, so that `check` does not report it until the next upload. Jobs only. */
void upload_retry_store(struct mk_inst *i, struct mk_store *st);
/* A folder that has failed is tried again first. Jobs only. */
enum upload_fault upload_current_fault(struct mk_inst *i, struct mk_store *st);
void upload_fault_start(struct mk_inst *i);
void upload_fault_stop(struct mk_inst *i);

/* ---- put.c, get.c: requests ------------------------------------------------------------------- */

#define UPLOAD_PIECE (128u << 10)      /* read or written at once           */
#define UPLOAD_FAR_MS 20000            /* for a piece from another node     */

extern const struct mk_http_stream upload_put_stream, upload_get_stream;
void upload_put(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
void upload_get(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
/* Answers with a status and a sentence. */
void upload_refuse(const struct mk_http *h, struct mk_http_req *r, int status, const char *text);
/* Makes the request for a piece of a file. Returns out->about, which the caller releases, or NULL. */
struct mk_jid *upload_read_request(struct mk_arena *a, const struct upload_file *f, int node, int64_t at,
	size_t max, struct mk_cluster_msg *out);
/* Answers other nodes that want bytes of a file that is here, and forgets users who are gone. */
int upload_far_start(struct mk_inst *i);
/* Has all nodes forget the files of a user. Any thread. */
void upload_forget(struct mk_inst *i, const struct mk_jid *user);

/* ---- import.c: files of other servers ---------------------------------------------------------- */

#define NS_FILES "urn:meerkat:portable:upload"
/* export.c: as mk_portable_svc.write. */
int upload_export(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p);
int upload_import_start(struct mk_inst *i);
/* What follows one of `old_paths` in the decoded path of a URL. NULL: it is no address of such a file. */
const char *upload_import_path(struct mk_inst *i, const char *url_path);
/* The file at that path, of any host type. host: of the URL. As upload_find. */
int upload_import_find(struct mk_store *st, struct mk_arena *a, const char *host, const char *path,
	struct upload_file *out);
/* Whether the domain is of the instance's host type. */
bool upload_has_domain(struct mk_inst *i, const char *domain);

/* ---- commands.c -------------------------------------------------------------------------------- */

extern const struct mk_command *const upload_commands[];

/* health.c */
extern const struct mk_checks upload_checks;

#endif
