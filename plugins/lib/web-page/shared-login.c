/*
 * web-page/shared-login.c - opens, checks and ends the limited session for lib/shared-login.js
 */
#include "shared-login.h"

static void put_text(struct mk_json *o, const char *key, const char *text)
{
	if (text != NULL)
		mk_json_put(o, key, mk_json_new_text(mk_strz(text)));
}

/* Takes o. */
static void write_json(const struct mk_http *h, struct mk_http_req *r, struct mk_json *o)
{
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, mk_json_write(h->arena(r), o));
	mk_json_free(&o);
}

void shared_login_write(const struct mk_http *h, struct mk_http_req *r, int err, const char *key,
	const char *secret)
{
	struct mk_json *o = mk_json_object();

	if (err == -MK_EPERM) {
		h->status(r, 403);
		put_text(o, "detail", "this login does not allow that");
	} else if (err < 0) {
		h->status(r, 503);
		put_text(o, "detail",
			err == -MK_EVERSION
				? "not all nodes of the cluster support this login"
				: "storage or the credential source does not answer; try again later");
	} else {
		put_text(o, "name", mk_jid_full(h->account(r)));
		put_text(o, key, secret);
	}
	write_json(h, r, o);
}

void shared_login_show(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct mk_http_page_link *links = h->pages(r);
	struct mk_json *o = mk_json_object();

	(void)i;
	put_text(o, "chat", shared_login_page(links, PAGE_ORDER_CHAT));
	put_text(o, "account", shared_login_page(links, PAGE_ORDER_ACCOUNT));
	write_json(h, r, o);
	h->answer(r);
}

void shared_login_change(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	struct mk_store *st)
{
	const char *secret = NULL;
	int err;

	(void)i;
	if (h->method(r) == MK_HTTP_DELETE)
		err = h->session_close(r, st);
	else if (h->asker(r)->is_token)
		err = -MK_EPERM; /* A session must not outlive its logout by opening another. */
	else
		err = h->session_open_for(r, st, h->account(r), true, &secret);
	shared_login_write(h, r, err, "session", secret);
}
