/*
 * region.c - one domain in several regions: the plugin's descriptor, which starts and stops its parts
 */
#include "region.h"

#include <meerkat/check.h>

#include "announce.h"
#include "changes.h"
#include "carry.h"
#include "conf.h"
#include "conn.h"
#include "decommission.h"
#include "directory.h"
#include "domains.h"
#include "locate.h"
#include "move.h"
#include "peers.h"
#include "place.h"
#include "placement.h"
#include "queue.h"
#include "registry.h"
#include "removal.h"
#include "replace.h"
#include "rpc.h"
#include "secret.h"
#include "setup.h"
#include "status.h"

/* The plugin's jobs may wait for other regions, so they have threads of their own. */
#define JOB_THREADS 16

struct mk_inst *region_inst;

/* Also after a start that failed half way. */
static void stop(struct mk_inst *)
{
	locate_stop();
	rpc_stop();
	placement_stop();
	directory_stop();
	peers_stop();
	registry_stop();
	region_inst = NULL;
}

static int load(struct mk_module *m) { return queue_load(m); }

static int start(struct mk_inst *i)
{
	int r = mk_job_threads(i, JOB_THREADS);

	region_inst = i;
	conn_start();
	peers_start();
	rpc_start();
	if (r == 0)
		r = registry_start(i, peers_update);
	place_start();
	announce_start();
	decommission_start();
	if (r == 0)
		r = directory_start(i);
	if (r == 0)
		r = carry_start(i);
	if (r == 0)
		r = placement_start(i);
	if (r == 0)
		r = locate_start(i);
	if (r == 0)
		r = queue_start(i);
	if (r == 0)
		r = move_start(i);
	if (r == 0)
		r = removal_start(i);
	if (r == 0)
		r = domains_start(i);
	if (r == 0)
		r = replace_start(i);
	if (r < 0)
		stop(i);
	return r;
}

static int worker_start(struct mk_inst *i)
{
	(void)i;
	peers_worker_start();
	rpc_worker_start();
	status_worker_start();
	queue_worker_start(i);
	return 0;
}

static void worker_stop(struct mk_inst *)
{
	queue_worker_stop();
	peers_worker_stop();
	status_worker_stop();
}

static const struct mk_table *const tables[] = {
	&registry_table,
	&changes_table,
	&move_table, &removal_table, &domains_table, &domain_log_table, &domain_cursor_table,
	&queue_table, &receipts_table,
	NULL
};

static const struct mk_command *const commands[] = {
	&setup_ca, &setup_join, &setup_address, &setup_listen, &status_command,
	&where_command, &place_command,
	&move_command, &replace_command, &decommission_command, &secret_command,
	NULL
};

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_listener(r, "region", "no other region can connect");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = status_health };

MK_PLUGIN(region, "region", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "One domain in several regions", .license = "BSD-2-Clause", .conf = &region_schema,
	.tables = tables, .metrics = region_metrics, .commands = commands, .transport = &conn_transport,
	.load = load, .start = start, .stop = stop, .worker_start = worker_start, .worker_stop = worker_stop,
	.checks = &checks)
