/*
 * mam/retract.c - tombstones in the place of what was retracted (XEP-0424 5)
 *
 * In jobs. A client names the message by its id; clients of before version 0.4 name its
 * origin-id, inside a fastening (XEP-0422), and those made for MongooseIM its id in the
 * archive. In a room it names the room's id, but Converse the sender's. The tombstone is in the namespace
 * that the retraction used.
 *
 * A retraction or correction that storage can't carry out is appended to a table of its own, like a
 * message, and carried out from there later.
 */
#include <meerkat/compact.h>
#include <stdatomic.h>

#include "../lib/text/text.h"
#include "moved.h"

#define NS_MUC_USER "http://jabber.org/protocol/muc#user"
#define NS_MODERATE "urn:xmpp:message-moderate:1"

struct wish { const char *xmlns, *id; };

/* What is to be done in one archive. */
struct retraction {
	struct owner owner;
	const struct mk_jid *account;  /* the same, if `message` is set         */
	struct mk_str with;            /* the other side's bare JID             */
	int64_t uid;                   /* of the retracting message             */
	const char *by_id;             /* its attribute                         */
	bool is_in;                    /* the owner has sent it                 */
	struct wish wish;
	const struct mk_elem *message; /* the retracting one, if it is known    */
	bool names_own_id;             /* a room has no such place              */
	bool *is_too_far;              /* set if a version may be beyond REACH; or NULL */
};

/* What s retracts, or xmlns NULL. */
static struct wish wish_of(const struct mk_stanza *s)
{
	struct wish w = { NULL, NULL };

	w.id = mk_retraction_target(mk_stanza_elem(s), &w.xmlns);
	if (w.id == NULL)
		w.xmlns = NULL;
	return w;
}

bool is_retraction(const struct mk_stanza *s)
{
	/* A login gets its contacts' last PEP items as compact headlines, which wish_of would parse. */
	if (mk_stanza_type(s) == MK_TYPE_HEADLINE &&
	    mk_stanza_child(s, "retract", "urn:xmpp:message-retract:1") == NULL &&
	    mk_stanza_child(s, "apply-to", "urn:xmpp:fasten:0") == NULL)
		return false;
	return wish_of(s).xmlns != NULL;
}

bool can_skip(struct mk_str xml, const char *id)
{
	size_t n = strlen(id);

	if (n == 0 || strpbrk(id, "&<>'\"") != NULL)
		return false;
	for (const char *p; xml.n >= n && (p = memchr(xml.p, *id, xml.n - n + 1)) != NULL;) {
		if (memcmp(p, id, n) == 0)
			return false;
		xml.n -= (size_t)(p + 1 - xml.p);
		xml.p = p + 1;
	}
	return true;
}

bool is_tombstone(const struct mk_elem *message)
{
	return mk_elem_child(message, "retracted", NS_RETRACT) != NULL ||
	       mk_elem_child(message, "retracted", NS_RETRACT_0) != NULL ||
	       mk_elem_child(message, "retracted", NS_RETRACT_ESL) != NULL;
}

/* In an account's archive, all occupants of a room have the same peer. */
bool is_same_author(struct owner o, const struct entry *e, const struct mk_elem *message,
	const struct mk_elem *other)
{
	bool is_enough = owner_is_room(o) ? e->with.n != 0 : (e->flags & BOX_OUT) ||
		(!(e->flags & BOX_GROUPCHAT) && mk_elem_child(message, "x", NS_MUC_USER) == NULL);

	return is_enough || mk_streq(mk_elem_attr(message, "from"), mk_elem_attr(other, "from"));
}

static bool names_place(const struct retraction *t)
{
	return strcmp(t->wish.xmlns, NS_RETRACT_ESL) == 0 ||
	       (strcmp(t->wish.xmlns, NS_RETRACT) == 0 && owner_is_room(t->owner) && !t->names_own_id);
}

/* A room's message in an account's archive: only its author and the room can name it. */
static bool is_named_in_room(const struct retraction *t, const struct entry *e, const struct mk_elem *message)
{
	return t->message != NULL && mk_retraction_select(
		&(struct mk_retraction){ .owner = t->account, .message = t->message },
		&(struct mk_retractable){ .message = message, .uid = e->id }, 1);
}

