/*
 * config/mongooseim_filter.c - the rules of MongooseIM's mod_filter as rules of the plugin firewall
 */
#include <string.h>

#include "mongooseim.h"
#include "base/ban.h"

/* A regular expression for the inside of a pattern that matches only this text. */
static const char *quoted(const char *text)
{
	char *all = allocate(2 * strlen(text) + 1), *to = all;

	for (; *text != '\0'; text++) {
		if (strchr("\\^$.[]|()?*+{}", *text) != NULL)
			*to++ = '\\';
		*to++ = *text;
	}
	*to = '\0';
	return all;
}

/* A part may have to be equal to one text, and to match a pattern. False: it can't be converted. */
static bool take_part(struct node *rule, const char *ours, struct node *address, const char *theirs)
{
	const char *exact = text(get(address, theirs));
	const char *pattern = text(get(address, format("%s_regexp", theirs)));

	if (exact != NULL && is(theirs, "server") && strstr(exact, "xn--") != NULL &&
		bare_address(exact) != NULL)
		exact = bare_address(exact);
	if (exact == NULL) {
		if (pattern != NULL)
			set(rule, ours, pattern);
		return true;
	}
	if (pattern == NULL) {
		set(rule, ours, format("^%s$", quoted(exact)));
		return true;
	}
	/* Verbs, recursion and open quotations would mean something else inside a longer pattern. */
	set(rule, ours, format("^(?=%s$).*?(?:%s)", quoted(exact), pattern));
	return strstr(pattern, "(*") == NULL && strstr(pattern, "(?R") == NULL &&
		strstr(pattern, "\\Q") == NULL;
}

/* Whether map has only these keys, each with a single value. map may be NULL. */
static bool has_only(const struct node *map, const char *keys)
{
	if (map != NULL && map->kind != MAP)
		return false;
	for (const struct node *n = map != NULL ? map->first : NULL; n != NULL; n = n->next)
		if (!is_among(n->key, keys) || (n->kind != TEXT && !is_among(n->key, "sender recipient")))
			return false;
	return true;
}

static bool take_address(struct node *rule, const char *side, struct node *address)
{
	return take_part(rule, format("%s_user", side), address, "user") &&
		take_part(rule, format("%s_domain", side), address, "server") &&
		take_part(rule, format("%s_resource", side), address, "resource");
}

#define PART_KEYS "user server resource user_regexp server_regexp resource_regexp"

/* False: it has a condition or a value that we don't know. */
static bool take_rule(struct node *rule, struct node *theirs)
{
	struct node *sender = get(theirs, "sender"), *recipient = get(theirs, "recipient");
	const char *action = text(get(theirs, "action")), *kind = text(get(theirs, "stanza_name"));
	const char *type = text(get(recipient, "host_type")), *server = text(get(recipient, "server_type"));

	if (!has_only(theirs, "action stanza_name sender recipient") || !has_only(sender, PART_KEYS) ||
		!has_only(recipient, PART_KEYS " host_type server_type") || !is_among(action, "allow deny") ||
		(kind != NULL && !is_among(kind, "message presence iq")) ||
		(server != NULL && !is_among(server, "domain subdomain component other")) ||
		!take_address(rule, "from", sender) || !take_address(rule, "to", recipient))
		return false;
	if (kind != NULL)
		set(rule, "kind", kind);
	if (type != NULL)
		set(rule, "to_host_type", type);
	if (server != NULL)
		set(rule, "to_domain_kind", is(server, "subdomain") ? "service" : server);
	set(rule, "direction", "from-client");
	/* There an invitation is only a stanza to the room. */
	set(rule, "invitations", "false");
	set(rule, "action", is(action, "allow") ? "pass" : "bounce");
	if (!is(action, "allow"))
		set(rule, "error", "service-unavailable");
	return true;
}

/* Host types with the same rules share them. Returns the position of the first such one, from 1. */
static int first_with(const struct node *module)
{
	int position = 1;

	EACH_HOST(h) {
		const struct node *other = peek(peek(h->source, "modules"), module->key);

		if (other != NULL && is_same(other, module))
			break;
		position++;
	}
	return position;
}

void mongooseim_read_filter_rules(struct host *h, struct node *module)
{
	const int owner = first_with(module);
	struct node *all = get(module, "rules");
	bool is_whole = all == NULL || all->kind == LIST;
	int count = 0;

	EACH(theirs, is_whole ? all : NULL) {
		struct node *rules = child(plugin(NULL, "firewall"), "rules", MAP);
		struct node *rule = child(rules, format("filter-%d-%d", owner, ++count), MAP);

		include(child(rule, "from_host_type", LIST), h->type_name);
		if (!take_rule(rule, theirs)) {
			remove_node(rule);
			note(SUPPLY, "a rule of the plugin firewall for rule %d of %s", count, module->key);
			is_whole = false;
		}
	}
	/* As a module that nobody has read, it closes the clients' ports. */
	if (!is_whole)
		add_view(result.modules, module->key, add(NULL, module->key, MAP));
}
