/*
 * remote/audit.c - see audit.h
 */
#include "audit.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "../../plugins/lib/host-list/host_list.h"

void audit_attach(struct mk_inst *i, struct mk_backend_db *db)
{
	if (i != NULL)
		mk_inst_set_data(i, db);
}

void audit_detach(struct mk_inst *i, const struct mk_backend_db *db)
{
	if (i != NULL && mk_inst_data(i) == db)
		mk_inst_set_data(i, NULL);
}

void audit_warn(struct audit *a, const char *advice, const char *fmt, ...)
{
	char finding[512];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(finding, sizeof finding, fmt, ap);
	va_end(ap);
	mk_check_report(a->check, MK_CHECK_WARNING, a->plugin, a->host, advice, "%s", finding);
	a->has_warned = true;
}

bool audit_next_host(const struct audit *a, const char **list, char *host, size_t size)
{
	return strchr(a->host, ',') != NULL && host_list_next(list, host, size);
}

void audit_host_failed(struct audit *a, const char *host, const char *reason)
{
	audit_warn(a, "start or repair that host, or correct the backend's setting `host`",
		"its host %s fails, so it can't take over: %s", host, reason);
}

void audit_refused(struct audit *a, const char *reason)
{
	mk_check_report(a->check, MK_CHECK_ERROR, a->plugin, a->host, "correct the login in the database, or "
		"correct the backend's settings and restart", "refuses new connections: %s", reason);
}

void audit_unreachable(struct audit *a, const char *reason)
{
	/* If the database is down, the core has reported that. */
	mk_check_cause(a->check, "storage", "");
	mk_check_report(a->check, MK_CHECK_ERROR, a->plugin, a->host, "if the database is at its limit of "
		"connections, raise that, or lower the backend's `connections`",
		"refuses new connections: %s", reason);
}

void audit_writes_refused(struct audit *a, const char *reason)
{
	mk_check_report(a->check, MK_CHECK_ERROR, a->plugin, a->host, "give a full database more space; else "
		"make it writable for the backend's user, or name the primary in `host`",
		"refuses writes: %s", reason);
	a->has_warned = true;
}

void audit_hidden(struct audit *a, const char *name)
{
	a->hidden = a->hidden == NULL ? name
		: mk_arena_printf(mk_check_arena(a->check), "%s, %s", a->hidden, name);
}

static bool is_unsafe(const struct audit_setting *s, const char *value)
{
	for (const char *start = s->unsafe; *start != '\0'; ) {
		size_t n = strcspn(start, "|");

		if (strncasecmp(value, start, n) == 0)
			return true;
		start += n + (start[n] == '|');
	}
	return false;
}

void audit_compare(struct audit *a, const struct audit_setting *s, const char *value)
{
	if (value == NULL)
		audit_hidden(a, s->name);
	else if (is_unsafe(s, value))
		audit_warn(a, mk_arena_printf(mk_check_arena(a->check), "set %s to %s in the database and "
			"its replicas", s->name, s->needed), "has %s %s, so %s", s->name, value,
			s->consequence);
}

void audit_end(struct audit *a)
{
	if (a->hidden != NULL)
		mk_check_report(a->check, MK_CHECK_SKIPPED, a->plugin, a->host,
			"compare the database's settings with the manual", "does not show %s", a->hidden);
	else if (!a->has_warned)
		mk_check_report(a->check, MK_CHECK_OK, a->plugin, a->host, NULL,
			"is set up to keep what it has acknowledged");
}
