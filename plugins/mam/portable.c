/*
 * mam/portable.c - archives that come from another server, or go there (XEP-0227 4.11)
 *
 * Ids are ours: numbers with the time in them. Those that we once gave are kept, so that clients go on where
 * they were; others are made of the time and the id that another server gave.
 */
#include "mam.h"

#include <meerkat/svc/portable.h>

#define NS_ARCHIVE "urn:xmpp:pie:0#mam"
#define PAGE 500

/* ---- writing --------------------------------------------------------------------------------------- */

struct place { bool has_begun, is_open; int64_t after; };

static int put_prefs(struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct prefs prefs;
	enum mk_store_status s = prefs_read(st, user, &prefs);

	if (s == MK_STORE_OK && (prefs.dflt != PREFS_ALWAYS || prefs.always != NULL || prefs.never != NULL))
		mk_portable_put(p, prefs_elem(mk_store_arena(st), NS_MAM, &prefs));
	if (s == MK_STORE_OK)
		prefs_clear(&prefs);
	return code_of(s);
}

static void put_result(struct mk_arena *a, struct mk_portable *p, struct owner o, const struct entry *e)
{
	struct mk_elem *result = mk_elem_new(a, "result", NS_MAM), *forwarded;
	struct mk_elem *message = entry_message(a, o, e);

	if (message == NULL)
		return;                        /* it is gone                            */
	mk_elem_set_int(result, "id", e->id);
	forwarded = mk_elem_add(result, "forwarded", NS_FORWARD);
	mk_delay_add(forwarded, MK_STR_NONE, mk_uid_time(e->id));
	mk_elem_adopt(forwarded, message);
	mk_portable_put(p, result);
}

static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct place *at = mk_portable_state(p, sizeof *at);
	struct box_range r = { .after = at->has_begun ? at->after : INT64_MIN, .before = INT64_MAX,
		.limit = PAGE };
	struct box_page page = { 0 };
	enum mk_store_status s;
	int err = at->has_begun ? 0 : put_prefs(st, user, p);

	(void)i;
	if (err < 0)
		return err;
	s = box_read(st, owner_of_account(user), &r, &page);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : code_of(s);
	if (page.n != 0 && !at->is_open) {
		mk_portable_open(p, mk_elem_new(mk_store_arena(st), "archive", NS_ARCHIVE));
		at->is_open = true;
	}
	for (uint32_t k = 0; k < page.n; k++)
		put_result(mk_store_arena(st), p, owner_of_account(user), &page.e[k]);
	at->has_begun = true;
	if (page.n != 0)
		at->after = page.e[page.n - 1].id;
	if (page.more && page.n != 0)
		return 1;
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

/* One of ours tells the time itself. */
static int64_t id_of(struct mk_portable *p, const char *id, int64_t wall_ms)
{
	int64_t uid;

	if (id != NULL && mk_parse_int(mk_strz(id), 1, INT64_MAX, &uid) == 0 &&
	    mk_uid_time(uid) / 1000 == wall_ms / 1000)
		return uid;
	return mk_portable_uid(p, wall_ms, mk_strz(id != NULL ? id : ""));
}

/* What tells one entry of an archive. */
static const struct mk_elem *message_of(const struct mk_elem *result, int64_t *wall_ms)
{
	const struct mk_elem *forwarded = mk_elem_child(result, "forwarded", NS_FORWARD), *message;

	message = forwarded != NULL ? mk_elem_child(forwarded, "message", "jabber:client") : NULL;
	return message != NULL && mk_delay_find(forwarded, MK_STR_NONE, wall_ms) == 0 ? message : NULL;
}

static void import_entry(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, struct entry *e,
	const struct mk_elem *message, int64_t wall_ms, struct mk_portable *p)
{
	const struct mam_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);

	/* What an id can't tell stands in the message. */
	if (mk_uid_wall_ms(mk_uid_at(wall_ms)) != wall_ms) {
		struct mk_elem *copy = mk_elem_copy(a, message);
		mk_delay_add(copy, mk_jid_domain(owner), wall_ms);
		message = copy;
	}
	e->xml = mk_elem_write(a, message);
	if (!mk_portable_is_trial(p))
		box_import(i, owner_of(owner), e, c->search ? words_of(a, message) : MK_STR_NONE,
			mk_portable_is_new(p));
}

