/*
 * app-push/settings.c - see settings.h
 */
#include "settings.h"

#include <meerkat/url.h>

#define APPS_MAX 32                    /* each has a thread of the HTTP client  */

const char *const way_names[WAYS] = { "apns", "fcm", "mongoosepush" };

#define APP_FILE(field, flags, doc) \
	MK_CONF_FIELD(struct app, field, const char *, MK_CONF_FILE, MK_CONF_RELOAD | (flags), NULL, \
		NULL, doc)
#define CA_FILE APP_FILE(ca_file, 0, "Certificates of the authorities that sign the service's. Not set: " \
	"the system's.")

static const struct mk_conf_item apns_items[] = {
	APP_FILE(key_file, 0,
		"The signing key from Apple (.p8). With certificate_file: that certificate's key, if it is "
		"in a file of its own."),
	MK_CONF_STR(struct app, key_id, NULL, "The id that Apple shows for the signing key."),
	MK_CONF_STR(struct app, team_id, NULL, "The id of your team at Apple."),
	APP_FILE(certificate_file, 0, "In place of a signing key: the app's push certificate, as PEM."),
	MK_CONF_STR(struct app, url, NULL, "Where notifications go. Not set: https://api.push.apple.com."),
	MK_CONF_STR(struct app, sandbox_url, NULL,
		"The same for devices with the mode dev. Not set: url if that is set, else "
		"https://api.sandbox.push.apple.com."),
	CA_FILE,
	{ 0 }
};
static const struct mk_conf_item fcm_items[] = {
	APP_FILE(key_file, MK_CONF_REQUIRED,
		"The key of a service account, as JSON from the Firebase console."),
	MK_CONF_STR(struct app, url, NULL, "Where notifications go. Not set: https://fcm.googleapis.com."),
	CA_FILE,
	{ 0 }
};
static const struct mk_conf_item mongoosepush_items[] = {
	MK_CONF_FIELD(struct app, url, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED, NULL,
		NULL, "Where MongoosePush listens, such as https://localhost:8443."),
	MK_CONF_E(struct app, api, "v3", "v2|v3", "The version of its API."),
	CA_FILE,
	MK_CONF_B(struct app, verify, "yes", "Whether its certificate is checked."),
	MK_CONF_B(struct app, any_topic, "no", "It also gets the topics that no entry names."),
	{ 0 }
};
static const struct mk_conf_schema entry_schemas[WAYS] = { MK_CONF_SCHEMA(struct app, apns_items),
	MK_CONF_SCHEMA(struct app, fcm_items), MK_CONF_SCHEMA(struct app, mongoosepush_items) };

#define APPS(key, way, doc) { key, MK_CONF_MAP, MK_CONF_RELOAD, offsetof(struct settings, apps[way]), NULL, \
	NULL, doc, &entry_schemas[way] }

static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct settings, hosts, "pubsub.@HOST@, push.@HOST@", MK_SYNTAX_DOMAIN,
		"The addresses that apps name when they enable push; @HOST@ is the user's domain. They need "
		"not exist, and other plugins may have them."),
	APPS("apns", WAY_APNS, "Apps that Apple notifies, by their bundle ids."),
	APPS("fcm", WAY_FCM, "Apps that Firebase Cloud Messaging notifies, by their package names."),
	APPS("mongoosepush", WAY_MONGOOSEPUSH, "Apps that a MongoosePush notifies, by their bundle ids."),
	MK_CONF_E(struct settings, calls, "message", "message|jmi",
		"What a device without a VoIP topic gets for a call. message: the same as for a message. "
		"jmi: on Android, data with the call's id; on iOS, nothing."),
	MK_CONF_MS(struct settings, ttl, "4w", "0..4w",
		"How long Apple and Google keep a notification for a device that is off, unless the app has "
		"named a time_to_live."),
	MK_CONF_MS(struct settings, timeout, "15s", "1s..1m", "Time that a service has to answer."),
	MK_CONF_I(struct settings, max_requests, "200", "1..1024",
		"Requests that are under way at once for one app; more wait."),
	{ 0 }
};
const struct mk_conf_schema settings_schema = MK_CONF_SCHEMA(struct settings, items);

static bool is_host(const char *text)
{
	struct mk_jid *j;

	if (mk_claim_host_ok(text) || strcmp(text, "@HOST@") == 0)
		return true;
	if (strchr(text, '@') != NULL || mk_jid_parsez(text, &j) < 0)
		return false;
	mk_jid_unref(&j);
	return true;
}

/* NULL, or the rest of a sentence that begins with the URL. */
static const char *url_fault(const char *url, enum way way)
{
	struct mk_url parsed;

	if (url == NULL)
		return NULL;
	if (mk_url_check(url) != NULL)
		return mk_url_check(url);
	if (strpbrk(url, "?#") != NULL)
		return "must not have a query or a fragment";
	return way == WAY_MONGOOSEPUSH || (mk_url_parse(url, &parsed) == 0 && parsed.is_https) ? NULL
		: "must begin with https://";
}

static const char *app_fault(const char *name, const struct app *a, enum way way)
{
	static const char id[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";

	if (name[strspn(name, id)] != '\0')
		return "an app's id has only letters, digits, '.', '-' and '_'";
	if (way != WAY_APNS)
		return NULL;
	if (a->certificate_file != NULL)
		return a->key_id == NULL && a->team_id == NULL ? NULL
			: "certificate_file excludes key_id and team_id";
	return a->key_file != NULL && a->key_id != NULL && a->team_id != NULL ? NULL
		: "needs key_file, key_id and team_id; or certificate_file";
}

static bool check_app(const struct mk_conf_view *v, struct mk_diag *d, const struct mk_conf_entry *e,
	enum way way)
{
	const struct app *a = e->values;
	const char *fault = app_fault(e->name, a, way);

	if (fault != NULL)
		mk_conf_refuse(v, d, way_names[way], "%s: %s", e->name, fault);
	else if ((fault = url_fault(a->url, way)) != NULL)
		mk_conf_refuse(v, d, way_names[way], "%s: url %s", e->name, fault);
	else if ((fault = url_fault(a->sandbox_url, way)) != NULL)
		mk_conf_refuse(v, d, way_names[way], "%s: sandbox_url %s", e->name, fault);
	return fault == NULL;
}

int settings_check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	uint32_t apps = 0;
	int r = 0;

	for (uint32_t k = 0; k < c->hosts.n; k++) {
		if (is_host(c->hosts.v[k]))
			continue;
		mk_conf_refuse(v, d, "hosts", "%s: expected a domain, or LABEL.@HOST@",
			c->hosts.v[k]);
		r = -MK_EINVAL;
	}
	for (enum way way = 0; way < WAYS; way++)
		for (uint32_t k = 0; k < c->apps[way].n; k++, apps++)
			if (!check_app(v, d, &c->apps[way].v[k], way))
				r = -MK_EINVAL;
	if (apps == 0 || apps > APPS_MAX) {
		mk_conf_refuse(v, d, NULL, "apns, fcm and mongoosepush have to name 1 to %d apps in all",
			APPS_MAX);
		r = -MK_EINVAL;
	}
	return r;
}
