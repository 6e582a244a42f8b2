/*
 * config/access.c - access rules of the old servers, as far as Meerkat's settings can express them
 */
#include "access.h"

#include <string.h>

#include "conf/value.h"
#include "base/ban.h"

/* ---- groups --------------------------------------------------------------------------------- */

struct group group_new(enum reach reach)
{
	return (struct group){ .reach = reach, .users = add(NULL, NULL, LIST),
		.servers = add(NULL, NULL, LIST),
		.networks = add(NULL, NULL, LIST) };
}

static void include_all(struct node *list, struct node *more)
{
	EACH(n, more)
		include(list, n->text);
}

void group_join(struct group *g, const struct group *more)
{
	if (more->reach > g->reach)
		g->reach = more->reach;
	include_all(g->users, more->users);
	include_all(g->servers, more->servers);
	include_all(g->networks, more->networks);
	g->has_others |= more->has_others;
}

bool group_is_empty(const struct group *g)
{
	return g->reach == NOBODY && is_empty(g->users) && is_empty(g->servers) && is_empty(g->networks) &&
	       !g->has_others;
}

void group_intersect(struct group *g, const struct group *other)
{
	if (other->reach == EVERYBODY || group_is_empty(g))
		return;
	if (g->reach == EVERYBODY || group_is_empty(other)) {
		*g = *other;
		return;
	}
	*g = group_new(NOBODY);
	g->has_others = true;
}

void group_add_user(struct group *g, const char *user, const char *server)
{
	if (user == NULL) {
		g->has_others = true;
	} else if (*user == '\0') {
		return;
	} else if (server != NULL || strchr(user, '@') != NULL) {
		include(g->users, bare_address(server != NULL ? format("%s@%s", user, server) : user));
	} else {
		EACH_HOST(h)
			if (h->is_domain)
				include(g->users, bare_address(format("%s@%s", user, h->name)));
			else
				g->has_others = true;
	}
}

void group_add_server(struct group *g, const char *server)
{
	bool is_below = server != NULL && strncmp(server, "*.", 2) == 0, has_all = true;
	const char *domain = is_below ? server + 2 : server;

	if (domain == NULL || strpbrk(domain, "*?[@") != NULL || (domain = bare_address(domain)) == NULL) {
		g->has_others = true;
		return;
	}
	include(g->servers, is_below ? format("*.%s", domain) : domain);
	EACH_HOST(h)
		has_all = has_all && contains(g->servers, h->name);
	if (has_all && g->reach == NOBODY)
		g->reach = LOCAL_USERS;
}

void group_add_network(struct group *g, const char *network)
{
	if (network != NULL && mk_conf_is_addr(network, true))
		include(g->networks, network);
	else
		g->has_others = true;
}

/* ---- rules ---------------------------------------------------------------------------------- */

struct rule rule_new(const char *name)
{
	return (struct rule){ .name = name, .allowed = group_new(NOBODY), .denied = group_new(NOBODY),
		.pending = group_new(NOBODY) };
}

struct rule rule_for(const char *name, enum reach reach)
{
	struct rule r = rule_new(name);

	r.allowed.reach = reach;
	return r;
}

void rule_add(struct rule *r, bool allows, const struct group *g)
{
	if (r->is_complete || group_is_empty(g))
		return;
	r->is_complete = g->reach == EVERYBODY;
	group_join(allows ? &r->allowed : &r->pending, g);
	if (allows)
		group_join(&r->denied, &r->pending);
}

/* Whether the exceptions are all in one of its lists. */
static bool denies_only(const struct rule *r, const struct node *list)
{
	const struct group *d = &r->denied;

	return d->reach == NOBODY && !d->has_others && (d->users == list || is_empty(d->users)) &&
	       (d->servers == list || is_empty(d->servers)) && (d->networks == list || is_empty(d->networks));
}

static bool is_local(const char *address)
{
	const char *at = strchr(address, '@'), *domain = at != NULL ? at + 1 : address;

	EACH_HOST(h)
		if (!h->is_domain || is(h->name, domain) ||
		    (*domain == '*' && strstr(h->name, domain + 1) != NULL))
			return true;
	return false;
}

enum reach rule_reach(const struct rule *r)
{
	const struct group *d = &r->denied;

	if (group_is_empty(d))
		return r->allowed.reach;
	if (d->reach != NOBODY || d->has_others || !is_empty(d->networks) || r->allowed.reach == NOBODY)
		return NOBODY;
	EACH(user, d->users)
		if (is_local(user->text))
			return NOBODY;
	EACH(server, d->servers)
		if (is_local(server->text))
			return NOBODY;
	return LOCAL_USERS;
}

struct node *rule_users(const struct rule *r)
{
	struct node *users = add(NULL, NULL, LIST);

