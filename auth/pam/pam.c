/*
 * pam.c - users of this machine's PAM, asked by a helper that has the rights for it
 *
 * meerkat-pam listens on a socket that only the server may use. All functions run in jobs, on threads of the
 * instance's own for logins.
 */
#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/plugin.h>

#include "../../plugins/lib/auth-helper/source.h"

struct conf { const char *socket; int64_t connections, timeout, remember; };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, socket, const char *, MK_CONF_FILE, MK_CONF_RELOAD,
		"/run/meerkat-pam.socket",
		NULL, "Socket of the service meerkat-pam."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "8", "1..64",
		"Logins that PAM checks at a time. It often waits for seconds after a wrong password."),
	MK_CONF_MS(struct conf, timeout, "10s", "1s..60s", "Time limit for an answer."),
	MK_CONF_MS(struct conf, remember, "10m", "0..10m",
		"How long a right password is remembered. 0: PAM is asked at each login."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

static struct pool_conf how(const struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);

	return (struct pool_conf){ .socket = c->socket, .instances = c->connections, .timeout = c->timeout };
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	const struct pool_conf p = how(i);

	return auth_helper_exists(i, st, &p, user);
}

/* Tries only the password as typed: a second attempt would count towards a lockout. */
static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str)
{
	const struct pool_conf p = how(i);

	return auth_helper_plain(i, st, &p, user, typed, MK_STR_NONE,
		((const struct conf *)mk_inst_conf(i))->remember);
}

static unsigned threads(struct mk_inst *i)
{
	return (unsigned)((const struct conf *)mk_inst_conf(i))->connections;
}

static const struct mk_source source = { .size = sizeof source, .name = "pam", .exists = exists,
	.plain_typed = plain, .has_scram = auth_helper_has_scram, .threads = threads };

static int start(struct mk_inst *i) { return auth_helper_start(i, &source); }

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	auth_helper_health(i, c, st, how(i));
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(pam, "pam",
	.version = "1.0",
	.summary = "Users of this machine, by PAM",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = auth_helper_metrics,
	.start = start,
	.stop = auth_helper_stop,
	.checks = &checks)
