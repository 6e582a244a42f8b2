/*
 * ctl/client/setup_access.c - meerkatctl setup: the parts of a kind that widen access
 *
 * A new server gets all of them. On one with accounts, people rely on what is closed, so each needs --open.
 */
#include "ctl/client/setup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct {
	const char *name, *effect;
} parts[SETUP_FILES] = {
	[SETUP_FEDERATION] = { "federation", "other servers, and the push services of phone apps" },
	[SETUP_CONTACTS] = { "contacts", "all accounts become each other's contacts" },
	[SETUP_SEARCH] = { "search", "users find each other by name" },
	[SETUP_SELF_SERVICE] = { "self-service", "users change their passwords, and delete their own data" },
	[SETUP_UPLOADS] = { "uploads", "users upload files; that also needs 'web'" },
	[SETUP_ROOMS] = { "rooms", "MUC Light groups, which your backend creates" },
	[SETUP_WEB] = { "web", "the console, invitation pages and logins by HTTPS, from any address" },
};

const char *access_name(enum setup_file part)
{
	return parts[part].name;
}

static bool is_word(const char *p, size_t n, const char *word)
{
	return strlen(word) == n && strncmp(p, word, n) == 0;
}

int access_parse(struct setup *s)
{
	for (const char *p = setup_arg(s, "open"); p != NULL && *p != '\0'; p += strspn(p, ", ")) {
		size_t n = strcspn(p, ", ");
		unsigned named = 0;

		for (enum setup_file part = SETUP_FIRST_PART; part < SETUP_FILES; part++)
			if (is_word(p, n, "all") || is_word(p, n, parts[part].name))
				named |= 1U << part;
		if (named == 0) {
			fputs("meerkatctl: --open takes these names, with commas between them: all", stderr);
			for (enum setup_file part = SETUP_FIRST_PART; part < SETUP_FILES; part++)
				fprintf(stderr, ", %s", parts[part].name);
			fputc('\n', stderr);
			return EXIT_USAGE;
		}
		s->opened |= named;
		p += n;
	}
	return 0;
}

/* Not every source can count its users. */
static bool has_outside_source(const struct setup *s)
{
	const char *source;

	for (size_t i = 0; (source = outline_at(s, "source", i)) != NULL; i++)
		if (strcmp(source, "internal") != 0)
			return true;
	return false;
}

bool access_has_accounts(const struct setup *s, const char *domain)
{
	char path[PATH_MAX];

	if (has_outside_source(s) || setup_has_arg(s, "existing"))
		return true;
	/* The first start creates this file, even if it fails. access_open_rest corrects a wrong guess. */
	snprintf(path, sizeof path, "%s/secret.key", outline_at(s, "data", 0));
	if (!s->is_running)
		return access(path, F_OK) == 0 || errno != ENOENT;
	json_t *answer = ask("account count", json_pack("{s:s*}", "domain", domain));
	const json_t *count = json_object_get(json_array_get(json_object_get(answer, "rows"), 0), "count");
	bool is_empty = json_is_true(json_object_get(answer, "ok")) && json_integer_value(count) == 0;

	json_decref(answer);
	return !is_empty;
}

/* One more port lets in nobody new if clients and browsers can connect from anywhere already. */
static bool is_reachable(const struct setup *s)
{
	return outline_has(s, "unrestricted", "c2s") && outline_has(s, "unrestricted", "http");
}

unsigned access_allowed(const struct setup *s)
{
	/* Of any domain, because plugins serve a whole host type, and federation the whole server. */
	if (!access_has_accounts(s, NULL))
		return ~0U;
	return 1U << SETUP_KIND | s->opened | (is_reachable(s) ? 1U << SETUP_WEB : 0);
}

bool access_open_rest(struct setup *s)
{
	char path[PATH_MAX], *text = setup_read(setup_path(s, SETUP_KIND, path));
	bool is_uncounted = text != NULL && strstr(text, ACCESS_UNCOUNTED) != NULL;

	free(text);
	if (!is_uncounted || access_has_accounts(s, NULL))
		return false;
	/* setup_group makes the contacts of an empty domain anyway, unless it has other groups. */
	for (enum setup_file part = SETUP_FIRST_PART; part < SETUP_FILES; part++)
		s->opened |= part != SETUP_CONTACTS ? 1U << part : 0;
	json_object_set_new(s->args, "open", json_string("all"));
	return true;
}

void access_summary(const struct setup *s)
{
	const char *first = NULL;
	unsigned left_out = s->lacks_contacts ? 1U << SETUP_CONTACTS : 0;

	if (!s->is_running && (s->opened & 1U << SETUP_CONTACTS) && setup_is_family(s) &&
	    access_has_accounts(s, NULL))
		puts("\ncontacts: only a running server can add them; if they are missing, "
			"repeat --open contacts after its start");
	if (setup_exists(s, SETUP_KIND) && (s->lacks_contacts || setup_has_arg(s, "kind") || s->opened != 0))
		left_out |= setup_left_out(s);
	if (left_out == 0 || !access_has_accounts(s, NULL))
		return;
	printf("\nThis server %s accounts, so setup has left out what would widen access:\n\n",
		s->is_running ? "has" : "may have");
	for (enum setup_file part = SETUP_FIRST_PART; part < SETUP_FILES; part++)
		if (left_out & 1U << part) {
			printf("   %-13s %s\n", parts[part].name, parts[part].effect);
			first = first != NULL ? first : parts[part].name;
		}
	printf("\nTo add some, name them with commas between, or 'all': meerkatctl setup %s --open %s\n",
		outline_at(s, "domain", 0), first);
	if (!s->is_running && s->is_new[SETUP_KIND] && !has_outside_source(s))
		printf("If it has no accounts, 'meerkatctl setup %s' adds them all once it runs.\n",
			outline_at(s, "domain", 0));
}
