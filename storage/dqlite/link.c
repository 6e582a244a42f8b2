/*
 * dqlite/link.c - see link.h
 */
#include "link.h"

#include <errno.h>
#include <poll.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <meerkat/array.h>
#include <meerkat/cursor.h>

#include "../sql/fts5.h"

#define DATABASE     "meerkat"
#define MESSAGE_MAX  (1u << 30)        /* more than a row of the largest values */
#define READ_BYTES   32768
#define KEPT_BYTES   (256u << 10)      /* larger buffers are freed after use */
#define CANCEL_MS    100

const struct sql_dialect dqlite_dialect = {
	.quote = '"',
	.type = { "", "TEXT", "INTEGER", "BLOB" },
	.key_type = { "", "TEXT", "INTEGER", "BLOB" },
	.table_tail = " WITHOUT ROWID",
	.append_tail = " ON CONFLICT DO NOTHING",
	.search = fts5_search,
	.rowid_type = "INTEGER PRIMARY KEY",
	.names_index = true,
};

bool member_parse(struct mk_str text, struct member *out)
{
	const char *space = memchr(text.p, ' ', text.n);

	if (space == NULL)
		return false;
	size_t name = (size_t)(space - text.p), address = text.n - name - 1;
	if (name >= sizeof out->name || address >= sizeof out->address)
		return false;
	snprintf(out->name, sizeof out->name, "%.*s", (int)name, text.p);
	snprintf(out->address, sizeof out->address, "%.*s", (int)address, space + 1);
	return true;
}

void link_open(struct link *l, int fd, int64_t timeout_ms, const _Atomic bool *cancel)
{
	*l = (struct link){ .fd = fd < 0 ? -1 : fd, .timeout_ms = timeout_ms, .cancel = cancel };
	if (fd < 0)
		link_break(l, "the node can't be reached");
	else
		wire_add_number(&l->out, WIRE_VERSION);
}

void link_close(struct link *l)
{
	if (l->fd >= 0) {
		shutdown(l->fd, SHUT_RDWR);    /* node.c may hold a duplicate */
		close(l->fd);
	}
	mk_free(l->out.p);
	mk_free(l->in.p);
	mk_free((void *)l->expected);
	mk_free(l->statement);
	sql_fini(&l->gen);
	*l = (struct link){ .fd = -1, .is_broken = true };
}

void link_break(struct link *l, const char *reason)
{
	if (!l->is_broken && reason != NULL)
		snprintf(l->reason, sizeof l->reason, "%s", reason);
	l->is_broken = true;
}

/* ---- replies ----------------------------------------------------------------------- */

/* The library calls all troubles of Raft an I/O error of the disk. */
static const char *reason_of(const struct wire_reply *r)
{
	if (r->number == SQLITE_IOERR_WRITE)
		return "the leader can't write to its disk";
	if ((r->number & 0xff) == SQLITE_IOERR || r->number == SQLITE_NOTFOUND)
		return "the node is not the leader any more";
	return r->text.p;
}

static bool is_about_statement(const struct wire_reply *r)
{
	int code = (int)(r->number & 0xff);

	return code == SQLITE_CONSTRAINT || code == SQLITE_TOOBIG || code == SQLITE_MISMATCH ||
		(code == SQLITE_ERROR && !mk_str_eqz(r->text, "barrier error"));
}

static void take_failure(struct link *l, const struct wire_reply *r, struct result *out)
{
	int code = (int)(r->number & 0xff);

	snprintf(l->reason, sizeof l->reason, "%s", reason_of(r));
	l->has_left_transaction |= code == SQLITE_NOMEM || code == SQLITE_FULL || code == SQLITE_CORRUPT;
	if (out != NULL && (out->accepts_any_code || is_about_statement(r)))
		out->code = code != SQLITE_OK ? code : SQLITE_ERROR;
	else
		link_break(l, NULL);
}

static bool take_row(struct wire_reply *r, struct result *out)
{
	struct mk_value *v = mk_arena_alloc(out->arena, (size_t)r->number * sizeof *v);

	if (!wire_read_row(r, v))
		return false;
	out->is_cut = out->n != 0 && mk_page_is_full(out->arena);
	if (out->is_cut)
		return true;
	for (size_t k = 0; k < r->number; k++)
		if (v[k].type == MK_TEXT || v[k].type == MK_BLOB)
			v[k].as.b.p = mk_arena_strndup(out->arena, v[k].as.b.p, v[k].as.b.n);
	if (out->n == out->cap) {
		out->cap = out->cap * 4 + 1;
		struct mk_row *more = mk_arena_alloc(out->arena, out->cap * sizeof *more);
		if (out->n != 0)
			memcpy(more, out->row, out->n * sizeof *more);
		out->row = more;
	}
	out->row[out->n++] = (struct mk_row){ .v = v, .n = (uint32_t)r->number };
	return true;
}

