/*
 * account/missing_keys.h - SCRAM mechanisms that a domain does not offer, because accounts lack their keys
 *
 * A client takes the strongest mechanism that is offered, and many try no other. The offer comes before the
 * user's name, so it has to fit all accounts of the domain. Sets of hashes are bits by enum mk_hash.
 */
#ifndef MK_ACCOUNT_MISSING_KEYS_H
#define MK_ACCOUNT_MISSING_KEYS_H

#include <meerkat/auth.h>

extern const struct mk_table mk_missing_keys_table;

/* The hashes of which some account of the domain has no keys, from memory. Any thread. */
uint32_t mk_missing_keys(struct mk_str domain);
/* The hashes that the domain's credential sources keep. Any thread. */
uint32_t mk_hashes_kept(struct mk_str domain);
/* Those of `kept` that a value of mk_scram_keys_make lacks; 0 if it has no keys at all. Any thread. */
uint32_t mk_hashes_lacking(struct mk_str keys, uint32_t kept);

/* The rest: 0, -MK_EAGAIN, -MK_EIO. Jobs only. The caller tells other nodes by `domain refresh`. */

/* Reads the table into memory: at start, and when it may have changed. */
int mk_missing_keys_load(struct mk_store *st);
int mk_missing_keys_add(struct mk_store *st, struct mk_str domain, uint32_t hashes);
/* Reads all accounts of the domain, counts by hash those without keys, and stores which hashes these are.
 * -MK_ECLOSED: go_on has said no. It empties the job's arena. */
int mk_missing_keys_count(struct mk_store *st, struct mk_str domain, bool (*go_on)(void *arg), void *arg,
	uint64_t counts_out[MK_HASH_LAST_]);

#endif
