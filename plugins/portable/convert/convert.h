/*
 * convert/convert.h - other servers' accounts as one document of XEP-0227
 *
 * meerkat-convert reads another server's data, and writes one stream of elements to standard
 * output, which `meerkatctl account import` reads. One thread; an error ends the program with a
 * message, and leaves the document unterminated.
 */
#ifndef MK_CONVERT_CONVERT_H
#define MK_CONVERT_CONVERT_H

#include <stdio.h>
#include <sys/types.h>
#include "conf/node.h"
#include <meerkat/form.h>

#include "../inner.h"
#include "base/assert.h"
#include "xml/elem.h"
#include "storage/remote/conf.h"

/* ---- out.c ------------------------------------------------------------------------------- */

void out_begin(void);
/* Before all other output: MK_PORTABLE_SOURCE and MK_PORTABLE_LACKS. Both may be NULL. */
void out_source(const char *source, const char *lacks);
/* Before out_source: MK_PORTABLE_OLDEST_OF_ALL. */
void out_oldest(int64_t wall_ms);
/* The account or room that is open, or comes next, has a file that can't be read. */
void out_damaged(void);
/* Before both: adds words to MK_PORTABLE_UNREAD. */
void out_unread(const char *lost);
/* Writes to standard output at once. */
void out_write(const char *p, size_t n);
/* For a source whose accounts come in any order: they are sorted, 60 MB at a time (order.h). */
void out_sort(void);
void out_end(void);
/* Accounts that follow are of this domain. */
void out_host(const char *jid);
void out_disabled_host(const char *jid);
/* An account; its parts follow until out_user_end. */
void out_user(const struct mk_elem *tag);
void out_user_end(void);
/* Sets a password that is known to be the real one on the tag for out_user. */
void set_password(struct mk_elem *tag, const char *password);
/* The account that is open may not log in. reason may be NULL. */
void put_suspension(struct mk_arena *a, const char *reason);
/* What mk_portable_put and the like write to. */
extern struct mk_portable *out;
/* Writes an entry into the open archive. Takes message. */
void put_result(struct mk_arena *a, const char *id, int64_t wall_ms, struct mk_elem *message);
/* Within <pubsub/> of the owner's namespace. affiliation: as XEP-0060 names it, or with an underscore. */
void put_affiliation(const char *node, const char *jid, const char *affiliation);
/* subid may be NULL. */
void put_subscription(const char *node, const char *jid, const char *state, const char *subid);
/* Count skipped items by reason. The totals are printed on standard error at the end. */
void out_left(const char *why);
void out_left_many(unsigned long n, const char *why);
/* While false, those two count nothing. */
void out_counts_left(bool counts);
/* Whether it can be the name of an element or an attribute. */
bool name_ok(const char *z);
_Noreturn void fail(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* ---- temp.c: temporary files; these call fail ---------------------------------------------- */

int temp_open(void);
/* Returns n, or less at the end of the file. */
size_t temp_read(int fd, void *p, size_t n, int64_t offset);
void temp_write(int fd, const void *p, size_t n, int64_t offset);

/* ---- room.c ------------------------------------------------------------------------------ */

/* Opens a room. Until room_end, write its settings, its affiliations, its subject, and then its
 * messages. Settings have the source server's names, and the value "true", "false" or a text; a list
 * takes one call per value. A setting that rooms don't have here is counted by out_left. */
void room_begin(const char *jid);
/* The same for a room that must exist already: only room_said and room_end follow. */
void room_begin_existing(const char *jid);
void room_option(const char *name, const char *value);
void room_person(const char *jid, const char *affiliation, const char *nick, const char *reason);
/* With the room's avatar; copied. */
void room_vcard(const struct mk_elem *vcard);
void room_subject(const char *text, const char *nick, int64_t wall_ms);
/* Writes an archived room message, modifying it. nick is NULL if the message's 'from' has it already.
 * author: the real JID, or NULL. */
void room_said(const char *id, int64_t wall_ms, const char *nick, const char *author,
	struct mk_elem *message);
void room_end(void);

/* ---- service.c --------------------------------------------------------------------------- */

/* A service, within out_host. Until service_end follow nicknames, or the two <pubsub/> of an account. */
void service_begin(const char *jid);
void service_end(void);
/* Writes a nickname that is registered for all rooms of the service. */
void put_nickname(struct mk_arena *a, const char *jid, const char *nick);
/* <configure/>, to be put within <pubsub/> of the owner's namespace. creator may be NULL. */
struct mk_elem *node_config(struct mk_arena *a, const char *node, const char *creator);
/* name: as XEP-0060 has it, without "pubsub#". A list takes one call per value. The import reports the
 * options that nodes don't have here. */
void node_option(struct mk_elem *config, const char *name, const char *value);
/* Within <items/>, the oldest first. Takes payload. publisher and payload may be NULL, wall_ms 0. */
void put_item(struct mk_arena *a, const char *id, const char *publisher, int64_t wall_ms,
	struct mk_elem *payload);

/* ---- input.c: decompression and text encodings -------------------------------------------- */

/* A file, unpacked. XML that declares another encoding becomes UTF-8. name: for messages. */
struct input;
struct input *input_open(int fd, const char *name);
/* Whether it begins with this text. Before it is read. */
bool input_begins(const struct input *i, const char *text);
/* For mk_document_new. Calls fail if the file is damaged. */
ssize_t input_read(void *input, void *p, size_t n);
void input_close(struct input **i);

/* ---- document.c: XEP-0227 in one file or in many -------------------------------------------- */

/* domain: for an Openfire file, which does not name its domain; or NULL. */
void convert_document(const char *path, const char *domain);
/* Decodes percent escapes. The caller frees the result. */
char *uri_decoded(const char *uri);
/* Converts a folder of such files. Returns false if it has none. */
bool convert_documents(const char *folder);

/* ---- openfire.c ----------------------------------------------------------------------------- */

/* Converts a <User/>, after out_host for its domain. */
void openfire_user(const struct mk_elem *user);

/* ---- prosody.c -------------------------------------------------------------------------------- */

/* Convert a Prosody data folder, including any SQLite file, or that file alone. False if the path is
 * not one. */
bool convert_prosody(const char *folder);
bool convert_prosody_sqlite(const char *path);
/* Its PostgreSQL or MySQL database. query starts the rows of a SELECT. */
struct rows;
typedef void sql_query_fn(struct rows *r, const char *select);
void convert_prosody_sql(sql_query_fn *query);

/* ---- uploads.c: uploaded files ------------------------------------------------------------------ */

/* The folder of --uploads. It is treated as ejabberd's docroot, unless a reader claims it with
 * uploads_take_option, which returns it or NULL. */
void uploads_set_option(const char *folder);
const char *uploads_take_option(void);
/* Within an account, until uploads_close. path: of the file's address, behind the server's prefix. */
void uploads_put(const char *file, const char *path, const char *type);
/* The same for SLOT/NAME in a folder. false: it is not there. */
bool uploads_put_below(const char *folder, const char *slot, const char *name);
void uploads_close(void);
/* uploads_end reports the files of this folder that uploads_put_below has not taken. */
void uploads_expect(const char *folder);
/* For out.c: the files that an account has in ejabberd's docroot; the end of the document. */
void uploads_of_account(const char *user, const char *domain);
void uploads_end(void);

/* ---- term.c: Erlang terms ----------------------------------------------------------------------- */

enum term_type { TERM_ATOM, TERM_TEXT, TERM_NUMBER, TERM_LIST, TERM_TUPLE };
struct term {
	enum term_type type;
	const char *text;              /* of atoms and texts; else ""           */
	size_t n;                      /* length of the text, or number of elements */
	int64_t number;
	struct term *first, *next;     /* first child, next sibling */
	struct mk_str source;          /* as it was written, if it was text     */
};
/* Parses the next term of a text in which each ends with a full stop. Returns 1, 0 at the end, or -1 if
 * it is malformed. */
int term_next(struct mk_arena *a, const char **p, const char *end, struct term **next);
/* Decodes a term in the external format. NULL if it is malformed. */
struct term *term_decode(struct mk_arena *a, const char *p, size_t n);
/* Pairs of a name and a value, as a term or as an object of JSON. */
struct term *term_options(struct mk_arena *a, const char *text);
/* t may be NULL in all of these. */
const struct term *term_at(const struct term *t, unsigned k);
const struct term *term_get(const struct term *pairs, const char *name);
const char *term_text(struct mk_arena *a, const struct term *t);
const char *term_jid(struct mk_arena *a, const struct term *t);
/* Converts a term to an XML element, or returns NULL. xmlns is the default namespace. */
struct mk_elem *term_elem(struct mk_arena *a, const struct term *t, const char *xmlns);

/* ---- rows.c: table rows read from a program's output --------------------------------------------- */

#define COLUMNS 40
struct rows {
	pid_t pid;
	FILE *from;
	char *line, *col[COLUMNS];     /* the first two: domain and user, or room */
	size_t cap;
	const char *error;             /* if the program fails                  */
	const struct source_part *part;        /* for survey_blame then, or NULL */
	bool is_over;
	bool has_order;                /* the third column is only a sort key */
	void (*fetch)(struct rows *r); /* sqlite.c: reads from statement, and not from a program */
	struct sqlite3_stmt *statement;
};
/* The domain of rows that name none. */
extern const char *rows_domain;
/* Starts a program and reads its first row. If `to` is given, it gets the program's input, and the
 * caller reads the first row with rows_next. */
void rows_run(struct rows *r, const char *const *argv, const char *error, FILE **to);
void rows_next(struct rows *r);
/* Compares the current row's owner with host and name, like strcmp(). */
int  rows_compare(const struct rows *a, const char *host, const char *name);
/* Whether there is a row of this user or room. Those before it are passed over. */
bool rows_of(struct rows *r, const char *host, const char *name);

/* ---- tables.c: accounts and rooms in tables ------------------------------------------------------- */

/* PubSub nodes. The user of a service's rows is "". */
struct node_tables {
	struct rows nodes;             /* name, options as a term, creator, parent, type */
	struct rows affiliations;      /* node, address, affiliation            */
	struct rows subscriptions;     /* node, address, "s:ID,p:ID": subscribed, pending */
	struct rows items;             /* node, id, XML, publisher, time in microseconds, maybe with colons */
};

/* The columns behind domain and user. Terms may also be JSON. */
struct tables {
	struct rows users;             /* password, server key, salt, iterations; or password, keys */
	struct rows suspended;         /* reason                                */
	struct rows roster;            /* address, name, B|T|F|N, ask, groups between bytes 1,
	                                * the text of a request */
	struct rows vcards;            /* XML                                   */
	struct rows last;              /* seconds since 1970, status            */
	struct rows push_devices;      /* address, node, options as a term or as the XML of a form */
	struct rows light_blocked;     /* in MUC Light: room or user, address   */
	struct rows inbox;             /* address, box, unread, time, muted until (microseconds), message */
	struct rows private_data;      /* XML                                   */
	struct rows lists;             /* of privacy: name, type, value, action, order, all, iq, message,
	                                * presence in and out, the default list */
	struct rows offline;           /* XML, time and end in microseconds, sender */
	struct rows archive;           /* id, message, I or O (MongooseIM), the other address,
	                                * MongooseIM's short form of the sender */
	struct rows prefs;             /* "", default, two terms; MongooseIM: address, A|N|R */
	struct rows markers;           /* sender, recipient, thread, R|D|A, id, time in microseconds */
	struct rows token_numbers;     /* the lowest that a refresh token may have */
	struct rows fast_tokens;       /* user agent; twice: token, end in seconds, count, mechanism */
	struct node_tables personal;
	struct rows rooms;             /* options as a term                     */
	struct rows people;            /* of rooms: address, number of the affiliation */
	struct rows said;              /* in rooms: id, message, nickname, whose it is */
	struct rows room_markers;      /* as markers                            */
	struct rows light;             /* rooms of MUC Light                    */
	struct rows light_people;      /* address, 1 for an owner               */
	struct rows light_settings;    /* name, value                           */
	struct rows nicknames;         /* of a service: address, nickname       */
	struct node_tables service;
	bool is_mongooseim;            /* the ids in its archives are MongooseIM's */
	bool deletes_retracted;        /* messages of chats, and leaves no tombstones */
};
#define TABLES (offsetof(struct tables, is_mongooseim) / sizeof(struct rows))
extern struct tables tables;
/* Initialises all tables as empty. */
void tables_begin(void);
/* For out_source. has_table gets the names of tables in SQL and in Mnesia. */
const char *tables_lacking(struct mk_arena *a, bool (*has_table)(const char *name));
/* Writes the document's accounts and rooms. If `users` has no row of a domain, the other rows of that
 * domain are written as additions to accounts that exist already; the same goes for rooms. */
void tables_convert(void);
/* The request that has enabled a push device (XEP-0357 5). options: pairs, or NULL. */
struct mk_elem *push_device(struct mk_arena *a, const char *jid, const char *node,
	const struct term *options);
/* Writes the SCRAM keys of a column pass_details, which it modifies. */
void put_mongooseim_keys(struct mk_arena *a, char *details);
/* Describes a table with an obscure name, as " (...)"; otherwise returns "". */
const char *table_content(const char *table);
/* Parses stored XML. On failure, calls out_left and returns NULL. */
struct mk_elem *stored_elem(struct mk_arena *a, const char *xml);
/* A stanza from its stored bytes: XML, or an Erlang term in the external format. NULL after out_left. */
struct mk_elem *stored_stanza(struct mk_arena *a, struct mk_str bytes);

/* The message in a column of an archive. owner, peer: the addresses that ejabberd's compress_xml leaves out.
 * NULL after out_left. */
struct mk_elem *message_in(struct mk_arena *a, const char *column, const char *owner, const char *peer);

/* ---- app_state.c: what MongooseIM keeps for apps and tenants -------------------------------------- */

/* These write into the account or room that is open. */
void put_markers(struct rows *r, const char *host, const char *name);
void put_tokens(struct mk_arena *a, const char *host, const char *name);
/* Before any host. The columns behind domain and "": host type, status, the keys of its password, id. */
void put_domains(struct rows *r);

/* ---- holders.c ------------------------------------------------------------------------------------ */

/* The columns behind domain and name: an attribute such as MK_PORTABLE_CREATED, and its value. A message's
 * time is given as its key in the archive. These rows add no account or room to the document. */
extern struct rows holders_of_accounts, holders_of_rooms;
/* Sets those attributes on the tag of an account or a room. */
void set_holder(struct mk_elem *tag, struct rows *r, const char *host, const char *name);
void holders_end(void);
/* The time of a message with this key. */
int64_t archive_key_ms(int64_t key);

/* ---- nodes.c -------------------------------------------------------------------------------------- */

/* Writes the nodes of the account or service that is open. */
void put_nodes(struct node_tables *t, const char *host, const char *name);

/* ---- sorted.c: rows in any order ------------------------------------------------------------------ */

/* An account or a room. */
struct owner { const char *name, *host; };
struct owner owner_of_jid(struct mk_arena *a, struct mk_str jid);
/* {Name, Domain, ...} */
struct owner owner_of_term(struct mk_arena *a, const struct term *t);

void sorted_begin(void);
/* Adds a row with the columns that struct tables lists. An owner's rows are sorted by the text `order`. */
#define sorted_row(table, owner, order, ...) \
	sorted_put(table, owner, order, (const char *const []){ __VA_ARGS__, NULL })
void sorted_put(const struct rows *table, struct owner o, const char *order, const char *const *column);
/* A number as text that sorts as the number does. */
const char *sorted_number(struct mk_arena *a, int64_t n);
/* Ends the input, and calls tables_convert. */
void sorted_convert(void);

/* ---- records.c: rows from the records of ejabberd and MongooseIM ---------------------------------- */

/* These call sorted_row, and count by out_left what they can't use. a: for this record only. */

const char *record_xml(struct mk_arena *a, const struct mk_elem *e);
/* t: a record `roster`. */
void record_roster(struct mk_arena *a, struct owner o, const struct term *t);
/* items: a list of records `listitem`. default_name: of the owner's default list, or "". */
void record_privacy_list(struct mk_arena *a, struct owner o, const char *name, const struct term *items,
	const char *default_name);
/* message may be NULL. from: used if the message has no sender, or "". expire_usec: 0 for never. */
void record_offline(struct mk_arena *a, struct owner o, struct mk_elem *message, const char *from,
	int64_t usec, int64_t expire_usec);
/* Last activity (XEP-0012), in seconds since 1970: its element (NULL after out_left), or a row of it. */
struct mk_elem *last_activity(struct mk_arena *a, int64_t seconds, struct mk_str status);
void record_last(struct mk_arena *a, struct owner o, int64_t seconds, struct mk_str status);
/* An entry of MongooseIM's archives. id: microseconds times 256, plus a node's number. source: the sender's
 * address. remote: the other party's. message: as for stored_stanza. */
void record_archived(struct mk_arena *a, struct mk_str owner, int64_t id, struct mk_str source,
	struct mk_str remote, struct mk_str message);
/* sender: the account behind the nickname, or empty. */
void record_room_message(struct mk_arena *a, struct mk_str room, int64_t id, struct mk_str nick,
	struct mk_str sender, struct mk_str message);

/* ---- remote.c: MongooseIM's data in databases that are read over the network ---------------------- */

struct remote {
	struct remote_conf conf;       /* hosts, login, TLS and time limit      */
	const char *name;              /* for messages: scheme and hosts        */
	const char *path;              /* without the first slash; may be ""    */
	const char *tls_advice;        /* ends the message of a failed request  */
	struct remote_option *options;
};
/* The value of one of the reader's own options. */
const char *remote_option(const struct remote *r, const char *name, const char *otherwise);
/* false: no reader has this scheme. */
bool convert_remote(const char *url);

/* The readers. Each adds all rows by sorted_row and record_*, or calls fail. */
void cassandra_read(const struct remote *r);
void elasticsearch_read(const struct remote *r);
void riak_read(const struct remote *r);

/* ---- sql.c, dump.c ------------------------------------------------------------------------------ */

/* A database in PostgreSQL or MariaDB. domain: whose accounts they are, if the database does not tell; or
 * NULL. */
void convert_sql(const char *uri, const char *domain);
/* The same for ejabberd's SQLite file, or Openfire's embedded database. False if the path is neither. */
bool convert_sql_file(const char *path, const char *domain);
/* Converts the output of `ejabberdctl dump` or `mongooseimctl mnesia dump`. False if the file is not
 * such a dump. */
bool convert_dump(const char *path);
/* The same for one that is compressed, or on standard input. false: nothing of `in` was read. */
bool convert_dump_input(struct input *in, const char *path);

/* ---- config/ ----------------------------------------------------------------------------------- */

/* Writes a meerkat.yml made of another server's configuration, and not a document. */
void convert_config(const char *path);

#endif
