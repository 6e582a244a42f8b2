/*
 * muc/change.c - changes to a room's durable state
 *
 * A change describes the new state. It is built on the room's worker, written by a job that holds
 * the room, and only then applied in memory, so memory is never ahead of storage. Temporary rooms
 * have no rows, and change in memory at once. A room that becomes persistent is written whole.
 */
#include "protocol.h"

#include <meerkat/retention.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/room-invitations.h>

#define TOO_MANY "You own as many rooms as you are allowed to."

/* ---- writing it, and what follows ------------------------------------------------------- */

/* Everything that a job needs; the room is held, and stays as it is. */
struct work {
	struct room *room;
	struct room_change *change;
	struct mk_entity *entity;
	int err;
	uint16_t refusal;              /* if err is -MK_ELIMIT or -MK_EPERM: the stanza error */
	const char *refusal_text;
	room_iq_done_fn *iq_done;
	room_ev_done_fn *ev_done;
};

static bool lasts(const struct room *r, const struct room_change *c)
{
	return c->conf != NULL ? c->conf->is_persistent : r->conf.is_persistent;
}

/* True if the change has nothing to store, as with roles, which are not stored. */
static bool is_nothing(const struct room_change *c)
{
	return c->conf == NULL && c->affils == NULL && !c->sets_subject && !c->sets_hats &&
	       !c->sets_vcard && !c->unlocks && !c->is_destroyed && !c->confirms_password;
}

/* A locked room is still being created: it is stored when it is unlocked. */
static bool must_write(const struct room *r, const struct room_change *c)
{
	if (r->is_stored)
		return true;
	return !c->is_destroyed && lasts(r, c) && (!r->is_locked || c->unlocks);
}

/* In a job: checks the owner's limit of persistent rooms before this one becomes persistent. 0,
 * -MK_ELIMIT or another error. */
static int check_owned(struct mk_store *st, const struct room *r, const struct room_change *c)
{
	const struct muc_conf *conf = mk_inst_conf(r->inst);
	const struct mk_jid *owner = NULL;
	uint64_t n;
	int err;

	EACH_AFFIL(e, r)
		if (e->affil == AFFIL_OWNER && !owns_new_rooms(conf, e->jid) &&
		    (owner == NULL || strcmp(mk_jid_full(e->jid), mk_jid_full(owner)) < 0))
			owner = e->jid;
	for (const struct affil_change *f = c->affils; f != NULL && owner == NULL; f = f->next)
		if (f->affil == AFFIL_OWNER && !owns_new_rooms(conf, f->jid))
			owner = f->jid;
	if (conf->max_rooms == 0 || owner == NULL || room_is_service_admin(r, owner))
		return 0;
	err = store_owned(st, r->jid, owner, &n);
	return err < 0 ? err : n >= (uint64_t)conf->max_rooms ? -MK_ELIMIT : 0;
}

static int refuse(struct work *w, int err, uint16_t error, const char *text)
{
	w->refusal = error;
	w->refusal_text = text;
	return err;
}

/* ---- block lists and guards -------------------------------------------------------------- */

/* Operators ask from the room's own address. An invitation's entry gives the user nothing unwanted. */
static bool is_by_other_user(const struct work *w, const struct affil_change *f)
{
	return !mk_jid_bare_eq(w->change->by, w->room->jid) && !mk_jid_bare_eq(w->change->by, f->jid) &&
	       !only_invites(f);
}

/* As mk_member_guard_check. Guards need not protect an occupant, or a user who has asked. */
static int ask_guards(const struct work *w, struct mk_store *st, const struct affil_change *f)
{
	const struct mk_room_addition a = { .size = sizeof a, .room = w->room->jid, .by = w->change->by,
		.user = f->jid, .has_invitation = true };
	int r;

	if (f->was >= AFFIL_MEMBER || f->is_inside || w->change->is_requested || mk_jid_local(f->jid).n == 0)
		return 1;
	r = mk_member_guard_check(w->room->inst, st, &a);
	/* Of a ban or its end, only the notice depends on the guards. So their failure does not stop it. */
	return r < 0 && f->affil < AFFIL_MEMBER ? 0 : r;
}

