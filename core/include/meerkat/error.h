/*
 * meerkat/error.h - stanza errors whose type differs from the default of their condition
 */
#ifndef MK_ERROR_H
#define MK_ERROR_H

#include <meerkat/iq.h>

MK_BEGIN_DECLS

/*
 * mk_iq_error_with, with the error type that a specification prescribes (RFC 6120 8.3.2): "auth", "cancel",
 * "modify" or "wait". NULL selects the default of the condition. detail and text may be NULL.
 */
MK_API void mk_iq_error_typed(struct mk_iq_req *r, uint16_t error, const char *type,
	const struct mk_elem *detail, const char *text);
/* mk_iq_error with a copy of payload before <error/>, and no quote of the request. */
MK_API void mk_iq_error_with_payload(struct mk_iq_req *r, uint16_t error, const struct mk_elem *payload);

MK_END_DECLS
#endif