/* Of a room: who has said it is known by his address in the room, and, to some, by his own. */
static const char *import_said(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *result, struct mk_portable *p)
{
	const struct mk_elem *x, *item;
	struct mk_jid *author = NULL;
	struct entry e = { 0 };
	struct mk_elem *message;
	int64_t wall_ms;
	const char *from;

	if (message_of(result, &wall_ms) == NULL)
		return "they have no message, or no time";
	message = mk_elem_copy(mk_store_arena(st), message_of(result, &wall_ms));
	from = mk_elem_attr(message, "from");
	if (from == NULL || !is_user(room, from))
		return "they are not from somebody in the room";
	mk_elem_set(message, "to", NULL);
	mk_elem_set(message, "type", "groupchat");
	x = mk_elem_child(message, "x", "http://jabber.org/protocol/muc#user");
	item = x != NULL ? mk_elem_child(x, "item", NULL) : NULL;
	if (item != NULL && mk_elem_attr(item, "jid") != NULL &&
	    mk_jid_parsez(mk_elem_attr(item, "jid"), &author) == 0)
		e.with = mk_jid_bare(author);
	e.id = id_of(p, mk_elem_attr(result, "id"), wall_ms);
	import_entry(i, st, room, &e, message, wall_ms, p);
	mk_jid_unref(&author);
	return NULL;
}

/* NULL, or why not. */
static const char *import_result(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *result, struct mk_portable *p)
{
	const char *from, *to;
	struct mk_jid *other = NULL;
	struct entry e = { 0 };
	int64_t wall_ms;
	const struct mk_elem *message = message_of(result, &wall_ms);

	if (message == NULL)
		return "they have no message, or no time";
	from = mk_elem_attr(message, "from");
	to = mk_elem_attr(message, "to");
	if (from == NULL || (is_user(user, from) && to != NULL))
		e.flags = BOX_OUT;
	if (mk_jid_parsez((e.flags & BOX_OUT ? to : from) != NULL ? (e.flags & BOX_OUT ? to : from)
		: mk_jid_full(user), &other) < 0)
		return "they are from or to what is no address";
	if (mk_streq(mk_elem_attr(message, "type"), "groupchat"))
		e.flags |= BOX_GROUPCHAT;
	e.id = id_of(p, mk_elem_attr(result, "id"), wall_ms);
	e.with = mk_jid_bare(other);
	import_entry(i, st, user, &e, message, wall_ms, p);
	mk_jid_unref(&other);
	return NULL;
}

static int import_prefs(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct prefs prefs = { 0 };
	enum mk_store_status s = MK_STORE_OK;

	if (prefs_parse(i, e, &prefs) != 0) {
		mk_portable_left(p, 1, "these preferences are none that a user can have");
		return 0;
	}
	if (!mk_portable_is_trial(p)) {
		s = prefs_write(st, user, &prefs);
		prefs_forget_soon(i, user);
	}
	prefs_clear(&prefs);
	if (s == MK_STORE_OK)
		mk_portable_took(p, 1);
	return code_of(s);
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	bool is_room = mk_claim_domain(user).n != 0;
	uint32_t n = 0;

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		const char *why = !mk_streq(mk_elem_name(c), "result") ? "they are no results of a query"
			: is_room ? import_said(i, st, user, c, p) : import_result(i, st, user, c, p);
		if (why != NULL)
			mk_portable_left(p, 1, why);
		else
			n++;
	}
	mk_portable_took(p, n);
	return 0;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes archive[] = { { "archive", NS_ARCHIVE, 1 }, { 0 } };
	static const struct mk_portable_takes prefs[] = { { "prefs", NS_MAM, 0 }, { 0 } };
	static const struct mk_portable_svc of_archive = { .size = sizeof of_archive,
		.what = "archived messages", .takes = archive, .write = write, .read = read,
		.of_rooms = true };
	static const struct mk_portable_svc of_prefs = { .size = sizeof of_prefs,
		.what = "archive preferences", .takes = prefs, .read = import_prefs };
	int r = mk_service_offer(i, "portable", 1, &of_archive);

	return r < 0 ? r : mk_service_offer(i, "portable", 1, &of_prefs);
}