static bool may_be_unwelcome(const struct work *w, const struct affil_change *f)
{
	return is_by_other_user(w, f) &&
	       (mk_blocking_needs_check(w->room->inst, f->jid) || ask_guards(w, NULL, f) != 1);
}

/* Job. 1, 0, MK_MEMBER_HELD or an error. */
static int is_welcome(const struct work *w, struct mk_store *st, const struct affil_change *f)
{
	int r;

	if (!is_by_other_user(w, f))
		return 1;
	r = mk_blocking_check(w->room->inst, st, f->jid, w->change->by, MK_BLOCKING_MESSAGE_IN);
	return r == 1 ? ask_guards(w, st, f) : r;
}

/* Job. A member gets the room's messages in the inbox and by push, so a blocked user can't make one. */
static int drop_unwelcome(struct work *w, struct mk_store *st)
{
	struct affil_change **at = &w->change->affils, *f;
	bool has_dropped = false;

	while ((f = *at) != NULL) {
		int accepts = is_welcome(w, st, f);

		if (accepts < 0)
			return accepts;
		f->is_unwelcome = accepts != 1;
		if (!f->is_unwelcome || f->affil < AFFIL_MEMBER || f->was >= AFFIL_MEMBER) {
			at = &f->next;
			continue;
		}
		*at = f->next;
		if (f->next != NULL)
			f->next->since = f->since;
		if (accepts == MK_MEMBER_HELD) {
			f->next = w->change->held;
			w->change->held = f;
		} else {
			mk_jid_unref(&f->jid);
		}
		has_dropped = true;
	}
	return has_dropped && affils_leave_owner(w->room, w->change) != 0
		? refuse(w, -MK_EPERM, MK_ERR_CONFLICT, NULL) : 0;
}

/* ---- registered nicknames ---------------------------------------------------------------- */

/* MongooseIM lets no room reserve a nickname that another user has registered with the service. */
static bool needs_nick_check(const struct work *w, const struct affil_change *f)
{
	const struct affil_entry *now;

	if (f->nick == NULL || w->change->is_moved ||
	    !room_workaround_for(w->room, w->change->by, &wa_reserved_nicks))
		return false;
	now = room_affil_entry(w->room, f->jid);
	return now == NULL || !mk_streq(now->nick, f->nick);
}

/* Runs in a job. */
static int check_nicks(struct work *w, struct mk_store *st)
{
	bool is_taken = false;
	int err = 0;

	for (const struct affil_change *f = w->change->affils; f != NULL && err == 0; f = f->next) {
		if (needs_nick_check(w, f))
			err = nicks_check(st, w->room->jid, mk_strz(f->nick), f->jid, &is_taken);
		if (is_taken)
			return refuse(w, -MK_EPERM, MK_ERR_CONFLICT, NICK_TAKEN_TEXT);
	}
	return err;
}

/* ---- the job ----------------------------------------------------------------------------- */

static bool needs_job(const struct work *w)
{
	for (const struct affil_change *f = w->change->affils; f != NULL; f = f->next)
		if (may_be_unwelcome(w, f) || needs_nick_check(w, f))
			return true;
	return w->change->reads_senders || (must_write(w->room, w->change) && !is_nothing(w->change));
}

/* Job: prepares the first write of a room that becomes persistent. */
static int claim_address(struct work *w, struct mk_store *st)
{
	const struct room *r = w->room;
	const struct room_change *c = w->change;
	int err = c->is_created_by_user ? tombstone_check(r->inst, st, r->jid, c->affils->jid, NULL) : 0;

	if (err == -MK_EPERM)
		return refuse(w, err, MK_ERR_GONE, TOMBSTONE_TEXT);
	if (err == 0 && !c->is_moved)
		err = check_owned(st, r, c);
	if (err == -MK_ELIMIT)
		return refuse(w, err, MK_ERR_RESOURCE_CONSTRAINT, TOO_MANY);
	if (err == 0 && !c->is_moved && !r->conf.has_temporary_archive)
		err = mk_room_check_address(r->inst, st, r->jid);
	if (err == -MK_EPERM)
		return refuse(w, err, MK_ERR_RESOURCE_CONSTRAINT, MK_ROOM_IN_DOUBT_TEXT);
	if (err == 0 && !c->is_moved)
		err = store_erase_leftover(r->inst, st, r->jid, r->conf.has_temporary_archive);
	return err < 0 ? err : tombstone_erase(st, r->jid);
}

