/*
 * ctl/meerkatctl.c - the operator's tool: one command, one answer
 *
 * Asks the server for its table of commands, so that arguments, help and
 * completion fit the server it talks to. Links nothing of the core: what needs
 * a configuration is asked of the meerkatd beside it, and so is what can be told
 * without a server (`meerkatd --describe`). remote.c asks a server elsewhere.
 */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <meerkat/io.h>
#include <meerkat/utf8.h>
#include "base/file.h"
#include "base/version.h"
#include "ctl/client/files.h"
#include "ctl/client/tool.h"

#define COMPLETE_S 5                   /* for somebody who pressed the tab key  */

static const char default_path[] = "/run/meerkat/meerkat.sock";
static FILE *to, *from;
static bool is_stranger;               /* neither root nor the server's user    */
static bool is_same_user;              /* as the server                         */
static const char *named_config;       /* by -c, or NULL                        */

static void usage(FILE *f)
{
	fputs("usage: meerkatctl [-s SOCKET | -c FILE | --host URL] [--json] COMMAND [ARGUMENT]... "
	      "[--NAME [VALUE]]...\n"
	      "  -s, --socket PATH   control socket ($MEERKAT_SOCKET, /run/meerkat/meerkat.sock)\n"
	      "  -c, --config FILE   the control socket that this configuration names\n"
	      "      --host URL      a server elsewhere: https://example.org:5281\n"
	      "      --token FILE    with a token for it ($MEERKAT_TOKEN)\n"
	      "      --ca FILE       with the certificates that may prove who it is (the system's)\n"
	      "      --json          answers as JSON\n"
	      "      --version       prints the version\n"
	      "  help [COMMAND]      commands, or one of them\n"
	      "  setup [DOMAIN [USER]]  makes a server ready for people to log in\n"
	      "  webchat install [ARCHIVE]  installs the web client Converse\n"
	      "  check-config [FILE] checks a configuration without a server\n"
	      "  completion SHELL    a script for bash, zsh or fish\n"
	      "  import PATH         accounts of another server: 'meerkatctl import' tells more\n"
	      "  mongooseim WORD...  a command line of MongooseIM's mongooseimctl\n"
	      "A secret that is left out is asked for; '-' reads it from standard input.\n"
	      "After '--' nothing is an option.\n", f);
}

/* ---- talking ------------------------------------------------------------------------ */

static struct sockaddr_un connected;   /* the server's socket                   */

int connect_server(const char *path, bool is_quiet)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	struct ucred server;
	int fd;

	if (strlen(path) >= sizeof a.sun_path) {
		fprintf(stderr, "meerkatctl: the socket's path is too long: %s\n", path);
		return EXIT_NO_SERVER;
	}
	memcpy(a.sun_path, path, strlen(path));
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof a) < 0) {
		bool may = errno != EACCES && errno != EPERM;
		if (!is_quiet)
			fprintf(stderr, may ? "meerkatctl: no server at %s: %s\n"
				: "meerkatctl: you may not use %s: %s; only root and the server's user may\n",
				path, strerror(errno));
		if (fd >= 0)
			close(fd);
		return may ? EXIT_NO_SERVER : EXIT_FAILED;
	}
	if (to != NULL) {
		fclose(to);
		fclose(from);
	}
	connected = a;
	bool is_known = getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &server, &(socklen_t){ sizeof server }) == 0;
	is_same_user = is_known && server.uid == geteuid();
	is_stranger = is_known && !is_same_user && geteuid() != 0;
	to = fdopen(fd, "w");
	from = fdopen(dup(fd), "r");
	return to != NULL && from != NULL ? 0 : EXIT_FAILED;
}

static json_t *ask_remote(const char *command, json_t *args)
{
	const char *why = "";
	json_t *answer = remote_ask(command, args, &why);

	json_decref(args);
	if (answer == NULL) {
		fprintf(stderr, "meerkatctl: no answer from the server: %s\n", why);
		exit(EXIT_NO_SERVER);
	}
	return answer;
}

json_t *ask(const char *command, json_t *args)
{
	if (remote_is_open())
		return ask_remote(command, args);
	json_t *o = json_pack("{s:s, s:o}", "command", command, "args", args), *answer = NULL;
	char *line = NULL, *request = json_dumps(o, JSON_COMPACT);
	size_t cap = 0;
	json_error_t e;

	json_decref(o);
	if (request == NULL)
		exit(EXIT_FAILED);
	/* Who is refused may be hung up on before this is written. */
	signal(SIGPIPE, SIG_IGN);
	fprintf(to, "%s\n", request + file_send(to, request));
	bool is_sent = fflush(to) == 0;
	signal(SIGPIPE, SIG_DFL);
	explicit_bzero(request, strlen(request));
	free(request);
	do {
		json_decref(answer);
		if (!is_sent || getline(&line, &cap, from) <= 0) {
			progress_show(NULL);
			fprintf(stderr, !is_stranger ? "meerkatctl: the server hung up\n"
				: "meerkatctl: the server refused you: only root and the server's user may "
				"ask it\n");
			exit(is_stranger ? EXIT_FAILED : EXIT_NO_SERVER);
		}
		is_stranger = false;
		answer = json_loads(line, 0, &e);
	} while (progress_show(answer));
	free(line);
	if (answer == NULL) {
		fprintf(stderr, "meerkatctl: the server's answer is no JSON: %s\n", e.text);
		exit(EXIT_FAILED);
	}
	return answer;
}