	EACH(user, r->allowed.users)
		if (denies_only(r, r->denied.users) && !contains(r->denied.users, user->text))
			include(users, user->text);
	return users;
}

static bool has_server(const struct group *g, const char *name)
{
	for (const char *dot = strchr(name, '.'); dot != NULL; dot = strchr(dot + 1, '.'))
		if (contains(g->servers, format("*%s", dot)))
			return true;
	return g->reach == EVERYBODY || contains(g->servers, name);
}

bool rule_admits_server(const struct rule *r, const char *name)
{
	return has_server(&r->allowed, name) && !has_server(&r->denied, name) && !r->denied.has_others &&
	       is_empty(r->denied.networks);
}

/* Whether it lets in somebody whom rule_users does not name. */
static bool has_unnamed(const struct rule *r)
{
	const struct group *a = &r->allowed;

	return a->reach != NOBODY || a->has_others || !is_empty(a->servers) || !is_empty(a->networks) ||
	       !denies_only(r, r->denied.users);
}

/* ---- settings from rules ---------------------------------------------------------------------- */

void demand_reach(struct node *n, const struct rule *r, enum reach reach)
{
	if (rule_reach(r) < reach)
		shut(n, "%s does not let everybody in", r->name);
}

void take_listener_access(struct node *l, const struct host *h, const struct rule *r, enum reach reach)
{
	if (reach != LOCAL_USERS || r->allowed.reach == NOBODY || !denies_only(r, r->denied.users)) {
		demand_reach(l, r, reach);
		return;
	}
	EACH(user, r->denied.users) {
		if (h->is_domain && !is(strchr(user->text, '@'), format("@%s", h->name)))
			continue;
		include(child(plugin(NULL, "firewall"), "deny_logins", LIST), user->text);
		note(CHANGED, "accounts that a port kept out are in `deny_logins` of the plugin firewall, "
			"which holds for all ports");
	}
}

void take_admins(struct node *settings, const char *key, const struct rule *r)
{
	if (!is_empty(rule_users(r)))
		include_all(child(settings, key, LIST), rule_users(r));
	if (has_unnamed(r))
		note(CLOSED, "%s: `%s` of the plugin %s has only the accounts that the rule names one by one",
			r->name, key, settings->key);
}

void take_server_admins(struct host *h, struct node *here, const struct node *everywhere)
{
	EACH(user, here) {
		bool is_global = contains(everywhere, user->text);

		if (!is_global && !is(strchr(user->text, '@'), format("@%s", h->name))) {
			note(CLOSED, "%s administers %s no longer: it is of another domain", user->text,
				h->name);
			continue;
		}
		plugin(h, "adhoc");
		include(child(plugin(h, "admin"), is_global ? "administrators" : "domain_administrators",
			LIST), user->text);
		if (is_global)
			note(CHANGED,
				"`administrators` of the plugin admin may do everything on this server");
	}
}

void take_creators(struct node *settings, const struct rule *r)
{
	const struct node *admins = peek(settings, "admins");
	enum reach reach = rule_reach(r);
	bool is_exact = reach == r->allowed.reach && group_is_empty(&r->denied);
	const char *who = reach == EVERYBODY ? "anybody" : reach == LOCAL_USERS ? "users" : "admins";

	if (reach == NOBODY) {
		is_exact = !has_unnamed(r);
		EACH(user, rule_users(r))
			is_exact = is_exact && contains(admins, user->text);
		if (group_is_empty(&r->allowed) && is(settings->key, "muc"))
			who = "nobody";
	}
	set(settings, "create", who);
	if (!is_exact)
		note(CLOSED, "%s: the plugin %s has `create: %s`, which is fewer people", r->name,
			settings->key, who);
}

/* ejabberd's newer allowpm has our values. What is unclear allows nobody. */
void take_private_messages(struct node *muc, struct node *defaults)
{
	const char *who = text_or(get(defaults, "allowpm"), "anyone");

	if (!flag(get(defaults, "allow_private_messages"), true, false) ||
	    !is_among(who, "anyone participants moderators"))
		who = "none";
	if (is(who, "anyone") &&
	    !is(text_or(get(defaults, "allow_private_messages_from_visitors"), who), who)) {
		who = "participants";
		note(CLOSED, "visitors of new rooms can send no private messages");
	}
	if (!is(who, "anyone"))
		set(muc, "allow_pm", who);
}

void take_room_access(struct host *h, const struct rule *r)
{
	bool federates = peek(result.plugins, "s2s") != NULL && peek(h->federation, "federate") == NULL;

	demand_reach(plugin(h, "muc"), r, federates ? EVERYBODY : LOCAL_USERS);
}

