/*
 * convert/dump.c - what `ejabberdctl dump` has written: all tables of Mnesia as text
 *
 * It has one record behind the other, table by table. Each becomes a row of the kind that ejabberd's SQL
 * database would have, and sort(1) puts them in the order of domains and users, in files if they are many.
 */
#include "tools/convert/convert.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "base/ban.h"

static struct mk_arena *forever;
static const struct term *defs;        /* {Table, [{attributes, [...]}]}        */

/* The value that a record of this table has under a name. */
static const struct term *field(const struct term *record, const char *name)
{
	const struct term *a = term_at(term_get(term_get(defs, record->first->text), "attributes"), 0);
	unsigned k = 1;

	for (; a != NULL && strcmp(a->text, name) != 0; a = a->next)
		k++;
	return a != NULL ? term_at(record, k) : NULL;
}

/* ---- rows -------------------------------------------------------------------------------------- */

static FILE *sorting[TABLES];

static FILE *to(const struct rows *r) { return sorting[r - &tables.users]; }

static void put(FILE *f, const char *text)
{
	for (; *text != '\0'; text++) {
		if (*text == '\t' || *text == '\n' || *text == '\\')
			putc('\\', f);
		putc(*text == '\t' ? 't' : *text == '\n' ? 'n' : *text, f);
	}
}

/* A row of the user or room {Name, Domain, ...}; order is none of its columns, which end with NULL. */
#define row(r, whose, order, ...) \
	put_row(r, whose, order, (const char *const []){ __VA_ARGS__ })
static void put_row(const struct rows *r, const struct term *whose, const char *order,
	const char *const *column)
{
	FILE *f = to(r);

	put(f, term_at(whose, 1) != NULL ? term_at(whose, 1)->text : "");
	putc('\t', f);
	put(f, term_at(whose, 0) != NULL ? term_at(whose, 0)->text : "");
	putc('\t', f);
	put(f, order);
	for (; *column != NULL; column++) {
		putc('\t', f);
		put(f, *column);
	}
	putc('\n', f);
}

static const char *xml_of(struct mk_arena *a, const struct term *t, const char *xmlns)
{
	struct mk_elem *e = term_elem(a, t, NULL, xmlns);
	struct mk_str xml = e != NULL ? mk_elem_write(a, e) : MK_STR_NONE;

	if (e == NULL)
		out_left("stored elements that are no XML");
	return e != NULL ? mk_arena_strndup(a, xml.p, xml.n) : NULL;
}

static const char *number(struct mk_arena *a, int64_t n)
{
	return mk_arena_printf(a, "%020lld", (long long)n);
}

/* {MegaSeconds, Seconds, MicroSeconds} */
static const char *time_of(struct mk_arena *a, const struct term *t)
{
	int64_t usec = 0;

	if (t == NULL || t->n != 3)
		return "0";
	for (unsigned k = 0; k < 3; k++)
		usec = usec * 1000000 + term_at(t, k)->number;
	return number(a, usec);
}

static const char *source(struct mk_arena *a, const struct term *t)
{
	return t != NULL ? mk_arena_strndup(a, t->source.p, t->source.n) : "";
}

/* ---- records ------------------------------------------------------------------------------------- */

/* {scram, StoredKey, ServerKey, Salt, Hash, Iterations}; older ones have no hash */
static void add_passwd(struct mk_arena *a, const struct term *t)
{
	const struct term *us = field(t, "us"), *password = field(t, "password");

	if (password != NULL && password->type == TERM_TUPLE)
		row(&tables.users, us, "", term_text(a, term_at(password, 1)),
			term_text(a, term_at(password, 2)), term_text(a, term_at(password, 3)),
			term_text(a, term_at(password, (unsigned)password->n - 1)), NULL);
	else
		row(&tables.users, us, "", term_text(a, password), NULL);
}

static const char *letter(const struct term *t, const char *names, const char *letters)
{
	static char one[2];
	const char *at = t != NULL ? strstr(names, mk_streq(t->text, "") ? "?" : t->text) : NULL;
	size_t word = 0;

	for (const char *p = names; at != NULL && p < at; p++)
		word += *p == ' ';
	one[0] = at != NULL ? letters[word] : letters[0];
	return one;
}

static void add_roster(struct mk_arena *a, const struct term *t)
{
	const char *groups = "", *subscription, *ask;

	for (const struct term *g = term_at(field(t, "groups"), 0); g != NULL; g = g->next)
		groups = mk_arena_printf(a, "%s%s%s", groups, *groups != '\0' ? "\x01" : "", g->text);
	subscription = mk_arena_strdup(a, letter(field(t, "subscription"), "none both from to", "NBFT"));
	ask = mk_arena_strdup(a, letter(field(t, "ask"), "none subscribe unsubscribe both out in", "NSUBOI"));
	row(&tables.roster, field(t, "us"), "", term_jid(a, field(t, "jid")), term_text(a, field(t, "name")),
		subscription, ask, groups, NULL);
}

