/*
 * mam/versions.c - a retraction covers all versions of a message: the original and its corrections (XEP-0308)
 *
 * A search finds only the newest.
 *
 * In jobs. Versions have the same peer and direction. A correction names the original or, from some clients,
 * the correction before it. Their tombstones keep that, so a second attempt finds the same versions.
 */
#include <meerkat/map.h>
#include <meerkat/svc/upload.h>

#include "../lib/first-giver/first_giver.h"
#include "mam.h"

struct versions {
	struct mk_store *st;
	struct mk_arena *arena;        /* outlasts the walks                    */
	bool (*fn)(struct versions *v, const struct entry *e, const struct mk_elem *message);
	struct owner owner;
	const struct entry *named;
	const struct mk_elem *tombstone;       /* or the correction or error; it has their author */
	int64_t until;
	struct mk_map ids;             /* those by which a correction can name one */
	const char *corrected;         /* the id that the oldest one so far corrects, or NULL */
	int64_t oldest;
	uint32_t seen;
	enum mk_store_status status;
};

const char *corrected_id(const struct mk_elem *message)
{
	const struct mk_elem *e = mk_elem_child(message, "replace", NS_CORRECT);

	return e != NULL ? mk_elem_attr(e, "id") : NULL;
}

static bool has_id(const struct versions *v, const char *id)
{
	return id != NULL && mk_map_get(&v->ids, mk_strz(id)) != NULL;
}

static void add_id(struct versions *v, const char *id)
{
	if (id != NULL && !has_id(v, id))
		mk_map_add(&v->ids, mk_arena_alloc(v->arena, sizeof(struct mk_map_item)),
			mk_str_copy(v->arena, mk_strz(id)));
}

static bool visit(void *arg, const struct entry *e)
{
	struct versions *v = arg;
	const struct mk_elem *message = (e->flags & BOX_OUT) == (v->named->flags & BOX_OUT)
		? entry_message(mk_store_arena(v->st), v->owner, e) : NULL;

	v->seen++;
	return message == NULL || !is_same_author(v->owner, e, message, v->tombstone) ||
	       (v->fn(v, e, message) && v->status == MK_STORE_OK);
}

/* Calls fn for the author's messages in the range, until it returns false. */
static void walk(struct versions *v, struct box_range r,
	bool (*fn)(struct versions *v, const struct entry *e, const struct mk_elem *message))
{
	enum mk_store_status s;

	r.with = v->named->with;
	r.limit = REACH;
	r.needs_texts = true;
	v->fn = fn;
	if (v->status == MK_STORE_OK && (s = box_each(v->st, v->owner, &r, visit, v)) != MK_STORE_OK)
		v->status = s;
}

static bool find_oldest(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	if (mk_streq(mk_elem_attr(message, "id"), v->corrected) ||
	    mk_streq(corrected_id(message), v->corrected)) {
		v->oldest = e->id;
		v->corrected = corrected_id(message) != NULL
			? mk_arena_strdup(v->arena, corrected_id(message)) : NULL;
	}
	return v->corrected != NULL;
}

/* The room's own archive does this for a member's copy. */
static bool delete_files(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	const struct mk_str owner = owner_address(mk_store_arena(v->st), v->owner);
	const bool is_own = e->flags & BOX_OUT;
	const struct mk_upload_svc *svc;
	struct mk_jid *author = NULL;
	struct mk_inst *upload;
	int r = 0;

	if (!(e->flags & BOX_GROUPCHAT) && mk_jid_parse(is_own ? owner : e->with, &author) == 0 &&
	    (svc = service_at(mk_jid_domain(author), "upload", &upload)) != NULL &&
	    svc->message_deleted != NULL)
		r = svc->message_deleted(upload, v->st, author, is_own ? e->with : owner, message);
	mk_jid_unref(&author);
	return r == 0;
}

