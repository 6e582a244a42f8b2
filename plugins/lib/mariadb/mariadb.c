/*
 * mariadb/mariadb.c - opening a connection by libmariadb, for the plugins mysql and sql
 */
#include "mariadb.h"

#include <errmsg.h>

#include <meerkat/server.h>

static const char *or_null(const char *z)
{
	return z != NULL && *z != '\0' ? z : NULL;
}

static bool tls_set(MYSQL *h, const struct mysql_conf *conf)
{
	my_bool yes = 1, verify = (my_bool)(conf->tls == 0);
	const char *roots = or_null(conf->root_certificate);

	if (verify && roots == NULL && (roots = mk_ca_bundle()) == NULL)
		return false;
	mysql_options(h, MYSQL_OPT_SSL_ENFORCE, &yes);
	if (verify)
		mysql_options(h, MYSQL_OPT_SSL_CA, roots);
	mysql_options(h, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
	if (or_null(conf->certificate) != NULL)
		mysql_options(h, MYSQL_OPT_SSL_CERT, conf->certificate);
	if (or_null(conf->private_key) != NULL)
		mysql_options(h, MYSQL_OPT_SSL_KEY, conf->private_key);
	return true;
}

int mariadb_open(MYSQL *h, const struct mysql_conf *conf, const char *host, unsigned long flags)
{
	unsigned connect = mariadb_seconds(conf->connect_timeout);
	unsigned answer = mariadb_seconds(conf->statement_timeout) + 1;
	unsigned no_files = 0, tcp = MYSQL_PROTOCOL_TCP;
	bool is_socket = *host == '/';

	mysql_options(h, MYSQL_OPT_CONNECT_TIMEOUT, &connect);
	mysql_options(h, MYSQL_OPT_READ_TIMEOUT, &answer);
	mysql_options(h, MYSQL_OPT_WRITE_TIMEOUT, &answer);
	mysql_options(h, MYSQL_SET_CHARSET_NAME, "utf8mb4");
	/* A server could ask for files of ours. */
	mysql_options(h, MYSQL_OPT_LOCAL_INFILE, &no_files);
	/* Without it, localhost would be a socket that is somewhere. */
	if (!is_socket)
		mysql_options(h, MYSQL_OPT_PROTOCOL, &tcp);
	if (!is_socket && conf->tls != 2 && !tls_set(h, conf))
		return -MK_ENOENT;
	return mysql_real_connect(h, is_socket ? "localhost" : host, or_null(conf->user),
		or_null(conf->password), or_null(conf->database), (unsigned)conf->port,
		is_socket ? host : NULL, flags | CLIENT_FOUND_ROWS) != NULL ? 0 : -MK_EIO;
}

bool mariadb_is_lost(unsigned code)
{
	return (code >= CR_MIN_ERROR && code <= CR_MAX_ERROR) ||
		(code >= CER_MIN_ERROR && code <= CER_MAX_ERROR);
}