static void add_vcard(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "vcard"), "vcard-temp");

	if (xml != NULL)
		row(&tables.vcards, field(t, "us"), "", xml, NULL);
}

static void add_private(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "xml"), "");

	if (xml != NULL)
		row(&tables.private_data, field(t, "usns"), "", xml, NULL);
}

/* {listitem, Type, Value, Action, Order, All, Iq, Message, PresenceIn, PresenceOut} */
static void add_lists(struct mk_arena *a, const struct term *t)
{
	const struct term *dflt = field(t, "default");

	for (const struct term *l = term_at(field(t, "lists"), 0); l != NULL; l = l->next)
		for (const struct term *i = term_at(term_at(l, 1), 0); i != NULL; i = i->next) {
			const struct term *value = term_at(i, 2);
			const char *name = term_text(a, term_at(l, 0)), *flag[5];
			for (unsigned k = 0; k < 5; k++)
				flag[k] = strcmp(term_text(a, term_at(i, 5 + k)), "true") == 0 ? "t" : "f";
			row(&tables.lists, field(t, "us"), mk_arena_printf(a, "%s %s", name,
				number(a, term_at(i, 4) != NULL ? term_at(i, 4)->number : 0)), name,
				term_text(a, term_at(i, 1)), value != NULL && value->type == TERM_TUPLE
				? term_jid(a, value) : term_text(a, value), term_text(a, term_at(i, 3)),
				term_text(a, term_at(i, 4)), flag[0], flag[1], flag[2], flag[3], flag[4],
				dflt != NULL && dflt->type == TERM_TEXT ? dflt->text : "", NULL);
		}
}

static void add_waiting(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "packet"), "jabber:client");
	const char *when = time_of(a, field(t, "timestamp"));

	if (xml != NULL)
		row(&tables.offline, field(t, "us"), when, xml, when, NULL);
}

static void add_archived(struct mk_arena *a, const struct term *t)
{
	const char *xml = xml_of(a, field(t, "packet"), "jabber:client");
	const char *when = time_of(a, field(t, "timestamp"));
	bool is_room = strcmp(term_text(a, field(t, "type")), "groupchat") == 0;

	if (xml != NULL && is_room)
		row(&tables.said, field(t, "us"), when, when, xml, term_text(a, field(t, "nick")),
			term_jid(a, field(t, "peer")), NULL);
	else if (xml != NULL)
		row(&tables.archive, field(t, "us"), when, when, xml, NULL);
}

static void add_prefs(struct mk_arena *a, const struct term *t)
{
	row(&tables.prefs, field(t, "us"), "", "", term_text(a, field(t, "default")),
		source(a, field(t, "always")), source(a, field(t, "never")), NULL);
}

static void add_room(struct mk_arena *a, const struct term *t)
{
	row(&tables.rooms, field(t, "name_host"), "", source(a, field(t, "opts")), NULL);
}

/* ---- personal nodes: their items name them by a number -------------------------------------------- */

struct node { struct mk_map_node node; const char *id, *name; struct term *whose; };
static struct mk_map nodes;

static bool is_node(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct node *x = MK_CONTAINER(n, struct node, node);

	return strlen(x->id) == key_n && memcmp(x->id, key, key_n) == 0;
}

static void add_node(struct mk_arena *a, const struct term *t)
{
	const struct term *id = field(t, "nodeid"), *whose = term_at(id, 0);
	struct node *n;

	if (whose == NULL || whose->type != TERM_TUPLE || field(t, "id") == NULL)
		return;                        /* not a personal one                    */
	row(&tables.nodes, whose, "", term_text(a, term_at(id, 1)), source(a, field(t, "options")), NULL);
	n = mk_arena_alloc(forever, sizeof *n);
	n->id = mk_arena_strdup(forever, term_text(a, field(t, "id")));
	n->name = mk_arena_strdup(forever, term_text(a, term_at(id, 1)));
	n->whose = mk_arena_alloc(forever, 3 * sizeof *n->whose);
	n->whose->first = &n->whose[1];
	n->whose[1] = (struct term){ .text = mk_arena_strdup(forever, term_text(a, term_at(whose, 0))),
		.next = &n->whose[2] };
	n->whose[2] = (struct term){ .text = mk_arena_strdup(forever, term_text(a, term_at(whose, 1))) };
	mk_map_insert(&nodes, &n->node, mk_hash_bytes(n->id, strlen(n->id)));
}

