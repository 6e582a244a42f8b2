/*
 * ctl/client/mongooseim.c - `meerkatctl mongooseim`, or this program under the name mongooseimctl
 *
 * The server's plugin graphql reads the words (command `graphql run`). As with MongooseIM's script, results
 * and usage messages go to standard output.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include "ctl/client/tool.h"

enum { PAUSE_MS = 100, WAIT_MS = 60000 };

static void pause_briefly(void) { nanosleep(&(struct timespec){ .tv_nsec = PAUSE_MS * 1000000L }, NULL); }

/* In the layout of MongooseIM's output, which scripts also read with grep: "key" : value. */
static void print_value(const json_t *value, int depth)
{
	const char *key, *separator = "\n";
	json_t *member;
	size_t k;

	if (json_object_size(value) == 0 && json_array_size(value) == 0) {
		put_json(value, JSON_ENCODE_ANY);
		return;
	}
	putchar(json_is_object(value) ? '{' : '[');
	json_object_foreach((json_t *)value, key, member) {
		/* Keys are names of GraphQL. */
		printf("%s%*s\"%s\" : ", separator, 2 * depth + 2, "", key);
		print_value(member, depth + 1);
		separator = ",\n";
	}
	json_array_foreach(value, k, member) {
		printf("%s%*s", k == 0 ? "\n" : ",\n", 2 * depth + 2, "");
		print_value(member, depth + 1);
	}
	printf("\n%*s%c", 2 * depth, "", json_is_object(value) ? '}' : ']');
}

static int print_answer(const json_t *answer)
{
	const json_t *row = json_array_get(json_object_get(answer, "rows"), 0);
	json_t *result = NULL;

	if (strcmp(field(answer, "code"), "not-found") == 0) {
		fputs("meerkatctl: MongooseIM's commands need the plugin graphql\n", stderr);
		return EXIT_FAILED;
	}
	if (row == NULL)
		return show(answer, false);
	if (json_is_true(json_object_get(row, "is_json")))
		result = json_loads(field(row, "output"), JSON_ALLOW_NUL, NULL);
	if (result != NULL) {
		print_value(result, 0);
		putchar('\n');
	} else {
		put_escaped(stdout, field(row, "output"), ESCAPE_TEXT);
	}
	json_decref(result);
	return fflush(stdout) == 0 ? (int)json_integer_value(json_object_get(row, "status")) : EXIT_FAILED;
}

static int run_on_server(int argc, char **argv)
{
	json_t *words = json_array(), *args, *answer;
	char *text;
	int r;

	for (int k = 0; k < argc; k++)
		if (json_array_append_new(words, json_string(argv[k])) != 0) {
			fprintf(stderr, "meerkatctl: argument %d is no UTF-8\n", k + 1);
			json_decref(words);
			return EXIT_FAILED;
		}
	text = json_dumps(words, JSON_COMPACT);
	args = json_pack("{s:s}", "words", text);
	free(text);
	json_decref(words);
	/* The server runs only a few of these at a time, and has not started one that it refuses. */
	answer = ask("graphql run", json_incref(args));
	for (int ms = 0; strcmp(field(answer, "code"), "try-again") == 0 && ms < WAIT_MS; ms += PAUSE_MS) {
		json_decref(answer);
		pause_briefly();
		answer = ask("graphql run", json_incref(args));
	}
	r = print_answer(answer);
	json_decref(answer);
	json_decref(args);
	return r;
}

/* A server that waits for its database has a control socket, too. */
static bool serves(void)
{
	json_t *answer = ask("status", json_object());
	const json_t *row = json_array_get(json_object_get(answer, "rows"), 0);
	bool is_serving = row != NULL && json_object_get(row, "not_serving") == NULL;

	json_decref(answer);
	return is_serving;
}

/* Until connect_server returns `wanted`. */
static int wait_for(const char *path, int wanted)
{
	for (int ms = 0; ms < WAIT_MS; ms += PAUSE_MS) {
		int r = connect_server(path, true);

		if (r == wanted && (r != 0 || serves()))
			return 0;
		if (r == EXIT_FAILED)
			return connect_server(path, false);    /* prints the reason */
		pause_briefly();
	}
	fprintf(stderr, "meerkatctl: the server has not %s after %d seconds\n",
		wanted == 0 ? "started" : "stopped", WAIT_MS / 1000);
	return EXIT_FAILED;
}

int mongooseim(const char *path, int argc, char **argv)
{
	const char *only = argc == 1 ? argv[0] : "";
	json_t *answer;
	int r;

	if (strcmp(only, "started") == 0 || strcmp(only, "stopped") == 0)
		return wait_for(path, strcmp(only, "started") == 0 ? 0 : EXIT_NO_SERVER);
	r = connect_server(path, false);
	if (r != 0)
		return r;
	if (strcmp(only, "status") != 0 && strcmp(only, "stop") != 0 && strcmp(only, "restart") != 0)
		return run_on_server(argc, argv);
	answer = ask(only, json_object());
	r = show(answer, false);
	json_decref(answer);
	return r;
}
