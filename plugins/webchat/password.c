/*
 * webchat/password.c - passes on the passwords that the http plugin stores with its sessions
 */
#include "password.h"

#include <meerkat/cluster.h>
#include <meerkat/credential.h>
#include <meerkat/fair.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/web-page/shared-login.h"

#define QUESTION "session-passwords"
#define ASK_MS 1000

static int list(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_credential **list_out)
{
	struct mk_inst *http;
	const struct mk_credentials_svc *svc = service_at(MK_STR_NONE, MK_HTTP_CREDENTIALS, &http);

	return svc != NULL ? svc->list(http, st, user, list_out) : 0;
}

static void on_question(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

int password_start(struct mk_inst *i)
{
	static const struct mk_credentials_svc svc = { .size = sizeof svc, .list = list };
	const int r = mk_cluster_handle(i, QUESTION, 1, on_question);

	return r < 0 ? r : mk_service_offer(i, "credentials", 1, &svc);
}

/* ---- asking the nodes ------------------------------------------------------------------------ */

struct asking {
	const struct mk_http *http;
	struct mk_http_req *req;
	password_fn *done;
};

/* A node that does not answer must not stop the chat. */
static void on_replies(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	const struct asking *a = data;
	bool is_known = replies != NULL;

	for (size_t k = 0; is_known && k < n; k++)
		is_known = replies[k].err != -MK_EVERSION && replies[k].err != -MK_ENOENT;
	a->done(i, a->http, a->req, is_known);
}

void password_ask_nodes(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, password_fn *done)
{
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = QUESTION,
		.node = MK_CLUSTER_ALL };
	struct asking *a = mk_arena_alloc(h->arena(r), sizeof *a);

	*a = (struct asking){ h, r, done };
	mk_cluster_ask(i, &m, ASK_MS, on_replies, a);
}

/* ---- the route ------------------------------------------------------------------------------- */

struct fetch {
	const struct mk_http *http;
	struct mk_http_req *req;
	int err;
	const char *password;
};

static void fetch(struct mk_inst *, struct mk_store *st, void *data)
{
	struct fetch *f = data;
	const char *password;

	f->err = f->http->session_password(f->req, st, f->http->param(f->req, "renew") != NULL, &password);
	if (f->err == 0)
		f->password = mk_arena_strdup(f->http->arena(f->req), password);
}

static void answer(struct mk_inst *, void *data)
{
	const struct fetch *f = data;

	shared_login_write(f->http, f->req, f->err, "password", f->password);
	f->http->answer(f->req);
}

void password_serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct fetch *f = mk_arena_alloc(h->arena(r), sizeof *f);

	*f = (struct fetch){ h, r, -MK_EAGAIN, NULL };
	mk_job_for(i, h->account(r), fetch, answer, f);
}
