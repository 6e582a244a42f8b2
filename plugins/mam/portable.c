/*
 * mam/portable.c - import and export of archives (XEP-0227 4.11)
 *
 * Our ids are numbers that encode the time. Ids that we assigned earlier are preserved, so that
 * clients can continue from them. Other entries get an id derived from their time and their
 * original id, which clients still see (oldids.c).
 */
#include "history.h"

#include <meerkat/svc/portable.h>

#include "../lib/elements/elements.h"

#define NS_ARCHIVE "urn:xmpp:pie:0#mam"
#define AUTHOR "meerkat-author"        /* on a room's <result/>, whose message may not tell */
/* On an account's <archive/>: the source has deleted what its retractions name, and has no tombstones. */
#define DELETES "meerkat-deletes-retracted"
#define PAGE 500
#define WRITTEN 2000                   /* entries in a step of an export        */

/* ---- writing --------------------------------------------------------------------------------------- */

struct place { bool has_begun, is_open; int64_t after; };

static int put_prefs(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct prefs prefs;
	enum mk_store_status s = prefs_read(st, user, &prefs);

	prefs = prefs_in_effect(i, &prefs);
	if (s == MK_STORE_OK && (mk_portable_is_compared(p) || prefs.is_chosen))
		mk_portable_put(p, prefs_elem(mk_store_arena(st), NS_MAM, &prefs));
	if (s == MK_STORE_OK)
		prefs_clear(&prefs);
	return mk_store_code(s);
}

static void put_result(struct mk_arena *a, struct mk_portable *p, struct owner o, const struct entry *e)
{
	struct mk_elem *result = mk_elem_new(a, "result", NS_MAM), *forwarded;
	const char *old;
	struct mk_elem *message = entry_read(a, o, e, &old);

	if (message == NULL)
		return;                        /* it is gone                            */
	if (old != NULL)
		mk_elem_set(result, "id", old);
	else
		mk_elem_set_int(result, "id", e->id);
	if (owner_is_room(o) && e->with.n != 0)
		mk_elem_set_str(result, AUTHOR, e->with);
	forwarded = mk_elem_add(result, "forwarded", NS_FORWARD);
	mk_delay_add(forwarded, MK_STR_NONE, mk_uid_time(e->id));
	mk_elem_adopt(forwarded, message);
	mk_portable_put(p, result);
}

struct writing { struct mk_store *st; struct owner owner; struct mk_portable *p; struct place *at; int n; };

static bool write_entry(void *arg, const struct entry *e)
{
	struct writing *w = arg;

	if (!w->at->is_open)
		mk_portable_open(w->p, mk_elem_new(mk_store_arena(w->st), "archive", NS_ARCHIVE));
	w->at->is_open = w->at->has_begun = true;
	w->at->after = e->id;
	put_result(mk_store_arena(w->st), w->p, w->owner, e);
	return ++w->n < WRITTEN;
}

static int write(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct place *at = mk_portable_state(p, sizeof *at);
	struct box_range r = { .after = at->has_begun ? at->after : INT64_MIN, .before = INT64_MAX,
		.needs_texts = true };
	struct writing w = { st, owner_of(user), p, at, 0 };
	int err = mk_store_code(box_each(st, w.owner, &r, write_entry, &w));

	if (err < 0 || w.n == WRITTEN)
		return err < 0 ? err : 1;
	if (at->is_open)
		mk_portable_close(p);
	return 0;
}

/* ---- reading --------------------------------------------------------------------------------------- */

static bool is_user(const struct mk_jid *user, const char *jid)
{
	struct mk_str bare = { jid, strcspn(jid, "/") };
	struct mk_jid *j = NULL;
	bool is = mk_str_eq(bare, mk_jid_bare(user)) ||
		(mk_jid_parse(bare, &j) == 0 && mk_jid_bare_eq(j, user));

	mk_jid_unref(&j);
	return is;
}

/* A message of the document. */
struct incoming {
	struct entry e;
	struct mk_elem *message;
	int64_t wall_ms;
	const struct entry *here;      /* the row with its id, or NULL          */
	bool is_retracted;             /* here, but not in the document         */
};

/* The messages of one element, and their ids. */
struct batch { struct incoming *v; struct named *names; uint32_t n; bool lacks_tombstones; };

/* One of ours tells the time itself, and is no old id. */
static struct named name_of(struct mk_portable *p, const char *id, int64_t wall_ms)
{
	struct mk_str text = mk_strz(id != NULL ? id : "");
	int64_t uid;

	if (mk_parse_int(text, 1, INT64_MAX, &uid) == 0 && mk_uid_time(uid) / 1000 == wall_ms / 1000)
		return (struct named){ .id = uid };
	return (struct named){ .text = text, .id = mk_portable_uid(p, wall_ms, text) };
}

