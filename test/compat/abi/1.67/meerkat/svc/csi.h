/*
 * meerkat/svc/csi.h - "svc:csi/1": whether somebody looks at a client (XEP-0352), for other plugins;
 * since 1.41
 *
 * Clients tell that to their server alone: nobody else may get to know it.
 */
#ifndef MK_SVC_CSI_H
#define MK_SVC_CSI_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_csi_svc {
	uint32_t size;
	/* The client has said that nobody does. At the home of s. */
	bool (*is_inactive)(struct mk_inst *i, const struct mk_session *s);
};

MK_END_DECLS
#endif
