/*
 * ctl/client/setup_options.c - meerkatctl setup: its arguments, and the questions for those that are left out
 */
#include "ctl/client/setup.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

static const struct argument {
	const char *name, *type;
	enum { POSITIONAL, OPTION, NEEDS_KIND, NEEDS_ACME, NEEDS_LOGINS, NEEDS_LDAP, NEEDS_OIDC } use;
	const char *doc;
} table[] = {
	{ "domain", "text", POSITIONAL, "what stands behind the @ of addresses" },
	{ "user", "text", POSITIONAL, "the account to make: what stands before the @" },
	{ "password", "secret", POSITIONAL,
		"its password; else it is read from standard input, or a new one is made and shown" },
	{ "kind", "text", OPTION, "family (or team), company, app, or basic for the domain alone" },
	{ "open", "text", OPTION,
		"the parts of the kind that may widen access on a server with accounts, or all" },
	{ "existing", "flag", NEEDS_KIND, "assume that the server has accounts, even if it is new here" },
	{ "over", "text", NEEDS_KIND,
		"the configuration that the kind extends; other files only override the kind's settings" },
	{ "https-port", "text", NEEDS_KIND, "the port for HTTPS (443)" },
	{ "resolver", "text", NEEDS_KIND, "ADDRESS[:PORT] of a DNS resolver to use instead of the system's" },
	{ "trust-anchor", "text", NEEDS_KIND, "a file with the DNSSEC keys of a private DNS" },
	{ "logins", "text", OPTION,
		"for a company: ldaps://HOST, the issuer URL of OpenID Connect, or internal" },
	{ "logins-ca-file", "text", NEEDS_LOGINS, "a file with certificates to trust for that server" },
	{ "bind-dn", "text", NEEDS_LDAP, "the account that searches; its password is on standard input" },
	{ "base", "text", NEEDS_LDAP, "the DN below which the people are" },
	{ "user-attribute", "text", NEEDS_LDAP, "the attribute with the login name" },
	{ "client-id", "text", NEEDS_OIDC, "the client at the provider; its secret is on standard input" },
	{ "user-domains", "text", NEEDS_OIDC, "what follows the @ in names at the provider, with commas" },
	{ "acme", "flag", OPTION, "get certificates from Let's Encrypt, and agree to its terms" },
	{ "no-acme", "flag", OPTION, "do not ask about that" },
	{ "acme-directory", "text", OPTION, "the directory URL of another CA; implies --acme" },
	{ "acme-ca-file", "text", NEEDS_ACME, "a file with certificates to trust for that URL" },
	{ "email", "text", NEEDS_ACME, "where the CA can reach you" },
	{ "webchat", "flag", OPTION, "download and install the web client Converse" },
	{ "no-webchat", "flag", OPTION, "do not ask about that" },
	{ "backups", "flag", OPTION, "make a backup each night, with a systemd timer" },
	{ "no-backups", "flag", OPTION, "do not ask about that" },
	{ "network-disk", "flag", OPTION, "accept a data folder on NFS or SMB, which is unsafe" },
	{ "refresh", "flag", OPTION, "only update the systemd drop-in and the settings for calls" },
	{ 0 }
};

static const char *const kinds[] = { "family", "team", "company", "app", "basic", NULL };

json_t *setup_command(void)
{
	json_t *args = json_array(), *words = json_array();

	for (const char *const *kind = kinds; *kind != NULL; kind++)
		json_array_append_new(words, json_string(*kind));
	for (const struct argument *a = table; a->name != NULL; a++)
		json_array_append_new(args, json_pack("{s:s, s:s, s:b, s:b, s:s, s:o*}", "name", a->name,
			"type", a->type, "optional", 1, "named", a->use != POSITIONAL, "doc", a->doc,
			"values", strcmp(a->name, "kind") == 0 ? json_pack("{s:o}", "words", words)
			: NULL));
	return json_pack("{s:s, s:s, s:o}", "name", "setup", "doc",
		"Makes a server ready for people to log in: settings and a certificate for a domain, "
		"the service, an account or an invitation. Asks for what is left out.", "args", args);
}

bool setup_has_options(const struct setup *s)
{
	for (const struct argument *a = table; a->name != NULL; a++)
		if (a->use != POSITIONAL && setup_has_arg(s, a->name))
			return true;
	return false;
}

