/*
 * ctl/client/setup_settings.c - meerkatctl setup: the settings of each kind of server, of ACME and of calls
 *
 * Plugins and listeners that the configuration has already are left alone. The files of the kind and of ACME
 * are written once, and belong to the operator afterwards. Their first lines record the options, so that a
 * later run can tell whether it is asked for something else.
 */
#include "ctl/client/setup.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LETS_ENCRYPT "https://acme-v02.api.letsencrypt.org/directory"
#define SHIPPED_URL  "https://@HOST@:5281"
#define TURN_FOLLOWS "# `meerkatctl setup` replaces this name once it is no domain here: "
#define TURN_HOST    "host: \"%s\""
#define TURN_HEADER  "# Generated for the package meerkat-turn. Override it in another file of this folder.\n"
#define ONLY_INVITED "      register: { password_change: no, removal: no }  # only for invitations\n"
#define WITHOUT_PAGE "      invite:                         # gets its page with --open web\n"

enum { NOTHING_TO_ADD = -1 };          /* instead of an exit status */
enum { FAMILY = 1, COMPANY = 2, APP = 4, PEOPLE = FAMILY | COMPANY, ALL = PEOPLE | APP };

static const struct feature {
	unsigned kinds;
	enum setup_file part;
	bool is_global;                /* one host type names it for all        */
	const char *plugin, *settings, *purpose;
} features[] = {
	{ FAMILY, SETUP_FEDERATION, true, "s2s", "", "other servers, and the push services of phone apps" },
	{ COMPANY, SETUP_FEDERATION, true, "s2s",
		"{ allow: [ p2.siacs.eu, \"*.push.monal-im.org\", push.tigase.im ] }",
		"only the push services of Conversations, Monal and Siskin" },
	{ ALL, SETUP_KIND, false, "push", "", "notifications for phones" },
	{ FAMILY | APP, SETUP_SELF_SERVICE, false, "register", "",
		"password changes; new accounts need an invitation" },
	{ COMPANY, SETUP_SELF_SERVICE, false, "register", "{ removal: no }",
		"password changes; new accounts need an invitation" },
	{ ALL, SETUP_KIND, false, "adhoc", "", "commands in clients' menus" },
	{ ALL, SETUP_KIND, false, "admin", "", "accounts that administer the server" },
	{ ALL, SETUP_KIND, true, "http-api", "{ accounts: yes }", "the commands of meerkatctl at /api/v1" },
	{ ALL, SETUP_KIND, true, "api-token", "", "tokens for that API" },
	{ ALL, SETUP_KIND, true, "console", "", "administration at /console/" },
	{ ALL, SETUP_WEB, false, "websocket", "", "web clients" },
	{ PEOPLE, SETUP_KIND, false, "announce", "", "messages to all users" },
	{ FAMILY, SETUP_KIND, false, "groups", "{ admin_as_owner: yes }",
		"members see each other, and share rooms" },
	{ COMPANY, SETUP_KIND, false, "groups", "", "members see each other, and share rooms" },
	{ PEOPLE, SETUP_SELF_SERVICE, true, "account-page", "", "each user's own page at /account/" },
	{ PEOPLE, SETUP_WEB, true, "webchat", "", "Converse at /chat/, if it is installed" },
	{ PEOPLE, SETUP_WEB, false, "webpush", "", "its notifications, for users who turn them on" },
	{ COMPANY, SETUP_SEARCH, false, "search", "", "colleagues find each other" },
	{ APP, SETUP_WEB, false, "bosh", "", "web clients without WebSocket" },
	{ APP, SETUP_WEB, true, "client-api", "", "messages, rooms and contacts over HTTP" },
	{ APP, SETUP_ROOMS, false, "muc-light", "{ self_service: no }",
		"groups; only your backend creates them and adds people" },
	{ APP, SETUP_KIND, false, "inbox", "", "conversations with their unread counts" },
	{ APP, SETUP_KIND, false, "markers", "", "how far everybody has read" },
	{ APP, SETUP_KIND, false, "chat", "", "chats in JSON at /api/v1" },
	{ 0 }
};

static unsigned kind_of(const char *name)
{
	return strcmp(name, "family") == 0 ? FAMILY : strcmp(name, "company") == 0 ? COMPANY
		: strcmp(name, "app") == 0 ? APP : 0;
}

