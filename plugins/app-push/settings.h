/*
 * app-push/settings.h - the plugin's settings
 */
#ifndef APP_PUSH_SETTINGS_H
#define APP_PUSH_SETTINGS_H

#include <meerkat/plugin.h>

enum way { WAY_APNS, WAY_FCM, WAY_MONGOOSEPUSH, WAYS };
/* As in the settings. */
extern const char *const way_names[WAYS];

/* An entry of `apns`, `fcm` or `mongoosepush`. Each has some of the fields. */
struct app {
	const char *url, *sandbox_url, *ca_file;
	const char *key_file, *key_id, *team_id, *certificate_file;
	int api;                       /* enum API_...                          */
	bool verify, any_topic;
};
enum { API_V2, API_V3 };

struct settings {
	struct mk_conf_list hosts;
	struct mk_conf_map apps[WAYS];
	int calls;                     /* enum CALLS_...                        */
	int64_t ttl, timeout, max_requests;
};
enum { CALLS_MESSAGE, CALLS_JMI };

#define TOPIC_VOIP ".voip"             /* what Apple appends to an app's id for calls */

extern const struct mk_conf_schema settings_schema;
/* All but the contents of files. */
int settings_check(const struct mk_conf_view *v, struct mk_diag *d);

#endif
