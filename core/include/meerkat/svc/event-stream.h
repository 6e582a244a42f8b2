/*
 * meerkat/svc/event-stream.h - an account's events as the answer to a command over HTTP
 */
#ifndef MK_SVC_EVENT_STREAM_H
#define MK_SVC_EVENT_STREAM_H

#include <meerkat/svc/http.h>

MK_BEGIN_DECLS

/* This command checks the rights, and answers with "user". Then http-api hands the request to the service
 * of that account's host type. */
#define MK_EVENT_STREAM_COMMAND "chat events"

/* Version 1. Both are called on the request's worker. */
#define MK_EVENT_STREAM "event-stream"
struct mk_event_stream_svc {
	uint32_t size;
	/*
	 * Takes r, and answers it before the plugin's worker_stop returns. It sets *h->own(r) to a struct
	 * that begins with a `const struct mk_http_stream *`, whose sent and lost are then called with the
	 * instance of http-api.
	 */
	void (*open)(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
		const struct mk_jid *account,
		void (*refuse)(const struct mk_http *h, struct mk_http_req *r, const char *code,
			const char *detail));
};

/* A comment that keeps an event stream alive. Unlike other pieces, it does not make the plugin http check the
 * login in storage, unless that is a token whose end nobody knows. */
#define MK_EVENT_STREAM_IDLE ": idle\n\n"

/* Version 1, offered by plugins that accept tokens, so that an event stream can end with its token. */
#define MK_TOKEN_ENDS "token-ends"
struct mk_token_ends_svc {
	uint32_t size;
	/* On a worker, for a secret that was just accepted: when it expires, in ms since 1970. INT64_MAX:
	 * never. 0: the plugin does not know. */
	int64_t (*end_ms)(struct mk_inst *i, struct mk_str secret);
};

MK_END_DECLS
#endif
