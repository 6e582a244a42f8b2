/*
 * http-users.c - users of an outside service that speaks MongooseIM's protocol for its HTTP authentication
 *
 * The service answers to check_password, user_exists and so on, at paths below one address. All functions
 * run in jobs, on threads of the instance's own for logins, but has_scram and iterations, which read
 * settings.
 */
#include <meerkat/auth.h>
#include <meerkat/check.h>
#include <meerkat/plugin.h>
#include <meerkat/backoff.h>
#include <meerkat/svc/http-client.h>

#include "../../plugins/lib/credentials/scram.h"

#define ANSWER_MAX 32768               /* bytes: some certificates      */

enum passwords { CHECKED, PLAIN, SCRAM };
struct conf {
	const char *url, *basic_auth, *ca_file;
	bool verify;
	int passwords;
	struct mk_conf_list hashes;
	int64_t iterations, timeout, remember, connections;
};

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct conf, url, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "Address below which the service has its methods: Meerkat asks for "
		"URL/check_password and so on."),
	MK_CONF_FIELD(struct conf, basic_auth, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"\"user:password\" by which Meerkat proves itself to the service (HTTP Basic)."),
	MK_CONF_FIELD(struct conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File of CA certificates that may sign the certificate of the service. Not set: those of "
		"the system."),
	MK_CONF_B(struct conf, verify, "yes",
		"Whether the certificate of the service must be valid for the host in url."),
	MK_CONF_FIELD(struct conf, passwords, int, MK_CONF_ENUM, 0, "check", "check|plain|scram",
		"check: the service says whether a password is right, and clients use PLAIN. plain: it also "
		"gives away passwords, so that clients can use SCRAM. scram: it keeps SCRAM keys."),
	MK_CONF_LST(struct conf, hashes, "SHA-1,SHA-256,SHA-512", MK_SCRAM_HASHES,
		"With plain and scram: hash functions of the SCRAM mechanisms that clients may use."),
	MK_CONF_I(struct conf, iterations, "10000", "4096..10000000",
		"PBKDF2 iterations for keys that Meerkat makes."),
	MK_CONF_MS(struct conf, timeout, "5s", "100ms..60s", "Time limit for each answer of the service."),
	MK_CONF_MS(struct conf, remember, "10m", "0..10m",
		"How long a right password is remembered. 0: the service is asked at each login."),
	MK_CONF_FIELD(struct conf, connections, int64_t, MK_CONF_INT, 0, "10", "1..64",
		"Threads that ask the service, each over a connection of its own."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_REQUESTS, M_FAILURES, M_LOGINS, M_REFUSED };

/* ---- requests --------------------------------------------------------------------------- */

enum status { OK = 200, CREATED = 201, EMPTY = 204, UNAUTHORIZED = 401, FORBIDDEN = 403, MISSING = 404,
	TIMEOUT = 408, CONFLICT = 409, TOO_EARLY = 425, TOO_MANY = 429 };

struct request {
	const char *method;
	bool posts;
	const struct mk_jid *user;
	struct mk_str password;
	/* The answer. */
	long status;
	struct mk_str text;
};

static char *put(char *to, const char *name, struct mk_str value)
{
	while (*name != '\0')
		*to++ = *name++;
	return to + mk_percent_encode(to, value, "");
}

/* "user=...&server=...&pass=...", which ends with a NUL and is the caller's to wipe. */
static struct mk_str query(struct mk_arena *a, const struct request *r)
{
	struct mk_str user = mk_jid_local(r->user), server = mk_jid_domain(r->user);
	char *p = mk_arena_alloc(a, 32 + 3 * (user.n + server.n + r->password.n)), *end;

	end = put(p, "user=", user);
	end = put(end, "&server=", server);
	end = put(end, "&pass=", r->password);
	return (struct mk_str){ p, (size_t)(end - p) };
}

/* The address of a method, with the query if it has one. */
static char *address(struct mk_arena *a, const struct conf *c, const char *method, struct mk_str with)
{
	const char *slash = c->url[strlen(c->url) - 1] == '/' ? "" : "/";

	return mk_arena_printf(a, "%s%s%s%s%.*s", c->url, slash, method, with.n != 0 ? "?" : "", (int)with.n,
		with.n != 0 ? with.p : "");
}

/* A redirect is not followed, so it tells nothing either. */
static bool is_outage(int status)
{
	return status >= 500 || status / 100 == 3 || status == TIMEOUT || status == TOO_EARLY ||
		status == TOO_MANY;
}

