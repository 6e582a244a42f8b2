/*
 * http/http.h - the parts of the plugin among themselves
 */
#ifndef HTTP_HTTP_H
#define HTTP_HTTP_H

#include <meerkat/buf.h>
#include <meerkat/carry.h>
#include <meerkat/list.h>
#include <meerkat/region.h>
#include <meerkat/svc/http.h>
#include "parse.h"

/* Of a listener. */
struct settings {
	struct mk_conf_list routes, trusted, trusted_proxies, proxy_headers, cors_origins, allowed_categories;
	const char *admin_user, *admin_password, *admin_code, *public_url, *server_header;
	int64_t header_timeout, body_timeout, idle_timeout;
};

enum metric { M_REQUESTS, M_BAD, M_FORWARDED, M_FORWARD_FAILED };

/* ---- request.c: a request, from its head to its answer -------------------------------- */

struct conn;
struct mk_http_req {
	struct mk_arena *arena;        /* it lives in it                        */
	struct conn *conn;             /* NULL: gone                            */
	struct mk_inst *giver;         /* of the route                          */
	struct http_watch *watch;      /* handler.c, or NULL                    */
	const struct mk_http_route *route;
	const char *categories;        /* the allowed ones, as " a b "; NULL: all */
	char *copy;                    /* of what came, in arena; wiped         */
	size_t copy_n;
	char *path, *query, *host, *authority;
	size_t route_n;                /* bytes of path that name the route     */
	uint32_t method;
	struct mk_str body;
	bool is_head, in_job, closes;
	/* where it comes from: proxy.c */
	const char *proxy;             /* the link's own address, while it has the visitor's */
	uint16_t proxy_port;
	bool is_trusted;               /* the client is known to be in `trusted` */
	bool has_trusted_peer;         /* the other end of the connection is    */
	/* who asks: who.c */
	enum mk_auth_answer known;     /* 0: nobody has looked                  */
	bool is_bearer, is_session, is_known, is_admin;
	const char *admin_digest;      /* of the listener's credentials, if name is its administrator */
	const char *logon_domain;      /* whose directory is to be asked about name; or NULL */
	const char *suspension;        /* its reason, if another region refuses the right secret for it */
	bool has_ended_session;
	bool is_login_token;           /* secret is one that yields no other credential */
	bool is_bearer_login;          /* that came as Bearer, but counts as a password */
	bool is_limited;               /* its session is                        */
	bool is_recent;                /* its session still counts as the password itself */
	bool lacks_code;               /* the password was right                */
	bool lacks_account;            /* no source knows the user              */
	bool is_no_guess;              /* mk_login_was_no_guess                 */
	bool is_domains;               /* the password was that of account's domain */
	bool waits;                    /* for who.c or admit.c: its handler does not know of it */
	unsigned region;               /* another one that has checked the login, or 0 */
	const char *name;              /* the user name of Basic, or NULL       */
	struct mk_str secret;          /* a password or token; wiped            */
	struct mk_jid *account;
	struct mk_cmd_asker asker;
	uint32_t changes;              /* http_rights_changes, when it came     */
	struct http_login *login;      /* of an event stream: recheck.c         */
	struct http_relay *relay;      /* it goes to another node, or came from one: relay.c */
	struct http_admission *admission;      /* it counts there as in progress: admit.c */
	struct mk_list waiting;        /* until then                            */
	uint64_t payer;                /* for its handler's rows, or 0: admit.c */
	/* a stream's */
	void *own;
	bool is_open;                  /* its body has not come to its end      */
	bool holds;
	bool has_begun;                /* head of the answer is out             */
	bool has_cors;                 /* the route has answered a preflight request itself */
	int64_t left;                  /* of the answer's body; -1: in chunks; -2: until
	                                * the connection ends                   */
	size_t sent_n;
	/* the answer */
	int status;
	struct mk_buf out, content;    /* fields, then body: grow by themselves */
	struct http_head head;         /* into copy. Last, as it ends with its last field */
};
extern const struct mk_http http_functions;

/* From a complete head, which is copied. *status_out: what to answer if it is
 * refused already (NULL then). */
struct mk_http_req *http_req_new(struct conn *c, const char *head, size_t n, int *status_out);
void http_req_free(struct mk_http_req **r);
/* The whole answer, which lives as long as r. It overwrites the bytes of r->content. */
struct mk_str http_req_render(struct mk_http_req *r);
/* Its head, in r->arena, for a body of length bytes (-1: in chunks, -2: until the connection ends). */
struct mk_str http_req_render_head(struct mk_http_req *r, int64_t length);
/* The request's head for another node or region, in r->arena, with more fields at its end. Wipe it. */
struct mk_str http_req_head_to_pass_on(const struct mk_http_req *r, const char *more);
/* Any settings-dependent fields: Server and CORS. */
void http_listener_fields(struct mk_http_req *r, const struct settings *s);
/* An answer that is only a status, with its words as text. */
void http_req_plain(struct mk_http_req *r, int status);
const char *http_reason(int status);
uint32_t http_method(struct mk_str name);
void http_date(char out[32], int64_t wall_ms);

