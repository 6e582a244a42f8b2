/*
 * meerkat/svc/csi.h - "svc:csi/1": whether a client is in active use (XEP-0352)
 *
 * This state is private between a client and its server, and must not be revealed to anybody else.
 */
#ifndef MK_SVC_CSI_H
#define MK_SVC_CSI_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_csi_svc {
	uint32_t size;
	/* True if the client has declared itself inactive. At the home of s. */
	bool (*is_inactive)(struct mk_inst *i, const struct mk_session *s);
};

MK_END_DECLS
#endif
