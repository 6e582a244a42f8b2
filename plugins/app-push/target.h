/*
 * app-push/target.h - what an app says in <enable/>, and which entry of the settings serves it. Any thread.
 */
#ifndef APP_PUSH_TARGET_H
#define APP_PUSH_TARGET_H

#include <meerkat/svc/push.h>

#include "settings.h"

enum priority { PRIORITY_USUAL, PRIORITY_NORMAL, PRIORITY_HIGH };

struct target {
	enum way way;
	const char *app_id;            /* the name of the entry                 */
	struct app app;
	bool is_apple;                 /* else Android                          */
	const char *service, *mode;    /* as MongoosePush gets them             */
	const char *token;
	const char *topic;             /* app_id, maybe with TOPIC_VOIP; NULL: the app named none */
	const char *sound, *click_action;      /* may be NULL                   */
	bool is_voip, is_sandbox, is_silent, is_mutable;
	bool is_unserved;              /* the options are right, but the settings have no such app */
	enum priority priority;
	int64_t ttl_s;                 /* -1: the app named none                */
};

/* The local domain that serves the device. */
struct mk_str target_domain(const struct mk_push_device *d);
/* Whether the device names one of `hosts` and has a device_id. */
bool target_is_ours(const struct settings *c, const struct mk_push_device *d);
/* NULL, or what is wrong. All texts are in a, so *out outlives the settings. */
const char *target_read(const struct mk_inst *i, const struct mk_elem *options, struct mk_arena *a,
	struct target *out);

#endif
