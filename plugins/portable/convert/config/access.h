/*
 * config/access.h - access rules of the old servers, as far as Meerkat's settings can express them
 *
 * Whatever is derived from a rule lets in the same people or fewer.
 */
#ifndef MK_CONVERT_CONFIG_ACCESS_H
#define MK_CONVERT_CONFIG_ACCESS_H

#include "result.h"

enum reach { NOBODY, LOCAL_USERS, EVERYBODY };
/* The union of all its fields. */
struct group {
	enum reach reach;
	struct node *users, *servers, *networks;       /* lists; servers may begin with "*." */
	bool has_others;                               /* by patterns, resources, shared groups */
};
/* Clauses in their order, of which the first that matches decides. Without a match it denies. */
struct rule {
	const char *name;              /* for the report                        */
	struct group allowed;
	struct group denied;           /* exceptions from allowed               */
	struct group pending;          /* denied after the last clause that allows */
	bool is_complete;              /* a clause has matched everybody        */
};

struct group group_new(enum reach reach);
void group_join(struct group *g, const struct group *more);
/* Those who are in both. */
void group_intersect(struct group *g, const struct group *other);
bool group_is_empty(const struct group *g);
/* server NULL: at each domain of this server. */
void group_add_user(struct group *g, const char *user, const char *server);
void group_add_server(struct group *g, const char *server);
void group_add_network(struct group *g, const char *network);

struct rule rule_new(const char *name);
struct rule rule_for(const char *name, enum reach reach);
void rule_add(struct rule *r, bool allows, const struct group *g);
/* The widest class of which it lets in all. */
enum reach rule_reach(const struct rule *r);
/* The accounts that it lets in by name. */
struct node *rule_users(const struct rule *r);
/* Whether it certainly lets in the address of a server or component. */
bool rule_admits_server(const struct rule *r, const char *name);

/* Closes a listener or a plugin unless the rule lets in all of that class. */
void demand_reach(struct node *n, const struct rule *r, enum reach reach);
/* The same for a listener, except that one for clients stays open if the rule only names accounts of h. */
void take_listener_access(struct node *l, const struct host *h, const struct rule *r, enum reach reach);
/* Copies the accounts of a rule to a list of administrators. */
void take_admins(struct node *settings, const char *key, const struct rule *r);
/* An account of `here` administers the server if `everywhere` has it, and else at most its own domain. */
void take_server_admins(struct host *h, struct node *here, const struct node *everywhere);
/* `create` of muc or pubsub, after their `admins`. */
void take_creators(struct node *settings, const struct rule *r);
/* Who may use the rooms of h at all. After take_federation. */
void take_room_access(struct host *h, const struct rule *r);
/* From the default options of rooms. */
void take_private_messages(struct node *muc, struct node *defaults);
/* Which users of h may change their contacts and subscriptions, as rules of the plugin firewall. */
void take_roster_access(const struct host *h, const struct rule *r);
/* Moves the accounts that a rule for registration denies by name to `reserved`. */
void take_reserved_names(const struct host *h, struct node *settings, struct rule *names);
/* names: which accounts may be registered. networks: from where. */
void take_registration(struct node *settings, const struct rule *names, const struct rule *networks);
/* The other servers with which h talks. */
void take_federation(struct host *h, const struct rule *r);

#endif
