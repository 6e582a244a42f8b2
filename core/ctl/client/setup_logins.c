/*
 * ctl/client/setup_logins.c - meerkatctl setup: a company's logins by LDAP or OpenID Connect
 *
 * The running server tries the settings, since only it has the user, the sandbox and the proxy that count.
 */
#include "ctl/client/setup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/file.h"

static bool begins(const char *text, const char *start) { return strncmp(text, start, strlen(start)) == 0; }

const char *logins_source(const struct setup *s)
{
	const char *url = setup_arg(s, "logins");

	if (url == NULL)
		return NULL;
	if (begins(url, "ldap://") || begins(url, "ldaps://"))
		return "ldap";
	return begins(url, "https://") || begins(url, "http://") ? "oidc" : NULL;
}

static bool is_ldap(const struct setup *s) { return begins(setup_arg(s, "logins"), "ldap"); }

/* ---- questions ----------------------------------------------------------------------------- */

/* usual may be empty. */
static void ask_or(struct setup *s, const char *name, const char *question, const char *usual)
{
	char text[1200];

	snprintf(text, sizeof text, "%s (nothing: %s)", question, *usual != '\0' ? usual : "none");
	setup_ask(s, name, text);
	if (!setup_has_arg(s, name) && *usual != '\0')
		json_object_set_new(s->args, name, json_string_nocheck(usual));
}

/* The usual base for a DN or for name@domain, or "". free() it. */
static char *base_of(const char *account)
{
	const char *root = strcasestr(account, ",dc="), *at = strchr(account, '@');
	char *text = NULL;
	size_t n;
	FILE *f = setup_buffer(&text, &n);

	/* Below its root, FreeIPA shows each person a second time, in cn=compat. */
	if (strcasestr(account, ",cn=sysaccounts,cn=etc,dc=") != NULL ||
	    strcasestr(account, ",cn=users,cn=accounts,dc=") != NULL)
		fputs("cn=users,cn=accounts,", f);
	if (root != NULL)
		fputs(root + 1, f);
	for (const char *p = root == NULL ? at : NULL; p != NULL; p = strchr(p + 1, '.'))
		fprintf(f, "%sdc=%.*s", p != at ? "," : "", (int)strcspn(p + 1, "."), p + 1);
	fclose(f);
	return text;
}

static void ask_directory(struct setup *s)
{
	ask_or(s, "bind-dn", "account that may search it: a DN, or name@domain for Active Directory", "");
	const char *account = setup_has_arg(s, "bind-dn") ? setup_arg(s, "bind-dn") : "";
	bool looks_like_windows = (*account != '\0' && strchr(account, '=') == NULL) ||
		strcasestr(account, ",cn=Users,dc=") != NULL;
	char *base = base_of(account);

	ask_or(s, "base", "DN below which the people are", base);
	free(base);
	ask_or(s, "user-attribute", "attribute with the login name: uid, sAMAccountName, userPrincipalName",
		looks_like_windows ? "sAMAccountName" : "uid");
}

/* example.org for chat.example.org, or "". The parent of another name may belong to strangers. */
static const char *company_domain(const char *domain)
{
	const char *parent = domain + strcspn(domain, ".");
	const bool is_service = begins(domain, "chat.") || begins(domain, "xmpp.") || begins(domain, "im.") ||
		begins(domain, "jabber.");

	return is_service && strchr(parent + 1, '.') != NULL ? parent + 1 : "";
}

static void ask_provider(struct setup *s)
{
	ask_or(s, "client-id", "the client that you have registered there", "meerkat");
	ask_or(s, "user-domains", "your other domains that follow the @ in people's names there, with commas",
		company_domain(setup_arg(s, "domain")));
}

void logins_ask(struct setup *s)
{
	const char *kind = setup_arg(s, "kind");

	if (kind == NULL || strcmp(kind, "company") != 0 || setup_exists(s, SETUP_LOGINS) ||
	    outline_has(s, "source", "ldap") || outline_has(s, "source", "oidc"))
		return;
	setup_ask(s, "logins", "\nWhere do people have their passwords?\n"
		"  ldaps://HOST   in Active Directory, or another LDAP directory\n"
		"  https://...    at a provider of OpenID Connect, such as Keycloak: its issuer URL\n"
		"  internal       on this server; you invite them\n"
		"logins (nothing: internal)");
	if (logins_source(s) == NULL)
		return;
	if (is_ldap(s))
		ask_directory(s);
	else
		ask_provider(s);
	ask_or(s, "logins-ca-file", "if a private CA has signed its certificate, the file of that CA", "");
}

