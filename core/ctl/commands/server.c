/*
 * ctl/commands/server.c - the server itself
 */
#include "ctl/commands/commands.h"

#include <unistd.h>

#include "base/memory.h"
#include "base/metric.h"
#include "base/version.h"
#include "ctl/ctl.h"
#include "domain/domain.h"
#include "loop/waiting.h"
#include "loop/worker.h"
#include "store/journal.h"
#include "store/store.h"
#include "base/ban.h"

static void one_later(void *arg, const char *setting)
{
	struct mk_buf *b = arg;
	mk_buf_printf(b, "%s%s", b->n != 0 ? ", " : "", setting);
}
static void later_main(void *arg) { mk_server->later(one_later, arg); }

COMMAND(status, "status", "GET /status", "Tells whether the server runs, since when, and whether it needs a "
	"restart.",
	NULL, .result = "version, pid:int, uptime_s:int, config, waits_for_restart, not_serving, not_ready")
{
	struct mk_buf later = { 0 }, why = { 0 };
	enum mk_waiting cause;

	UNUSED;
	mk_server->call(later_main, &later);      /* not while it is stopping      */
	mk_cmd_str(c, "version", mk_version);
	mk_cmd_int(c, "pid", getpid());
	mk_cmd_int(c, "uptime_s", (mk_now_usec() - mk_server->started()) / 1000000);
	mk_cmd_str(c, "config", mk_server->config()->path);
	mk_cmd_str(c, "waits_for_restart", later.n != 0 ? mk_buf_z(&later) : NULL);
	if ((cause = mk_waiting_cause()) != MK_WAITING_NONE) {
		mk_waiting_describe(cause, &why);
		mk_cmd_str(c, mk_waiting_stops_work(cause) ? "not_serving" : "not_ready", mk_buf_z(&why));
	}
	mk_buf_free(&why);
	mk_buf_free(&later);
	return 0;
}

struct backends { int64_t n, healthy; };
static void count_backend(void *arg, const char *, const char *, bool healthy,
	unsigned, unsigned)
{
	struct backends *b = arg;

	b->n++;
	b->healthy += healthy;
}

COMMAND(stats, "stats", "GET /stats",
	"Shows the current numbers of sessions, streams, stanzas and jobs.", NULL,
	.result = "sessions:int, streams_before_login:int, domains:int, workers:int, uptime_s:int, "
		"memory_bytes:int, journal_records:int, journal_live:int, journal_bytes:int, "
		"journal_syncs:int, journal_errors:int, backends:int, backends_healthy:int, "
		"rows_to_be_written:int, bytes_to_be_written:int")
{
	struct mk_open open = mk_count_open();
	struct mk_journal_stats j = { 0 };
	struct backends b = { 0, 0 };

	UNUSED;
	mk_stores_each(count_backend, &b);
	mk_cmd_int(c, "sessions", open.sessions);
	mk_cmd_int(c, "streams_before_login", open.preauth);
	mk_cmd_int(c, "domains", mk_domain_count());
	mk_cmd_int(c, "workers", mk_worker_count);
	mk_cmd_int(c, "uptime_s", (mk_now_usec() - mk_server->started()) / 1000000);
	mk_cmd_int(c, "memory_bytes", mk_resident_bytes());
	if (mk_journal_is_open())
		mk_journal_stats(&j);
	mk_cmd_int(c, "journal_records", (int64_t)j.records);
	mk_cmd_int(c, "journal_live", (int64_t)j.live);
	mk_cmd_int(c, "journal_bytes", (int64_t)j.bytes);
	mk_cmd_int(c, "journal_syncs", (int64_t)j.syncs);
	mk_cmd_int(c, "journal_errors", (int64_t)j.errors);
	mk_cmd_int(c, "backends", b.n);
	mk_cmd_int(c, "backends_healthy", b.healthy);
	mk_cmd_int(c, "rows_to_be_written", mk_append_queued());
	mk_cmd_int(c, "bytes_to_be_written", mk_append_queued_bytes());
	return 0;
}

