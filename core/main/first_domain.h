/*
 * main/first_domain.h - remembers the first domain of host types (meerkat/first_domain.h)
 *
 * The database has it for all nodes. The file `last-run` has a copy for `meerkatd --check`, which opens no
 * database. Main thread, after mk_app_check_plugins has accepted the configuration.
 */
#ifndef MK_MAIN_FIRST_DOMAIN_H
#define MK_MAIN_FIRST_DOMAIN_H

#include <meerkat/buf.h>

#include "conf/config.h"

enum mk_first_domain_step {
	MK_FIRST_DOMAIN_CHECK, /* storage is not open, so a running server is asked for the added domains */
	MK_FIRST_DOMAIN_START, /* added domains are only warned of, since the check may have missed them */
	MK_FIRST_DOMAIN_LIVE,  /* a reload, or an upgrade in place */
};

/* -MK_EINVAL, with lines in d, if a plugin needs a first domain that is not known. */
int mk_first_domains_check(const struct mk_config *c, enum mk_first_domain_step step, struct mk_diag *d);
/* After that check, and before the plugins get the settings of c. */
void mk_first_domains_adopt(const struct mk_config *c);
/* Adds the lines for `last-run`. */
void mk_first_domains_write(struct mk_buf *text);

#endif
