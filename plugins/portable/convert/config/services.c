/*
 * config/services.c - components, servers for calls and other services that several old servers have
 */
#include <string.h>

#include "result.h"
#include "base/ban.h"

struct node *add_component(const char *name, struct node *secret)
{
	struct node *settings = plugin(NULL, "component");
	const char *value = peek_text(secret);

	if (value == NULL || *value == '\0') {
		text(secret);
		note(SUPPLY, "a secret for the component %s, in the plugin component",
			name != NULL ? name : "");
		return NULL;
	}
	if (name != NULL) {
		if (strstr(name, ".@HOST@") == NULL && (name = bare_address(name)) == NULL)
			return NULL;
		settings = child(child(settings, "components", MAP), name, MAP);
	}
	if (set(settings, "secret", value))
		take(secret);
	return settings;
}

struct node *take_external_service(struct host *h, struct node *theirs)
{
	const char *type = peek_text(peek(theirs, "type")), *host = peek_text(peek(theirs, "host"));
	struct node *services, *ours;
	int count = 1;

	if (type == NULL || host == NULL || *type == '\0' || *host == '\0')
		return NULL;
	services = child(plugin(h, "extdisco"), "services", MAP);
	EACH(earlier, services)
		count++;
	ours = add(services, format("service-%d", count), MAP);
	set(ours, "host", replaced(text(get(theirs, "host")), "@HOST@", h->name));
	take_options(ours, OPTIONS(OPTION("type", "type", AS_TEXT),
		RANGE("port", "port", AS_NUMBER, 0, 65535, NULL),
		RANGE("transport", "transport", AS_WORD, 0, 0, "udp tcp"),
		OPTION("secret", "secret", AS_TEXT)),
		theirs);
	if (peek(ours, "secret") == NULL && peek(theirs, "username") != NULL &&
	    peek(theirs, "password") != NULL)
		take_options(ours, OPTIONS(OPTION("username", "username", AS_TEXT),
			OPTION("password", "password", AS_TEXT)), theirs);
	return ours;
}

bool take_contacts(struct host *h, const char *field, struct node *uris)
{
	const char *role = field != NULL ? replaced(field, "-addresses", "") : NULL;

	if (role == NULL || strstr(" abuse admin feedback sales security status support ",
	    format(" %s ", role)) == NULL)
		return false;
	EACH_VALUE(uri, uris)
		if (peek_text(uri) != NULL && strpbrk(uri->text, ":@") != NULL)
			include(child(plugin(h, "disco"), format("%s_addresses", role), LIST), text(uri));
	return true;
}

struct node *add_site(const char *host, const char *path, const char *folder, struct node *indexes)
{
	struct node *site = child(child(plugin(NULL, "static"), "sites", MAP),
		format("%s%s", host != NULL ? host : "", route_path(path)), MAP);

	set(site, "path", route_path(path));
	set_file(site, "folder", folder);
	set(site, "index", text(children(indexes)));
	if (host != NULL)
		include(child(site, "hosts", LIST), host);
	return site;
}

void add_room_block_list(struct host *h, const char *service, const char *node)
{
	struct node *antispam;

	if ((service = bare_address(service)) == NULL || node == NULL || *node == '\0') {
		note(SUPPLY, "the block list for the rooms of %s, as `rtbl` of the plugin antispam", h->name);
		return;
	}
	antispam = plugin(h, "antispam");
	include(child(antispam, "rtbl", LIST), format("%s/%s", service, node));
	include(child(antispam, "rooms", LIST), "all");
	set(antispam, "subscriber", format("rtbl-subscriber@%s", h->name));
	set(antispam, "rate", "0");
	note(CHANGED, "the block list of rooms also keeps listed strangers from writing to users");
}

void report_temporary_archives(const struct node *muc)
{
	if (is(peek_text(peek(muc, "is_logged")), "true") &&
	    !is(peek_text(peek(muc, "is_persistent")), "true"))
		note(CHANGED, "muc: a temporary room has an archive only if its owner enables logging; "
			"`is_persistent: true` gives all new rooms one");
}

struct node *add_webchat(void)
{
	note(SUPPLY, "Converse, which the plugin webchat serves from this machine (docs/chat/web.md)");
	return plugin(NULL, "webchat");
}

struct node *add_proxy(const struct host *h, struct node *allowed)
{
	if (is_empty(allowed)) {
		note(CLOSED, "proxy65 of %s: `allow` cannot express who may use it", h->name);
		return NULL;
	}
	EACH(n, allowed)
		include(child(plugin(NULL, "proxy65"), "allow", LIST), n->text);
	note(CHANGED, "proxy65: one proxy serves all domains, and only those in `allow` start transfers");
	return plugin(NULL, "proxy65");
}
