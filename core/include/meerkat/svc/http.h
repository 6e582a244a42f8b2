/*
 * meerkat/svc/http.h - "svc:http/1": answering HTTP requests, for other plugins
 *
 * A plugin that wants requests has "http" among its needs and offers a table of
 * routes: mk_service_offer(i, "http-routes", 1, &routes). Global plugins' routes
 * are there for every Host; those of a plugin per host type for the domains of
 * that type (but see MK_HTTP_DOMAIN_IN_PATH). They are withdrawn with the instance.
 * The http plugin has checked everything that RFC 9112 demands before it calls.
 */
#ifndef MK_SVC_HTTP_H
#define MK_SVC_HTTP_H

#include <meerkat/plugin.h>
#include <meerkat/transport.h>
#include <string.h>

MK_BEGIN_DECLS

struct mk_http_req;            /* a request, and the answer to it          */

enum mk_http_method {
	MK_HTTP_GET = 1, MK_HTTP_HEAD = 2, MK_HTTP_POST = 4, MK_HTTP_PUT = 8,
	MK_HTTP_DELETE = 16, MK_HTTP_OPTIONS = 32, MK_HTTP_PATCH = 64,
};
enum mk_http_auth {
	MK_HTTP_OPEN = 0,              /* anybody                               */
	MK_HTTP_ADMIN,                 /* Basic: the listener's admin_user      */
	MK_HTTP_NEAR,                  /* addresses in the listener's trusted,
	                                * and admin_user from elsewhere         */
	/* Whoever has logged in; asker() tells who. For ADMIN and NEAR, too, a token of an
	 * administrator of the whole server is as good as his password. */
	MK_HTTP_TOKEN,                 /* admin_user, or a token (svc/logins.h) */
	MK_HTTP_ACCOUNT,               /* or an account, with its password      */
};
enum mk_http_route_flag {
	MK_HTTP_ALL_ORIGINS = 1,       /* CORS: scripts of any site may read it */
	MK_HTTP_PROBLEMS = 2,          /* the http plugin says why it refuses a request as
	                                * RFC 9457 has it, not in plain text    */
	MK_HTTP_GUESTS = 4,            /* lets in who shows neither password nor token, too;
	                                * asker() is NULL then                  */
	MK_HTTP_DOMAIN_IN_PATH = 8,    /* in /WORD/DOMAIN/..., DOMAIN instead of Host
	                                * chooses the host type whose route it is */
	MK_HTTP_WHOLE_BODY = 16,       /* only the answer of a route with a stream is in pieces.
	                                * fn is called when body() is complete  */
	MK_HTTP_FORWARDS = 32,         /* fn may call forward(), and serves requests that other
	                                * nodes have forwarded. Needs MK_HTTP_OPEN and no stream */
	MK_HTTP_AT_HOME = 64,          /* an account's requests are served in its home region */
	MK_HTTP_USERS_AT_HOME = 128,   /* the same, but not those of administrators */
	MK_HTTP_ANY_HOST = 256,        /* also gets a GET or HEAD whose Host has no route for the
	                                * path. The host type is that of a domain above Host, or else
	                                * the first with such a route among the first 100 domains */
	MK_HTTP_YIELDS = 512,          /* another route with the same path goes first */
	MK_HTTP_SESSIONS = 4096,       /* a session (session_open) counts as its password. Not for
	                                * event streams                         */
	MK_HTTP_CATCH_ALL = 8192,      /* most paths below it don't exist. With the workaround
	                                * http.unknown-paths, other methods get 404 there, not 405 */
	MK_HTTP_SHORT_NAMES = 16384,   /* a user name without '@', other than admin_user, is an
	                                * account of domain()                   */
	/* Lets in a limited session (session_open_for). Not for event streams. */
	MK_HTTP_LIMITED_SESSIONS = 32768,
	/* Only accounts log in, as to XMPP: without a second factor, an administrator's rights
	 * or a token. Where a password would be refused for want of TLS, guests get 403 too. */
	MK_HTTP_AS_USER = 65536,
	/* While storage is too far behind, requests get 503 (meerkat/admission.h). Not so with this flag,
	 * for a route that passes messages on only through a stream, a command or send.h, or takes none. */
	MK_HTTP_ALWAYS_ADMITTED = 131072,
};

