/*
 * cassandra/inner.h - what the files of the backend share; README.md explains the layout
 *
 * An owner is the encoded PARTITION columns of a row, and a key its encoded SORT columns. Both sort like
 * their values.
 */
#ifndef CASSANDRA_INNER_H
#define CASSANDRA_INNER_H

#include <pthread.h>
#include <stdatomic.h>

#include <meerkat/backend.h>
#include <meerkat/backoff.h>
#include <meerkat/plugin.h>

#include "../remote/audit.h"
#include "../sql/sql.h"
#include "client.h"

#define COLUMNS_MAX  32
#define KEY_MAX      60000             /* bytes of an owner, or of a key        */
#define WRITE_MAX    (15u << 20)       /* bytes of a request; the server takes 16 MB */
#define PAGE_ROWS    1000
#define PERIOD_SHIFT 51                /* the ids of a period span 2^29 ms, about six days */
#define MINUTE_USEC  INT64_C(60000000)
#define LISTED_CACHE (1u << 18)        /* entries                               */
#define LOCKS        256

struct cassandra_conf {
	struct remote_conf remote;
	const char *keyspace, *prefix;
	int consistency;               /* 0: local_quorum; 1: quorum            */
};

enum { METRIC_TRANSACTIONS = CQL_METRIC_COUNT, METRIC_ROWS_READ, METRIC_ROWS_WRITTEN };

struct mk_backend_db {
	struct mk_inst *inst;          /* may be NULL                           */
	const struct cassandra_conf *conf;
	struct remote_hosts *hosts;
	struct mk_breaker *log_limit;
	_Atomic int64_t clock;         /* the last timestamp, in microseconds   */
	uint16_t salt;                 /* tells our versions from those of other nodes */
	_Atomic uint64_t *listed;      /* LISTED_CACHE hashes; see lists.c      */
	pthread_mutex_t locks[LOCKS];  /* by partition, during a transaction    */
};

/* The statements, with their parameters. `place` stands for space, owner and period. */
enum statement {
	ROW_GET,                       /* place, key                            */
	ROWS_FORWARD, ROWS_BACKWARD,   /* place, from, to                       */
	ROW_PUT,                       /* version, cells, place, key            */
	ROW_PUT_IF,                    /* the same, and the expected version    */
	ROW_DELETE, ROW_DELETE_EXISTING,       /* place, key                    */
	ROW_DELETE_IF,                 /* place, key, the expected version      */
	ROWS_DELETE,                   /* place, from, to                       */
	GUARD,                         /* place. Makes a batch a transaction that always applies */
	DEADLINE,                      /* null, time, place. Fails its batch after that time */
	FLOOR_SET,                     /* id, place                             */
	PERIOD_ADD, PERIOD_TRIM,       /* time, place                           */
	PERIOD_REMOVE,                 /* place                                 */
	PERIODS_FORWARD, PERIODS_BACKWARD,     /* space, owner, first and last period, limit */
	OWNER_ADD,                     /* time, space, shard, owner             */
	OWNER_REMOVE,                  /* space, shard, owner                   */
	OWNERS,                        /* space, from, to, limit (int) twice    */
	STATEMENT_COUNT
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	struct cql_client *client;
	struct mk_arena *text_arena;
	const char *texts[STATEMENT_COUNT][2][COLUMNS_MAX];    /* by has_periods and number of cells */
};

/* One call of the core. */
struct call {
	struct mk_backend_conn *conn;
	struct mk_backend_db *db;
	struct mk_arena *arena;        /* scratch                               */
};

/* How a declared table is stored. */
struct layout {
	const struct mk_table *table;
	struct sql_shape shape;
	uint32_t cells;                /* columns outside the key               */
	struct mk_str space;           /* first part of its partition keys; a group shares it */
	struct mk_str list;            /* the same for its list of owners       */
	struct mk_str start, end;      /* its keys begin with start, and are below end */
	bool has_periods;
	bool is_backdated;             /* appended rows lose against every change */
	bool is_transactional;         /* changes go through Paxos              */
	bool is_counted;               /* a row is deleted by one caller only   */
};