bool setup_is_kind(const char *name) { return kind_of(name) != 0 || strcmp(name, "team") == 0; }

/* ---- ports --------------------------------------------------------------------------------- */

static bool is_bound(const struct sockaddr *address, socklen_t size)
{
	int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool is_in_use;

	if (fd < 0)
		return false;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int));
	is_in_use = bind(fd, address, size) < 0 && errno == EADDRINUSE;
	close(fd);
	return is_in_use;
}

/* Whether the server has a listener of that kind on the port, or could open one. If not, it says why. */
static bool can_listen(const struct setup *s, const char *kind, int port)
{
	struct sockaddr_in v4 = { .sin_family = AF_INET, .sin_port = htons((uint16_t)port) };
	struct sockaddr_in6 v6 = { .sin6_family = AF_INET6, .sin6_port = v4.sin_port };

	if (outline_has_listener(s, kind, port))
		return true;
	if (outline_has_listener(s, NULL, port))
		fprintf(stderr, "meerkatctl: port %d has a listener of another kind than %s.\n", port, kind);
	else if (is_bound((struct sockaddr *)&v4, sizeof v4) || is_bound((struct sockaddr *)&v6, sizeof v6))
		fprintf(stderr, "meerkatctl: another program listens on port %d; 'ss -ltnp sport = :%d' "
			"names it.\n", port, port);
	else
		return true;
	return false;
}

static int advise(const char *way_on)
{
	fprintf(stderr, "Free the port and repeat the command%s\n", way_on);
	return EXIT_FAILED;
}

/* ---- settings ------------------------------------------------------------------------------ */

static bool is_enabled(const struct setup *s, const char *plugin, bool is_global)
{
	return outline_has(s, "plugin", plugin) || (is_global && outline_has(s, "elsewhere", plugin));
}

bool setup_may_configure(const struct setup *s, const char *plugin, bool is_global)
{
	if (outline_has(s, "off", plugin))
		printf("%s: stays off, as your settings say\n", plugin);
	else if (is_enabled(s, plugin, is_global))
		printf("%s: enabled already, and keeps your settings\n", plugin);
	else
		return true;
	return false;
}

static void begin_plugins(FILE *f, const struct setup *s)
{
	fprintf(f, "host_types:\n  \"%s\":\n    plugins:\n", outline_at(s, "type", 0));
}

void setup_put(FILE *f, const char *key, const char *value)
{
	if (value == NULL)
		return;
	fprintf(f, "        %s: \"", key);
	for (const char *p = value; *p != '\0'; p++)
		fprintf(f, "%s%c", *p == '\\' ? "\\" : "", *p);
	fputs("\"\n", f);
}

/* The settings of a kind, or of some of its parts, while they are written. */
struct draft {
	FILE *f;
	const struct setup *s;
	unsigned kind;
	int port;                      /* for HTTPS                             */
	unsigned parts, lacking;       /* as bits: those to write; those that the configuration lacks */
};

/* The configuration lacks something of this part. Returns whether to write it. */
static bool adds(struct draft *d, enum setup_file part)
{
	d->lacking |= 1U << part;
	return d->parts & 1U << part;
}

static void put_features(struct draft *d)
{
	for (const struct feature *x = features; x->plugin != NULL; x++) {
		bool is_on = is_enabled(d->s, x->plugin, x->is_global);

		if (!(x->kinds & d->kind) || (is_on && *x->settings == '\0'))
			continue;
		/* A build with an old libcurl lacks it. */
		if (strcmp(x->plugin, "webpush") == 0 && !setup_is_installed(d->s, x->plugin))
			continue;
		if (is_on || outline_has(d->s, "off", x->plugin)) {
			if (d->parts & 1U << SETUP_KIND)
				setup_may_configure(d->s, x->plugin, x->is_global);
		} else if (adds(d, x->part)) {
			fprintf(d->f, "      %s: %-*s # %s\n", x->plugin, 29 - (int)strlen(x->plugin),
				x->settings, x->purpose);
		}
	}
}

static bool kind_has_line(const struct setup *s, const char *line)
{
	char path[PATH_MAX], *text = setup_read(setup_path(s, SETUP_KIND, path));
	bool is_found = text != NULL && strstr(text, line) != NULL;

	free(text);
	return is_found;
}

