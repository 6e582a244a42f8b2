/*
 * inbox/conversation.c - the properties of one conversation
 *
 * Whatever changes them, the user's other clients hear of it: a request of one client, or a message that
 * takes a conversation out of the archive.
 */
#include "inbox.h"

#include <meerkat/async.h>
#include <meerkat/batched.h>
#include <meerkat/move.h>
#include <meerkat/region.h>

/* ---- telling ------------------------------------------------------------------------ */

void properties_add(struct mk_elem *parent, const struct entry *e)
{
	bool is_archived = mk_str_eqz(e->box, "archive");
	char until[32] = "0";

	if (e->muted >= mk_wall_ms())
		mk_time_format(until, e->muted);
	mk_elem_add_text(parent, "read", NULL, mk_strz(e->unread == 0 ? "true" : "false"));
	mk_elem_add_text(parent, "box", NULL, e->box);
	mk_elem_add_text(parent, "archive", NULL, mk_strz(is_archived ? "true" : "false"));
	mk_elem_add_text(parent, "mute", NULL, mk_strz(until));
}

/* To all clients that are available, and to the one that asked (NULL: none did). */
static void tell(struct mk_entity *e, const struct entry *x, const char *id, const char *queryid,
	const struct mk_session *asker)
{
	const struct mk_jid *account = mk_entity_jid(e);
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, account, account);
	struct mk_elem *change = mk_elem_add(mk_stanza_root(s), "x", NS_CONVERSATION);

	if (id == NULL)
		id = mk_arena_printf(mk_turn_arena(), "%lld", (long long)mk_uid());
	mk_stanza_set_id(s, id);
	mk_elem_set_str(change, "jid", x->with);
	if (queryid != NULL)
		mk_elem_set(change, "queryid", queryid);
	properties_add(change, x);
	for (struct mk_session *c = mk_entity_sessions(e); c != NULL; c = mk_session_next(c))
		if (mk_session_is_available(c) || c == asker)
			mk_session_send(c, s);
	mk_stanza_unref(&s);
}

/* ---- out of the archive ----------------------------------------------------------------- */

struct look {
	struct mk_jid *account;        /* ref                                   */
	struct mk_stanza *cause;       /* ref; NULL: settle only if `with` is in the archive */
	struct mk_arena *arena;        /* of what follows                       */
	struct mk_str with;
	struct entry *left;
	uint32_t left_n;
	struct merge later;            /* account NULL: the job writes by itself */
	bool has_failed;
};

static void look_job(struct mk_inst *, struct mk_store *st, void *data)
{
	struct look *l = data;
	struct entry e, *left = NULL;
	uint32_t n = 0;
	enum mk_store_status s = l->cause != NULL ? MK_STORE_OK : entry_find(st, l->account, l->with, &e);

	if (s == MK_STORE_OK && (l->cause != NULL || mk_str_eqz(e.box, "archive")))
		s = l->later.account != NULL ? settle_later(st, &l->later, &left, &n)
			: settle(st, l->account, NULL, NULL, &left, &n);
	l->has_failed = s != MK_STORE_OK && s != MK_STORE_NOTFOUND;
	l->left = mk_arena_alloc(l->arena, n * sizeof *left + 1);
	for (uint32_t k = 0; k < n; k++) {
		l->left[k] = left[k];
		l->left[k].with.p = mk_arena_strndup(l->arena, left[k].with.p, left[k].with.n);
		l->left[k].box = MK_STR("inbox");
	}
	l->left_n = n;
}

static void look_free(void *look)
{
	struct look *l = look;

	mk_stanza_unref(&l->cause);
	mk_jid_unref(&l->account);
	mk_arena_free(&l->arena);
	mk_free(l);
}

static void looked(struct mk_inst *, void *data)
{
	struct look *l = data;
	struct mk_entity *e = mk_entity_find(l->account);

	for (uint32_t k = 0; e != NULL && k < l->left_n; k++)
		tell(e, &l->left[k], NULL, NULL, NULL);
	if (l->has_failed && l->cause == NULL)
		news_archive(l->account, l->with);
	look_free(l);
}

