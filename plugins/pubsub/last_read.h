/*
 * pubsub/last_read.h - reads the last items of several accounts' nodes, for the cache in last.c
 */
#ifndef PUBSUB_LAST_READ_H
#define PUBSUB_LAST_READ_H

#include <meerkat/plugin.h>

struct last {
	const char *node; /* interned */
	int64_t access;
	int64_t seq; /* of the item */
	bool is_loaded;
	bool may_have_affils; /* then storage decides about each reader */
	struct mk_stanza *message; /* compact; NULL: there is no item */
};
/* What the cache has of an account. It does not change. */
struct account {
	uint32_t refs, n;
	size_t bytes;
	struct mk_jid *jid;
	struct last v[];
};
void *account_ref(void *account);
/* Accepts NULL. */
void account_unref(void *account);

struct last_read {
	struct mk_jid *jid;
	char **wanted; /* nodes whose last item somebody wants */
	uint32_t wanted_n;
	struct account *result; /* stays NULL if the address is not served */
};
/* Adds a copy of the name, unless it is there. */
void last_read_want(struct last_read *r, const char *node);

enum { LAST_READS_MAX = 16 };
/* In a job. False: storage has failed, and there are no results. */
bool last_read_all(struct mk_inst *i, struct mk_store *st, struct last_read *const *reads, uint32_t n);

#endif
