/*
 * node/certificates.h - the domains' certificates, shared among nodes
 *
 * For each domain, a node keeps the certificate from its own files and the best one that a peer has sent,
 * and serves the better of the two. The copies are in data_dir/cluster/certificates, which only the server's
 * user can read. exchange.c moves them between nodes. Main thread.
 */
#ifndef MK_CLUSTER_NODE_CERTIFICATES_H
#define MK_CLUSTER_NODE_CERTIFICATES_H

#include "base/buf.h"
#include "conf/config.h"
#include "tls/tls.h"

/*
 * Points each of v at the certificate to serve, and lets it be missing if a peer may still send one. The
 * paths are valid until the next call. is_all: v has every domain; otherwise v[k].certificate may be NULL,
 * which removes it. Changes nothing that lasts, so it also serves dry runs and --check.
 */
void mk_certificates_choose(const struct mk_config *c, struct mk_tls_cert_conf *v, size_t n, bool is_all);
/* The last choice is in use: stores it, and tells the peers of changes. */
void mk_certificates_commit(void);

/* ---- for exchange.c ---- */

/* Calls send with lists that together describe the best certificate of each domain; at least once. */
void mk_certificates_list(void (*send)(int node, struct mk_str list), int node);
/* Compares a peer's list with ours, and calls send for each certificate that the peer should get. 1 if the
 * peer has a better one, else 0; -MK_EINVAL if the list is malformed. */
int  mk_certificates_compare(struct mk_str list, void (*send)(int node, struct mk_str certificate), int node);
/* Stores a certificate that a peer has sent, if it is better. -MK_EINVAL if it is malformed. */
int  mk_certificates_receive(struct mk_str certificate, const char *peer);
/* Serves what has been received, or what has become the best by the passing of time. */
void mk_certificates_apply(void);
/* The node leaves the cluster: deletes all copies. */
void mk_certificates_erase(void);
/* Appends a line with the domain and the file of each served certificate that is not in the node's files. */
void mk_certificates_name_received(struct mk_buf *out);

#endif
