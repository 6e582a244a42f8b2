/*
 * app-push/target.c - see target.h. The fields are those that MongooseIM takes.
 */
#include "../lib/text/text.h"
#include "target.h"
#include "workarounds.h"

#define TOKEN_MAX 512                  /* bytes                                 */
#define NAME_MAX_BYTES 128             /* of a sound or an action               */
#define TTL_MAX_S (INT64_C(28) * 86400)

static bool is_host(const char *pattern, const char *service, struct mk_str domain)
{
	const char *at = strstr(pattern, "@HOST@");
	size_t n = at != NULL ? (size_t)(at - pattern) : 0;

	if (at == NULL)
		return strcmp(pattern, service) == 0;
	return strncmp(pattern, service, n) == 0 && mk_str_eqz(domain, service + n);
}

struct mk_str target_domain(const struct mk_push_device *d)
{
	return d->domain != NULL ? mk_strz(d->domain)
		: mk_jid_domain(d->user);
}

bool target_is_ours(const struct settings *c, const struct mk_push_device *d)
{
	if (d->options == NULL || mk_form_field(d->options, "device_id") == NULL)
		return false;
	for (uint32_t k = 0; k < c->hosts.n; k++)
		if (is_host(c->hosts.v[k], d->service, target_domain(d)))
			return true;
	return false;
}

/* NULL: it is missing or empty. */
static const char *field(struct mk_arena *a, const struct mk_elem *options, const char *var)
{
	struct mk_str value = mk_form_value(options, var, 0);

	return value.n != 0 ? mk_arena_strndup(a, value.p, value.n) : NULL;
}

static bool is_true(const struct mk_elem *options, const char *var)
{
	bool is;

	return mk_form_bool(mk_form_value(options, var, 0), &is) == 0 && is;
}

/* It becomes one segment of a path, where "." and ".." would lead elsewhere even when escaped. */
static bool is_token(const char *text)
{
	if (text == NULL || strlen(text) > TOKEN_MAX || text[strspn(text, ".")] == '\0')
		return false;
	while (*text > ' ' && *text < 0x7f)
		text++;
	return *text == '\0';
}

/* ---- the entry of the settings ------------------------------------------------------------- */

static const struct mk_conf_entry *entry_named(const struct mk_conf_map *apps, const char *topic)
{
	for (uint32_t k = 0; topic != NULL && k < apps->n; k++) {
		size_t n = strlen(apps->v[k].name);

		if (strncmp(topic, apps->v[k].name, n) == 0 &&
		    (topic[n] == '\0' || strcmp(topic + n, TOPIC_VOIP) == 0))
			return &apps->v[k];
	}
	return NULL;
}

/* Android has no topics, so there one that is not configured is no error, and is not passed on. */
static const struct mk_conf_entry *choose(const struct settings *c, struct target *t)
{
	const enum way ways[] = { t->is_apple ? WAY_APNS : WAY_FCM, WAY_MONGOOSEPUSH };
	const struct mk_conf_entry *e;

	for (size_t k = 0; k < 2; k++) {
		t->way = ways[k];
		if ((e = entry_named(&c->apps[t->way], t->topic)) != NULL)
			return e;
		/* An app has the same id on both systems, and Apple's devices alone may use MongoosePush. */
		if (!t->is_apple && c->apps[t->way].n != 0)
			return &c->apps[t->way].v[0];
	}
	for (size_t k = 0; k < 2 && t->topic == NULL; k++) {
		t->way = ways[k];
		if (c->apps[t->way].n != 0)
			return &c->apps[t->way].v[0];
	}
	for (uint32_t k = 0; k < c->apps[WAY_MONGOOSEPUSH].n; k++) {
		e = &c->apps[WAY_MONGOOSEPUSH].v[k];
		if (((const struct app *)e->values)->any_topic)
			return e;
	}
	return NULL;
}

static void copy_app(struct mk_arena *a, const struct mk_conf_entry *e, struct target *t)
{
	const char **const texts[] = { &t->app_id, &t->app.url, &t->app.sandbox_url, &t->app.ca_file,
		&t->app.key_file, &t->app.key_id, &t->app.team_id, &t->app.certificate_file };

	t->app_id = e->name;
	t->app = *(const struct app *)e->values;
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		if (*texts[k] != NULL)
			*texts[k] = mk_arena_strdup(a, *texts[k]);
}

const char *target_read(const struct mk_inst *i, const struct mk_elem *options, struct mk_arena *a,
	struct target *t)
{
	const struct settings *c = mk_inst_conf(i);
	/* MongooseIM leaves it to MongoosePush to know services and modes. */
	const bool passes_on = mk_workaround(i, &wa_mongoosepush) &&
		c->apps[WAY_APNS].n + c->apps[WAY_FCM].n == 0;
	const char *service = field(a, options, "service"), *mode = field(a, options, "mode");
	const char *priority = field(a, options, "priority"), *ttl = field(a, options, "time_to_live");
	const struct mk_conf_entry *e;

	*t = (struct target){ .is_apple = mk_streq(service, "apns"), .token = field(a, options, "device_id"),
		.service = service, .mode = mode != NULL ? mode : "prod",
		.topic = field(a, options, "topic"), .sound = field(a, options, "sound"),
		.click_action = field(a, options, "click_action"), .is_sandbox = mk_streq(mode, "dev"),
		.is_silent = is_true(options, "silent"), .is_mutable = is_true(options, "mutable_content"),
		.priority = mk_streq(priority, "high") ? PRIORITY_HIGH
			: mk_streq(priority, "normal") ? PRIORITY_NORMAL : PRIORITY_USUAL, .ttl_s = -1 };
	if (service == NULL || (!passes_on && !t->is_apple && !mk_streq(service, "fcm")))
		return "service has to be apns or fcm";
	if (!is_token(t->token))
		return "device_id has to be a token of at most 512 visible ASCII characters";
	if (!passes_on && !t->is_sandbox && !mk_streq(t->mode, "prod"))
		return "mode has to be prod or dev";
	if (ttl != NULL && mk_parse_int(mk_strz(ttl), 0, INT64_MAX, &t->ttl_s) < 0)
		return "time_to_live has to be a number of seconds";
	if (mk_strz(t->sound).n > NAME_MAX_BYTES || mk_strz(t->click_action).n > NAME_MAX_BYTES)
		return "sound and click_action can have at most 128 bytes";
	e = choose(c, t);
	t->is_unserved = e == NULL;
	if (e == NULL)
		return t->is_apple && t->topic != NULL ? "this server has no app with that topic"
			: t->is_apple ? "this server has no app for apns" : "this server has no app for fcm";
	copy_app(a, e, t);
	if (mk_streq(service, "fcm"))
		t->topic = NULL;
	if (t->ttl_s > TTL_MAX_S)
		t->ttl_s = TTL_MAX_S;
	t->is_voip = text_ends(t->topic, TOPIC_VOIP);
	return NULL;
}
