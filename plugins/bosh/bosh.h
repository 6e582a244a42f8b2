/*
 * bosh/bosh.h - declarations shared by the plugin's files
 */
#ifndef BOSH_BOSH_H
#define BOSH_BOSH_H

#include <meerkat/plugin.h>
#include <meerkat/svc/http.h>

#define NS_BOSH "http://jabber.org/protocol/httpbind"

struct settings {
	const char *path, *see_other_uri;
	struct mk_conf_list origins, host_types;
	int64_t max_wait, inactivity, max_pause, polling, max_body;
	bool always_ack;
};

/* ---- sid.c ---- */

#define SID_SIZE 41                    /* with the NUL                          */
void sid_make(char sid_out[SID_SIZE]);
/* The other node that made this sid, or MK_CLUSTER_NONE if no reachable one did. */
int sid_node(const char *sid);

enum metric { M_OPEN, M_ACCEPTED, M_FAILED };

/* ---- body.c: <body/> --------------------------------------------------------------- */

/* A request's parsed <body/>. Absent attributes are NULL or -1. */
struct body {
	int64_t rid, wait, hold, pause, ack;
	const char *sid, *to, *from, *lang, *content, *ver, *key, *newkey;
	bool terminates, restarts;
	struct mk_str payload;         /* its content; points into the text     */
};
/* Parses text, which must live as long as the arena a. -MK_EXML: it is not a <body/>, or has no valid
 * rid. */
int body_read(struct mk_arena *a, struct mk_str text, struct body *out);
/* The size of the first element of text, which the server has written, or text.n if it is incomplete. */
size_t body_element_size(struct mk_str text);

/* ---- answer.c: answers, on the worker of their request -------------------------------- */

/* A request that waits for its answer; in its arena. */
struct request {
	struct request *next;
	const struct mk_http *http;
	struct mk_http_req *req;
	unsigned worker;               /* of its connection                     */
	struct body body;
	mk_usec came;
	bool opens;                    /* the stream is to begin (anew)         */
	struct answer *answer;         /* on its way                            */
};
/* An HTTP response, which can be sent more than once. Any thread. */
struct answer;
/* type: of its content. The text is head, payload and tail. */
struct answer *answer_new(int status, const char *type, struct mk_str head, struct mk_str payload,
	struct mk_str tail);
struct answer *answer_ref(struct answer *a);
void answer_unref(struct answer **a);
struct mk_str answer_text(const struct answer *a);
/* Schedules a as the response to r. Takes both. */
void answer_give(struct mk_inst *i, struct request *r, struct answer *a);
/* Sends r->answer without delay. The connection's next request may be handled before this returns. */
void answer_at_once(struct mk_inst *i, struct request *r);

/* mk_http_route.node_gone */
void answer_node_gone(const struct mk_http *h, struct mk_http_req *r);

/* ---- session.c, table.c: sessions ------------------------------------------------------ */

/* r is taken. On the worker of r. */
void session_begin(struct mk_inst *i, struct request *r);
void session_continue(struct mk_inst *i, struct request *r);
/* The client of this request is gone, unless it was answered meanwhile. Any worker. */
void session_hang_up(const char *sid, int64_t rid);
/* r is refused; it belongs to no session. is_legacy: its client knows statuses of HTTP only. */
void session_refuse(struct mk_inst *i, struct request *r, const char *condition, bool is_legacy);
/* When the plugin stops: ends this worker's sessions that still wait to tell their clients the reason. */
void sessions_end_here(struct mk_inst *i);
/* Afterwards: frees what is left. */
void sessions_free(void);
void sessions_init(void);
/* pack.c */
extern const struct mk_stream_links session_links;

#endif