/* A partition in Cassandra. */
struct place {
	const struct layout *layout;
	struct mk_str owner;
	int64_t period;                /* 0 without periods                     */
};

/* The rows of a place from one key up to, but not including, another. */
struct slice {
	struct place place;
	struct mk_str from, to;
	bool is_whole;                 /* all that the table has there          */
	bool is_trimmed;               /* it may have a floor                   */
	int64_t listed;                /* when its list entry was written       */
};

/* Requests being collected, in the call's arena. */
struct requests { struct cql_request *q; uint32_t n, capacity; };

/* ---- conn.c ---- */

struct call call_begin(struct mk_backend_conn *c);
/* Returns s. */
enum mk_store_status call_end(struct call *k, enum mk_store_status s);
void call_count(const struct call *k, uint32_t metric, int64_t n);
/* Copies values. cells: how many the statement reads or writes. */
struct cql_statement statement_make(struct call *k, enum statement kind, const struct layout *l,
	uint32_t cells, const struct mk_value *values, uint32_t n);
/* For statements whose parameters are a place and n more values. */
struct cql_statement statement_at(struct call *k, enum statement kind, const struct place *p, uint32_t cells,
	const struct mk_value *more, uint32_t n);
/* The result is valid until the next one is added. s is not copied. */
struct cql_request *request_add(struct call *k, struct requests *r, struct cql_statement *s, uint32_t n);
struct cql_request *request_add_one(struct call *k, struct requests *r, struct cql_statement s);
void request_make_transaction(struct call *k, struct cql_request *q);
/* Replies are in the call's arena. Failures are logged. */
enum mk_store_status run_reads(struct call *k, struct cql_request *q, size_t n);
enum mk_store_status run_writes(struct call *k, struct cql_request *q, size_t n);
/* Returns s. */
enum mk_store_status log_failure(struct call *k, enum mk_store_status s, const char *reason);
enum mk_store_status log_invalid(struct call *k, const struct mk_table *t, const char *reason);
enum mk_store_status log_damaged(struct call *k, const struct mk_table *t);
/* In milliseconds; 0 after a failure. */
int64_t clock_of_server(struct call *k);
/* A timestamp above all that this node has used or read. */
int64_t clock_next(struct mk_backend_db *db);
void clock_see(struct mk_backend_db *db, uint64_t version);
uint64_t version_next(struct mk_backend_db *db);

static inline struct mk_value bytes(struct mk_str s) { return mk_blob(s.p, s.n); }
static inline bool is_applied(const struct cql_request *q)
{
	return q->options.serial_consistency == 0 || cql_integer(cql_cell(&q->reply, 0, 0)) != 0;
}

/* ---- layout.c ---- */

bool table_has_periods(const struct mk_table *t);
const struct layout *layout_of(struct call *k, const struct mk_table *t);
int key_compare(struct mk_str a, struct mk_str b);
struct mk_str key_encode(struct mk_arena *a, struct mk_str start, const struct mk_value *v, uint32_t n);
/* The smallest key above this one. */
struct mk_str key_next(struct mk_arena *a, struct mk_str key);
/* Fills in the columns of t from first up to end. False: the bytes are no such key. */
bool key_decode(struct mk_arena *a, struct mk_str key, const struct mk_table *t, uint32_t first, uint32_t end,
	struct mk_value *row);
/* From the values of the SORT columns. */
struct mk_str key_of_sort(struct call *k, const struct layout *l, const struct mk_value *sort);
/* These two are INVALID if the key is too long. */
enum mk_store_status owner_encode(struct call *k, const struct layout *l, const struct mk_value *partition,
	struct mk_str *out);
enum mk_store_status row_locate(struct call *k, const struct layout *l, const struct mk_value *row,
	struct place *place_out, struct mk_str *key_out);
struct mk_value cell_encode(struct mk_arena *a, const struct mk_value *v);
/* The result points into cell. */
struct mk_value cell_decode(struct mk_str cell, uint16_t type);

/* ---- lists.c ---- */

