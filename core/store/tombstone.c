/*
 * store/tombstone.c - see tombstone.h
 */
#include "store/tombstone.h"

#include <meerkat/auth.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include "store/inner.h"
#include "base/ban.h"

#define KEPT_MS   (MK_TOMBSTONE_DAYS * INT64_C(86400000))
#define PAGE      1000
#define BY_ID_MAX 256
#define NODES     1024
#define EVERYBODY MK_STR("*")

enum { SCOPE, UNTIL, SUBJECT, OWNER, EXPIRES, BY_ID, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* "*", so that it stays when a domain goes */
	[UNTIL] = { "id", MK_INT, MK_COL_SORT },
	[SUBJECT] = { "subject", MK_TEXT, MK_COL_SORT },
	[OWNER] = { "name", MK_TEXT, MK_COL_INDEX },
	[EXPIRES] = { "expires", MK_INT, MK_COL_FILTER },      /* 0 or 1        */
	[BY_ID] = { "by_id", MK_TEXT, MK_COL_NULL },           /* of a retraction */
	{ NULL, 0, 0 }
};
const struct mk_table mk_tombstone_table = { .size = sizeof mk_tombstone_table, .version = 1,
	.name = "tombstone", .columns = columns, .needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE,
	.traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "subject name", MK_ADDRESS_KEPT, "a hash: older messages stay erased" },
		{ "by_id", MK_ADDRESS_NONE, NULL }) };

struct hash { char text[25]; };

static struct hash hash_of(struct mk_str owner, const char *kind, struct mk_str detail)
{
	struct hash h = { { 0 } };
	struct mk_buf b = { 0 };
	uint8_t digest[32];

	mk_buf_printf(&b, "%.*s %s %.*s", (int)owner.n, owner.p, kind, (int)detail.n,
		detail.n != 0 ? detail.p : "");
	mk_hash_digest(MK_SHA256, b.p, b.n, digest);
	mk_base64_encode(h.text, digest, 18);
	mk_buf_free(&b);
	return h;
}

static struct hash owner_hash(struct mk_str owner) { return hash_of(owner, "owner", MK_STR_NONE); }

/* ---- clocks ---------------------------------------------------------------------------------- */

/* For each node number: the time of its ids minus our monotonic time. */
static _Atomic int64_t offset_ms[NODES];
/* For a node that has not reported to this process: the time that its ids may have reached. */
static _Atomic int64_t reached_ms[NODES];

/* Above the number of each node that has reported. */
static _Atomic int64_t nodes_end;

static int64_t node_of(int64_t uid) { return uid >> 12 & (NODES - 1); }

void mk_tombstones_note_clock(int64_t uid)
{
	int64_t end = nodes_end;

	while (end <= node_of(uid) && !atomic_compare_exchange_weak(&nodes_end, &end, node_of(uid) + 1))
		;
	atomic_store(&offset_ms[node_of(uid)], mk_uid_wall_ms(uid) - mk_now_usec() / 1000);
	atomic_store(&reached_ms[node_of(uid)], 0);
}

void mk_tombstones_note_stored_clock(int64_t uid, int64_t further_ms)
{
	mk_tombstones_note_clock(uid);
	atomic_store(&reached_ms[node_of(uid)], mk_uid_wall_ms(uid) + further_ms + 1);
}

static int64_t highest(const _Atomic int64_t *by_node)
{
	int64_t most = 0;

	for (int64_t k = 0, end = nodes_end; k < end; k++) {
		int64_t ms = atomic_load_explicit(&by_node[k], memory_order_relaxed);

		most = ms > most ? ms : most;
	}
	return most;
}

int64_t mk_fastest_clock_ms(void)
{
	int64_t others = highest(offset_ms) + mk_now_usec() / 1000, own = mk_uid_wall_ms(mk_uid());

	return others > own ? others : own;
}

/* Converts an id of this node to the fastest clock. */
static int64_t on_fastest_clock(int64_t uid)
{
	int64_t fastest = mk_fastest_clock_ms(), reached = highest(reached_ms);
	int64_t lead_ms = (reached > fastest ? reached : fastest) - mk_uid_wall_ms(mk_uid());

	return lead_ms > 0 ? mk_uid_at(mk_uid_wall_ms(uid) + lead_ms) : uid;
}

int64_t mk_tombstone_now(void)
{
	int64_t until = on_fastest_clock(mk_uid());

	mk_uid_seen(until);
	return until;
}

