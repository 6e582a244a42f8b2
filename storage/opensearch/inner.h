/*
 * opensearch/inner.h - inside of the OpenSearch backend
 *
 * A table is an index, and a row is a document with a field for each column. Two more fields, whose
 * names no column can have, hold the key in a form that can be searched and sorted (document.c).
 */
#ifndef OPENSEARCH_INNER_H
#define OPENSEARCH_INNER_H

#include <pthread.h>
#include <stdatomic.h>
#include <meerkat/buf.h>
#include <meerkat/plugin.h>
#include <meerkat/backend.h>
#include <meerkat/backoff.h>
#include <meerkat/json.h>
#include <meerkat/outage.h>

#include "../remote/audit.h"
#include "../remote/http.h"
#include "../sql/sql.h"

#define FIELD_PARTITION "PARTITION"    /* a hash of the PARTITION columns       */
#define FIELD_SORT "SORT"              /* the SORT columns, unless they are one number */
#define FIELD_WORDS "WORDS"            /* the words of all SEARCH columns; not stored */
#define FILTER_MAX 8000                /* characters of a value that is filtered on */
#define ROWS_MAX 10001                 /* of one search: the core's limit, and one more */

struct opensearch_conf {
	struct remote_conf remote;
	const char *prefix, *api_key;
	int64_t shards, replicas;
};

enum { METRIC_ROWS_WRITTEN = REMOTE_METRIC_COUNT, METRIC_ROWS_FAILED, METRIC_REFRESHES, METRIC_SEARCHES };

/* What this process knows about one index. */
struct index {
	struct index *next;
	char *table;
	_Atomic uint64_t scan_width;   /* of a window of hashes (scan.c)        */
	bool has_one_shard;            /* of the thread that refreshes          */
	/* under db->lock */
	uint64_t refreshes_begun, refreshes_ended;
	enum mk_store_status refresh_status;   /* of the last that ended        */
};

/* Where the ids of a large partition lie, as last seen (query.c). */
#define HINTS 4096
struct hint {
	uint64_t owner;                /* hash of table and partition; 0: none  */
	int64_t edge[2];               /* the lowest id, the highest            */
	uint64_t gap;                  /* the mean distance of neighbours       */
};

struct mk_backend_db {
	struct mk_inst *inst;          /* NULL in tests                         */
	const struct opensearch_conf *conf;
	struct remote_hosts *hosts;
	struct mk_breaker *log_limit;
	pthread_mutex_t lock;          /* for the rest                          */
	pthread_cond_t refreshed;
	struct index *indexes;
	struct hint hints[HINTS];
};

struct mk_backend_conn {
	struct mk_backend_db *db;
	struct remote_http *http;
};

/* ---- text.c: JSON values --------------------------------------------------------------------- */

/* A number, a string, a BLOB in base64, or null. */
void text_value(struct mk_buf *t, const struct mk_value *v);

/* ---- document.c: keys and rows ---------------------------------------------------------------- */

struct partition { char hex[33]; uint64_t place; /* the first 64 bits */ };
struct partition partition_of(const struct mk_table *t, const struct mk_value *values);
/* Whether the SORT columns are one number. That column is then the sort field. */
bool is_numbered(const struct mk_table *t);
/* The field that orders the rows of a partition; NULL if there are no SORT columns. */
const char *sort_field(const struct mk_table *t);
/* The JSON value of that field, from values of the SORT columns. false: they are too long. */
bool sort_value(struct mk_buf *out, const struct mk_table *t, const struct mk_value *sort);
/* Orders values of the SORT columns, as strcmp does. */
int sort_compare(const struct mk_table *t, const struct mk_value *a, const struct mk_value *b);
/* The members "_id" and "routing" of the row with this key. */
void document_address(struct mk_buf *out, const struct mk_table *t, const struct partition *p,
	const struct mk_value *key);
/* false: the key is too long. */
bool document_write(struct mk_buf *out, const struct mk_table *t, const struct partition *p,
	const struct mk_value *row);
/* A hit of a search or a document of _mget, copied to a; with keys_only, the other values are absent.
 * false: it is no row of t. */
bool document_read(const struct mk_table *t, const struct mk_json *hit, bool keys_only, struct mk_arena *a,
	struct mk_row *out);
/* A row's version is its _primary_term above its _seq_no. */
#define SEQ_NO_BITS 44

/* ---- conn.c: requests ------------------------------------------------------------------------- */

