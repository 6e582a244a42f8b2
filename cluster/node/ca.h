/*
 * node/ca.h - the cluster's own CA
 *
 * Its files are in the node's folder (inner.h), and its fingerprint is in storage (id.h), so that one
 * database has one CA. All functions block, and return 0, or -MK_E... with a line in d.
 */
#ifndef MK_CLUSTER_NODE_CA_H
#define MK_CLUSTER_NODE_CA_H

#include <gnutls/x509.h>
#include "base/buf.h"
#include "cluster/node/id.h"
#include "conf/config.h"

/* A certificate and its key. Zeroed: none. */
struct mk_ca_pair { gnutls_x509_privkey_t key; gnutls_x509_crt_t crt; };
/* These two return 0 or -MK_EIO. A new key gets a certificate that `by` signs; by == out makes a CA. */
int  mk_ca_pair_init(struct mk_ca_pair *p);
int  mk_ca_pair_issue(struct mk_ca_pair *out, const char *name, const struct mk_ca_pair *by);
void mk_ca_pair_free(struct mk_ca_pair *p);
/* Writes the certificate as PEM to one of the node's files, followed by the key if has_key. */
int  mk_ca_pair_write(const char *data_dir, const char *name, const struct mk_ca_pair *p, bool has_key,
	struct mk_diag *d);

/*
 * Loads the CA, or creates it with a new secret if neither this server nor the database has one. replaces:
 * creates one in any case, if no other node runs. st is NULL if storage is not shared.
 */
int  mk_ca_open(const struct mk_config *c, struct mk_store *st, bool replaces, struct mk_ca_pair *out,
	struct mk_diag *d);
/* Whether a token's CA may be used on this database. is_recorded: its issuer has recorded it in its own. */
int  mk_ca_check(struct mk_store *st, gnutls_x509_crt_t ca, bool is_recorded, struct mk_diag *d);
/* Makes it the CA that this server trusts. Deletes the key of any other one. */
int  mk_ca_install(const char *data_dir, const struct mk_ca_pair *ca, struct mk_diag *d);
/* A node starts: records its CA if the database has none, and refuses it if that has another one. */
int  mk_ca_register(const struct mk_config *c, struct mk_store *st, struct mk_diag *d);

/* ---- for exchange.c ---- */

bool mk_ca_has_key(const char *data_dir);
/* 0 or -MK_E..., without a message. */
int  mk_ca_export_key(const char *data_dir, struct mk_buf *pem_out);
/* Refuses the key of another CA than the one that this server trusts. */
int  mk_ca_import_key(const char *data_dir, struct mk_str pem, struct mk_diag *d);

#endif