/* ---- showing -------------------------------------------------------------------------- */

/* The texts of an array, or the names of its objects. "..." ends a list that is too long. */
static const char *names_of(const json_t *array, char *b, size_t n)
{
	json_t *v;
	size_t i, used = 0;

	b[0] = '\0';
	json_array_foreach((json_t *)array, i, v) {
		const char *name = json_string_value(json_is_string(v) ? v : json_object_get(v, "name"));
		int r = snprintf(b + used, n - used, "%s%s", i == 0 ? "" : json_is_string(v) ? ", " : " ",
			name != NULL ? name : "?");
		if (r < 0 || (size_t)r >= n - used) {
			memcpy(b + mk_utf8_cut(mk_strz(b), n - sizeof "...").n, "...", sizeof "...");
			break;
		}
		used += (size_t)r;
	}
	return b;
}

enum { TEXT = 128 };

static const char *text_of(const json_t *v, char *b, size_t n)
{
	if (json_is_array(v))
		return names_of(v, b, n);
	if (json_is_string(v))
		return json_string_value(v);
	if (json_is_integer(v))
		snprintf(b, n, "%lld", (long long)json_integer_value(v));
	else if (json_is_boolean(v))
		return json_is_true(v) ? "yes" : "no";
	else if (json_is_null(v) || v == NULL)
		return "-";
	else if (json_is_string(json_object_get(v, "text")))
		return json_string_value(json_object_get(v, "text"));
	else
		snprintf(b, n, "?");
	return b;
}

/* Code points are good enough for alignment. */
static int width_of(const char *z) { return (int)mk_utf8_count(mk_strz(z)); }

static void show_one(const json_t *row)
{
	const char *key;
	json_t *v;
	char b[TEXT];
	int w = 0;

	json_object_foreach((json_t *)row, key, v)
		if (width_of(key) > w)
			w = width_of(key);
	json_object_foreach((json_t *)row, key, v)
		printf("%-*s  %s\n", w, key, text_of(v, b, sizeof b));
}

static bool has_same_keys(const json_t *a, const json_t *b)
{
	const char *key;
	json_t *v;

	if (json_object_size(a) != json_object_size(b))
		return false;
	json_object_foreach((json_t *)a, key, v)
		if (json_object_get(b, key) == NULL)
			return false;
	return true;
}

/* Rows from first on that have the same columns; where the others begin. */
#define COLUMNS_MAX 64
static size_t show_alike(const json_t *rows, size_t first)
{
	const json_t *head = json_array_get(rows, first);
	const char *keys[COLUMNS_MAX], *key;
	int w[COLUMNS_MAX], n = 0;
	json_t *v;
	size_t end = first;
	char b[TEXT];

	json_object_foreach((json_t *)head, key, v)
		if (n < COLUMNS_MAX) {
			keys[n] = key;
			w[n++] = width_of(key);
		}
	for (; end < json_array_size(rows) && has_same_keys(head, json_array_get(rows, end)); end++)
		for (int k = 0; k < n; k++) {
			int have = width_of(text_of(json_object_get(json_array_get(rows, end), keys[k]),
				b, sizeof b));
			if (have > w[k])
				w[k] = have;
		}
	for (int k = 0; k < n; k++)
		printf("%s%-*s", k > 0 ? "  " : "", k + 1 < n ? w[k] : 0, keys[k]);
	putchar('\n');
	for (size_t i = first; i < end; i++) {
		for (int k = 0; k < n; k++) {
			const char *t = text_of(json_object_get(json_array_get(rows, i), keys[k]), b,
				sizeof b);
			printf("%s%s%*s", k > 0 ? "  " : "", t, k + 1 < n ? w[k] - width_of(t) : 0, "");
		}
		putchar('\n');
	}
	return end;
}

/* What is stored of a user, for example, is of several tables. */
static void show_table(const json_t *rows)
{
	for (size_t i = 0; i < json_array_size(rows); ) {
		if (i > 0)
			putchar('\n');
		i = show_alike(rows, i);
	}
}

static void tell_more(const char *next)
{
	json_t *text = next != NULL ? json_string(next) : NULL;
	char *quoted = json_dumps(text, JSON_ENCODE_ANY);

	if (quoted != NULL) {
		fputs("meerkatctl: there are more rows; for the next page add --after ", stderr);
		put_escaped(stderr, quoted, ESCAPE_JSON);
		putc('\n', stderr);
	} else {
		fputs("meerkatctl: there are more rows; run the command again for them\n", stderr);
	}
	free(quoted);
	json_decref(text);
}

static void complain(const char *text)
{
	fputs("meerkatctl: ", stderr);
	put_escaped(stderr, text, ESCAPE_TEXT);
	if (*text == '\0' || text[strlen(text) - 1] != '\n')
		putc('\n', stderr);
}

static int show_rows(const json_t *answer)
{
	const json_t *rows = json_object_get(answer, "rows");
	const char *text = json_string_value(json_object_get(answer, "text"));

	if (text != NULL)
		put_escaped(stdout, text, ESCAPE_TEXT);
	escape_cells((json_t *)rows);
	if (json_is_true(json_object_get(answer, "record")))
		show_one(json_array_get(rows, 0));
	else if (json_array_size(rows) != 0)
		show_table(rows);
	return fflush(stdout) == 0 && !ferror(stdout) ? 0 : EXIT_FAILED;
}

