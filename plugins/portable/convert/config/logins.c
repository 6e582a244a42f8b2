/*
 * config/logins.c - sources of credentials and SASL mechanisms of the result
 */
#include <ctype.h>
#include <string.h>
#include <unistd.h>

#include "result.h"
#include "base/ban.h"

static const char *const mechanisms[] = { "SCRAM-SHA-512-PLUS", "SCRAM-SHA-512", "SCRAM-SHA-384-PLUS",
	"SCRAM-SHA-384", "SCRAM-SHA-256-PLUS", "SCRAM-SHA-256", "SCRAM-SHA-224-PLUS", "SCRAM-SHA-224",
	"SCRAM-SHA-1-PLUS", "SCRAM-SHA-1", "PLAIN", "EXTERNAL", "X-OAUTH", "HT-SHA-512-EXPR",
	"HT-SHA-512-ENDP", "HT-SHA-512-NONE", "HT-SHA-384-EXPR", "HT-SHA-384-NONE", "HT-SHA-256-EXPR",
	"HT-SHA-256-ENDP", "HT-SHA-256-NONE", "HT-SHA-3-512-EXPR", "HT-SHA-3-512-NONE", "HT-SHA-3-384-EXPR",
	"HT-SHA-3-384-NONE", "HT-SHA-3-256-EXPR", "HT-SHA-3-256-NONE" };

struct node *source_add(struct host *h, const char *name)
{
	include(peek(h->type, "auth"), name);
	return plugin(h, name);
}

void source_refuse(struct host *h, const char *theirs)
{
	note(CLOSED, "%s: authentication by '%s'; its users can't log in until `auth` names a source for "
		"them", h->name, theirs != NULL ? theirs : "an unknown method");
}

void source_external(struct host *h, const char *program)
{
	const char *file = program != NULL ? format("%.*s", (int)strcspn(program, " "), program) : "";

	if (*file != '/') {
		note(SUPPLY, "the whole path of the program that checks passwords (plugin external)");
		source_refuse(h, "external");
		return;
	}
	set(source_add(h, "external"), "program", program);
	if (access(file, X_OK) != 0)
		note(SUPPLY, "the program %s, which checks passwords", file);
}

void allow_anonymous(struct host *h, const char *protocol)
{
	plugin(h, "anonymous");
	if (is(protocol, "both"))
		note(CHANGED, "%s: guests log in only by SASL ANONYMOUS, not by login_anon", h->name);
}

/* Our name of a mechanism, or NULL. */
static const char *mechanism_of(const char *name)
{
	char *upper = format("%s", name != NULL ? replaced(replaced(name, "_", ""), "-", "") : "");

	for (char *p = upper; *p != '\0'; p++)
		*p = (char)toupper((unsigned char)*p);
	for (size_t k = 0; k < COUNT(mechanisms); k++)
		if (is(upper, replaced(mechanisms[k], "-", "")))
			return mechanisms[k];
	if (is(upper, "OAUTH"))
		return "X-OAUTH";
	return is(upper, "ANONYMOUS") ? "ANONYMOUS" : NULL;
}

void mechanism_allow(struct host *h, const char *name)
{
	const char *ours = mechanism_of(name);
	struct node *list = child(h->type, "mechanisms", LIST);

	if (ours == NULL && name != NULL)
		note(LEFT, "the SASL mechanism %s", name);
	if (!is(ours, "ANONYMOUS") || peek(h->plugins, "anonymous") != NULL)
		include(list, ours);
}

static struct node *all_mechanisms(struct host *h)
{
	struct node *list = peek(h->type, "mechanisms");

	if (list != NULL)
		return list;
	list = add(h->type, "mechanisms", LIST);
	for (size_t k = 0; k < COUNT(mechanisms) && !is_empty(peek(h->type, "auth")); k++)
		include(list, mechanisms[k]);
	if (peek(h->plugins, "anonymous") != NULL)
		include(list, "ANONYMOUS");
	return list;
}

void mechanism_forbid(struct host *h, const char *name)
{
	if (mechanism_of(name) == NULL)
		return;
	EACH(m, all_mechanisms(h))
		if (is(m->text, mechanism_of(name)))
			remove_node(m);
}

