/*
 * mariadb/mariadb.h - opening a connection by libmariadb, for the plugins mysql and sql
 */
#ifndef MARIADB_MARIADB_H
#define MARIADB_MARIADB_H

#include <mysql.h>
#include <meerkat/types.h>

struct mysql_conf {
	const char *host;              /* several: with commas                  */
	int64_t port;
	const char *database, *user, *password;
	int tls;                       /* index in MYSQL_TLS                    */
	const char *root_certificate, *certificate, *private_key;
	int64_t connect_timeout, statement_timeout;    /* ms                    */
};
#define MYSQL_TLS "verify|require|disable"
#define MYSQL_TLS_DISABLE 2

/* The library and the server count whole seconds. */
static inline unsigned mariadb_seconds(int64_t ms)
{
	return (unsigned)((ms + 999) / 1000);
}

/*
 * Connects h, which is new, to one host. An UPDATE then counts the rows that it finds, changed or not.
 * flags: more of CLIENT_... Returns 0 or -MK_EIO. *refusal_out is a constant text if the settings for TLS
 * can't be met; otherwise it is NULL, and h has the error. After a failure h can only be closed.
 */
int mariadb_open(MYSQL *h, const struct mysql_conf *conf, const char *host, unsigned long flags,
	const char **refusal_out);

/* Whether an error is the library's own, after which the connection is of no use. */
bool mariadb_is_lost(unsigned code);

#endif