/* Adds the headers to n requests, and runs them. Bodies are JSON, or lines of it. */
void conn_run(struct mk_backend_conn *c, struct remote_request *q, size_t n, bool is_lines,
	struct mk_arena *a);
/* The JSON of an answer with status 200, to be freed; otherwise NULL. */
struct mk_json *answer_of(const struct remote_request *q);
/* Why answer_of gave NULL, for a person. */
const char *failure_of(const struct remote_request *q, struct mk_arena *a);
/* The type and reason of an error that the server reports. */
const char *error_text(const struct mk_json *error, struct mk_arena *a);
/* Logs a failure, at most once in ten seconds. Returns s. */
enum mk_store_status log_failure(struct mk_backend_db *db, enum mk_store_status s, const char *reason);
/* Logs why a value can't be held or searched. Returns MK_STORE_INVALID. */
enum mk_store_status log_invalid(struct mk_backend_db *db, const char *table, const char *reason);
/* A repeatable POST to the index of t; endpoint follows its name and a slash, and body may be NULL. Fails
 * if any shard did. *out is to be freed. */
enum mk_store_status conn_read(struct mk_backend_conn *c, const struct mk_table *t, const char *endpoint,
	const struct mk_buf *body, struct mk_json **out);
struct index *index_of(struct mk_backend_db *db, const struct mk_table *t);
void metric_add(struct mk_backend_db *db, uint32_t metric, int64_t n);

/* ---- errors.c --------------------------------------------------------------------------------- */

/* Only an uncertain write may have been made. A refusal lasts until an operator changes something. */
enum meaning { IS_TEMPORARY, IS_UNCERTAIN, IS_FULL, IS_REFUSED, IS_INVALID, IS_CONFLICT };
/* Of an item of a bulk request that has failed. */
enum meaning error_meaning(int64_t status, const char *type);
/* Of a whole request that has failed. */
enum meaning failure_meaning(const struct remote_request *q);

/* ---- refresh.c -------------------------------------------------------------------------------- */

/* Makes the acknowledged writes to a partition of t, or with NULL to all, visible to searches. */
enum mk_store_status refresh(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition);

/* ---- schema.c: indexes ------------------------------------------------------------------------ */

/* Creates and migrates the indexes. 0, or -MK_E... after a line in d. */
int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d);
enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name), void *arg);

/* ---- bulk.c: writes --------------------------------------------------------------------------- */

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out);
enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n);
/* Deletes n rows by their keys, and adds to *count how many were there. */
enum mk_store_status rows_delete(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_row *rows, uint32_t n, uint64_t *count);

/* ---- query.c: reads by key, and of one partition ---------------------------------------------- */

/* Collects the rows of one or more searches. */
struct page {
	const struct mk_table *table;
	struct mk_arena *arena;
	bool keys_only;
	struct mk_row *row;
	uint32_t n, wanted;
};
struct page page_new(const struct mk_table *t, uint32_t wanted, bool keys_only, struct mk_arena *a);
/* The first `limit` rows, and whether there are more. */
struct mk_rows page_rows(const struct page *p, uint32_t limit);
/*
 * Adds hits to the page, until it has as many as it wants. request: the beginning of a JSON object, with
 * "query" and "sort"; it is freed. in: the partition, or NULL for all shards. If total_out is not NULL, it
 * gets the number of matches, counted up to count_to. The caller has refreshed the index.
 */
enum mk_store_status page_search(struct mk_backend_conn *c, struct page *p, struct mk_buf *request,
	const struct partition *in, uint32_t count_to, uint64_t *total_out);
/* Adds the rows of a range of a partition, whatever r->limit is. The caller has refreshed the index. */
enum mk_store_status page_range(struct mk_backend_conn *c, struct page *p, const struct mk_value *partition,
	const struct mk_range *r);

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_value *key,
	struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a, struct mk_rows *out);
enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out);
enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out);

/* ---- scan.c: walks over all partitions -------------------------------------------------------- */

#define STEP_ROWS 5000                 /* that are found, and then deleted or counted, at once */
enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, uint32_t limit, struct mk_arena *a, struct mk_rows *out);
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out);
enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t, struct mk_expiry *e,
	struct mk_arena *a);

/* shards.c */
mk_partition_probe_fn shards_probe;

/* opensearch.c */
int conn_open(struct mk_backend_db *db, struct mk_backend_conn **out);
void conn_close(struct mk_backend_conn *c);

/* health.c */
extern const struct mk_checks health_checks;

#endif