/* 0, or -MK_EAGAIN: the service is unreachable, or says that it can't work now. */
static int ask(struct mk_inst *i, struct mk_store *st, struct request *r)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str values = query(a, r);
	char *url = address(a, c, r->method, r->posts ? MK_STR_NONE : values);
	const struct mk_http_client_request q = { .size = sizeof q, .url = url,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_SHARED_BREAKER |
			(c->verify ? 0 : MK_HTTP_CLIENT_NO_VERIFY),
		.body = r->posts ? values : MK_STR_NONE, .max_response_bytes = ANSWER_MAX,
		.timeout_ms = c->timeout, .share = mk_jid_full(r->user),
		.max_active = MK_HTTP_CLIENT_ACTIVE_MAX, .ca_file = c->ca_file,
		.credentials = c->basic_auth };
	const struct mk_http_client_response *res = mk_http_client_call(i, &q, a);
	int e = res->error < 0 ? -MK_EAGAIN : 0;

	explicit_bzero((char *)values.p, values.n);
	explicit_bzero(url, strlen(url));
	mk_metric_add(i, M_REQUESTS, 1);
	if (e == 0 && is_outage(res->status)) {
		if (mk_breaker_may_log(mk_inst_data(i)))
			mk_log(i, MK_WARN, "the user service reports a fault of its own",
				"method=%s status=%d", r->method, res->status);
		e = -MK_EAGAIN;
	}
	if (e < 0) {
		mk_metric_add(i, M_FAILURES, 1);
		return e;
	}
	r->status = res->status;
	r->text = res->body;
	return 0;
}

/* The body of an answer is one word. */
static bool says(const struct request *r, const char *word)
{
	struct mk_str s = r->text;

	while (s.n != 0 && strchr(" \r\n\t", s.p[s.n - 1]) != NULL)
		s.n--;
	return r->status == OK && mk_str_eqz(s, word);
}

static enum mk_auth_answer no_answer(struct mk_inst *i, const struct request *r)
{
	mk_metric_add(i, M_FAILURES, 1);
	if (mk_breaker_may_log(mk_inst_data(i)))
		mk_log(i, MK_ERROR, r->status == UNAUTHORIZED || r->status == FORBIDDEN
			? "the user service refuses to answer: is basic_auth right?"
			: "the user service says neither yes nor no", "status=%ld method=%s", r->status,
			r->method);
	return MK_AUTH_LATER;
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct request r = { .method = "user_exists", .user = user };

	if (ask(i, st, &r) < 0)
		return MK_AUTH_LATER;
	if (says(&r, "true"))
		return MK_AUTH_YES;
	return says(&r, "false") || r.status == MISSING ? MK_AUTH_UNKNOWN : no_answer(i, &r);
}

/* After a request that has not brought a user's credentials. Services refuse with various statuses, so
 * user_exists shows whether this one answers at all. */
static enum mk_auth_answer lacks_credentials(struct mk_inst *i, struct mk_store *st, const struct request *r)
{
	return r->status / 100 == 2 || r->status == MISSING || exists(i, st, r->user) != MK_AUTH_LATER
		? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
}

/* ---- passwords -------------------------------------------------------------------------- */

static void remember(struct mk_inst *i)
{
	mk_account_remember(((const struct conf *)mk_inst_conf(i))->remember);
}

/* Tries the password as typed, as MongooseIM does, and then prepared, as set_password got it. */
static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str prepared)
{
	struct request r = { .method = "check_password", .user = user, .password = typed };
	bool differs = prepared.n != 0 && !mk_str_eq(typed, prepared);

	if (ask(i, st, &r) < 0)
		return MK_AUTH_LATER;
	if (!says(&r, "true") && differs) {
		r.password = prepared;
		if (ask(i, st, &r) < 0)
			return MK_AUTH_LATER;
	}
	if (says(&r, "true")) {
		mk_metric_add(i, M_LOGINS, 1);
		remember(i);
		return MK_AUTH_YES;
	}
	mk_metric_add(i, M_REFUSED, 1);
	enum mk_auth_answer a = exists(i, st, user);
	return a == MK_AUTH_YES ? MK_AUTH_NO : a;
}

