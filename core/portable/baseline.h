/*
 * portable/baseline.h - what the source had of an account or a room at the last import
 *
 * With it, --sync tells a change at the source from a change here, and an imported account from another one
 * of the same name. It holds digests only. Jobs.
 */
#ifndef MK_PORTABLE_BASELINE_H
#define MK_PORTABLE_BASELINE_H

#include <meerkat/auth.h>
#include <meerkat/store.h>
#include "base/buf.h"

#define MK_BASELINE_ITEMS 20000        /* further ones are not remembered       */

/* For each hash a digest of the stored SCRAM key, or 0. Without the salt it gives no way to try passwords. */
struct mk_key_digests { uint64_t of[MK_HASH_LAST_]; };

struct mk_baseline {
	struct mk_buf items;           /* see mk_baseline_add                   */
	struct mk_key_digests keys;
	bool is_suspended;
};

/* Whose it is. Additions to an account (MK_PORTABLE_EXISTING) come from other sources, and have their own. */
struct mk_baseline_key { const struct mk_jid *domain, *user; bool is_addition; };

void mk_baseline_add(struct mk_baseline *b, uint64_t key, uint64_t digest);
/* False: there are no more than k. */
bool mk_baseline_item(const struct mk_baseline *b, size_t k, uint64_t *key_out, uint64_t *digest_out);
bool mk_baseline_eq(const struct mk_baseline *a, const struct mk_baseline *b);

/* These return -MK_EAGAIN if storage fails. read: 1, or 0 if there is none; free out->items. */
int mk_baseline_read(struct mk_store *st, struct mk_baseline_key key, struct mk_baseline *out);
int mk_baseline_write(struct mk_store *st, struct mk_baseline_key key, const struct mk_baseline *b);
/* The same by write-behind, for an account that is new. */
void mk_baseline_append(struct mk_baseline_key key, const struct mk_baseline *b);
/* Calls fn with each account and room of the domain that was imported, until it fails. */
int mk_baseline_each(struct mk_store *st, const struct mk_jid *domain,
	int (*fn)(const struct mk_jid *user, void *arg), void *arg);

#endif
