/*
 * chat/chat.h - what the files of this plugin share
 *
 * commands.c and compose.c check a command's arguments on the node that was asked. ask.c passes the rest to
 * the home of the account or room as a question, and defers the command until the reply comes. There send.c,
 * request.c, history.c, search.c or list.c replies with the command's answer, as JSON text.
 */
#ifndef CHAT_H
#define CHAT_H

#include <meerkat/app_command.h>
#include <meerkat/chat.h>
#include <meerkat/cluster.h>
#include <meerkat/plugin.h>

#define NS_BLOCKING "urn:xmpp:blocking"
#define NS_CHAT_STATES "http://jabber.org/protocol/chatstates"
#define NS_CONVERSATION "erlang-solutions.com:xmpp:inbox:0#conversation"
#define NS_POSITIONS "esl:xmpp:smart-markers:0"
#define NS_REPORTING "urn:xmpp:reporting:1"
#define NS_RETRACT "urn:xmpp:message-retract:1"
#define NS_PUSH "urn:xmpp:push:0"

/* The questions. Nodes send each other these names. */
#define ASK_SEND "send"           /* a <message/> with a new id */
#define ASK_SEND_ONCE "send-once" /* one with the caller's id, which may be a repeat */
#define ASK_TYPING "typing"       /* a <message/> with only a chat state */
#define ASK_BARRIER "barrier"     /* empty; answered when the room has journaled what came before */
#define ASK_PASSED "passed"       /* empty; answered when the recipient's side has handled what came before */
#define ASK_REQUEST "request"     /* an <iq/> to the account itself */
#define ASK_HISTORY "history"     /* JSON: see history_question */
#define ASK_SEARCH "search"       /* JSON: "text", "limit", "before", and "other" and "is_group" as above */
#define ASK_LIST "list"           /* JSON: "limit" and "before"; without a limit, the unread counts */

/* A page ends when its rows have so many bytes. With one more row, it still fits MK_REGION_BYTES. */
#define PAGE_BYTES (128u << 10)

/* How many entries of a chat are searched for a sender's id, by which the archive has no index. */
#define REPEAT_DEPTH 200
#define TARGET_DEPTH 1000

struct chat_conf {
	int64_t rate, repeat_window, max_streams;
	bool online_members;
};

enum chat_metric { REPEATS, LIMITED };

/* ---- chat.c ---------------------------------------------------------------------------------- */

/* At the account's home: counts a request. False: it is one too many, and *q has been answered. */
bool admit(struct mk_inst *i, const struct mk_jid *account, struct mk_cluster_question **q);
struct repeats *repeats_of(const struct mk_inst *i);
struct refusals *refusals_of(const struct mk_inst *i);

enum chat_type { CHAT_DIRECT, CHAT_GROUP, CHAT_UNSUPPORTED };
/* What a chat with this address is. Workers and jobs. */
enum chat_type chat_type_of(struct mk_inst *i, const struct mk_jid *with);

/* ---- ask.c ----------------------------------------------------------------------------------- */

/* Answers of commands. rows_of takes its array, and record_of its object. */
struct mk_json *failure(const char *code, const char *format, ...) __attribute__((format(printf, 2, 3)));
struct mk_json *storage_failure(void);
struct mk_json *success(void);
struct mk_json *record_of(struct mk_json *fields);
/* next: the id behind which the next page begins, or 0 if there is none. */
struct mk_json *rows_of(struct mk_json *rows, int64_t next);
/* The answer to a stanza's error, which is an enum mk_stanza_error. text may be NULL. */
struct mk_json *refusal(uint16_t error, const char *text);
/* The enum mk_stanza_error of an <error/>. */
uint16_t condition_of(const struct mk_elem *error);
const char *condition_name(const struct mk_elem *error);
struct mk_json *not_in_group(const struct mk_jid *user, const struct mk_jid *group);
/* text may be NULL, for JSON's null. */
void put_text(struct mk_json *o, const char *key, const char *text);
const struct mk_json *first_row(const struct mk_json *answer);

/* On a worker: asks the home of `about`. done runs once, and takes the answer. */
typedef void answer_fn(struct mk_inst *i, struct mk_json *answer, void *data);
void ask(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	answer_fn *done, void *data);
void ask_within(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	int64_t limit_ms, answer_fn *done, void *data);
/* The answer's "rows" is a string here, which holds the array. */
void ask_to_pass_on(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	answer_fn *done, void *data);
/* In a command: the same, and the answer becomes the command's. Returns 0. */
int ask_for_command(struct mk_inst *i, struct mk_cmd *c, const struct mk_jid *about, const char *name,
	struct mk_str bytes);
/* At the home. Takes answer. */
void reply(struct mk_cluster_question **q, struct mk_json *answer);
/* At the home: replies with what fn makes of a question in JSON, in a job. */
typedef struct mk_json *reader_fn(struct mk_inst *i, struct mk_store *st, const struct mk_jid *about,
	const struct mk_json *question);
