/*
 * convert/remote.c - the URL of a database that is read over the network, and the choice of its reader
 *
 *     SCHEME://[USER@]HOST[:PORT][,HOST[:PORT]...][/PATH][?OPTION=VALUE&...]
 *
 * A URL is on the command line, which other users see, so it must not contain a password. Messages never
 * repeat it.
 */
#include "convert.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "marks.h"
#include "survey.h"
#include "base/ban.h"

#define PASSWORD_VARIABLE "MEERKAT_IMPORT_PASSWORD"
#define PASSWORD_BYTES    4096
#define TIMEOUT_S         60

static const char common_options[] = "tls root_certificate certificate private_key password_file timeout";

static const struct reader {
	const char *scheme;
	int port;                      /* of hosts that name none               */
	const char *options;           /* its own, with spaces between          */
	void (*read)(const struct remote *r);
} readers[] = {
	{ "cassandra", 9042, "consistency", cassandra_read },
#ifdef WITH_CURL
	{ "elasticsearch", 9200, "index room_index", elasticsearch_read },
#endif
	{ "riak", 8087, "users_type rosters_type vcard_type private_type last_type offline_type "
		"privacy_lists_type privacy_defaults_type archive_type", riak_read },
	{ NULL, 0, NULL, NULL },
};

struct remote_option { struct remote_option *next; const char *name, *value; };

const char *remote_option(const struct remote *r, const char *name, const char *otherwise)
{
	for (const struct remote_option *o = r->options; o != NULL; o = o->next)
		if (strcmp(o->name, name) == 0)
			return o->value;
	return otherwise;
}

static char *decoded(struct mk_arena *a, const char *text)
{
	char *plain = uri_decoded(text), *copy = mk_arena_strdup(a, plain);

	mk_free(plain);
	return copy;
}

static void read_options(struct mk_arena *a, struct remote *r, const struct reader *reader, char *query)
{
	const char *known = mk_arena_printf(a, " %s %s ", common_options, reader->options);

	for (char *value; (value = strsep(&query, "&")) != NULL; ) {
		struct remote_option *o = mk_arena_alloc(a, sizeof *o);

		o->name = strsep(&value, "=");
		if (value == NULL || *value == '\0')
			fail("an option of the URL has no value: write NAME=VALUE");
		if (*o->name == '\0' || strchr(o->name, ' ') != NULL ||
		    strstr(known, mk_arena_printf(a, " %s ", o->name)) == NULL)
			fail("%s:// has no option '%.40s'. It has: %s%s%s", reader->scheme, o->name,
				common_options, *reader->options != '\0' ? " " : "", reader->options);
		if (remote_option(r, o->name, NULL) != NULL)
			fail("the URL has the option '%s' twice", o->name);
		o->value = decoded(a, value);
		o->next = r->options;
		r->options = o;
	}
}

static const char *read_password(struct mk_arena *a, const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	size_t n;
	char *text = fd >= 0 ? mk_file_secret(fd, PASSWORD_BYTES, &n) : NULL;
	const char *password;

	if (text == NULL)
		fail("password_file %s: %s", path, mk_file_error(errno));
	close(fd);
	password = mk_arena_strndup(a, text, strcspn(text, "\r\n"));
	explicit_bzero(text, n);
	free(text);
	return password;
}

static void take_login(struct mk_arena *a, struct remote *r)
{
	const char *file = remote_option(r, "password_file", NULL), *variable = getenv(PASSWORD_VARIABLE);

	if (r->conf.user == NULL && file != NULL)
		fail("password_file needs a user: write USER@ before the host");
	if (r->conf.user != NULL && file == NULL && variable == NULL)
		fail("the user needs a password: add ?password_file=FILE, or set " PASSWORD_VARIABLE);
	if (r->conf.user != NULL)
		r->conf.password = file != NULL ? read_password(a, file) : mk_arena_strdup(a, variable);
	/* sort(1) need not inherit it. */
	unsetenv(PASSWORD_VARIABLE);
}

