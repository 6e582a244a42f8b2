/*
 * app-push - notifies the operator's own apps through Apple, Google or a MongoosePush
 *
 * A sender for the plugin `push` (meerkat/svc/push.h), which stores the devices and retries. A notification
 * is written and judged on its account's worker. Only a new access token of Google needs a job.
 */
#include <meerkat/backoff.h>
#include <meerkat/utf8.h>

#include "faults.h"
#include "keyring.h"
#include "service.h"
#include "workarounds.h"

#define SENDER_MAX   256               /* bytes; leaves room for the body       */
#define RESPONSE_MAX 16384

enum { M_SENT, M_GONE, M_REJECTED, M_FAILED, M_CUT };

struct state {
	struct keyring *keys;
	struct mk_breaker *log_limit;
	struct faults faults;
};

/* One notification, from send to done. */
struct delivery {
	struct notice notice;          /* its arena holds this struct, too      */
	const char *user;
	struct mk_http_client_request request;
	struct login *login;           /* ref; NULL: the service needs none     */
	const char *token, *failure;   /* of the login                          */
	mk_push_done_fn *done;
	void *data;
};

static const struct service *const services[WAYS] = { [WAY_APNS] = &apns_service, [WAY_FCM] = &fcm_service,
	[WAY_MONGOOSEPUSH] = &mongoosepush_service };

static const char *name_of(struct mk_arena *a, const struct target *t)
{
	return mk_arena_printf(a, "%s %s", way_names[t->way], t->app_id);
}

/* A request's group begins with the result of name_of. */
static const struct mk_http_policy *policy_of(const char *group)
{
	for (enum way way = 0; group != NULL && way < WAYS; way++)
		if (mk_str_eqz((struct mk_str){ group, strcspn(group, " ") }, way_names[way]))
			return &services[way]->policy;
	return NULL;
}

/* ---- one notification ---------------------------------------------------------------------- */

/* Takes x. */
static void finish(struct mk_inst *i, struct delivery *x, struct mk_push_result result)
{
	static const uint32_t metric[] = { [MK_PUSH_SENT] = M_SENT, [MK_PUSH_RETRY] = M_FAILED,
		[MK_PUSH_REJECTED] = M_REJECTED, [MK_PUSH_GONE] = M_GONE };
	struct state *s = mk_inst_data(i);
	struct mk_arena *a = x->notice.arena;

	result.size = sizeof result;
	if (x->request.group != NULL && (result.outcome == MK_PUSH_SENT || result.outcome == MK_PUSH_RETRY))
		faults_set(&s->faults, x->request.group,
			result.outcome == MK_PUSH_SENT ? NULL : result.detail);
	if (x->request.group != NULL)
		result.detail = mk_arena_printf(a, "%s: %s", x->request.group, result.detail);
	if (result.outcome != MK_PUSH_SKIPPED)
		mk_metric_add(i, metric[result.outcome], 1);
	if (result.outcome == MK_PUSH_RETRY && mk_breaker_may_log(s->log_limit))
		mk_log(i, MK_WARN, "a push service did not take a notification", "user=%s reason=%s", x->user,
			result.detail);
	x->done(&result, x->data);
	login_unref(&x->login);
	mk_arena_free(&a);
}

static void end(struct mk_inst *i, struct delivery *x, enum mk_push_outcome outcome, const char *detail)
{
	finish(i, x, (struct mk_push_result){ .outcome = outcome, .detail = detail });
}

static void on_response(struct mk_inst *i, const struct mk_http_client_response *res, void *data)
{
	struct delivery *x = data;
	struct verdict v = { .outcome = MK_PUSH_SENT, .reason = "" };
	struct mk_json *json = NULL;
	const char *detail = res->reason;

	/* The status counts even if the rest of the response is missing. */
	if (res->status == 0) {
		v.outcome = MK_PUSH_RETRY;
	} else {
		if (res->status / 100 != 2) {
			mk_json_read(res->body, NULL, &json);
			v = services[x->notice.target.way]->judge(res->status, json);
		}
		detail = mk_arena_printf(x->notice.arena, "status %d%s%.100s", res->status,
			*v.reason != '\0' ? " " : "", v.reason);
		mk_json_free(&json);
	}
	if (v.is_token_expired && x->token != NULL)
		login_refused(x->login, x->token);
	finish(i, x, (struct mk_push_result){ .outcome = v.outcome, .detail = detail,
		.retry_after_ms = res->retry_after_ms, .gone_since_ms = v.gone_since_ms });
}

