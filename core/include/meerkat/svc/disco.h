/*
 * meerkat/svc/disco.h - "svc:disco/1": what service discovery would answer, for other plugins
 */
#ifndef MK_SVC_DISCO_H
#define MK_SVC_DISCO_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_disco_svc {
	uint32_t size;
	/* Whether discovery has an answer for this node of an account: disco#items if items is set,
	 * else disco#info. At the home of the account. */
	bool (*knows)(struct mk_inst *i, const struct mk_jid *account, const char *node, bool items,
		const struct mk_jid *asker);
};

MK_END_DECLS
#endif
