/*
 * app-push/keyring.h - the logins of all apps of an instance
 */
#ifndef APP_PUSH_KEYRING_H
#define APP_PUSH_KEYRING_H

#include "login.h"

struct keyring;

struct keyring *keyring_new(void);
void keyring_free(struct keyring **k);
/* Main thread. Reads all keys anew; a login whose credentials are the same keeps its token. NULL; or what is
 * wrong, in a, and k is unchanged. */
const char *keyring_load(struct keyring *k, const struct settings *c, struct mk_arena *a);
/* Any thread. A reference, or NULL. */
struct login *keyring_find(struct keyring *k, enum way way, const char *app_id);

#endif