/* Runs in a job. */
static int write_change(struct work *w, struct mk_store *st)
{
	const struct room *r = w->room;
	const struct room_change *c = w->change;
	int err;

	if (mk_claim_domain(r->jid).n == 0)
		return -MK_ECLOSED;    /* the domain is gone, and its rows          */
	err = check_nicks(w, st);
	if (err == 0 && c->reads_senders)
		err = undecided_read_archive(r->inst, st, r->jid, c->conf);
	if (err == 0)
		err = drop_unwelcome(w, st);
	if (err < 0 || !must_write(r, c) || is_nothing(c))
		return err;
	/* A tombstone would apply to the imported room that takes this one's place, and to its archive. */
	if (c->is_destroyed && c->is_moved)
		return store_erase(r->inst, st, r->jid, false);
	if (c->is_destroyed)
		return store_destroy(st, r, c);
	if (lasts(r, c) && !r->is_stored)
		err = claim_address(w, st);
	bool keeps_archive = c->conf != NULL && c->conf->has_temporary_archive;
	if (err == 0 && !lasts(r, c) && !keeps_archive)
		err = mk_tombstone_purge(st, r->jid, NULL, INT64_MAX);
	if (err < 0)
		return err;
	if (!lasts(r, c))
		return store_erase(r->inst, st, r->jid, keeps_archive);
	return store_write(st, r, c);
}

/* Applies the change in memory. */
static void take_over(struct room *r, struct room_change *c)
{
	r->is_stored = must_write(r, c) && !c->is_destroyed && lasts(r, c);
	if (c->conf != NULL) {
		if (r->is_stored && !(mk_streq(c->conf->name, r->conf.name) &&
		                      mk_streq(c->conf->password, r->conf.password)))
			watch_described(r);
		config_clear(&r->conf);
		r->conf = *c->conf;
		*c->conf = (struct config){ 0 };
		config_copy(c->conf, &r->conf);
	}
	affils_apply(r, c);
	if (c->confirms_password)
		room_set_password_id(r, c->by, r->conf.password_id);
	for (const struct affil_change *a = c->affils; a != NULL; a = a->next)
		if (a->was >= AFFIL_MEMBER && a->affil < AFFIL_MEMBER)
			notices_end(r, a->jid);
	if (c->sets_hats) {
		hats_free(&r->hats);
		r->hats = hats_read(c->hats);
	}
	if (c->sets_subject) {
		mk_free(r->subject);
		mk_free(r->subject_nick);
		mk_free(r->subject_id);
		r->subject = c->subject != NULL ? mk_strdup(c->subject) : NULL;
		r->subject_nick = c->subject_nick != NULL ? mk_strdup(c->subject_nick) : NULL;
		r->subject_id = c->subject_id != NULL ? mk_strdup(c->subject_id) : NULL;
		r->subject_ms = c->time_ms;
	}
	if (c->sets_vcard) {
		mk_free(r->vcard);
		mk_free(r->avatar);
		r->vcard = c->vcard != NULL ? mk_strdup(c->vcard) : NULL;
		r->avatar = c->avatar != NULL ? mk_strdup(c->avatar) : NULL;
	}
	if (c->unlocks)
		r->is_locked = false;
	if (!c->is_destroyed) {
		listing_update(r);
		replica_head(r);
	}
}

/* A new member has the password if she is inside, or gets it with her invitation. An import tells by itself
 * who has it. */
static bool brings_password(const struct room *r, const struct room_change *c, const struct affil_change *f)
{
	const struct muc_conf *conf = mk_inst_conf(r->inst);

	return !c->is_moved && f->was < AFFIL_MEMBER && f->affil >= AFFIL_MEMBER && (f->is_inside ||
	       (f->affil == AFFIL_MEMBER && r->conf.is_members_only && conf->password_url == NULL));
}

static struct work *work_new(struct room *r, struct room_change *c, const struct mk_jid *by)
{
	struct work *w = mk_arena_alloc(c->arena, sizeof *w);

