/*
 * meerkat/document.h - reading an XML document of any length, an element at a time
 *
 * mk_document_next shows an element's start tag. The caller then enters the element to see its children,
 * reads it as a whole, or calls mk_document_next again to skip it. Only an element that is read as a whole
 * is held in memory. As in streams, DTDs and their entities are refused, and the depth is limited. Comments
 * and processing instructions may stand between the elements that are shown. One thread.
 */
#ifndef MK_DOCUMENT_H
#define MK_DOCUMENT_H

#include <sys/types.h>
#include <meerkat/xml.h>

MK_BEGIN_DECLS

/* The most bytes of an element that is read as a whole. mk_elem_read accepts as many. */
#define MK_DOCUMENT_ELEM (4u << 20)

struct mk_document;
/* read works as read(2), and sets errno. */
MK_API MK_MUST_USE struct mk_document *mk_document_new(ssize_t (*read)(void *arg, void *p, size_t n),
	void *arg);
MK_API void mk_document_free(struct mk_document **d);

/* Returns 1 and the next start tag, in a; or 0 at the end of the entered element or of the document; or
 * -MK_EXML or -MK_EIO, which mk_document_error explains. */
MK_API int mk_document_next(struct mk_document *d, struct mk_arena *a, struct mk_elem **out);
/* Makes mk_document_next show the children of the element that it showed last. */
MK_API void mk_document_enter(struct mk_document *d);
/* Reads all of the element that was shown last, into a, and returns 0. After -MK_ELIMIT (too large) and
 * -MK_EINVAL (wrong namespaces) the element is skipped, and reading can go on. Other errors are as above. */
MK_API int mk_document_read(struct mk_document *d, struct mk_arena *a, struct mk_elem **out);
/* The bytes that have been consumed. */
MK_API uint64_t mk_document_used(const struct mk_document *d);
/* The error in words, with its line number. Lives as long as d. */
MK_API const char *mk_document_error(struct mk_document *d);
/* Sets that error for content that the caller refuses. Returns -MK_EXML. */
MK_API int mk_document_refuse(struct mk_document *d, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));

MK_END_DECLS
#endif
