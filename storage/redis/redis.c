/*
 * redis/redis.c - storage in Redis or Valkey
 */
#include "inner.h"

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct redis_conf *c = mk_conf_view_values(v);

	if (c->host == NULL || *c->host == '\0') {
		mk_conf_refuse(v, d, "host", "must name a server, or its socket");
		return -MK_EINVAL;
	}
	if (c->prefix == NULL || strlen(c->prefix) > 64) {
		mk_conf_refuse(v, d, "prefix", "may have 64 bytes");
		return -MK_EINVAL;
	}
	if (c->tls == REDIS_TLS_DISABLE && (c->root_certificate != NULL || c->certificate != NULL)) {
		mk_conf_refuse(v, d, "tls", "must be verify or require if a certificate is set");
		return -MK_EINVAL;
	}
	return 0;
}

#define C struct redis_conf
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(C, host, const char *, MK_CONF_STRING, 0, "localhost", NULL,
		"Name or address of the server, or the path of its socket. Of several, with commas "
		"between them, the one that is no replica is used."),
	MK_CONF_FIELD(C, port, int64_t, MK_CONF_INT, 0, "6379", "1..65535", "Port of the server."),
	MK_CONF_FIELD(C, database, int64_t, MK_CONF_INT, 0, "0", "0..10000",
		"Number of the database."),
	MK_CONF_FIELD(C, user, const char *, MK_CONF_STRING, 0, NULL, NULL,
		"User who logs in. Not set: the default user."),
	MK_CONF_FIELD(C, password, const char *, MK_CONF_SECRET, 0, NULL, NULL,
		"Password of the user."),
	MK_CONF_FIELD(C, prefix, const char *, MK_CONF_STRING, 0, "meerkat:", NULL,
		"What the names of all keys begin with."),
	MK_CONF_FIELD(C, sentinel_master, const char *, MK_CONF_STRING, 0, NULL, NULL,
		"Name under which Sentinel knows the master. If it is set, host and port are those of the "
		"Sentinels, which are asked where the master is."),
	MK_CONF_FIELD(C, sentinel_password, const char *, MK_CONF_SECRET, 0, NULL, NULL,
		"Password that the Sentinels ask for."),
	MK_CONF_FIELD(C, timeout, int64_t, MK_CONF_DURATION, 0, "5s", "100ms..1m",
		"Time limit for connecting, and for each answer."),
	MK_CONF_FIELD(C, tls, int, MK_CONF_ENUM, 0, "disable", REDIS_TLS_MODES,
		"How TLS is used, also with Sentinels. verify checks the server's certificate and its name; "
		"require accepts any certificate. A socket has no TLS."),
	MK_CONF_FIELD(C, root_certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"File of CA certificates that may sign the server's. Not set: those of the system."),
	MK_CONF_FIELD(C, certificate, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Certificate that Meerkat shows if the server asks for one."),
	MK_CONF_FIELD(C, private_key, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Private key of that certificate."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(C, items);

MK_PLUGIN(redis, "redis",
	.version = "1.0", .summary = "Storage in Redis, for tables that need no search",
	.license = "BSD-2-Clause", .flags = MK_PLUGIN_GLOBAL, .conf = &schema,
	.check = check, .backend = &redis_backend)
