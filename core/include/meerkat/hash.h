/*
 * meerkat/hash.h - hashes that are not cryptographic: a keyed one, and a stable one
 *
 * Any thread.
 */
#ifndef MK_HASH_H
#define MK_HASH_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/*
 * For tables in memory: SipHash-1-3 with a secret of this process, so that a peer can't choose keys
 * that collide. Never store the value, send it to another node, or show it to a client.
 */
MK_API uint64_t mk_hash_bytes(const void *p, size_t n);
static inline uint64_t mk_hash_str(struct mk_str s) { return mk_hash_bytes(s.p, s.n); }

/*
 * For values that are stored, sent or shown: FNV-1a, which is the same on every machine and in every
 * version. Anybody can compute collisions. h is MK_FNV64_INIT, or an earlier result to continue it.
 */
#define MK_FNV64_INIT UINT64_C(0xcbf29ce484222325)
/* One round. A value above 255 serves as a separator, or mixes in another hash. */
static inline uint64_t mk_fnv64_step(uint64_t h, uint64_t value)
{
	return (h ^ value) * UINT64_C(0x100000001b3);
}
static inline uint64_t mk_fnv64(uint64_t h, struct mk_str s)
{
	for (size_t k = 0; k < s.n; k++)
		h = mk_fnv64_step(h, (unsigned char)s.p[k]);
	return h;
}

#define MK_FNV32_INIT UINT32_C(0x811c9dc5)
static inline uint32_t mk_fnv32(uint32_t h, struct mk_str s)
{
	for (size_t k = 0; k < s.n; k++)
		h = (h ^ (unsigned char)s.p[k]) * UINT32_C(0x01000193);
	return h;
}

MK_END_DECLS
#endif
