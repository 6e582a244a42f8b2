/*
 * app-push/login.h - the bearer tokens with which this server logs in at Apple and Google
 *
 * Any thread, unless a function says otherwise.
 */
#ifndef APP_PUSH_LOGIN_H
#define APP_PUSH_LOGIN_H

#include "settings.h"

struct login;

/* Reads and checks the files of an app. NULL, and *out has a reference, or is NULL for a MongoosePush.
 * Otherwise what is wrong, in a. The login of a certificate has no tokens. Blocks. */
const char *login_new(enum way way, const struct app *app, struct mk_arena *a, struct login **out);
struct login *login_ref(struct login *l);
/* Clears *l, which may be NULL. */
void login_unref(struct login **l);
/* Whether both have the same credentials. */
bool login_eq(const struct login *a, const struct login *b);
/* A text that changes with the credentials, in a. */
const char *login_fingerprint(const struct login *l, struct mk_arena *a);
/* Of Google's service account. */
const char *login_project(const struct login *l);

/* A valid token, in a; or NULL, and login_renew has to run. */
const char *login_token(struct login *l, struct mk_arena *a);
/* In a job. A valid token, or NULL and *why_out; both in a. via: time limit, authorities and group for the
 * request to Google. */
struct mk_http_client_request;
const char *login_renew(struct mk_inst *i, struct login *l, const struct mk_http_client_request *via,
	struct mk_arena *a, const char **why_out);
/* The service has refused this token as expired. */
void login_refused(struct login *l, const char *token);

#endif
