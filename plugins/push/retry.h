/*
 * push/retry.h - notifications that are published again after a temporary error
 *
 * A device has at most one waiting notification about messages, and one about a call. They are in memory,
 * and survive an upgrade. All functions but retry_load and retry_start run at the account's home.
 */
#ifndef PUSH_RETRY_H
#define PUSH_RETRY_H

#include <meerkat/map.h>

#include "payload.h"

struct retry {
	struct mk_jid *user;           /* bare; ref                             */
	char *service, *node, *client; /* as in struct device                   */
	char *xml;                     /* the <notification/>                   */
	enum call_step step;
	uint32_t count;                /* retries so far                        */
	/* retry.c's */
	struct mk_map_node in_queue;
	struct mk_inst *inst;
	struct mk_timer *timer;
	bool is_unpacked;              /* so this worker may not be the home    */
};

int retry_load(struct mk_module *m);
int retry_start(struct mk_inst *i);
int retry_worker_start(struct mk_inst *i);
void retry_worker_stop(struct mk_inst *i);

struct retry *retry_new(const struct device *d, const struct mk_jid *user, const struct mk_elem *notification,
	enum call_step step);
/* Clears *r, which may be NULL. */
void retry_free(struct retry **r);
/* Publishes it again after a delay of at least min_ms: true. Or gives it up and logs that. Takes *r. */
bool retry_later(struct mk_inst *i, struct retry **r, int64_t min_ms);
bool retry_is_waiting(const struct mk_jid *user, const char *service, const char *node);
/* Drops the device's waiting notification about a call, or about messages. Returns whether that was the
 * proposal of a call, so that the device has not rung. */
bool retry_cancel(const struct mk_jid *user, const char *service, const char *node, bool is_call);

#endif
