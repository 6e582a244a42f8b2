/*
 * main/delays.c - see delays.h
 */
#include "main/delays.h"

#include <sys/param.h>
#include "conf/fill.h"
#include "ctl/cmd.h"
#include "main/inside.h"
#include "main/retention_clock.h"
#include "retention/upgrade.h"
#include "store/store.h"
#include "base/ban.h"

#define PERIOD_USEC INT64_C(600000000)
#define RETRY_USEC INT64_C(30000000)
#define BUSY_MS 1000

static mk_usec last_started;
static bool has_changes;
static _Atomic bool has_job, has_failed;

void mk_app_load_delays(const struct mk_config *c)
{
	const struct mk_table **tables = mk_app_tables(c);
	struct mk_store *st = mk_store_new();
	const int upgrade = mk_retention_upgrade_load(st, &mk_retention_table, tables);

	if (mk_delays_load(st) < 0 || upgrade < 0)
		mk_log(NULL, MK_WARN,
			"the former limits can't be read or stored, so old data may stay longer", "table=%s",
			mk_former_table.name);
	mk_store_free(&st);
	mk_free(tables);
}

void mk_app_start_delays(void)
{
	struct mk_store *st = mk_store_new();

	mk_delays_start(st, mk_main_call);
	mk_store_free(&st);
	last_started = mk_now_usec();
	has_changes = false;
	has_failed = !mk_delays_are_stored();
}

void mk_app_preview_delays(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();

	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		const struct mk_plugin *p = x->module->plugin;
		const char *type = x->type->name;

		if (mk_conf_next_deleting(p->conf, NULL) == NULL ||
			!mk_plugin_is_wanted(c, x->type != mk_global_type ? type : NULL, p->name))
			continue;
		const struct mk_node *settings = mk_plugin_settings(c, x->module, type, &type);
		void *values = mk_arena_alloc(a, p->conf->struct_size);

		if (mk_conf_fill(p->conf, settings, p->name, a, NULL, values) == 0)
			mk_delay_preview(x->inst, values, d);
	}
	mk_arena_free(&a);
}

void mk_app_hurry_delays(void)
{
	has_changes = true;
}

static void refresh(struct mk_job *j, void *st)
{
	has_failed = mk_delays_refresh(st, NULL) != 0;
	mk_store_job_end(st);
	mk_free(j);
	has_job = false;
}

int mk_app_tick_delays(int most_ms)
{
	if (has_job)
		return MIN(BUSY_MS, most_ms);
	const int64_t left_ms = (last_started + (has_failed ? RETRY_USEC : PERIOD_USEC) - mk_now_usec()) /
		1000;

	if (left_ms > 0 && !has_changes)
		return (int)MIN(left_ms, most_ms);
	struct mk_job *job = mk_alloc(sizeof *job);

	job->run = refresh;
	last_started = mk_now_usec();
	has_changes = false;
	has_job = true;
	mk_pool_submit(mk_cmd_pool, job);
	return MIN(BUSY_MS, most_ms);
}
