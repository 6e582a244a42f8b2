/*
 * meerkat/claim.h - addresses that are no accounts: service domains, and what
 * lives there (rooms, nodes, gateways)
 *
 * A plugin claims "conference.@HOST@" and is from then on the end of the road
 * for every stanza to conference.example.org, and to each address at it, for
 * every domain of its host type. An address there is an entity without a
 * socket: it has a home worker, where its stanzas run one after the other; its
 * state is an entity slot.
 */
#ifndef MK_CLAIM_H
#define MK_CLAIM_H

#include <meerkat/hook.h>
#include <meerkat/iq.h>

MK_BEGIN_DECLS

struct mk_claim {
	uint32_t size;
	const char *host;              /* "LABEL.@HOST@", LABEL may have dots;
	                                * mk_claim_open: an address             */
	/*
	 * Every stanza for such an address, at the home of ev->to's bare JID, where
	 * ev->entity is open (it ends again afterwards unless a slot or mk_entity_keep
	 * keeps it); to the service itself (no localpart): at the sender's home,
	 * ev->entity NULL. Not IQ requests that an IQ handler of this instance takes
	 * (MK_IQ_SERVICE, MK_IQ_ROOM), and not answers to mk_iq_ask. May go on in a
	 * job (mk_ev_job, mk_ev_job_then), which holds the entity. What comes from
	 * outside has a 'from' that is true; its payload is anybody's.
	 *
	 * MK_DONE, MK_DROP: seen to. MK_FAIL: the core answers ev->error. MK_NEXT:
	 * the core answers requests and messages with service-unavailable.
	 */
	enum mk_verdict (*stanza)(struct mk_inst *i, struct mk_ev_stanza *ev);

	/*
	 * All three or none: an entity's state is in storage, and is loaded
	 * before a stanza is handled.
	 *
	 * needs_load  asked for each stanza to an entity, at its home: whether load must
	 *             run first. No, if e has its slot already, or if s is of no use to
	 *             one that isn't in memory.
	 * load        reads the state of bare in a job. s is the stanza that needs it; what
	 *             else comes for the entity waits behind it. Puts the state, or NULL if
	 *             there is none, into *state_out. Below 0: s is answered with
	 *             internal-server-error (wait), and *state_out is not used.
	 * loaded      puts the state into e's slot, on the worker. Takes state. It runs
	 *             once for each load that succeeded, also while i stops.
	 *
	 * Then s is handled, by an IQ handler or by stanza, whatever was found.
	 */
	bool (*needs_load)(struct mk_inst *i, struct mk_entity *e, const struct mk_stanza *s);
	int (*load)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	            const struct mk_stanza *s, void **state_out);
	void (*loaded)(struct mk_inst *i, struct mk_entity *e, void *state);
	/*
	 * May be NULL: for things that have no address of their own, like the
	 * nodes of PubSub. s is to the service itself. The answer is the name of the thing
	 * that s is about, borrowed from s, or {NULL, 0}. With a name, s is handled at the
	 * home of that thing's entity (mk_claim_entity), in order with all else about it:
	 * ev->entity and mk_iq_entity give it. Any thread.
	 */
	struct mk_str (*entity)(struct mk_inst *i, const struct mk_stanza *s);
	/*
	 * May be NULL: what people call the service; copied. It is among the items
	 * of its domain then, and requests to it that no IQ handler of this instance takes go
	 * to plugins that serve all such services (MK_IQ_SERVICES), before stanza: `disco` tells
	 * what is registered for MK_DISCO_SERVICE, `adhoc` offers this plugin's commands for
	 * MK_ADHOC_SERVICE.
	 */
	const char *name;
	/* May be NULL: with "LABEL.@HOST@" in mk_claim_open, only below the domains of this host type. */
	const char *host_type;
	/* What comes from here as groupchat to the bare address of an account is for the
	 * account, as a chat message is: its clients get it, or it waits for them. For rooms that
	 * nobody enters. Other groupchat messages reach only clients (RFC 6121 8.5.2). */
	bool writes_to_accounts;
};
/*
 * From start(); c is copied. -MK_EINVAL: host is not such a pattern. Two plugins
 * of one host type that claim the same one: the second does not start. A domain
 * that is configured under the very name goes before a claim.
 */
MK_API int mk_claim_add(struct mk_inst *i, const struct mk_claim *c);
/* Whether mk_claim_add would take it: for a plugin's check(). */
MK_API bool mk_claim_host_ok(const char *host);

/*
 * Claims an address at run time, for example for a gateway that has just connected.
 * c->host is one of these:
 *
 * "irc.example.org"   a domain, and all addresses at it.
 * "help@example.org"  one address at a domain of this server, which then can't be
 *                     registered. An account of that name gets nothing any more: ask
 *                     mk_account_exists first.
 * "irc.@HOST@"        such a domain below each one of this server. What the plugins of
 *                     a host type claim below its domains (mk_claim_add) goes before.
 * MK_CLAIM_ELSEWHERE  every domain that neither this server has nor anybody claims,
 *                     for a plugin that reaches other servers. All addresses at such a domain are
 *                     one entity, that of the domain itself, so that stanzas to it stay in order;
 *                     ev->to tells which one is meant. IQ handlers are not asked.
 *
 * c is copied. Stanzas may come before this returns. The claim holds until mk_claim_close, or until
 * i stops. A plugin of a host type can claim addresses at the domains of that type, and domains
 * below them; a global one any. Any thread, from start() on.
 *
 * -MK_EINVAL: host is none of these, or c is not whole; -MK_EEXIST: this server has the domain, or
 * a plugin claims the address; -MK_EPERM: not below a domain of i's host type; -MK_ECLOSED: i is
 * stopping.
 */
#define MK_CLAIM_ELSEWHERE "*"
MK_API int mk_claim_open(struct mk_inst *i, const struct mk_claim *c);
/* What is under way meanwhile is answered with remote-server-not-found. Entities that a slot
 * keeps stay until the slot is cleared. */
MK_API void mk_claim_close(struct mk_inst *i, const char *host);

/*
 * The domain that an address of a claim belongs to ("example.org" of
 * room@conference.example.org): what tables of the service have as their first
 * column, so that the domain's removal takes them along. {NULL, 0} if the
 * address is not claimed, or lies below no domain that is enabled. Borrowed from j. Any thread.
 */
MK_API struct mk_str mk_claim_domain(const struct mk_jid *j);
/* Whether i claims the address j. Any thread. */
MK_API bool mk_claim_is_of(const struct mk_inst *i, const struct mk_jid *j);
/* Whether j is an address of this server: at one of its domains, or claimed by a plugin, but not as
 * MK_CLAIM_ELSEWHERE. Any thread. */
MK_API bool mk_claim_is_here(const struct mk_jid *j);
/* Whether who claims the address `from` writes to accounts (struct mk_claim). Any thread. */
MK_API bool mk_claim_writes_to_accounts(const struct mk_jid *from);
/* The other way: the address of a claimed host ("LABEL.@HOST@") for a domain; a
 * reference. -MK_EJID if that would be too long. Any thread. */
MK_API int mk_claim_address(const char *host, struct mk_str domain, struct mk_jid **out);

/* The bare address of the entity for a thing at a service (struct mk_claim,
 * entity), made of a hash of its name; a reference. For mk_entity_post and
 * mk_entity_find. Any thread. */
MK_API struct mk_jid *mk_claim_entity(const struct mk_jid *service, struct mk_str name);

MK_END_DECLS
#endif
