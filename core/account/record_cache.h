/*
 * account/record_cache.h - the generations of accounts, in memory. Any thread.
 *
 * Most accounts have no stored generation. While the cache holds all that are stored, it also answers for
 * the names that it lacks, so that a login needs no query. When it is full, it starts again empty.
 */
#ifndef MK_ACCOUNT_RECORD_CACHE_H
#define MK_ACCOUNT_RECORD_CACHE_H

#include <meerkat/map.h>

#include "account/record.h"

#define MK_RECORDS_MAX 250000          /* of about 100 bytes each               */

/* The first half of the SHA-256 of a bare JID. The table account_removed has only such hashes. */
struct mk_name_hash { uint8_t bytes[16]; };
struct mk_name_hash mk_name_hash(struct mk_str bare);

struct mk_generations { int64_t of[MK_RECORD_CHANGES]; };

/* False: read them from storage, and pass *version_out to mk_record_cache_put. */
bool mk_record_cache_get(struct mk_name_hash name, struct mk_generations *out, uint64_t *version_out);
/* Does nothing if any record was forgotten since that version, because g may be out of date. */
void mk_record_cache_put(struct mk_name_hash name, const struct mk_generations *g, uint64_t version);
/* NULL: all names. */
void mk_record_cache_forget(const struct mk_name_hash *name);

/* Filling the cache from a scan of storage. */
struct mk_record_scan { struct mk_map found; uint64_t clears; };
/* False: the cache is complete or too small, or another thread scans. */
bool mk_record_scan_begin(struct mk_record_scan *s);
/* 0, or -MK_ELIMIT. */
int mk_record_scan_add(struct mk_record_scan *s, struct mk_name_hash name, enum mk_record_change change,
	int64_t generation);
/* result: 0 if the scan has seen all rows, else its error. */
void mk_record_scan_end(struct mk_record_scan *s, int result);

#endif