/* ---- settings ------------------------------------------------------------------------------ */

static const char *secret_name(bool is_directory) { return is_directory ? "ldap-password" : "oidc-secret"; }

/* A file that is there already is used as it is. Only root and the server may read a new one. */
static int store_secret(struct setup *s)
{
	const char *group = outline_at(s, "group", 0);
	const char *what = is_ldap(s) ? "password of the account that searches" : "secret of the client";
	char path[PATH_MAX], *secret;
	int r = 0;

	snprintf(path, sizeof path, "%s/%s", outline_at(s, "folder", 0), secret_name(is_ldap(s)));
	if (access(path, F_OK) == 0) {
		printf("%s: there already, and is taken as the %s\n", path, what);
		return 0;
	}
	secret = ask_secret(what);
	if (secret == NULL || *secret == '\0') {
		fprintf(stderr, "meerkatctl: the %s is needed, on standard input or in %s\n", what, path);
		free(secret);
		return EXIT_USAGE;
	}
	memcpy(s->new_secret, path, sizeof path);
	if (mk_file_replace(path, secret, strlen(secret)) < 0 || (group != NULL &&
	    (chown(path, (uid_t)-1, (gid_t)strtoul(group, NULL, 10)) < 0 || chmod(path, 0640) < 0))) {
		fprintf(stderr, "meerkatctl: %s can't be written: %s\n", path, strerror(errno));
		r = EXIT_FAILED;
	}
	explicit_bzero(secret, strlen(secret));
	free(secret);
	return r;
}

bool setup_is_installed(const struct setup *s, const char *plugin)
{
	char path[PATH_MAX];
	const char *folder;

	for (size_t i = 0; (folder = outline_at(s, "plugin_dir", i)) != NULL; i++) {
		snprintf(path, sizeof path, "%s/%s.so", folder, plugin);
		if (access(path, F_OK) == 0)
			return true;
	}
	return false;
}

int logins_prepare(struct setup *s)
{
	if (outline_has(s, "source", logins_source(s))) {
		fprintf(stderr, "meerkatctl: your settings have %s already; leave out --logins\n",
			logins_source(s));
		return EXIT_FAILED;
	}
	if (is_ldap(s) && !setup_is_installed(s, "ldap")) {
		fputs("meerkatctl: install the package meerkat-ldap, and repeat the command\n", stderr);
		return EXIT_FAILED;
	}
	if (is_ldap(s) && !setup_has_arg(s, "base")) {
		fputs("meerkatctl: --base is needed, such as dc=example,dc=org\n", stderr);
		return EXIT_USAGE;
	}
	return !is_ldap(s) || setup_has_arg(s, "bind-dn") ? store_secret(s) : 0;
}

static void put_directory(FILE *f, const struct setup *s)
{
	const char *attribute = setup_arg(s, "user-attribute");
	bool is_principal = strcasecmp(attribute, "userPrincipalName") == 0;
	const char *value = is_principal || strcasecmp(attribute, "mail") == 0 ? "%u@%d" : "%u";

	fprintf(f, "        servers: [ \"%s\" ]\n", setup_arg(s, "logins"));
	setup_put(f, "ca_file", setup_arg(s, "logins-ca-file"));
	setup_put(f, "bind_dn", setup_arg(s, "bind-dn"));
	if (setup_has_arg(s, "bind-dn"))
		fprintf(f, "        bind_password: { file: \"../%s\" }\n", secret_name(is_ldap(s)));
	setup_put(f, "base", setup_arg(s, "base"));
	/* Computers and groups have such names too. */
	if (is_principal || strcasecmp(attribute, "sAMAccountName") == 0)
		fprintf(f, "        filter: \"(&(objectCategory=person)(%s=%s))\"\n", attribute, value);
	else
		fprintf(f, "        filter: \"(%s=%s)\"\n", attribute, value);
	setup_put(f, "user_attribute", attribute);
}

static void put_provider(FILE *f, const struct setup *s)
{
	char *port = setup_recorded(s, SETUP_KIND, "https-port");

	setup_put(f, "issuer", setup_arg(s, "logins"));
	setup_put(f, "ca_file", setup_arg(s, "logins-ca-file"));
	setup_put(f, "client_id", setup_arg(s, "client-id"));
	fprintf(f, "        client_secret: { file: \"../%s\" }\n", secret_name(is_ldap(s)));
	if (port != NULL && strcmp(port, "443") != 0)
		fprintf(f, "        redirect_url: \"https://@HOST@:%s/oidc/callback\"\n", port);
	setup_put(f, "domains", setup_arg(s, "user-domains"));
	free(port);
}

