/*
 * meerkat/svc/private.h - "svc:private/1": what clients keep on the server (XEP-0049), for other plugins
 *
 * Functions take the instance that mk_service_get gave, and run in jobs. user: bare, of this server.
 * They return 0, -MK_EAGAIN or -MK_EIO if storage can't be used, and what is told below.
 */
#ifndef MK_SVC_PRIVATE_H
#define MK_SVC_PRIVATE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_private_svc {
	uint32_t size;
	/* Reads the element with this name and namespace into the job's arena. -MK_ENOENT if there is
	 * none. */
	int (*get)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const char *name, const char *xmlns, struct mk_elem **out);
	/* Replaces the element of that name and namespace. -MK_ELIMIT: user has too many. */
	int (*set)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e);
};

/* "svc:private-watch/1": offer it to be called, in the same job, when a client stores an element.
 * Writes through mk_private_svc are not reported. */
struct mk_private_watch_svc {
	uint32_t size;
	void (*changed)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e);
	/* If not NULL, it is called instead of changed. before: the previous element, or NULL. */
	void (*replaced)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e, const struct mk_elem *before);
};

MK_END_DECLS
#endif
