/*
 * node/proof.h - whether another process uses the same live database as this one
 *
 * A copy of a machine has the cluster's id, secret and certificate, and a copy of the database has all of its
 * rows. So each process writes its epoch, which has 32 random bits, into the database. Only those who share
 * that database can find it there. Control thread, unless noted.
 */
#ifndef MK_CLUSTER_NODE_PROOF_H
#define MK_CLUSTER_NODE_PROOF_H

#include <meerkat/store.h>
#include "cluster/wire/control.h"

/* Stores this process's proof, and reads those of the others. Main thread, before the control thread runs.
 * After a failure, that is repeated when it is needed. */
void mk_proof_open(struct mk_store *st, int node_id);
/* Main thread, after the control thread has ended. */
void mk_proof_close(void);
/*
 * Call it often. While this node waits for a lease or misses another node, and after a refusal, it compares
 * the database's hosts in the background. It restarts a node that uses a former primary.
 */
void mk_proof_compare_hosts(bool is_waiting, mk_usec now);
/* True while some node is missing, and may be serving from a host that does not answer. Any thread. */
bool mk_proof_doubts_host(void);
/* Reads again how many nodes there are, which `cluster forget` changes. Any thread that may block. */
void mk_proof_count_nodes(struct mk_store *st);
/* True while this node must not begin to serve alone: other nodes have refused it, and their data may be on a
 * host that it can't reach. mk_proof_trust_host ends that, for `cluster takeover`. */
bool mk_proof_suspects_host(void);
void mk_proof_trust_host(void);
/* As mk_mesh_conf.verify. Reads the database in the background if it lacks the proof. */
enum mk_refusal mk_proof_verify(const struct mk_who *who);
/* A peer has verified that process. So a node can join while some members have lost the database. */
void mk_proof_vouch(uint64_t process);
/* That process has not found the proof of this one, which is therefore stored again. */
void mk_proof_doubted(uint64_t process, enum mk_refusal why);
/* True if that process has just answered that it can't tell yet, or if the hosts have not been compared
 * since it refused this one. It runs, and must not count as lost. Nor must any process while
 * mk_proof_suspects_host. */
bool mk_proof_is_awaited_by(uint64_t process);
/* A link to that process is open, so the failure detector decides about it from now on. */
void mk_proof_linked(uint64_t process);

#endif