void archive_look(struct mk_inst *i, const struct mk_entity *e, struct mk_str with)
{
	struct look *l;

	if (e == NULL || mk_entity_sessions(e) == NULL)
		return;
	l = mk_alloc(sizeof *l);
	l->account = mk_jid_ref(mk_entity_jid(e));
	l->arena = mk_arena_new();
	l->with = (struct mk_str){ mk_arena_strndup(l->arena, with.p, with.n), with.n };
	mk_job(i, look_job, looked, l);
}

static void tell_posted(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *look)
{
	looked(i, look);
}

void tell_from_job(struct mk_inst *i, const struct mk_jid *account, const struct entry *e)
{
	struct look *l = mk_alloc(sizeof *l);

	l->account = mk_jid_to_bare(account);
	l->arena = mk_arena_new();
	l->left = mk_arena_alloc(l->arena, sizeof *l->left);
	l->left[l->left_n++] = (struct entry){
		.with = { mk_arena_strndup(l->arena, e->with.p, e->with.n), e->with.n },
		.box = { mk_arena_strndup(l->arena, e->box.p, e->box.n), e->box.n },
		.unread = e->unread, .muted = e->muted };
	mk_entity_post(i, l->account, tell_posted, l, look_free);
}

static bool settle_job(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct look *l = data;

	/* Its rows are being copied or erased. */
	if (mk_account_is_moving(l->account) || mk_region_is_remote(l->account))
		return true;
	look_job(i, st, data);
	return !l->has_failed;
}

static void settled_in_batch(struct mk_inst *i, void *data)
{
	struct look *l = data;

	if (l->later.status == MK_STORE_OK) {
		looked(i, l);
		return;
	}
	l->later = (struct merge){ 0 };
	l->left_n = 0;
	mk_job_retried(i, settle_job, looked, l);
}

void settle_and_tell(struct mk_inst *i, const struct mk_jid *account, struct mk_stanza *cause)
{
	struct look *l = mk_alloc(sizeof *l);

	l->account = mk_jid_to_bare(account);
	l->cause = mk_stanza_ref(cause);
	l->arena = mk_arena_new();
	l->later.account = batch_account(l->account, cause);
	mk_job_batched(i, l->later.account, settle_job, settled_in_batch, l);
}

/* ---- requests ---------------------------------------------------------------------------- */

struct request {
	struct wish wish;
	struct entry entry;            /* as it is then; of the request's arena */
	bool is_set, is_reset, is_whole, is_missing;
};

static void answer_form(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "query", NS_CONVERSATION);
	struct mk_elem *x = mk_form_add(e, "form", NS_CONVERSATION);

	boxes_field(x, mk_inst_conf(i));
	mk_form_add_field(x, "archive", "boolean", NULL, "false");
	mk_form_add_field(x, "read", "boolean", NULL, "false");
	mk_form_add_field(x, "mute", "text-single", NULL, "0");
	mk_iq_result(r, e);
}

/* One of the properties to set; NULL, or what is wrong. */
static const char *read_property(const struct inbox_conf *c, const struct mk_elem *e, struct wish *w,
	struct mk_arena *a, bool *has_box)
{
	struct mk_str value = mk_elem_text(e);
	int64_t seconds;
	bool flag;

	if (mk_elem_is(e, "box", NULL)) {
		if (!box_ok(c, value))
			return "invalid-box";
		w->box = mk_arena_strndup(a, value.p, value.n);
		*has_box = true;
		return NULL;
	}
	if (mk_elem_is(e, "mute", NULL)) {
		if (mk_parse_int(value, 0, INT64_MAX / 2000, &seconds) < 0)
			return "bad-request";
		w->muted = seconds != 0 ? mk_wall_ms() + seconds * 1000 : 0;
		return NULL;
	}
	if (mk_form_bool(value, &flag) < 0)
		return "bad-request";
	if (mk_elem_is(e, "read", NULL))
		w->read = flag;
	else if (!mk_elem_is(e, "archive", NULL))
		return "bad-request";
	else if (!*has_box)
		w->box = flag ? "archive" : "inbox";
	return NULL;
}

/* NULL, or what is wrong. */
static const char *read_wish(struct mk_inst *i, struct mk_iq_req *r, struct wish *w)
{
	bool has_box = false;
	const char *wrong = NULL;

	for (struct mk_elem *e = mk_elem_first(mk_iq_payload(r)); e != NULL && wrong == NULL;
	     e = mk_elem_next(e))
		wrong = read_property(mk_inst_conf(i), e, w, mk_iq_arena(r), &has_box);
	if (wrong == NULL && w->box == NULL && w->read < 0 && w->muted < 0)
		wrong = "no-property";
	return wrong;
}

