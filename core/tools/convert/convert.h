/*
 * convert/convert.h - other servers' accounts as one document of XEP-0227
 *
 * meerkat-convert reads what another server has left, and writes one stream of elements to standard
 * output, which `meerkatctl account import` reads. One thread; what is wrong ends the program with a
 * message, and the document without its end.
 */
#ifndef MK_CONVERT_CONVERT_H
#define MK_CONVERT_CONVERT_H

#include <stdio.h>
#include <sys/types.h>
#include "conf/node.h"
#include <meerkat/form.h>

#include "portable/inner.h"

/* ---- out.c ------------------------------------------------------------------------------- */

void out_begin(void);
void out_end(void);
/* Accounts that follow are of this domain. */
void out_host(const char *jid);
/* An account; its parts follow until out_user_end. */
void out_user(const struct mk_elem *tag);
void out_user_end(void);
/* What mk_portable_put and the like write to. */
extern struct mk_portable *out;
/* Of an archive that is open: takes message. */
void put_result(struct mk_arena *a, const char *id, int64_t wall_ms, struct mk_elem *message);
/* Told at the end, on standard error: so many things were left out. */
void out_left(const char *why);
/* Whether it can be the name of an element or an attribute. */
bool name_ok(const char *z);
_Noreturn void fail(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* ---- room.c ------------------------------------------------------------------------------ */

/* A room; what follows is of it until room_end: settings by the name that the other server has for them
 * ("true", "false", or a text; a list is told one by one), people, the subject, and then what was said. */
void room_begin(const char *jid);
void room_option(const char *name, const char *value);
void room_person(const char *jid, const char *affiliation, const char *nick, const char *reason);
void room_subject(const char *text, const char *nick, int64_t wall_ms);
/* nick: NULL if message is from it. author: whose it was, or NULL. Changes message. */
void room_said(const char *id, int64_t wall_ms, const char *nick, const char *author,
	struct mk_elem *message);
void room_end(void);

/* ---- input.c: files as people save them --------------------------------------------------- */

/* Text in UTF-8 from a file, which may be compressed, or in another encoding. name: for messages. */
struct input;
struct input *input_open(int fd, const char *name);
/* Whether it is UTF-8 and begins with this text. Before it is read. */
bool input_begins(const struct input *i, const char *text);
/* For mk_document_new. */
ssize_t input_read(void *input, void *p, size_t n);
/* Fails if the program that unpacks it did. */
void input_close(struct input **i);

/* ---- document.c: XEP-0227 in one file or in many -------------------------------------------- */

/* domain: of a file of Openfire's, which does not tell it, or NULL. */
void convert_document(const char *path, const char *domain);
/* "%20" and the like; to be freed. */
char *uri_decoded(const char *uri);
/* A folder with such files. false: there are none. */
bool convert_documents(const char *folder);

/* ---- openfire.c ----------------------------------------------------------------------------- */

/* <User/>; its domain is open. */
void openfire_user(const struct mk_elem *user);

/* ---- lua.c: tables that Prosody writes ------------------------------------------------------- */

enum lua_type { LUA_NIL, LUA_FALSE, LUA_TRUE, LUA_NUMBER, LUA_TEXT, LUA_TABLE };
struct lua {
	enum lua_type type;
	double number;
	const char *text;              /* of LUA_TEXT; NUL-terminated           */
	size_t n;
	struct lua_entry *first;       /* of LUA_TABLE, in the order of the file */
};
struct lua_entry { struct lua_entry *next; struct lua key, value; };
/* The next value of a file: of "return VALUE" or of "item(VALUE);". 1; 0: there is none;
 * -1: this is not what Prosody writes. */
int lua_next(struct mk_arena *a, const char **p, const char *end, struct lua *out);
/* The value of a key; NULL: there is none. */
const struct lua *lua_get(const struct lua *table, const char *key);
const char *lua_text(const struct lua *table, const char *key);

/* ---- prosody.c -------------------------------------------------------------------------------- */

/* A data folder of Prosody. false: it is none. */
bool convert_prosody(const char *folder);

/* ---- term.c: what Erlang's servers store -------------------------------------------------------- */

enum term_type { TERM_ATOM, TERM_TEXT, TERM_NUMBER, TERM_LIST, TERM_TUPLE };
struct term {
	enum term_type type;
	const char *text;              /* of atoms and texts; else ""           */
	size_t n;                      /* bytes of it, or how many are in a list or tuple */
	int64_t number;
	struct term *first, *next;     /* what is in it, and what follows it there */
	struct mk_str source;          /* as it was written, if it was text     */
};
/* The next one of a file, each of which ends with a full stop. 1; 0: there is none; -1: this is none. */
int term_next(struct mk_arena *a, const char **p, const char *end, struct term **next);
/* NULL: this is none. */
struct term *term_decode(struct mk_arena *a, const char *p, size_t n);
/* Pairs of a name and a value, as a term or as an object of JSON. */
struct term *term_options(struct mk_arena *a, const char *text);
/* t may be NULL in all of these. */
const struct term *term_at(const struct term *t, unsigned k);
const struct term *term_get(const struct term *pairs, const char *name);
const char *term_text(struct mk_arena *a, const struct term *t);
const char *term_jid(struct mk_arena *a, const struct term *t);
/* An element, also as a child of parent; NULL: it is none. */
struct mk_elem *term_elem(struct mk_arena *a, const struct term *t, struct mk_elem *parent,
	const char *xmlns);

/* ---- rows.c: what programs write of tables ------------------------------------------------------- */

#define COLUMNS 16
struct rows {
	pid_t pid;
	FILE *from;
	char *line, *col[COLUMNS];     /* the first two: domain and user, or room */
	size_t cap;
	const char *error;             /* if the program fails                  */
	bool is_over;
	bool has_order;                /* the third column only has to do with the order */
};
/* The domain of rows that name none. */
extern const char *rows_domain;
/* Starts a program, and reads its first row; but with `to`, its input, rows_next does that. */
void rows_run(struct rows *r, const char *const *argv, const char *error, FILE **to);
void rows_next(struct rows *r);
/* Where it stands, as strcmp() tells. */
int  rows_compare(const struct rows *a, const char *host, const char *name);
/* Whether there is a row of this user or room. Those before it are passed over. */
bool rows_of(struct rows *r, const char *host, const char *name);

/* ---- tables.c: accounts and rooms in tables ------------------------------------------------------- */

/* The columns behind domain and user. Terms may also be JSON. */
struct tables {
	struct rows users;             /* password, server key, salt, iterations; or password, keys */
	struct rows roster;            /* address, name, B|T|F|N, ask, groups between bytes 1 */
	struct rows vcards;            /* XML                                   */
	struct rows private_data;      /* XML                                   */
	struct rows lists;             /* of privacy: name, type, value, action, order, all, iq, message,
	                                * presence in and out, the default list */
	struct rows offline;           /* XML, time in microseconds             */
	struct rows archive;           /* id, message; MongooseIM: I or O, the other address */
	struct rows prefs;             /* "", default, two terms; MongooseIM: address, A|N|R */
	struct rows nodes;             /* name, options as a term               */
	struct rows items;             /* node, id, XML                         */
	struct rows rooms;             /* options as a term                     */
	struct rows people;            /* of rooms: address, number of the affiliation */
	struct rows said;              /* in rooms: id, message, nickname, whose it is */
	struct rows light;             /* rooms of MUC Light                    */
	struct rows light_people;      /* address, 1 for an owner               */
	struct rows light_settings;    /* name, value                           */
	bool is_mongooseim;
};
#define TABLES (offsetof(struct tables, is_mongooseim) / sizeof(struct rows))
extern struct tables tables;
/* There are none yet. */
void tables_begin(void);
void tables_convert(void);

/* ---- sql.c, dump.c ------------------------------------------------------------------------------ */

/* The PostgreSQL or MariaDB database of an ejabberd or a MongooseIM. domain: whose accounts they are, if the
 * database does not tell; or NULL. */
void convert_sql(const char *uri, const char *domain);
/* What `ejabberdctl dump` has written. false: it is none. */
bool convert_dump(const char *path);
/* The same for one that is compressed, or on standard input. false: nothing of `in` was read. */
bool convert_dump_input(struct input *in, const char *path);

/* ---- config.c, toml.c -------------------------------------------------------------------------- */

/* Writes a meerkat.yml made of an ejabberd.yml or a mongooseim.toml, and not a document. */
void convert_config(const char *path);
/* file: its name in messages. Ends the program if the text is no TOML. */
struct mk_node *toml_read(struct mk_arena *a, const char *file, const char *text);

#endif