bool is_user_filter(const char *filter)
{
	return filter == NULL || (strstr(filter, "%u") != NULL &&
		strchr(replaced(replaced(filter, "%u", ""), "%d", ""), '%') == NULL);
}

const char *ldap_filter(const struct directory *d)
{
	const char *filter = "";

	EACH(name, d->names)
		filter = format("%s(%s=%s)", filter, name->key, name->text);
	if (!is_empty(d->names) && d->names->first->next != NULL)
		filter = format("(|%s)", filter);
	if (d->filter == NULL || *d->filter == '\0')
		return *filter != '\0' ? filter : NULL;
	if (*filter == '\0')
		return d->filter;
	return format(*d->filter == '(' ? "(&%s%s)" : "(&%s(%s))", filter, d->filter);
}

void set_directory(struct node *ldap, const struct directory *d)
{
	struct node *servers = child(ldap, "servers", LIST);

	EACH(server, d->servers)
		include(servers, strstr(server->text, "://") != NULL ? server->text
			: format("%s://%s%s%s", d->is_ldaps ? "ldaps" : "ldap", server->text,
				d->port != NULL ? ":" : "", d->port != NULL ? d->port : ""));
	if (is_empty(servers))
		include(servers, d->is_ldaps ? "ldaps://localhost" : "ldap://localhost");
	if (d->dn != NULL && *d->dn != '\0' && d->password != NULL && *d->password != '\0') {
		set(ldap, "bind_dn", d->dn);
		set(ldap, "bind_password", d->password);
	} else if (d->dn != NULL && *d->dn != '\0') {
		note(SUPPLY, "`bind_dn` with `bind_password` of the plugin %s; it searches anonymously",
			ldap->key);
	}
	set(ldap, "base", d->base);
	if (!d->is_ldaps && !d->uses_starttls)
		set(ldap, "starttls", "false");
	else if (!d->verifies)
		set(ldap, "verify", "false");
	set_file(ldap, "ca_file", d->ca_file);
}

struct node *source_ldap(struct host *h, const struct directory *d)
{
	const char *filter = ldap_filter(d), *base = d->base != NULL && *d->base != '\0' ? d->base : NULL;
	const struct node *name = d->names != NULL ? d->names->first : NULL;
	struct node *ldap;

	if (base == NULL || !is_user_filter(filter)) {
		note(SUPPLY, "`base` and `filter` of the plugin ldap; a filter takes %%u and %%d");
		source_refuse(h, "ldap");
		return NULL;
	}
	ldap = source_add(h, "ldap");
	set_directory(ldap, d);
	if (!is(filter, "(uid=%u)") && filter != NULL) {
		set(ldap, "filter", filter);
		set(ldap, "user_attribute", name != NULL && name->next == NULL && is(name->text, "%u")
			? name->key : "");
	}
	return ldap;
}

/* The mechanisms for tokens exist only with their plugins. */
static bool is_available(const struct host *h, const char *mechanism)
{
	if (strncmp(mechanism, "HT-", 3) == 0)
		return peek(h->plugins, "fast") != NULL;
	return !is(mechanism, "X-OAUTH") || peek(h->plugins, "auth-token") != NULL;
}

void logins_finish(struct host *h)
{
	struct node *auth = peek(h->type, "auth"), *list, *reg = peek(h->plugins, "register");

	if (peek(h->plugins, "anonymous") != NULL)
		all_mechanisms(h);
	list = peek(h->type, "mechanisms");
	EACH(m, list)
		if (!is_available(h, m->text))
			remove_node(m);
	if (is_empty(peek(h->plugins, "internal")))
		remove_node(peek(h->plugins, "internal"));
	if (list != NULL && is_empty(list))
		note(CLOSED, "%s: logins, since Meerkat has none of the SASL mechanisms that were allowed",
			h->name);
	/* Empty lists would mean the defaults. EXTERNAL lets nobody in who has no certificate. */
	if (is_empty(auth) || (list != NULL && is_empty(list))) {
		bool is_anonymous = contains(list, "ANONYMOUS");

		remove_node(list);
		include(add(h->type, "mechanisms", LIST), is_anonymous ? "ANONYMOUS" : "EXTERNAL");
	}
	if (is_empty(auth)) {
		include(auth, "internal");
		if (reg != NULL)
			remove_node(peek(reg, "registration"));
	}
}