/* Returns the message of an archive result, with its time; NULL if either is missing. */
static struct mk_elem *message_of(const struct mk_elem *result, int64_t *wall_ms)
{
	const struct mk_elem *forwarded = mk_elem_child(result, "forwarded", NS_FORWARD);
	struct mk_elem *message = forwarded != NULL ? mk_elem_child(forwarded, "message", "jabber:client")
		: NULL;

	return message != NULL && mk_delay_find(forwarded, MK_STR_NONE, wall_ms) == 0 ? message : NULL;
}

static struct mk_str bare_copy(struct mk_arena *a, struct mk_jid **jid)
{
	struct mk_str bare = mk_jid_bare(*jid);

	bare.p = mk_arena_strndup(a, bare.p, bare.n);
	mk_jid_unref(jid);
	return bare;
}

/* Parses a room's entry. Its author is identified by the occupant JID and, for some readers, by the
 * real JID. */
static const char *parse_said(struct mk_arena *a, const struct mk_jid *room, struct incoming *m)
{
	const char *from = mk_elem_attr(m->message, "from");
	const struct mk_elem *x, *item;
	struct mk_jid *author = NULL;

	if (from == NULL || !is_user(room, from))
		return "they are not from somebody in the room";
	m->message = mk_elem_copy(a, m->message);
	mk_elem_set(m->message, "to", NULL);
	mk_elem_set(m->message, "type", "groupchat");
	x = mk_elem_child(m->message, "x", "http://jabber.org/protocol/muc#user");
	item = x != NULL ? mk_elem_child(x, "item", NULL) : NULL;
	if (item != NULL && mk_elem_attr(item, "jid") != NULL &&
	    mk_jid_parsez(mk_elem_attr(item, "jid"), &author) == 0)
		m->e.with = bare_copy(a, &author);
	return NULL;
}

/* Returns NULL, or the reason why the entry is skipped. */
static const char *parse_result(struct mk_arena *a, const struct mk_jid *user, struct incoming *m)
{
	const char *from = mk_elem_attr(m->message, "from"), *to = mk_elem_attr(m->message, "to");
	struct mk_jid *other = NULL;

	if (from == NULL || (is_user(user, from) && to != NULL))
		m->e.flags = BOX_OUT;
	if (mk_jid_parsez((m->e.flags & BOX_OUT ? to : from) != NULL ? (m->e.flags & BOX_OUT ? to : from)
		: mk_jid_full(user), &other) < 0)
		return "they are from or to what is no address";
	if (mk_streq(mk_elem_attr(m->message, "type"), "groupchat"))
		m->e.flags |= BOX_GROUPCHAT;
	m->e.with = bare_copy(a, &other);
	return NULL;
}

static struct batch batch_parse(struct mk_arena *a, const struct mk_jid *user, const struct mk_elem *archive,
	struct mk_portable *p)
{
	bool is_room = mk_claim_domain(user).n != 0;
	struct batch b = { .lacks_tombstones = !is_room && mk_elem_attr(archive, DELETES) != NULL };
	size_t n = 1 + count_children(archive);

	b.v = mk_arena_alloc(a, n * sizeof *b.v);
	b.names = mk_arena_alloc(a, n * sizeof *b.names);
	for (const struct mk_elem *c = mk_elem_first(archive); c != NULL; c = mk_elem_next(c)) {
		struct incoming m = { 0 };
		const char *why = !mk_streq(mk_elem_name(c), "result") ? "they are no results of a query"
			: (m.message = message_of(c, &m.wall_ms)) == NULL ? "they have no message, or no time"
			: is_room ? parse_said(a, user, &m) : parse_result(a, user, &m);
		if (why != NULL) {
			mk_portable_left(p, 1, why);
			continue;
		}
		struct mk_jid *author = NULL;

		if (is_room && mk_jid_parse(mk_strz(mk_elem_attr(c, AUTHOR)), &author) == 0)
			m.e.with = bare_copy(a, &author);
		b.names[b.n] = name_of(p, mk_elem_attr(c, "id"), m.wall_ms);
		b.v[b.n++] = m;
	}
	return b;
}

/* Some sources have only seconds, and an earlier import may have begun that second with a higher id. */
static void keep_new_ones_last(struct batch *b)
{
	uint32_t k = b->n;

	while (k > 0 && !b->names[k - 1].is_found)
		k--;
	for (; k > 0 && k < b->n && b->names[k].text.n != 0; k++) {
		const int64_t before = b->names[k - 1].id;

		if (b->names[k].id <= before && mk_uid_time(b->names[k].id) == mk_uid_time(before))
			b->names[k].id = before + 1;
	}
}