/* The message of e, if it is a version of the one that t names; else NULL. */
static struct mk_elem *find_in(const struct retraction *t, const struct entry *e, struct mk_arena *a)
{
	const struct wish *w = &t->wish;
	bool by_place = names_place(t);
	const struct mk_elem *named, *tomb;
	struct mk_elem *message;

	if (e->xml.n == 0 || (!by_place && can_skip(e->xml, w->id)) ||
	    mk_elem_read(a, e->xml, &message) < 0)
		return NULL;
	if (e->flags & BOX_GROUPCHAT)
		return is_named_in_room(t, e, message) ? message : NULL;
	/* In a room, subjects and retractions stay. */
	if (owner_is_room(t->owner) && strcmp(w->xmlns, NS_RETRACT) == 0 &&
	    (mk_retraction_target(message, NULL) != NULL ||
	     (mk_elem_child(message, "subject", NULL) != NULL &&
	      mk_elem_child(message, "body", NULL) == NULL)))
		return NULL;
	if (strcmp(w->xmlns, NS_RETRACT) == 0 && mk_streq(corrected_id(message), w->id))
		return message;
	named = message;
	if (strcmp(w->xmlns, NS_RETRACT_0) == 0) {
		tomb = mk_elem_child(message, "retracted", NS_RETRACT_0);
		named = mk_elem_child(tomb != NULL ? tomb : message, "origin-id", NS_SID);
	}
	return by_place || (named != NULL && mk_streq(mk_elem_attr(named, "id"), w->id))
		? message : NULL;
}

/* Who wrote it in a room, and who has moderated it. */
static void keep_room_elements(const struct retraction *t, const struct mk_elem *message,
	struct mk_elem *tomb, struct mk_elem *retracted)
{
	const struct mk_elem *c = t->with.n == 0 && t->message != NULL
		? mk_elem_child(t->message, "retract", NS_RETRACT) : NULL;

	if (c != NULL && (c = mk_elem_child(c, "moderated", NS_MODERATE)) != NULL)
		mk_elem_add_copy(retracted, c);
	for (c = mk_elem_first(message); owner_is_room(t->owner) && c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "occupant-id", "urn:xmpp:occupant-id:0") || mk_elem_is(c, "x", NS_MUC_USER))
			mk_elem_add_copy(tomb, c);
}

static struct mk_elem *tombstone(const struct retraction *t, const struct mk_elem *message,
	struct mk_arena *a)
{
	const struct wish *w = &t->wish;
	static const char *const kept[] = { "from", "to", "type", "id" };
	struct mk_elem *tomb = mk_elem_new(a, "message", "jabber:client"), *x, *id;
	char stamp[32];

	for (size_t k = 0; k < sizeof kept / sizeof *kept; k++)
		mk_elem_set(tomb, kept[k], mk_elem_attr(message, kept[k]));
	x = mk_elem_add(tomb, "retracted", w->xmlns);
	mk_time_format(stamp, mk_uid_time(t->uid));
	mk_elem_set(x, "stamp", stamp);
	if (strcmp(w->xmlns, NS_RETRACT) == 0) {
		mk_elem_set(x, "id", t->by_id);
		keep_room_elements(t, message, tomb, x);
		return tomb;
	}
	id = mk_elem_add(x, strcmp(w->xmlns, NS_RETRACT_0) == 0 ? "origin-id" : "stanza-id", NS_SID);
	mk_elem_set(id, "id", w->id);
	if (strcmp(w->xmlns, NS_RETRACT_ESL) == 0)
		mk_elem_set_str(id, "by", owner_address(a, t->owner));
	return tomb;
}

struct applying {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct retraction *t;
	enum mk_store_status status;
	bool is_found, lacks_original;
	uint32_t seen;
};

static bool apply_to(void *arg, const struct entry *e)
{
	struct applying *x = arg;
	const struct retraction *t = x->t;
	struct mk_arena *a = mk_store_arena(x->st);
	const struct mk_elem *was = !(e->flags & BOX_OUT) == !t->is_in ? find_in(t, e, a) : NULL;

	x->seen++;
	if (was == NULL)
		return true;
	x->is_found = true;
	if (is_tombstone(was)) {
		/* By the other side's job; ours knows our words. That side may have purged
		 * the versions before a correction. */
		x->status = text_forget(x->st, t->owner, e->id);
		return x->status <= MK_STORE_NOTFOUND && corrected_id(was) != NULL;
	}
	x->status = versions_replace(x->st, t->owner, e, tombstone(t, was, a), t->uid, &x->lacks_original);
	if (x->status == MK_STORE_OK && x->inst != NULL)
		mk_metric_add(x->inst, RETRACTED, 1);
	return false;
}