static void take_tls(struct remote *r)
{
	const char *mode;

	r->conf.root_certificate = remote_option(r, "root_certificate", NULL);
	r->conf.certificate = remote_option(r, "certificate", NULL);
	r->conf.private_key = remote_option(r, "private_key", NULL);
	bool has_files = r->conf.root_certificate != NULL || r->conf.certificate != NULL ||
		r->conf.private_key != NULL;

	mode = remote_option(r, "tls", has_files ? "verify" : NULL);
	if (mode == NULL)
		r->conf.tls = MK_TLS_AUTO;
	else if (strcmp(mode, "verify") == 0)
		r->conf.tls = MK_TLS_VERIFY;
	else if (strcmp(mode, "require") == 0)
		r->conf.tls = MK_TLS_REQUIRE;
	else if (strcmp(mode, "disable") != 0)
		fail("tls must be disable, verify or require");
	else if (has_files)
		fail("certificates are named, but tls is disable");
	else
		r->conf.tls = MK_TLS_DISABLE;
	r->tls_advice = mode != NULL || !remote_conf_has_tls(&r->conf, MK_TLS_VERIFY) ? ""
		: ". Another machine is read over TLS; if it has none, and nobody else can read that "
		"network, add the option tls=disable";
}

static void check_hosts(const struct remote *r, const struct reader *reader)
{
	const char *cursor = r->conf.host;
	struct remote_address address;
	int found, n = 0;

	while ((found = remote_address_next(&r->conf, &cursor, &address)) > 0)
		n++;
	if (found < 0 || n == 0 || n > REMOTE_HOSTS_MAX)
		fail("the URL must name 1 to %d hosts: %s://HOST[:PORT][,HOST[:PORT]...]", REMOTE_HOSTS_MAX,
			reader->scheme);
}

static void parse(struct mk_arena *a, const struct reader *reader, char *rest, struct remote *r)
{
	char *at = strrchr(rest, '@'), *query, *path;
	int64_t seconds = TIMEOUT_S;
	const char *timeout;

	/* A password may contain '/' and '?', so look for one before the URL is cut at those. */
	if (at != NULL && strcspn(rest, ":") < (size_t)(at - rest))
		fail("a password must not be in the URL, where other users can see it: add "
			"?password_file=FILE, or set " PASSWORD_VARIABLE ". Write other @ signs as %%40");
	query = rest;
	path = strsep(&query, "?");
	rest = strsep(&path, "/");
	at = strrchr(rest, '@');
	if (at != NULL) {
		*at = '\0';
		r->conf.user = decoded(a, rest);
		rest = at + 1;
	}
	r->conf.host = rest;
	r->conf.port = reader->port;
	check_hosts(r, reader);
	r->path = decoded(a, path != NULL ? path : "");
	r->name = mk_arena_printf(a, "%s://%s", reader->scheme, r->conf.host);
	if (query != NULL && *query != '\0')
		read_options(a, r, reader, query);
	timeout = remote_option(r, "timeout", NULL);
	if (timeout != NULL && mk_parse_int(mk_strz(timeout), 1, 86400, &seconds) < 0)
		fail("timeout must be a number of seconds from 1 to 86400");
	r->conf.timeout = seconds * 1000;
	take_tls(r);
	take_login(a, r);
}

bool convert_remote(const char *url)
{
	size_t n = strcspn(url, ":");
	const struct reader *reader = readers;
	struct remote r = { 0 };

	while (reader->scheme != NULL && !mk_str_eq((struct mk_str){ url, n }, mk_strz(reader->scheme)))
		reader++;
	if (reader->scheme == NULL || strncmp(url + n, "://", 3) != 0)
		return false;
	struct mk_arena *a = mk_arena_new();

	parse(a, reader, mk_arena_strdup(a, url + n + 3), &r);
	marks_begin(NULL);
	survey_begin();
	out_source(reader->scheme, NULL);
	sorted_begin();
	tables.is_mongooseim = true;
	reader->read(&r);
	mk_arena_wipe(a);
	mk_arena_free(&a);
	sorted_convert();
	return true;
}