/* Finds the rows that an earlier import has made. */
static enum mk_store_status batch_find(struct mk_store *st, struct owner o, struct batch *b)
{
	enum mk_store_status s = old_ids_match(st, o, b->names, b->n);

	keep_new_ones_last(b);
	for (uint32_t first = 0; s == MK_STORE_OK && first < b->n; first += PAGE) {
		uint32_t n = b->n - first < PAGE ? b->n - first : PAGE;
		struct box_page page;
		int64_t ids[PAGE];

		for (uint32_t k = 0; k < n; k++)
			ids[k] = b->names[first + k].id;
		s = box_get(st, o, ids, n, &page);
		for (uint32_t k = 0, found = 0; s == MK_STORE_OK && k < n && found < page.n; k++)
			if (page.e[found].id == ids[k])
				b->v[first + k].here = &page.e[found++];
	}
	return s;
}

static int batch_mark_retracted(struct mk_store *st, const struct mk_jid *owner, struct batch *b)
{
	struct mk_retractable *v = mk_arena_alloc(mk_store_arena(st), (b->n + 1) * sizeof *v);

	for (uint32_t k = 0; k < b->n; k++)
		v[k] = (struct mk_retractable){ .message = b->v[k].message, .uid = b->names[k].id };
	int r = mk_tombstones_select_retracted(st, owner, v, b->n);
	for (uint32_t k = 0; k < b->n; k++)
		b->v[k].is_retracted = v[k].is_retracted && !is_tombstone(v[k].message);
	return r;
}

static enum mk_store_status import_entry(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	struct incoming *m, const struct named *name, bool is_new)
{
	const struct mam_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *message = m->message;

	/* A time that an id can't encode is stored in the message as <delay/>. */
	if (mk_uid_wall_ms(mk_uid_at(m->wall_ms)) != m->wall_ms) {
		message = mk_elem_copy(a, message);
		mk_delay_add(message, mk_jid_domain(owner), m->wall_ms);
	}
	m->e.id = name->id;
	if (name->text.n != 0 && name->text.n <= OLD_ID_MAX) {
		m->e.flags |= BOX_OLD_ID;
		old_id_set(message, name->text.p);
	}
	m->e.xml = mk_elem_write(a, message);
	const struct mk_str words = c->search ? words_of(a, message) : MK_STR_NONE;
	if (m->here != NULL)
		return box_restore(st, owner_of(owner), &m->e, words);
	box_import(i, owner_of(owner), &m->e, words, is_new);
	return MK_STORE_OK;
}

/* The words of the row that has m's id. */
static struct mk_str words_here(struct mk_arena *a, struct owner o, const struct incoming *m)
{
	const struct mk_elem *message = entry_message(a, o, m->here);

	return message != NULL ? words_of(a, message) : MK_STR_NONE;
}

/* Before the retraction is stored, so that a repeated sync does it again after a failure. */
static enum mk_store_status apply_retraction(struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *message, int64_t id)
{
	const struct mk_retraction r = { .owner = user, .message = message, .uid = id,
		.domain = mk_jid_domain(user) };
	enum mk_store_status s = mk_retraction_target(message, NULL) != NULL ? retract_missed(st, &r)
		: MK_STORE_OK;

	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

/* Takes the messages that are new, and the tombstones of those that were retracted meanwhile. */
static int import_news(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct batch *b,
	struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct owner o = owner_of(user);
	int64_t purged;
	enum mk_store_status s = purged_last(st, o, &purged);

	s = s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
	for (uint32_t k = 0; s == MK_STORE_OK && k < b->n; k++) {
		struct incoming *m = &b->v[k];
		if (m->here != NULL) {
			if (words_of(a, m->message).n != 0 || words_here(a, o, m).n == 0)
				continue;
			if (!mk_portable_is_trial(p))
				s = box_replace(st, o, m->here, mk_elem_write(a, m->message));
		} else if (b->names[k].is_found || b->names[k].id <= purged || m->is_retracted) {
			b->names[k].is_found = true;
			mk_portable_left(p, 1, "they were deleted here");
			continue;
		} else if (!mk_portable_is_trial(p)) {
			if (b->lacks_tombstones)
				s = apply_retraction(st, user, m->message, b->names[k].id);
			if (s == MK_STORE_OK)
				s = import_entry(i, st, user, m, &b->names[k], false);
		}
		mk_portable_took(p, 1);
	}
	return mk_store_code(s);
}

/* Purged messages come back. A retraction is the decision of the author, so it stays. */
static int import_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct batch *b,
	struct mk_portable *p)
{
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; s == MK_STORE_OK && k < b->n; k++) {
		struct incoming *m = &b->v[k];
		const struct mk_elem *here = m->here != NULL
			? entry_message(mk_store_arena(st), owner_of(user), m->here) : NULL;

		if (here != NULL ? is_tombstone(here) && !is_tombstone(m->message) : m->is_retracted) {
			mk_portable_left(p, 1, "they were retracted here");
			continue;
		}
		if (here == NULL && !mk_portable_is_trial(p))
			s = import_entry(i, st, user, m, &b->names[k], mk_portable_is_new(p));
		mk_portable_took(p, 1);
	}
	return mk_store_code(s);
}

