/*
 * http-client/web.h - requests to web servers, by libcurl
 *
 * Jobs only: a request waits for its answer. No redirect is followed, no proxy is used, and a server has to
 * prove its name: what is sent goes nowhere but where the caller says. Connections stay open for the next
 * request.
 */
#ifndef HTTP_CLIENT_WEB_H
#define HTTP_CLIENT_WEB_H

#include <sys/socket.h>

#include <meerkat/plugin.h>

/* The load() of each plugin that asks web servers. */
int web_load(struct mk_module *m);

/* The connections of an instance. Any number of jobs at a time. */
struct web;
struct web *web_new(void);
/* Requests that are under way still end, and the last one frees it. NULL is fine. */
void web_free(struct web **w);

/* What the settings say of all requests. */
struct web_conf {
	const char *ca_file;           /* who may sign its certificate; NULL: the system's authorities */
	bool trusts_anybody;           /* its certificate is not looked at      */
	int64_t timeout;               /* ms for the whole request; 0: no limit */
	int64_t silence;               /* ms in which nothing moves; 0: no limit */
	const char *credentials;       /* "user:password" for HTTP Basic, or NULL */
	/* Signs requests (AWS Signature Version 4): "aws:amz:us-east-1:s3", or NULL. */
	const char *signature, *key, *secret;
	/* Whether to connect to an address that the name of the server has led to; NULL: to any. */
	bool (*may_reach)(const struct sockaddr *address);
};

struct web_file { int fd; int64_t bytes; };
struct web_call {
	const char *url;
	const char *method;            /* NULL: PUT with a file, POST with a body, else GET */
	const char *const *headers;    /* "Name: value", with NULL behind the last; or NULL */
	struct mk_str body;            /* p NULL: none                          */
	const char *type;              /* of body; NULL: none is named          */
	const struct web_file *file;   /* is sent from its beginning, or NULL   */
	const char *range;             /* the bytes that are wanted: "0-1023"; NULL: all */
	const char *addresses;         /* of the server: "192.0.2.1,[2001:db8::1]"; NULL: by its name */
	size_t answer_max;             /* bytes; 0: the body of the answer is passed over */
	char *room;                    /* for that many; NULL: it is in the arena, and ends with a NUL */
	/* the answer */
	long status;                   /* 0: none came                          */
	struct mk_str answer;
	const char *location;          /* where it sends us instead, or NULL    */
	const char *why;               /* there is no answer: the reason, in the arena */
};

/* 0: there is an answer, whatever it says. -MK_ETIMEOUT; -MK_EPERM: may_reach forbids it; -MK_EIO. */
int web_ask(struct web *w, const struct web_conf *c, struct mk_arena *a, struct web_call *call);

/* Several at a time, WEB_MANY at most. */
#define WEB_MANY 16
struct web_many {
	/* The next one; NULL: there is none, or it has to wait until another has ended. */
	struct web_call *(*next)(void *data);
	/* r: as web_ask returns it. */
	void (*ended)(void *data, struct web_call *call, int r);
	void *data;
};
/* Until none is under way and next() has none. */
void web_ask_many(struct web *w, const struct web_conf *c, struct mk_arena *a, const struct web_many *m);

#endif