static void post(struct mk_inst *i, struct delivery *x)
{
	const struct target *t = &x->notice.target;
	struct mk_http_client_request q = x->request;
	struct post p = { 0 };
	size_t n = 0;

	services[t->way]->write(&x->notice, &p);
	if (p.json.n > p.max) {
		end(i, x, MK_PUSH_REJECTED, "the notification is too large even without a text");
		return;
	}
	if (p.is_cut)
		mk_metric_add(i, M_CUT, 1);
	while (p.headers[n] != NULL)
		n++;
	if (x->token != NULL)
		p.headers[n] = mk_arena_printf(x->notice.arena, "authorization: %s %s",
			t->way == WAY_APNS ? "bearer" : "Bearer", x->token);
	/* Apple ties a connection to its first key or certificate, so a new one needs new connections. */
	if (t->way == WAY_APNS)
		q.group = mk_arena_printf(x->notice.arena, "%s %s", q.group,
			login_fingerprint(x->login, x->notice.arena));
	q.url = p.url;
	q.headers = p.headers;
	q.content_type = "application/json";
	q.body = p.json;
	q.share = x->user;
	q.certificate_file = t->app.certificate_file;
	q.key_file = t->app.certificate_file != NULL ? t->app.key_file : NULL;
	mk_http_client_send(i, &q, on_response, x);
}

static void log_in(struct mk_inst *i, struct mk_store *, void *data)
{
	struct delivery *x = data;

	x->token = login_renew(i, x->login, &x->request, x->notice.arena, &x->failure);
}

static void has_logged_in(struct mk_inst *i, void *data)
{
	struct delivery *x = data;

	if (x->token != NULL)
		post(i, x);
	else
		end(i, x, MK_PUSH_RETRY, x->failure != NULL ? x->failure : "the plugin is stopping");
}

/* NULL and *form_out, or why the device gets nothing. iOS terminates an app that gets a VoIP notification
 * without showing a call. */
static const char *choose_form(const struct settings *c, const struct notice *n, uint32_t kind,
	enum form *form_out)
{
	const struct target *t = &n->target;
	bool is_jmi = kind == MK_PUSH_CALL && (t->is_voip || c->calls == CALLS_JMI);

	if (n->data != NULL && t->is_silent && !(t->is_voip && kind == MK_PUSH_CALL_END)) {
		*form_out = t->is_voip ? FORM_CALL : FORM_DATA;
		return NULL;
	}
	*form_out = is_jmi ? FORM_CALL : t->is_silent ? FORM_DATA : FORM_ALERT;
	if (kind != MK_PUSH_MESSAGE && kind != MK_PUSH_CALL)
		return "apps are not told of the end of a call";
	if (t->is_apple && t->is_voip != is_jmi)
		return t->is_voip ? "a VoIP device only gets calls" : "calls go to the VoIP device";
	return NULL;
}

static struct mk_str copy(struct mk_arena *a, struct mk_str text)
{
	return (struct mk_str){ mk_arena_strndup(a, text.n != 0 ? text.p : "", text.n), text.n };
}

/* `push` retries with a delay of its own, so the client needs no circuit breaker. A Retry-After with status
 * 503 holds back the whole app. */
static struct mk_http_client_request request_for(const struct settings *c, const struct notice *n)
{
	const struct target *t = &n->target;

	return (struct mk_http_client_request){ .size = sizeof(struct mk_http_client_request),
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_SHARED_BREAKER |
			MK_HTTP_CLIENT_NO_BREAKER |
			(t->way == WAY_MONGOOSEPUSH && !t->app.verify ? MK_HTTP_CLIENT_NO_VERIFY : 0),
		.timeout_ms = c->timeout, .max_active = (uint32_t)c->max_requests,
		.max_response_bytes = RESPONSE_MAX, .ca_file = t->app.ca_file,
		.group = name_of(n->arena, t) };
}

/* Posts x as soon as there is a token. */
static void authorize(struct mk_inst *i, struct delivery *x)
{
	const struct state *s = mk_inst_data(i);
	const struct target *t = &x->notice.target;

	if (t->way == WAY_MONGOOSEPUSH) {
		post(i, x);
	} else if ((x->login = keyring_find(s->keys, t->way, t->app_id)) == NULL) {
		end(i, x, MK_PUSH_RETRY, "the settings are being reloaded");
	} else if (t->app.certificate_file != NULL) {
		post(i, x);
	} else {
		x->notice.project = login_project(x->login);
		if ((x->token = login_token(x->login, x->notice.arena)) != NULL)
			post(i, x);
		else
			mk_job(i, log_in, has_logged_in, x);
	}
}

/* ---- the sender ---------------------------------------------------------------------------- */

static void send_one(struct mk_inst *i, const struct mk_push_device *d,
	const struct mk_push_notification *what, mk_push_done_fn *done, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct mk_arena *a = mk_arena_new();
	struct delivery *x = mk_arena_alloc(a, sizeof *x);
	struct notice *n = &x->notice;
	const char *why;

	*x = (struct delivery){ .user = copy(a, mk_jid_bare(d->user)).p, .done = done, .data = data,
		.notice = { .arena = a, .domain = copy(a, target_domain(d)).p, .count = what->count,
			.sender = copy(a, mk_utf8_cut(what->sender, SENDER_MAX)), .body = copy(a, what->body),
			.call_id = copy(a, what->call_id),
			.emulates_mongooseim = mk_workaround(i, &wa_mongoosepush) } };
	if (what->data != NULL)
		n->data = mk_elem_copy(a, what->data);
	n->sender_name = copy(a, mk_utf8_cut(what->sender_name, SENDER_MAX));
	n->group_name = copy(a, mk_utf8_cut(what->group_name, SENDER_MAX));
	/* It was imported, or the settings have changed since it was enabled. */
	if ((why = target_read(i, d->options, a, &n->target)) != NULL) {
		end(i, x, n->target.is_unserved ? MK_PUSH_RETRY : MK_PUSH_REJECTED, why);
		return;
	}
	if ((why = choose_form(c, n, what->kind, &n->form)) != NULL) {
		end(i, x, MK_PUSH_SKIPPED, why);
		return;
	}
	n->is_call = what->kind == MK_PUSH_CALL;
	n->ttl_s = n->is_call ? CALL_TTL_S : n->target.ttl_s >= 0 ? n->target.ttl_s : c->ttl / 1000;
	x->request = request_for(c, n);
	authorize(i, x);
}