void reply_from_job(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_cluster_question *q,
	reader_fn *fn);
/* At the home: the stanza of a question, or NULL after a reply. */
struct mk_stanza *stanza_of_question(struct mk_inst *i, const struct mk_cluster_msg *m,
	struct mk_cluster_question **q);

/* ---- compose.c: each returns 0, or fails the command ----------------------------------------- */

/* Whether XML can carry all text arguments. */
int check_characters(struct mk_cmd *c);

/* These add the children that the arguments ask for. */
typedef int compose_fn(struct mk_cmd *c, struct mk_stanza *s);
compose_fn compose_message, compose_edit, compose_deletion, compose_reactions, compose_marker;
compose_fn compose_settings, compose_positions, compose_blocklist, compose_block, compose_unblock,
	compose_push, compose_report;

/* ---- history.c ------------------------------------------------------------------------------- */

struct history_query {
	const struct mk_jid *user, *with; /* with NULL, for history_search: all her direct chats */
	bool is_group, is_forward;
	int64_t after, before; /* ids, exclusive; 0: no bound */
	int64_t limit;         /* of rows */
	int64_t messages;      /* a limit of the rows of that kind, or 0 */
	int64_t depth;         /* entries to look at */
	const char *own;       /* only the user's own entry with this client_id, or its refusal; or NULL */
	const char *id;        /* only the entry with this id in a group, or this cursor; or NULL */
	const struct mk_jid *author; /* for `own`, in place of the user; only for history_search */
};
/* Writes the question ASK_HISTORY, and returns the owner of the archive. */
const struct mk_jid *history_question(struct mk_arena *a, const struct history_query *h, struct mk_str *out);
reader_fn history_read;
/* The form of an entry of the user's own archive, or NULL. */
struct mk_archive_entry;
struct mk_json *history_form(const struct mk_jid *user, const struct mk_archive_entry *e);
/* In a job at the home of the archive's owner: the answer to that question. */
struct mk_json *history_search(struct mk_inst *i, struct mk_store *st, const struct history_query *h);

/* In a job: 1 if she is in the group, -MK_ENOENT if not, or an error of storage. */
int history_may_read(struct mk_store *st, const struct mk_jid *group, const struct mk_jid *user);
/* How many entries of unknown size may be read at a time: up to 50. */
uint32_t history_batch_size(void);

/* ---- repeats.c: the sends of the last minutes; any thread ------------------------------------ */

struct repeats *repeats_new(void);
void repeats_free(struct repeats **r);
/* In the turn's arena. */
const char *repeats_key(const struct mk_jid *user, const struct mk_jid *with, const char *client_id);

enum novelty { IS_NEW, MAY_BE_ARCHIVED, IS_REPEAT };
/* With IS_REPEAT it takes *q, and gives it the answer of the first send. Otherwise call repeats_end later. */
enum novelty repeats_begin(struct repeats *r, const char *key, int64_t window_ms, void *data,
	struct mk_cluster_question **q);
/* A send that fails now may have arrived, which only the archive can tell. */
void repeats_doubt(struct repeats *r);
/* The recipient's side has refused this send, so the next one with its key is no repeat. */
void repeats_refuse(struct repeats *r, const char *key);
/* The data of the send with this key while it is under way, or NULL. */
void *repeats_find(struct repeats *r, const char *key);
/* The answer is copied. A send that has failed is forgotten. */
void repeats_end(struct repeats *r, const char *key, struct mk_str answer, bool is_sent);

/* ---- recipients.c: whose messages to whom have lately passed; any thread --------------------- */

/* Take it before the message is sent, so that a removal in the meantime makes it outdated. */
struct pair {
	uint64_t place, tag;
};
struct pair recipients_pair(const struct mk_jid *user, const struct mk_jid *with);
bool recipients_has_passed(struct pair p);
void recipients_note(struct pair p, bool has_passed);
/* An account was removed. This forgets all pairs. */
void recipients_forget(struct mk_inst *i, const struct mk_jid *account);

/* ---- refusals.c: refused messages, until the archive shows them ------------------------------ */

struct refusals *refusals_new(void);
void refusals_free(struct refusals **r);
/* For on_deliver: a message of the type error, with an id and a sender. */
void note_refusal(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* At the user's home. Calls `then` when her errors so far are noted, which is usually at once. */
void after_refusals(struct mk_inst *i, const struct mk_jid *user, void (*then)(struct mk_inst *i, void *data),
	void *data);

/* ---- the others ------------------------------------------------------------------------------ */

reader_fn list_read, search_read;
int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st);
mk_cluster_fn on_send, on_typing, on_barrier, on_passed, on_request;
enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev);
extern const struct mk_command *const chat_commands[];

#endif