int show(const json_t *answer, bool as_json)
{
	const json_t *rows = json_object_get(answer, "rows");
	const char *text = json_string_value(json_object_get(answer, "text"));
	const char *warning = json_string_value(json_object_get(answer, "warning"));

	if (warning != NULL)
		complain(warning);
	if (json_is_true(json_object_get(answer, "more")))
		tell_more(json_string_value(json_object_get(answer, "next")));
	if (!json_is_true(json_object_get(answer, "ok"))) {
		const char *e = json_string_value(json_object_get(answer, "error"));
		if (as_json) {
			put_json(answer, JSON_COMPACT);
			putchar('\n');
		} else if (json_object_get(answer, "incomplete") != NULL) {
			show_rows(answer);
		}
		complain(e != NULL ? import_error(e) : "refused");
		return EXIT_FAILED;
	}
	if (as_json) {
		/* Text beside rows tells people what the rows tell programs. */
		if (rows != NULL) {
			put_json(rows, JSON_INDENT(2));
		} else if (text != NULL) {
			json_t *o = json_pack("{s:s}", "text", text);
			put_json(o, JSON_INDENT(2));
			json_decref(o);
		} else {
			fputs("[]", stdout);
		}
		putchar('\n');
		return 0;
	}
	return show_rows(answer);
}

/* ---- the table of commands ---------------------------------------------------------------- */

static void print_command(const json_t *c, bool in_full)
{
	json_t *a;
	size_t i;

	printf("%s", field(c, "name"));
	json_array_foreach((json_t *)arguments(c), i, a)
		if (is_type(a, "flag"))
			printf(" [--%s]", field(a, "name"));
		else if (is_named(a))
			printf(" [--%s VALUE]", field(a, "name"));
		else
			printf(is_optional(a) ? " [%s]" : is_type(a, "words") ? " %s..." : " %s",
				field(a, "name"));
	printf("\n    %s\n", field(c, "doc"));
	if (!in_full)
		return;
	json_array_foreach((json_t *)arguments(c), i, a)
		printf("    %s%-12s %s\n", is_named(a) ? "--" : "  ", field(a, "name"),
			field(a, "doc"));
}

#define INPUT_MAX (1 << 30)

/* Whoever types ends a line and not the text; all else is read whole, as a file is. */
char *next_line(void)
{
	static char *text, *at;
	char *line = NULL, *end;
	size_t n = 0;

	if (isatty(0)) {
		if (getline(&line, &n, stdin) > 0) {
			line[strcspn(line, "\r\n")] = '\0';
			return line;
		}
		free(line);
		return NULL;
	}
	if (text == NULL) {
		text = at = mk_file_secret(0, INPUT_MAX, &n);
		if (text == NULL) {
			fprintf(stderr, "meerkatctl: standard input: %s\n", mk_file_error(errno));
			exit(EXIT_USAGE);
		}
	}
	if (*at == '\0')
		return NULL;
	end = at + strcspn(at, "\r\n");
	line = strndup(at, (size_t)(end - at));
	explicit_bzero(at, (size_t)(end - at));
	at = end + (*end == '\r' && end[1] == '\n') + (*end != '\0');
	return line;
}

char *ask_secret(const char *name)
{
	struct termios old, quiet;
	bool tty = isatty(0) && tcgetattr(0, &old) == 0;
	char *line;

	if (tty) {
		quiet = old;
		quiet.c_lflag &= ~(tcflag_t)ECHO;
		/* What was typed before the question is no answer to it. */
		tcsetattr(0, TCSAFLUSH, &quiet);
		fprintf(stderr, "%s: ", name);
	}
	line = next_line();
	if (tty) {
		tcsetattr(0, TCSADRAIN, &old);
		fputc('\n', stderr);
	}
	return line;
}

static bool set_text(json_t *o, const char *name, const char *text)
{
	if (json_object_set_new(o, name, json_string(text)) == 0)
		return true;
	fprintf(stderr, "meerkatctl: '%s' is no UTF-8\n", name);
	return false;
}

static bool set_secret(json_t *o, const char *name)
{
	char *s = ask_secret(name);
	bool ok = s != NULL && set_text(o, name, s);

	if (s == NULL)
		fprintf(stderr, "meerkatctl: '%s' was not given\n", name);
	else
		explicit_bzero(s, strlen(s));
	free(s);
	return ok;
}

static bool add_word(json_t *o, const char *name, const char *word)
{
	const char *old = json_string_value(json_object_get(o, name));
	size_t n = (old != NULL ? strlen(old) + 1 : 0) + strlen(word) + 1;
	char *both = malloc(n);
	bool ok;

	if (both == NULL)
		return false;
	snprintf(both, n, "%s%s%s", old != NULL ? old : "", old != NULL ? "\n" : "", word);
	ok = set_text(o, name, both);
	free(both);
	return ok;
}

