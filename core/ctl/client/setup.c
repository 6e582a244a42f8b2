/*
 * ctl/client/setup.c - meerkatctl setup: from an installed server to people who log in
 *
 * Each step looks first whether there is something to do, so it can be repeated. A domain's files
 * are made by meerkatd (main/setup.c), which knows the configuration.
 */
#include "ctl/client/setup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/network_fs.h"

/* 16 letters and digits that are not mistaken for each other. */
static char *new_password(void)
{
	static const char letters[] = "abcdefghijkmnpqrstuvwxyz23456789";
	unsigned char random[16];
	char *z = calloc(1, sizeof random + 1);

	if (z == NULL || getrandom(random, sizeof random, 0) != sizeof random) {
		perror("meerkatctl");
		exit(EXIT_FAILED);
	}
	for (size_t i = 0; i < sizeof random; i++)
		z[i] = letters[random[i] % (sizeof letters - 1)];
	return z;
}

/* ---- steps --------------------------------------------------------------------------------- */

static bool is_ok(json_t *answer)
{
	bool ok = json_is_true(json_object_get(answer, "ok"));

	json_decref(answer);
	return ok;
}

static int make_files(struct setup *s)
{
	int r = setup_settings(s);

	if (r == 0 && !s->is_served) {
		r = run_meerkatd("--setup", setup_arg(s, "domain"), s->config);
		s->needs_reload = true;
	}
	if (r == 0)
		r = outline_read(s);
	if (r == 0 && s->needs_reload)
		r = setup_calls(s);
	if (r == 0 && s->needs_reload)
		r = service_allow_folders(s);
	if (r == 0 && s->needs_reload)
		r = run_meerkatd("--check", NULL, s->config);
	if (r != 0)
		setup_undo(s);
	return r;
}

/* The server reads what is new. It would not start again with settings that fail, so they are removed. */
static int reload(struct setup *s)
{
	json_t *answer = ask("reload", json_object());
	bool is_quiet = s->is_new[SETUP_KIND] || s->is_new[SETUP_ACME] || s->is_new[SETUP_LOGINS] ||
		s->is_new[SETUP_ARCHIVE] || s->opened != 0 || setup_has_arg(s, "refresh");
	int r = is_quiet && json_is_true(json_object_get(answer, "ok")) ? 0 : show(answer, false);

	json_decref(answer);
	/* The plugin reads that setting only when it starts. */
	if (r == 0 && s->is_new[SETUP_ARCHIVE] &&
	    !is_ok(ask("plugin reload", json_pack("{s:s}", "name", "mam"))))
		puts("The search in messages begins with the server's next start.");
	if (r != 0 && setup_undo(s)) {
		json_decref(ask("reload", json_object()));
		if (service_is_managed(s))
			fputs("A service that an older package has started may not open port 443. If that is "
				"the error,\nrun 'systemctl restart meerkat', and repeat this command.\n",
				stderr);
	}
	return r;
}

/* The server runs with the files made so far, so a failure removes only the further ones. */
static int complete_kind(struct setup *s)
{
	int r;

	memset(s->is_new, 0, sizeof s->is_new);
	s->needs_reload = false;
	s->is_served = true;
	r = make_files(s);
	return r == 0 && s->needs_reload ? reload(s) : r;
}

/* If new settings for logins fail, they alone are removed. */
static int try_logins(struct setup *s)
{
	int r = logins_try(s);

	if (r == 0)
		return 0;
	for (enum setup_file file = 0; file < SETUP_FILES; file++)
		s->is_new[file] &= file == SETUP_LOGINS;
	if (setup_undo(s))
		json_decref(ask("reload", json_object()));
	return r;
}

static int make_account(const char *jid, const json_t *args)
{
	const char *given = json_string_value(json_object_get(args, "password"));
	char *password;
	bool is_new = false;
	json_t *answer;
	int r;

	if (is_ok(ask("account check", json_pack("{s:s}", "jid", jid)))) {
		printf("%s: there already, with its password\n", jid);
		return 0;
	}
	password = given != NULL ? strdup(given) : ask_secret("password (nothing: a new one is made)");
	if (password == NULL || *password == '\0') {
		free(password);
		password = new_password();
		is_new = true;
	}
	answer = ask("account register", json_pack("{s:s, s:s}", "jid", jid, "password", password));
	r = json_is_true(json_object_get(answer, "ok")) ? 0 : show(answer, false);
	if (r == 0)
		printf(is_new ? "%s: made, with the password %s\n" : "%s: made\n", jid, password);
	json_decref(answer);
	explicit_bzero(password, strlen(password));
	free(password);
	return r;
}

static void ask_user(struct setup *s)
{
	setup_ask(s, "user", "name of the first account, for example alice (nothing: none)");
}

static int make_user(const struct setup *s)
{
	char jid[2100];

	if (!setup_has_arg(s, "user"))
		return 0;
	snprintf(jid, sizeof jid, "%s@%s", setup_arg(s, "user"), setup_arg(s, "domain"));
	return make_account(jid, s->args);
}

/* Only --webchat makes a failure count: the server works without the web client. */
static int offer_converse(const struct setup *s)
{
	const char *folder = outline_at(s, "converse", 0);
	int failure = setup_has_arg(s, "webchat") ? EXIT_FAILED : 0;

	if (!outline_has(s, "plugin", "webchat") && !outline_has(s, "elsewhere", "webchat")) {
		if (failure != 0)
			fputs("meerkatctl: --webchat needs the plugin webchat, as in --kind family\n",
				stderr);
		return failure;
	}
	if (webchat_is_installed(folder) || (setup_wants_converse(s) && webchat_install(NULL, folder) == 0))
		return 0;
	printf("For chat in a browser, install Converse: meerkatctl webchat install%s%s\n",
		folder != NULL ? " --folder " : "", folder != NULL ? folder : "");
	return failure;
}

