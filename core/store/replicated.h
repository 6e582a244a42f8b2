/*
 * store/replicated.h - the server's side of meerkat/replicated.h
 *
 * Without such a backend, these functions do nothing and return 0. Any thread that may block.
 */
#ifndef MK_STORE_REPLICATED_H
#define MK_STORE_REPLICATED_H

#include <meerkat/replicated.h>
#include "conf/config.h"

/* Around mk_stores_open: c before it, NULL after it. is_upgrade: the old process has the cluster's port. */
void mk_replicated_prepare(const struct mk_config *c, bool is_upgrade);
/* Before storage is opened for `cluster recover`. */
void mk_replicated_recover(void);
/* Whether t is declared, and in that backend. */
bool mk_replicated_has(const struct mk_table *t);

/* These call the member of struct mk_replicated_ops with the same name. */
int  mk_replicated_accept(const struct mk_greeting *g, struct mk_greeting *answer_out);
uint64_t mk_replicated_identity(void);
int  mk_replicated_join(bool is_dry_run, struct mk_diag *d);
int  mk_replicated_remove(const char *node, struct mk_diag *d);
void mk_replicated_describe(struct mk_diag *d);
void mk_replicated_hand_over(void);

#endif