/* Whether the command only shows something of one of our domains, and needs no other argument. */
static bool shows_a_domain(const json_t *command)
{
	const json_t *first = json_array_get(arguments(command), 0);
	const json_t *values = json_object_get(first, "values");
	const char *rest = field(command, "rest");
	json_t *a;
	size_t i;

	json_array_foreach((json_t *)arguments(command), i, a)
		if (is_optional(a) == (i == 0))
			return false;
	return strncmp(rest, "GET ", 4) == 0 && strchr(rest, ';') == NULL && (values == NULL
		? is_type(first, "domain")
		: strcmp(field(values, "command"), "domain list") == 0 &&
		  strcmp(field(values, "key"), "domain") == 0);
}

/* Fills in the domain of such a command, if it was left out and the server has only one. */
static void assume_domain(const json_t *command, json_t *args)
{
	const char *name = field(json_array_get(arguments(command), 0), "name");

	if (json_object_get(args, name) != NULL || !shows_a_domain(command))
		return;
	json_t *answer = ask("domain list", json_pack("{s:i}", "limit", 2));
	const json_t *rows = json_object_get(answer, "rows");

	if (json_array_size(rows) == 1)
		set_text(args, name, field(json_array_get(rows, 0), "domain"));
	json_decref(answer);
}

json_t *parse_args(const json_t *command, int argc, char **argv, const char **from_stdin)
{
	json_t *o = json_object(), *each;
	bool flags = true;
	size_t k;

	for (int i = 0; i < argc; i++) {
		const json_t *a;
		const char *value = argv[i], *name;
		if (flags && strcmp(value, "--") == 0) {
			flags = false;
			continue;
		}
		if (flags && strncmp(value, "--", 2) == 0) {
			size_t n = strcspn(value + 2, "=");
			a = argument(command, value + 2, n);
			if (a == NULL && strcmp(value, "--help") == 0) {
				print_command(command, true);
				exit(0);
			}
			if (a == NULL) {
				fprintf(stderr, "meerkatctl: '%s' is no argument of '%s'\n", value,
					field(command, "name"));
				goto fail;
			}
			name = field(a, "name");
			if (is_type(a, "flag") && value[2 + n] == '\0') {
				json_object_set_new(o, name, json_true());
				continue;
			}
			if (is_type(a, "flag") || (value[2 + n] == '\0' && i + 1 == argc)) {
				fprintf(stderr, "meerkatctl: --%s %s\n", name,
					is_type(a, "flag") ? "takes no value" : "needs a value");
				goto fail;
			}
			value = value[2 + n] == '=' ? value + 3 + n : argv[++i];
		} else {
			a = next_argument(command, o);
			if (a == NULL) {
				fprintf(stderr, "meerkatctl: too many arguments: %s\n", value);
				goto fail;
			}
			name = field(a, "name");
		}
		if (is_type(a, "secret") && strcmp(value, "-") == 0) {
			if (!set_secret(o, name))
				goto fail;
		} else if (is_type(a, "words") && strcmp(value, "-") == 0) {
			*from_stdin = name;
		} else if (!(is_type(a, "words") ? add_word(o, name, value)
		                                  : set_text(o, name, value))) {
			goto fail;
		}
	}
	assume_domain(command, o);
	json_array_foreach((json_t *)arguments(command), k, each)
		if (!is_optional(each) && !is_type(each, "secret") &&
		    json_object_get(o, field(each, "name")) == NULL &&
		    (*from_stdin == NULL || strcmp(*from_stdin, field(each, "name")) != 0)) {
			fprintf(stderr, "meerkatctl: '%s' needs the argument '%s': %s\n",
				field(command, "name"), field(each, "name"), field(each, "doc"));
			goto fail;
		}
	/* Asked for once the rest is there. */
	json_array_foreach((json_t *)arguments(command), k, each)
		if (is_type(each, "secret") && !is_optional(each) &&
		    json_object_get(o, field(each, "name")) == NULL &&
		    !set_secret(o, field(each, "name")))
			goto fail;
	return o;
fail:
	json_decref(o);
	return NULL;
}

/* ---- many words from standard input -------------------------------------------------------- */

#define PART_BYTES 16384               /* of words in one request               */

/* Adds up the numbers of two answers that each are one row. */
static void sum_up(json_t *sum, const json_t *answer)
{
	json_t *into = json_array_get(json_object_get(sum, "rows"), 0), *v;
	const char *key;

	json_object_foreach(json_array_get(json_object_get(answer, "rows"), 0), key, v) {
		json_t *old = json_object_get(into, key);
		if (json_is_integer(old) && json_is_integer(v))
			json_integer_set(old, json_integer_value(old) + json_integer_value(v));
	}
}

/* Lines of standard input, up to about PART_BYTES; false: that was all. */
static bool read_part(FILE *out)
{
	for (size_t bytes = 0; bytes < PART_BYTES; ) {
		char *line = next_line();
		if (line == NULL)
			return false;
		bytes += (size_t)fprintf(out, "%s\n", line);
		free(line);
	}
	return true;
}

static json_t *ask_in_parts(const char *command, json_t *args, const char *name)
{
	json_t *sum = NULL;
	bool more = true, ok = true;

	while (more && ok) {
		char *text = NULL;
		size_t n;
		FILE *f = open_memstream(&text, &n);
		if (f == NULL)
			exit(EXIT_FAILED);
		more = read_part(f);
		if (fclose(f) != 0 || !set_text(args, name, text))
			exit(EXIT_USAGE);
		free(text);
		json_t *answer = ask(command, json_incref(args));
		ok = json_is_true(json_object_get(answer, "ok"));
		if (sum == NULL || !ok) {
			json_decref(sum);
			sum = answer;
		} else {
			sum_up(sum, answer);
			json_decref(answer);
		}
	}
	return sum;
}

