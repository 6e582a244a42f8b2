/*
 * jid/jid.h - the JID's inside (public half: meerkat/jid.h)
 *
 * One allocation: header and "local@domain/resource" with its NUL. The bare
 * JID is a prefix, so a full JID is its own bare one for hashing and lookup.
 * Workers cache recently parsed strings (bounded, both ways of success only).
 */
#ifndef MK_JID_JID_H
#define MK_JID_JID_H

#include <stdatomic.h>
#include <meerkat/jid.h>

struct mk_jid {
	uint64_t bare_hash;            /* mk_hash_bytes of the bare JID         */
	_Atomic uint32_t refs;
	uint16_t local_n : 15;         /* 0 = no localpart                      */
	uint16_t is_plain : 1;         /* nothing in it is to be escaped in XML */
	uint16_t bare_n;               /* bytes before '/' or all               */
	uint16_t full_n;
	char text[];                   /* begins where sizeof would not tell    */
};
/* Each idle session has two. */
_Static_assert(offsetof(struct mk_jid, text) <= 18, "an idle session needs more memory");
static inline uint16_t mk_jid_domain_at(const struct mk_jid *j)
{
	return (uint16_t)(j->local_n != 0 ? j->local_n + 1 : 0);
}
/* Ends this thread's cache; happens by itself when the thread ends. */
void mk_jid_thread_end(void);
/* For job threads, which are many, and seldom see an address again after their job. */
void mk_jid_use_small_cache(void);
/* A domain's address from the text that an older version prepared, which is not prepared
 * again. -MK_EJID if it can't be one. */
int mk_jid_stored_domain(struct mk_str s, struct mk_jid **out);
/* What is cached counts no longer, on no thread: names are prepared in another way from
 * now on (mk_prep_set_former). Any thread. */
void mk_jid_forget(void);

#endif