static bool takes(struct mk_inst *i, const struct mk_push_device *d)
{
	return target_is_ours(mk_inst_conf(i), d);
}

static bool check_device(struct mk_inst *i, const struct mk_push_device *d, struct mk_arena *a,
	const char **text_out)
{
	struct target t;

	if ((*text_out = target_read(i, d->options, a, &t)) != NULL)
		return false;
	*text_out = mk_arena_printf(a, "%s, %s%s", name_of(a, &t),
		t.is_voip ? "calls only" : t.is_silent ? "silent" : "alerts",
		t.is_sandbox ? ", mode dev" : "");
	return true;
}

/* ---- the plugin ---------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	struct keyring *keys;
	struct mk_arena *a;
	const char *fault;
	int r = settings_check(v, d);

	if (r < 0)
		return r;
	a = mk_arena_new();
	keys = keyring_new();
	if ((fault = keyring_load(keys, mk_conf_view_values(v), a)) != NULL)
		mk_conf_refuse(v, d, NULL, "%s", fault);
	keyring_free(&keys);
	mk_arena_free(&a);
	return fault != NULL ? -MK_EINVAL : 0;
}

/* d may be NULL. */
static int reload(struct mk_inst *i, const void *conf, struct mk_diag *d)
{
	struct state *s = mk_inst_data(i);
	struct mk_arena *a = mk_arena_new();
	const char *fault = keyring_load(s->keys, conf, a);

	faults_clear(&s->faults);
	if (fault != NULL && d != NULL)
		mk_diag_add(d, "%s", fault);
	else if (fault != NULL)
		mk_log(i, MK_ERROR, "a key can't be used", "reason=%s", fault);
	mk_arena_free(&a);
	return fault != NULL ? -MK_EINVAL : 0;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	faults_clear(&s->faults);
	keyring_free(&s->keys);
	mk_breaker_free(&s->log_limit);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	static const struct mk_push_sender_svc sender = { sizeof sender, takes, check_device, send_one };
	static const struct mk_http_policy_svc policies = { sizeof policies, policy_of };
	struct state *s = mk_alloc(sizeof *s);
	int r;

	*s = (struct state){ keyring_new(), mk_breaker_new(1000, 10000),
		{ PTHREAD_MUTEX_INITIALIZER, NULL } };
	mk_inst_set_data(i, s);
	if ((r = reload(i, mk_inst_conf(i), NULL)) < 0 ||
	    (r = mk_job_threads(i, 2)) < 0 ||
	    (r = mk_service_offer(i, MK_HTTP_POLICY("app-push"), 1, &policies)) < 0 ||
	    (r = mk_service_offer(i, MK_PUSH_SENDER, 1, &sender)) < 0)
		stop(i);
	return r;
}

static const struct mk_metric
	sent = { sizeof sent, MK_COUNTER, "sent_total", "Notifications that a service has taken." },
	gone = { sizeof gone, MK_COUNTER, "gone_total",
		"Notifications whose device the service knows no more." },
	rejected = { sizeof rejected, MK_COUNTER, "rejected_total",
		"Notifications that were refused for their device's token or options. They are not "
		"retried." },
	failed = { sizeof failed, MK_COUNTER, "failed_total",
		"Attempts that failed for an outage, a rate limit, or this server's key or settings." },
	cut = { sizeof cut, MK_COUNTER, "cut_total", "Attempts whose text was shortened to fit." };
static const struct mk_metric *const metrics[] = { [M_SENT] = &sent, [M_GONE] = &gone,
	[M_REJECTED] = &rejected, [M_FAILED] = &failed, [M_CUT] = &cut, NULL };
static const char *const needs[] = { "push", MK_HTTP_CLIENT, NULL };
static const char *const gives[] = { "svc:push-sender/1", NULL };

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	faults_report(&((struct state *)mk_inst_data(i))->faults, c);
}

static const struct mk_checks checks = { .size = sizeof checks, .health = health };

MK_PLUGIN(app_push, "app-push", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Notifies your own apps through Apple, Google or a MongoosePush.",
	.conf = &settings_schema, .needs = needs, .gives = gives, .metrics = metrics, .check = check,
	.workarounds = workarounds,
	.start = start, .reload = reload, .stop = stop,
	.checks = &checks)