/* ---- what meerkatd answers ------------------------------------------------------------------ */

bool beside(const char *name, char *path, size_t size)
{
	char self[4000];
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);

	if (n <= 0)
		return false;
	self[n] = '\0';
	char *slash = strrchr(self, '/');
	if (slash != NULL)
		*slash = '\0';
	snprintf(path, size, "%s/%s", self, name);
	if (access(path, X_OK) != 0)
		snprintf(path, size, "%s/../sbin/%s", self, name);
	return true;
}

pid_t not_started(const char *name)
{
	if (errno == ENOENT)
		fprintf(stderr, "meerkatctl: %s is not beside this program\n", name);
	else
		fprintf(stderr, "meerkatctl: %s can't be started: %s\n", name, strerror(errno));
	return -1;
}

static pid_t start_meerkatd(const char *what, const char *argument, const char *config, int in, int out)
{
	char path[4160] = "";
	const char *const with[] = { path, "-c", config, what, argument, NULL };
	const char *const without[] = { path, what, argument, NULL };

	beside("meerkatd", path, sizeof path);
	fflush(stdout);
	pid_t pid = mk_spawn(config != NULL ? with : without, in, out, false);

	return pid > 0 ? pid : not_started("meerkatd");
}

int run_meerkatd(const char *what, const char *argument, const char *config)
{
	int status;
	pid_t pid = start_meerkatd(what, argument, config, STDIN_FILENO, STDOUT_FILENO);

	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		return EXIT_FAILED;
	return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILED;
}

/* Talks to a meerkatd that only describes itself: its commands, and settings of plugins. */
static int connect_description(const char *config)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) < 0) {
		perror("meerkatctl");
		return EXIT_FAILED;
	}
	if (start_meerkatd("--describe", NULL, config, fds[1], fds[1]) < 0)
		return EXIT_FAILED;
	close(fds[1]);
	to = fdopen(fds[0], "w");
	from = fdopen(dup(fds[0]), "r");
	return to != NULL && from != NULL ? 0 : EXIT_FAILED;
}

json_t *ask_installed_commands(void)
{
	char path[4160];

	if (remote_is_open() || !beside("meerkatd", path, sizeof path) || access(path, X_OK) != 0)
		return NULL;
	json_t *status = ask("status", json_object()), *answer = NULL;
	const char *running = field(json_array_get(json_object_get(status, "rows"), 0), "config");
	FILE *server_to = to, *server_from = from;

	/* A configuration chooses the code that meerkatd loads, so root does not let the server name one. A
	 * server that refuses `status` may not have started its plugins yet. */
	if (*running != '\0' &&
	    connect_description(named_config == NULL && is_same_user ? running : named_config) == 0) {
		/* Not by ask(): if a plugin's file crashes meerkatd, our exit status must stay the same. */
		static const char request[] = "{\"command\":\"commands\",\"args\":{}}\n";

		send(fileno(to), request, sizeof request - 1, MSG_NOSIGNAL);
		answer = json_loadf(from, JSON_DISABLE_EOF_CHECK, NULL);
		fclose(to);
		fclose(from);
	}
	to = server_to;
	from = server_from;
	json_decref(status);
	return answer;
}

char *read_meerkatd(const char *what, const char *argument, const char *config)
{
	int fds[2], status;
	char *line = NULL;
	size_t cap = 0;
	pid_t pid;

	if (pipe2(fds, O_CLOEXEC) < 0) {
		perror("meerkatctl");
		return NULL;
	}
	pid = start_meerkatd(what, argument, config, STDIN_FILENO, fds[1]);
	close(fds[1]);
	FILE *f = fdopen(fds[0], "r");
	ssize_t n = f != NULL ? getdelim(&line, &cap, '\0', f) : -1;
	if (f != NULL)
		fclose(f);
	if (pid < 0 || waitpid(pid, &status, 0) < 0 || status != 0 || n <= 1) {
		free(line);
		return NULL;
	}
	line[n - 1] = '\0';
	return line;
}

char *socket_of(const char *file) { return read_meerkatd("--control-socket", NULL, file); }

/* ---- main ------------------------------------------------------------------------------------- */

/* Whether name begins with the word: "account" of "account list". */
static bool is_of_group(const char *name, const char *word)
{
	size_t n = strlen(word);
	return strncmp(name, word, n) == 0 && name[n] == ' ';
}

static int help(const json_t *table, int argc, char **argv)
{
	int used;
	const json_t *c = find(table, argc, argv, &used);
	json_t *x;
	size_t i, found = 0;

	if (c != NULL) {
		print_command(c, true);
		return 0;
	}
	if (argc > 1)
		return no_command(table, argc, argv);
	if (argc == 0 && isatty(STDOUT_FILENO)) {
		print_everyday_commands();
		return 0;
	}
	if (argc == 1 && strcmp(argv[0], "--all") == 0)
		argc = 0;
	if (argc == 0) {
		usage(stdout);
		putchar('\n');
	}
	json_array_foreach((json_t *)table, i, x)
		if (argc == 0 || is_of_group(field(x, "name"), argv[0])) {
			print_command(x, false);
			found++;
		}
	return found != 0 ? 0 : no_command(table, argc, argv);
}

