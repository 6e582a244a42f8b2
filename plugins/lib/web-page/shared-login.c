/*
 * web-page/shared-login.c - opens, checks and ends the limited session for lib/shared-login.js
 */
#include "../json-members/json_members.h"
#include "shared-login.h"

/* Takes o. */
static void write_json(const struct mk_http *h, struct mk_http_req *r, struct mk_json *o)
{
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, json_finish(h->arena(r), &o));
}

void shared_login_write(const struct mk_http *h, struct mk_http_req *r, int err, const char *key,
	const char *secret)
{
	struct mk_json *o = mk_json_object();

	if (err == -MK_EPERM) {
		h->status(r, 403);
		json_put_optional(o, "detail", "this login does not allow that");
	} else if (err < 0) {
		h->status(r, 503);
		json_put_optional(o, "detail",
			err == -MK_EVERSION
				? "not all nodes of the cluster support this login"
				: "storage or the credential source does not answer; try again later");
	} else {
		json_put_optional(o, "name", mk_jid_full(h->account(r)));
		json_put_optional(o, key, secret);
	}
	write_json(h, r, o);
}

void shared_login_show(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	const struct mk_http_page_link *links = h->pages(r);
	struct mk_json *o = mk_json_object();

	json_put_optional(o, "chat", shared_login_page(links, PAGE_ORDER_CHAT));
	json_put_optional(o, "account", shared_login_page(links, PAGE_ORDER_ACCOUNT));
	write_json(h, r, o);
	h->answer(r);
}

void shared_login_change(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r,
	struct mk_store *st)
{
	const char *secret = NULL;
	int err;

	if (h->method(r) == MK_HTTP_DELETE)
		err = h->session_close(r, st);
	else if (h->asker(r)->is_token)
		err = -MK_EPERM; /* A session must not outlive its logout by opening another. */
	else
		err = h->session_open_for(r, st, h->account(r), true, &secret);
	shared_login_write(h, r, err, "session", secret);
}