static int refuse(const char *option, const char *why)
{
	fprintf(stderr, "meerkatctl: --%s %s\n", option, why);
	return EXIT_USAGE;
}

/* Whether it means itself between double quotes in the configuration. */
static bool is_plain(const char *value, bool may_have_backslash)
{
	for (const char *p = value; *p != '\0'; p++)
		if (iscntrl((unsigned char)*p) || strchr(may_have_backslash ? "\"$" : "\"\\$", *p) != NULL)
			return false;
	return *value != '\0';
}

static bool is_port(const char *text)
{
	char *end;

	return *text >= '1' && *text <= '9' && strtol(text, &end, 10) <= 65535 && *end == '\0';
}

static int make_absolute(struct setup *s, const char *name)
{
	char path[PATH_MAX];

	if (!setup_has_arg(s, name))
		return 0;
	if (realpath(setup_arg(s, name), path) == NULL) {
		fprintf(stderr, "meerkatctl: %s: %s\n", setup_arg(s, name), strerror(errno));
		return EXIT_USAGE;
	}
	/* Kubernetes links a mounted file into a folder whose name begins with "..", and changes. */
	if (*setup_arg(s, name) != '/' || strstr(path, "/..") == NULL)
		json_object_set_new(s->args, name, json_string_nocheck(path));
	return 0;
}

static int check_each(const struct setup *s)
{
	const char *source = logins_source(s);

	for (const struct argument *a = table; a->name != NULL; a++) {
		const char *value = setup_arg(s, a->name);

		if (value == NULL || a->use == POSITIONAL)
			continue;
		if (!is_plain(value, a->use == NEEDS_LDAP))
			return refuse(a->name, "needs a value without \", \\, $ or control characters");
		if (a->use == NEEDS_KIND && !setup_has_arg(s, "kind"))
			return refuse(a->name, "needs --kind family, company or app");
		if (a->use == NEEDS_ACME && !setup_has_arg(s, "acme"))
			return refuse(a->name, "needs --acme or --acme-directory");
		if (a->use >= NEEDS_LOGINS && source == NULL)
			return refuse(a->name, "needs --logins with a URL");
		if (a->use > NEEDS_LOGINS && strcmp(source, a->use == NEEDS_LDAP ? "ldap" : "oidc") != 0)
			return refuse(a->name, "does not fit the URL of --logins");
	}
	return 0;
}

int setup_check_options(struct setup *s)
{
	const char *kind = setup_arg(s, "kind"), *port = setup_arg(s, "https-port");
	const char *logins = setup_arg(s, "logins");
	bool has_kind = kind != NULL || setup_exists(s, SETUP_KIND);

	if (logins != NULL && (kind == NULL || strcmp(kind, "company") != 0))
		return refuse("logins", "needs --kind company");
	if (logins != NULL && strcmp(logins, "internal") == 0)
		json_object_del(s->args, "logins");
	else if (logins != NULL && logins_source(s) == NULL)
		return refuse("logins", "is internal, or begins with ldaps://, ldap:// or https://");
	if (kind != NULL && strcmp(kind, "basic") == 0)
		json_object_del(s->args, "kind");
	else if (kind != NULL && strcmp(kind, "team") == 0)
		json_object_set_new(s->args, "kind", json_string("family"));
	else if (kind != NULL && !setup_is_kind(kind))
		return refuse("kind", "is one of family, team, company, app and basic");
	if (port != NULL && !is_port(port))
		return refuse("https-port", "is a number from 1 to 65535");
	if (setup_has_arg(s, "acme-directory"))
		json_object_set_new(s->args, "acme", json_true());
	if (setup_has_arg(s, "acme") && setup_has_arg(s, "no-acme"))
		return refuse("no-acme", "contradicts --acme and --acme-directory");
	if (setup_has_arg(s, "webchat") && setup_has_arg(s, "no-webchat"))
		return refuse("no-webchat", "contradicts --webchat");
	if (setup_has_arg(s, "backups") && setup_has_arg(s, "no-backups"))
		return refuse("no-backups", "contradicts --backups");
	if (setup_has_arg(s, "backups") && !service_is_managed(s))
		return refuse("backups", "needs the systemd service; otherwise let cron run meerkat-backup");
	if (make_absolute(s, "acme-ca-file") != 0 || make_absolute(s, "trust-anchor") != 0 ||
	    make_absolute(s, "logins-ca-file") != 0)
		return EXIT_USAGE;
	if (setup_has_arg(s, "open") && !has_kind)
		return refuse("open", "needs --kind family, company or app");
	return access_parse(s) != 0 ? EXIT_USAGE : check_each(s);
}