static bool is_csv_import(const json_t *command)
{
	return strcmp(field(command, "name"), "account import-csv") == 0;
}

/* The answer has a row for each line, also for those that gave no account. */
static int csv_status(const json_t *answer)
{
	json_t *rows = json_object_get(answer, "rows"), *row;
	size_t i, wrong = 0;

	json_array_foreach(rows, i, row)
		wrong += strcmp(field(row, "result"), "created") != 0 &&
			strcmp(field(row, "result"), "exists") != 0;
	if (wrong != 0)
		fprintf(stderr, "meerkatctl: %zu of %zu lines gave no account\n", wrong,
			json_array_size(rows));
	return wrong != 0 || json_array_size(rows) == 0 ? EXIT_FAILED : 0;
}

/* The file that a command reads or writes, if it has one. */
static bool open_file(const json_t *command, const json_t *args)
{
	json_t *a;
	size_t i;

	/* A name that is of no file here may be of one in the server's data folder. */
	if (is_csv_import(command) && !remote_is_open() &&
	    (strcmp(field(args, "file"), "-") == 0 || access(field(args, "file"), F_OK) == 0))
		return file_open(field(args, "file"), false);
	json_array_foreach((json_t *)arguments(command), i, a) {
		const char *path = json_string_value(json_object_get(args, field(a, "name")));
		bool is_new = is_type(a, "new-file");
		if (path == NULL || (!is_new && !is_type(a, "file")))
			continue;
		if (!remote_is_open())
			return file_open(path, is_new);
		fprintf(stderr, "meerkatctl: '%s' works on the server's own machine only\n",
			field(command, "name"));
		return false;
	}
	return true;
}

static int run(const json_t *table, int argc, char **argv, bool as_json)
{
	const char *from_stdin = NULL;
	int used, r;
	const json_t *c = find(table, argc, argv, &used);

	if (c == NULL)
		return argc > 1 && strcmp(argv[argc - 1], "--help") == 0
			? help(table, argc - 1, argv) : no_command(table, argc, argv);
	json_t *args = parse_args(c, argc - used, argv + used, &from_stdin);
	if (args == NULL)
		return EXIT_USAGE;
	if (!open_file(c, args)) {
		json_decref(args);
		return EXIT_FAILED;
	}
	if (strcmp(field(c, "name"), "top") == 0 && json_object_del(args, "once") != 0 && !as_json &&
	    isatty(STDIN_FILENO) && isatty(STDOUT_FILENO)) {
		r = top(args);
		json_decref(args);
		return r;
	}
	if (strcmp(field(c, "name"), "restore") == 0 && json_object_get(args, "rows-only") == NULL &&
	    json_object_get(args, "dry-run") == NULL && restore_has_files(field(args, "file"))) {
		r = restore_with_files(args, connected.sun_path, as_json);
		json_decref(args);
		return r;
	}
	if (strcmp(field(c, "name"), "cluster join") == 0 && !remote_is_open() &&
	    argument(c, "dry-run", strlen("dry-run")) != NULL && json_object_get(args, "dry-run") == NULL &&
	    json_object_get(args, "print") == NULL) {
		r = join_cluster(args, as_json);
		json_decref(args);
		return r;
	}
	if (used == 2 && sets_up_region(argv[0], argv[1]) && !remote_is_open() &&
	    json_object_get(args, "dry-run") == NULL &&
	    (r = prepare_region(field(c, "name"), args, as_json)) != 0) {
		json_decref(args);
		return r;
	}
	progress_ask(c, args);
	marks_ask(c, args);
	json_t *answer = from_stdin != NULL ? ask_in_parts(field(c, "name"), args, from_stdin)
		: ask(field(c, "name"), json_incref(args));
	json_decref(args);
	bool ok = json_is_true(json_object_get(answer, "ok"));
	if (strcmp(argv[0], "check") == 0) {
		r = show_findings(answer, as_json);
	} else if (json_object_get(answer, "incomplete") != NULL) {
		file_keep_incomplete();
		r = show(answer, as_json);
	} else {   /* Who could not give the file its name has said so. */
		r = file_done(ok) || !ok ? show(answer, as_json) : EXIT_FAILED;
	}
	if (r == 0 && is_csv_import(c))
		r = csv_status(answer);
	if (r == 0 && strcmp(field(c, "name"), "account verify") == 0)
		r = verify_status(answer);
	if (r == 0 && strcmp(field(c, "name"), "account import") == 0)
		r = import_status(answer);
	if (r == 0 && strcmp(field(c, "name"), "backup") == 0)
		question_backup_name(table, argv[argc - 1]);
	json_decref(answer);
	return r;
}

/* What the command line says before the command. */
struct line {
	const char *path, *config;     /* of the socket; of a configuration     */
	const char *host, *token, *ca; /* of a server elsewhere                 */
	bool as_json;
	bool wants_addresses;          /* complete --addresses                  */
	char **words;                  /* the command and what follows it       */
	int n;                         /* 0: wrong usage                        */
};

static bool is_option(const char *word, const char *letter, const char *name)
{
	return strcmp(word, letter) == 0 || strcmp(word, name) == 0;
}

