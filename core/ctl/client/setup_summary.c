/*
 * ctl/client/setup_summary.c - meerkatctl setup: the first group and invitation, and what is left to do
 */
#include "ctl/client/setup.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static json_t *domain_args(const struct setup *s)
{
	return json_pack("{s:s}", "domain", outline_at(s, "domain", 0));
}

/* The rows of a command, which may be none. NULL after a message. Takes args. */
static json_t *rows_of(const char *command, json_t *args)
{
	json_t *answer = ask(command, args), *rows = NULL;

	if (!json_is_true(json_object_get(answer, "ok")))
		show(answer, false);
	else if ((rows = json_incref(json_object_get(answer, "rows"))) == NULL)
		rows = json_array();
	json_decref(answer);
	return rows;
}

/* -1 after a message. */
static json_int_t count_accounts(const struct setup *s)
{
	json_t *rows = rows_of("account count", domain_args(s));
	json_t *count = json_object_get(json_array_get(rows, 0), "count");
	json_int_t n = rows != NULL ? json_integer_value(count) : -1;

	json_decref(rows);
	return n;
}

/* Its owner comes later, by admin_as_owner. A room of that name that exists is not opened to the group.
 * An import recognizes the unused room by these settings (plugins/muc/portable.c). */
static int make_common_room(const struct setup *s)
{
	json_t *rows = rows_of("muc service", domain_args(s));
	char room[1100];

	if (rows == NULL)
		return EXIT_FAILED;
	snprintf(room, sizeof room, "family@%s", field(json_array_get(rows, 0), "address"));
	json_decref(rows);
	json_t *answer = ask("muc create", json_pack("{s:s, s:s, s:s}", "room", room, "owner", room, "fields",
		"roomname=Family\nmembersonly=1\nwhois=anyone\npublicroom=0\nchangesubject=1"));
	bool is_made = json_is_true(json_object_get(answer, "ok"));

	if (!is_made)
		printf("%s: not made: %s\n", room, field(answer, "error"));
	json_decref(answer);
	if (!is_made)
		return 0;
	rows = rows_of("group add", json_pack("{s:s, s:s, s:s}", "domain", outline_at(s, "domain", 0),
		"group", "everybody", "jid", room));
	if (rows == NULL)
		return EXIT_FAILED;
	json_decref(rows);
	return 0;
}

/* The group shows everybody's presence to all, so a domain that has accounts gets it only on request. */
int setup_group(struct setup *s)
{
	const char *domain = outline_at(s, "domain", 0);
	json_t *rows, *row;
	bool exists = false;
	size_t groups;

	if (!setup_is_family(s) || !outline_has(s, "plugin", "groups"))
		return 0;
	if ((rows = rows_of("group list", domain_args(s))) == NULL)
		return EXIT_FAILED;
	json_array_foreach(rows, groups, row)
		exists |= json_is_true(json_object_get(row, "everybody"));
	json_decref(rows);
	if (exists || (groups != 0 && !(s->opened & 1U << SETUP_CONTACTS)))
		return 0;
	if (!(s->opened & 1U << SETUP_CONTACTS) && access_has_accounts(s, domain)) {
		s->lacks_contacts = true;
		return 0;
	}
	rows = rows_of("group create", json_pack("{s:s, s:s, s:s, s:b}", "domain", domain,
		"group", "everybody", "title", "Everybody", "everybody", 1));
	if (rows == NULL)
		return EXIT_FAILED;
	json_decref(rows);
	return outline_has(s, "plugin", "muc") ? make_common_room(s) : 0;
}

static void show_everybody(const struct setup *s)
{
	json_t *args = domain_args(s), *rows, *row;
	size_t i;

	puts("All accounts are each other's contacts, as members of the group 'everybody'.");
	json_object_set_new(args, "group", json_string("everybody"));
	rows = rows_of("group show", args);
	json_array_foreach(rows, i, row)
		if (strcmp(field(row, "kind"), "room") == 0)
			printf("Their apps join the room %s.\n", field(row, "jid"));
	json_decref(rows);
}

static void show_groups(const struct setup *s)
{
	json_t *rows = rows_of("group list", domain_args(s)), *row;
	size_t i;

	json_array_foreach(rows, i, row)
		if (json_is_true(json_object_get(row, "everybody")) &&
		    strcmp(field(row, "group"), "everybody") == 0)
			show_everybody(s);
	json_decref(rows);
}

static int show_records(const struct setup *s)
{
	json_t *answer = ask("dns records", domain_args(s));
	int r;

	puts("\n1. Create these DNS records:\n");
	r = show(answer, false);
	json_decref(answer);
	return r;
}

/* The shipped listener for HTTP need not be reachable once the links lead to port 443. */
static bool is_unused(const struct setup *s, const char *port)
{
	return strcmp(port, "5281") == 0 && outline_has_listener(s, "http", 443) &&
		outline_has(s, "upload_url", "https://@HOST@");
}

