/*
 * config/ejabberd.h - what the files that read an ejabberd.yml share
 */
#ifndef MK_CONVERT_CONFIG_EJABBERD_H
#define MK_CONVERT_CONFIG_EJABBERD_H

#include "access.h"

/* ---- ejabberd.c ---- */

/* setting: the name of a shaper or a shaper rule, for the listener l. */
void ejabberd_take_shaper(struct node *l, struct node *root, struct node *setting);
void ejabberd_read_profiles(struct host *h, struct node *module);
void ejabberd_read_shared_roster(struct host *h, struct node *module);

/* The accounts that may administer h. */
struct node *ejabberd_administrators(const struct host *h);

/* ---- ejabberd_source.c ---- */

/* Adds the included files to root, and replaces macros. */
void ejabberd_expand(struct node *root, const char *file);
/* A view of the options that hold for a host: with host_config and append_host_config. */
struct node *ejabberd_options_of(struct node *root, const struct host *h);
/* ejabberd takes a list of maps for one map. Gives the entries as one view; n counts as opened. */
struct node *ejabberd_entries(struct node *n);

/* ---- ejabberd_access.c. options: those of a host, or the root ---- */

struct group ejabberd_acl(struct node *options, const char *name);
/* setting: the name of an access rule, or its clauses. If it is NULL, the rule lets in `absent`. */
struct rule ejabberd_rule(struct node *options, struct node *setting, enum reach absent);
/* The rule of this name, or NULL. */
struct node *ejabberd_named_rule(struct node *options, const char *name);
/* What a shaper rule gives ordinary users, or NULL. Its exceptions are not taken. */
const char *ejabberd_limit(struct node *options, const char *name);

/* ---- privileges.c. After the listeners, which name the components ---- */

void ejabberd_read_privileges(struct host *h, struct node *module);
void ejabberd_read_delegations(struct host *h, struct node *module);

/* ---- ejabberd_modules.c ---- */

void ejabberd_take_modules(struct host *h, struct node *options);

#endif