/* Adds senders to a firewall rule that all hosts share, and makes it the last one. NULL: it has none. */
static struct node *extend_rule(const char *name, const char *action, struct node *senders)
{
	struct node *rules = child(plugin(NULL, "firewall"), "rules", MAP), *old = peek(rules, name), *rule;

	if (old == NULL && is_empty(senders))
		return NULL;
	rule = add(rules, name, MAP);
	include_all(child(rule, "from", LIST), peek(old, "from"));
	include_all(child(rule, "from", LIST), senders);
	set(rule, "direction", "from-client");
	set(rule, "action", action);
	if (old != NULL)
		remove_node(old);
	return rule;
}

static void add_roster_rules(const char *action, struct node *senders)
{
	static const char *const types[] = { "subscribe", "subscribed", "unsubscribe", "unsubscribed" };
	struct node *edits = extend_rule(format("roster-%s", action), action, senders);
	struct node *subscriptions = extend_rule(format("subscriptions-%s", action), action, senders);

	if (edits == NULL)
		return;
	set(edits, "type", "set");
	set(edits, "payload", "jabber:iq:roster");
	for (size_t k = 0; k < COUNT(types); k++)
		include(child(subscriptions, "type", LIST), types[k]);
	if (is(action, "bounce")) {
		set(edits, "error", "not-allowed");
		set(subscriptions, "error", "forbidden");
	}
}

void take_roster_access(const struct host *h, const struct rule *r)
{
	struct node *passed = add(NULL, NULL, LIST), *bounced = add(NULL, NULL, LIST);
	bool is_open = denies_only(r, r->denied.users) &&
		(r->allowed.reach != NOBODY || contains(r->allowed.servers, h->name));
	bool is_exact = is_open || !has_unnamed(r);

	if (rule_reach(r) >= LOCAL_USERS)
		return;
	EACH(user, is_open ? r->denied.users : rule_users(r)) {
		bool is_pattern = strchr(user->text, '*') != NULL;     /* to the firewall */

		is_exact = is_exact && !is_pattern && !(is_open && contains(r->allowed.users, user->text));
		if (is(strchr(user->text, '@'), format("@%s", h->name)) && (is_open || !is_pattern))
			include(is_open ? bounced : passed, user->text);
	}
	if (!is_open)
		include(bounced, h->name);
	if (is_empty(bounced))
		return;
	add_roster_rules("pass", passed);
	add_roster_rules("bounce", bounced);
	note(is_exact ? CHANGED : CLOSED, "%s: rules of the plugin firewall say who can change contacts%s",
		r->name, is_exact ? "" : ", which may be fewer people");
}

void take_reserved_names(const struct host *h, struct node *settings, struct rule *names)
{
	struct node *reserved = child(settings, "reserved", LIST);

	EACH(user, names->denied.users) {
		const char *at = strchr(user->text, '@');

		if (at != NULL && (!h->is_domain || is(at + 1, h->name)))
			include(reserved, format("%.*s", (int)(at - user->text), user->text));
	}
	names->denied.users = add(NULL, NULL, LIST);
}

void take_registration(struct node *settings, const struct rule *names, const struct rule *networks)
{
	bool from_all = networks->allowed.reach == EVERYBODY;

	if (group_is_empty(&names->allowed) || group_is_empty(&networks->allowed))
		return;
	if (rule_reach(names) == NOBODY) {
		note(CLOSED, "registration: %s allows only some names; see `reserved` of the plugin register",
			names->name);
		return;
	}
	if (!denies_only(networks, networks->denied.networks) ||
	    (!from_all && is_empty(networks->allowed.networks))) {
		note(CLOSED, "registration: %s is no list of networks", networks->name);
		return;
	}
	set(settings, "registration", "true");
	if (!from_all)
		add_copy(settings, "allow_from", networks->allowed.networks);
	else
		note(CHANGED, "open registration: as before, anybody can create an account, and Meerkat has "
			"no CAPTCHA; remove `registration` of the plugin register to require invitations");
	if (!is_empty(networks->denied.networks))
		add_copy(settings, "deny_from", networks->denied.networks);
}

void take_federation(struct host *h, const struct rule *r)
{
	bool with_all = r->allowed.reach == EVERYBODY;

	if (!denies_only(r, r->denied.servers) || (!with_all && is_empty(r->allowed.servers))) {
		set(h->federation, "federate", "false");
		if (!group_is_empty(&r->allowed))
			note(CLOSED, "federation of %s: %s is no list of domains", h->name, r->name);
		return;
	}
	if (!with_all)
		add_copy(h->federation, "allow", r->allowed.servers);
	if (!with_all && r->allowed.has_others)
		note(CLOSED, "federation of %s with domains that %s names by a pattern", h->name, r->name);
	if (!is_empty(r->denied.servers))
		add_copy(h->federation, "deny", r->denied.servers);
}
