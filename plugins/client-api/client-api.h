/*
 * client-api.h - what the files of the plugin share
 *
 * client-api.c  the plugin: routes, and what is wrong with a request
 * ask.c         what an account sends and asks for, at its home
 * json.c        messages as JSON
 * messages.c    messages to and from people
 * rooms.c       rooms of MUC Light
 * contacts.c    the account's contacts
 * events.c      messages as events; the streams are in lib/sse/
 */
#ifndef CLIENT_API_H
#define CLIENT_API_H

#include "../lib/as-account/as-account.h"
#include "../lib/sse/sse.h"


#define NS_LIGHT "urn:xmpp:muclight:0"
#define PAGE      50                   /* default and maximum number of messages */

struct client_conf { const char *rooms; int64_t max_streams; };

/* A request of an account, until it is answered. In the request's arena. */
struct ask {
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct mk_arena *arena;
	unsigned worker;               /* of its connection                     */
	const struct mk_jid *me;       /* bare                                  */
	bool is_mongooseim;            /* client-api.answers is on for its host type */
	struct mk_json *body;          /* an object, or NULL                    */
	struct mk_jid *other;          /* a room, or a person; or NULL          */
	bool is_about_room;            /* the path names one                    */
	const char *name;              /* what follows in the path; or NULL     */
	/* ask.c */
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload);
	uint16_t error;
	const char *error_text;
	/* handlers' state between asynchronous steps */
	struct mk_json *out;
	uint32_t next;
	const char *id;
	int status;
};

/* ---- responses: each ends the request a ---- */
void say_nothing(struct ask *a, int status);
void say_text(struct ask *a, int status, const char *text);
void say_json_text(struct ask *a, int status, struct mk_str json);
/* Takes o. */
void say_json(struct ask *a, int status, struct mk_json *o);
/* {"id": "..."} */
void say_id(struct ask *a, int status, const char *id);
/* Answers with the HTTP status that matches a stanza error. */
void say_error(struct ask *a, uint16_t error);
/* Callbacks for `then`: they answer 204, or 200 with a->id. On an error they call say_error. */
void say_done(struct ask *a, uint16_t error, const struct mk_elem *payload);
void say_sent(struct ask *a, uint16_t error, const struct mk_elem *payload);

/* Runs a command in the server's name, to learn whether the thing a->other exists. key: its argument. */
void ask_exists(struct ask *a, const char *command, const char *key,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data));

/* A text of the body, or NULL. */
const char *body_text(const struct ask *a, const char *key);
/* An integer query parameter: dflt if it is absent, -1 if it is invalid. */
int64_t query_int(const struct ask *a, const char *key, int64_t dflt);

/* ---- ask.c ---- */

/* An IQ from the account. then gets its payload, or NULL, borrowed. */
void ask_iq(struct ask *a, const struct mk_jid *to, bool is_set, const struct mk_elem *payload,
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload));
/* Sends a message, or presence about a subscription, from the account. Takes *s. `then` runs when the
 * server has taken responsibility for it. */
void ask_send(struct ask *a, struct mk_stanza **s,
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload));
/* "36891c7f-cd3d-4e90-9295-5f450d66ae09" */
const char *new_id(struct mk_arena *a);

/* ---- json.c ---- */

/* Converts a message to MongooseIM's JSON; id is its archive id. NULL if it has no user-visible content. */
typedef struct mk_json *message_json_fn(const struct mk_elem *m, int64_t id, bool is_mongooseim);
message_json_fn message_json, room_message_json;

/* ---- messages.c ---- */

void messages_send(struct ask *a);
void messages_list(struct ask *a);
/* Answers a with the newest messages of an archive. make filters and converts them. */
void archive_list(struct ask *a, const struct mk_jid *owner, const struct mk_jid *with,
	message_json_fn *make);

/* ---- rooms.c, contacts.c, events.c ---- */

void rooms_list(struct ask *a);
void rooms_create(struct ask *a);
void room_show(struct ask *a);
void room_create(struct ask *a);
void room_config(struct ask *a);
void room_add(struct ask *a);
void room_remove(struct ask *a);
void room_say(struct ask *a);
void room_messages(struct ask *a);
void contacts_list(struct ask *a);
void contacts_add(struct ask *a);
void contacts_remove(struct ask *a);
void contact_change(struct ask *a);
void contact_remove(struct ask *a);

void events_open(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);

#endif
