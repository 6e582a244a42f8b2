/*
 * app-push/apns.c - the Apple Push Notification service
 */
#include "service.h"

#define PAYLOAD_MAX      4096
#define PAYLOAD_VOIP_MAX 5120

static const char *base_url(const struct target *t)
{
	if (t->is_sandbox && t->app.sandbox_url != NULL)
		return t->app.sandbox_url;
	if (t->app.url != NULL)
		return t->app.url;
	return t->is_sandbox ? "https://api.sandbox.push.apple.com" : "https://api.push.apple.com";
}

void apns_put_options(struct mk_json *aps, const struct notice *n, enum form form)
{
	if (form == FORM_DATA) {
		mk_json_put(aps, "content-available", mk_json_new_int(1));
		return;
	}
	mk_json_put(aps, "badge", mk_json_new_int(n->count));
	put_text(aps, "sound", n->target.sound);
	put_text(aps, "category", n->target.click_action);
	if (n->target.is_mutable)
		mk_json_put(aps, "mutable-content", mk_json_new_int(1));
}

struct apns_headers apns_headers(const struct notice *n, enum form form)
{
	static const char *const types[] = { [FORM_ALERT] = "alert", [FORM_DATA] = "background",
		[FORM_CALL] = "voip" };
	/* Apple refuses a background notification with priority 10. */
	bool is_urgent = form != FORM_DATA && notice_priority(n) != PRIORITY_NORMAL;
	/* 0: now or never. A late call would ring for nothing. */
	int64_t expiry = n->form == FORM_CALL || n->ttl_s == 0 ? 0 : mk_wall_ms() / 1000 + n->ttl_s;

	return (struct apns_headers){ types[form], is_urgent ? "10" : "5",
		mk_arena_printf(n->arena, "%lld", (long long)expiry) };
}

static struct fit put_alert(struct mk_json *aps, const struct notice *n)
{
	struct mk_json *alert = put_object(aps, "alert");

	put_str(alert, "title", notice_title(n));
	return (struct fit){ alert, "body", n->body };
}

static void write_post(const struct notice *n, struct post *out)
{
	const struct target *t = &n->target;
	const struct apns_headers h = apns_headers(n, n->form);
	struct mk_json *root = mk_json_object(), *aps = NULL;

	out->url = post_url(n->arena, base_url(t), "/3/device/", t->token, "");
	out->headers[0] = mk_arena_printf(n->arena, "apns-topic: %s",
		t->topic != NULL ? t->topic : t->app_id);
	out->headers[1] = mk_arena_printf(n->arena, "apns-push-type: %s", h.push_type);
	out->headers[2] = mk_arena_printf(n->arena, "apns-priority: %s", h.priority);
	out->headers[3] = mk_arena_printf(n->arena, "apns-expiration: %s", h.expiration);
	if (n->form != FORM_CALL) {
		aps = put_object(root, "aps");
		apns_put_options(aps, n, n->form);
	}
	post_finish(out, n, root, n->form == FORM_ALERT ? put_alert(aps, n) : put_data(root, n, false),
		n->form == FORM_CALL ? PAYLOAD_VOIP_MAX : PAYLOAD_MAX);
}

/* BadDeviceToken also comes for a good token at the wrong one of Apple's two hosts, so it removes nothing. */
static struct verdict judge(int status, const struct mk_json *json)
{
	static const char *const about_this_one[] = { "BadDeviceToken", "DeviceTokenNotForTopic", "Forbidden",
		"PayloadTooLarge" };
	struct verdict v = { .outcome = MK_PUSH_RETRY,
		.reason = mk_json_text(mk_json_get(json, "reason"), "") };

	/* Without a reason, the status may be a proxy's. */
	if (status == 410 && *v.reason != '\0') {
		v.outcome = MK_PUSH_GONE;
		v.gone_since_ms = mk_json_int(mk_json_get(json, "timestamp"), 0);
	}
	for (size_t k = 0; k < sizeof about_this_one / sizeof *about_this_one; k++)
		if (strcmp(v.reason, about_this_one[k]) == 0)
			v.outcome = MK_PUSH_REJECTED;
	v.is_token_expired = strcmp(v.reason, "ExpiredProviderToken") == 0;
	return v;
}

/* With a signing key, a new connection has one stream until a request has succeeded. Without a cap, each
 * request of a burst would open a connection of its own. */
const struct service apns_service = { write_post, judge,
	{ .size = sizeof(struct mk_http_policy), .max_connections = 4, .first_streams = 1 } };