static void replace(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	struct mk_arena *a = mk_store_arena(v->st);
	struct mk_elem *tombstone = mk_elem_copy(a, v->tombstone);

	/* The other side's job may have replaced it; only ours knows our words. */
	if (is_tombstone(message) && e != v->named) {
		v->status = text_forget(v->st, v->owner, e->id);
		return;
	}
	/* First, because only the message names them. */
	if (!delete_files(v, e, message)) {
		v->status = MK_STORE_RETRY;
		return;
	}
	if (e != v->named)
		mk_elem_set(tombstone, "id", mk_elem_attr(message, "id"));
	if (corrected_id(message) != NULL && corrected_id(tombstone) == NULL)
		mk_elem_set(mk_elem_add(tombstone, "replace", NS_CORRECT), "id", corrected_id(message));
	mk_retraction_note_version(owner_address(a, v->owner), message, v->until);
	v->status = box_replace(v->st, v->owner, e, mk_elem_write(a, tombstone));
	if (v->status == MK_STORE_OK)
		report_removed(v->st, v->owner, e, 1);
}

static bool replace_other(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	/* Later corrections are of a new message that has the same id. */
	if (e->id != v->oldest && !has_id(v, corrected_id(message)))
		return !has_id(v, mk_elem_attr(message, "id"));
	add_id(v, mk_elem_attr(message, "id"));
	add_id(v, corrected_id(message));
	if (e->id != v->named->id)
		replace(v, e, message);
	return true;
}

static bool forget_previous(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	find_oldest(v, e, message);
	if (v->oldest == e->id)
		v->status = text_forget(v->st, v->owner, e->id);
	return v->oldest != e->id;
}

enum mk_store_status versions_correct(struct mk_store *st, struct owner o, const struct entry *e,
	const struct mk_elem *correction)
{
	struct versions v = { .st = st, .owner = o, .named = e, .tombstone = correction,
		.corrected = corrected_id(correction), .oldest = e->id, .arena = mk_store_arena(st) };

	walk(&v, (struct box_range){ .after = INT64_MIN, .before = e->id, .backward = true },
		forget_previous);
	return v.status;
}

enum mk_store_status versions_replace(struct mk_store *st, struct owner o, const struct entry *e,
	const struct mk_elem *tombstone, int64_t by_uid, bool *lacks_original)
{
	const struct mk_elem *message = entry_message(mk_store_arena(st), o, e);
	struct versions v = { .st = st, .owner = o, .named = e, .tombstone = tombstone, .until = by_uid,
		.corrected = message != NULL ? corrected_id(message) : NULL, .oldest = e->id,
		.arena = mk_store_arena(st) };

	if (v.corrected != NULL)
		walk(&v, (struct box_range){ .after = INT64_MIN, .before = e->id, .backward = true },
			find_oldest);
	*lacks_original = v.corrected != NULL && v.seen == REACH;
	walk(&v, (struct box_range){ .after = v.oldest - 1, .before = INT64_MAX }, replace_other);
	/* Last, because a caller that finds its tombstone takes the work as done. */
	if (v.status == MK_STORE_OK)
		replace(&v, e, message != NULL ? message : tombstone);
	mk_map_fini(&v.ids);
	return v.status;
}

static bool forget_refused(struct versions *v, const struct entry *e, const struct mk_elem *message)
{
	if (!mk_streq(mk_elem_attr(message, "id"), mk_elem_attr(v->tombstone, "id")))
		return true;
	if (corrected_id(message) != NULL)
		v->status = text_forget(v->st, v->owner, e->id);
	return false;
}

struct refusal {
	struct mk_arena *arena; /* has this too */
	struct mk_jid *account;
	struct entry entry;
	const struct mk_elem *error;
};

static void refusal_work(struct mk_inst *, struct mk_store *st, void *refusal)
{
	const struct refusal *r = refusal;
	struct versions v = { .st = st,
		.owner = owner_of(r->account),
		.named = &r->entry,
		.tombstone = r->error };

	walk(&v, (struct box_range){ .after = INT64_MIN, .before = r->entry.id, .backward = true },
		forget_refused);
}

static void refusal_done(struct mk_inst *, void *refusal)
{
	struct refusal *r = refusal;

	mk_jid_unref(&r->account);
	mk_arena_free(&(struct mk_arena *){ r->arena });
}

/* The version before it does not get its words back, since that could overtake its deletion. */
void versions_refuse(struct mk_inst *i, const struct mk_jid *account, const struct entry *e,
	const struct mk_elem *error)
{
	struct mk_arena *a = mk_arena_new();
	struct refusal *r = mk_arena_alloc(a, sizeof *r);

	*r = (struct refusal){ a, mk_jid_ref(account), entry_copy(a, e), mk_elem_copy(a, error) };
	r->entry.flags = BOX_OUT;
	mk_job(i, refusal_work, refusal_done, r);
}
