/*
 * ctl/client/complete.c - what a shell offers when somebody presses the tab key
 *
 * The shells' scripts only pass the words on: `meerkatctl complete WORD...` prints what the
 * last one may become. So completion knows the commands of the server that it asks, and the
 * values of the moment: domains, plugins, backends, accounts, rooms.
 */
#include "ctl/client/tool.h"

#include <stdio.h>
#include <string.h>

/* ---- candidates ---------------------------------------------------------------------- */

struct offer {
	const char *typed;             /* the word so far                       */
	const char *begun;             /* the same, or its value behind "--NAME=" */
	bool with_addresses;
	json_t *given;                 /* object: its keys are the completions  */
	bool is_partial;               /* there are more than these             */
};

/* Offers n bytes of word as a completion, after the first `before` bytes of the typed word. */
static void offer(struct offer *o, size_t before, const char *word, size_t n)
{
	const char *rest = o->begun + before;
	char text[1024];

	if (strlen(rest) > n || strncmp(rest, word, strlen(rest)) != 0)
		return;
	snprintf(text, sizeof text, "%.*s%.*s", (int)(rest - o->typed), o->typed, (int)n, word);
	json_object_set_new(o->given, text, json_true());
}

static void offer_rows(struct offer *o, size_t before, const char *command, const char *key)
{
	json_t *answer = ask(command, json_object()), *row;
	size_t i;

	json_array_foreach(json_object_get(answer, "rows"), i, row)
		offer(o, before, field(row, key), strlen(field(row, key)));
	json_decref(answer);
}

#define DOMAINS_MAX 20                 /* whose addresses are searched          */
#define PAGE 1000                      /* addresses of each of them             */

/* A cursor just before the names that begin like the typed word, so that a large domain takes one page. */
static json_t *cursor_before(const char *begun, const char *domain)
{
	int n = (int)strspn(begun, "abcdefghijklmnopqrstuvwxyz0123456789._-");

	if (n == 0)
		return NULL;
	/* No name has the '/' that is before '0'. */
	return json_sprintf("%.*s%c~@%s", n - 1, begun, begun[n - 1] == '0' ? '.' : begun[n - 1] - 1, domain);
}

static void offer_page(struct offer *o, const char *command, const char *key, const char *domain)
{
	json_t *answer = ask(command, json_pack("{s:s, s:i, s:o*}", "domain", domain, "limit", PAGE, "after",
		cursor_before(o->begun, domain))), *rows = json_object_get(answer, "rows"), *row;
	size_t i;

	o->is_partial |= json_is_true(json_object_get(answer, "more")) &&
		strncmp(field(answer, "next"), o->begun, strlen(o->begun)) <= 0;
	/* Users choose these names, and bash would put them on root's command line without quotes. */
	json_array_foreach(rows, i, row)
		if (strpbrk(field(row, key), " !\"#$&'()*;<>?[\\]^`{|}~") == NULL)
			offer(o, 0, field(row, key), strlen(field(row, key)));
	json_decref(answer);
}

/* Rooms or accounts, by the argument's name. */
static void offer_addresses(struct offer *o, const json_t *command, const char *name)
{
	const char *verb = strrchr(field(command, "name"), ' ');
	bool is_room = strcmp(name, "room") == 0 || strcmp(name, "alternative") == 0 ||
		strcmp(name, "after") == 0;
	const char *rooms = strcmp(field(command, "plugin"), "muc-light") == 0
		? "muc-light list" : "muc list";

	/* These want an address that does not exist yet. */
	if (verb != NULL && (strcmp(verb, " register") == 0 ||
	    (is_room && strcmp(verb, " create") == 0 && strncmp(field(command, "name"), "muc", 3) == 0)))
		return;
	json_t *domains = ask("domain list", json_pack("{s:i}", "limit", DOMAINS_MAX)), *row;
	size_t i;

	if (!json_is_true(json_object_get(domains, "more")))
		json_array_foreach(json_object_get(domains, "rows"), i, row) {
			if (!is_room)
				offer_page(o, "account list", "jid", field(row, "domain"));
			if (is_room || strcmp(name, "address") == 0)
				offer_page(o, rooms, "room", field(row, "domain"));
		}
	json_decref(domains);
}

static void offer_values(struct offer *o, const json_t *command, const json_t *argument)
{
	const json_t *values = json_object_get(argument, "values"), *v;
	const char *at = strchr(o->begun, '@');
	size_t i;

	json_array_foreach((json_t *)json_object_get(values, "words"), i, v)
		offer(o, 0, json_string_value(v), json_string_length(v));
	if (json_object_get(values, "command") != NULL)
		offer_rows(o, 0, field(values, "command"), field(values, "key"));
	if (is_type(argument, "jid") && o->with_addresses)
		offer_addresses(o, command, field(argument, "name"));
	if (is_type(argument, "domain"))
		offer_rows(o, 0, "domain list", "domain");
	else if (is_type(argument, "jid") && at != NULL && json_object_size(o->given) == 0)
		offer_rows(o, (size_t)(at + 1 - o->begun), "domain list", "domain");
}