/* ---- questions ----------------------------------------------------------------------------- */

void setup_ask(struct setup *s, const char *name, const char *question)
{
	char *line;

	if (setup_has_arg(s, name) || !isatty(STDIN_FILENO))
		return;
	fprintf(stderr, "%s: ", question);
	line = next_line();
	if (line != NULL && *line != '\0')
		json_object_set_new(s->args, name, json_string_nocheck(line));
	free(line);
}

/* The one of `words` that begins with the answer; NULL at the end of input. */
static const char *choose(const char *question, const char *const *words, const char *if_empty)
{
	const char *chosen = NULL;

	while (chosen == NULL) {
		char *line;

		fprintf(stderr, "%s: ", question);
		if ((line = next_line()) == NULL) {
			fputs("\nmeerkatctl: no answer; nothing was changed\n", stderr);
			return NULL;
		}
		for (const char *const *w = words; *w != NULL; w++)
			if (strncasecmp(*w, line, strlen(line)) == 0)
				chosen = *line != '\0' ? *w : if_empty;
		free(line);
	}
	return chosen;
}

static int ask_acme(struct setup *s)
{
	const char *answer;

	fputs("\nThe server can get and renew certificates from Let's Encrypt. That makes the domain's name\n"
		"public, and you agree to the terms at https://letsencrypt.org/repository/.\n", stderr);
	answer = choose("use Let's Encrypt (yes or no)", (const char *const[]){ "yes", "no", NULL }, NULL);
	if (answer != NULL && strcmp(answer, "yes") == 0)
		json_object_set_new(s->args, "acme", json_true());
	return answer != NULL ? 0 : EXIT_USAGE;
}

static bool wants(const struct setup *s, const char *yes, const char *no, const char *question)
{
	char *line;
	bool is_yes;

	if (setup_has_arg(s, yes))
		return true;
	if (setup_has_arg(s, no) || !setup_has_arg(s, "kind") || !s->is_running || !isatty(STDIN_FILENO))
		return false;
	fprintf(stderr, "\n%s (yes or no; nothing: yes): ", question);
	line = next_line();
	is_yes = line != NULL && strncasecmp("yes", line, strlen(line)) == 0;
	free(line);
	return is_yes;
}

bool setup_wants_converse(const struct setup *s)
{
	return wants(s, "webchat", "no-webchat",
		"People can chat in a browser with the web client Converse, which is not part of Meerkat.\n"
		"download and install it");
}

bool setup_wants_backups(const struct setup *s)
{
	return wants(s, "backups", "no-backups",
		"A timer can write a backup to /var/backups/meerkat each night, and keep the last seven.\n"
		"make nightly backups");
}

int setup_ask_kind(struct setup *s)
{
	const char *kind = setup_arg(s, "kind"), *first = outline_at(s, "first", 0);
	/* A run that has failed leaves its domain behind. */
	bool is_new = !s->is_running && (first == NULL || outline_has(s, "host", first));

	if (!isatty(STDIN_FILENO) || setup_exists(s, SETUP_KIND))
		return 0;
	if (kind == NULL && !setup_has_arg(s, "user") && is_new) {
		fputs("What is this server for?\n"
			"  family   a family or a team, who also talk with people on other servers\n"
			"  company  a closed company: no other servers, except for push to phones\n"
			"  app      the backend of an app: HTTP APIs, and no other servers\n"
			"  basic    only the domain and an account; you configure the rest\n", stderr);
		if ((kind = choose("kind (nothing: family)", kinds, "family")) == NULL)
			return EXIT_USAGE;
		json_object_set_new(s->args, "kind", json_string(kind));
	}
	if (kind == NULL || !setup_is_kind(kind) || outline_has(s, "plugin", "acme") ||
	    setup_has_arg(s, "acme") || setup_has_arg(s, "no-acme") || setup_has_arg(s, "acme-directory"))
		return 0;
	return ask_acme(s);
}
