/*
 * webpush/post.h - requests to push services (RFC 8030 5)
 *
 * Jobs only: a request waits for its answer.
 */
#ifndef WEBPUSH_POST_H
#define WEBPUSH_POST_H

#include "../lib/http-client/web.h"

struct post {
	const char *url, *authorization;
	struct mk_str body;
	int64_t ttl_s, timeout_ms;
	const char *ca_file;           /* NULL: the system's                    */
	bool is_private_ok;            /* addresses that are not public         */
};

/* The status of the answer, or -MK_EPERM: it has no public address; -MK_ETIMEOUT; -MK_EIO. why_out
 * tells the reason in words; it lives in a. */
int post_send(struct web *w, struct mk_arena *a, const struct post *p, const char **why_out);

/* "https://push.example:444" of an address there; NULL: it is none that begins with https://. */
const char *post_origin(struct mk_arena *a, const char *url);
/* Whether everybody on the Internet means the same host by it. */
bool post_is_public(const struct sockaddr *address);

#endif