	w->room = r;
	w->change = c;
	c->by = mk_jid_ref(by);
	w->entity = r->entity;
	w->err = -MK_ECLOSED;
	for (struct affil_change *f = c->affils; f != NULL; f = f->next) {
		f->is_inside = room_has_user(r, f->jid);
		if (brings_password(r, c, f))
			f->password_id = r->conf.password_id;
	}
	r->changing++;
	return w;
}

/* After the job: the room, with the change taken over if it was written; or NULL: the
 * plugin stopped meanwhile. */
static struct room *work_over(struct work *w, struct mk_inst *i)
{
	struct room *r = w->room;

	r->changing--;
	if (r->is_gone) {
		if (r->changing == 0)
			room_free(r);
		return NULL;
	}
	if (w->refusal != 0) {
		mk_metric_add(i, REFUSED, 1);
	} else if (w->err < 0) {
		mk_metric_add(i, FAILED, 1);
		mk_log(i, MK_WARN, "a change of a room could not be stored", "room=%s err=%d",
			mk_jid_full(r->jid), w->err);
	} else {
		take_over(r, w->change);
	}
	return r;
}

static void work_end(struct work *w)
{
	struct room_change *c = w->change;
	struct room *r = room_peek(w->entity);

	if (r != NULL && r == w->room) {
		if (w->err >= 0)
			affils_changed(r, c);
		room_check(r);
	}
	room_change_free(&c);
}

static int iq_write(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	struct work *w = *mk_iq_data(q);

	w->err = write_change(w, st);
	if (w->refusal != 0)
		mk_iq_error(q, w->refusal, w->refusal_text);
	return w->err;
}

static void iq_written(struct mk_inst *i, struct mk_iq_req *q, int err)
{
	struct work *w = *mk_iq_data(q);
	struct mk_entity *e = w->entity;
	struct room *r;

	/* The answer would release the queued stanzas, so hold the room until all notifications are
	 * sent. */
	mk_entity_hold(e);
	w->err = err;
	r = work_over(w, i);
	w->iq_done(r, q, w->change, r == NULL && err >= 0 ? -MK_ECLOSED : err);
	if (r == NULL && err >= 0)
		mk_iq_error(q, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	work_end(w);
	mk_entity_release(e);
}

enum mk_verdict room_change_iq(struct room *r, struct mk_iq_req *q, struct room_change *c,
	room_iq_done_fn *done)
{
	struct work *w = work_new(r, c, mk_iq_from(q));

	w->iq_done = done;
	if (needs_job(w)) {
		*mk_iq_data(q) = w;
		return mk_iq_job_then(q, iq_write, iq_written);
	}
	w->err = 0;
	r = work_over(w, r->inst);
	done(r, q, c, 0);
	work_end(w);
	return MK_DONE;
}

static void ev_write(struct mk_inst *, struct mk_ev_stanza *, struct mk_store *st, void *data)
{
	struct work *w = data;

	w->err = write_change(w, st);
}

static enum mk_verdict ev_written(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct work *w = data;
	struct room *r = work_over(w, i);
	int err = r == NULL && w->err >= 0 ? -MK_ECLOSED : w->err;

	if (w->refusal != 0)
		room_refuse_ev(i, ev, w->refusal, w->refusal_text);
	else if (err < 0 && !w->change->confirms_password)     /* her next join tries again */
		room_refuse_ev(i, ev, MK_ERR_INTERNAL_SERVER_ERROR, NULL);
	if (w->ev_done != NULL)
		w->ev_done(r, ev, w->change, err);
	work_end(w);
	return MK_DONE;
}

enum mk_verdict room_change_ev(struct room *r, struct mk_ev_stanza *ev, struct room_change *c,
	room_ev_done_fn *done)
{
	struct work *w = work_new(r, c, ev->from);

	w->ev_done = done;
	if (needs_job(w))
		return mk_ev_job_then(ev, ev_write, ev_written, w);
	w->err = 0;
	r = work_over(w, r->inst);
	if (done != NULL)
		done(r, ev, c, 0);
	work_end(w);
	return MK_DONE;
}
