/*
 * account/quota.h - the quotas that plugins have registered (meerkat/quota.h)
 */
#ifndef MK_ACCOUNT_QUOTA_H
#define MK_ACCOUNT_QUOTA_H

#include <meerkat/quota.h>

struct mk_quota_report {
	const char *plugin;
	const struct mk_quota *quota;
	struct mk_quota_amount used, limit;
	int err;                       /* below 0: used could not be measured   */
};
/* Measures each quota of the account's host type, sorted by plugin and name. Returns how many there are;
 * *out is in the job's arena. Jobs only. */
uint32_t mk_quota_report(struct mk_store *st, const struct mk_jid *account, struct mk_quota_report **out);

#endif
