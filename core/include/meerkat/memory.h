/*
 * meerkat/memory.h - the node's memory budget, for queues, answers, caches and logins
 *
 * The server measures its memory and compares that with limits.memory, so what a plugin does not charge
 * still counts. Charging shows the operator what the memory is for, and makes all queues share one total.
 * The core charges connections, their output, backlogs and the caches of cache.h by itself.
 *
 *	if (queue->bytes > mk_memory_allowance(n))
 *		return store_or_refuse(item);
 *	queue->bytes += n;
 *	mk_memory_charge(i, MK_MEMORY_QUEUES, (int64_t)n);     // and -n when the item leaves
 *
 * These functions never wait, and are cheap enough for each stanza. Any thread, unless stated.
 */
#ifndef MK_MEMORY_H
#define MK_MEMORY_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

struct mk_link;

enum mk_memory_use {
	MK_MEMORY_QUEUES,              /* stanzas and events that wait for a recipient */
	MK_MEMORY_OUTPUT,              /* answers that are being built, and bytes that wait for a reader */
	MK_MEMORY_CACHES,
	MK_MEMORY_LOGINS,
};

/* Negative bytes release a charge, also on another thread. What is left is released after i has stopped. */
MK_API void mk_memory_charge(struct mk_inst *i, enum mk_memory_use use, int64_t bytes);

/*
 * mk_stanza_ref and mk_stanza_unref for a stanza in a queue. It is sealed, and charged to MK_MEMORY_QUEUES
 * once, however many queues hold it. To edit it or to give it away, take an ordinary reference first.
 */
MK_API struct mk_stanza *mk_stanza_ref_queued(struct mk_stanza *s);
MK_API void mk_stanza_unref_queued(struct mk_stanza **s);

/*
 * The bytes that one queue or answer may have now, if it consists of items of that size. The result falls as
 * the node's queues and output grow, so the largest consumers stop first. It is at least 64 KB, so each one
 * can make progress. Beyond it, leave data in storage, stop reading, or refuse with a temporary error. Never
 * drop what was acknowledged.
 */
MK_API size_t mk_memory_allowance(size_t item_bytes);

/* The limit in force, in bytes, to size a library's cache by. A reload may change it. */
MK_API int64_t mk_memory_limit(void);

/* Whether the node is near its limit. Then keep nothing that only saves time. */
MK_API bool mk_memory_is_short(void);

/*
 * Instead of malloc_trim: returns free pages to the kernel, unless the heap is so large that the
 * workers would wait too long. freed_bytes: about how much the caller has freed, or 0 for a few megabytes.
 * It blocks, so it is not for workers.
 */
MK_API void mk_memory_trim(int64_t freed_bytes);

/*
 * Declares that the peer can ask again for whatever l sends. If it stops reading while memory is short, the
 * server may then end l with MK_LINK_SLOW before limits.write_timeout. The link's worker only.
 */
MK_API void mk_link_set_retryable(struct mk_link *l, bool is_retryable);

MK_END_DECLS
#endif
