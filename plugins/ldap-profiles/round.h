/*
 * ldap-profiles/round.h - one reading of the directory for one domain
 */
#ifndef LDAP_PROFILES_ROUND_H
#define LDAP_PROFILES_ROUND_H

#include "conf.h"

struct round_counts {
	int64_t people;                /* entries with a name, of this region   */
	int64_t changed;               /* vCards that were written              */
	int64_t skipped;               /* photos and values that are unusable   */
	int64_t failed;                /* people whose data could not be stored */
};

/* In a job. is_thorough: all who had no account are looked up again. Returns why it has ended early, or
 * NULL. What it has copied until then stays. */
const char *round_run(struct mk_inst *i, struct mk_store *st, struct dir *d, struct mk_str domain,
	bool is_thorough, struct round_counts *out);

#endif
