/*
 * app-push/mongoosepush.c - MongoosePush, API v2 and v3
 */
#include "service.h"

#define PAYLOAD_MAX (4096 - 128)       /* leaves room for the keys that it adds */

static struct fit put_alert(struct mk_json *alert, const struct notice *n)
{
	/* It refuses an alert without a title. */
	const struct mk_str tag = n->sender.n != 0 ? n->sender : mk_strz(n->domain), title = notice_title(n);

	put_str(alert, "title", title.n != 0 ? title : tag);
	put_str(alert, "tag", tag);
	mk_json_put(alert, "badge", mk_json_new_int(n->count));
	put_text(alert, "sound", n->target.sound);
	put_text(alert, "click_action", n->target.click_action);
	return (struct fit){ alert, "body", n->body };
}

static void write_post(const struct notice *n, struct post *out)
{
	const struct target *t = &n->target;
	struct mk_json *root = mk_json_object();

	out->url = post_url(n->arena, t->app.url,
		t->app.api == API_V2 ? "/v2/notification/" : "/v3/notification/", t->token, "");
	put_text(root, "service", t->service);
	put_text(root, "mode", t->mode);
	put_text(root, "topic", t->topic);
	put_text(root, "priority", notice_priority(n) == PRIORITY_HIGH ? "high"
		: t->priority == PRIORITY_NORMAL ? "normal" : NULL);
	if (t->is_mutable)
		mk_json_put(root, "mutable_content", mk_json_new_bool(true));
	mk_json_put(root, "time_to_live", mk_json_new_int(n->ttl_s));
	post_finish(out, n, root, n->form == FORM_ALERT ? put_alert(put_object(root, "alert"), n)
		: put_data(put_object(root, "data"), n, !t->is_apple && !n->emulates_mongooseim),
		PAYLOAD_MAX);
}

/* v3 has words of its own. v2 has status 500 for nearly everything, with the word of Apple or Google. */
static struct verdict judge(int, const struct mk_json *json)
{
	static const struct { const char *reason; enum mk_push_outcome outcome; } known[] = {
		{ "unregistered", MK_PUSH_GONE }, { "invalid_request", MK_PUSH_REJECTED },
		{ "payload_too_large", MK_PUSH_REJECTED },
		{ "Unregistered", MK_PUSH_GONE }, { "ExpiredToken", MK_PUSH_GONE },
		{ "BadDeviceToken", MK_PUSH_REJECTED }, { "DeviceTokenNotForTopic", MK_PUSH_REJECTED },
		{ "Forbidden", MK_PUSH_REJECTED }, { "PayloadTooLarge", MK_PUSH_REJECTED },
		{ "UNREGISTERED", MK_PUSH_GONE }, { "INVALID_ARGUMENT", MK_PUSH_REJECTED },
		{ "SENDER_ID_MISMATCH", MK_PUSH_REJECTED },
	};
	struct verdict v = { .outcome = MK_PUSH_RETRY, .reason = mk_json_text(mk_json_get(json, "reason"),
		mk_json_text(mk_json_get(json, "details"), "")) };

	for (size_t k = 0; k < sizeof known / sizeof *known; k++)
		if (strcmp(v.reason, known[k].reason) == 0)
			v.outcome = known[k].outcome;
	return v;
}

/* It may speak HTTP/1.1, where each request needs a connection. Or a proxy may allow a new HTTP/2 connection
 * only one stream. */
const struct service mongoosepush_service = { write_post, judge,
	{ .size = sizeof(struct mk_http_policy), .max_connections = 64, .first_requests = 60 } };