static enum mk_auth_answer scram(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	enum mk_hash h, struct mk_scram_keys *out)
{
	const struct conf *c = mk_inst_conf(i);
	struct request r = { .method = "get_password", .user = user };
	enum mk_auth_answer a = MK_AUTH_YES;
	struct mk_str password;

	/* Also for an unknown name, or the time of the answer would reveal which names exist. */
	remember(i);
	if (ask(i, st, &r) < 0)
		return MK_AUTH_LATER;
	if (r.status != OK || r.text.n == 0)
		return lacks_credentials(i, st, &r);
	if (c->passwords == SCRAM) {
		int n = scram_read(mk_store_arena(st), r.text, h, out);
		if (n < 0)
			mk_log(i, MK_ERROR, "the user service gave keys in another form than "
				"==MULTI_SCRAM==,...", "user=%s", mk_jid_full(user));
		a = n < 0 ? MK_AUTH_LATER : n == 0 ? MK_AUTH_NO : MK_AUTH_YES;
	} else if (mk_saslprep(mk_store_arena(st), r.text, &password) < 0 || password.n == 0) {
		a = MK_AUTH_NO;        /* no client could prepare it                */
	} else {
		scram_derive(user, h, password, (unsigned)c->iterations, out);
	}
	explicit_bzero((char *)r.text.p, r.text.n);
	return a;
}

/* ---- accounts --------------------------------------------------------------------------- */

/* Maps the HTTP status of a change to 0, -MK_ENOENT, -MK_EEXIST, -MK_EPERM. */
static int outcome(struct mk_inst *i, const struct request *r)
{
	switch (r->status) {
	case OK: case CREATED: case EMPTY: return 0;
	case CONFLICT: return -MK_EEXIST;
	case MISSING: return !mk_streq(r->method, "register") ? -MK_ENOENT : -MK_EPERM;
	default:
		mk_log(i, MK_WARN, "the user service refuses a change", "method=%s user=%s status=%ld",
			r->method, mk_jid_full(r->user), r->status);
		return -MK_EPERM;
	}
}

/* A service may say yes to a change of a user whom it does not have. */
static int find(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	enum mk_auth_answer a = exists(i, st, user);

	return a == MK_AUTH_YES ? 0 : a == MK_AUTH_LATER ? -MK_EAGAIN : -MK_ENOENT;
}

static int set_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	const struct conf *c = mk_inst_conf(i);
	struct request r = { .method = create ? "register" : "set_password", .posts = true, .user = user,
		.password = password };
	int e = create ? 0 : find(i, st, user);

	if (e < 0)
		return e;
	if (c->passwords == SCRAM)
		r.password = scram_write(mk_store_arena(st), mk_scram_hashes(&c->hashes),
			(unsigned)c->iterations, password);
	e = ask(i, st, &r);
	return e < 0 ? e : outcome(i, &r);
}

static int remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct request r = { .method = "remove_user", .posts = true, .user = user };
	int e = find(i, st, user);

	if (e == 0)
		e = ask(i, st, &r);
	return e < 0 ? e : outcome(i, &r);
}

/* ---- certificates ------------------------------------------------------------------------ */

/* Whether one certificate in PEM is this one. */
static bool holds(struct mk_arena *a, struct mk_str pem, struct mk_str der)
{
	static const char begin[] = "-----BEGIN CERTIFICATE-----", end[] = "-----END CERTIFICATE-----";
	const char *at = pem.p, *stop;

	while ((at = strstr(at, begin)) != NULL && (stop = strstr(at += sizeof begin - 1, end)) != NULL) {
		char *raw = mk_arena_alloc(a, (size_t)(stop - at) + 1);
		int raw_n = mk_base64_decode_lines(raw, at, (size_t)(stop - at));
		if (raw_n > 0 && mk_str_eq(der, (struct mk_str){ raw, (size_t)raw_n }))
			return true;
	}
	return false;
}

static enum mk_auth_answer certificate(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str der)
{
	struct request r = { .method = "get_certs", .user = user };

	if (ask(i, st, &r) < 0)
		return MK_AUTH_LATER;
	if (r.status != OK)
		return lacks_credentials(i, st, &r);
	return holds(mk_store_arena(st), r.text, der) ? MK_AUTH_YES : MK_AUTH_NO;
}

/* ---- the source --------------------------------------------------------------------------- */

static bool has_scram(struct mk_inst *i, enum mk_hash h)
{
	const struct conf *c = mk_inst_conf(i);

	return c->passwords != CHECKED && mk_scram_hashes(&c->hashes) >> h & 1;
}

