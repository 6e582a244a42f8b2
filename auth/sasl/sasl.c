/*
 * sasl.c - Kerberos by libsasl2 (GSSAPI, RFC 4752), and passwords that saslauthd checks
 *
 * libsasl2 keeps settings of its own for the whole process: the first instance that starts gives it the
 * key table. Each exchange has a connection of libsasl2, which jobs use one after the other.
 */
#include <limits.h>
#include <pthread.h>
#include <unistd.h>

#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/plugin.h>
#include <meerkat/backoff.h>

#include <sasl/sasl.h>

#include "saslauthd.h"

enum users { EVERYBODY, EXISTING };
struct conf {
	struct mk_conf_list mechanisms, realms;
	const char *host, *keytab, *saslauthd;
	int users;
	int64_t timeout, remember, connections;
};

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, mechanisms, struct mk_conf_list, MK_CONF_LIST, 0, "GSSAPI",
		"GSSAPI|GS2-KRB5",
		"Mechanisms of libsasl2 that are offered. \"\": none, for saslauthd alone."),
	MK_CONF_FIELD(struct conf, host, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"Name of this machine in the service's principal, xmpp/HOST@REALM. Not set: its whole name."),
	MK_CONF_FIELD(struct conf, keytab, const char *, MK_CONF_FILE, 0, NULL, NULL,
		"Key table with the key of that principal; one for the whole server. Not set: that of the "
		"system."),
	MK_CONF_LST(struct conf, realms, NULL, NULL,
		"Realms whose users may log in, besides the machine's own."),
	MK_CONF_FIELD(struct conf, saslauthd, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"Socket of saslauthd, which then checks the passwords of PLAIN: /run/saslauthd/mux. Name "
		"sasl in auth."),
	MK_CONF_E(struct conf, users, "everybody", "everybody|existing",
		"everybody: whoever Kerberos or saslauthd knows has an account. existing: the other "
		"sources in auth tell who has one."),
	MK_CONF_MS(struct conf, timeout, "10s", "100ms..60s", "Time limit for an answer of saslauthd."),
	MK_CONF_MS(struct conf, remember, "10m", "0..10m",
		"How long a right password is remembered. 0: saslauthd is asked at each login."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "4", "1..64",
		"Threads that wait for saslauthd."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_LOGINS, M_REFUSED, M_FAILURES };

/* ---- libsasl2 ---------------------------------------------------------------------------- */

/* How libsasl2 takes its callbacks. */
#define CALLBACK(fn) (int (*)(void))(void (*)(void))(fn)
static struct { char *keytab; bool is_ready; } library;        /* main thread      */

static void *mutex_new(void)
{
	pthread_mutex_t *m = mk_alloc(sizeof *m);

	pthread_mutex_init(m, NULL);
	return m;
}
static int mutex_lock(void *m) { return pthread_mutex_lock(m) == 0 ? SASL_OK : SASL_FAIL; }
static int mutex_unlock(void *m) { return pthread_mutex_unlock(m) == 0 ? SASL_OK : SASL_FAIL; }
static void mutex_free(void *m)
{
	pthread_mutex_destroy(m);
	mk_free(m);
}

/* Supplies libsasl2's options, instead of its own configuration files. */
static int option(void *, const char *, const char *name, const char **result, unsigned *n)
{
	*result = strcmp(name, "keytab") == 0 ? library.keytab
		: strcmp(name, "mech_list") == 0 ? "GSSAPI GS2-KRB5" : NULL;
	if (n != NULL && *result != NULL)
		*n = (unsigned)strlen(*result);
	return *result != NULL ? SASL_OK : SASL_FAIL;
}

static int on_log(void *, int level, const char *message)
{
	mk_log(NULL, level <= SASL_LOG_ERR ? MK_WARN : MK_DEBUG, "libsasl2 says", "text=%s", message);
	return SASL_OK;
}

/* Accepts any authorization identity here; it is checked afterwards. */
static int any_user(sasl_conn_t *, void *, const char *, unsigned, const char *,
	unsigned, const char *, unsigned, struct propctx *)
{
	return SASL_OK;
}

static const sasl_callback_t callbacks[] = { { SASL_CB_GETOPT, CALLBACK(option), NULL },
	{ SASL_CB_LOG, CALLBACK(on_log), NULL }, { SASL_CB_PROXY_POLICY, CALLBACK(any_user), NULL },
	{ SASL_CB_LIST_END, NULL, NULL } };

static int library_begin(struct mk_inst *i, const struct conf *c)
{
	int r;

	if (library.is_ready) {
		if (c->keytab != NULL && !mk_streq(c->keytab, library.keytab))
			mk_log(i, MK_ERROR, "libsasl2 has one key table for the whole server, and keeps "
				"the first",
				"keytab=%s", library.keytab != NULL ? library.keytab : "");
		return 0;
	}
	if (c->keytab != NULL)
		library.keytab = mk_strdup(c->keytab);
	sasl_set_mutex(mutex_new, mutex_lock, mutex_unlock, mutex_free);
	r = sasl_server_init(callbacks, "meerkat");
	if (r != SASL_OK) {
		mk_log(i, MK_ERROR, "libsasl2 does not start", "reason=%s", sasl_errstring(r, NULL, NULL));
		return -MK_EIO;
	}
	library.is_ready = true;
	return 0;
}

