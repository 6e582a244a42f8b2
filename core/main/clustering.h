/*
 * main/clustering.h - what makes this server a node of a cluster
 *
 * The core knows nothing of other nodes. What does is linked to it, and sets the pointer before
 * main() begins. It is used if the configuration has a section `cluster`.
 */
#ifndef MK_MAIN_CLUSTERING_H
#define MK_MAIN_CLUSTERING_H

#include <meerkat/store.h>
#include "conf/config.h"
#include "main/handover.h"

/* Main thread. 0, or -MK_E... after a line in d. */
struct mk_clustering {
	const struct mk_table *const *tables;          /* ends with NULL        */
	int  (*open)(const struct mk_config *c, struct mk_diag *d);    /* storage is open */
	int  (*start)(struct mk_diag *d);      /* all but listeners runs        */
	/* Until this node knows where all accounts are, or has looked for others long enough. */
	void (*await)(void);
	/* Another node has sent it on, while this one was away: the journal's replay leaves it out. */
	bool (*was_handed_on)(const struct mk_stanza *s);
	void (*leave)(void);                   /* other nodes go on with what is open here */
	/* Workers still run; also after a failure. is_replaced: another process goes on as this node, so the
	 * others hear nothing. */
	void (*stop)(bool is_replaced);
	/* The settings, or what is in the files that they name, may have changed. */
	int  (*renew)(const struct mk_config *c, struct mk_diag *d);

	/* ---- for an upgrade (handover.h) ---- */
	/* Other nodes have all that was said to them. Workers are hushed. */
	bool (*is_at_rest)(void);
	/* Who this node is, for the process that goes on as it; fd stays this one's. */
	uint64_t (*lend)(char text[MK_WORD_TEXT], int *fd_out);
	/* The new process, between open and start. Takes fd. */
	void (*inherit)(uint64_t epoch, const char *text, int fd);
};
extern const struct mk_clustering *mk_clustering;

#endif
