/*
 * node/token.h - the text with which a server becomes a node
 *
 * A token holds the CA's certificate, a certificate for the new node with its key, the cluster's secret, and
 * the addresses of other nodes. Both functions block, and return 0, or -MK_E... with a line in d. Storage is
 * open, but the server need not be a node, or even run.
 */
#ifndef MK_CLUSTER_NODE_TOKEN_H
#define MK_CLUSTER_NODE_TOKEN_H

#include <meerkat/store.h>
#include "base/buf.h"
#include "conf/config.h"

struct mk_join_request {
	const char *name, *address;    /* of the new node */
	bool replaces_ca;
};
/* Appends a token to out. Creates the CA if there is none (ca.h). Each token has a new certificate. */
int mk_join_token_issue(const struct mk_config *c, struct mk_store *st, const struct mk_join_request *q,
	struct mk_buf *out, struct mk_diag *d);
/* Checks the token and the storage. Then, unless is_dry_run, writes the node's files. Appends the section
 * `cluster` to settings_out. -MK_EINVAL: the text is not a token. */
int mk_join_token_use(const struct mk_config *c, struct mk_store *st, struct mk_str text, bool is_dry_run,
	struct mk_buf *settings_out, struct mk_diag *d);

#endif
