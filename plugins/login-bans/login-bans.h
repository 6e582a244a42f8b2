/*
 * login-bans/login-bans.h - what the plugin's files share
 */
#ifndef LOGIN_BANS_H
#define LOGIN_BANS_H

#include <meerkat/plugin.h>

#include "table.h"

struct settings {
	int64_t failures, names, window, duration, max_duration, max_name_duration, ipv6_prefix;
	struct mk_conf_list allow;
};

static inline struct table *table_of(struct mk_inst *i) { return mk_inst_data(i); }

/* ---- login-bans.c ---- */

bool is_allowed(const struct settings *c, const struct network *n);
/* The network that an address is counted and banned with. */
struct network network_of(const struct settings *c, const struct network *address);
/* A record that replaces the target's present one, and bans nobody yet. */
struct ban ban_next(struct mk_inst *i, const struct target *target);
/* Ends the target's ban on all nodes. Returns the record to store. */
struct ban ban_lift(struct mk_inst *i, const struct target *target);
/* Counts the accounts of the open sessions, which may be older than this instance. Workers and jobs. */
void note_open_sessions(struct mk_inst *i);

/* ---- shared.c: the networks that are never banned as a whole, except by hand ---- */

/* n is a result of network_of. Any thread. */
bool shared_has(struct mk_inst *i, const struct network *n);
/* Workers only. */
void shared_note_login(struct mk_inst *i, const struct target *target);

/* ---- known.c: the names whose last password from a network was right; any thread ---- */

bool known_has(const struct target *target);
void known_add(const struct target *target);
void known_remove(const struct target *target);

/* ---- cluster.c: notifies the other nodes; any thread ---- */

int cluster_start(struct mk_inst *i);
void cluster_send_failure(struct mk_inst *i, const struct target *target);
void cluster_send_success(struct mk_inst *i, const struct target *target);
void cluster_send_ban(struct mk_inst *i, const struct ban *b);

/* ---- store.c: what fails here is repeated in the background ---- */

extern const struct mk_table ban_table;
int store_start(struct mk_inst *i);
/* Whether the stored records have been read since the start. */
bool store_is_read(void);
/* Merges the table and storage. */
bool store_sync(struct mk_store *st);
bool store_put(struct mk_inst *i, struct mk_store *st, const struct ban *b);
/* The same from a worker. */
void store_put_later(struct mk_inst *i, const struct ban *b);
void store_delete_later(struct mk_inst *i, const struct ban *b);

/* ---- commands.c ---- */

extern const struct mk_command *const ban_commands[];

#endif
