/*
 * dqlite/conn.c - a connection of the core: a link that follows the leader
 */
#include "inner.h"

#include <sqlite3.h>

void conn_init(struct mk_backend_conn *c, struct mk_backend_db *db)
{
	*c = (struct mk_backend_conn){ .db = db, .link = { .fd = -1, .is_broken = true } };
}

bool conn_try(struct mk_backend_conn *c, struct tries *t)
{
	struct mk_backend_db *db = c->db;
	struct member leader;

	if (t->n++ == 0) {
		t->until = mk_now_usec() + db->conf.timeout * MS;
	} else if (!c->link.is_broken || c->is_in_snapshot) {
		return false;
	} else if (mk_now_usec() >= t->until) {
		complain(db, "the database's leader does not answer", c->link.reason);
		return false;
	} else {
		metric_add(db, METRIC_REPEATS, 1);
		leader_doubt(db, t->n - 2);
	}
	t->is_new_link = false;
	if (c->is_in_snapshot)
		return true;
	if (!leader_wait(db, t->until, &leader))
		return false;
	if (c->link.is_broken || c->leader != leader.id) {
		link_close(&c->link);
		link_open(&c->link, connect_member(db, &leader, FOR_SQL), db->conf.timeout, &db->is_stopping);
		link_open_database(&c->link);
		link_run_once(&c->link, "PRAGMA temp_store = MEMORY", NULL);
		c->leader = leader.id;
		t->is_new_link = true;
	}
	return true;
}

enum mk_store_status status_of(struct mk_backend_db *db, const struct link *l, const struct result *r)
{
	if (l->is_broken)
		return MK_STORE_RETRY;
	if (r->code == SQLITE_OK)
		return MK_STORE_OK;
	if (r->code == SQLITE_CONSTRAINT)
		return MK_STORE_CONFLICT;
	complain(db, "the database has refused a statement", l->reason);
	return r->code == SQLITE_ERROR ? MK_STORE_RETRY : MK_STORE_INVALID;
}

static bool take_version(const struct mk_table *t, uint32_t columns, struct mk_row *row)
{
	if (row->n != columns + 1 || row->v[columns].type != MK_INT)
		return false;
	for (uint32_t k = 0; k < columns; k++)
		if (row->v[k].type != t->columns[k].type && row->v[k].type != 0)
			return false;
	row->version = (uint64_t)row->v[--row->n].as.i;
	return true;
}

enum mk_store_status rows_of(struct mk_backend_db *db, const struct link *l, const struct mk_table *t,
	struct result *r, uint32_t limit, struct mk_rows *out)
{
	enum mk_store_status s = status_of(db, l, r);
	uint32_t columns = sql_measure(t).columns;

	if (s != MK_STORE_OK)
		return s;
	for (uint32_t k = 0; k < r->n; k++)
		if (!take_version(t, columns, &r->row[k])) {
			complain(db, "a row does not fit the declaration of its table", t->name);
			return MK_STORE_RETRY;
		}
	*out = (struct mk_rows){ .row = r->row, .n = r->n < limit ? r->n : limit,
		.more = r->n > limit || r->is_cut };
	return MK_STORE_OK;
}

int64_t number_of(const struct result *r, uint32_t column)
{
	return r->n != 0 && column < r->row[0].n && r->row[0].v[column].type == MK_INT ?
		r->row[0].v[column].as.i : 0;
}