static void add_item(struct mk_arena *a, const struct term *t)
{
	const char *id = term_text(a, term_at(field(t, "itemid"), 1)), *xml;
	struct mk_map_node *found = mk_map_find(&nodes, mk_hash_bytes(id, strlen(id)), id, strlen(id));
	const struct node *n = found != NULL ? MK_CONTAINER(found, struct node, node) : NULL;
	const struct term *payload = term_at(field(t, "payload"), 0);

	if (n == NULL || (payload != NULL && (xml = xml_of(a, payload, "")) == NULL))
		return;
	row(&tables.items, n->whose, mk_arena_printf(a, "%s %s", n->name,
		time_of(a, term_at(field(t, "modification"), 0))), n->name,
		term_text(a, term_at(field(t, "itemid"), 0)), payload != NULL ? xml : "", NULL);
}

/* ---- the file -------------------------------------------------------------------------------------- */

static const struct table {
	const char *name;
	void (*fn)(struct mk_arena *a, const struct term *t);
	bool is_second;                /* when the nodes are known              */
} known[] = {
	{ "passwd", add_passwd, false }, { "roster", add_roster, false }, { "vcard", add_vcard, false },
	{ "private_storage", add_private, false }, { "privacy", add_lists, false },
	{ "offline_msg", add_waiting, false }, { "archive_msg", add_archived, false },
	{ "archive_prefs", add_prefs, false }, { "muc_room", add_room, false },
	{ "pubsub_node", add_node, false }, { "pubsub_item", add_item, true },
};

static void read_records(const char *path, const char *p, const char *end, bool is_second)
{
	int r = 1;

	while (r > 0) {
		struct mk_arena *a = mk_arena_new();
		struct term *t = NULL;
		r = term_next(a, &p, end, &t);
		if (r < 0)
			fail("%s is damaged, or cut off", path);
		for (size_t k = 0; r > 0 && t->first != NULL && k < sizeof known / sizeof *known; k++)
			if (known[k].is_second == is_second && strcmp(t->first->text, known[k].name) == 0)
				known[k].fn(a, t);
		mk_arena_free(&a);
	}
}

static void sort_begin(void)
{
	static const char *const argv[] = { "sort", NULL };
	struct rows *all = &tables.users;

	setenv("LC_ALL", "C", 1);
	for (size_t k = 0; k < TABLES; k++) {
		all[k].has_order = true;
		rows_run(&all[k], argv, "the tables can't be sorted", &sorting[k]);
	}
}

static void sort_end(void)
{
	struct rows *all = &tables.users;

	for (size_t k = 0; k < TABLES; k++) {
		if (ferror(sorting[k]) || fclose(sorting[k]) != 0)
			fail("the tables can't be sorted: %s", strerror(errno));
		rows_next(&all[k]);
	}
}

#define BEGINNING "{tables,"

/* Closes fd. */
static bool convert_mapped(int fd, const char *path)
{
	struct term *first;
	struct stat st;

	if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode) || (size_t)st.st_size < sizeof BEGINNING) {
		close(fd);
		return false;
	}
	char *all = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	const char *p = all, *end = all + st.st_size;
	close(fd);
	if (all == MAP_FAILED || memcmp(all, BEGINNING, sizeof BEGINNING - 1) != 0) {
		if (all != MAP_FAILED)
			munmap(all, (size_t)st.st_size);
		return false;
	}
	forever = mk_arena_new();
	if (term_next(forever, &p, end, &first) <= 0)
		fail("%s is damaged", path);
	defs = term_at(first, 1);
	mk_map_init(&nodes, is_node);
	tables_begin();
	sort_begin();
	read_records(path, p, end, false);
	read_records(path, p, end, true);
	sort_end();
	tables_convert();
	mk_map_fini(&nodes);
	mk_arena_free(&forever);
	munmap(all, (size_t)st.st_size);
	return true;
}

bool convert_dump(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd >= 0 && convert_mapped(fd, path);
}

/* A dump is read twice, so one that comes from a pipe is copied to a temporary file without a name. */
bool convert_dump_input(struct input *in, const char *path)
{
	char block[8192];
	FILE *copy;
	ssize_t n;

	if (!input_begins(in, BEGINNING))
		return false;
	if ((copy = tmpfile()) == NULL)
		fail("%s can't be copied to a temporary file: %s", path, strerror(errno));
	while ((n = input_read(in, block, sizeof block)) > 0)
		if (fwrite(block, 1, (size_t)n, copy) != (size_t)n)
			break;
	if (ferror(copy) || fflush(copy) != 0)
		fail("%s can't be copied to a temporary file: %s", path, strerror(errno));
	if (!convert_mapped(dup(fileno(copy)), path))
		fail("%s is damaged", path);
	fclose(copy);
	return true;
}
