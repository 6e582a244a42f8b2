/*
 * node/inherit.c - hands this node's identity to the new process in an upgrade
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/array.h>
#include "cluster/node/local.h"
#include "base/ban.h"

uint64_t mk_node_lend(char text[MK_NODE_IDENTITY], int *fd_out)
{
	struct mk_node_view v = { 0 };
	int others = 0;

	mk_node_look(&v);
	for (size_t k = 1; k < v.n; k++)
		others += v.node[k].state <= MK_MEMBER_SUSPECT && !v.node[k].is_joining;
	mk_free(v.node);
	/* Without the last word, version 0.4.0 would go on without a lease. */
	snprintf(text, MK_NODE_IDENTITY, "%s %s %d leases", mk_local.name, mk_local.address, others);
	*fd_out = mk_sockets_listener(mk_local.sockets);
	return mk_local.epoch;
}

void mk_node_inherit(uint64_t epoch, const char *text, int fd)
{
	struct mk_buf own = { 0 };

	mk_buf_printf(&own, "%s %s ", mk_local.name, mk_local.address);
	if (strncmp(text, mk_buf_z(&own), own.n) == 0) {
		mk_local.epoch = epoch;
		mk_local.listener = fd;
		mk_local.is_inherited = true;
		mk_local.others = (int)strtol(text + own.n, NULL, 10);
	} else {
		close(fd);
	}
	mk_buf_free(&own);
}

void mk_node_inherit_account(uint64_t account)
{
	MK_PUSH(mk_local.open.v, mk_local.open.n) = account;
}

void mk_node_adopt_inherited(void)
{
	for (size_t k = 0; k < mk_local.open.n; k++)
		mk_homes_adopt(mk_local.tables.homes, mk_local.open.v[k]);
	mk_free(mk_local.open.v);
	mk_local.open.v = NULL;
	mk_local.open.n = 0;
}
