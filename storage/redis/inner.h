/*
 * redis/inner.h - inside of the Redis backend
 *
 * Each operation is one call of a script that Redis runs atomically (script.c). Rows and keys are
 * bytes, and the order of keys is that of their values (rows.c).
 */
#ifndef REDIS_INNER_H
#define REDIS_INNER_H

#include <pthread.h>
#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>
#include <meerkat/buf.h>
#include <meerkat/check.h>

#include "../remote/audit.h"
#include "sentinel.h"

struct redis_conf {
	struct redis_target target;
	const char *prefix;
};

struct losses {
	pthread_mutex_t lock;
	_Atomic int64_t seen;          /* the highest counter of writes; -1: it is not compared */
	_Atomic int64_t seen_ms;       /* since when; ms since 1970             */
	_Atomic uint64_t seen_master;  /* with Sentinel: a hash of where; 0: unknown */
	_Atomic int64_t saved, saved_ms;       /* the same in the data folder, and when it was written */
	atomic_bool is_refused;
};

struct mk_backend_db {
	struct mk_inst *inst;
	const struct redis_conf *conf; /* borrowed: lives as long               */
	struct sentinels *sentinels;   /* NULL without sentinel_master          */
	_Atomic mk_usec complained;    /* last time a failure was logged        */
	atomic_bool hides_eviction;    /* and the log has said so               */
	struct losses losses;
	pthread_mutex_t lock;
	const struct mk_table **tables;        /* all that were declared        */
	uint32_t n;
};

/* The arguments of a command, concatenated. */
struct words {
	struct mk_buf bytes;
	size_t *end;                   /* of each word                          */
	uint32_t count;
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	struct redis_client client;
	struct words words;
	char script[48];               /* its name at the server                */
	mk_usec clock_offset;          /* the server's clock minus ours, or a little less */
	struct redis_address master;   /* with Sentinel: where client leads     */
	int replicas;                  /* with Sentinel: how many confirm a write */
	bool lost;
	bool evicts;                   /* that is why conn_init has failed      */
	bool is_refused;               /* the last call failed, and waiting won't help */
	char reason[200];
};

/* ---- rows.c ---------------------------------------------------------------- */

void words_fini(struct words *w);
void word_add(struct words *w, const void *p, size_t n);
/* The same byte by byte. */
void word_byte(struct words *w, unsigned char c);
void word_end(struct words *w);
void word_text(struct words *w, const char *z);
void word_int(struct words *w, int64_t n);
/* Encodes values as one argument, which is never a prefix of another such key. mark (may be "") is
 * prepended. */
void word_key(struct words *w, const char *mark, const struct mk_value *v, uint32_t n);
/* Encodes a whole row, with its proposed version. */
void word_row(struct words *w, const struct mk_value *row, uint32_t n, uint64_t version);
/* A value as it stands in a row. */
void word_value(struct words *w, const struct mk_value *v);
/* Decodes a row of t into a. False if it is malformed. */
bool row_read(const struct mk_table *t, const redisReply *r, struct mk_arena *a,
	struct mk_row *out);

/* ---- script.c -------------------------------------------------------------- */

extern const char redis_script[];

/* ---- conn.c ---------------------------------------------------------------- */

/* 0, or after a line in the log, with the reason in c->reason: -MK_EAGAIN (the server is away),
 * or -MK_EIO (it refuses us). */
int  conn_init(struct mk_backend_conn *c, struct mk_backend_db *db);
void conn_fini(struct mk_backend_conn *c);
/* Begins a call of the script; words_... of c->words add arguments. */
void call_begin(struct mk_backend_conn *c, const char *operation);
/* The answer, for freeReplyObject; NULL: *s tells why. */
redisReply *call_end(struct mk_backend_conn *c, bool writes, enum mk_store_status *s);

/* ---- failover.c: only with Sentinel ------------------------------------------ */

/* Opens c->client, as redis_open_master does. */
int  failover_connect(struct mk_backend_conn *c);
/* Before a call. Sets c->lost if the master has changed. A write waits for a failover that is in progress.
 * False: see c->reason. */
bool failover_prepare(struct mk_backend_conn *c, bool writes);
/* After a write. False: a failover may discard it; see c->reason. */
bool failover_confirm(struct mk_backend_conn *c);

/* ---- loss.c ---------------------------------------------------------------- */

#define LOSS_ADVICE \
	"restore Redis's files or a backup, or go on without that data by 'meerkatctl storage accept-host'"

void losses_init(struct mk_backend_db *db, bool dry_run);
void losses_fini(struct mk_backend_db *db);
/* A call has succeeded, and left this counter. */
void losses_note(struct mk_backend_conn *c, int64_t writes);
/* The script has found the counter too low. True: the call may be repeated. False: see c->client.error. */
bool losses_settle(struct mk_backend_conn *c);

/* ---- health.c -------------------------------------------------------------- */

/* The data of the plugin's instance is its open database, or NULL. */
extern const struct mk_checks health_checks;

/* ---- ops.c ----------------------------------------------------------------- */

/* Compares the tables with what Redis has, and records them. 0, or -MK_E... after a line in d. */
int tables_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, uint32_t n,
	bool dry_run, struct mk_diag *d);
extern const struct mk_backend redis_backend;

#endif
