/*
 * redis-client/master.h - connecting to the master of a Redis installation, and the settings for that
 */
#ifndef REDIS_MASTER_H
#define REDIS_MASTER_H

#include "../host-list/host_list.h"
#include "client.h"
#include "errors.h"

#define REDIS_PREFIX_MAX 64

/* Must be the first member of a plugin's settings. */
struct redis_target {
	const char *host;              /* several: with commas                  */
	int64_t port, database;
	const char *user, *password;
	const char *sentinel_master;   /* set: host and port are Sentinels'     */
	const char *sentinel_password;
	int64_t timeout;               /* ms                                    */
	int tls;                       /* enum mk_tls_policy                    */
	const char *root_certificate, *certificate, *private_key;
};

#define REDIS_TARGET_ITEM(field, type, kind, flags, dflt, range, doc) \
	MK_CONF_FIELD(struct redis_target, field, type, kind, flags, dflt, range, doc)
/* Items of a plugin's schema. flags: 0 or MK_CONF_RELOAD. */
#define REDIS_TARGET_ITEMS(flags) \
	REDIS_TARGET_ITEM(host, const char *, MK_CONF_STRING, (flags) | MK_CONF_PER_NODE, "localhost", NULL, \
		"Name or address of the server, or the path of its socket. Of several, with commas " \
		"between them, the one that is no replica is used."), \
	REDIS_TARGET_ITEM(port, int64_t, MK_CONF_INT, (flags) | MK_CONF_PER_NODE, "6379", "1..65535", \
		"Port of the server."), \
	REDIS_TARGET_ITEM(database, int64_t, MK_CONF_INT, flags, "0", "0..10000", \
		"Number of the database."), \
	REDIS_TARGET_ITEM(user, const char *, MK_CONF_STRING, (flags) | MK_CONF_PER_NODE, NULL, NULL, \
		"User who logs in. Not set: the default user."), \
	REDIS_TARGET_ITEM(password, const char *, MK_CONF_SECRET, (flags) | MK_CONF_PER_NODE, NULL, NULL, \
		"Password of the user."), \
	REDIS_TARGET_ITEM(sentinel_master, const char *, MK_CONF_STRING, flags, NULL, NULL, \
		"Name under which Sentinel knows the master. If it is set, host and port are those of " \
		"the Sentinels, which are asked where the master is."), \
	REDIS_TARGET_ITEM(sentinel_password, const char *, MK_CONF_SECRET, flags, NULL, NULL, \
		"Password that the Sentinels ask for."), \
	REDIS_TARGET_ITEM(timeout, int64_t, MK_CONF_DURATION, flags, "5s", "100ms..1m", \
		"Time limit for connecting, and for each answer."), \
	REDIS_TARGET_ITEM(tls, int, MK_CONF_ENUM, (flags) | MK_CONF_PER_NODE, "auto", MK_TLS_POLICIES, \
		"How TLS is used, also with Sentinels. verify checks the server's certificate and its " \
		"name; require accepts any certificate. A socket has no TLS. " MK_TLS_AUTO_DOC), \
	REDIS_TARGET_ITEM(root_certificate, const char *, MK_CONF_FILE, flags, NULL, NULL, \
		"File of CA certificates that may sign the server's. Not set: those of the system."), \
	REDIS_TARGET_ITEM(certificate, const char *, MK_CONF_FILE, flags, NULL, NULL, \
		"Certificate that Meerkat shows if the server asks for one."), \
	REDIS_TARGET_ITEM(private_key, const char *, MK_CONF_FILE, flags, NULL, NULL, \
		"Private key of that certificate.")

/* For the plugin's check(); prefix is its setting of that name. 0, or -MK_EINVAL after mk_conf_refuse. */
int redis_target_check(const struct mk_conf_view *v, struct mk_diag *d, const struct redis_target *t,
	const char *prefix);
/* For mk_checks.connections. */
void redis_connections(struct mk_connections *all, const void *conf);

/*
 * Tries each host until one is the master or leads to it, logs in and selects the database. Returns 0,
 * -MK_EAGAIN if a later attempt may succeed, or -MK_EIO if a host refused the login or a certificate.
 * c->error has the last host's reason. Close c in any case.
 */
int redis_open_master(struct redis_client *c, const struct redis_target *t);

/* The steps of redis_open_master. They return as it does. */
int redis_open_sentinel(struct redis_client *c, const struct redis_target *t, const char *host);
/* Asks the Sentinel that c is connected to. */
int redis_sentinel_master(struct redis_client *c, const char *name, char *host, size_t size, int *port_out);
/* A replica is -MK_EAGAIN, with this text in c->error. */
#define REDIS_IS_REPLICA "it is a replica"
int redis_open_at(struct redis_client *c, const struct redis_target *t, const char *host, int port);

/* A command whose failure ends the connection. Returns as above. out may be NULL. */
int redis_ask(struct redis_client *c, redisReply **out, int n, const char **word);
#define REDIS_ASK(c, out, ...) \
	redis_ask(c, out, sizeof((const char *[]){ __VA_ARGS__ }) / sizeof(char *), \
		(const char *[]){ __VA_ARGS__ })

#endif