/* The address that a conversation is with: of an occupant of a room it has a resource. */
static const char *read_jid(struct mk_inst *i, struct mk_iq_req *r, struct wish *w)
{
	const char *text = mk_elem_attr(mk_iq_payload(r), "jid");
	struct mk_jid *j;
	struct mk_str with;

	if (text == NULL)
		return "jid-required";
	if (mk_jid_parsez(text, &j) < 0)
		return "invalid-jid";
	with = conversation_of(i, mk_iq_to(r), j, false);
	w->with = (struct mk_str){ mk_arena_strndup(mk_iq_arena(r), with.p, with.n), with.n };
	mk_jid_unref(&j);
	return NULL;
}

static int request_job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct request *q = *mk_iq_data(r);
	struct mk_arena *a = mk_iq_arena(r);
	struct entry e = { 0 };
	enum mk_store_status s = q->is_set ? settle(st, mk_iq_to(r), &q->wish, &e, NULL, NULL)
		: settle_within_limits(i, st, mk_iq_to(r));

	if (s == MK_STORE_OK && !q->is_set)
		s = entry_find(st, mk_iq_to(r), q->wish.with, &e);
	q->is_missing = s == MK_STORE_NOTFOUND;
	if (q->is_missing)
		return 0;
	if (s != MK_STORE_OK)
		return -MK_EIO;
	q->entry = e;
	q->entry.with = q->wish.with;
	q->entry.box.p = mk_arena_strndup(a, e.box.p, e.box.n);
	q->entry.message.p = q->is_whole ? mk_arena_strndup(a, e.message.p, e.message.n) : NULL;
	return 0;
}

static void answer_get(struct mk_iq_req *r, const struct request *q)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "query", NS_CONVERSATION);

	mk_elem_set_str(e, "jid", q->wish.with);
	if (q->is_whole) {
		mk_elem_set_int(e, "unread", q->entry.unread);
		message_add(e, &q->entry);
	}
	properties_add(e, &q->entry);
	mk_iq_result(r, e);
}

static void request_done(struct mk_inst *, struct mk_iq_req *r, int err)
{
	const struct request *q = *mk_iq_data(r);
	const char *queryid = mk_elem_attr(mk_iq_payload(r), "queryid");
	const char *id = mk_stanza_id(mk_iq_stanza(r));
	struct mk_entity *e = mk_iq_entity(r);

	/* Whatever came of it, the conversation may be in the archive now. */
	if (q->wish.box != NULL)
		news_archive(mk_iq_to(r), q->wish.with);
	if (err != 0)
		return;
	if (q->is_reset) {
		mk_iq_result(r, mk_elem_new(mk_iq_arena(r), "reset", NS_CONVERSATION));
	} else if (q->is_missing) {
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND,
			q->is_set ? "item-not-found" : "There is no conversation with that address");
	} else if (!q->is_set) {
		answer_get(r, q);
	} else {
		if (e != NULL)
			tell(e, &q->entry, id, queryid != NULL ? queryid : id, mk_iq_session(r));
		mk_iq_result(r, NULL);
	}
}

enum mk_verdict on_conversation(struct mk_inst *i, struct mk_iq_req *r)
{
	struct request *q = mk_arena_alloc(mk_iq_arena(r), sizeof *q);
	const char *wrong = read_jid(i, r, &q->wish);

	*mk_iq_data(r) = q;
	q->is_set = mk_iq_is_set(r);
	q->is_reset = mk_elem_is(mk_iq_payload(r), "reset", NULL);
	q->is_whole = mk_streq(mk_elem_attr(mk_iq_payload(r), "complete"), "true");
	q->wish.read = q->is_reset ? 1 : -1;
	q->wish.muted = -1;
	if (wrong != NULL && !q->is_set) {
		answer_form(i, r);
		return MK_DONE;
	}
	if (wrong == NULL && q->is_set && !q->is_reset)
		wrong = read_wish(i, r, &q->wish);
	if (wrong != NULL) {
		mk_iq_error(r, MK_ERR_BAD_REQUEST, wrong);
		return MK_DONE;
	}
	return mk_iq_job_then(r, request_job, request_done);
}
