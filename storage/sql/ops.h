/*
 * sql/ops.h - the functions of struct mk_backend (meerkat/backend.h), by the names that backends give them
 */
#ifndef SQL_OPS_H
#define SQL_OPS_H

#include <meerkat/backend.h>

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out);
enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a,
	struct mk_rows *out);
enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out);
enum mk_store_status op_read_many(struct mk_backend_conn *c, struct mk_read *reads, uint32_t n,
	struct mk_arena *a);
enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out);
enum mk_store_status op_add(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, uint32_t column, int64_t n, int64_t *out);
enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n, uint32_t *failed_out);
enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n);
enum mk_store_status op_scan(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_value *after, uint32_t limit, struct mk_arena *a,
	struct mk_rows *out);
enum mk_store_status op_scan_where(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, const struct mk_row_filter *f, const struct mk_value *after, uint32_t limit,
	struct mk_arena *a, struct mk_rows *out);
enum mk_store_status op_drop_domain(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_str domain, uint64_t *out);
enum mk_store_status op_ping(struct mk_backend_conn *c);
enum mk_store_status op_snapshot_begin(struct mk_backend_conn *c);
void op_snapshot_end(struct mk_backend_conn *c);
enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name),
	void *arg);
enum mk_store_status op_expire(struct mk_backend_conn *c, const struct mk_table *t,
	struct mk_expiry *e, struct mk_arena *a);

#endif
