/*
 * muc-light/tell.c - tells the occupants of changes
 *
 * Remaining members get all changes, with the old and new version, so that clients can detect gaps.
 * A user who is added or removed gets only that change. Each message is stored until it is
 * delivered, like a direct one. All notifications of a change share one uid, so a reply to any of
 * them sorts after all of them, on any node.
 */
#include "light.h"
#include "workarounds.h"

#include <meerkat/sid.h>
#include <stdio.h>

void tell_version(struct mk_elem *e, const char *name, int64_t version)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)version);
	mk_elem_add_text(e, name, NULL, mk_strz(text));
}

static void tell_aff(struct mk_elem *e, const struct occupant *a)
{
	mk_elem_set(mk_elem_add_text(e, "user", NULL, mk_strz(mk_jid_full(a->jid))), "affiliation",
		aff_name((enum aff)a->is));
}

void tell_affs(struct mk_elem *e, const struct affs *l)
{
	for (uint32_t k = 0; k < l->n; k++)
		tell_aff(e, &l->v[k]);
}

/* What the notices of one change share. */
struct change {
	const struct mk_jid *room;
	const char *id;                /* of the request, if that has one       */
	int64_t uid;
};

/* Builds a notification from the room, with an empty <x/> in *x for the caller to fill. <body/> comes
 * after it. */
static struct mk_stanza *notice(const struct change *c, const struct mk_jid *to, const char *xmlns,
	struct mk_elem **x)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", c->room, to);

	mk_stanza_set_uid(s, c->uid);
	mk_stanza_set_id(s, c->id);
	*x = mk_elem_add(mk_stanza_root(s), "x", xmlns);
	return s;
}

/* Archives a notification as the members get it. */
static void archive_notice(struct mk_inst *i, const struct mk_jid *room, const struct mk_stanza *s)
{
	struct mk_stanza *copy = NULL;

	if (mk_stanza_from_elem(mk_stanza_elem(s), &copy) < 0)
		return;
	mk_stanza_set_uid(copy, mk_stanza_uid(s));
	mk_elem_add(mk_stanza_root(copy), "body", NULL);
	archive_said(i, NULL, room, copy, NULL);
	mk_stanza_unref(&copy);
}

/* For a notice that the archive has, too. Its id there lets apps match the two. */
static void notice_send_archived(struct mk_inst *i, const struct change *c, struct mk_stanza **s,
	const struct affs *to)
{
	mk_elem_add(mk_stanza_root(*s), "body", NULL);
	if (mk_workaround(i, &wa_notice_ids))
		mk_stanza_id_add(mk_stanza_root(*s), c->room, c->uid);
	send_to_all(i, NULL, s, to);
}

/* Tells the user a about that user's own change. version 0: no longer a member. */
static void tell_one(struct mk_inst *i, const struct change *c, const struct occupant *a, int64_t version,
	bool is_destroyed)
{
	struct occupant gone = *a;
	struct affs only = { &gone, 1 };
	struct mk_elem *x;
	struct mk_stanza *s = notice(c, a->jid, NS_AFFS, &x);

	if (version != 0)
		tell_version(x, "version", version);
	else
		gone.is = AFF_NONE;
	tell_aff(x, &gone);
	if (is_destroyed)
		mk_elem_add(mk_stanza_root(s), "x", NS_DESTROY);
	mk_elem_add(mk_stanza_root(s), "body", NULL);
	send_to_all(i, NULL, &s, &only);
}

static void tell_config(struct mk_inst *i, const struct change *c, const struct wish *w,
	const struct outcome *o)
{
	const struct affs *all = &o->after->occupants;
	struct mk_elem *x;
	struct mk_stanza *s = notice(c, all->v[0].jid, NS_CONFIG, &x), *once;

	tell_version(x, "prev-version", o->before->version);
	tell_version(x, "version", o->after->version);
	once = mk_stanza_new(MK_MESSAGE, NULL, NULL, NULL);
	for (const struct mk_elem *e = mk_elem_first(config_merge(mk_stanza_arena(once), NULL, w->config));
	     e != NULL; e = mk_elem_next(e))
		mk_elem_add_text(x, mk_elem_name(e), NULL, mk_elem_text(e));
	mk_stanza_unref(&once);
	archive_notice(i, c->room, s);
	notice_send_archived(i, c, &s, all);
}