/* ---- conn.c: a connection -------------------------------------------------------------- */

void http_accepted(struct mk_inst *i, struct mk_link *l);
void http_answer(struct mk_http_req *r);
void http_begin(struct mk_http_req *r, int64_t length);
bool http_send(struct mk_http_req *r, struct mk_str piece);
/* The same without asking recheck.c. */
bool http_send_now(struct mk_http_req *r, struct mk_str piece);
/* Ends an answer that has begun, and its connection. The handler's lost() runs. */
void http_cut(struct mk_http_req *r);
/* The same without completing the answer. */
void http_disconnect(struct mk_http_req *r);
/* handler.c: calls the route's fn; r is about to be freed. */
void http_handler_call(struct mk_http_req *r);
void http_handler_end(struct mk_http_req *r);
/* Closes the connection without an answer, and frees r. */
void http_abort(struct mk_http_req *r);
void http_hold(struct mk_http_req *r, bool holds);
void http_next_on(struct mk_http_req *r, unsigned worker);
struct mk_link *http_upgrade(struct mk_http_req *r, const char *protocol, struct mk_str *rest_out);
struct mk_link *http_conn_link(const struct conn *c);
struct mk_inst *http_conn_inst(const struct conn *c);

/* r has waited for http_ask_storage or http_admit, and may go on. Its connection may be gone. */
void http_known(struct mk_http_req *r);

/* ---- proxy.c: requests that come through a reverse proxy ------------------------------------ */

/* Once for each request, before it is routed: finds its client. 0, or the status to refuse it with. */
int http_proxy_enter(const struct settings *s, struct mk_http_req *r);
/* When it has been answered, and its connection is still there. */
void http_proxy_leave(struct mk_http_req *r);
/* Whether anything shows that the request came through a proxy, trusted or not. */
bool http_is_proxied(const struct settings *s, const struct mk_http_req *r);
/* mk_transport.proxies */
const struct mk_conf_list *http_proxies(const void *conf);

/* ---- who.c: who asks ------------------------------------------------------------------------- */

/* 0, a status (fields that belong to it are set), or HTTP_WAITS: http_ask_storage has to look. */
int http_authorize(struct mk_inst *i, const struct settings *s, struct mk_http_req *r);
#define HTTP_WAITS (-1)
void http_ask_storage(struct mk_inst *i, struct mk_http_req *r);
void http_forget_who(struct mk_http_req *r);
/* Drops its references. */
void http_asker_fini(struct mk_cmd_asker *asker);

/* One check of a password or a token, in a job. */
struct http_who {
	struct mk_arena *arena;        /* for the texts of the result           */
	const struct mk_jid *account;  /* NULL: secret is a token               */
	struct mk_str secret;
	const char *code;              /* the second factor, or NULL            */
	bool needs_code;               /* if the account, or the domain, has one */
	bool is_limited;               /* secret is a limited session's         */
	bool is_user;                  /* it can't be the password of a domain  */
	/* the result; as in struct mk_http_req */
	enum mk_auth_answer known;
	bool is_domains, lacks_code, lacks_account, is_no_guess, is_login_token;
	const char *grant;             /* for the field Meerkat-Grant, or NULL  */
	int64_t login;                 /* the id of a limited session, for Meerkat-Login; or 0 */
	const char *suspension;        /* from another region                   */
	struct mk_cmd_asker asker;     /* of a token; for http_asker_fini       */
};
void http_check_here(struct mk_inst *i, struct mk_store *st, struct http_who *w);
/* Checks the second factor of an administrator other than the listener's. In a job. */
enum mk_auth_answer http_check_code(struct mk_inst *i, struct http_who *w, struct mk_store *st);

/* ---- session.c: sessions of web pages -------------------------------------------------------- */

extern const struct mk_table *const http_tables[];
int http_session_start(struct mk_inst *i);
int http_session_open(struct mk_http_req *r, struct mk_store *st, const char **secret_out);
int http_session_open_for(struct mk_http_req *r, struct mk_store *st, const struct mk_jid *account,
	bool is_limited, const char **secret_out);
int http_session_close(struct mk_http_req *r, struct mk_store *st);
/* MK_AUTH_YES, _NO or _LATER. Sets *is_domains_out if a domain's password has opened it, and
 * r->is_recent. */
enum mk_auth_answer http_session_check(struct mk_inst *i, struct mk_store *st, struct mk_http_req *r,
	bool *is_domains_out);
/* The same answers: whether the account can log in, and has these rights. */
enum mk_auth_answer http_session_check_account(struct mk_store *st, const struct mk_jid *account,
	int64_t rights);
/* What storage has in place of a secret. */
struct mk_value http_session_id(struct mk_arena *a, const char *name, const char *admin,
	struct mk_str secret);
bool http_session_is_limited(struct mk_str secret);

