/*
 * remote/hosts.h - the hosts of a database, with failover and back-off
 *
 * Hosts are used in turn. One that fails is left out for 250 ms, then probed by one caller at a time; the
 * pause doubles up to 10 s. Any thread.
 *
 *	struct remote_attempt try = { 0 };
 *	while (remote_hosts_next(hosts, &try)) {
 *		if (dial(try.address->name, try.address->port) == 0) {
 *			remote_hosts_succeeded(hosts, &try);
 *			return 0;
 *		}
 *		remote_hosts_failed(hosts, &try, reason);
 *	}
 */
#ifndef REMOTE_HOSTS_H
#define REMOTE_HOSTS_H

#include "conf.h"

struct remote_hosts;

/* One caller's way through the hosts. Zero it before the first remote_hosts_next. */
struct remote_attempt {
	const struct remote_address *address;  /* lives as long as the hosts    */
	uint32_t index;                /* of that host, from 0 on               */
	uint64_t tried;                /* a bit for each host                   */
	mk_usec started;
};

/* c has passed remote_conf_check, and outlives the result. i is for the log; NULL: nothing is logged. */
struct remote_hosts *remote_hosts_new(struct mk_inst *i, const struct remote_conf *c);
/* Clears *h, which may be NULL. */
void remote_hosts_free(struct remote_hosts **h);
uint32_t remote_hosts_count(const struct remote_hosts *h);

/*
 * Chooses a host that this attempt has not tried; false if there is none. The first call always finds one:
 * if all hosts are left out, it is the one whose pause ends first. The core already spaces the calls to a
 * backend that is down.
 */
bool remote_hosts_next(struct remote_hosts *h, struct remote_attempt *try);
/* Report how the chosen host did. The log has one line when it goes down, and one when it is back. */
void remote_hosts_succeeded(struct remote_hosts *h, const struct remote_attempt *try);
void remote_hosts_failed(struct remote_hosts *h, const struct remote_attempt *try, const char *reason);
/* The time limit for connecting: shorter than the setting if there is another host to try. */
int64_t remote_hosts_connect_ms(const struct remote_hosts *h);

#endif