static bool take_members(struct wire_reply *r, struct members *out)
{
	struct wire_member m = { .id = r->number, .address = r->text };

	out->n = 0;
	while (r->type == WIRE_LEADER ? out->n == 0 && m.id != 0 : r->rest.n != 0) {
		if (out->n == MEMBERS_MAX || (r->type == WIRE_MEMBERS && !wire_read_member(r, &m)) ||
		    !member_parse(m.address, &out->v[out->n]))
			return false;
		out->v[out->n].id = m.id;
		out->v[out->n++].role = m.role;
	}
	return true;
}

static bool take_reply(struct link *l, struct mk_str message)
{
	struct result *out = l->expected[l->answered];
	struct wire_reply r;

	if (!wire_read(message, &r))
		return false;
	l->answered += !r.has_more;
	if (r.type == WIRE_FAILURE)
		take_failure(l, &r, out);
	if (r.type == WIRE_FAILURE || out == NULL)
		return true;
	out->number = r.number;
	if (r.type == WIRE_LEADER || r.type == WIRE_MEMBERS)
		return out->members != NULL && take_members(&r, out->members);
	while (r.type == WIRE_ROWS && r.rest.n != 0)
		if (out->arena == NULL || !take_row(&r, out))
			return false;
	return true;
}

static void take_replies(struct link *l)
{
	while (!l->is_broken && l->answered < l->expected_n && l->in.n - l->parsed >= WIRE_HEADER) {
		uint64_t n = wire_length(l->in.p + l->parsed);

		if (n <= MESSAGE_MAX && n > l->in.n - l->parsed)
			break;
		if (n <= MESSAGE_MAX && take_reply(l, (struct mk_str){ l->in.p + l->parsed, (size_t)n }))
			l->parsed += (size_t)n;
		else
			link_break(l, "the node has sent a malformed reply");
	}
	if (l->parsed != 0)
		memmove(l->in.p, l->in.p + l->parsed, l->in.n - l->parsed);
	l->in.n -= l->parsed;
	l->parsed = 0;
}

/* ---- the socket -------------------------------------------------------------------- */

static size_t count_moved(struct link *l, ssize_t r)
{
	if (r == 0 || (r < 0 && errno != EAGAIN && errno != EINTR))
		link_break(l, "the connection to the node was closed");
	return r > 0 ? (size_t)r : 0;
}

static void empty(struct mk_buf *b)
{
	b->n = 0;
	if (b->cap > KEPT_BYTES) {
		mk_free(b->p);
		*b = (struct mk_buf){ 0 };
	}
}

/* It reads while it sends, because the node reads the next request only when its last reply is sent. */
bool link_sync(struct link *l)
{
	for (int64_t silent_ms = 0; !l->is_broken && l->answered < l->expected_n; ) {
		if (l->sent < l->out.n)
			l->sent += count_moved(l, send(l->fd, l->out.p + l->sent, l->out.n - l->sent,
				MSG_DONTWAIT | MSG_NOSIGNAL));
		struct pollfd p = { l->fd, l->sent < l->out.n ? POLLIN | POLLOUT : POLLIN, 0 };
		silent_ms = poll(&p, 1, CANCEL_MS) == 0 ? silent_ms + CANCEL_MS : 0;
		if (silent_ms >= l->timeout_ms || (l->cancel != NULL && *l->cancel))
			link_break(l, "the node does not answer");
		if ((p.revents & ~POLLOUT) == 0)
			continue;
		char *room = mk_buf_need(&l->in, READ_BYTES);
		l->in.n += count_moved(l, recv(l->fd, room, l->in.cap - l->in.n, MSG_DONTWAIT));
		take_replies(l);
	}
	if (l->expected_n != 0) {
		empty(&l->out);
		empty(&l->in);
		l->sent = l->answered = l->expected_n = 0;
	}
	return !l->is_broken;
}

/* ---- requests ---------------------------------------------------------------------- */

/* The body of each request begins with a number. */
static size_t begin(struct link *l, enum wire_request type, uint64_t number)
{
	size_t start = wire_begin(&l->out, type);

	wire_add_number(&l->out, number);
	return start;
}

