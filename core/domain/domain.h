/*
 * domain/domain.h - domains: rows that point at a host type
 *
 * Read by every worker for every stanza, without a lock: a hash table of
 * pointers published as it grows, freed after quiescence. Written by the main
 * thread. Static ones come from the configuration; dynamic ones are kept in the
 * table "domain" and are effective at once.
 */
#ifndef MK_DOMAIN_DOMAIN_H
#define MK_DOMAIN_DOMAIN_H

#include "plugin/dispatch.h"
#include "jid/jid.h"

struct mk_domain {
	_Atomic(struct mk_host_type *) type;   /* another when it is added again */
	struct mk_jid *jid;            /* the domain as a JID                   */
	uint64_t hash;                 /* mk_hash_bytes of the name             */
	_Atomic bool enabled;
	_Atomic bool is_static;
	_Atomic bool is_removed;       /* the row stays, for entities that have it */
	/* main thread: what the tables say, also while the configuration names it */
	struct mk_host_type *stored_type;      /* NULL: they don't have it      */
	bool stored_enabled;
	char *certificate, *key;       /* may be NULL                           */
	_Atomic(const char *) today;   /* or NULL: mk_domain_name_today           */
	_Atomic bool has_former_name;          /* see mk_domain_add_stored */
	/* retention/domains.c: the host type that it has compared with the stored one, and the result */
	_Atomic(const struct mk_host_type *) checked_type;
	_Atomic bool is_paused;
};
/* Once this is set, no limit deletes in a domain before that comparison. */
extern _Atomic bool mk_domains_need_check;

/* An enabled domain, borrowed until the callback ends, or NULL. Any thread. */
struct mk_domain *mk_domain_find(const char *name, size_t n);
struct mk_domain *mk_domain_of(const struct mk_jid *j);
/* Whether this is the name that the thread has last found to be far: neither a domain here nor below one,
 * and claimed by nobody but who reaches other servers. Such a name may be here once a domain or a claim
 * was added, which mk_domains_grew counts; grew: its value before the name was looked for. */
extern _Atomic uint32_t mk_domains_grew;
bool mk_domain_is_far(const char *name, size_t n);
void mk_domain_found_far(const char *name, size_t n, uint32_t grew);
/* Also disabled ones. */
struct mk_domain *mk_domain_find_any(const char *name, size_t n);
/* The same by a name in any spelling. Costs its preparation. */
struct mk_domain *mk_domain_named(struct mk_str name);

/* -MK_EEXIST, -MK_ENOENT (type), -MK_EJID. Main thread: host types are its. */
int  mk_domain_add(struct mk_str name, const char *type, bool is_static, bool enabled);
/* A domain of the configuration: under the name that its data has in storage, if an older
 * version prepared that in another way. Also -MK_EIO, -MK_EAGAIN: storage is away. */
int  mk_domain_add_configured(struct mk_str name, const char *type);
/* Under the very name that an older version stored. Every spelling leads there. */
int  mk_domain_add_stored(struct mk_str name, const char *type, bool is_static, bool enabled);
/* The name that DNS and certificates know, which is not that of its address if the domain
 * stands in the configuration and goes on under a former name. */
const char *mk_domain_name_today(const struct mk_domain *d);
/* The configuration names d so. */
void mk_domain_call(struct mk_domain *d, struct mk_str name);
/* What follows takes any spelling of the name. */
int  mk_domain_remove(struct mk_str name);
/* The configuration names it, or does so no more: then it is again what the table says,
 * or removed. Ends its sessions if its host type is another. */
void mk_domain_take(struct mk_str name, const char *type);
void mk_domain_leave(struct mk_str name);
/* For a domain of the table; either may be NULL. */
void mk_domain_set_certificate(struct mk_str name, const char *certificate, const char *key);
int  mk_domain_enable(struct mk_str name, bool enabled);
/* Ends the domain's sessions (host-gone), and the state of what has none
 * (MK_SLOT_KEEPS). Not from a worker. Set by session/ when workers start. */
extern void (*mk_domain_shut)(struct mk_str name);
uint32_t mk_domain_count(void);
/* In no order; of those added meanwhile, some. false stops. From a job (the
 * table may grow under another thread's feet) or the main thread. */
void mk_domain_each(bool (*fn)(struct mk_domain *d, void *arg), void *arg);

/* The tables that keep dynamic ones and their certificates, and reading them at start.
 * The column "enabled" is 0 or what mk_domain_row_enabled says: 1 is of versions that knew
 * only IDNA2003, so that the domain may have been added in a spelling that is another
 * domain today. */
extern const struct mk_table mk_domain_table, mk_domain_certificate_table;
static inline int mk_domain_row_enabled(const struct mk_domain *d)
{
	return d != NULL && d->has_former_name ? 1 : 2;
}
int  mk_domains_load(struct mk_store *st);
/* What that has read is gone, so that it can be read again: nobody is served yet. Main thread. */
void mk_domains_forget(void);
/* What the table says of a domain since another node has changed it: its row, or type NULL if it is
 * gone. Main thread. */
void mk_domain_stored(struct mk_str name, const char *type, int64_t enabled);

/* Inside domain/: from now on there are former names. */
void mk_domain_has_former(void);

/* running.c: applies the setting `compatibility` of a host type, and t->workarounds_off. */
void mk_type_set_emulation(struct mk_host_type *t, bool emulates);

/* mk_service_each_stored for a host type. */
void mk_service_each_of_type(const struct mk_host_type *t, const char *name, unsigned version,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg);

#endif
