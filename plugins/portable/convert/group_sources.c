/*
 * convert/group_sources.c - the groups of ejabberd and Prosody
 *
 * The members of a group here all see each other, and are of one domain. So a group is taken only if its
 * members saw each other before. All other visibility is dropped and reported.
 */
#include "groups.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "prosody.h"
#include "base/ban.h"

/* ---- ejabberd -------------------------------------------------------------------------------- */

static bool is_set(struct mk_arena *a, const struct term *options, const char *name)
{
	for (const struct term *t = term_at(options, 0); t != NULL; t = t->next)
		if (t->type == TERM_ATOM && mk_streq(t->text, name))
			return true;
	return mk_streq(term_text(a, term_get(options, name)), "true");
}

static void report_options(struct mk_arena *a, const struct term *options)
{
	for (const struct term *t = term_at(options, 0); t != NULL; t = t->next) {
		const char *key = term_text(a, term_at(t, 0)), *value = term_text(a, term_at(t, 1));

		if (*value != '\0' && !mk_streq(value, "false") && !mk_streq(key, "label") &&
		    !mk_streq(key, "name") && !mk_streq(key, "all_users") &&
		    !mk_streq(key, "displayed_groups"))
			out_left(mk_arena_printf(a, "values of the group option %.64s",
				name_ok(key) ? key : "?"));
	}
}

void groups_from_ejabberd(const char *host, const char *name, const struct term *options)
{
	struct mk_arena *a = mk_arena_new();
	const struct term *label = term_get(options, "label");
	const char *qualified = mk_arena_printf(a, "%s@%s", name, host);
	bool sees_itself = false;

	for (const struct term *t = term_at(term_get(options, "displayed_groups"), 0); t != NULL;
	     t = t->next) {
		/* In this list, "NAME@HOST" is a group of that host. */
		if (strchr(name, '@') == NULL &&
		    (mk_streq(term_text(a, t), name) || mk_streq(term_text(a, t), qualified)))
			sees_itself = true;
		else
			out_left("displayed_groups that show one group to another");
	}
	if (is_set(a, options, "disabled")) {
		out_left("groups that are disabled");
	} else if (!sees_itself) {
		out_left("groups that are not displayed to their own members");
	} else {
		groups_add(host, name, term_text(a, label != NULL ? label : term_get(options, "name")),
			is_set(a, options, "all_users"));
		report_options(a, options);
	}
	mk_arena_free(&a);
}

/* ---- Prosody's groups_file ------------------------------------------------------------------- */

static char *trimmed(char *text)
{
	size_t n = strlen(text);

	while (n != 0 && isspace((unsigned char)text[n - 1]))
		text[--n] = '\0';
	return text + strspn(text, " \t");
}

struct section { struct mk_arena *arena; const char *name, *host; bool is_split; };

/* "ADDRESS" or "ADDRESS=Name" */
static void read_member(struct section *s, char *line)
{
	char *address = strsep(&line, "=");
	struct mk_jid *user = NULL;
	const char *host;

	address[strcspn(address, " \t")] = '\0';
	if (mk_jid_parsez(address, &user) < 0 || mk_jid_local(user).n == 0) {
		out_left("lines of the groups file that name no account");
		mk_jid_unref(&user);
		return;
	}
	if (line != NULL && *line != '\0')
		out_left("display names of group members");
	host = mk_arena_strndup(s->arena, mk_jid_domain(user).p, mk_jid_domain(user).n);
	if (s->host != NULL && !mk_streq(s->host, host) && !s->is_split) {
		out_left("links between domains in groups; each domain has a group of its own now");
		s->is_split = true;
	}
	s->host = host;
	groups_add(host, s->name, "", false);
	groups_add_member(host, s->name, address);
	mk_jid_unref(&user);
}

void groups_from_file(const char *path)
{
	struct section s = { .name = "default" };
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_text(fd, SIZE_MAX, &(size_t){ 0 }) : NULL;

	if (text == NULL)
		fail("%s: %s", path, mk_file_error(errno));
	close(fd);
	s.arena = mk_arena_new();
	for (char *rest = text; rest != NULL;) {
		char *line = trimmed(strsep(&rest, "\n"));
		size_t n = strlen(line), skipped;

		if (line[0] == '[' && line[n - 1] == ']') {
			skipped = line[1] == '+' ? 2 : 1;
			if (skipped == 2)
				out_left("marks of public groups; only their members see them now");
			s = (struct section){ .arena = s.arena,
				.name = mk_arena_strndup(s.arena, line + skipped, n - skipped - 1) };
		} else if (n != 0) {
			read_member(&s, line);
		}
	}
	free(text);
	mk_arena_free(&s.arena);
}

/* ---- the stores of Prosody's mod_groups_internal --------------------------------------------- */

static struct { const char *host, *id; } stored;       /* the group that is being read */

static void read_info(struct mk_arena *, struct lua *info, void *)
{
	const char *title = lua_text(info, "name");
	struct lua *rooms = lua_get(info, "mucs");
	unsigned long n = lua_text(info, "muc_jid") != NULL;

	groups_add(stored.host, stored.id, title != NULL ? title : "", false);
	LUA_EACH(x, rooms) {
		lua_skip(&x->value);
		n++;
	}
	out_left_many(n, "links from groups to their rooms; restore them with 'group add'");
}

static void read_members(struct mk_arena *a, struct lua *members, void *)
{
	LUA_EACH(x, members)
		if (x->key.type == LUA_TEXT) {
			lua_skip(&x->value);
			groups_add_member(stored.host, stored.id,
				mk_arena_printf(a, "%s@%s", x->key.text, stored.host));
		}
}

static void read_stored(struct mk_arena *, const char *id)
{
	stored.id = id;
	store_table("group_info", id, read_info, NULL);
	store_table("groups", id, read_members, NULL);
}

void groups_from_prosody(const char *host)
{
	stored.host = host;
	store_each_user("group_info", read_stored);
}
