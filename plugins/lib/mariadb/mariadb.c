/*
 * mariadb/mariadb.c - opening a connection by libmariadb, for the plugins mysql and sql
 */
#include "mariadb.h"

#include <errmsg.h>
#include <mysql/plugin_auth.h>
#include <pthread.h>

#include <meerkat/server.h>
#include <meerkat/secret.h>

static const char *or_null(const char *z)
{
	return z != NULL && *z != '\0' ? z : NULL;
}

/*
 * Unless it verifies certificates, libmariadb silently logs in without TLS if the server offers none. The
 * only code of ours that it runs between the server's greeting and the login is an authentication plugin.
 * This one stops there if TLS is not offered. Otherwise it sends an empty response, and the server asks for
 * the plugin that the account really uses, as it does whenever a client has guessed wrong.
 */
static int tls_guard_authenticate(MYSQL_PLUGIN_VIO *vio, MYSQL *h)
{
	if ((h->server_capabilities & CLIENT_SSL) == 0)
		return CR_ERROR;
	return vio->write_packet(vio, NULL, 0) == 0 ? CR_OK : CR_ERROR;
}

/* The library's <mysql/client_plugin.h> can't be included: it needs a header that is not installed. */
#define AUTHENTICATION_PLUGIN 2
static struct {
	struct st_mysql_client_plugin head;
	int (*authenticate)(MYSQL_PLUGIN_VIO *vio, MYSQL *h);
	void *optional[4];             /* functions that newer versions add     */
} tls_guard = { .head = { .type = AUTHENTICATION_PLUGIN, .name = "meerkat_tls_guard" },
	.authenticate = tls_guard_authenticate };

/* It fails if another Meerkat plugin has registered its copy, which then serves both. */
static void tls_guard_register(void)
{
	MYSQL *h = mysql_init(NULL);
	const struct st_mysql_client_plugin *native = h == NULL ? NULL
		: mysql_client_find_plugin(h, "mysql_native_password", AUTHENTICATION_PLUGIN);

	if (native != NULL) {
		tls_guard.head.interface_version = native->interface_version;
		mysql_client_register_plugin(h, &tls_guard.head);
	}
	mysql_close(h);
}

static bool tls_set(MYSQL *h, const struct mysql_conf *conf)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	my_bool yes = 1, verify = (my_bool)(conf->tls == 0);
	const char *roots = or_null(conf->root_certificate);

	if (verify && roots == NULL && (roots = mk_ca_bundle()) == NULL)
		return false;
	mysql_options(h, MYSQL_OPT_SSL_ENFORCE, &yes);
	if (verify) {
		mysql_options(h, MYSQL_OPT_SSL_CA, roots);
	} else {
		pthread_once(&once, tls_guard_register);
		mysql_options(h, MYSQL_DEFAULT_AUTH, tls_guard.head.name);
	}
	mysql_options(h, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
	if (or_null(conf->certificate) != NULL)
		mysql_options(h, MYSQL_OPT_SSL_CERT, conf->certificate);
	if (or_null(conf->private_key) != NULL)
		mysql_options(h, MYSQL_OPT_SSL_KEY, conf->private_key);
	return true;
}

int mariadb_open(MYSQL *h, const struct mysql_conf *conf, const char *host, unsigned long flags,
	const char **refusal_out)
{
	unsigned connect = mariadb_seconds(conf->connect_timeout);
	unsigned answer = mariadb_seconds(conf->statement_timeout) + 1;
	unsigned no_files = 0, tcp = MYSQL_PROTOCOL_TCP;
	bool is_socket = *host == '/', needs_tls = !is_socket && conf->tls != MYSQL_TLS_DISABLE;

	*refusal_out = NULL;
	mysql_options(h, MYSQL_OPT_CONNECT_TIMEOUT, &connect);
	mysql_options(h, MYSQL_OPT_READ_TIMEOUT, &answer);
	mysql_options(h, MYSQL_OPT_WRITE_TIMEOUT, &answer);
	mysql_options(h, MYSQL_SET_CHARSET_NAME, "utf8mb4");
	/* A server could ask for files of ours. */
	mysql_options(h, MYSQL_OPT_LOCAL_INFILE, &no_files);
	/* Without it, localhost would be a socket that is somewhere. */
	if (!is_socket)
		mysql_options(h, MYSQL_OPT_PROTOCOL, &tcp);
	if (needs_tls && !tls_set(h, conf)) {
		*refusal_out = "the certificates that this system trusts were not found: set "
			"root_certificate";
		return -MK_EIO;
	}
	bool is_open = mysql_real_connect(h, is_socket ? "localhost" : host, or_null(conf->user),
		or_null(mk_secret(conf->password)), or_null(conf->database), (unsigned)conf->port,
		is_socket ? host : NULL, flags | CLIENT_FOUND_ROWS) != NULL;
	/* Without a greeting there are no capabilities. */
	bool lacks_tls = is_open ? mysql_get_ssl_cipher(h) == NULL
		: h->server_capabilities != 0 && (h->server_capabilities & CLIENT_SSL) == 0;

	if (needs_tls && lacks_tls)
		*refusal_out = "the server does not offer TLS, which is required unless tls is disable";
	return is_open && *refusal_out == NULL ? 0 : -MK_EIO;
}

bool mariadb_is_lost(unsigned code)
{
	return (code >= CR_MIN_ERROR && code <= CR_MAX_ERROR) ||
		(code >= CER_MIN_ERROR && code <= CER_MAX_ERROR);
}