static enum mk_store_status search(struct applying *x)
{
	const struct retraction *t = x->t;
	struct box_range r = { .after = INT64_MIN, .before = t->uid, .with = t->with, .limit = REACH,
		.backward = true, .needs_texts = true };
	int64_t id;

	if (names_place(t)) {
		enum mk_store_status s = id_find(x->st, t->owner, t->wish.id, &id);

		if (s != MK_STORE_OK || id <= 0 || id == INT64_MAX || id == t->uid)
			return s;
		r.after = id - 1;
		r.before = id + 1;
	}
	enum mk_store_status s = box_each(x->st, t->owner, &r, apply_to, x);

	return s != MK_STORE_OK ? s : x->status;
}

/* Puts the tombstone in the place of the message, if the archive has that. Without a wish, t has a
 * correction, and the search forgets the version before it. */
static enum mk_store_status apply(struct mk_inst *i, struct mk_store *st, const struct retraction *t)
{
	struct retraction wanted = *t;
	struct applying x = { .inst = i, .st = st, .t = &wanted };

	if (t->wish.id == NULL)
		return versions_correct(st, t->owner, &(struct entry){ .id = t->uid, .with = t->with,
			.flags = t->is_in ? BOX_OUT : 0 }, t->message);
	const enum mk_store_status s = search(&x);

	if (t->is_too_far != NULL)
		*t->is_too_far = x.is_found ? x.lacks_original : x.seen == REACH;
	wanted.names_own_id = s <= MK_STORE_NOTFOUND && !x.is_found && owner_is_room(t->owner) &&
		t->with.n != 0 && strcmp(t->wish.xmlns, NS_RETRACT) == 0;
	return wanted.names_own_id ? search(&x) : s;
}

static bool is_final(enum mk_store_status s)
{
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND || s == MK_STORE_INVALID;
}

/* ev has a retraction. */
static struct retraction retraction_of(const struct mk_ev_stanza *ev, bool is_in)
{
	const char *by_id = mk_stanza_id(ev->stanza);

	return (struct retraction){ .owner = owner_of_account(is_in ? ev->from : ev->to),
		.with = mk_jid_bare(is_in ? ev->to : ev->from), .uid = mk_stanza_uid(ev->stanza),
		.is_in = is_in, .wish = wish_of(ev->stanza), .by_id = by_id != NULL ? by_id : "",
		.account = is_in ? ev->from : ev->to, .message = mk_stanza_elem(ev->stanza) };
}

/* A sender of this server is answered by her own archive. A room could remove an occupant for an error. */
static bool may_answer(const struct mk_ev_stanza *ev, bool is_in)
{
	return !mk_ev_is_replay(ev) && mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT &&
	       (is_in || (mk_domain_type(ev->from) == NULL &&
	                  mk_stanza_child(ev->stanza, "x", NS_MUC_USER) == NULL));
}

bool retract(struct mk_inst *i, struct mk_store *st, const struct mk_ev_stanza *ev, bool is_in)
{
	struct retraction t = retraction_of(ev, is_in);
	bool is_too_far = false;

	/* The core notes it only later. A row that another node writes after our search must find it. */
	if (t.wish.id != NULL)
		mk_retraction_note(NULL, &(struct mk_retraction){ .owner = t.account, .message = t.message,
			.uid = t.uid });
	t.is_too_far = &is_too_far;
	if (!is_final(apply(i, st, &t)))
		return false;
	/* The retraction goes on, because apps can still hide the message. */
	if (is_too_far && may_answer(ev, is_in))
		mk_send_error(ev->stanza, ev->to, MK_ERR_NOT_ACCEPTABLE,
			"The message is too far back to be deleted from the archive");
	return true;
}

static struct mk_str bare_attr(const struct mk_elem *message, const char *name, const struct mk_jid *dflt)
{
	const char *address = mk_elem_attr(message, name);

