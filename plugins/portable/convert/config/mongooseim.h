/*
 * config/mongooseim.h - what the files that read a mongooseim.toml share
 *
 * options: a view of the file in which the sections of one host type have replaced the general ones.
 */
#ifndef MK_CONVERT_CONFIG_MONGOOSEIM_H
#define MK_CONVERT_CONFIG_MONGOOSEIM_H

#include "access.h"

/* ---- mongooseim.c ---- */

void mongooseim_read_profiles(struct host *h, struct node *module);
void mongooseim_read_shared_roster(struct host *h, struct node *module);

/* ---- mongooseim_access.c ---- */

/* setting: the name of an access rule. If it is NULL, the rule lets in `absent`. */
struct rule mongooseim_rule(struct node *options, struct node *setting, enum reach absent);
/* The value that a rule gives ordinary users, or NULL. Its exceptions are not taken. */
struct node *mongooseim_limit(struct node *options, const char *name);

/* ---- mongooseim_listeners.c, mongooseim_modules.c, mongooseim_databases.c ---- */

/* Whether a section `tls` verifies the peer. absent: if it says nothing. */
bool mongooseim_verifies(struct node *tls, bool absent);
void mongooseim_take_listeners(struct node *root);
void mongooseim_take_modules(struct host *h, struct node *options);
/* The section `connection` of an outgoing pool. */
struct node *mongooseim_pool(struct node *options, const char *type, const char *tag);
/* The address of an HTTP pool, or NULL. */
const char *mongooseim_pool_url(struct node *options, const char *tag);
void mongooseim_take_databases(struct host *h, struct node *options);

/* ---- mongooseim_filter.c, mongooseim_push.c: readers of modules ---- */

void mongooseim_read_filter_rules(struct host *h, struct node *module);
void mongooseim_read_event_pusher(struct host *h, struct node *module);
void mongooseim_read_csi(struct host *h, struct node *module);
void mongooseim_read_mongoosepush(struct host *h, struct node *module);

#endif
