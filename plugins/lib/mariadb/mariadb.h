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

/* The library and the server count whole seconds. */
static inline unsigned mariadb_seconds(int64_t ms)
{
	return (unsigned)((ms + 999) / 1000);
}

/*
 * Connects h, which is new, to one host. An UPDATE then counts the rows that it finds, changed or not.
 * flags: more of CLIENT_... Returns 0; -MK_EIO: h has the error; -MK_ENOENT: MARIADB_NO_ROOTS tells why.
 */
int mariadb_open(MYSQL *h, const struct mysql_conf *conf, const char *host, unsigned long flags);
#define MARIADB_NO_ROOTS "the certificates that this system trusts were not found: set root_certificate"

/* Whether an error is the library's own, after which the connection is of no use. */
bool mariadb_is_lost(unsigned code);

#endif