/* Invitations need `register`, so a kind without self-service gets it with the rest turned off. That would
 * also take away what another plugin offers, so beside one it waits for --open. */
static void put_self_service(struct draft *d)
{
	const struct setup *s = d->s;

	if (kind_has_line(s, ONLY_INVITED) && !setup_exists(s, SETUP_SELF_SERVICE) &&
	    adds(d, SETUP_SELF_SERVICE))
		fprintf(d->f, "      register: { password_change: yes, removal: %s }\n",
			d->kind == COMPANY ? "no" : "yes");
	if ((d->parts & 1U << SETUP_KIND) && !(d->parts & 1U << SETUP_SELF_SERVICE) &&
	    !is_enabled(s, "register", false) && !outline_has(s, "off", "register") &&
	    !is_enabled(s, "account-page", true) && !is_enabled(s, "graphql", true) &&
	    !is_enabled(s, "http-api", true))
		fputs(ONLY_INVITED, d->f);
	if (d->kind == FAMILY && is_enabled(s, "mam", false) && !outline_has(s, "mam", "user_deletion") &&
	    adds(d, SETUP_SELF_SERVICE))
		fputs("      mam: { user_deletion: yes }     # users delete their history and files\n", d->f);
}

static void put_names(FILE *f, const struct setup *s)
{
	if (setup_may_configure(s, "names", true)) {
		fprintf(f, "      %-31s # DNS with DNSSEC\n", "names:");
		if (setup_has_arg(s, "resolver"))
			fprintf(f, "        resolver: [ \"%s\" ]\n", setup_arg(s, "resolver"));
		setup_put(f, "trust_anchor", setup_arg(s, "trust-anchor"));
	}
}

/* Invitations get their page together with its port, unless the operator has set them up. */
static void put_invitations(struct draft *d, const char *url, bool has_port)
{
	const struct setup *s = d->s;
	bool lacks_page = kind_has_line(s, WITHOUT_PAGE) && is_enabled(s, "invite", false) &&
		!outline_has(s, "invite", "page") && !setup_exists(s, SETUP_WEB);

	if (d->parts & 1U << SETUP_KIND ? !setup_may_configure(s, "invite", false)
					: !(lacks_page && adds(d, SETUP_WEB)))
		return;
	if (has_port)
		fprintf(d->f, "      invite: { page: \"%s/invite/\" }\n", url);
	else
		fputs(WITHOUT_PAGE, d->f);
}

static void put_plugins(struct draft *d, bool adds_https)
{
	const struct setup *s = d->s;
	bool is_first = d->parts & 1U << SETUP_KIND;
	/* The links of an existing service move only to a port that is open. */
	bool moves_links = adds_https || (is_first && outline_has_listener(s, "http", d->port));
	bool has_port = adds_https || outline_has_listener(s, "http", d->port);
	char url[32] = "https://@HOST@";

	if (d->port != 443)
		snprintf(url, sizeof url, "https://@HOST@:%d", d->port);
	begin_plugins(d->f, s);
	if (is_first && !adds_https && !outline_has_listener(s, "http", 0) &&
	    setup_may_configure(s, "http", true))
		fputs("      http:                           # gets its port with --open web\n", d->f);
	put_features(d);
	put_self_service(d);
	if (is_first)
		put_names(d->f, s);
	put_invitations(d, url, has_port);
	if (outline_has(s, "off", "upload") ||
	    (outline_at(s, "upload_url", 0) != NULL && !outline_has(s, "upload_url", SHIPPED_URL)) ||
	    !(is_enabled(s, "upload", false) ? moves_links : adds(d, SETUP_UPLOADS)))
		return;
	fprintf(d->f, "      upload: { url: \"%s\" }\n", url);
	if (!has_port && !(s->opened & 1U << SETUP_WEB))
		printf("uploads: their links lead to port %d; unless a reverse proxy serves that port, "
			"add --open web\n", d->port);
}

