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
#include <meerkat/buf.h>

#define BASELINE_ITEMS 20000        /* further ones are not remembered       */

/* For each hash a digest of the stored SCRAM key, or 0. Without the salt it gives no way to try passwords. */
struct key_digests { uint64_t of[MK_HASH_LAST_]; };

/* Where a document is from: stored hashes of MK_PORTABLE_SOURCE, and of its kind alone. Documents that name
 * no source count as one. id 0: an earlier version has imported it. */
struct source { uint64_t id, kind; };

struct baseline {
	struct mk_buf items;           /* see baseline_add                   */
	struct mk_buf sections;        /* see baseline_begin_section            */
	struct key_digests keys;
	bool is_suspended;             /* of a room: an import has not made it yet */
};

/* Whose it is. Additions to an account (MK_PORTABLE_EXISTING) come from other sources, and have their own. */
struct baseline_key { const struct mk_jid *domain, *user; bool is_addition; };

/* The items that are added next have come from this source. */
void baseline_begin_section(struct baseline *b, struct source from);
/* The source of section k, and its items from *first_out to before *end_out. False: there are no more. */
bool baseline_section(const struct baseline *b, size_t k, struct source *out, size_t *first_out,
	size_t *end_out);
/* Whether this source has a section. */
bool baseline_is_of(const struct baseline *b, const struct source *from);
void baseline_add(struct baseline *b, uint64_t key, uint64_t digest);
/* False: there are no more than k. */
bool baseline_item(const struct baseline *b, size_t k, uint64_t *key_out, uint64_t *digest_out);
bool baseline_eq(const struct baseline *a, const struct baseline *b);
void baseline_fini(struct baseline *b);

/* These return -MK_EAGAIN if storage fails. read: 1, or 0 if there is none; call baseline_fini. */
int baseline_read(struct mk_store *st, struct baseline_key key, struct baseline *out);
int baseline_write(struct mk_store *st, struct baseline_key key, const struct baseline *b);
/* The same by write-behind, for an account that is new. */
void baseline_append(struct baseline_key key, const struct baseline *b);
/* Calls fn with each baseline of the domain, until it returns other than 0. A service comes as an account of
 * the domain, with its address as the name. */
typedef int baseline_fn(struct baseline_key key, const struct baseline *b, void *arg);
int baseline_each_row(struct mk_store *st, const struct mk_jid *domain, baseline_fn *fn, void *arg);
/* The same for those of n keys, at most 1000, that have one. at: the index of its key. */
int baseline_each_of(struct mk_store *st, const struct baseline_key *keys, uint32_t n,
	void (*fn)(uint32_t at, const struct baseline *b, void *arg), void *arg);
/* Calls fn with each account and room of the domain that was imported, until it fails. */
int baseline_each(struct mk_store *st, const struct mk_jid *domain,
	int (*fn)(const struct mk_jid *user, void *arg), void *arg);
/* The same for the additions to which this source has brought items. */
int baseline_each_addition(struct mk_store *st, const struct mk_jid *domain, const struct source *from,
	int (*fn)(const struct mk_jid *user, void *arg), void *arg);

#endif
