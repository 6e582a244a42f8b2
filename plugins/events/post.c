/*
 * events/post.c - requests to the other system, in a job
 *
 * Signed as https://www.standardwebhooks.com has it.
 */
#include "../lib/text/encode.h"
#include "events.h"

#include "../lib/http-client/events.h"

const char *post_wrong_url(const char *url)
{
	struct mk_url u;

	return mk_url_parse(url, &u) < 0 ? "it has to begin with https:// or http://" : NULL;
}

struct mk_str post_key(struct mk_arena *a, const char *secret)
{
	static const char prefix[] = "whsec_";
	size_t n = strlen(secret);
	char *out;
	int r;

	if (strncmp(secret, prefix, sizeof prefix - 1) != 0)
		return (struct mk_str){ secret, n };
	n -= sizeof prefix - 1;
	out = mk_arena_alloc(a, 3 * (n / 4) + 1);
	r = mk_base64_decode(out, secret + sizeof prefix - 1, n);
	return (struct mk_str){ out, r > 0 ? (size_t)r : 0 };
}

static const char *signature(struct mk_arena *a, const char *secret, const char *id, int64_t now,
	struct mk_str body)
{
	struct mk_str key = post_key(a, secret);
	const char *text = mk_arena_printf(a, "%s.%lld.%.*s", id, (long long)now, (int)body.n, body.p);
	uint8_t mac[64];
	char out[64];

	mk_hmac(MK_SHA256, key.p, key.n, text, strlen(text), mac);
	mk_base64_encode(out, mac, mk_hash_len(MK_SHA256));
	return mk_arena_printf(a, "webhook-signature: v1,%s", out);
}

/* ---- as MongooseIM's event pusher has it -------------------------------------------------------- */

static const char *form_text(struct mk_arena *a, struct mk_str s)
{
	char *out = percent_text(a, s, " ");

	for (char *at = out; (at = strchr(at, ' ')) != NULL; )
		*at = '+';
	return out;
}

static struct mk_str form(struct mk_arena *a, struct mk_str json)
{
	const char *text = "";
	struct mk_jid *from = NULL, *to = NULL;
	struct mk_json *o = NULL;

	if (mk_json_read(json, NULL, &o) == 0 &&
	    mk_jid_parsez(mk_json_text(mk_json_get(o, "from_user_id"), ""), &from) == 0 &&
	    mk_jid_parsez(mk_json_text(mk_json_get(o, "to_user_id"), ""), &to) == 0)
		text = mk_arena_printf(a, "author=%s&server=%s&receiver=%s&message=%s",
			form_text(a, mk_jid_local(from)), form_text(a, mk_jid_domain(from)),
			form_text(a, mk_jid_local(to)),
			form_text(a, mk_strz(mk_json_text(mk_json_get(o, "message"), ""))));
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	mk_json_free(&o);
	return mk_strz(text);
}

/* ---- all that waits --------------------------------------------------------------------------------- */

static void request(const void *data, struct mk_arena *a, const struct mk_event *e,
	struct mk_http_client_request *q)
{
	const struct settings *s = data;
	const char **header = mk_arena_alloc(a, 5 * sizeof *header);
	int64_t now = mk_wall_ms() / 1000;

	q->url = s->url;
	q->flags |= MK_HTTP_CLIENT_DISCARD_BODY;
	q->timeout_ms = s->timeout;
	q->ca_file = s->trusted;
	/* A queued event may have been stored as a form. */
	q->body = s->format == FORM && e->json.p[0] == '{' ? form(a, e->json) : e->json;
	q->content_type = q->body.p[0] == '{' ? "application/json" : "application/x-www-form-urlencoded";
	header[0] = "User-Agent: Meerkat";
	header[1] = mk_arena_printf(a, "webhook-id: %s", e->id);
	header[2] = mk_arena_printf(a, "webhook-timestamp: %lld", (long long)now);
	header[3] = s->secret != NULL ? signature(a, s->secret, e->id, now, q->body) : NULL;
	header[4] = NULL;
	q->headers = header;
}

static enum mk_event_state classify(const void *, struct mk_arena *,
	const struct mk_http_client_response *res, const char **)
{
	/* 400 is also a common answer to a wrong signature, timestamp or host name. */
	if (res->status == 400)
		return MK_EVENT_INVALID;
	return res->status == 413 || res->status == 422 ? MK_EVENT_REFUSED : http_events_state(res->status);
}

const char *post_all(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	return http_events_post(i, a, e, n, &(struct http_events){ request, classify, mk_inst_conf(i) });
}
