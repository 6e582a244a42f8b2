/*
 * http/recheck.c - an event stream ends with the right by which it was requested
 *
 * Other requests are short, and each is authorized by itself. A stream of Server-Sent Events can last for
 * days, so its login is checked again: in memory before each piece, and in storage after a change
 * (meerkat/rights.h) or when the last such check is a minute old. Meanwhile the pieces are held back. A
 * timer ends the stream when its token expires, so a piece that only keeps it alive needs no check. Runs on
 * the connection's worker, but for `check_storage`.
 */
#include "http.h"

#include <meerkat/activity.h>
#include <meerkat/list.h>
#include <meerkat/rights.h>
#include <meerkat/svc/event-stream.h>

#define TRUSTED_USEC (60 * INT64_C(1000000))
#define CLOCK_MS     3600000           /* then the wall clock is read again     */
#define HELD_BYTES   65536             /* above this the handler has to wait    */

enum kind { LISTENER_ADMIN, TOKEN, ACCOUNT, DOMAIN_PASSWORD };

struct http_login {
	struct mk_list node;           /* in logins                             */
	struct mk_http_req *req;       /* NULL: it was freed during a check     */
	struct mk_inst *inst;
	/* Fixed; the job reads them, so they are copies. */
	enum kind kind;
	unsigned region;               /* another one that checks it, or 0      */
	struct mk_jid *jid;            /* the account, admin@DOMAIN, or NULL    */
	char *secret;
	size_t secret_n;
	enum mk_rights rights;         /* of an ACCOUNT, at its login           */
	const char *admin_code;        /* of the listener, at the login; in req */
	enum mk_auth_answer answer;    /* the job's result                      */
	mk_usec trusted_until;         /* then storage is asked again           */
	int64_t end_ms;                /* as mk_token_ends_svc tells it         */
	struct mk_timer *timer;        /* until then                            */
	bool is_checking;
	bool is_suspect;               /* a change named this login: end it unless storage confirms it */
	bool is_outdated;              /* a change came during the check        */
	bool is_blocked;               /* the handler waits for sent()          */
	struct mk_buf held;
};

static _Thread_local struct mk_list logins;
static _Thread_local uint32_t changes;

uint32_t http_rights_changes(void) { return changes; }

static void login_free(struct http_login *l)
{
	explicit_bzero(l->secret, l->secret_n);
	mk_free(l->secret);
	mk_buf_free(&l->held);
	mk_jid_unref(&l->jid);
	mk_free(l);
}

static void end_stream(const struct http_login *l);

static void await_end(struct mk_inst *i, void *login);

static void start_timer(struct http_login *l)
{
	const int64_t left = l->end_ms - mk_wall_ms();

	l->timer = mk_timer_start(l->inst, left < 0 ? 0 : left < CLOCK_MS ? left : CLOCK_MS, await_end, l);
}

static void await_end(struct mk_inst *, void *login)
{
	struct http_login *l = login;

	l->timer = NULL;
	if (mk_wall_ms() < l->end_ms)
		start_timer(l);
	else if (l->req->conn != NULL)
		end_stream(l);
}

static bool ask_for_end(struct mk_inst *giver, const void *fns, void *login)
{
	struct http_login *l = login;

	l->end_ms = ((const struct mk_token_ends_svc *)fns)->end_ms(giver,
		(struct mk_str){ l->secret, l->secret_n });
	return l->end_ms == 0;
}

static void find_end(struct http_login *l)
{
	const struct mk_http_req *r = l->req;

	if (l->end_ms != 0 || l->region != 0)
		return;
	if (l->kind == TOKEN || l->kind == ACCOUNT)
		mk_service_each(l->inst, l->kind == ACCOUNT ? mk_jid_domain(l->jid) : MK_STR_NONE,
			MK_TOKEN_ENDS, 1, ask_for_end, l);
	if (l->end_ms == 0 && !r->is_bearer && !r->is_bearer_login && !r->is_login_token)
		l->end_ms = INT64_MAX;
	if (l->end_ms != 0 && l->end_ms != INT64_MAX)
		start_timer(l);
}

void http_recheck_begin(struct mk_inst *i, struct mk_http_req *r)
{
	const struct settings *s;
	struct http_login *l;

	if (!r->is_known || r->route->stream == NULL || r->out.n == 0 ||
	    strstr(mk_buf_z(&r->out), "text/event-stream") == NULL)
		return;
	l = mk_alloc(sizeof *l);
	l->req = r;
	l->inst = i;
	l->region = r->region;
	l->kind = r->is_bearer ? TOKEN : r->is_domains ? DOMAIN_PASSWORD : r->account != NULL ? ACCOUNT
		: LISTENER_ADMIN;
	l->secret_n = r->secret.n;
	l->secret = mk_alloc(l->secret_n + 1);
	memcpy(l->secret, r->secret.p, l->secret_n);
	if (r->account != NULL)
		l->jid = mk_jid_ref(r->account);
	else if (r->is_domains)
		mk_jid_parsez(r->asker.name, &l->jid);
	l->rights = r->asker.account != NULL ? MK_RIGHTS_NONE
		: r->asker.domain != NULL ? MK_RIGHTS_DOMAIN : MK_RIGHTS_SERVER;
	s = mk_link_conf_now(http_conn_link(r->conn));
	if (l->kind == LISTENER_ADMIN && s != NULL && s->admin_code != NULL)
		l->admin_code = mk_arena_strdup(r->arena, s->admin_code);
	/* A change may have come since the request came. */
	if (r->changes == changes)
		l->trusted_until = mk_now_usec() + TRUSTED_USEC;
	if (logins.next == NULL)
		mk_list_init(&logins);
	mk_list_push(&logins, &l->node);
	r->login = l;
	find_end(l);
}

