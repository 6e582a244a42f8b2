/*
 * remote/audit_hosts.h - for `meerkatctl check`: tries each host of a backend that has a struct remote_conf
 */
#ifndef REMOTE_AUDIT_HOSTS_H
#define REMOTE_AUDIT_HOSTS_H

#include "audit.h"
#include "hosts.h"

/* Logs in at the one host of h and c. Returns NULL, or the reason of the failure, which may be in a. */
typedef const char *audit_try_fn(struct mk_backend_db *db, struct remote_hosts *h,
	const struct remote_conf *c, struct mk_arena *a);

static inline void audit_hosts(struct audit *a, struct mk_backend_db *db, const struct remote_conf *c,
	audit_try_fn *try_host)
{
	struct remote_conf one = *c;
	char host[sizeof(struct remote_address)];

	one.host = host;
	for (const char *list = a->host; audit_next_host(a, &list, host, sizeof host);) {
		int64_t timeout = mk_check_timeout_ms(a->check);
		struct remote_hosts *h = remote_hosts_new(NULL, &one);

		one.timeout = timeout < c->timeout ? timeout : c->timeout;
		const char *reason = try_host(db, h, &one, mk_check_arena(a->check));
		if (reason != NULL)
			audit_host_failed(a, host, reason);
		remote_hosts_free(&h);
	}
}

#endif
