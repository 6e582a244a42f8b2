/*
 * muc/password.c - checks the password of a room, or lets a web service do so (the setting `password_url`)
 *
 * The request and its answer are those of MongooseIM's http_auth_pool. Runs at the room's home. The room
 * waits for the answer, so the time and the number of attempts are limited.
 */
#include "requests.h"

#include <meerkat/check.h>
#include <meerkat/rate.h>
#include <meerkat/svc/http-client.h>

enum { ATTEMPTS_PER_MINUTE = 60, RESPONSE_BYTES = 4096 };
enum { GUESSES_MAX = 10, GUESSES_MS = 10 * 60 * 1000 };

struct attempt { password_accepted_fn *accepted; };

static const char *encoded(struct mk_str text)
{
	char *out = mk_arena_alloc(mk_turn_arena(), 3 * text.n + 1);

	mk_percent_encode(out, text, "");
	return out;
}

/* Another server can invent users, so it counts as one sender. */
static bool may_try(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_str who = mk_domain_type(ev->from) != NULL ? mk_jid_bare(ev->from)
		: mk_jid_domain(ev->from);
	struct mk_str room = mk_jid_bare(ev->to);
	const char *key = mk_arena_printf(mk_turn_arena(), "%.*s %.*s", (int)who.n, who.p, (int)room.n,
		room.p);

	return mk_rate_take(muc_rates(i), key, ATTEMPTS_PER_MINUTE, 60000, mk_now_usec() / 1000);
}

uint16_t password_error(const struct room *r, const struct mk_jid *jid, struct mk_str password)
{
	const struct affil_entry *e = room_affil_entry(r, jid);
	const bool is_known = mk_domain_type(jid) != NULL || (e != NULL && mk_jid_bare_eq(e->jid, jid));
	const struct mk_str who = is_known ? mk_jid_bare(jid) : mk_jid_domain(jid);
	const char *key = mk_arena_printf(mk_turn_arena(), "guesses %.*s %s", (int)who.n, who.p,
		mk_jid_full(r->jid));
	const int64_t now_ms = mk_now_usec() / 1000;

	if (password.n != 0 && mk_rate_is_reached(muc_rates(r->inst), key, GUESSES_MAX, now_ms))
		return MK_ERR_RESOURCE_CONSTRAINT;
	if (password.n == strlen(r->conf.password) && mk_equal_ct(password.p, r->conf.password, password.n))
		return 0;
	/* Apps try without a password before they ask for it. */
	if (password.n != 0)
		mk_rate_take(muc_rates(r->inst), key, GUESSES_MAX, GUESSES_MS, now_ms);
	return MK_ERR_NOT_AUTHORIZED;
}

static void refuse_unchecked(struct mk_inst *i, const struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res)
{
	struct mk_stanza *s = room_refusal(i, ev->stanza, ev->to, MK_ERR_SERVICE_UNAVAILABLE,
		"The password can't be checked now.");

	if (mk_rate_take(muc_rates(i), NULL, 1, 10000, mk_now_usec() / 1000))
		mk_log(i, MK_WARN, "password_url gave no decision", "status=%d reason=%s", res->status,
			res->error == -MK_ECLOSED ? "the plugin http-client does not run" : res->reason);
	if (s == NULL)
		return;
	/* With the type "wait", this condition tells clients that the room is full. */
	mk_elem_set(mk_elem_child(mk_stanza_root(s), "error", NULL), "type", "cancel");
	mk_send(&s);
}

static enum mk_verdict on_response(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res, void *data)
{
	password_accepted_fn *accepted = ((struct attempt *)data)->accepted;
	struct mk_json *answer = NULL;
	int64_t code = INT64_MIN;

	mk_free(data);
	if (res->error == 0 && res->status == 200 && mk_json_read(res->body, NULL, &answer) == 0)
		code = mk_json_int(mk_json_get(answer, "code"), INT64_MIN);
	if (code == INT64_MIN) {
		refuse_unchecked(i, ev, res);
	} else if (code != 0) {
		const char *reason = mk_json_text(mk_json_get(answer, "msg"), "");

		room_refuse_ev(i, ev, MK_ERR_NOT_AUTHORIZED, mk_arena_printf(mk_turn_arena(),
			"%lld %s", (long long)code, reason));
	}
	mk_json_free(&answer);
	return code == 0 ? accepted(i, ev) : MK_DONE;
}

enum mk_verdict password_ask(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_str password,
	password_accepted_fn *accepted)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_http_client_request q = { .size = sizeof q, .timeout_ms = c->password_timeout,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE, .max_response_bytes = RESPONSE_BYTES };
	struct attempt *a;

	if (password.n == 0)
		return room_refuse_ev(i, ev, MK_ERR_NOT_AUTHORIZED, "This room needs a password.");
	if (!may_try(i, ev))
		return room_refuse_ev(i, ev, MK_ERR_RESOURCE_CONSTRAINT,
			"Too many attempts to enter this room. Try again in a minute.");
	/* MongooseIM asks every time, so users get in as soon as the service is back. */
	q.flags |= mk_workaround(i, &wa_password_retry) ? MK_HTTP_CLIENT_NO_BREAKER
		: MK_HTTP_CLIENT_SHARED_BREAKER;
	q.url = mk_arena_printf(mk_turn_arena(), "%s%cfrom=%s&to=%s&pass=%s", c->password_url,
		strchr(c->password_url, '?') != NULL ? '&' : '?', encoded(mk_strz(mk_jid_full(ev->from))),
		encoded(mk_jid_bare(ev->to)), encoded(password));
	a = mk_alloc(sizeof *a);
	a->accepted = accepted;
	return mk_http_client_send_ev(i, ev, &q, on_response, a);
}

int password_check_settings(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct muc_conf *c = mk_conf_view_values(v);
	const char *why = c->is_protected ? "is required for is_protected" : NULL;

	if (c->password_url != NULL)
		why = mk_url_check(c->password_url);
	if (why == NULL)
		return 0;
	mk_conf_refuse(v, d, "password_url", "%s", why);
	return -MK_EINVAL;
}

void password_check_service(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	const struct mk_http_client_request q = { .size = sizeof q, .url = conf->password_url,
		.method = "OPTIONS", .timeout_ms = mk_check_timeout_ms(c),
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER };
	const struct mk_http_client_response *res;
	const char *fault = NULL;

	if (q.url == NULL || *q.url == '\0')
		return;
	res = mk_http_client_call(i, &q, mk_store_arena(st));
	if (res->status == 0)
		fault = res->error == -MK_ECLOSED ? "the plugin http-client does not run" : res->reason;
	else if (res->status >= 502 && res->status <= 504)
		fault = mk_arena_printf(mk_store_arena(st), "it answers with status %d", res->status);
	mk_check_service(c, q.url, "password_url", "nobody can enter a room that has a password", fault);
}
