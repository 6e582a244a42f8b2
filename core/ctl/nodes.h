/*
 * ctl/nodes.h - commands that run on other nodes of the cluster
 */
#ifndef MK_CTL_NODES_H
#define MK_CTL_NODES_H

#include "ctl/cmd.h"

struct mk_pool;

/* Whether c runs on another node, or on several. about_out: then the address whose home that is, or
 * NULL: on all. */
bool mk_cmd_is_elsewhere(const struct mk_command *c, const json_t *args, struct mk_jid **about_out);
/* What it answers there. Takes about. In a job that is inside no plugin: it may wait for minutes. */
json_t *mk_cmd_elsewhere(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	struct mk_jid *about);
/* Runs a command, whose place is HERE, on all nodes, after c has changed what they share. Who did not do
 * it is named in c's answer. args: taken. In a job. */
void mk_cmd_tell_nodes(struct mk_cmd *c, const char *command, json_t *args);

/* Names the nodes that can't be reached, as they may have sessions of who, which end when they are back
 * (mk_ended_note). False: there are none. Jobs only. */
bool mk_cmd_warn_of_lost(struct mk_cmd *c, const struct mk_jid *who);

/* alike.c: whether all nodes run the same plugins. */
void mk_alike_start(void);             /* main thread, before there are other nodes */
void mk_alike_changed(void);           /* main thread: what runs here, maybe    */
void mk_alike_stop(void);
/* A line for each difference. Any thread. */
void mk_alike_tell(struct mk_buf *out);

/* Runs what other nodes ask for on these threads, which do nothing else. Taken. Main thread, before
 * there are other nodes. */
void mk_cmd_nodes_start(struct mk_pool *threads);
/* Finishes what they asked for. Main thread; workers still run, no other node is there any more. */
void mk_cmd_nodes_stop(void);

#endif