static void end(struct link *l, size_t start, struct result *out)
{
	wire_end(&l->out, start);
	MK_PUSH(l->expected, l->expected_n) = out;
}

void link_request(struct link *l, enum wire_request type, uint64_t number, struct result *out)
{
	end(l, begin(l, type, number), out);
}

static void request_with_text(struct link *l, enum wire_request type, uint64_t number, const char *text,
	struct result *out)
{
	size_t start = begin(l, type, number);

	wire_add_text(&l->out, mk_strz(text));
	end(l, start, out);
}

void link_add_member(struct link *l, uint64_t id, const char *text, struct result *out)
{
	request_with_text(l, WIRE_ADD, id, text, out);
}

void link_assign_role(struct link *l, uint64_t id, enum wire_role role, struct result *out)
{
	size_t start = begin(l, WIRE_ASSIGN, id);

	wire_add_number(&l->out, role);
	end(l, start, out);
}

void link_open_database(struct link *l)
{
	size_t start = wire_begin(&l->out, WIRE_OPEN);

	wire_add_text(&l->out, MK_STR(DATABASE));
	wire_add_number(&l->out, 0);
	wire_add_text(&l->out, MK_STR(""));
	end(l, start, NULL);
	/* A new leader applies its log before it runs a statement, but not before it prepares one. */
	request_with_text(l, WIRE_QUERY_SQL, 0, "SELECT 1", NULL);
}

static bool is_query(const struct result *out) { return out != NULL && out->arena != NULL; }

void link_run_once(struct link *l, const char *sql, struct result *out)
{
	request_with_text(l, is_query(out) ? WIRE_QUERY_SQL : WIRE_EXEC_SQL, 0, sql, out);
}

/* ---- prepared statements ----------------------------------------------------------- */

static bool find(const struct link *l, struct statement *s)
{
	for (const struct statement *known = l->statement; known != NULL &&
	     known < l->statement + l->statement_n; known++)
		if (known->source == s->source && known->kind == s->kind && known->bits == s->bits &&
		    known->columns == s->columns) {
			s->id = known->id;
			return true;
		}
	return false;
}

static bool prepare(struct link *l, struct statement *s, const char *sql, struct result *out)
{
	struct result prepared = { 0 };

	request_with_text(l, WIRE_PREPARE, 0, sql, &prepared);
	if (!link_sync(l))
		return false;
	if (prepared.code != SQLITE_OK) {
		if (out != NULL)
			out->code = prepared.code;
		else
			link_break(l, NULL);
		return false;
	}
	s->id = (uint32_t)prepared.number;
	MK_PUSH(l->statement, l->statement_n) = *s;
	return true;
}

static void execute(struct link *l, const struct statement *s, const struct mk_value *v, uint32_t n,
	struct result *out)
{
	size_t start = begin(l, is_query(out) ? WIRE_QUERY : WIRE_EXEC, (uint64_t)s->id << 32);

	wire_add_values(&l->out, v, n);
	end(l, start, out);
}

void link_run(struct link *l, const char *sql, const struct mk_value *v, uint32_t n, struct result *out)
{
	struct statement s = { .source = sql };

	if (find(l, &s) || prepare(l, &s, sql, out))
		execute(l, &s, v, n, out);
}

void link_call(struct link *l, const struct mk_table *t, const struct sql_call *q, struct result *out)
{
	struct statement s = { t, q->kind, q->bits, q->columns, 0 };

	if (!find(l, &s)) {
		sql_begin(&l->gen, &dqlite_dialect);
		sql_stmt(&l->gen, t, q->kind, q->bits, q->columns);
		if (!prepare(l, &s, l->gen.text.p, out))
			return;
	}
	execute(l, &s, q->v, q->n, out);
}

void link_append(struct link *l, const struct mk_table *t, const struct mk_value *v, uint32_t rows,
	struct result *out)
{
	struct statement s = { t, STMT_APPEND, rows, 0, 0 };

	if (!find(l, &s)) {
		sql_begin(&l->gen, &dqlite_dialect);
		sql_insert(&l->gen, t);
		for (uint32_t k = 1; k < rows; k++) {
			sql_add(&l->gen, ", ");
			sql_row(&l->gen, t);
		}
		sql_add(&l->gen, dqlite_dialect.append_tail);
		if (!prepare(l, &s, l->gen.text.p, out))
			return;
	}
	execute(l, &s, v, rows * (sql_measure(t).columns + 1), out);
}