int mk_tombstones_load(struct mk_store *st)
{
	const struct mk_range newest = { .size = sizeof newest, .limit = 1, .backward = true };
	const struct mk_value scope = mk_textz("*");
	struct mk_rows rows;

	if (mk_query(st, &mk_tombstone_table, &scope, &newest, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	/* Within a millisecond, the node's number decides the order. */
	if (rows.n != 0)
		mk_uid_seen(mk_uid_at(mk_uid_wall_ms(rows.row[0].v[UNTIL].as.i) + 1));
	return 0;
}

/* ---- writing --------------------------------------------------------------------------------- */

static _Atomic uint64_t append_mark;
static void (*_Atomic watcher)(struct mk_str copy);

/* A row as the watcher gets it. It is stored, but never leaves the machine. */
struct copy { int64_t until, expires; struct hash subject, owner; char by_id[BY_ID_MAX + 1]; };

void mk_tombstones_watch(void (*fn)(struct mk_str copy)) { watcher = fn; }

static void copy_text(char *to, const struct mk_value *v)
{
	const struct mk_str text = mk_value_str(v);

	if (text.n != 0)
		memcpy(to, text.p, text.n);
}

static void tell_watcher(const struct mk_value row[COLUMNS])
{
	struct copy c = { .until = row[UNTIL].as.i, .expires = row[EXPIRES].as.i };

	if (watcher == NULL)
		return;
	copy_text(c.subject.text, &row[SUBJECT]);
	copy_text(c.owner.text, &row[OWNER]);
	copy_text(c.by_id, &row[BY_ID]);
	watcher((struct mk_str){ (const char *)&c, offsetof(struct copy, by_id) + strlen(c.by_id) });
}

static int put_row(struct mk_store *st, const struct mk_value row[COLUMNS])
{
	if (mk_put(st, &mk_tombstone_table, row, MK_ANY) != MK_STORE_OK)
		return -MK_EAGAIN;
	tell_watcher(row);
	return 0;
}

int mk_tombstone_put_copy(struct mk_store *st, struct mk_str copy)
{
	const size_t most = offsetof(struct copy, by_id) + BY_ID_MAX;
	struct copy c = { 0 };

	memcpy(&c, copy.p, copy.n < most ? copy.n : most);
	return put_row(st, (const struct mk_value[COLUMNS]){ mk_textz("*"), mk_int(c.until),
		mk_textz(c.subject.text), mk_textz(c.owner.text), mk_int(c.expires),
		c.by_id[0] != '\0' ? mk_textz(c.by_id) : mk_absent() });
}

static int put(struct mk_store *st, struct mk_str owner, struct hash subject, int64_t until, bool expires)
{
	const struct hash name = owner_hash(owner);
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(until), mk_textz(subject.text),
		mk_textz(name.text), mk_int(expires) };

	return put_row(st, row);
}

int mk_tombstone_put_erased(struct mk_store *st, struct mk_str owner, int64_t until)
{
	return put(st, owner, hash_of(owner, "erased", MK_STR_NONE), until, false);
}

int mk_tombstone_put_purged(struct mk_store *st, struct mk_str owner, struct mk_str peer, int64_t until)
{
	return put(st, owner, hash_of(owner, "purged", peer), until, true);
}

int mk_tombstone_put_purged_offline(struct mk_store *st, struct mk_str owner, struct mk_str peer,
	int64_t until)
{
	return put(st, owner, hash_of(owner, "offline", peer), until, true);
}

int mk_tombstones_delete(struct mk_store *st, struct mk_str owner)
{
	const struct hash name = owner_hash(owner);
	const struct mk_value scope = mk_textz("*"), equals[COLUMNS] = { [OWNER] = mk_textz(name.text) };
	const struct mk_range own = { .size = sizeof own, .equals = equals };

	return mk_delete_range(st, &mk_tombstone_table, &scope, &own, NULL) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int64_t mk_tombstone_append_retracted(const struct mk_ev_stanza *ev, struct mk_str owner, const char *key,
	const char *by_id, int64_t by_uid)
{
	const struct hash name = owner_hash(owner), subject = hash_of(owner, "retracted", mk_strz(key));
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(on_fastest_clock(by_uid)),
		mk_textz(subject.text), mk_textz(name.text), mk_int(true),
		by_id != NULL && strlen(by_id) <= BY_ID_MAX ? mk_textz(by_id) : mk_absent() };

	mk_append(NULL, ev, &mk_tombstone_table, row);
	atomic_store(&append_mark, mk_append_mark(&mk_tombstone_table));
	tell_watcher(row);
	return row[UNTIL].as.i;
}

void mk_retraction_note_version(struct mk_str owner, const struct mk_elem *message, int64_t by_uid)
{
	struct mk_arena *a = mk_arena_new();
	const char *keys[MK_KEYS];

	mk_message_keys(a, owner, message, 0, keys);
	for (int k = MK_KEY_ID; k <= MK_KEY_CORRECTED; k++)
		if (keys[k] != NULL)
			mk_tombstone_append_retracted(NULL, owner, keys[k], NULL, by_uid);
	mk_arena_free(&a);
}

static struct hash expiry_subject(void) { return hash_of(EVERYBODY, "expired", MK_STR_NONE); }

/* The row that tells the limit is the oldest that stays, and a later call deletes it. */
void mk_tombstones_expire(struct mk_store *st)
{
	const struct mk_value scope = mk_textz("*"), equals[COLUMNS] = { [EXPIRES] = mk_int(true) };
	struct mk_value before[] = { mk_int(mk_uid_at(mk_retention_ms() - KEPT_MS)), mk_textz("") };
	struct mk_range old = { .size = sizeof old, .before = before, .equals = equals, .limit = 1,
		.backward = true };
	const struct hash subject = expiry_subject();
	struct mk_rows last;

	if (mk_query(st, &mk_tombstone_table, &scope, &old, &last) != MK_STORE_OK || last.n == 0)
		return;
	before[0] = mk_int(last.row[0].v[UNTIL].as.i + 1);
	old = (struct mk_range){ .size = sizeof old, .before = before, .equals = equals };
	if (put(st, EVERYBODY, subject, before[0].as.i, true) == 0)
		mk_delete_range(st, &mk_tombstone_table, &scope, &old, NULL);
}

/* ---- reading --------------------------------------------------------------------------------- */

struct tombstone { struct mk_map_item item; int64_t until; const char *by_id; };

static void add(struct mk_tombstones *t, struct mk_str subject, int64_t until, struct mk_str by_id)
{
	struct tombstone *x = MK_MAP_GET(&t->by_subject, subject, struct tombstone, item);

	if (t->arena == NULL)
		t->arena = mk_arena_new();
	if (x == NULL) {
		x = mk_arena_alloc(t->arena, sizeof *x);
		mk_map_add(&t->by_subject, &x->item,
			mk_strz(mk_arena_strndup(t->arena, subject.p, subject.n)));
	}
	if (until > x->until)
		x->until = until;
	if (by_id.n != 0)
		x->by_id = mk_arena_strndup(t->arena, by_id.p, by_id.n);
}

static struct tombstone find(const struct mk_tombstones *t, struct mk_str owner, const char *kind,
	struct mk_str detail)
{
	const struct tombstone *x = NULL;

	if (t->by_subject.count != 0) {
		const struct hash subject = hash_of(owner, kind, detail);

		x = MK_MAP_GET(&t->by_subject, mk_strz(subject.text), struct tombstone, item);
	}
	return x != NULL ? *x : (struct tombstone){ 0 };
}

static bool read_owner(struct mk_tombstones *t, struct mk_store *st, struct mk_str owner, int64_t since)
{
	const struct hash name = owner_hash(owner.n != 0 ? owner : EVERYBODY);
	const struct mk_value scope = mk_textz("*"), first[] = { mk_int(since), mk_textz("") };
	const struct mk_value equals[COLUMNS] = { [OWNER] = mk_textz(name.text) };
	struct mk_cursor c = { .table = &mk_tombstone_table, .partition = &scope, .after = first,
		.equals = owner.n != 0 ? equals : NULL, .first_page = PAGE, .must_finish = true };

	MK_EACH_ROW(row, st, &c)
		add(t, mk_value_str(&row->v[SUBJECT]), row->v[UNTIL].as.i, mk_value_str(&row->v[BY_ID]));
	return c.status == MK_STORE_OK;
}

int mk_tombstones_read(struct mk_tombstones *t, struct mk_store *st, struct mk_str owner,
	struct mk_str domain, int64_t since)
{
	/* Half of the time allows for a wrong clock on the node that has deleted them. */
	bool is_old = mk_uid_wall_ms(since) < mk_wall_ms() - KEPT_MS / 2;

	if (!st->is_writer &&
	    mk_append_wait(st, &mk_tombstone_table, atomic_load(&append_mark)) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (!read_owner(t, st, owner, since) || (owner.n != 0 && !read_owner(t, st, domain, since)) ||
	    (is_old && !read_owner(t, st, EVERYBODY, since)))
		return -MK_EAGAIN;
	t->expired = is_old ? find(t, EVERYBODY, "expired", MK_STR_NONE).until : 0;
	return 0;
}

void mk_tombstones_fini(struct mk_tombstones *t)
{
	mk_map_fini(&t->by_subject);
	mk_arena_free(&t->arena);
}

static int64_t later(struct tombstone a, struct tombstone b) { return a.until > b.until ? a.until : b.until; }

int64_t mk_tombstones_erased(const struct mk_tombstones *t, struct mk_str owner, struct mk_str domain)
{
	return later(find(t, owner, "erased", MK_STR_NONE), find(t, domain, "erased", MK_STR_NONE));
}

int64_t mk_tombstones_purged(const struct mk_tombstones *t, struct mk_str owner, struct mk_str peer)
{
	return later(find(t, owner, "purged", MK_STR_NONE), find(t, owner, "purged", peer));
}

int64_t mk_tombstones_purged_offline(const struct mk_tombstones *t, struct mk_str owner, struct mk_str peer)
{
	return later(find(t, owner, "offline", MK_STR_NONE), find(t, owner, "offline", peer));
}

struct mk_elem *mk_tombstones_strip(struct mk_tombstones *t, struct mk_arena *a, struct mk_str owner,
	const struct mk_elem *message, int64_t uid)
{
	struct tombstone found;
	const char *keys[MK_KEYS];
	struct mk_elem *stripped;
	int k = 0;

	if (t->by_subject.count == 0 || mk_retraction_target(message, NULL) != NULL)
		return NULL;
	mk_message_keys(a, owner, message, uid, keys);
	while (keys[k] == NULL || (found = find(t, owner, "retracted", mk_strz(keys[k]))).until < uid)
		if (++k == MK_KEYS)
			return NULL;
	if (k != MK_KEY_ID && keys[MK_KEY_ID] != NULL) {
		const struct hash subject = hash_of(owner, "retracted", mk_strz(keys[MK_KEY_ID]));

		add(t, mk_strz(subject.text), found.until, mk_strz(found.by_id));
		mk_tombstone_append_retracted(NULL, owner, keys[MK_KEY_ID], found.by_id, found.until);
	}
	stripped = mk_elem_copy(a, message);
	mk_retraction_strip(stripped, found.by_id, found.until);
	return stripped;
}

/* ---- imports --------------------------------------------------------------------------------- */

struct selection { struct mk_tombstones t; struct mk_arena *arena; struct mk_map rooms, by_id; };
struct selected { struct mk_map_item item; struct mk_retractable *message; };

static void select_if_retracted(struct selection *s, struct mk_str owner, struct mk_retractable *m)
{
	const char *keys[MK_KEYS];
	int64_t until = 0;
	int k = MK_KEYS - 1;

	if (s->t.by_subject.count == 0)
		return;
	mk_message_keys(s->arena, owner, m->message, m->uid, keys);
	while (keys[k] == NULL || (until = find(&s->t, owner, "retracted", mk_strz(keys[k])).until) == 0 ||
	       until < m->uid)
		if (k-- == 0)
			return;
	m->is_retracted = true;
	const struct mk_str id = mk_strz(keys[MK_KEY_ID]);
	if (k != MK_KEY_ID) {
		/* Its corrections name this id. */
		const struct hash subject = hash_of(owner, "retracted", id);

		add(&s->t, mk_strz(subject.text), until, MK_STR_NONE);
		return;
	}
	/* Some clients repeat their ids, and a retraction means the newest message. */
	struct selected *last = MK_MAP_GET(&s->by_id, id, struct selected, item);
	if (last != NULL) {
		last->message->is_retracted = false;
	} else {
		last = mk_arena_alloc(s->arena, sizeof *last);
		mk_map_add(&s->by_id, &last->item, id);
	}
	last->message = m;
}

int mk_tombstones_select_retracted(struct mk_store *st, const struct mk_jid *owner, struct mk_retractable *v,
	uint32_t n)
{
	struct selection s = { .arena = mk_arena_new() };
	bool ok = mk_append_wait(st, &mk_tombstone_table, atomic_load(&append_mark)) == MK_STORE_OK &&
		read_owner(&s.t, st, mk_jid_bare(owner), 0);

	for (struct mk_retractable *m = v; ok && m < v + n; m++) {
		m->is_retracted = false;
		if (m->message == NULL || mk_retraction_target(m->message, NULL) != NULL)
			continue;
		select_if_retracted(&s, mk_jid_bare(owner), m);
		/* Only the room has a tombstone if the account was no member at the time. */
		const char *from = mk_elem_attr(m->message, "from");
		const struct mk_str room = { from, from != NULL ? strcspn(from, "/") : 0 };
		if (m->is_retracted || room.n == 0 || mk_str_eq(room, mk_jid_bare(owner)) ||
		    !mk_streq(mk_elem_attr(m->message, "type"), "groupchat"))
			continue;
		if (MK_MAP_GET(&s.rooms, room, struct selected, item) == NULL) {
			struct selected *known = mk_arena_alloc(s.arena, sizeof *known);

			mk_map_add(&s.rooms, &known->item, room);
			ok = read_owner(&s.t, st, room, 0);
		}
		select_if_retracted(&s, room, m);
	}
	mk_map_fini(&s.rooms);
	mk_map_fini(&s.by_id);
	mk_tombstones_fini(&s.t);
	mk_arena_free(&s.arena);
	return ok ? 0 : -MK_EAGAIN;
}