/* Where the value of an option goes; NULL: it is none that has one. */
static const char **option_of(struct line *l, const char *word)
{
	return is_option(word, "-s", "--socket") ? &l->path : is_option(word, "-c", "--config") ? &l->config
		: strcmp(word, "--host") == 0 ? &l->host : strcmp(word, "--token") == 0 ? &l->token
		: strcmp(word, "--ca") == 0 ? &l->ca : NULL;
}

static void read_line(struct line *l, int argc, char **argv)
{
	bool options = l->n == 0;

	for (int i = 0; i < argc; i++) {
		const char **value = l->n == 0 ? option_of(l, argv[i]) : NULL;
		if (value != NULL) {
			if (++i == argc)
				return;
			*value = argv[i];
		} else if (options && strcmp(argv[i], "--json") == 0) {
			l->as_json = true;
		} else {
			options = options && strcmp(argv[i], "--") != 0 &&
				!(l->n == 0 && (strcmp(argv[i], "complete") == 0 ||
				                strcmp(argv[i], "mongooseim") == 0));
			l->words[l->n++] = argv[i];
		}
	}
}

/* Whether a meerkatd that does not run can answer, too. */
static bool needs_no_server(const struct line *l)
{
	return strcmp(l->words[0], "help") == 0 || strcmp(l->words[0], "complete") == 0 ||
	       strcmp(l->words[l->n - 1], "--help") == 0 ||
	       (l->n > 1 && strcmp(l->words[0], "plugin") == 0 &&
	        strcmp(l->words[1], "settings") == 0);
}

/* Whether meerkatd can do it for a stopped server. A socket alone names no configuration. */
static bool works_offline(const struct line *l)
{
	static const char *const commands[][2] = { { "cluster", "ca" }, { "cluster", "join" },
		{ "cluster", "recover" }, { "backups", "create" }, { "storage", "accept-host" } };

	for (size_t k = 0; l->n > 1 && k < sizeof commands / sizeof *commands; k++)
		if (strcmp(l->words[0], commands[k][0]) == 0 && strcmp(l->words[1], commands[k][1]) == 0)
			return l->host == NULL && (l->config != NULL || l->path == default_path);
	return false;
}

/* Runs a command of the plugin region, which the table lacks. The plugin goes on only if it has got a
 * listener. */
static int run_with_region(const struct line *l)
{
	bool is_trial = false;
	json_t *table;
	int r = ask_region_plugin("plugin start", l->as_json);

	if (r != 0)
		return r;
	table = ask("commands", json_object());
	for (int k = 2; k < l->n; k++)
		is_trial |= strcmp(l->words[k], "--dry-run") == 0 || strcmp(l->words[k], "--help") == 0;
	r = strcmp(l->words[l->n - 1], "--help") == 0 ? help(json_object_get(table, "rows"), 2, l->words)
		: run(json_object_get(table, "rows"), l->n, l->words, l->as_json);
	json_decref(table);
	if (r != 0 || is_trial)
		ask_region_plugin("plugin stop", false);
	return r;
}

static bool lacks_region(const struct line *l, const json_t *table)
{
	int used;

	return l->host == NULL && l->n > 1 && sets_up_region(l->words[0], l->words[1]) &&
		find(table, 2, l->words, &used) == NULL;
}

static bool is_local_restore(const struct line *l)
{
	json_t *args = l->host == NULL ? restore_args(l->n, l->words) : NULL;
	bool is_restore = args != NULL;

	json_decref(args);
	return is_restore;
}

static int restore_offline(const struct line *l)
{
	json_t *args = restore_args(l->n, l->words);
	const char *socket = l->config == NULL && l->path != default_path ? l->path : NULL;
	int r = restore_without_server(args, l->config, socket, l->as_json);

	json_decref(args);
	return r;
}

static int talk(const struct line *l)
{
	bool restores = is_local_restore(l);
	int r = l->host == NULL ? connect_server(l->path, restores || needs_no_server(l) || works_offline(l))
		: remote_open(l->host, l->token, l->ca) ? 0 : EXIT_USAGE;

	if ((r != 0 && l->host == NULL && needs_no_server(l)) || (r == EXIT_NO_SERVER && works_offline(l)))
		r = connect_description(l->config);
	if (r == EXIT_NO_SERVER && strcmp(l->words[0], "check") == 0)
		return check_without_server(l->config, l->config != NULL || l->path == default_path,
			l->as_json);
	if (r == EXIT_NO_SERVER && restores)
		return restore_offline(l);
	if (r != 0 && (restores || works_offline(l)))
		r = connect_server(l->path, false);    /* tells why                     */
	if (r != 0)
		return r;
	json_t *table = ask("commands", json_object()), *command;
	size_t i;
	if (!json_is_true(json_object_get(table, "ok"))) {
		r = show(table, l->as_json);
		json_decref(table);
		return r;
	}
	json_t *rows = json_object_get(table, "rows");
	json_array_append_new(rows, setup_command());
	json_array_append_new(rows, webchat_command());
	json_array_foreach(rows, i, command)
		if (strcmp(field(command, "name"), "top") == 0)
			json_array_append_new(json_object_get(command, "args"), top_once());
	named_config = l->config;
	if (strcmp(l->words[0], "complete") == 0)
		complete(rows, l->n - 1, l->words + 1, l->wants_addresses);
	else if (strcmp(l->words[0], "help") == 0)
		r = help(rows, l->n - 1, l->words + 1);
	else if (lacks_region(l, rows))
		r = run_with_region(l);
	else
		r = run(rows, l->n, l->words, l->as_json);
	json_decref(table);
	if (l->host != NULL) {
		remote_close();
		return r;
	}
	fclose(to);
	fclose(from);
	return r;
}