void http_recheck_end(struct mk_http_req *r)
{
	struct http_login *l = r->login;

	if (l == NULL)
		return;
	mk_list_remove(&l->node);
	mk_timer_stop(&l->timer);
	r->login = NULL;
	l->req = NULL;
	if (!l->is_checking)
		login_free(l);
}

/* ---- the checks ------------------------------------------------------------------------------ */

static struct mk_str secret_of(const struct http_login *l)
{
	return (struct mk_str){ l->secret, l->secret_n };
}

struct search { const struct http_login *login; struct mk_store *st; enum mk_auth_answer answer; };

static bool ask_for_token(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_bearer_svc *b = fns;
	struct search *x = arg;
	struct mk_cmd_asker asker = { 0 };

	x->answer = x->st != NULL ? b->check(giver, x->st, mk_store_arena(x->st), secret_of(x->login), &asker)
		: b->known(giver, mk_turn_arena(), secret_of(x->login), &asker);
	http_asker_fini(&asker);
	return x->answer == MK_AUTH_UNKNOWN;
}

static bool ask_for_password(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct search *x = arg;

	if (a->password != NULL)
		x->answer = a->password(giver, x->st, x->login->jid, secret_of(x->login));
	return x->answer == MK_AUTH_UNKNOWN;
}

/* Asks the plugins that know tokens, or the passwords of domains. st is NULL on a worker. */
static enum mk_auth_answer ask_plugins(const struct http_login *l, struct mk_store *st)
{
	struct search x = { l, st, MK_AUTH_UNKNOWN };

	if (l->kind == TOKEN)
		mk_service_each(l->inst, MK_STR_NONE, "bearer", 1, ask_for_token, &x);
	else
		mk_service_each(l->inst, mk_jid_domain(l->jid), "administrators", 1, ask_for_password, &x);
	return x.answer;
}

/* By the settings that the listener has now. */
static bool is_listener_admin(const struct http_login *l)
{
	const struct settings *s = mk_link_conf_now(http_conn_link(l->req->conn));

	return s != NULL && mk_streq(s->admin_user, l->req->name) && mk_streq(s->admin_password, l->secret) &&
		(s->admin_code == NULL || mk_streq(s->admin_code, l->admin_code));
}

/* MK_AUTH_YES, MK_AUTH_ELSEWHERE if only storage knows, or a refusal. The connection is open. */
static enum mk_auth_answer check_memory(const struct http_login *l)
{
	switch (l->kind) {
	case LISTENER_ADMIN:
		return is_listener_admin(l) ? MK_AUTH_YES : MK_AUTH_NO;
	case TOKEN:
		return l->region != 0 ? MK_AUTH_YES : ask_plugins(l, NULL);
	case ACCOUNT:
		return mk_account_is_active(l->jid) && mk_account_rights(l->jid) >= l->rights ? MK_AUTH_YES
			: MK_AUTH_NO;
	default:
		return mk_domain_type(l->jid) != NULL ? MK_AUTH_YES : MK_AUTH_NO;
	}
}

static void check_storage(struct mk_inst *, struct mk_store *st, void *data)
{
	struct http_login *l = data;

	l->answer = l->kind == LISTENER_ADMIN ? MK_AUTH_YES
		: l->kind == ACCOUNT ? mk_account_plain(st, l->jid, secret_of(l)) : ask_plugins(l, st);
	if (l->kind == ACCOUNT && l->answer == MK_AUTH_YES)
		mk_account_used(l->jid);
}

/* That region does not report its changes, so they count at the next check, within a minute. */
static void check_region(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct http_login *l = data;
	struct http_who w = { .arena = mk_store_arena(st), .account = l->kind != TOKEN ? l->jid : NULL,
		.secret = secret_of(l) };

	http_check_in(i, st, l->region, &w);
	http_asker_fini(&w.asker);
	l->answer = w.lacks_code ? MK_AUTH_YES : w.known;
}

static bool is_refusal(enum mk_auth_answer a) { return a == MK_AUTH_NO || a == MK_AUTH_UNKNOWN; }

