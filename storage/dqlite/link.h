/*
 * dqlite/link.h - a client's connection to one node
 *
 * Requests are queued, and link_sync sends them together and reads their replies. A link is used by one
 * thread at a time. Once it is broken, every function does nothing until link_close.
 */
#ifndef DQLITE_LINK_H
#define DQLITE_LINK_H

#include <stdatomic.h>

#include "../sql/call.h"
#include "wire.h"

#define MEMBERS_MAX 128                /* these three as in a cluster */
#define MEMBER_NAME 63
#define ADDRESS_MAX 255

/* Raft knows a member by its id and by the text "NAME ADDRESS", which is " " outside a cluster. */
struct member { uint64_t id; enum wire_role role; char name[MEMBER_NAME + 1], address[ADDRESS_MAX + 1]; };
struct members { uint32_t n; struct member v[MEMBERS_MAX]; };
bool member_parse(struct mk_str text, struct member *out);

/* It must stay valid until link_sync. */
struct result {
	/* Set by the caller. */
	struct mk_arena *arena;        /* for rows */
	struct members *members;       /* for WIRE_GET_MEMBERS, and for WIRE_GET_LEADER (none or one) */
	bool accepts_any_code;         /* otherwise only those that are about the statement itself */
	/* Set by link_sync. */
	int code;                      /* of SQLite */
	uint64_t number;               /* as in struct wire_reply */
	struct mk_row *row;            /* with all columns, and no version */
	uint32_t n, cap;
	bool is_cut;                   /* later rows were left out: mk_page_is_full */
};

struct statement { const void *source; uint32_t kind, bits, columns, id; };

struct link {
	int fd;                        /* -1: closed */
	int64_t timeout_ms;            /* for a node that sends nothing */
	const _Atomic bool *cancel;    /* may be NULL */
	bool is_broken;
	bool has_left_transaction;     /* after such an error, SQLite may have committed later statements */
	char reason[200];              /* of the last failure */
	struct mk_buf out, in;
	size_t sent, parsed;
	struct result **expected;
	uint32_t expected_n, answered;
	struct statement *statement;
	uint32_t statement_n;
	struct sql_gen gen;
};
extern const struct sql_dialect dqlite_dialect;

/* Takes fd; below 0, the link is broken. */
void link_open(struct link *l, int fd, int64_t timeout_ms, const _Atomic bool *cancel);
void link_close(struct link *l);
void link_break(struct link *l, const char *reason);
/* False: the link is broken. */
bool link_sync(struct link *l);

/* These queue a request. With out NULL, any failure breaks the link. */
void link_request(struct link *l, enum wire_request type, uint64_t number, struct result *out);
void link_add_member(struct link *l, uint64_t id, const char *text, struct result *out);
void link_assign_role(struct link *l, uint64_t id, enum wire_role role, struct result *out);
/* Only on the leader. */
void link_open_database(struct link *l);
/* Statements are queries if out has an arena. This one may be several, and has no parameters. */
void link_run_once(struct link *l, const char *sql, struct result *out);
/* These prepare the statement at its first use, which syncs. sql is a literal. */
void link_run(struct link *l, const char *sql, const struct mk_value *v, uint32_t n, struct result *out);
void link_call(struct link *l, const struct mk_table *t, const struct sql_call *q, struct result *out);
/* v has the columns and the version of each row. */
void link_append(struct link *l, const struct mk_table *t, const struct mk_value *v, uint32_t rows,
	struct result *out);

#endif