static int64_t memory_row(struct mk_cmd *c, const char *use, int64_t bytes)
{
	bytes = bytes > 0 ? bytes : 0;
	mk_cmd_row(c);
	mk_cmd_str(c, "use", use);
	mk_cmd_int(c, "bytes", bytes);
	mk_cmd_int(c, "percent", bytes / (mk_memory_limit() / 100));
	return bytes;
}

COMMAND_AT(MK_CMD_ALL, memory, "memory", "GET /memory",
	"Shows what the memory is used for, in bytes and in per cent of limits.memory.", NULL, NULL,
	.result = "[use, bytes:int, percent:int]")
{
	int64_t total, known = 0;

	UNUSED;
	mk_memory_read_cgroup();
	total = mk_memory_measure();
	for (unsigned use = 0; use < MK_MEMORY_USES; use++)
		known += memory_row(c, mk_memory_use_name(use), mk_memory_charged(use));
	known += memory_row(c, "writes", mk_append_queued_bytes());
	memory_row(c, "other", total - known);
	memory_row(c, "total", total);
	memory_row(c, "limit", mk_memory_limit());
	return 0;
}

static const struct mk_arg args_metrics[] = {
	{ "plain", MK_ARG_FLAG, true, "in the older text format of Prometheus, which promtool reads" },
	{ 0 }
};
COMMAND(metrics, "metrics", "GET /metrics", "Prints all metrics as OpenMetrics text.", args_metrics)
{
	struct mk_buf b = { 0 };

	UNUSED;
	if (mk_cmd_flag(c, "plain"))
		mk_metrics_text_plain(&b);
	else
		mk_metrics_text(&b);
	mk_cmd_text(c, "%s", mk_buf_z(&b));
	mk_buf_free(&b);
	return 0;
}

/* Samples, with their labels in the name. */
COMMAND_AT(MK_CMD_ALL, cluster_metrics, "cluster metrics", "GET /cluster/metrics",
	"Lists the metrics of all nodes.", NULL, NULL, .result = "[metric, value:int]")
{
	struct mk_buf b = { 0 }, name = { 0 };

	UNUSED;
	mk_metrics_text_plain(&b);
	for (const char *line = mk_buf_z(&b); *line != '\0'; ) {
		size_t n = strcspn(line, "\n"), value = n;

		while (value > 0 && line[value - 1] != ' ')
			value--;
		if (*line != '#' && value > 0) {
			mk_buf_clear(&name);
			mk_buf_printf(&name, "%.*s", (int)value - 1, line);
			mk_cmd_row(c);
			mk_cmd_str(c, "metric", mk_buf_z(&name));
			mk_cmd_int(c, "value", (int64_t)strtod(line + value, NULL));
		}
		line += n + (line[n] != '\0');
	}
	mk_buf_free(&name);
	mk_buf_free(&b);
	return 0;
}

COMMAND(stop, "stop", "POST /stop", "Stops the server in an orderly way.", NULL)
{
	UNUSED;
	mk_server->quit();
	mk_cmd_text(c, "stopping\n");
	return 0;
}

struct lines { struct mk_cmd *c; int n; };
static void reload_line(void *arg, const char *setting, const char *from, const char *to,
	const char *need)
{
	struct lines *l = arg;

	l->n++;
	mk_cmd_row(l->c);
	mk_cmd_str(l->c, "setting", setting);
	mk_cmd_str(l->c, "from", from);
	mk_cmd_str(l->c, "to", to);
	mk_cmd_str(l->c, "needs", need);
}
static int do_reload(struct mk_cmd *c, struct mk_diag *d)
{
	struct lines l = { c, 0 };
	int r = mk_server->reload((mk_cmd_flag(c, "dry-run") ? MK_RELOAD_DRY_RUN : 0u) |
		(mk_cmd_flag(c, "force") ? MK_RELOAD_FORCED : 0u), d, reload_line, &l);

	if (r >= 0 && l.n == 0)
		mk_cmd_none(c, "nothing changed");
	if (r >= 0 && d->count != 0)
		mk_buf_addz(&c->warning, mk_diag_text(d));
	return r;
}

