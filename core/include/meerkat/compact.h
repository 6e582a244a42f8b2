/*
 * meerkat/compact.h - stanzas, strings and tables that are kept for long, in little memory
 *
 * A stanza with its tree takes 1 to 4 KB. A compact stanza is a sealed stanza that has only its addresses
 * and its XML text. Every function that takes a sealed stanza accepts it, on any thread. Sending copies the
 * text. mk_stanza_elem parses the text once, and that tree stays until the stanza ends.
 *
 *	// keeping
 *	item->message = mk_stanza_compact(s);
 *	// sending
 *	struct mk_stanza *clone = mk_stanza_clone(item->message);
 *	mk_send_to(clone, to);
 *	mk_stanza_unref(&clone);
 */
#ifndef MK_COMPACT_H
#define MK_COMPACT_H

#include <meerkat/stanza.h>

MK_BEGIN_DECLS

/*
 * A reference to the compact form of s, with the same uid and time. All callers share that form. It does
 * not hold s. An open s is sealed, as by mk_send_to.
 * IQs, storable messages (mk_stanza_storable) and whatever else has a journal record or holds a password
 * have no compact form: the result is a reference to s.
 */
MK_API struct mk_stanza *mk_stanza_compact(struct mk_stanza *s);
/*
 * A reference to a stanza that equals the sealed s and shares its text. Send a clone of what you keep: if a
 * handler asks for the tree, that ends with the clone. If s is not compact, the result is s.
 */
MK_API struct mk_stanza *mk_stanza_clone(const struct mk_stanza *s);
/* As mk_elem_child of mk_stanza_elem(s), but a compact stanza is seldom parsed if it has no such child.
 * For handlers that see every stanza. name may be NULL; xmlns may not. */
MK_API const struct mk_elem *mk_stanza_child(const struct mk_stanza *s, const char *name, const char *xmlns);
/* As mk_elem_copy of mk_stanza_elem(s), but a compact stanza is left without a tree. */
MK_API MK_MUST_USE struct mk_elem *mk_stanza_copy_elem(struct mk_arena *a, const struct mk_stanza *s);
/* The memory that s holds now, for a cache that gives out only clones. Queues use mk_stanza_bytes, which
 * never changes and counts the tree that a compact stanza may get. */
MK_API size_t mk_stanza_bytes_now(const struct mk_stanza *s);
/* An open stanza from text that mk_stanza_write gave. from, unless NULL, replaces the text's, so that
 * several senders can share one text. -MK_EXML, -MK_EINVAL, -MK_EJID. */
MK_API int mk_stanza_read(struct mk_str xml, const struct mk_jid *from, struct mk_stanza **out);

/*
 * A counted, NUL-terminated copy of s that all callers with an equal string share; NULL if s.p is NULL.
 * While they are held, equal strings have equal pointers. A distinct string costs about 40 bytes more than
 * its length. Any thread.
 */
MK_API const char *mk_intern(struct mk_str s);
/* Gives up one result of mk_intern. *z may be NULL, and is so afterwards. Any thread. */
MK_API void mk_intern_release(const char **z);

/* mk_alloc for a large table that may stay mostly empty. Its pages take no memory until they are
 * written to. It costs a system call. Free it with mk_free. Any thread. */
MK_API MK_MUST_USE void *mk_alloc_sparse(size_t bytes);

MK_END_DECLS
#endif
