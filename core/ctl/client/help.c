/*
 * ctl/client/help.c - for newcomers: the everyday commands, and the command that a wrong one may have meant
 */
#include "ctl/client/tool.h"

#include <string.h>
#include <unistd.h>

#include "base/distance.h"

/* With the next prompt, it fits 24 lines of 80 columns. */
void print_everyday_commands(void)
{
	fputs("usage: meerkatctl [--json] COMMAND [ARGUMENT]...\n"
	      "\n"
	      "Server    setup DOMAIN            make a new server ready for a domain\n"
	      "          status                  show whether it runs, and since when\n"
	      "          check                   find faults in DNS, certificates and settings\n"
	      "          log show                show the latest lines of the log\n"
	      "          reload                  apply a changed configuration\n"
	      "People    account list            list the accounts\n"
	      "          invite create DOMAIN    make a link with which somebody can join\n"
	      "          account register JID    create an account, such as dan@example.org\n"
	      "          account password JID    set a new password\n"
	      "          account suspend JID     refuse its logins, but keep its data\n"
	      "          account unregister JID  delete an account and its data\n"
	      "          session list            show who is online\n"
	      "Rooms     muc list                list the rooms\n"
	      "          muc create ROOM OWNER   create a room\n"
	      "Backups   backup --all FILE       save data, uploads and settings\n"
	      "          restore FILE            fill an empty server from a backup\n"
	      "\n"
	      "More      help account list       explain one command\n"
	      "          help account            list the commands that begin with a word\n"
	      "          help --all              list all commands and options\n",
		stdout);
}

/* ---- suggestions ----------------------------------------------------------------------- */

static const char *const synonyms[] = {
	"account user",
	"muc room conference channel",
	"session client connection",
	"domain host vhost",
	"plugin module",
	"roster contact",
	"mam archive",
	"s2s federation",
	"certificate cert",
	"list ls",
	"info show get check",
	"create add new register",
	"remove delete del rm destroy unregister revoke",
	"password passwd",
	"enable start resume unban",
	"disable suspend ban",
	"kick kill disconnect",
	"--version version -v",
};

/* Costs: a synonym is nearer than a typing error, and any match of two words is nearer than one of one. */
enum { SYNONYM = 1, EDIT = 2, ONE_WORD = 20, UNLIKE = 100 };

/* Against the first of the words. Two edits in a short word make another word: "rename", "remove". */
static unsigned spelling_cost(const char *typed, const char *words)
{
	size_t n = strlen(typed);
	unsigned edits = n <= MK_DISTANCE_WORD_MAX ? mk_distance(words, strcspn(words, " "), typed, n)
						   : UNLIKE;

	return edits <= (n < 8 ? 1 : 2) ? edits * EDIT : UNLIKE;
}

static const char *next_word(const char *words)
{
	words += strcspn(words, " ");
	return words + (*words == ' ');
}

/* How unlike `typed` is to the first word of `name`. */
static unsigned word_cost(const char *typed, const char *name)
{
	unsigned cost = spelling_cost(typed, name);

	for (size_t k = 0; cost != 0 && k < sizeof synonyms / sizeof *synonyms; k++) {
		unsigned nearest = UNLIKE;
		bool has_name = false;

		for (const char *w = synonyms[k]; *w != '\0'; w = next_word(w)) {
			size_t n = strcspn(w, " ");

			nearest = mk_least(nearest, spelling_cost(typed, w));
			has_name |= n == strcspn(name, " ") && strncmp(w, name, n) == 0;
		}
		if (has_name)
			cost = mk_least(cost, nearest + SYNONYM);
		else if (nearest == 0) /* "list" is no mistyped "last" */
			return UNLIKE;
	}
	return cost;
}

/* The two words may be in either order, as in "list users". */
static unsigned command_cost(const char *name, int argc, char **argv)
{
	const char *verb = next_word(name);
	unsigned first = word_cost(argv[0], name);

	if (argc < 2 || *verb == '\0')
		return first + ONE_WORD;
	return mk_least(first + ONE_WORD,
		mk_least(first + word_cost(argv[1], verb),
			word_cost(argv[1], name) + word_cost(argv[0], verb) + EDIT));
}

static bool has_plugin(const json_t *table, const char *plugin)
{
	json_t *c;
	size_t i;

	json_array_foreach((json_t *)table, i, c) if (strcmp(field(c, "plugin"), plugin) == 0) return true;
	return false;
}

/* The server's commands, then this program's own, then those of plugins that are off, which get "off". */
static json_t *candidates(const json_t *table, const char *typed)
{
	static const char *const own[] = { "help", "check-config", "completion", "import", "--version" };
	json_t *all = json_copy((json_t *)table), *installed = ask_installed_commands(), *c;
	size_t i;

	for (i = 0; i < sizeof own / sizeof *own; i++)
		if (strcmp(own[i], typed) != 0)
			json_array_append_new(all, json_pack("{s:s}", "name", own[i]));
	json_array_foreach(json_object_get(installed, "rows"), i,
		c) if (!has_plugin(table, field(c, "plugin")))
	{
		json_object_set_new(c, "off", json_true());
		json_array_append(all, c);
	}
	json_decref(installed);
	return all;
}

/* Lists the commands that begin with the same word as `first`, and are on or off like it. */
static void print_group(const json_t *all, const json_t *first)
{
	const char *name = field(first, "name");
	json_t *c;
	size_t i;

	json_array_foreach((json_t *)all, i,
		c) if (strncmp(field(c, "name"), name, (size_t)(next_word(name) - name)) == 0 &&
		json_object_get(c, "off") == json_object_get(first, "off"))
		fprintf(stderr, "%s%s", c == first ? "; there is " : ", ", field(c, "name"));
}

void question_backup_name(const json_t *table, const char *file)
{
	char *words[] = { (char *)"backups", (char *)file };
	int used;

	if (isatty(STDERR_FILENO) && find(table, 2, words, &used) != NULL)
		fprintf(stderr, "meerkatctl: this has written the file '%s'; did you mean 'backups %s'?\n",
			file, file);
}

int no_command(const json_t *table, int argc, char **argv)
{
	json_t *all = candidates(table, argv[0]), *best = NULL, *c;
	unsigned least = UNLIKE;
	size_t i;

	json_array_foreach(all, i, c)
	{
		unsigned cost = command_cost(field(c, "name"), argc, argv);

		if (cost < least) {
			least = cost;
			best = c;
		}
	}
	bool is_off = json_object_get(best, "off") != NULL;

	fprintf(stderr, "meerkatctl: there is no command '%s%s%s'", argv[0], argc > 1 ? " " : "",
		argc > 1 ? argv[1] : "");
	if (best == NULL)
		fputs("; 'meerkatctl help' lists them", stderr);
	else if (least >= ONE_WORD && *next_word(field(best, "name")) != '\0')
		print_group(all, best);
	else if (!is_off || least != 0)
		fprintf(stderr, "; did you mean '%s'?", field(best, "name"));
	fputc('\n', stderr);
	if (is_off)
		fprintf(stderr,
			"The plugin '%s' is installed, but off. To enable it, add '%s: {}' to the\n"
			"'plugins' of a host type in the configuration, and run 'meerkatctl reload'.\n",
			field(best, "plugin"), field(best, "plugin"));
	json_decref(all);
	return EXIT_USAGE;
}