	return address != NULL ? (struct mk_str){ address, strcspn(address, "/") } : mk_jid_bare(dflt);
}

/* A room was destroyed while this plugin was off. */
static enum mk_store_status delete_until(struct mk_store *st, struct owner o, int64_t id)
{
	enum mk_store_status s = see_appended(st, o);

	if (s == MK_STORE_OK)
		s = box_delete(st, o, &(struct entry){ .id = id }, 1);
	if (s == MK_STORE_OK)
		s = days_delete_of(st, o, id);
	if (s == MK_STORE_OK)
		s = runs_delete(st, o, id + 1);
	return s == MK_STORE_OK ? moved_delete(st, o, id + 1) : s;
}

enum mk_store_status retract_missed(struct mk_store *st, const struct mk_retraction *r)
{
	struct retraction t = { .owner = { r->domain, mk_jid_bare(r->owner) }, .account = r->owner,
		.with = r->author, .uid = r->uid, .message = r->message };

	if (r->message == NULL)
		return delete_until(st, t.owner, r->uid);
	t.by_id = mk_elem_attr(r->message, "id");
	t.wish.id = mk_retraction_target(r->message, &t.wish.xmlns);
	if (mk_str_eq(r->domain, mk_jid_domain(r->owner))) {
		t.owner = owner_of_account(r->owner);
		t.is_in = mk_str_eq(bare_attr(r->message, "from", r->owner), mk_jid_bare(r->owner));
		t.with = bare_attr(r->message, t.is_in ? "to" : "from", r->owner);
	}
	return apply(instance_of(t.owner), st, &t);
}

enum mk_store_status retract_catch_up(struct mk_store *st)
{
	return mk_retractions_catch_up(st, MK_IN_ARCHIVE, retract_missed);
}

/* ---- retractions that wait for storage -------------------------------------------------------- */

#define PENDING_PAGE 100               /* in a step                             */