static int put_draft(struct draft *d)
{
	const struct setup *s = d->s;
	bool adds_s2s = (d->kind & PEOPLE) && !outline_has_listener(s, "s2s", 0) &&
		!outline_has(s, "off", "s2s") && adds(d, SETUP_FEDERATION);
	bool adds_https = !outline_has_listener(s, "http", d->port) && adds(d, SETUP_WEB);
	/* With `xmpp`, the port would also take other servers, for a plugin s2s that only connects out. */
	bool keeps_servers_out = !(d->parts & 1U << SETUP_FEDERATION) && is_enabled(s, "s2s", true) &&
		!outline_has_listener(s, "s2s", 0);

	if (adds_https && !can_listen(s, "http", d->port))
		return advise(", or add --https-port 5281 to serve pages and files there.");
	if (adds_s2s && !can_listen(s, "s2s", 5269))
		return advise(". Other servers connect to it.");
	put_plugins(d, adds_https);
	if (adds_https || adds_s2s)
		fputs("listeners:\n", d->f);
	if (adds_https)
		fprintf(d->f, "  - { kind: http, port: %d%s }\n", d->port,
			keeps_servers_out ? "" : ", xmpp: yes");
	if (adds_s2s)
		fputs("  - { kind: s2s, port: 5269, tls: starttls }\n", d->f);
	return 0;
}

/* An option of this run, or of the one that chose the kind. free() it. */
static char *kind_option(const struct setup *s, const char *name)
{
	return setup_has_arg(s, name) ? strdup(setup_arg(s, name)) : setup_recorded(s, SETUP_KIND, name);
}

static struct draft make_draft(FILE *f, const struct setup *s, unsigned parts)
{
	char *kind = kind_option(s, "kind"), *port = kind_option(s, "https-port");
	struct draft d = { .f = f, .s = s, .kind = kind != NULL ? kind_of(kind) : 0,
		.port = port != NULL ? (int)strtol(port, NULL, 10) : 443, .parts = parts };

	free(kind);
	free(port);
	return d;
}

static unsigned left_out(const struct draft *d)
{
	return d->lacking & ~(d->parts | d->s->opened | 1U << SETUP_KIND);
}

unsigned setup_left_out(const struct setup *s)
{
	char *text = NULL;
	size_t n;
	struct draft d = make_draft(setup_buffer(&text, &n), s, 0);

	put_draft(&d);
	fclose(d.f);
	free(text);
	return left_out(&d);
}

/* Writes the kind as far as it is allowed, or one part that is added later. */
static int put_kind(FILE *f, const struct setup *s, enum setup_file file)
{
	struct draft d = make_draft(f, s, file == SETUP_KIND ? access_allowed(s) : 1U << file);
	int r = put_draft(&d);

	if (file != SETUP_KIND)
		return r == 0 && !(d.lacking & d.parts) ? NOTHING_TO_ADD : r;
	fputs("check: { probe_interval: 1h }         # logs wrong DNS records, failing calls, ...\n", f);
	if (left_out(&d) != 0 && !s->is_running)
		fputs(ACCESS_UNCOUNTED, f);
	return r;
}

/* A CA validates on port 443 or 80, and no other. */
static int put_acme(FILE *f, const struct setup *s)
{
	const char *directory = setup_arg(s, "acme-directory");
	bool has_443 = outline_has_listener(s, "http", 443);

	if (!has_443 && !can_listen(s, "http", 80))
		return advise(": the CA must reach this server on port 443 or 80.\n"
			"Or use --no-acme, and get certificates by your web server: man meerkat-certbot");
	begin_plugins(f, s);
	fputs("      acme:\n", f);
	setup_put(f, "directory", directory != NULL ? directory : LETS_ENCRYPT);
	setup_put(f, "challenge", has_443 ? "tls-alpn-01" : "http-01");
	setup_put(f, "ca_file", setup_arg(s, "acme-ca-file"));
	setup_put(f, "email", setup_arg(s, "email"));
	if (!has_443 && !outline_has_listener(s, "http", 80))
		fputs("listeners:\n  - { kind: http, port: 80, tls: none, routes: [ acme ] }\n", f);
	return 0;
}