/* A page for people, to which the home page links. All of it is static, and plain text. */
struct mk_http_page_text { const char *language, *title, *summary; };
struct mk_http_page {
	uint32_t size;
	uint32_t order;                /* lowest first: chat 10, account 50, console 90 */
	bool is_for_admins;
	/* Ends with { 0 }. language is a tag such as "en"; the first entry is the default. */
	const struct mk_http_page_text *texts;
};
struct mk_http_page_link {
	struct mk_http_page_link *next;
	const char *path;
	const struct mk_http_page *page;
};

/*
 * What a handler does with a request: on its connection's worker, or, in
 * stored_fn, in the job. Strings live as long as r and are NUL-terminated.
 */
struct mk_http {
	uint32_t size;
	/* ---- the request ---- */
	uint32_t (*method)(const struct mk_http_req *r);
	/* Percent-decoded, without '.' and '..'. */
	const char *(*path)(const struct mk_http_req *r);
	/* As it came, behind the '?'; "" = none. */
	const char *(*query)(const struct mk_http_req *r);
	/* NULL if there is none; several are joined by ", " (RFC 9110 5.3). name: any
	 * case. HTTP/1.0 has no Upgrade. */
	const char *(*header)(const struct mk_http_req *r, const char *name);
	/* How often a header was given. */
	unsigned (*header_count)(const struct mk_http_req *r, const char *name);
	struct mk_str (*body)(const struct mk_http_req *r);
	/* Host in lower case, without port, and with it. */
	const char *(*host)(const struct mk_http_req *r);
	const char *(*authority)(const struct mk_http_req *r);
	struct mk_arena *(*arena)(struct mk_http_req *r);
	/* NULL in a job, and when the connection is gone. Behind a trusted proxy, the link has the
	 * visitor's address until r is answered. */
	struct mk_link *(*link)(const struct mk_http_req *r);
	/* ---- the answer: 200 and no body, if nothing is said ---- */
	void (*status)(struct mk_http_req *r, int status);
	/* Content-Length, Date, Connection are not for the handler. Values with
	 * control characters are refused: -MK_EINVAL. */
	int (*set)(struct mk_http_req *r, const char *name, const char *value);
	/* Adds to the body; copies. */
	void (*write)(struct mk_http_req *r, struct mk_str data);
	/* Sends it and frees r: once, on the request's worker; from fn or later.
	 * Not from stored_fn, whose answer is sent when it returns. */
	void (*answer)(struct mk_http_req *r);
	/* Instead: 101, and the connection is the caller's, who gives it to itself
	 * (mk_link_give) at once. *rest_out: what came in behind the request, for the
	 * rest of this turn. r is gone. Only if link() is not NULL. */
	struct mk_link *(*upgrade)(struct mk_http_req *r, const char *protocol,
		struct mk_str *rest_out);
	/* ---- for routes with a struct mk_http_stream, but own(); not in jobs ---- */
	/* The handler's own pointer; NULL at first. */
	void **(*own)(struct mk_http_req *r);
	/* Status and fields go out; the body follows in pieces, length bytes in all, or -1: nobody
	 * knows. answer() ends it, and, if less was sent, the connection. */
	void (*begin)(struct mk_http_req *r, int64_t length);
	/* A piece. true: the connection took it, the next can follow; false: wait for sent() or
	 * lost(), as more than limits.output that waits ends the connection. */
	bool (*send)(struct mk_http_req *r, struct mk_str piece);
	/* No further pieces of the request's body come until it is called with false. */
	void (*hold)(struct mk_http_req *r, bool holds);
	/* ---- for all routes ---- */
	/* Who has logged in, for mk_command_ask; NULL: nobody had to. As long as r. */
	const struct mk_cmd_asker *(*asker)(const struct mk_http_req *r);
	/* The account that has, whatever it administers, or whose token it was; NULL: somebody without
	 * one. */
	const struct mk_jid *(*account)(const struct mk_http_req *r);
	/* What the query has for a name, decoded (application/x-www-form-urlencoded); NULL: nothing, or no
	 * UTF-8. */
	const char *(*param)(struct mk_http_req *r, const char *name);
	/* The client's next requests are best served on this worker: its connection goes there when r is
	 * answered. A connection moves a few times at most, as it may be a proxy's. Not in jobs. */
	void (*next_on)(struct mk_http_req *r, unsigned worker);
	/* ---- not in jobs ---- */
	/*
	 * Instead of answer(), for a route with MK_HTTP_FORWARDS whose state is on another node
	 * (meerkat/cluster.h): the same route serves r there, and the client gets that response. There link()
	 * is NULL, and the route's lost() runs if the client or this node goes.
	 *
	 * If the node is lost or lacks the route, the route's node_gone writes the response. If the node is
	 * upgraded or overloaded, or does not respond within limit_ms, the client's connection is closed.
	 * In all these cases the request may have been served.
	 *
	 * 0: r is taken. Otherwise the caller still has to answer. -MK_EINVAL: the route does not allow
	 * it, or r was forwarded already; -MK_ELIMIT: r is larger than MK_CLUSTER_BYTES; -MK_ECLOSED: the
	 * client is gone.
	 */
	int (*forward)(struct mk_http_req *r, int node, int64_t limit_ms);
	/* mk_link_is_encrypted and mk_link_authenticated for the client's connection, on any node. */
	bool (*is_encrypted)(const struct mk_http_req *r);
	void (*authenticated)(struct mk_http_req *r);
	/* ---- in stored_fn ---- */
	/*
	 * Opens a session for the user whose password r has. For 12 hours, or until his password or rights
	 * end, "Authorization: Session base64(NAME:SECRET)" then stands for it. *secret_out lives as long as
	 * r. -MK_EPERM: r has no password; -MK_EAGAIN: storage is down, or the account is in another region.
	 */
	int (*session_open)(struct mk_http_req *r, struct mk_store *st, const char **secret_out);
	/* Ends the session that r has. -MK_EPERM: it has none; -MK_EAGAIN. */
	int (*session_close)(struct mk_http_req *r, struct mk_store *st);
	/* ---- in fn, too ---- */
	/* As param(), for a form in the request's body. */
	const char *(*form)(struct mk_http_req *r, const char *name);
	/* Whether allowed_categories of the listener that the client has reached admit one of
	 * MK_HTTP_CATEGORIES. Not for requests that another node has forwarded. */
	bool (*allows)(const struct mk_http_req *r, const char *category);
	/* ---- not in jobs ---- */
	/* The domain that the visitor means: Host, a domain above it, or the server's only domain. A
	 * reference, or NULL. */
	struct mk_jid *(*domain)(const struct mk_http_req *r);
	/* The pages that r's listener serves for its Host, in their order; as long as r. NULL: none. */
	const struct mk_http_page_link *(*pages)(struct mk_http_req *r);
	/* ---- in stored_fn ---- */
	/*
	 * session_open for an account that the caller has authenticated in another way. A limited session may
	 * do only what a chat client may (MK_CMD_FOR_LIMITED), and lasts 30 days. In its first five minutes,
	 * a full one may also do what needs the password itself. NAME is the account's bare address.
	 * -MK_EPERM: the account can't log in; -MK_EAGAIN, also if it is in another region.
	 */
	int (*session_open_for)(struct mk_http_req *r, struct mk_store *st, const struct mk_jid *account,
		bool is_limited, const char **secret_out);
	/*
	 * A password for XMPP that ends with the limited session of r. It stays the same, unless is_renewed.
	 * *password_out lasts until the job ends. -MK_EPERM: r has no such session; -MK_EAGAIN.
	 */
	int (*session_password)(struct mk_http_req *r, struct mk_store *st, bool is_renewed,
		const char **password_out);
};
/* This service of the http plugin is a struct mk_credentials_svc (credential.h) that lists those
 * passwords. They work only while a plugin passes it on as "credentials", so other sites pay nothing. */