/* ---- limited.c: the sessions that the web chat can read. Errors are -MK_EAGAIN. ---------------- */

extern const struct mk_table http_limited_table;
extern const struct mk_command *const http_limited_commands[];
int http_limited_open(struct mk_store *st, const struct mk_jid *account, struct mk_str secret,
	int64_t generation, const char *agent);
int http_limited_close(struct mk_store *st, const struct mk_jid *account, struct mk_str secret);
enum mk_auth_answer http_limited_check(struct mk_store *st, const struct mk_jid *account,
	struct mk_str secret, int64_t *id_out);
/* The reason, in a, which may be empty; NULL if the account is not suspended. */
const char *http_suspension(struct mk_arena *a, const struct mk_jid *account);
int http_limited_start(struct mk_inst *i);
int http_limited_password(struct mk_http_req *r, struct mk_store *st, bool is_renewed,
	const char **password_out);
int http_limited_revoke(struct mk_store *st, const struct mk_jid *account);
void http_limited_expire(struct mk_store *st);

/* ---- regions.c: passwords and tokens of other regions ---------------------------------------- */

int  http_regions_start(struct mk_inst *i);
/* These wait for other regions: in a mk_region_job. */
void http_check_in(struct mk_inst *i, struct mk_store *st, unsigned region, struct http_who *w);
/* Checks a token in each. Returns the one that knows it, or 0. */
unsigned http_find_token(struct mk_inst *i, struct mk_store *st, struct http_who *w);

/* ---- admit.c: which requests are served now -------------------------------------------------- */

/* False: r has to wait, until http_known. */
bool http_admit(struct mk_inst *i, struct mk_http_req *r);
/* r is no longer in progress, if it was. */
void http_release(struct mk_http_req *r);
/* Whether storage's queue has room for r, or for a piece of its body. Not in jobs. */
bool http_has_room(struct mk_http_req *r, size_t bytes);
/* Runs fn, which may free r, and charges its work as http_has_room has decided. */
void http_charged(struct mk_http_req *r, void (*fn)(struct mk_http_req *r, void *arg), void *arg);

/* ---- recheck.c: an event stream ends with its login ------------------------------------------ */

int  http_recheck_start(struct mk_inst *i);
/* How many changes of rights this worker has heard of. */
uint32_t http_rights_changes(void);
/* When an answer begins: sets r->login if it is an event stream for somebody who has logged in. */
void http_recheck_begin(struct mk_inst *i, struct mk_http_req *r);
void http_recheck_end(struct mk_http_req *r);
/* http_send for a request with r->login. */
bool http_recheck_send(struct mk_http_req *r, struct mk_str piece);
/* True: pieces are held back, and http_answer will be called again after the check. */
bool http_recheck_delays_answer(struct mk_http_req *r);

/* ---- relay.c: requests that another node serves -------------------------------------------- */

int  http_relay_start(struct mk_inst *i);
int  http_forward(struct mk_http_req *r, int node, int64_t limit_ms);
bool http_is_encrypted(const struct mk_http_req *r);
void http_authenticated(struct mk_http_req *r);
/* Whether r came from another node. Then http_relay_answer sends its answer back. */
bool http_is_relayed_here(const struct mk_http_req *r);
void http_relay_answer(struct mk_http_req *r);
/* The client of a request that went to another node is gone. */
void http_relay_hang_up(const struct mk_http_req *r);

/* ---- ready.c: the route /ready ------------------------------------------------------------- */

void http_on_health(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
void http_on_ready(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
int  http_ready_start(struct mk_inst *i);

/* ---- home.c: the home page ----------------------------------------------------------------- */

bool http_is_home(struct mk_inst *i, const char *host, const char *path);
void http_on_home(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
struct mk_jid *http_domain(const struct mk_http_req *r);

/* ---- redirect.c: from port 80 to HTTPS ----------------------------------------------------- */

/* For a page, or a path without a route. True: Location is set. */
bool http_redirect(struct mk_inst *i, const struct settings *s, struct mk_http_req *r);
int http_offer_url(struct mk_inst *i);

/* ---- routes.c: whose request it is; our own routes ---------------------------------------- */

extern const struct mk_http_routes http_own_routes;
bool http_serves(const struct settings *s, const char *route_name);
const struct mk_http_page_link *http_pages(struct mk_http_req *r);
/* Finds the route, checks method and authentication. 0, or the status to answer
 * with (fields that belong to it are set), or HTTP_WAITS. */
int http_route(struct mk_inst *i, const struct settings *s, struct mk_http_req *r);
/* What r's listener has admitted, for http_route in another region: the route's name, and r->categories. */
const char *http_route_note(const struct mk_http_req *r);
bool http_allows(const struct mk_http_req *r, const char *category);
/* The path as far as it names a route. The rest may be a secret, as in an invitation. In r's arena. */
const char *http_path_for_log(const struct mk_http_req *r);
/* Only finds the route, for a request that another node's listener has admitted. */
bool http_route_relayed(struct mk_inst *i, struct mk_http_req *r);

#endif