static int put_calls(FILE *f, const struct setup *s)
{
	static const char *const services[][2] = { { "stun", "udp" }, { "turn", "udp" }, { "turn", "tcp" } };

	fprintf(f, TURN_FOLLOWS TURN_HOST "\n", outline_at(s, "host", 0));
	begin_plugins(f, s);
	fputs("      extdisco:\n        services:\n", f);
	for (size_t i = 0; i < sizeof services / sizeof *services; i++) {
		const char *type = services[i][0], *transport = services[i][1];

		fprintf(f, "          %s-%s: { type: %s, " TURN_HOST ", port: 3478, transport: %s", type,
			transport, type, outline_at(s, "host", 0), transport);
		if (strcmp(type, "turn") == 0)
			fprintf(f, ", secret: { file: \"%s/turn/secret\" }", outline_at(s, "folder", 0));
		fputs(" }\n", f);
	}
	return 0;
}

static int put_archive(FILE *f, const struct setup *s)
{
	begin_plugins(f, s);
	fputs("      mam: { search: yes }            # doubles the space that messages take\n", f);
	return 0;
}

/* ---- files --------------------------------------------------------------------------------- */

#define HEADER "# Made by `meerkatctl setup`, which never changes it again.\n"
#define OPTION "# --%s %s\n"

static const struct generator {
	const char *header, *purpose, *options[8];
	int (*put)(FILE *f, const struct setup *s);    /* NULL: put_kind */
} generators[] = {
	[SETUP_KIND] = { HEADER, "this kind of server", { "kind", "https-port", "resolver", "trust-anchor" },
		NULL },
	[SETUP_ACME] = { HEADER, "certificates by ACME", { "acme-directory", "acme-ca-file", "email" },
		put_acme },
	[SETUP_TURN] = { TURN_HEADER, "calls", { NULL }, put_calls },
	[SETUP_LOGINS] = { HEADER, "the company's logins",
		{ "logins", "logins-ca-file", "bind-dn", "base", "user-attribute", "client-id",
			"user-domains" },
		logins_put },
	[SETUP_ARCHIVE] = { HEADER, "the search in messages", { NULL }, put_archive },
};

static int compare_options(const struct setup *s, const struct generator *g, const char *path)
{
	char *text = setup_read(path), line[PATH_MAX + 32];
	int r = 0;

	for (const char *const *option = g->options; *option != NULL && r == 0; option++) {
		if (!setup_has_arg(s, *option))
			continue;
		snprintf(line, sizeof line, OPTION, *option, setup_arg(s, *option));
		if (text != NULL && strstr(text, line) != NULL)
			continue;
		fprintf(stderr, "meerkatctl: %s was not made with --%s %s.\nEdit that file, or remove it, "
			"run 'meerkatctl reload', and repeat this command.\n",
			path, *option, setup_arg(s, *option));
		r = EXIT_FAILED;
	}
	free(text);
	return r;
}

static int generate(struct setup *s, enum setup_file file)
{
	const struct generator part = { HEADER, access_name(file), { NULL }, NULL };
	const struct generator *g = file >= SETUP_FIRST_PART ? &part : &generators[file];
	char path[PATH_MAX], *text = NULL;
	size_t n;
	FILE *f;
	int r;

	setup_path(s, file, path);
	if (setup_exists(s, file))
		return compare_options(s, g, path);
	if (outline_at(s, "type", 0) == NULL) {
		fputs("meerkatctl: the configuration has no host type; see meerkat.yml(5)\n", stderr);
		return EXIT_FAILED;
	}
	if (file == SETUP_KIND && setup_has_arg(s, "over") &&
	    (r = outline_limit_plugins(s, setup_arg(s, "over"))) != 0)
		return r;
	f = setup_buffer(&text, &n);
	fputs(g->header, f);
	for (const char *const *option = g->options; *option != NULL; option++)
		if (setup_has_arg(s, *option))
			fprintf(f, OPTION, *option, setup_arg(s, *option));
	r = g->put != NULL ? g->put(f, s) : put_kind(f, s, file);
	fclose(f);
	if (r == 0)
		r = setup_write(path, text);
	free(text);
	if (r == NOTHING_TO_ADD && strcmp(setup_arg(s, "open"), "all") != 0)
		printf("%s: nothing to add; your settings decide it, or the kind has no such part\n",
			g->purpose);
	if (r != 0)
		return r == NOTHING_TO_ADD ? 0 : r;
	printf("%s: made, for %s\n", path, g->purpose);
	s->is_new[file] = s->needs_reload = true;
	return outline_read(s);
}

bool setup_is_family(const struct setup *s)
{
	char *kind = setup_recorded(s, SETUP_KIND, "kind");
	bool is_family = kind != NULL && strcmp(kind, "family") == 0;

	free(kind);
	return is_family;
}

