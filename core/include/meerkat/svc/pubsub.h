/*
 * meerkat/svc/pubsub.h - "svc:pubsub/1": nodes and items (XEP-0060, 0163), for other plugins
 *
 * Each account is a service with nodes of its own (XEP-0163): its address is the account's bare
 * JID. There is also one at pubsub.DOMAIN. A plugin reads and writes nodes here as their owner
 * does, and the usual notifications are sent. Functions take the instance that mk_service_get gave.
 */
#ifndef MK_SVC_PUBSUB_H
#define MK_SVC_PUBSUB_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_pubsub_item {
	uint32_t size;
	const char *id;                /* unique in its node; publish: NULL = one is made */
	const struct mk_elem *payload; /* what <item/> holds; NULL = nothing    */
	const char *publisher;         /* JID; publish: NULL = the service itself */
	int64_t time_ms;               /* time of publication, since 1970; ignored by publish */
	/* Only for watchers of MK_PUBSUB_PUBLISHED: the node had no item before. */
	bool is_first;
};
/* A node configuration option, named as in a form, without "pubsub#": { "access_model", "open" }. */
struct mk_pubsub_option { const char *name, *value; };

struct mk_pubsub_svc {
	uint32_t size;

	/*
	 * ---- in jobs. service: bare, of this server. ----
	 *
	 * 0, -MK_EAGAIN or -MK_EIO: storage can't be used; -MK_ENOENT: there is no such node, or item.
	 * What is read lives in the job's arena.
	 */

	/* An item; id NULL: the one that was published last. */
	int (*get)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const char *id, struct mk_pubsub_item *out);
	/* The newest items, at most limit (0 = all), the newest first, until fn returns false. */
	int (*items)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, uint32_t limit,
		bool (*fn)(void *arg, const struct mk_pubsub_item *item), void *arg);
	/*
	 * Publishes. An item of the same id is replaced. A node that isn't there is created, with these
	 * options (n of them); one that is there keeps its own. id_out (may be NULL): the item's id.
	 * -MK_EINVAL: an option that no node can have, or an item that the node does not take;
	 * -MK_ELIMIT: too large, or too many.
	 */
	int (*publish)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const struct mk_pubsub_item *item,
		const struct mk_pubsub_option *options, uint32_t n, const char **id_out);
	/* Deletes an item. notify: subscribers are told, whatever the node's configuration says. */
	int (*retract)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const char *id, bool notify);
	/* Changes options of a node. -MK_EINVAL as above: nothing is changed. */
	int (*configure)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const struct mk_pubsub_option *options, uint32_t n);
	/* Deletes a node and all that is in it. */
	int (*remove)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node);
	/* Whether somebody may read a node; asker: bare or full. -MK_EPERM: no. */
	int (*may_read)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const struct mk_jid *asker);
	/* publish() for a copy of data that the server has already accepted elsewhere. The limits
	 * on the size of one payload do not apply; the account's quota does. */
	int (*publish_copy)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, const struct mk_pubsub_item *item,
		const struct mk_pubsub_option *options, uint32_t n);
	/* What MongooseIM's mod_pubsub_old calls the type of the service's nodes; static. NULL
	 * with `pep: yes`, which stands for its newer module. Any thread. */
	const char *(*old_node_type)(struct mk_inst *i);

	/* ---- in jobs again; NULL if the plugin that offers them is older ---- */

	/* How many items a node stores, including expired ones. It reads none of them. */
	int (*count_items)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node, uint64_t *n_out);
	/* publish_copy() of two items to two different nodes, in this order. It mostly takes one
	 * transaction, but after an error the first one may be published. */
	int (*publish_copies)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *const node[2], const struct mk_pubsub_item item[2],
		const struct mk_pubsub_option *options, uint32_t n);
};

static inline int mk_pubsub_publish_copy(const struct mk_pubsub_svc *svc, struct mk_inst *i,
	struct mk_store *st, const struct mk_jid *service, const char *node,
	const struct mk_pubsub_item *item, const struct mk_pubsub_option *options, uint32_t n)
{
	return svc->publish_copy(i, st, service, node, item, options, n);
}

/*
 * "svc:pubsub-watch/1": offer it to be notified of stored changes to nodes, for example to copy an
 * avatar into a vCard. Runs in the job that made the change, even if a plugin made it with
 * publish() or the like. i is the watcher's instance, which may call those functions for other
 * nodes.
 */
enum mk_pubsub_event {
	MK_PUBSUB_PUBLISHED = 1,       /* item is whole                         */
	MK_PUBSUB_RETRACTED,           /* item has its id only                  */
	MK_PUBSUB_PURGED,              /* all items are gone; item is NULL      */
	MK_PUBSUB_DELETED,             /* the node is gone; item is NULL        */
};
struct mk_pubsub_watch_svc {
	uint32_t size;
	/* Whether changed is to be called for a node. Any thread. */
	bool (*wants)(struct mk_inst *i, const struct mk_jid *service, const char *node);
	/* by: who did it, a full JID; or the service, if it was a plugin or a rule of the node.
	 * A request in the account's name, such as a gateway's, has the resource "delegate". */
	void (*changed)(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
		const struct mk_jid *service, const char *node, const struct mk_pubsub_item *item,
		const struct mk_jid *by);
};

/* "svc:pubsub-access-watch/1": offer it to be notified when a node's access model changes,
 * in the job that has stored it. For plugins that keep a public copy of an item. */
struct mk_pubsub_access_watch_svc {
	uint32_t size;
	void (*changed)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
		const char *node);
};

MK_END_DECLS
#endif