/* The handler's lost() may free the request, and l with it. */
static void end_stream(const struct http_login *l)
{
	mk_log(l->inst, MK_INFO, "a stream ends because its login is no longer valid", "user=%s path=%s",
		l->req->asker.name != NULL ? l->req->asker.name : "", http_path_for_log(l->req));
	http_cut(l->req);
}

/* Sends what was held back, and lets the handler go on. */
static void release(struct http_login *l)
{
	struct mk_http_req *r = l->req;
	bool is_sent = http_send_now(r, (struct mk_str){ l->held.p, l->held.n }), was_blocked = l->is_blocked;

	mk_buf_free(&l->held);
	l->is_blocked = false;
	if (is_sent && was_blocked && !r->waits && r->route->stream->sent != NULL)
		r->route->stream->sent(r->giver, &http_functions, r);
}

static void on_checked(struct mk_inst *i, void *data);

static void start_check(struct http_login *l)
{
	l->is_outdated = l->is_checking;
	if (l->is_checking)
		return;
	l->is_checking = true;
	l->answer = MK_AUTH_NO;        /* stays if the plugin stops first       */
	if (l->region != 0)
		mk_region_job(l->inst, check_region, on_checked, l);
	else
		mk_job(l->inst, check_storage, on_checked, l);
}

static void on_checked(struct mk_inst *, void *data)
{
	struct http_login *l = data;
	struct mk_http_req *r = l->req;
	bool was_answered = r != NULL && r->waits;

	l->is_checking = false;
	if (r == NULL) {
		login_free(l);
		return;
	}
	if (r->conn == NULL) {
		/* The handler knows, or has answered. */
	} else if (is_refusal(l->answer) || is_refusal(check_memory(l)) ||
	           (l->answer != MK_AUTH_YES && l->is_suspect)) {
		end_stream(l);
	} else if (l->is_outdated) {
		start_check(l);
		return;
	} else {
		/* While storage is away the stream goes on, and the next piece asks again. */
		if (l->answer == MK_AUTH_YES)
			l->trusted_until = mk_now_usec() + TRUSTED_USEC;
		l->is_suspect = false;
		find_end(l);
		release(l);
	}
	if (was_answered)
		http_answer(r);
}

/* ---- for conn.c ------------------------------------------------------------------------------ */

bool http_recheck_send(struct mk_http_req *r, struct mk_str piece)
{
	struct http_login *l = r->login;
	const bool is_idle = l->end_ms != 0 && l->trusted_until != 0 &&
		mk_str_eq(piece, MK_STR(MK_EVENT_STREAM_IDLE));

	/* A refusal goes through the job, too: the handler's lost() must not run within its own call. */
	if (!l->is_checking && !is_idle &&
	    (mk_now_usec() >= l->trusted_until || check_memory(l) != MK_AUTH_YES))
		start_check(l);
	if (!l->is_checking)
		return http_send_now(r, piece);
	if (piece.n != 0)
		mk_buf_add(&l->held, piece.p, piece.n);
	l->is_blocked |= l->held.n >= HELD_BYTES;
	return !l->is_blocked;
}

bool http_recheck_delays_answer(struct mk_http_req *r)
{
	r->waits = r->login != NULL && r->login->is_checking;
	return r->waits;
}

/* ---- changes --------------------------------------------------------------------------------- */

static bool ends_login(const struct mk_rights_change *c, const struct http_login *l)
{
	if (c->who == NULL || l->jid == NULL || !mk_jid_eq(c->who, l->jid))
		return false;
	/* Storage can't tell these: the next owner may have the same password, and a code works once. */
	return c->reason == MK_CHANGE_REMOVED ||
		(l->kind != TOKEN && (c->reason == MK_CHANGE_CREDENTIALS || c->reason == MK_CHANGE_RESET));
}

static void on_changed(struct mk_inst *, const struct mk_rights_change *c)
{
	changes++;
	if (logins.next == NULL)
		return;
	MK_LIST_EACH(n, &logins) {
		struct http_login *l = MK_CONTAINER(n, struct http_login, node);

		/* The suspended account may have made the token, or set the password of the domain. */
		if (c->reason == MK_CHANGE_SUSPENDED && (l->kind == TOKEN || l->kind == DOMAIN_PASSWORD))
			l->trusted_until = 0;
		/* A token without an account may rest on anybody's rights: those of who made it. */
		if (l->req->conn == NULL || (l->jid != NULL && !mk_rights_affects(c, l->jid)))
			continue;
		if (ends_login(c, l) || is_refusal(check_memory(l))) {
			end_stream(l);
			continue;
		}
		l->trusted_until = 0;
		l->is_suspect |= c->who != NULL && l->jid != NULL;
		/* A reload affects all logins, so each password is hashed only at its next piece. */
		if (l->is_checking || l->is_suspect || l->kind == TOKEN)
			start_check(l);
	}
}

int http_recheck_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, NULL };

	return mk_rights_watch(i, &watcher);
}