/* Reads the words that somebody typed so far as a command line of its own. */
static void read_typed(struct line *l)
{
	struct line typed = { .path = l->path, .config = l->config, .host = l->host, .token = l->token,
		.ca = l->ca, .words = l->words + 1 };

	l->wants_addresses = l->n > 2 && strcmp(l->words[1], "--addresses") == 0;
	read_line(&typed, l->n - 1 - l->wants_addresses, l->words + 1 + l->wants_addresses);
	l->path = typed.path;
	l->config = typed.config;
	l->host = typed.host;
	l->token = typed.token;
	l->ca = typed.ca;
	l->n = typed.n != 0 ? typed.n + 1 : 0;
}

/* A script that calls this program as it was called, and asks the same server. */
static int print_completion(const struct line *l, const char *called)
{
	char self[4096], command[12400];
	ssize_t n = strchr(called, '/') != NULL ? readlink("/proc/self/exe", self, sizeof self - 1) : 0;
	int used = 0;

	if (n > 0) {
		self[n] = '\0';
		used = snprintf(command, sizeof command, "\"%s\"", self);
	} else {
		used = snprintf(command, sizeof command, "meerkatctl");
	}
	if (l->config != NULL && used < (int)sizeof self + 3)
		snprintf(command + used, sizeof command - (size_t)used, " -c \"%s\"", l->config);
	else if (l->path != default_path && used < (int)sizeof self + 3)
		snprintf(command + used, sizeof command - (size_t)used, " -s \"%s\"", l->path);
	if (completion(l->n > 1 ? l->words[1] : "", command))
		return 0;
	fprintf(stderr, "meerkatctl: completion for bash, zsh or fish\n");
	return EXIT_USAGE;
}

int main(int argc, char **argv)
{
	const char *path = getenv("MEERKAT_SOCKET");
	struct line l = { .path = path != NULL && *path != '\0' ? path : default_path };
	char *named = NULL;
	int r = EXIT_USAGE;

	l.words = calloc((size_t)argc + 1, sizeof *l.words);
	if (l.words == NULL)
		return EXIT_FAILED;
	if (argc > 0 && strcmp(basename(argv[0]), "mongooseimctl") == 0)
		l.words[l.n++] = "mongooseim";
	read_line(&l, argc - 1, argv + 1);
	if (l.n > 0 && strcmp(l.words[0], "complete") == 0) {
		alarm(COMPLETE_S);
		read_typed(&l);
		if (l.n == 0)
			goto end;
	}
	if (l.n == 0) {
		usage(stderr);
		goto end;
	}
	r = 0;
	if (is_option(l.words[0], "-h", "--help")) {
		usage(stdout);
		goto end;
	}
	if (strcmp(l.words[0], "--version") == 0) {
		printf("meerkatctl %s\n", mk_version);
		goto end;
	}
	if (strcmp(l.words[0], "completion") == 0) {
		r = print_completion(&l, argv[0]);
		goto end;
	}
	if (strcmp(l.words[0], "setup") == 0) {
		if (l.path == default_path && l.config == NULL)
			l.config = named = setup_running_config(default_path);
		r = setup(l.path != default_path ? l.path : NULL, l.config, l.n - 1, l.words + 1);
		goto end;
	}
	r = EXIT_USAGE;
	if (l.n > 1 && strcmp(l.words[0], "webchat") == 0 && strcmp(l.words[1], "install") == 0) {
		if (l.host != NULL)
			fputs("meerkatctl: 'webchat install' does not work with --host\n", stderr);
		else
			r = webchat_run(l.n - 2, l.words + 2);
		goto end;
	}
	if (strcmp(l.words[0], "check-config") == 0)
		return run_meerkatd("--check", NULL, l.n > 1 ? l.words[1] : l.config);
	if (l.config != NULL && access(l.config, F_OK) < 0 && is_local_restore(&l)) {
		r = restore_offline(&l);
		goto end;
	}
	if (l.config != NULL && (l.path = named = socket_of(l.config)) == NULL) {
		if (is_local_restore(&l))
			r = restore_offline(&l);
		goto end;
	}
	if (strcmp(l.words[0], "mongooseim") == 0) {
		if (l.host != NULL)
			fputs("meerkatctl: 'mongooseim' does not work with --host\n", stderr);
		else
			r = mongooseim(l.path, l.n - 1, l.words + 1);
		goto end;
	}
	if (strcmp(l.words[0], "import") == 0) {
		int status;
		pid_t pid = import_begin(l.words, &l.n);
		if (pid < 0)
			goto end;
		r = talk(&l);
		close(STDIN_FILENO);
		if (waitpid(pid, &status, 0) < 0 || (status != 0 && r == 0))
			r = EXIT_FAILED;
		goto end;
	}
	r = talk(&l);
end:
	free(named);
	free(l.words);
	return r;
}