static const struct mk_arg args_reload[] = {
	{ "dry-run", MK_ARG_FLAG, true, "only tell what would change" },
	{ "force", MK_ARG_FLAG, true, "even if no domain or no listener is left" }, { 0 }
};
COMMAND(reload, "reload", "POST /reload", "Reads the configuration again and applies it.", args_reload,
	.result = "[setting, from, to, needs]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_reload);
}

char *mk_ctl_upgraded(const char *version, const struct mk_upgrade_losses *losses, const char *why_not)
{
	json_t *o = version != NULL
		? json_pack("{s:b, s:[{s:s, s:s, s:I, s:I, s:I, s:s}], s:b}", "ok", 1, "rows",
			"from", mk_version, "to", version, "disconnected", (json_int_t)losses->disconnected,
			"can_resume", (json_int_t)losses->can_resume, "rooms_lost", (json_int_t)losses->rooms,
			"reasons", losses->reasons, "record", 1)
		: json_pack("{s:b, s:s, s:s}", "ok", 0, "error", why_not, "code", "failed");
	char *text = json_dumps(o, JSON_COMPACT), *line = mk_strdup(text != NULL ? text : "{}");

	free(text);
	json_decref(o);
	return line;
}

static int do_forecast(struct mk_cmd *c, struct mk_diag *d)
{
	struct mk_upgrade_losses losses;
	struct mk_buf reasons = { 0 };
	int r = mk_server->upgrade_forecast(&losses, &reasons, d);

	if (r == 0 && mk_cmd_flag(c, "strict") && reasons.n != 0) {
		mk_diag_add(d, "--strict would refuse an upgrade that loses %s", losses.reasons);
		r = -MK_ECONFLICT;
	} else if (r == 0) {
		mk_cmd_int(c, "disconnected", losses.disconnected);
		mk_cmd_int(c, "can_resume", losses.can_resume);
		mk_cmd_int(c, "rooms_lost", losses.rooms);
		mk_cmd_str(c, "reasons", losses.reasons);
	}
	mk_buf_free(&reasons);
	return r;
}

/* The settings must take effect even if the upgrade is refused, and may be what lifts the refusal. A failure
 * does not stop the upgrade, because the new program may know settings that this one does not. */
static void reload_before_upgrade(void *diag)
{
	struct mk_diag why = { 0 };

	if (mk_server->reload(0, &why, NULL, NULL) < 0)
		mk_diag_add(diag, "the reload has failed: %s", mk_diag_text(&why));
	mk_diag_fini(&why);
}

static const struct mk_arg args_upgrade[] = {
	{ "wait", MK_ARG_INT, true, "seconds that the new program may take to start (60)" },
	{ "or-reload", MK_ARG_FLAG, true, "reload the configuration, and upgrade if the program is new" },
	{ "dry-run", MK_ARG_FLAG, true, "only tell how many clients would be disconnected, and why" },
	{ "strict", MK_ARG_FLAG, true, "refuse if a client would be disconnected or a room lost" },
	{ 0 }
};
COMMAND(upgrade, "upgrade", "POST /upgrade",
	"Starts the installed program and its plugins in the place of those that run. "
	"If that fails, the server goes on as it is.", args_upgrade,
	.result = "from, to, disconnected:int, can_resume:int, rooms_lost:int, reasons, "
		"[setting, from, to, needs]")
{
	int64_t wait_s = mk_cmd_arg_int(c, "wait", 60);
	struct mk_diag d = { 0 };
	int answer_to, r;

	UNUSED;
	if (mk_cmd_flag(c, "or-reload") && !mk_server->is_replaced())
		return mk_cmd_on_main(c, do_reload);
	if (wait_s < 1 || wait_s > 3600)
		return mk_cmd_fail(c, -MK_EINVAL, "'wait' is a number from 1 to 3600");
	if (mk_cmd_flag(c, "dry-run"))
		return mk_cmd_on_main(c, do_forecast);
	if (mk_cmd_flag(c, "or-reload"))
		mk_server->call(reload_before_upgrade, &d);
	answer_to = mk_cmd_take_over(c);
	r = mk_server->upgrade(answer_to, wait_s * 1000, mk_cmd_flag(c, "strict"), &d);
	if (r < 0) {
		c->is_taken = false;
		if (answer_to >= 0)
			close(answer_to);
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	}
	mk_diag_fini(&d);
	return r;
}

