/*
 * mysql/health.c - for `meerkatctl check`: the settings of MariaDB or MySQL that keep data safe
 */
#include "inner.h"

#include <meerkat/connection.h>

#include "../../plugins/lib/host-list/host_list.h"

#define PACKET_MIN (16 << 20)          /* MariaDB's default                     */

const char settings_query[] =
	"SELECT @@innodb_flush_log_at_trx_commit, @@log_bin, @@sync_binlog, "
	"@@max_allowed_packet, @@binlog_format";
enum { FLUSH_LOG, HAS_BINLOG, SYNC_BINLOG, PACKET, BINLOG_FORMAT };

static const struct audit_setting flush_log = { "innodb_flush_log_at_trx_commit", "1", "0|2",
	"a power cut loses its latest writes" };
static const struct audit_setting binlog_format = { "binlog_format", "ROW", "STATEMENT",
	"it refuses Meerkat's writes" };

void settings_compare(void *arg, unsigned, struct answer *answer)
{
	MYSQL_ROW row = answer->rows != NULL ? mysql_fetch_row(answer->rows) : NULL;
	struct audit *a = arg;

	if (row == NULL)
		return;
	audit_compare(a, &flush_log, row[FLUSH_LOG]);
	if (row_int(row, HAS_BINLOG) != 0 && row_int(row, SYNC_BINLOG) != 1)
		audit_warn(a, "set sync_binlog to 1 in the database", "has sync_binlog %lld, so a power cut "
			"can lose its latest writes", (long long)row_int(row, SYNC_BINLOG));
	if (row_int(row, HAS_BINLOG) != 0)
		audit_compare(a, &binlog_format, row[BINLOG_FORMAT]);
	if (row_int(row, PACKET) < PACKET_MIN)
		audit_warn(a, "set max_allowed_packet to 64M in the database", "has max_allowed_packet %lld, "
			"so it can refuse rows of half that size", (long long)row_int(row, PACKET));
	audit_end(a);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct mysql_conf *c = conf;
	char host[256];

	for (const char *list = c->host; list != NULL && host_list_next(&list, host, sizeof host);)
		mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection),
			.key = "host", .host = host, .port = (uint16_t)c->port,
			.tls = c->tls == MYSQL_TLS_DISABLE ? MK_TLS_DISABLE : MK_TLS_VERIFY });
}

const struct mk_checks health_checks = { .size = sizeof health_checks, .health = check_health,
	.services = check_services, .connections = connections };