enum { DOMAIN, USER, UID, IS_IN, WITH, XMLNS, TARGET, BY_ID, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[UID] = { "id", MK_INT, MK_COL_SORT },
	[IS_IN] = { "is_own", MK_INT, MK_COL_SORT },
	[WITH] = { "peer", MK_TEXT, 0 },
	[XMLNS] = { "xmlns", MK_TEXT, 0 },
	[TARGET] = { "target", MK_TEXT, 0 },
	[BY_ID] = { "by_id", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table archive_retracting = { .size = sizeof archive_retracting, .version = 1,
	.name = "archive_retracting", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE, .feature = "archive",
	.addresses = MK_ADDRESSES(
		{ "peer by_id", MK_ADDRESS_KEPT, "the archive of another user or of a room" },
		{ "xmlns target", MK_ADDRESS_NONE, NULL }) };

/* The table is read only while this is set. An earlier process may have left rows. */
static atomic_bool may_have_rows = true;

/* ev may be NULL. */
static void append_row(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct retraction *t)
{
	struct mk_value row[COLUMNS] = { mk_text(t->owner.domain), mk_text(t->owner.user), mk_int(t->uid),
		mk_int(t->is_in), mk_text(t->with) };
	struct mk_arena *a = mk_turn_arena();
	const bool is_correction = t->wish.id == NULL;

	/* A correction's row has its outline in BY_ID. Release 0.4.0 would retract the TARGET, so that is
	 * the correction's own place, which no earlier message has as its id. */
	row[XMLNS] = mk_textz(is_correction ? NS_CORRECT : t->wish.xmlns);
	row[TARGET] = mk_textz(is_correction ? mk_arena_printf(a, "%lld", (long long)t->uid) : t->wish.id);
	row[BY_ID] = is_correction ? mk_text(mk_elem_write(a, mk_retraction_outline(a, t->message)))
		: mk_textz(t->by_id);
	mk_append(i, ev, &archive_retracting, row);
	atomic_store(&may_have_rows, true);
}

void retract_later(struct mk_inst *i, const struct mk_ev_stanza *ev, bool is_in)
{
	const struct retraction t = retraction_of(ev, is_in);

	/* The journal may not have it yet. In stanza_in it is still open. */
	if (!is_in)
		mk_stanza_keep(ev->stanza);
	/* Our table lacks the author of a room's message. */
	if (t.wish.id != NULL && mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT)
		mk_retraction_postpone(ev, &(struct mk_retraction){ .owner = t.account, .message = t.message,
			.uid = t.uid }, MK_IN_ARCHIVE);
	else
		append_row(i, ev, &t);
}

/* False if storage has failed again. */
static bool apply_row(struct mk_inst *i, struct mk_store *st, const struct mk_value *v)
{
	struct retraction t = { .owner = { mk_value_str(&v[DOMAIN]), mk_value_str(&v[USER]) },
		.with = mk_value_str(&v[WITH]), .uid = v[UID].as.i, .is_in = v[IS_IN].as.i != 0,
		.wish = { column_text(st, &v[XMLNS]), column_text(st, &v[TARGET]) },
		.by_id = column_text(st, &v[BY_ID]) };
	struct mk_elem *outline;

	if (mk_streq(t.wish.xmlns, NS_CORRECT) &&
	    mk_elem_read(mk_store_arena(st), mk_strz(t.by_id), &outline) == 0) {
		t.wish.id = NULL;
		t.message = outline;
	}
	return is_final(apply(i, st, &t)) && is_final(mk_delete(st, &archive_retracting, v));
}

void retract_step(struct mk_inst *i, struct mk_store *st)
{
	struct mk_rows rows = { 0 };

	retract_catch_up(st);
	if (!atomic_exchange(&may_have_rows, false))
		return;
	bool is_done = mk_append_wait(st, &archive_retracting, mk_append_mark(&archive_retracting)) ==
		MK_STORE_OK &&
		is_final(mk_scan(st, &archive_retracting, MK_STR_NONE, NULL, PENDING_PAGE, &rows));
	for (uint32_t k = 0; is_done && k < rows.n; k++)
		is_done = apply_row(i, st, rows.row[k].v);
	if (!is_done || rows.more)
		atomic_store(&may_have_rows, true);
}

/* ---- in rooms ---------------------------------------------------------------------------------- */

struct in_room {
	struct retraction t;           /* its texts are in arena, or of room    */
	struct mk_arena *arena;
	struct mk_jid *room;
	struct mk_entity *held;        /* or NULL                               */
	bool is_done;
};

static void room_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct in_room *r = data;

	r->is_done = is_final(apply(i, st, &r->t));
}

static void room_done(struct mk_inst *i, void *data)
{
	struct in_room *r = data;

	if (!r->is_done)
		append_row(i, NULL, &r->t);
	if (r->held != NULL)
		mk_entity_release(r->held);
	mk_jid_unref(&r->room);
	mk_arena_free(&r->arena);
	mk_free(r);
}

static void start_in_room(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *sent,
	struct mk_str author, struct wish w)
{
	struct in_room *r = mk_alloc(sizeof *r);

	r->arena = mk_arena_new();
	r->room = mk_jid_ref(room);
	r->t = (struct retraction){ .owner = owner_of(r->room), .uid = mk_stanza_uid(sent),
		.by_id = mk_stanza_id(sent) != NULL ? mk_arena_strdup(r->arena, mk_stanza_id(sent)) : "",
		.with = mk_strz(mk_arena_strndup(r->arena, author.p, author.n)),
		.wish = { w.xmlns, w.id != NULL ? mk_arena_strdup(r->arena, w.id) : NULL },
		.message = w.id == NULL ? mk_retraction_outline(r->arena, mk_stanza_elem(sent)) : NULL };
	/* A query that follows finds the tombstone. */
	r->held = mk_entity_find(room);
	if (r->held != NULL)
		mk_entity_hold(r->held);
	mk_job(i, room_work, room_done, r);
}

void retract_in_room(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *sent,
	struct mk_str author)
{
	const struct wish w = wish_of(sent);

	if (w.xmlns != NULL && author.n != 0 && mk_retraction_is_enabled(
		&(struct mk_retraction){ .owner = room, .message = mk_stanza_elem(sent) }))
		start_in_room(i, room, sent, author, w);
}

void correct_in_room(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *sent,
	struct mk_str author)
{
	if (author.n != 0 && corrected_id(mk_stanza_elem(sent)) != NULL)
		start_in_room(i, room, sent, author, (struct wish){ NULL, NULL });
}