static unsigned iterations(struct mk_inst *i, enum mk_hash)
{
	return (unsigned)((const struct conf *)mk_inst_conf(i))->iterations;
}

static unsigned threads(struct mk_inst *i)
{
	return (unsigned)((const struct conf *)mk_inst_conf(i))->connections;
}

#define SOURCE .size = sizeof(struct mk_source), .name = "http-users", .exists = exists, \
	.set_password = set_password, .remove = remove_user, .has_scram = has_scram, \
	.iterations = iterations, .threads = threads, .certificate = certificate
/* Indexed by how the service handles passwords. Without plain_typed, the core compares keys. */
static const struct mk_source sources[] = {
	[CHECKED] = { SOURCE, .plain_typed = plain },
	[PLAIN] = { SOURCE, .plain_typed = plain, .scram = scram },
	[SCRAM] = { SOURCE, .scram = scram },
};

/* ---- the plugin ---------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const char *fault = c->url != NULL ? mk_url_check(c->url) : NULL;
	int r = 0;

	if (fault != NULL || (c->url != NULL && strpbrk(c->url, "?#") != NULL)) {
		mk_conf_refuse(v, d, "url", "'%.100s' %s", c->url, fault != NULL ? fault
			: "must end with a path: the query is Meerkat's");
		r = -MK_EINVAL;
	}
	if (c->basic_auth != NULL && *c->basic_auth != '\0' && strchr(c->basic_auth, ':') == NULL) {
		mk_conf_refuse(v, d, "basic_auth", "a user name, a colon and a password are needed");
		r = -MK_EINVAL;
	}
	if (c->passwords != CHECKED && mk_scram_hashes(&c->hashes) == 0) {
		mk_conf_refuse(v, d, "hashes", "at least one is needed for SCRAM");
		r = -MK_EINVAL;
	}
	return r;
}

static void stop(struct mk_inst *i)
{
	struct mk_breaker *log_limit = mk_inst_data(i);

	mk_breaker_free(&log_limit);
}

static int start(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);
	int r;

	mk_inst_set_data(i, mk_breaker_new(1000, 10000));
	if (strncmp(c->url, "http://", 7) == 0)
		mk_log(i, MK_NOTICE, "passwords go to the user service without encryption", "url=%s", c->url);
	r = mk_source_add(i, &sources[c->passwords]);
	if (r < 0)
		stop(i);
	return r;
}

static const struct mk_metric
	requests = { sizeof(struct mk_metric), MK_COUNTER, "requests_total", "Requests to the service." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "failures_total",
		"Requests without a usable answer." },
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Passwords that were right." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total",
		"Passwords that were wrong, or whose user does not exist." };
static const struct mk_metric *const metrics[] = { [M_REQUESTS] = &requests, [M_FAILURES] = &failures,
	[M_LOGINS] = &logins, [M_REFUSED] = &refused, NULL };
static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct conf *conf = mk_inst_conf(i);
	struct request r = { .method = "user_exists", .user = mk_check_user(c) };
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_http_client_request q = { .size = sizeof q,
		.url = address(a, conf, r.method, query(a, &r)),
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER |
			(conf->verify ? 0 : MK_HTTP_CLIENT_NO_VERIFY),
		.max_response_bytes = ANSWER_MAX, .timeout_ms = mk_check_timeout_ms(c),
		.ca_file = conf->ca_file, .credentials = conf->basic_auth };
	const struct mk_http_client_response *res = mk_http_client_call(i, &q, a);
	const char *fault = res->error < 0 ? res->reason : NULL;

	r.status = res->status;
	r.text = res->body;
	if (r.status == MISSING) {
		mk_check_report(c, MK_CHECK_SKIPPED, "http-users", conf->url,
			"if nobody can log in, correct http-users.url",
			"answers with status 404, which means either an unknown user or a wrong path");
		return;
	}
	if (fault == NULL && !says(&r, "true") && !says(&r, "false"))
		fault = mk_arena_printf(a, "user_exists gets status %d, and neither true nor false",
			res->status);
	mk_check_service(c, conf->url, "url, basic_auth, ca_file", "its users can't log in", fault);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(http_users, "http-users",
	.version = "1.0",
	.summary = "Users of an outside service, asked over HTTP as MongooseIM does",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.check = check,
	.needs = needs,
	.start = start,
	.stop = stop,
	.checks = &checks)