static int import_prefs(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct prefs prefs = { 0 };
	enum mk_store_status s = MK_STORE_OK;

	if (prefs_parse(i, e, &prefs) != 0) {
		mk_portable_left(p, 1, "these archive preferences are invalid");
		return 0;
	}
	if (!mk_portable_is_trial(p))
		s = prefs_write(st, user, &prefs);
	prefs_clear(&prefs);
	if (s == MK_STORE_OK)
		mk_portable_took(p, 1);
	return mk_store_code(s);
}

static int remove_prefs(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *, struct mk_portable *p)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };

	mk_portable_took(p, 1);
	return mk_portable_is_trial(p) ? 0 : mk_store_failure(mk_delete(st, &archive_prefs, key));
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	struct batch b = batch_parse(a, user, e, p);
	bool is_new = mk_portable_is_new(p);
	int r = is_new ? 0 : mk_store_code(batch_find(st, owner_of(user), &b));

	if (r == 0)
		r = batch_mark_retracted(st, user, &b);
	if (r == 0 && mk_portable_is_sync(p)) {
		r = import_news(i, st, user, &b, p);
	} else if (r == 0) {
		r = import_all(i, st, user, &b, p);
	}
	if (r == 0 && !mk_portable_is_trial(p))
		old_ids_append(i, a, owner_of(user), b.names, b.n);
	return r;
}

/* Up to 0.2.0, an import from MongooseIM's SQL dropped the sender of outgoing messages. */
static bool lacks_sender(struct mk_arena *a, struct owner o, const struct incoming *m)
{
	const struct mk_elem *here = m->here != NULL ? entry_message(a, o, m->here) : NULL;

	return here != NULL && mk_elem_attr(here, "from") == NULL && mk_elem_attr(m->message, "from") != NULL;
}

static int add_senders(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct batch b = batch_parse(mk_store_arena(st), user, e, p);
	const struct owner o = owner_of(user);
	enum mk_store_status s = batch_find(st, o, &b);

	for (uint32_t k = 0; s == MK_STORE_OK && k < b.n; k++) {
		if (!lacks_sender(mk_store_arena(st), o, &b.v[k]))
			continue;
		if (!mk_portable_is_trial(p))
			s = box_add_sender(st, o, b.v[k].here->id, mk_elem_attr(b.v[k].message, "from"));
		mk_portable_took(p, 1);
	}
	return mk_store_code(s);
}

static int compare(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	struct batch b = batch_parse(a, user, e, p);
	int r = mk_store_code(batch_find(st, owner_of(user), &b));

	for (uint32_t k = 0; r == 0 && k < b.n; k++) {
		const struct incoming *m = &b.v[k];
		const struct named *name = &b.names[k];
		if (m->here != NULL && (name->is_found || name->text.n == 0) &&
		    !lacks_sender(a, owner_of(user), m) &&
		    mk_str_eq(words_of(a, m->message), words_here(a, owner_of(user), m)))
			continue;
		mk_portable_differs(p, name->text.n != 0 ? name->text.p
			: mk_arena_printf(a, "%lld", (long long)name->id), m->here == NULL);
	}
	mk_portable_took(p, b.n);
	return r;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes archive[] = { { "archive", NS_ARCHIVE, 1 }, { 0 } };
	static const struct mk_portable_takes prefs[] = { { "prefs", NS_MAM, 0 }, { 0 } };
	static const struct mk_portable_svc of_archive = { .size = sizeof of_archive,
		.what = "archived messages", .takes = archive, .write = write, .read = read,
		.of_rooms = true, .write_room = write, .compare = compare, .add_senders = add_senders,
		.why_kept = "archives expire at the source",
		.tables = "archive_purged history_deletion" };
	static const struct mk_portable_svc of_prefs = { .size = sizeof of_prefs,
		.what = "archive preferences", .takes = prefs, .write = put_prefs, .read = import_prefs,
		.remove = remove_prefs,
		.tables = "archive_prefs" };
	int r = mk_service_offer(i, "portable", 1, &of_prefs);

	if (r >= 0)
		r = mk_service_offer(i, "portable", 1, &retention_portable);
	return r < 0 ? r : mk_service_offer(i, "portable", 1, &of_archive);
}
