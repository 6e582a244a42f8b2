/*
 * push/order.h - keeps notifications in the order of their messages, so that the last badge is the newest
 *
 * Work with the same key forms a queue. All functions run at the account's home.
 */
#ifndef PUSH_ORDER_H
#define PUSH_ORDER_H

#include <meerkat/list.h>
#include <meerkat/plugin.h>

/* A place in a queue. */
struct turn {
	struct mk_list link;
	struct turn_queue *queue; /* NULL: it has none, or has lost it since too many wait */
	struct mk_inst *inst;
	void (*go)(struct mk_inst *i, void *data);
	void *data;
};

/* The key of a queue of the user's, in mk_turn_arena. */
const char *turn_key(const struct mk_jid *user, const char *name);
bool turn_is_taken(const char *key);
void turn_take(struct turn *t, const char *key);
/* Calls go when the earlier turns have ended or t loses its place, possibly at once. */
void turn_await(struct turn *t, struct mk_inst *i, void (*go)(struct mk_inst *i, void *data), void *data);
bool turn_has_followers(const struct turn *t);
/* Lets the next one go. t may be without a place. */
void turn_end(struct turn *t);

/* mk_job_batched, but done waits for that of the earlier jobs with this key. With key NULL, it waits for
 * none. */
void job_in_order(struct mk_inst *i, const char *key, const struct mk_jid *account,
	bool (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

#endif
