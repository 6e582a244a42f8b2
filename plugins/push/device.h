/*
 * push/device.h - the devices that an account has enabled, in storage
 */
#ifndef PUSH_DEVICE_H
#define PUSH_DEVICE_H

#include <meerkat/command.h>
#include <meerkat/credential.h>

#include "chats.h"

struct device {
	const char *service, *node;    /* where notifications are published     */
	const char *client;            /* resource of the client that enabled it */
	const struct mk_elem *enable;  /* the client's request                  */
	int64_t errors;                /* in a row                              */
	int64_t since_ms;              /* when it was last enabled, or imported */
	int64_t credential;            /* of the session that enabled it        */
};
struct devices {
	struct mk_arena *arena;        /* holds all this; NULL if storage has no device */
	uint32_t n;
	bool is_partial;               /* some wait for their credential's plugin */
	struct device *v;
	struct chats chats;            /* of the user; read if he has a device  */
};

extern const struct mk_table device_table;
extern const struct mk_credential_grants device_grants;

void devices_free(struct devices **d);
/* Sets service, node and enable of d from an <enable/> (XEP-0357 5). NULL, or what is wrong with it. */
const char *device_parse(struct mk_arena *a, const struct mk_elem *enable, struct device *d);
/* The prepared address in the attribute 'jid'; NULL if it is none. */
const char *device_service(struct mk_arena *a, const struct mk_elem *e);
/* In jobs; 0, or -MK_EIO. user: bare. */
int devices_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct devices **out);
/* Whether the client with this full JID has enabled a device: 1, 0 or -MK_EIO. */
int device_exists(struct mk_store *st, const struct mk_jid *client);
/* Whether d can be added without replacing a device: 0, -MK_EEXIST, -MK_ELIMIT or -MK_EIO. */
int device_has_room(struct mk_store *st, const struct mk_jid *user, const struct device *d, int64_t max);
/* Stores d. Beyond max devices, the one enabled first is removed. */
int device_enable(struct mk_store *st, const struct mk_jid *user, const struct device *d, int64_t max);
/* node NULL: all at that service. */
int device_disable(struct mk_store *st, const struct mk_jid *user, const char *service, const char *node);
/* Disables the devices that other clients have enabled after a login with the account's own password, and
 * renews this client's. Returns 1 if there were some and this client has none, otherwise 0 or an error. */
int device_disable_others(struct mk_store *st, const struct mk_jid *user, struct mk_str client);
/* Whether a client has enabled the device after that time: 1, 0 or -MK_EIO. An import does not count. */
int device_is_newer(struct mk_store *st, const struct mk_jid *user, const char *service, const char *node,
	int64_t ms);
/* Increments or resets the device's count of consecutive errors. Returns the previous count, or -1 if
 * it is not enabled. */
int64_t device_count_error(struct mk_store *st, const struct mk_jid *user, const char *service,
	const char *node, bool is_error);

/* The token_of a row of device_table, whose first columns are the domain and the local part. */
struct mk_str device_stored_token(struct mk_store *st, const struct mk_row *row);
/* Disables those with this token_of. */
int device_disable_token(struct mk_store *st, const struct mk_jid *user, struct mk_str token);

/* tokens.c; in jobs, 0 or -MK_EIO */
extern const struct mk_table token_table;
/* From start(). */
int tokens_start(struct mk_inst *i);
/* The option device_id of an <enable/>, or a browser's endpoint; n 0: it has neither. Any thread. */
struct mk_str token_of(const struct mk_elem *enable);
/* Notes that the user has tokens[0], and forgets all that are not among the n. */
int tokens_note(struct mk_store *st, const struct mk_jid *user, const struct mk_str *tokens, uint32_t n);
/* Disables the devices with this token of all other accounts in the user's domain. */
int token_take(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str token);

/* portable.c */
int device_import_start(struct mk_inst *i);

extern const struct mk_command *const push_commands[];

#endif