/* Makes sure that the lists have these places. It must precede each write that may create a row. */
enum mk_store_status lists_add(struct call *k, const struct place *const *places, uint32_t n);
/* Marks a period as having a floor. */
enum mk_store_status lists_mark_trimmed(struct call *k, const struct place *p);
/* Add a request that removes an entry, unless it is recent. A read that began at `since` found no row. */
void lists_remove_period(struct call *k, struct requests *r, const struct slice *s, int64_t since);
void lists_remove_owner(struct call *k, struct requests *r, const struct slice *s, int64_t since);
/* Up to n owners from `from` up to `to`, as whole slices without a period. */
enum mk_store_status lists_owners(struct call *k, const struct layout *l, struct mk_str from,
	struct mk_str to, uint32_t n, struct slice **out, uint32_t *n_out);
/* Up to n periods of an owner from first to last, as whole slices. */
enum mk_store_status lists_periods(struct call *k, const struct place *owner, int64_t first, int64_t last,
	bool backward, uint32_t n, struct slice **out, uint32_t *n_out);

/* ---- read.c ---- */

/* Collects the rows that match. */
struct reading {
	const struct layout *layout;
	const struct mk_value *equals; /* as in mk_range                        */
	const char *search;            /* the same                              */
	mk_usec deadline;              /* of a search; set by its first page    */
	bool backward;
	bool is_keys_only;             /* other columns may be left absent      */
	uint64_t limit, n;
	uint32_t page_rows;            /* to ask for at once; set by the first page */
	uint32_t page_max;             /* its bound after a page has failed, or 0 */
	struct mk_row *rows;           /* room for limit; NULL: only count      */
	struct mk_arena *arena;        /* for their values                      */
};
/* Reads slices in their order, until r is full. */
enum mk_store_status read_slices(struct call *k, struct reading *r, struct slice *s, uint32_t n);
/* The same for an owner's rows between two values of the SORT columns, each of which may be NULL. */
enum mk_store_status read_owner(struct call *k, struct reading *r, struct mk_str owner,
	const struct mk_value *after, const struct mk_value *before);
/* Adds the request for one row; version_of() is 0 if there is none. */
struct cql_request *row_request(struct call *k, struct requests *r, const struct place *p, struct mk_str key,
	uint32_t cells);
static inline uint64_t version_of(const struct cql_request *q)
{
	return (uint64_t)cql_integer(cql_cell(&q->reply, 0, 1));
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_value *key,
	struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *range, struct mk_arena *a,
	struct mk_rows *out);
enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *range, uint64_t *out);

/* ---- tombstones.c ---- */

/* run_reads for the next page of each slice. It covers tombstones if there are many, and may read again. */
enum mk_store_status pages_read(struct call *k, const struct slice *s, struct cql_request *q, uint32_t n,
	bool backward);
/* To be called after a row was deleted by its key. Now and then, it covers the tombstones before it, and
 * returns true; that is enough for one call. */
bool tombstone_added(struct call *k, const struct place *p, struct mk_str key);

/* ---- write.c ---- */

/* Adds the request for statements that change one place. s has room for two more. */
void change_request(struct call *k, struct requests *r, const struct place *p, struct cql_statement *s,
	uint32_t n, bool has_condition);
/* Runs the one request of r, which changes p. */
enum mk_store_status change_run(struct call *k, struct requests *r, const struct place *p);
enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out);
enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n);

/* ---- delete.c ---- */

/* Adds the number of deleted rows to *count. */
enum mk_store_status delete_owner(struct call *k, const struct layout *l, struct mk_str owner,
	const struct mk_range *range, uint64_t *count);
enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *range, uint64_t *out);

/* ---- scan.c ---- */

enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out);
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	uint64_t *out);
enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a);

/* ---- schema.c ---- */

/* Creates the CQL tables and records the declarations. Results as of db_open. */
int schema_apply(struct call *k, const struct mk_table *const *tables, bool dry_run, struct mk_diag *d);
enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name), void *arg);

/* cassandra.c */
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out);
void conn_close(struct mk_backend_conn *c);

/* health.c */
extern const struct mk_checks health_checks;

#endif