/* ldap comes last, so that a namesake in the directory gets no existing account. oidc takes one over only by
 * a command, and has to decide about it from then on. */
int logins_put(FILE *f, const struct setup *s)
{
	const char *source;

	fprintf(f, "host_types:\n  \"%s\":\n    auth: [ %s", outline_at(s, "type", 0),
		is_ldap(s) ? "" : "oidc");
	for (size_t i = 0; (source = outline_at(s, "source", i)) != NULL; i++)
		fprintf(f, is_ldap(s) ? "%s, " : ", %s", source);
	fprintf(f, "%s ]\n    plugins:\n", is_ldap(s) ? "ldap" : "");
	if (setup_may_configure(s, "device-passwords", false))
		fputs("      device-passwords:               # for apps; people make them at /account/\n", f);
	if (!is_ldap(s)) {
		fputs("      oidc:\n", f);
		put_provider(f, s);
		return 0;
	}
	fputs("      ldap:\n", f);
	put_directory(f, s);
	if (outline_has(s, "plugin", "vcard") && setup_may_configure(s, "ldap-profiles", false)) {
		fputs("      ldap-profiles:                  # names and photos\n", f);
		put_directory(f, s);
	}
	return 0;
}

/* ---- trying them --------------------------------------------------------------------------- */

int logins_try(const struct setup *s)
{
	char *url = setup_recorded(s, SETUP_LOGINS, "logins"), path[PATH_MAX];
	json_t *answer, *row;
	bool is_tried = false;
	size_t i;
	int r = 0;

	if (url == NULL)
		return 0;
	printf("Trying %s ...\n", url);
	fflush(stdout);
	answer = ask("check", json_pack("{s:s}", "domain", outline_at(s, "domain", 0)));
	escape_cells(answer);
	json_array_foreach(json_object_get(answer, "rows"), i, row) {
		bool is_service = strcmp(field(row, "subject"), url) == 0;
		bool is_ok = strcmp(field(row, "status"), "ok") == 0;

		/* oidc also tells the redirect URL. */
		if (is_service || (is_ok && strcmp(field(row, "check"), "oidc") == 0))
			printf("%s: %s\n", field(row, "check"), field(row, "finding"));
		if (is_service && strcmp(field(row, "status"), "error") == 0)
			r = EXIT_FAILED;
		is_tried |= is_service;
	}
	if (!is_tried)
		puts("The server has not tried it. Run 'meerkatctl check'.");
	if (r != 0 && s->is_new[SETUP_LOGINS])
		printf("To try again: meerkatctl setup %s --kind company\n", outline_at(s, "domain", 0));
	else if (r != 0)
		printf("Correct %s, and run 'meerkatctl reload'.\n", setup_path(s, SETUP_LOGINS, path));
	snprintf(path, sizeof path, "%s/%s", outline_at(s, "folder", 0),
		secret_name(strncmp(url, "ldap", 4) == 0));
	if (r != 0 && s->new_secret[0] == '\0' && access(path, F_OK) == 0)
		printf("If the password or secret is wrong, correct it in %s.\n", path);
	json_decref(answer);
	free(url);
	return r;
}

void logins_summary(const struct setup *s)
{
	char *port = setup_recorded(s, SETUP_KIND, "https-port");
	const char *domain = outline_at(s, "domain", 0);

	printf("\n4. Send people to https://%s%s%s/account/. They log in there with their company account,\n"
		"   and add a device for each chat app. After your own first login, become an administrator:"
		"\n\n   meerkatctl admin grant USER@%s\n",
		domain, port != NULL ? ":" : "", port != NULL ? port : "", domain);
	if (setup_has_arg(s, "user-domains"))
		printf("\n   People at %s get the same name at %s.\n", setup_arg(s, "user-domains"), domain);
	if (outline_has(s, "source", "oidc"))
		printf("\n5. Try a login first. Then 'meerkatctl check' tells what the provider has not sent."
			"\n\n   https://%s%s%s/oidc/login?page=/account/&session=trial\n",
			domain, port != NULL ? ":" : "", port != NULL ? port : "");
	free(port);
}
