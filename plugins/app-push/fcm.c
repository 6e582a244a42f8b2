/*
 * app-push/fcm.c - Firebase Cloud Messaging, HTTP v1
 */
#include "service.h"

#define PAYLOAD_MAX 4096               /* Google counts less than the whole request */

static struct fit put_notification(struct mk_json *message, struct mk_json *android, const struct notice *n)
{
	struct mk_json *common = put_object(message, "notification"),
		*own = put_object(android, "notification");

	put_str(common, "title", notice_title(n));
	/* Android shows only the newest notification with a tag. */
	put_str(own, "tag", n->sender.n != 0 ? n->sender : MK_STR("message"));
	put_text(own, "sound", n->target.sound);
	put_text(own, "click_action", n->target.click_action);
	return (struct fit){ common, "body", n->body };
}

/* A token does not tell whether it is an iPhone's. FCM can't send VoIP notifications, so a call is data. */
static void put_apns(struct mk_json *apns, const struct notice *n)
{
	enum form form = n->form == FORM_ALERT ? FORM_ALERT : FORM_DATA;
	const struct apns_headers h = apns_headers(n, form);
	struct mk_json *headers = put_object(apns, "headers");

	put_text(headers, "apns-push-type", h.push_type);
	put_text(headers, "apns-priority", h.priority);
	put_text(headers, "apns-expiration", h.expiration);
	apns_put_options(put_object(put_object(apns, "payload"), "aps"), n, form);
}

static void write_post(const struct notice *n, struct post *out)
{
	const struct target *t = &n->target;
	struct mk_json *root = mk_json_object(), *message = put_object(root, "message"), *android;

	out->url = post_url(n->arena, t->app.url != NULL ? t->app.url : "https://fcm.googleapis.com",
		"/v1/projects/", n->project, "/messages:send");
	put_text(message, "token", t->token);
	android = put_object(message, "android");
	put_text(android, "priority", notice_priority(n) == PRIORITY_HIGH ? "HIGH"
		: t->priority == PRIORITY_NORMAL ? "NORMAL" : NULL);
	put_text(android, "ttl", mk_arena_printf(n->arena, "%llds", (long long)n->ttl_s));
	if (n->form == FORM_CALL)
		put_text(android, "collapse_key", mk_arena_printf(n->arena, "jmi-%s", n->call_id.p));
	put_apns(put_object(message, "apns"), n);
	post_finish(out, n, root, n->form == FORM_ALERT ? put_notification(message, android, n)
		: put_data(put_object(message, "data"), n, true), PAYLOAD_MAX);
}

/* A wrong project gets 404, too, so only the error code tells that a device is gone. */
static struct verdict judge(int status, const struct mk_json *json)
{
	const struct mk_json *error = mk_json_get(json, "error"), *details = mk_json_get(error, "details");
	struct verdict v = { .outcome = MK_PUSH_RETRY,
		.reason = mk_json_text(mk_json_get(error, "status"), "") };

	for (size_t k = 0; k < mk_json_count(details); k++)
		v.reason = mk_json_text(mk_json_get(mk_json_at(details, k), "errorCode"), v.reason);
	if (strcmp(v.reason, "UNREGISTERED") == 0)
		v.outcome = MK_PUSH_GONE;
	else if (strcmp(v.reason, "INVALID_ARGUMENT") == 0 || strcmp(v.reason, "SENDER_ID_MISMATCH") == 0)
		v.outcome = MK_PUSH_REJECTED;
	v.is_token_expired = status == 401 && strcmp(v.reason, "THIRD_PARTY_AUTH_ERROR") != 0;
	return v;
}

/* The delays are those of Google's "Best practices when sending FCM messages at scale". */
static const struct mk_http_temporary temporary[] = { { 429, 429, 60000 }, { 500, 599, 10000 }, { 0 } };

const struct service fcm_service = { write_post, judge,
	{ .size = sizeof(struct mk_http_policy), .max_connections = 16, .temporary = temporary } };
