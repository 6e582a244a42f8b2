/*
 * redis-client/master.c - finds the master among several hosts or through Sentinels, and logs in
 */
#include "master.h"

#include <stdio.h>
#include <stdlib.h>
#include <meerkat/secret.h>

static bool is_set(const char *z)
{
	return z != NULL && *z != '\0';
}

int redis_ask(struct redis_client *c, redisReply **out, int n, const char **word)
{
	redisReply *r = redis_call(c, n, word);
	int e = 0;

	if (r == NULL)
		return -MK_EAGAIN;
	if (r->type == REDIS_REPLY_ERROR) {
		enum redis_error meaning = redis_classify(r->str);

		snprintf(c->error, sizeof c->error, "%s", r->str);
		e = meaning == REDIS_TEMPORARY || meaning == REDIS_FULL ? -MK_EAGAIN : -MK_EIO;
	}
	if (e == 0 && out != NULL)
		*out = r;
	else
		freeReplyObject(r);
	return e;
}

static int log_in(struct redis_client *c, const char *user, const char *password)
{
	if (!is_set(password))
		return 0;
	int e = is_set(user) ? REDIS_ASK(c, NULL, "AUTH", user, mk_secret(password))
		: REDIS_ASK(c, NULL, "AUTH", mk_secret(password));

	if (e != -MK_EIO || !mk_secret_reread(password))
		return e;
	c->error[0] = '\0';
	return log_in(c, user, password);
}

/*
 * HELLO tells the role and needs no permission. ROLE is for servers that lack HELLO. A server that answers
 * neither counts as the master: if it is not, it refuses the first write.
 */
static bool is_replica(struct redis_client *c)
{
	redisReply *r = redis_call(c, 2, (const char *[]){ "HELLO", "2" });
	const char *role = NULL;

	for (size_t i = 0; r != NULL && i + 1 < r->elements; i += 2)
		if (mk_streq(r->element[i]->str, "role"))
			role = r->element[i + 1]->str;
	if (role == NULL) {
		freeReplyObject(r);
		r = redis_call(c, 1, (const char *[]){ "ROLE" });
		role = r != NULL && r->elements > 0 ? r->element[0]->str : NULL;
	}
	bool is = role != NULL && strcmp(role, "master") != 0;

	freeReplyObject(r);
	return is;
}

static int dial(struct redis_client *c, const struct redis_target *t, const char *host, int port)
{
	const struct redis_tls tls = { t->tls, t->root_certificate, t->certificate, t->private_key };

	redis_close(c);
	return redis_open(c, host, port, t->timeout, &tls);
}

int redis_open_sentinel(struct redis_client *c, const struct redis_target *t, const char *host)
{
	int e = dial(c, t, host, (int)t->port);

	return e < 0 ? e : log_in(c, NULL, t->sentinel_password);
}

int redis_sentinel_master(struct redis_client *c, const char *name, char *host, size_t size, int *port_out)
{
	redisReply *r = NULL;
	int e = REDIS_ASK(c, &r, "SENTINEL", "get-master-addr-by-name", name);

	if (e < 0)
		return e;
	if (r->elements == 2 && r->element[0]->type == REDIS_REPLY_STRING &&
	    r->element[1]->type == REDIS_REPLY_STRING) {
		snprintf(host, size, "%s", r->element[0]->str);
		*port_out = (int)strtol(r->element[1]->str, NULL, 10);
	} else {
		snprintf(c->error, sizeof c->error,
			"the Sentinel knows no master by the name in sentinel_master");
		e = -MK_EIO;
	}
	freeReplyObject(r);
	return e;
}

int redis_open_at(struct redis_client *c, const struct redis_target *t, const char *host, int port)
{
	char database[24];
	int e = dial(c, t, host, port);

	snprintf(database, sizeof database, "%lld", (long long)t->database);
	if (e == 0)
		e = log_in(c, t->user, t->password);
	if (e == 0 && t->database != 0)
		e = REDIS_ASK(c, NULL, "SELECT", database);
	if (e == 0 && is_replica(c))
		snprintf(c->error, sizeof c->error, REDIS_IS_REPLICA);
	return e == 0 && c->error[0] != '\0' ? -MK_EAGAIN : e;
}

int redis_open_master(struct redis_client *c, const struct redis_target *t)
{
	int worst = -MK_EAGAIN;
	char host[256];

	for (const char *list = t->host; host_list_next(&list, host, sizeof host);) {
		int port = (int)t->port, e = 0;

		if (is_set(t->sentinel_master) && (e = redis_open_sentinel(c, t, host)) == 0)
			e = redis_sentinel_master(c, t->sentinel_master, host, sizeof host, &port);
		if (e == 0)
			e = redis_open_at(c, t, host, port);
		if (e == 0)
			return 0;
		if (e == -MK_EIO)
			worst = e;
	}
	return worst;
}

static void add_connection(struct mk_connections *all, const struct redis_target *t, const char *host,
	int port)
{
	mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection), .key = "host",
		.host = host, .port = (uint16_t)port, .tls = t->tls, .trusted = t->root_certificate,
		.certificate = t->certificate, .private_key = t->private_key, .to_disable = "'tls: disable'",
		.to_trust = "'tls: verify' and 'root_certificate: FILE'" });
}

void redis_connections(struct mk_connections *all, const void *conf)
{
	const struct redis_target *t = conf;
	char host[256];

	for (const char *list = t->host; host_list_next(&list, host, sizeof host);) {
		struct redis_client sentinel = { 0 };
		int port = (int)t->port;

		add_connection(all, t, host, port);
		/* A Sentinel on this machine may lead to a master on another. */
		if (is_set(t->sentinel_master) && t->tls == MK_TLS_AUTO &&
		    mk_tls_for(t->tls, host) == MK_TLS_DISABLE &&
		    redis_open_sentinel(&sentinel, t, host) == 0 &&
		    redis_sentinel_master(&sentinel, t->sentinel_master, host, sizeof host, &port) == 0)
			add_connection(all, t, host, port);
		redis_close(&sentinel);
	}
}

static bool has_plain_host(const struct redis_target *t)
{
	char host[256];

	for (const char *list = t->host; t->tls == MK_TLS_AUTO && host_list_next(&list, host, sizeof host);)
		if (mk_tls_for(t->tls, host) == MK_TLS_DISABLE)
			return true;
	return t->tls == MK_TLS_DISABLE;
}

int redis_target_check(const struct mk_conf_view *v, struct mk_diag *d, const struct redis_target *t,
	const char *prefix)
{
	if (!is_set(t->host)) {
		mk_conf_refuse(v, d, "host", "must name a server, or its socket");
		return -MK_EINVAL;
	}
	if (prefix == NULL || strlen(prefix) > REDIS_PREFIX_MAX) {
		mk_conf_refuse(v, d, "prefix", "may have %d bytes", REDIS_PREFIX_MAX);
		return -MK_EINVAL;
	}
	if (has_plain_host(t) && (t->root_certificate != NULL || t->certificate != NULL)) {
		mk_conf_refuse(v, d, "tls", "must be verify or require if a certificate is set");
		return -MK_EINVAL;
	}
	return 0;
}