static int generate_logins(struct setup *s)
{
	int r = setup_exists(s, SETUP_LOGINS) ? 0 : logins_prepare(s);

	if (r == 0)
		r = generate(s, SETUP_LOGINS);
	if (r != 0 || outline_has(s, "source", logins_source(s)))
		return r;
	fputs("meerkatctl: another file in conf.d sets 'auth'; move that setting to meerkat.yml\n", stderr);
	return EXIT_FAILED;
}

int setup_settings(struct setup *s)
{
	/* It would miss the messages of a site that has some, and take space that nobody has planned for. */
	const bool gets_search = is_enabled(s, "mam", false) && !outline_has(s, "mam", "search") &&
		!access_has_accounts(s, NULL);
	int r = setup_has_arg(s, "kind") ? generate(s, SETUP_KIND) : 0;

	if (r == 0 && gets_search)
		r = generate(s, SETUP_ARCHIVE);
	/* A family's contacts are a group, and no setting. */
	for (enum setup_file part = SETUP_FIRST_PART; part < SETUP_FILES && r == 0; part++)
		if ((s->opened & 1U << part) && setup_exists(s, SETUP_KIND) && !s->is_new[SETUP_KIND] &&
		    !(part == SETUP_CONTACTS && setup_is_family(s)))
			r = generate(s, part);
	if (r == 0 && setup_has_arg(s, "logins"))
		r = generate_logins(s);
	if (r != 0 || !setup_has_arg(s, "acme"))
		return r;
	return setup_exists(s, SETUP_ACME) || setup_may_configure(s, "acme", true)
		? generate(s, SETUP_ACME) : 0;
}

static int withdraw_calls(struct setup *s)
{
	char path[PATH_MAX], *text = setup_read(setup_path(s, SETUP_TURN, path));
	bool is_ours = text != NULL && strncmp(text, TURN_HEADER, strlen(TURN_HEADER)) == 0;

	free(text);
	if (!is_ours)
		return 0;
	if (unlink(path) < 0) {
		fprintf(stderr, "meerkatctl: %s can't be removed: %s\n", path, strerror(errno));
		return EXIT_FAILED;
	}
	printf("%s: removed, as there is no TURN server\n", path);
	s->needs_reload = true;
	return outline_read(s);
}

static int replace_host(const char *path, const char *text, const char *old, const char *host)
{
	char setting[300], *changed = NULL;
	size_t n;
	FILE *f = setup_buffer(&changed, &n);
	int r;

	snprintf(setting, sizeof setting, TURN_HOST, old);
	for (const char *at; (at = strstr(text, setting)) != NULL; text = at + strlen(setting))
		fprintf(f, "%.*s" TURN_HOST, (int)(at - text), text, host);
	fputs(text, f);
	fclose(f);
	r = setup_write(path, changed);
	free(changed);
	if (r == 0)
		printf("%s: the TURN server is now %s, as %s is no longer configured\n", path, host, old);
	return r;
}

/* Changes only the name that the file was generated with, so the operator's edits stay. */
static int follow_domain(struct setup *s)
{
	char path[PATH_MAX], old[254], *text = setup_read(setup_path(s, SETUP_TURN, path));
	const char *mark = text != NULL ? strstr(text, TURN_FOLLOWS) : NULL;
	int r = 0;

	if (mark != NULL && sscanf(mark, TURN_FOLLOWS "host: \"%253[^\"]", old) == 1 &&
	    !outline_has(s, "serves", old) && !outline_has(s, "host", old)) {
		r = replace_host(path, text, old, outline_at(s, "host", 0));
		s->needs_reload = true;
	}
	free(text);
	return r;
}

int setup_calls(struct setup *s)
{
	char secret[PATH_MAX];

	snprintf(secret, sizeof secret, "%s/turn/secret", outline_at(s, "folder", 0));
	if (access(secret, F_OK) < 0)
		return withdraw_calls(s);
	if (outline_at(s, "host", 0) == NULL)
		return 0;
	if (setup_exists(s, SETUP_TURN))
		return follow_domain(s);
	return setup_may_configure(s, "extdisco", false) ? generate(s, SETUP_TURN) : 0;
}
