/*
 * retention/rooms.c - see rooms.h
 *
 * `storage.tables` can move a table away from the backend that holds the id. So the list also has the place
 * of each table that defines rooms.
 */
#include "retention/rooms.h"

#include <meerkat/claim.h>
#include <meerkat/cursor.h>
#include <meerkat/full.h>
#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>
#include <meerkat/table_home.h>
#include <pthread.h>
#include "base/log.h"
#include "store/mapping.h"
#include "base/ban.h"

#define THE_ID "*"  /* as a subject; the others are names of tables */
#define WITH_ID "-" /* as a table's place; the others are names of backends */

enum { SCOPE, SUBJECT, VALUE, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[SUBJECT] = { "subject", MK_TEXT, MK_COL_SORT },
	[VALUE] = { "value", MK_TEXT, MK_COL_SORT },
	{ NULL, 0, 0 },
};
/* Nodes that start together may each add an id, and all of those count. */
const struct mk_table mk_rooms_id_table = {
	.size = sizeof mk_rooms_id_table,
	.version = 1,
	.name = "rooms_backend",
	.columns = columns,
	.addresses = MK_ADDRESSES({ "subject value", MK_ADDRESS_NONE, NULL }),
	.needs = MK_NEEDS(0),
	.feature = "rooms",
	.traits = MK_HOME_REGION,
};
const struct mk_table mk_rooms_seen_table = {
	.size = sizeof mk_rooms_seen_table,
	.version = 1,
	.name = "rooms_backend_seen",
	.columns = columns,
	.addresses = MK_ADDRESSES({ "subject value", MK_ADDRESS_NONE, NULL }),
	.needs = MK_NEEDS(0),
	.feature = "archive",
	.traits = MK_HOME_REGION,
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* held during storage calls */
static _Atomic enum { UNKNOWN, COMPLETE, IN_DOUBT } state;

struct entry {
	struct entry *next;
	const char *subject, *value;
};

struct comparison {
	struct mk_store *st;
	struct entry *seen, *own;
};

static void add(struct mk_arena *a, struct entry **list, struct mk_str subject, struct mk_str value)
{
	struct entry *e = mk_arena_alloc(a, sizeof *e);

	*e = (struct entry){ *list, mk_str_copy(a, subject).p, mk_str_copy(a, value).p };
	*list = e;
}

/* value NULL: any. */
static bool has(const struct entry *list, const char *subject, const char *value)
{
	for (; list != NULL; list = list->next)
		if (mk_streq(list->subject, subject) && (value == NULL || mk_streq(list->value, value)))
			return true;
	return false;
}

static int read_all(struct mk_store *st, const struct mk_table *t, struct entry **list)
{
	struct mk_arena *a = mk_store_arena(st); /* within the walk, that one lasts for a page */
	const struct mk_value scope = mk_textz("*");
	struct mk_cursor c = { .table = t, .partition = &scope, .must_finish = true };

	MK_EACH_ROW(row, st, &c)
		add(a, list, mk_value_str(&row->v[SUBJECT]), mk_value_str(&row->v[VALUE]));
	return mk_store_code(c.status);
}

static int write_entry(struct mk_store *st, enum mk_write_op op, const struct mk_table *t,
	const struct entry *e)
{
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_textz(e->subject), mk_textz(e->value) };

	mk_reserve_begin();
	const int r = mk_store_failure(mk_write_each(st, &(struct mk_write){ op, t, row, MK_ANY }, 1, NULL));
	mk_reserve_end();
	return r;
}

static void add_place(void *comparison, const struct mk_table_info *t)
{
	struct comparison *c = comparison;

	if (t->group != NULL && mk_streq(mk_table_feature(t->table), mk_rooms_id_table.feature))
		add(mk_store_arena(c->st), &c->own, mk_strz(t->table->name),
			mk_strz(t->backend == mk_table_find(&mk_rooms_id_table)->backend ? WITH_ID
											 : t->backend->name));
}

static int add_id(struct comparison *c)
{
	char id[40] = "volatile"; /* such a backend is expected to forget its rooms */

	if (mk_table_find(&mk_rooms_id_table)->backend->caps & MK_CAP_DURABLE)
		mk_token(id, sizeof id, 16);
	add(mk_store_arena(c->st), &c->own, mk_strz(THE_ID), mk_strz(id));
	return write_entry(c->st, MK_WRITE_PUT, &mk_rooms_id_table, c->own);
}

/* An id is stored before it is listed, so reading in the other order takes no new one for foreign. */
static int read_both(struct comparison *c)
{
	int r = read_all(c->st, &mk_rooms_seen_table, &c->seen);

	if (r == 0)
		r = read_all(c->st, &mk_rooms_id_table, &c->own);
	if (r == 0 && c->own == NULL)
		r = add_id(c);
	mk_tables_each(add_place, c);
	return r;
}

/* The table of a plugin that is off has no place now. */
static bool is_foreign(const struct comparison *c, const struct entry *e)
{
	return has(c->own, e->subject, NULL) && !has(c->own, e->subject, e->value);
}

static int list_own(const struct comparison *c)
{
	int r = 0;

	for (const struct entry *e = c->own; r == 0 && e != NULL; e = e->next)
		if (!has(c->seen, e->subject, e->value))
			r = write_entry(c->st, MK_WRITE_PUT, &mk_rooms_seen_table, e);
	return r;
}

/* Under the lock. */
static int compare(struct comparison *c)
{
	const int r = read_both(c);
	bool has_foreign = false;

	if (r < 0)
		return r;
	for (const struct entry *e = c->seen; e != NULL; e = e->next)
		has_foreign |= is_foreign(c, e);
	state = has_foreign ? IN_DOUBT : COMPLETE;
	/* A wrong backend is listed only when it gets a room, so that going back leaves no doubt. */
	return has_foreign ? 0 : list_own(c);
}

bool mk_rooms_may_be_missing(void)
{
	return state == IN_DOUBT;
}

int mk_rooms_refresh(struct mk_store *st)
{
	pthread_mutex_lock(&lock);
	const int r = compare(&(struct comparison){ .st = st });
	pthread_mutex_unlock(&lock);
	return r;
}

int mk_rooms_accept(struct mk_store *st)
{
	struct comparison c = { .st = st };

	pthread_mutex_lock(&lock);
	int r = read_both(&c);
	if (r == 0)
		r = list_own(&c);
	for (const struct entry *e = c.seen; r == 0 && e != NULL; e = e->next)
		if (is_foreign(&c, e))
			r = write_entry(st, MK_WRITE_DELETE, &mk_rooms_seen_table, e);
	if (r == 0)
		state = COMPLETE;
	pthread_mutex_unlock(&lock);
	return r;
}

static void ignore(void *, const struct mk_archive_entry *)
{
}

/* 1, 0 or an error. */
static int has_archive(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &archive);

	return svc != NULL ? svc->recent(archive, st, room, 0, 1, ignore, NULL) : 0;
}

int mk_room_check_address(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct comparison c = { .st = st };

	if (state == COMPLETE)
		return 0;
	pthread_mutex_lock(&lock);
	int r = compare(&c);
	pthread_mutex_unlock(&lock);
	if (state == COMPLETE)
		return 0;
	if (r == 0)
		r = has_archive(i, st, room);
	if (r <= 0)
		return r < 0 || list_own(&c) < 0 ? -MK_EAGAIN : 0;
	mk_log(i, MK_NOTICE,
		"a room is not created, because its address has an archive; "
		"see 'meerkatctl retention pending'",
		"room=%s", mk_jid_full(room));
	return -MK_EPERM;
}