/* ---- the mechanisms ------------------------------------------------------------------------- */

struct exchange { sasl_conn_t *conn; };

static void on_end(struct mk_inst *, void *state)
{
	struct exchange *e = state;

	if (e->conn != NULL)
		sasl_dispose(&e->conn);
}

static bool open_exchange(const struct conf *c, struct exchange *e)
{
	/* TLS protects the stream: no layer of SASL's own. */
	const sasl_security_properties_t none = { .max_ssf = 0 };
	char name[HOST_NAME_MAX + 1] = "";

	if (c->host == NULL)
		gethostname(name, sizeof name - 1);
	return sasl_server_new("xmpp", c->host != NULL ? c->host : name, NULL, NULL, NULL, callbacks,
	                       SASL_SUCCESS_DATA, &e->conn) == SASL_OK &&
	       sasl_setprop(e->conn, SASL_SEC_PROPS, &none) == SASL_OK;
}

/* "alice" of the machine's realm, or "alice@OTHER.REALM"; NULL: that realm's users may not. */
static struct mk_jid *user_of(const struct conf *c, struct mk_str domain, const char *name)
{
	const char *at = strrchr(name, '@');
	struct mk_str local = { name, at != NULL ? (size_t)(at - name) : strlen(name) };
	struct mk_jid *j = NULL;
	bool may = at == NULL;

	for (uint32_t i = 0; i < c->realms.n && !may; i++)
		may = mk_streq(c->realms.v[i], at + 1);
	if (!may || mk_jid_make(local, domain, MK_STR_NONE, &j) < 0)
		return NULL;
	if (mk_jid_local(j).n == 0)
		mk_jid_unref(&j);
	return j;
}

/* The client names nobody, the principal, or the address. */
static bool is_wanted(const char *wanted, const char *name, const struct mk_jid *user)
{
	struct mk_jid *j = NULL;

	if (wanted == NULL || *wanted == '\0' || mk_streq(wanted, name))
		return true;
	if (mk_jid_parse(mk_strz(wanted), &j) < 0)
		return false;
	bool is = mk_jid_bare_eq(j, user);
	mk_jid_unref(&j);
	return is;
}

static enum mk_sasl_result refuse(struct mk_inst *i, struct mk_sasl *x, const char *condition,
	const char *why)
{
	mk_metric_add(i, M_REFUSED, 1);
	if (why != NULL) {
		mk_log(i, MK_INFO, "a Kerberos login is refused", "reason=%s", why);
		mk_sasl_note(x, "failure-reason", why);
	}
	return mk_sasl_fail(x, condition);
}

static enum mk_sasl_result let_in(struct mk_inst *i, struct mk_sasl *x, struct mk_store *st,
	sasl_conn_t *conn)
{
	const struct conf *c = mk_inst_conf(i);
	enum mk_auth_answer a = MK_AUTH_YES;
	const void *name = NULL, *wanted = NULL;
	struct mk_jid *user;

	sasl_getprop(conn, SASL_AUTHUSER, &name);
	sasl_getprop(conn, SASL_USERNAME, &wanted);
	user = name != NULL ? user_of(c, mk_sasl_domain(x), name) : NULL;
	if (user == NULL)
		return refuse(i, x, "not-authorized", "users of this realm may not log in");
	mk_sasl_claim(x, user);
	bool is = is_wanted(wanted, name, user);
	if (is && c->users == EXISTING)
		a = mk_account_exists(st, user);
	bool ok = is && a == MK_AUTH_YES && mk_sasl_user(x, user) == 0;
	mk_jid_unref(&user);
	if (ok) {
		mk_metric_add(i, M_LOGINS, 1);
		return MK_SASL_OK;
	}
	return !is ? refuse(i, x, "invalid-authzid", NULL) : a == MK_AUTH_LATER
		? refuse(i, x, "temporary-auth-failure", NULL) : refuse(i, x, "not-authorized",
		"there is no such account");
}

static enum mk_sasl_result go_on(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st, const char *mechanism)
{
	struct exchange *e = mk_sasl_state(x);
	const char *out = NULL;
	unsigned out_n = 0;
	int r;

