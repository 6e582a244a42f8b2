/*
 * meerkat/svc/disco.h - "svc:disco/1": what service discovery would answer, for other plugins; since
 * 1.30
 */
#ifndef MK_SVC_DISCO_H
#define MK_SVC_DISCO_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_disco_svc {
	uint32_t size;
	/* Whether there is anything to tell about a node of an account; items: for disco#items. At the
	 * home of the account. */
	bool (*knows)(struct mk_inst *i, const struct mk_jid *account, const char *node, bool items,
		const struct mk_jid *asker);
};

MK_END_DECLS
#endif