static const char *const arg_types[] = { "", "text", "integer", "jid", "domain", "secret", "flag",
	"words", "file", "new-file", "object", "list" };
/* {"words": ["both", "to"]} or {"command": "plugin list", "key": "plugin"}. */
static json_t *describe_values(const struct mk_arg_values *v)
{
	json_t *words = json_array();

	if (v->words == NULL) {
		json_decref(words);
		return json_pack("{s:s, s:s}", "command", v->command, "key", v->key);
	}
	for (const char *w = v->words; *w != '\0'; w += strcspn(w, "|"), w += *w == '|')
		json_array_append_new(words, json_stringn(w, strcspn(w, "|")));
	return json_pack("{s:o}", "words", words);
}

static bool describe_one(void *arg, const struct mk_command *cmd, const struct mk_module *m)
{
	struct mk_cmd *c = arg;
	json_t *args = json_array();

	for (const struct mk_arg *a = cmd->args; a != NULL && a->name != NULL; a++) {
		const struct mk_arg_values *v = mk_cmd_values(cmd, a->name);
		json_t *arg = json_pack("{s:s, s:s, s:b, s:s}", "name", a->name,
			"type", arg_types[mk_arg_type(a)],
			"optional", a->optional || mk_arg_type(a) == MK_ARG_FLAG,
			"doc", a->doc);
		if (v != NULL)
			json_object_set_new(arg, "values", describe_values(v));
		if (a->type & MK_ARG_REMOVABLE)
			json_object_set_new(arg, "removable", json_true());
		json_array_append_new(args, arg);
	}
	mk_cmd_row(c);
	mk_cmd_str(c, "name", cmd->name);
	mk_cmd_str(c, "doc", cmd->doc);
	mk_cmd_str(c, "plugin", m != NULL ? m->plugin->name : "");
	mk_cmd_bool(c, "for_domain", mk_cmd_who(cmd) & MK_CMD_FOR_DOMAIN);
	mk_cmd_bool(c, "for_account", mk_cmd_who(cmd) & (MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_OWNER));
	mk_cmd_bool(c, "for_all", mk_cmd_who(cmd) & MK_CMD_FOR_ALL);
	mk_cmd_str(c, "rest", mk_cmd_rest(cmd));
	mk_cmd_json(c, "args", args);
	mk_cmd_json(c, "result", mk_cmd_describe_result(cmd));
	return true;
}
static void describe_main(void *arg) { mk_commands_each(describe_one, arg); }
COMMAND_FOR(MK_CMD_FOR_ALL, MK_CMD_HERE, commands, "commands", "GET /commands",
	"Prints a table of all commands, for other programs.", NULL, NULL,
	.result = "[name, doc, plugin, for_domain:bool, for_account:bool, for_all:bool, rest, args:list, "
		"result:object]")
{
	UNUSED;
	return mk_server->call(describe_main, c) ? 0 : mk_cmd_stopping(c);
}

const struct mk_command *const mk_commands_server[] = {
	&command_status, &command_stats, &command_metrics, &command_cluster_metrics, &command_stop,
	&command_reload, &command_memory,
	&command_upgrade, &command_commands, NULL
};