	if (e->conn == NULL) {
		if (!open_exchange(mk_inst_conf(i), e))
			return refuse(i, x, "temporary-auth-failure", "libsasl2 can't begin");
		r = sasl_server_start(e->conn, mechanism, data.n != 0 ? data.p : "", (unsigned)data.n, &out,
			&out_n);
	} else {
		r = sasl_server_step(e->conn, data.n != 0 ? data.p : "", (unsigned)data.n, &out, &out_n);
	}
	if (r == SASL_UNAVAIL || r == SASL_TRYAGAIN || r == SASL_NOMEM)
		return refuse(i, x, "temporary-auth-failure", sasl_errdetail(e->conn));
	if (r != SASL_OK && r != SASL_CONTINUE)
		return refuse(i, x, "not-authorized", sasl_errdetail(e->conn));
	if (r == SASL_CONTINUE || out_n != 0)
		mk_sasl_say(x, (struct mk_str){ out != NULL ? out : "", out_n });
	return r == SASL_CONTINUE ? MK_SASL_CONTINUE : let_in(i, x, st, e->conn);
}

static enum mk_sasl_result step_gssapi(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	return go_on(i, x, data, st, "GSSAPI");
}

static enum mk_sasl_result step_gs2(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	return go_on(i, x, data, st, "GS2-KRB5");
}

/* Key tables are files, so all of it runs in jobs. */
static enum mk_sasl_result step(struct mk_inst *, struct mk_sasl *x, struct mk_str, bool has_data)
{
	if (has_data)
		return MK_SASL_JOB;
	/* An empty challenge asks for the initial response (RFC 4422 5.1). */
	mk_sasl_say(x, MK_STR(""));
	return MK_SASL_CONTINUE;
}

#define MECH(text, fn) { .size = sizeof(struct mk_mech), .name = (text), .strength = 250, \
	.state_bytes = sizeof(struct exchange), .step = step, .step_stored = (fn), .end = on_end }
static const struct mk_mech mechs[] = { MECH("GSSAPI", step_gssapi), MECH("GS2-KRB5", step_gs2) };

/* ---- saslauthd --------------------------------------------------------------------------------- */

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *, const struct mk_jid *)
{
	return ((const struct conf *)mk_inst_conf(i))->users == EVERYBODY ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str)
{
	const struct conf *c = mk_inst_conf(i);
	const char *why;
	int r;

	if (c->saslauthd == NULL)
		return MK_AUTH_UNKNOWN;
	r = saslauthd_check(c->saslauthd, c->timeout, mk_jid_local(user), mk_jid_domain(user), typed, &why);
	if (r < 0) {
		mk_metric_add(i, M_FAILURES, 1);
		if (mk_breaker_may_log(mk_inst_data(i)))
			mk_log(i, MK_WARN, "saslauthd can't be asked", "socket=%s reason=%s", c->saslauthd,
				why);
		return MK_AUTH_LATER;
	}
	mk_metric_add(i, r > 0 ? M_LOGINS : M_REFUSED, 1);
	if (r == 0)
		return MK_AUTH_UNKNOWN;        /* it does not tell who exists       */
	mk_account_remember(c->remember);
	return c->users == EVERYBODY ? MK_AUTH_YES : mk_account_exists(st, user);
}

static bool has_scram(struct mk_inst *, enum mk_hash) { return false; }

static unsigned threads(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);

	return c->saslauthd != NULL ? (unsigned)c->connections : 0;
}

static const struct mk_source source = { .size = sizeof source, .name = "sasl", .exists = exists,
	.plain_typed = plain, .has_scram = has_scram, .threads = threads };

/* ---- the plugin ----------------------------------------------------------------------------------- */

static void stop(struct mk_inst *i)
{
	struct mk_breaker *log_limit = mk_inst_data(i);

	mk_breaker_free(&log_limit);
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	int r = c->mechanisms.n != 0 ? library_begin(i, c) : 0;

	mk_inst_set_data(i, mk_breaker_new(1000, 10000));
	for (uint32_t x = 0; x < c->mechanisms.n && r == 0; x++)
		r = mk_mech_add(i, &mechs[!mk_streq(c->mechanisms.v[x], mechs[0].name)]);
	if (r == 0)
		r = mk_source_add(i, &source);
	if (r < 0)
		stop(i);
	return r;
}

static const struct mk_metric
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Logins by Kerberos or saslauthd." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total", "Logins refused." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "failures_total",
		"Questions that saslauthd did not answer." };
static const struct mk_metric *const metrics[] = { [M_LOGINS] = &logins, [M_REFUSED] = &refused,
	[M_FAILURES] = &failures, NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	const struct conf *conf = mk_inst_conf(i);

	if (conf->saslauthd != NULL)
		mk_check_service(c, conf->saslauthd, "saslauthd", "its users can't log in",
			saslauthd_try(conf->saslauthd, mk_check_timeout_ms(c)));
	if (conf->mechanisms.n != 0 && conf->keytab != NULL && access(conf->keytab, R_OK) < 0)
		mk_check_report(c, MK_CHECK_ERROR, "sasl", conf->keytab,
			"let the server's user read it, or correct sasl.keytab",
			"can't be read, so nobody can log in by Kerberos");
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(sasl, "sasl",
	.version = "1.0",
	.summary = "Login by Kerberos (SASL GSSAPI), and by passwords that saslauthd checks",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.start = start,
	.stop = stop,
	.checks = &checks)
