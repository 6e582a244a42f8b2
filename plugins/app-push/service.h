/*
 * app-push/service.h - the request for one notification, and the meaning of its response, for each service
 *
 * Pure functions; any thread.
 */
#ifndef APP_PUSH_SERVICE_H
#define APP_PUSH_SERVICE_H

#include <meerkat/svc/http-client.h>
#include <meerkat/svc/http-policy.h>

#include "../lib/json-fit/fit.h"
#include "target.h"

enum form { FORM_ALERT, FORM_DATA, FORM_CALL };
#define CALL_TTL_S 30                  /* then the caller has given up          */

struct notice {
	struct mk_arena *arena;        /* holds all of this                     */
	struct target target;
	const char *project;           /* Google's                              */
	const char *domain;            /* the user's                            */
	enum form form;
	bool is_call;                  /* whatever its form                     */
	uint32_t count;
	bool emulates_mongooseim;      /* MongoosePush gets the count as a number, also for Android */
	struct mk_str sender, body, call_id;   /* n 0: none                     */
	struct mk_str sender_name, group_name; /* likewise                      */
	const struct mk_elem *data;    /* as in mk_push_notification            */
	int64_t ttl_s;                 /* the app's, or else that of the settings */
};

struct post {
	const char *url;
	const char *headers[6];        /* ends with NULL; one more is left for the token */
	struct mk_str json;
	size_t max;                    /* bytes that the service takes          */
	bool is_cut;                   /* the body was shortened                */
};

struct verdict {
	enum mk_push_outcome outcome;
	const char *reason;            /* the service's word; borrowed from the JSON; may be "" */
	bool is_token_expired;         /* ours                                  */
	int64_t gone_since_ms;
};

struct service {
	void (*write)(const struct notice *n, struct post *out);
	/* For a status that is not 2xx. json: the body, or NULL. */
	struct verdict (*judge)(int status, const struct mk_json *json);
	struct mk_http_policy policy;
};
extern const struct service apns_service, fcm_service, mongoosepush_service;

/* ---- apns.c: also for FCM, which passes these on to Apple ---------------------------------- */

/* Puts all members of "aps" but the alert's texts. */
void apns_put_options(struct mk_json *aps, const struct notice *n, enum form form);
struct apns_headers { const char *push_type, *priority, *expiration; };
struct apns_headers apns_headers(const struct notice *n, enum form form);

/* ---- service.c: what their requests have in common ----------------------------------------- */

/* The app's, but a call is always urgent: it would be over before a sleeping phone got it. */
/* The title of an alert: the names, or else the sender's address. It may be empty. */
struct mk_str notice_title(const struct notice *n);
enum priority notice_priority(const struct notice *n);
/* Nothing is put for NULL, or for n 0. */
void put_text(struct mk_json *o, const char *key, const char *text);
void put_str(struct mk_json *o, const char *key, struct mk_str text);
/* A new object in o. */
struct mk_json *put_object(struct mk_json *o, const char *key);
/* The data of FORM_DATA or FORM_CALL, with MongooseIM's keys. Returns the place for the body. */
struct fit put_data(struct mk_json *o, const struct notice *n, bool only_text);
/* Sets json, max and is_cut. body.object is NULL if there is no place for one. Takes root. */
void post_finish(struct post *p, const struct notice *n, struct mk_json *root, struct fit body, size_t max);
/* base, without a slash at its end, then prefix, then the escaped segment, then suffix. */
const char *post_url(struct mk_arena *a, const char *base, const char *prefix, const char *segment,
	const char *suffix);

#endif
