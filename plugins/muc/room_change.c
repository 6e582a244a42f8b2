/*
 * muc/room_change.c - describes and checks a change of what a room stores; change.c carries it out
 */
#include "room.h"

struct room_change *room_change_new(const struct room *)
{
	struct mk_arena *a = mk_arena_new();
	struct room_change *c = mk_arena_alloc(a, sizeof *c);

	c->arena = a;
	c->time_ms = mk_wall_ms();
	return c;
}

void room_change_free(struct room_change **cp)
{
	struct room_change *c = *cp;
	struct mk_arena *a;

	*cp = NULL;
	if (c == NULL)
		return;
	if (c->conf != NULL)
		config_clear(c->conf);
	for (struct affil_change *f = c->affils; f != NULL; f = f->next)
		mk_jid_unref(&f->jid);
	for (struct affil_change *f = c->held; f != NULL; f = f->next)
		mk_jid_unref(&f->jid);
	mk_jid_unref(&c->by);
	a = c->arena;
	mk_arena_free(&a);
}

struct config *room_change_conf(struct room_change *c, const struct room *r)
{
	if (c->conf == NULL) {
		c->conf = mk_arena_alloc(c->arena, sizeof *c->conf);
		config_copy(c->conf, &r->conf);
	}
	return c->conf;
}

static const char *copy_text(struct mk_arena *a, const char *z)
{
	return z != NULL ? mk_arena_strdup(a, z) : NULL;
}

void room_change_affil(struct room_change *c, const struct room *r, const struct mk_jid *jid, enum affil a,
	const char *nick, const char *reason)
{
	struct affil_change *f = mk_arena_alloc(c->arena, sizeof *f), **end = &c->affils;
	const struct affil_entry *now = room_affil_entry(r, jid);

	if (now != NULL && !mk_str_eq(mk_jid_bare(now->jid), mk_jid_bare(jid)))
		now = NULL; /* the domain's                              */
	f->jid = mk_jid_to_bare(jid);
	f->affil = (uint8_t)a;
	f->was = now != NULL ? now->affil : (uint8_t)AFFIL_NONE;
	f->password_id = now != NULL ? now->password_id : -1;
	if (nick == NULL)
		nick = now != NULL && a >= AFFIL_MEMBER ? now->nick : NULL;
	f->nick = nick != NULL && *nick != '\0' ? copy_text(c->arena, nick) : NULL;
	f->reason = copy_text(c->arena, reason);
	f->since = r->affil_version;
	for (; *end != NULL; end = &(*end)->next)
		f->since = (*end)->until;
	f->until = only_invites(f) ? f->since : mav_new_version();
	*end = f;
}

enum affil affil_after(const struct room_change *c, const struct mk_jid *jid, enum affil now)
{
	for (const struct affil_change *a = c->affils; a != NULL; a = a->next)
		if (mk_jid_eq(a->jid, jid))
			now = (enum affil)a->affil;
	return now;
}

uint16_t affils_leave_owner(const struct room *r, const struct room_change *c)
{
	uint32_t now = 0, after = 0;

	EACH_AFFIL(e, r)
		if (e->affil == AFFIL_OWNER) {
			now++;
			after += affil_after(c, e->jid, AFFIL_OWNER) == AFFIL_OWNER;
		}
	for (const struct affil_change *a = c->affils; a != NULL; a = a->next)
		after += affil_after(c, a->jid, AFFIL_NONE) == AFFIL_OWNER;
	return now != 0 && after == 0 ? MK_ERR_CONFLICT : 0;
}

uint16_t affil_change_ok(const struct room *r, const struct room_change *c, const struct mk_jid *jid,
	enum affil a, const char **text_out)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);
	uint32_t n = r->affils.count;

	if (mk_jid_local(jid).n == 0 && a >= AFFIL_ADMIN) {
		*text_out = "a domain can't run a room";
		return MK_ERR_NOT_ACCEPTABLE;
	}
	if (a == AFFIL_NONE || m->max_affiliations == 0)
		return 0;
	for (const struct affil_change *o = c->affils; o != NULL; o = o->next)
		n++;
	if (n < m->max_affiliations || affil_after(c, jid, room_affil(r, jid)) != AFFIL_NONE)
		return 0;
	*text_out = "the room has reached its limit of affiliations";
	return MK_ERR_RESOURCE_CONSTRAINT;
}

void affils_apply(struct room *r, const struct room_change *c)
{
	for (const struct affil_change *a = c->affils; a != NULL; a = a->next) {
		room_set_affil(r, a->jid, (enum affil)a->affil, a->nick, a->reason);
		room_set_password_id(r, a->jid, a->password_id);
		if (!only_invites(a))
			mav_note(&r->mav, a->since, a->until, a->jid, (enum affil)a->affil);
		r->affil_version = a->until;
	}
}