/* Notifies the members who were in the room before the change and remain. */
static void tell_changes(struct mk_inst *i, const struct change *c, const struct outcome *o)
{
	static const struct affs nobody = { 0 };
	const struct affs *after = o->after != NULL ? &o->after->occupants : &nobody;
	struct affs staying = { 0 };
	struct mk_stanza *s;
	struct mk_elem *x;

	for (uint32_t k = 0; k < after->n; k++)
		if (o->before != NULL && affs_find(&o->before->occupants, after->v[k].jid) != NULL)
			affs_add(&staying, after->v[k].jid, AFF_MEMBER, 0);
	if (staying.n != 0) {
		s = notice(c, staying.v[0].jid, NS_AFFS, &x);
		tell_version(x, "prev-version", o->before->version);
		tell_version(x, "version", o->after->version);
		tell_affs(x, &o->changes);
		notice_send_archived(i, c, &s, &staying);
	}
	affs_clear(&staying);
}

/* Archives all changed affiliations in one entry, with the new version. */
static void archive_changes(struct mk_inst *i, const struct change *c, const struct outcome *o)
{
	struct mk_elem *x;
	struct mk_stanza *s = notice(c, o->changes.v[0].jid, NS_AFFS, &x);

	tell_version(x, "version", o->after->version);
	tell_affs(x, &o->changes);
	archive_notice(i, c->room, s);
	mk_stanza_unref(&s);
}

static enum mk_leave_reason leave_reason(const struct wish *w, const struct mk_jid *user)
{
	if (w->what == DESTROY)
		return MK_LEAVE_DESTROYED;
	if (w->is_account_removal)
		return MK_LEAVE_ACCOUNT_REMOVED;
	return w->by != NULL && mk_jid_eq(w->by, user) ? MK_LEAVE_SELF : MK_LEAVE_KICKED;
}

/* Runs the hook room_entered or room_left. */
static void tell_plugins(const struct wish *w, const struct mk_jid *user, bool has_left)
{
	struct mk_ev_room ev = { .size = sizeof ev, .room = w->room, .user = user,
		.actor = w->by != NULL && !mk_jid_eq(w->by, user) ? w->by : NULL };

	if (has_left) {
		ev.reason = (uint16_t)leave_reason(w, user);
		mk_raise_room_left(&ev);
	} else {
		mk_raise_room_entered(&ev);
	}
}

void tell_change(struct mk_inst *i, const struct wish *w, const struct outcome *o, const char *id)
{
	char own_id[40];
	const struct change c = { w->room, id != NULL ? id : own_id, mk_uid() };
	int64_t version = 0;

	mk_token(own_id, sizeof own_id, 16);
	if (w->what == CONFIGURE) {
		tell_config(i, &c, w, o);
		return;
	}
	if (w->what == DESTROY) {
		for (uint32_t k = 0; k < o->before->occupants.n; k++) {
			tell_plugins(w, o->before->occupants.v[k].jid, true);
			tell_one(i, &c, &o->before->occupants.v[k], 0, true);
		}
		return;
	}
	/* MongooseIM's APIs create a room without a notice. */
	if (w->what == CREATE && w->is_by_api && o->changes.n == 1 && mk_workaround(i, &wa_silent_creation)) {
		tell_plugins(w, o->changes.v[0].jid, false);
		return;
	}
	if (o->after != NULL) {
		version = o->after->version;
		archive_changes(i, &c, o);
	}
	for (uint32_t k = 0; k < o->changes.n; k++) {
		const struct occupant *a = &o->changes.v[k];
		if (a->is != AFF_NONE && a->was != AFF_NONE)
			continue;
		tell_plugins(w, a->jid, a->is == AFF_NONE);
		tell_one(i, &c, a, a->is == AFF_NONE ? 0 : version, false);
	}
	tell_changes(i, &c, o);
}
