/*
 * vcard/photo.c - the picture's hash in presence (XEP-0153, XEP-0398 4)
 *
 * A client that supports pictures would have to read the whole vCard at each login to tell the hash.
 * The server adds it instead. While an account is open, its home remembers the hash.
 */
#include "vcard.h"

#include <meerkat/cache.h>
#include <meerkat/svc/presence.h>
#include <meerkat/upgrade.h>

enum state {
	UNKNOWN,
	NONE,
	GONE,                          /* none any more: contacts are told so   */
	HAS,
};
struct photo { uint8_t state; bool is_stale; char hash[41]; };
static uint32_t slot;

/* Storage doesn't tell that there was a picture, whose removal contacts have to hear of. */
static int photo_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct photo *photo = data;

	mk_pack_int(p, mk_pack_is_for_upgrade(p) ? photo->state : UNKNOWN);
	mk_pack_str(p, mk_strz(mk_pack_is_for_upgrade(p) ? photo->hash : ""));
	return 0;
}

static int photo_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct photo *photo = data;
	struct mk_str hash;

	photo->state = (uint8_t)mk_unpack_int(u, UNKNOWN, HAS);
	hash = mk_unpack_str(u);
	if (hash.n >= sizeof photo->hash)
		return -MK_EINVAL;
	memcpy(photo->hash, hash.n != 0 ? hash.p : "", hash.n);
	return 0;
}

int photo_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct photo), .name = "photo", .version = 1, .pack = photo_pack,
		.unpack = photo_unpack };

	return mk_slot_register(m, &s, &slot);
}

static void photo_set(struct photo *p, const char *hash)
{
	p->state = *hash != '\0' ? HAS : p->state == HAS || p->state == GONE ? GONE : NONE;
	memcpy(p->hash, hash, strlen(hash) + 1);
}

static struct mk_elem *update_of(const struct mk_stanza *s)
{
	return mk_elem_child(mk_stanza_elem(s), "x", NS_UPDATE);
}

/* ---- presence on its way ------------------------------------------------------------------------ */

static void fill(struct mk_elem *x, const struct photo *p)
{
	mk_elem_add_text(x, "photo", NULL, mk_strz(p->hash));
}

static enum mk_verdict add(struct mk_inst *i, struct mk_ev_stanza *ev, const struct photo *p)
{
	if (p->state != HAS && p->state != GONE)
		return MK_NEXT;
	mk_ev_strip(ev, "x", NS_UPDATE, NULL);
	fill(mk_ev_add(ev, "x", NS_UPDATE), p);
	mk_metric_add(i, TOLD, 1);
	return MK_NEXT;
}

struct look { int err; char hash[41]; uint32_t forgotten; struct mk_entity *entity; struct mk_jid *user; };
static _Thread_local uint32_t forgotten;       /* counts invalidations          */

static struct look *look_new(void)
{
	struct look *l = mk_alloc(sizeof *l);

	l->err = -MK_ECLOSED;
	l->forgotten = forgotten;
	return l;
}

static void look(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct look *l = data;
	struct mk_jid *user = mk_jid_to_bare(ev->from);

	l->err = store_photo(st, user, l->hash);
	mk_jid_unref(&user);
}

/* If storage is unavailable, the presence is sent without the hash. */
static enum mk_verdict looked(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct look *l = data;
	struct photo *p = mk_entity_slot(ev->entity, slot);

	if (l->err == 0) {
		photo_set(p, l->hash);
		p->is_stale = l->forgotten != forgotten;
	}
	mk_free(l);
	return add(i, ev, p);
}

enum mk_verdict photo_on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct vcard_conf *c = mk_inst_conf(i);
	const struct mk_elem *x = update_of(ev->stanza);
	const struct photo *p;

	/* A client's own <photo/> is left alone, even an empty one. */
	if (!c->hashes || mk_stanza_type(ev->stanza) != MK_TYPE_NONE ||
	    (x != NULL && mk_elem_child(x, "photo", NS_UPDATE) != NULL))
		return MK_NEXT;
	p = mk_entity_slot_peek(ev->entity, slot);
	if (p != NULL && p->state != UNKNOWN && !p->is_stale)
		return add(i, ev, p);
	return mk_ev_job_then(ev, look, looked, look_new());
}

/* ---- another picture ------------------------------------------------------------------------------- */

/* A client that has chosen to show no picture keeps that choice. */
static bool shows_none(const struct mk_stanza *s, enum state before)
{
	const struct mk_elem *x = update_of(s);
	const struct mk_elem *photo = x != NULL ? mk_elem_child(x, "photo", NS_UPDATE) : NULL;

	return photo != NULL && mk_elem_text(photo).n == 0 && before != GONE;
}

static void tell_contacts(struct mk_inst *i, struct mk_session *s, const struct photo *p,
	enum state before)
{
	struct mk_inst *pi;
	const struct mk_presence_svc *svc = mk_service_get(i, "presence", 1, &pi);
	struct mk_stanza *st = svc != NULL ? svc->last(pi, s) : NULL;
	struct mk_elem *x;

	if (st == NULL)
		return;
	if (!shows_none(st, before)) {
		x = update_of(st);
		if (x != NULL)
			mk_elem_remove(mk_stanza_root(st), x);
		fill(mk_elem_add(mk_stanza_root(st), "x", NS_UPDATE), p);
		svc->tell(pi, s, st);
	}
	mk_stanza_unref(&st);
}

static void reread_work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct look *l = data;

	l->err = store_photo(st, l->user, l->hash);
}

static void reread_done(struct mk_inst *i, void *data)
{
	const struct vcard_conf *c = mk_inst_conf(i);
	struct look *l = data;
	struct photo *p = l->err == 0 ? mk_entity_slot_peek(l->entity, slot) : NULL;

	if (p != NULL)
		p->is_stale = l->forgotten != forgotten;
	if (p != NULL && strcmp(p->hash, l->hash) != 0) {
		enum state before = p->state;

		photo_set(p, l->hash);
		for (struct mk_session *s = mk_entity_sessions(l->entity); s != NULL && c->hashes;
		     s = mk_session_next(s))
			tell_contacts(i, s, p, before);
	}
	mk_entity_release(l->entity);
	mk_jid_unref(&l->user);
	mk_free(l);
}

/* The entity is held, so that reads don't overtake each other. */
static void reread(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, void *)
{
	const struct photo *p = e != NULL ? mk_entity_slot_peek(e, slot) : NULL;

	/* Otherwise it is read when it is needed. */
	if (p == NULL || p->state == UNKNOWN)
		return;
	struct look *l = look_new();
	l->entity = e;
	l->user = mk_jid_ref(user);
	mk_entity_hold(e);
	mk_job(i, reread_work, reread_done, l);
}

static void make_stale(struct mk_inst *i, struct mk_entity *e, bool is_named)
{
	struct photo *p = mk_entity_slot_peek(e, slot);

	forgotten++;
	if (p != NULL)
		p->is_stale = true;
	if (is_named)
		mk_entity_post(i, mk_entity_jid(e), reread, NULL, NULL);
}

int photo_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &vcard_person_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_AT_HOME,
		.name = "photos", .tables = cached, .entity_forgotten = make_stale };

	return mk_cache_add(i, &cache);
}