#define MK_HTTP_CREDENTIALS "http-credentials"
#define MK_HTTP_CATEGORIES "account|blocklist|broadcast|cets|checkAuth|domain|externalServices|gdpr|" \
	"httpUpload|inbox|last|metric|mnesia|muc|muc_light|offline|pep|private|roster|server|session|" \
	"stanza|stat|token|vcard"

/*
 * Bodies that come and go in pieces, so that they can be of any length. fn is called
 * when the head of the request has come, the functions here follow, all on the connection's
 * worker. answer() may be called at any time, once; what has not come of the request's body by then
 * is not read, and the connection ends.
 */
struct mk_http_stream {
	uint32_t size;
	/* A piece of the request's body, borrowed; the last one has no bytes, and comes also if
	 * there is no body. May be NULL. */
	void (*data)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
		struct mk_str piece);
	/* The connection took all that was sent, after send() said false. May be NULL if nothing
	 * is sent in pieces. */
	void (*sent)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
	/* The client is gone. r stays, and is to be answered all the same, now or later. */
	void (*lost)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
};

struct mk_http_route {
	uint32_t methods;              /* enum mk_http_method; HEAD comes with
	                                * GET, OPTIONS by itself                */
	uint32_t flags;                /* enum mk_http_route_flag               */
	const char *name;              /* in a listener's `routes`: "metrics"   */
	const char *path;              /* "/metrics"; with a slash at its end:
	                                * all that begins so. "/a"
	                                * also gets "/a/", and path() is "/a"   */
	int auth;                      /* enum mk_http_auth                     */
	uint32_t body_max;             /* bytes; larger ones are refused (413); of
	                                * a stream 0 = none is                  */
	/* One of the two. */
	void (*fn)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
	void (*stored_fn)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
		struct mk_store *st);
	/* For host-meta (XEP-0156), or NULL: the relation, and "wss" or "https". */
	const char *rel, *scheme;
	const struct mk_http_stream *stream;   /* with fn; NULL: the whole body is
	                                * there when fn is called               */
	/* With fn and without stream, for answers that may take long; may be NULL.
	 * The client is gone, or has closed its side; r is to be answered all the same. */
	void (*lost)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);
	/* Writes the body of an answer by which the http plugin refuses a request, with its
	 * Content-Type; NULL: as flags say. */
	void (*refused)(const struct mk_http *h, struct mk_http_req *r, int status);
	/* Sets status, fields and body after forward() has failed for good, but does not call
	 * answer(). It may run after the plugin has stopped. NULL: the status is 503. */
	void (*node_gone)(const struct mk_http *h, struct mk_http_req *r);
	/* For paths that change at run time; may be NULL. path has to be "/". It is asked, on a
	 * worker, about requests that no ordinary route has a path for. */
	bool (*matches)(struct mk_inst *i, const char *host, const char *path);
	/* If not NULL, the home page links to path. */
	const struct mk_http_page *page;
};
/* For a plugin's check(): whether a setting can be the path of a route. */
static inline bool mk_http_path_ok(const char *path)
{
	size_t n = strlen(path);

	return n > 1 && path[0] == '/' && path[n - 1] != '/' && strpbrk(path, "%?# \"<>\\") == NULL;
}
#define MK_HTTP_PATH_WANTED "expected /WORD, without a slash at its end and without any of " \
	"%?#\"<>\\ or a space"
struct mk_http_routes {
	uint32_t size, n, route_size;  /* sizeof *v                             */
	const struct mk_http_route *v;
};
#define MK_HTTP_ROUTES(v) { sizeof(struct mk_http_routes), sizeof(v) / sizeof(v)[0], \
	sizeof(struct mk_http_route), v }

/*
 * The service "http-ready", version 1, of the http plugin: a plugin tells /ready when it
 * cannot do its work. Call add at the end of start(), and remove at the beginning of stop().
 */
struct mk_http_ready_svc {
	uint32_t size;
	/* fault runs on a worker, for each request to /ready, and must not block. It returns NULL, or
	 * a static text for everybody to read: "uploads cannot be written to their folder". */
	void (*add)(struct mk_inst *i, const char *(*fault)(struct mk_inst *i));
	void (*remove)(struct mk_inst *i);
};

MK_END_DECLS
#endif