/* behind: the words between the command and the one that was begun. */
static void offer_arguments(struct offer *o, const json_t *command, int argc, char **behind)
{
	json_t *have = json_object(), *a;
	const json_t *wanted = NULL;   /* whose value comes next                */
	size_t i;

	for (int k = 0; k < argc; k++) {
		if (wanted == NULL && strncmp(behind[k], "--", 2) == 0) {
			size_t n = strcspn(behind[k] + 2, "=");
			a = (json_t *)argument(command, behind[k] + 2, n);
			if (a != NULL)
				json_object_set_new(have, field(a, "name"), json_true());
			if (a != NULL && !is_type(a, "flag") && behind[k][2 + n] == '\0')
				wanted = a;
			continue;
		}
		if (wanted == NULL && (a = (json_t *)next_argument(command, have)) != NULL)
			json_object_set_new(have, field(a, "name"), json_true());
		wanted = NULL;
	}
	const char *equals = strchr(o->begun, '=');

	if (wanted == NULL && equals != NULL && strncmp(o->begun, "--", 2) == 0 &&
	    (wanted = argument(command, o->begun + 2, (size_t)(equals - o->begun - 2))) != NULL)
		o->begun = equals + 1;
	if (wanted != NULL || strncmp(o->begun, "--", 2) != 0) {
		if (wanted == NULL)
			wanted = next_argument(command, have);
		if (wanted != NULL)
			offer_values(o, command, wanted);
	} else {
		json_array_foreach((json_t *)arguments(command), i, a)
			if (json_object_get(have, field(a, "name")) == NULL)
				offer(o, 2, field(a, "name"), strlen(field(a, "name")));
	}
	json_decref(have);
}

/* The next word of a name that begins with the n words. */
static void offer_word(struct offer *o, const char *name, int n, char **words)
{
	for (int k = 0; k < n; k++) {
		size_t len = strlen(words[k]);
		if (strncmp(name, words[k], len) != 0 || name[len] != ' ')
			return;
		name += len + 1;
	}
	offer(o, 0, name, strcspn(name, " "));
}

void complete(const json_t *table, int argc, char **argv, bool with_addresses)
{
	static const char *const own[] = { "help", "check-config", "completion bash",
		"completion zsh", "completion fish" };
	const char *typed = argc > 0 ? argv[argc - 1] : "";
	struct offer o = { typed, typed, with_addresses, json_object(), false };
	int before = argc > 0 ? argc - 1 : 0, used;
	const json_t *c = find(table, before, argv, &used);
	const char *text;
	json_t *each;
	size_t i;

	if (before > 0 && strcmp(argv[0], "help") == 0) {
		before--;
		argv++;
		c = NULL;
	} else {
		for (i = 0; i < sizeof own / sizeof *own; i++)
			offer_word(&o, own[i], before, argv);
	}
	json_array_foreach((json_t *)table, i, each)
		offer_word(&o, field(each, "name"), before, argv);
	if (c != NULL)
		offer_arguments(&o, c, before - used, argv + used);
	/* From only some of the matches, a shell would insert a common beginning that the others lack. */
	if (o.is_partial)
		json_object_clear(o.given);
	json_object_foreach(o.given, text, each) {
		put_escaped(stdout, text, ESCAPE_CELL);
		putchar('\n');
	}
	json_decref(o.given);
}

/* ---- the shells' scripts --------------------------------------------------------------- */

/* Bash breaks words at '@', '=' and ':', depending on its settings, and replaces only the last part: $2. */
static const char bash[] =
	"_meerkatctl() {\n"
	"\tlocal words last IFS=$' \\t\\n'\n"
	"\tif [ -n \"${COMP_LINE-}\" ]; then\n"
	"\t\tread -ra words <<<\"${COMP_LINE:0:COMP_POINT}x\"\n"
	"\t\tlast=${words[${#words[@]} - 1]}\n"
	"\t\twords[${#words[@]} - 1]=${last%x}\n"
	"\telse\n"
	"\t\twords=(\"${COMP_WORDS[@]:0:COMP_CWORD + 1}\")\n"
	"\tfi\n"
	"\tlast=${words[${#words[@]} - 1]}\n"
	"\tIFS=$'\\n'\n"
	"\tCOMPREPLY=($(@SELF@ complete --addresses \"${words[@]:1}\" 2>/dev/null))\n"
	"\tCOMPREPLY=(\"${COMPREPLY[@]#\"${last%\"${2-$last}\"}\"}\")\n"
	"}\n"
	"complete -o default -F _meerkatctl meerkatctl\n";

static const char zsh[] =
	"#compdef meerkatctl\n"
	"# Commands such as account list, their arguments, and values.\n"
	"_meerkatctl() {\n"
	"\tlocal found\n"
	"\tfound=\"$(@SELF@ complete --addresses \"${(@)words[2,CURRENT]}\" 2>/dev/null)\"\n"
	"\t[ -n \"$found\" ] && compadd -- \"${(@f)found}\"\n"
	"}\n"
	"if [ \"${funcstack[1]}\" = _meerkatctl ]; then\n"
	"\t_meerkatctl\n"
	"else\n"
	"\tcompdef _meerkatctl meerkatctl\n"
	"fi\n";

static const char fish[] =
	"complete -c meerkatctl -f -a '(@SELF@ complete --addresses (commandline -opc)[2..-1] "
	"(commandline -ct) 2>/dev/null)' # commands such as account list, arguments, values\n";

bool completion(const char *shell, const char *self)
{
	const char *script = strcmp(shell, "bash") == 0 ? bash : strcmp(shell, "zsh") == 0 ? zsh
		: strcmp(shell, "fish") == 0 ? fish : NULL;
	const char *at = script != NULL ? strstr(script, "@SELF@") : NULL;

	if (at == NULL)
		return false;
	printf("%.*s%s%s", (int)(at - script), script, self, at + strlen("@SELF@"));
	return true;
}