static void show_ports(const struct setup *s)
{
	static const char *const uses[][2] = { { "c2s", "clients" }, { "http", "web pages and files" },
		{ "s2s", "other servers and push services" }, { "proxy65", "file transfers" } };
	const char *port;
	int shown = 0;

	for (size_t k = 0; k < sizeof uses / sizeof *uses; k++)
		for (size_t i = 0; (port = outline_at(s, "public", i)) != NULL; i++)
			if (outline_has_listener(s, uses[k][0], (int)strtol(port, NULL, 10)) &&
			    !is_unused(s, port)) {
				if (shown++ == 0)
					puts("\n2. Open these ports:\n");
				printf("   TCP %-5s  %s\n", port, uses[k][1]);
			}
	if (shown == 0)
		puts("\n2. The server listens only on loopback, so other machines can't reach it. Unless a\n"
			"   proxy forwards to it, change each 'address' under 'listeners', and repeat this "
			"command.\n");
	if (setup_exists(s, SETUP_TURN))
		puts("   TCP 3478, UDP 3478 and 49152-65535  calls; behind NAT, see 'man meerkat-turn'");
	else if (!outline_has(s, "plugin", "extdisco"))
		puts("   For audio and video calls, also install the package meerkat-turn.");
}

static void show_certificate(const struct setup *s)
{
	const char *domain = outline_at(s, "domain", 0);

	if (outline_has(s, "plugin", "acme") || outline_has(s, "elsewhere", "acme"))
		printf("\n3. The server gets its certificate once it sees the records. To hurry it, and to "
			"test everything:\n\n   meerkatctl acme renew %s\n", domain);
	else
		printf("\n3. Unless you have a certificate, get one from Let's Encrypt. Then test everything:"
			"\n\n   meerkatctl setup %s --acme\n", domain);
	puts("   meerkatctl check");
}

/* A terminal gets white on black, whatever its own colours are. Without libqrencode there is no code. */
static void show_qr(const struct setup *s, const char *token)
{
	json_t *args = domain_args(s), *answer;
	const char *end;

	json_object_set_new(args, "token", json_string(token));
	answer = ask("invite qr", args);
	for (const char *line = field(answer, "text"); (end = strchr(line, '\n')) != NULL; line = end + 1)
		printf(isatty(STDOUT_FILENO) ? "   \033[97;40m%.*s\033[0m\n" : "   %.*s\n", (int)(end - line),
			line);
	json_decref(answer);
}

/* The list also has invitations that have expired. Times in this format sort as text. */
static bool is_usable(const json_t *row)
{
	const char *expires = field(row, "expires");
	time_t now = time(NULL);
	struct tm tm;
	char text[32];

	strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&now, &tm));
	return json_integer_value(json_object_get(row, "uses")) > 0 &&
		(*expires == '\0' || strcmp(expires, text) > 0);
}

static const json_t *admin_invitation(const json_t *rows)
{
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const json_t *row = json_array_get(rows, i);

		if (strcmp(field(row, "kind"), "admin") == 0 && is_usable(row))
			return row;
	}
	return NULL;
}

/* A repeated run shows the same one. */
static int show_invitation(const struct setup *s)
{
	json_t *rows = rows_of("invite list", domain_args(s));
	const json_t *row = admin_invitation(rows);
	int r;

	if (rows != NULL && row == NULL) {
		json_t *args = domain_args(s);

		json_decref(rows);
		json_object_set_new(args, "admin", json_true());
		rows = rows_of("invite create", args);
		row = admin_invitation(rows);
	}
	if (row != NULL) {
		printf("\n4. Create your account with this invitation. Whoever uses it administers the whole "
			"server,\n   and can log in at /console/.\n\n   %s\n\n",
			field(row, *field(row, "page") != '\0' ? "page" : "uri"));
		show_qr(s, field(row, "token"));
		puts("\nIf you move from another server, use no invitation: run 'meerkatctl import', and\n"
			"then 'meerkatctl admin grant' for your old account.");
		printf("\nTo see the DNS records and ports again: meerkatctl setup %s | more\n",
			outline_at(s, "domain", 0));
	}
	r = row != NULL ? 0 : EXIT_FAILED;
	json_decref(rows);
	return r;
}

/* The grants of a former domain stay in the database, but nobody can log in with them. */
static bool has_administrator(const json_t *grants)
{
	bool is_found = false;

	for (size_t i = 0; i < json_array_size(grants) && !is_found; i++) {
		json_t *answer = ask("account check",
			json_pack("{s:s}", "jid", field(json_array_get(grants, i), "jid")));

		is_found = strcmp(field(answer, "code"), "not-found") != 0;
		json_decref(answer);
	}
	return is_found;
}

static int show_first_account(const struct setup *s)
{
	const char *domain = outline_at(s, "domain", 0), *user = setup_arg(s, "user");
	json_t *grants = rows_of("admin grants", json_object());
	json_int_t accounts = count_accounts(s);
	int r = 0;

	if (grants == NULL || accounts < 0)
		r = EXIT_FAILED;
	else if (has_administrator(grants))
		printf("\n4. Invite people: meerkatctl invite create %s --qr\n", domain);
	else if (accounts > 0)
		printf("\n4. Choose an administrator: meerkatctl admin grant %s@%s\n",
			user != NULL ? user : "USER", domain);
	else
		r = show_invitation(s);
	json_decref(grants);
	return r;
}

int setup_summary(const struct setup *s)
{
	int r;

	if (outline_has(s, "plugin", "groups"))
		show_groups(s);
	r = show_records(s);
	if (r != 0)
		return r;
	show_ports(s);
	show_certificate(s);
	if (setup_exists(s, SETUP_LOGINS))
		logins_summary(s);
	else if (outline_has(s, "plugin", "invite") && outline_has(s, "plugin", "admin"))
		r = show_first_account(s);
	return r;
}