/* ---- all of them --------------------------------------------------------------------------- */

static int finish(struct setup *s)
{
	const char *domain = setup_arg(s, "domain"), *user = setup_arg(s, "user");
	bool has_kind = setup_exists(s, SETUP_KIND);
	int r;

	if (!s->is_running) {
		puts("Now start the server: no service of systemd does it here.");
		if (user != NULL && setup_is_family(s))
			printf("Then: meerkatctl setup %s %s --kind family\n", domain, user);
		else if (user != NULL)
			printf("Then: meerkatctl account register %s@%s\n", user, domain);
		else if (setup_exists(s, SETUP_LOGINS))
			printf("Then 'meerkatctl setup %s' tries the logins, and shows DNS records.\n",
				domain);
		else if (has_kind)
			printf("Then 'meerkatctl setup %s' completes it, and shows DNS records and an "
				"invitation.\n", domain);
		return user != NULL ? EXIT_NO_SERVER : 0;
	}
	r = setup_group(s);
	if (r == 0)
		r = make_user(s);
	if (r == 0 && (setup_has_arg(s, "kind") || setup_has_arg(s, "acme") || (has_kind && user == NULL)))
		return setup_summary(s);
	if (user == NULL)
		printf("For federation, invitations and more: meerkatctl setup %s --kind family\n", domain);
	return r;
}

/* Only a new site is refused. One that has data must be able to go on. */
static int check_data_folder(const struct setup *s)
{
	const char *folder = outline_at(s, "data", 0), *type = mk_network_fs(folder);

	if (type == NULL || setup_has_arg(s, "network-disk") || access_has_accounts(s, NULL))
		return 0;
	fprintf(stderr, "meerkatctl: %s is on %s, where the database and the journal can be damaged.\n"
		"Put it on a local disk or a block volume, or add --network-disk to accept that.\n",
		folder, type);
	return EXIT_FAILED;
}

static int set_up(struct setup *s)
{
	int r = check_data_folder(s), converse, backups;

	if (r == 0 && (r = setup_ask_kind(s)) == 0)
		logins_ask(s);
	if (r != 0 || (r = setup_check_options(s)) != 0)
		return r;
	if (!setup_has_arg(s, "kind") && !setup_has_arg(s, "acme") && !setup_exists(s, SETUP_KIND))
		ask_user(s);
	r = make_files(s);
	if (r == 0 && s->is_running && s->needs_reload)
		r = reload(s);
	if (r == 0 && !s->is_running && service_is_managed(s) && (r = service_start(s)) == 0) {
		r = connect_server(s->socket, false);
		s->is_running = r == 0;
	}
	if (r == 0 && s->is_running)
		r = try_logins(s);
	if (r == 0 && s->is_running && access_open_rest(s))
		r = complete_kind(s);
	if (r != 0)
		return r;
	converse = offer_converse(s);
	backups = service_offer_backups(s);
	r = finish(s);
	access_summary(s);
	return r != 0 ? r : converse != 0 ? converse : backups;
}

static int refresh(struct setup *s)
{
	int r = service_allow_folders(s);

	if (r == 0)
		r = setup_calls(s);
	return r == 0 && s->is_running && s->needs_reload ? reload(s) : r;
}

static bool has_target(struct setup *s)
{
	if (setup_has_arg(s, "refresh")) {
		if (json_object_size(s->args) > 1)
			fputs("meerkatctl: --refresh takes no other arguments\n", stderr);
		return json_object_size(s->args) == 1;
	}
	setup_ask(s, "domain", "domain, for example example.org");
	if (!setup_has_arg(s, "domain"))
		fputs("meerkatctl: 'setup' needs a domain: meerkatctl setup example.org\n", stderr);
	return setup_has_arg(s, "domain");
}

char *setup_running_config(const char *socket)
{
	bool runs = !service_is_managed(&(struct setup){ 0 }) && connect_server(socket, true) == 0;
	json_t *answer = runs ? ask("status", json_object()) : NULL;
	const char *path = field(json_array_get(json_object_get(answer, "rows"), 0), "config");
	char *config = *path == '/' ? strdup(path) : NULL;

	json_decref(answer);
	return config;
}

int setup(const char *path, const char *config, int argc, char **argv)
{
	const char *from_stdin = NULL;
	json_t *command = setup_command();
	struct setup s = { .socket = path, .config = config };
	char *named = NULL;
	int r = EXIT_USAGE;

	s.args = parse_args(command, argc, argv, &from_stdin);
	if (s.args == NULL || !has_target(&s))
		goto end;
	r = EXIT_FAILED;
	if (path == NULL && (s.socket = named = socket_of(config)) == NULL)
		goto end;
	s.is_running = connect_server(s.socket, true) == 0;
	/* Domains can also be added while the server runs (`domain add`): these are complete. */
	s.is_served = s.is_running && setup_has_arg(&s, "domain") &&
		is_ok(ask("account count", json_pack("{s:O}", "domain", json_object_get(s.args, "domain"))));
	/* Only an account is left to make. That needs no configuration, which -s does not name. */
	if (s.is_served && !setup_has_options(&s) &&
	    (setup_has_arg(&s, "user") || (path != NULL && config == NULL))) {
		ask_user(&s);
		r = make_user(&s);
	} else if ((r = outline_read(&s)) == 0) {
		r = setup_has_arg(&s, "refresh") ? refresh(&s) : set_up(&s);
	}
end:
	free(named);
	json_decref(s.outline);
	json_decref(s.args);
	json_decref(command);
	return r;
}
