/*
 * node/id.h - what all nodes agree on through the storage that they share
 *
 * Each node name gets a number, which is part of every message id that the node makes. The cluster has an
 * id, which only nodes on the same storage know, and one CA. All functions block.
 */
#ifndef MK_CLUSTER_NODE_ID_H
#define MK_CLUSTER_NODE_ID_H

#include <meerkat/store.h>
#include "account/account.h"
#include "cluster/wire/control.h"

#define MK_NODE_IDS 1024
#define MK_REPLAYED_SCOPE "*replayed-" /* with a node's name, a partition of adapter/replayed.c */
#define MK_RESTORE_SCOPE  "*restore"   /* the note of node "" is random, and new after each restore */

extern const struct mk_table mk_node_id_table;
/* For a server that is not a node, and so has not declared the table. */
bool mk_node_table_exists(void);
int  mk_node_table_declare(struct mk_diag *d);
/* Storage has been filled from a backup, whose heartbeats, view and CA say nothing about the present. Removes
 * them: the next node to start records its CA. 0, or -MK_E... with a line in d. */
int  mk_node_table_restored(struct mk_diag *d);

/* Returns the name's id, below MK_NODE_IDS; a new name gets the lowest unused one. -MK_EAGAIN, or -MK_ELIMIT
 * if all are in use. */
int mk_node_id_of(struct mk_store *st, const char *name);
/* How many names have an id, or -MK_EAGAIN. */
int mk_node_id_count(struct mk_store *st);
/* 0 or -MK_EAGAIN. */
int mk_node_cluster_id(struct mk_store *st, uint8_t id_out[MK_CLUSTER_ID]);
/* The installation's secret (account/account.h). All nodes use that of the first, so that what is derived
 * from it stays valid. 0, -MK_EAGAIN, -MK_EINVAL. */
int mk_node_shared_secret(struct mk_store *st, const uint8_t own[MK_SECRET_LEN], uint8_t out[MK_SECRET_LEN]);
/* Frees the name's id for another name. 0, -MK_ENOENT, -MK_EAGAIN. */
int mk_node_id_forget(struct mk_store *st, const char *name);
/* False also if storage can't be read. */
bool mk_node_id_is_forgotten(struct mk_store *st, const char *name);

/* A note is a text for one scope and one node's name. Returns it in the arena of st, "" if there is none, or
 * NULL if it can't be read. version_out may be NULL. */
const char *mk_node_note_get(struct mk_store *st, const char *scope, const char *node, uint64_t *version_out);
/* version: as read, or MK_ANY. False if it fails. */
bool mk_node_note_put(struct mk_store *st, const char *scope, const char *node, const char *text,
	uint64_t version);

#define MK_CA_FINGERPRINT 44           /* characters: SHA-256 of the certificate, in base64 */
struct mk_node_ca {
	char fingerprint[MK_CA_FINGERPRINT + 1];       /* "": none is recorded */
	bool is_unknown;               /* nodes have run without recording theirs */
	uint64_t version;              /* for mk_node_ca_put */
};
/* 0 or -MK_EAGAIN. */
int mk_node_ca_get(struct mk_store *st, struct mk_node_ca *out);
/* version: as read, or MK_ANY. 0, -MK_EAGAIN, or -MK_ECONFLICT if the record has changed meanwhile. */
int mk_node_ca_put(struct mk_store *st, const char *fingerprint, uint64_t version);

#endif
