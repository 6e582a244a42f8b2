/*
 * meerkat/import.h - moving accounts between servers without knowing their passwords
 *
 * An account's keys are one value, as mk_scram_keys_make writes it. To create an account together with its
 * data, call mk_removal_finish (removal.h) and mk_region_reserve, store the data, and then call
 * mk_domain_expect_keys and mk_account_add_many. A plugin that only wants its own data imported needs
 * svc/portable.h instead.
 *
 * Jobs only. The functions with a store return 0, or -MK_EAGAIN or -MK_EIO, after which they can be repeated.
 */
#ifndef MK_IMPORT_H
#define MK_IMPORT_H

#include <meerkat/auth.h>

MK_BEGIN_DECLS

struct mk_cmd;
struct mk_table;

/* The user's keys, in the job's arena. They are empty if no credential source reveals them. */
MK_API int mk_account_keys(struct mk_store *st, const struct mk_jid *user, struct mk_str *value_out);
/* Whether a credential source of the domain can create accounts from keys. */
MK_API bool mk_account_can_add(struct mk_str domain);
/* Makes this region the home of a new name; without regions it does nothing. -MK_EEXIST: another region has
 * the name. -MK_EPERM: a rule places it in another region. */
MK_API int mk_region_reserve(struct mk_store *st, const struct mk_jid *user);
/* The domain stops offering the SCRAM mechanisms that these keys lack, on all nodes, because many clients try
 * only the strongest one. c gets a warning about each change. */
MK_API int mk_domain_expect_keys(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *domain,
	struct mk_str keys);
/* Creates n > 0 accounts of one domain, and sets the result of each. With replace, the accounts must exist,
 * and get these keys. -MK_EPERM: see mk_account_can_add. */
MK_API int mk_account_add_many(struct mk_store *st, struct mk_source_account *accounts, uint32_t n,
	bool replace);
/* After keys were replaced by those of another password: ends the sessions and what
 * mk_account_set_password ends, or with is_reset what mk_account_reset_password does. */
MK_API int mk_account_keys_changed(struct mk_store *st, const struct mk_jid *user, bool is_reset);
/* As mk_account_set_password for an account that exists, but its sessions and tokens stay. */
MK_API int mk_account_replace_password(struct mk_store *st, const struct mk_jid *user,
	struct mk_str password);

/*
 * For a credential source that creates an account by itself: it calls the first before it stores
 * the new name, and the second afterwards. -MK_EEXIST: a service or another region has the name. -MK_EPERM: a
 * rule places it in another region.
 */
MK_API int mk_account_prepare(struct mk_store *st, const struct mk_jid *user);
MK_API void mk_account_created(struct mk_store *st, const struct mk_jid *user);

/* A table that a running plugin or the core declares, or NULL. *is_ordered_out: whether mk_scan gives its
 * partitions in key order. Since 1.73. */
MK_API const struct mk_table *mk_table_by_name(const char *name, bool *is_ordered_out);

/* mk_account_suspend for an account that need not exist yet. */
MK_API int mk_suspended_put(struct mk_store *st, const struct mk_jid *user, const char *reason);
/* The reason of the user's suspension, for mk_free; NULL if there is none. Any thread. */
MK_API char *mk_suspended_reason(const struct mk_jid *user);

MK_END_DECLS
#endif
