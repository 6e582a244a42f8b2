/*
 * muc/archive.c - a room's archive (XEP-0313 5.1.4), kept by whoever offers
 * svc:archive/1
 *
 * Messages of rooms that are set to be logged are appended as they are sent,
 * with their author's real address beside them; who may not know it doesn't get to
 * see it. What a room gives to those who enter after it was read again from storage
 * is the end of its archive. All is at the room's home but what says "job".
 */
#include "storage.h"

#include <meerkat/svc/archive.h>

static const struct mk_archive_svc *service(struct mk_inst *i, struct mk_inst **archive)
{
	return mk_service_get(i, "archive", 1, archive);
}

bool archive_is_offered(struct mk_inst *i)
{
	struct mk_inst *archive;

	return service(i, &archive) != NULL;
}

bool room_is_archived(const struct room *r)
{
	return room_has_archive(r) && r->conf.is_logged && archive_is_offered(r->inst);
}

void archive_by_default(const struct room *r, struct config *c)
{
	/* A room that becomes temporary keeps its archive until it ends, so that its owner can undo that. */
	if ((r->is_stored || (c->is_logged && mk_workaround(r->inst, &wa_temporary_archives))) &&
	    !c->is_persistent && archive_is_offered(r->inst))
		c->has_temporary_archive = true;
}

/* Who was the author, for those who may know. */
static void add_author(void *arg, struct mk_elem *message)
{
	const struct seat *s = arg;
	struct mk_elem *item = mk_elem_add(mk_elem_add(message, "x", NS_MUC_USER), "item", NULL);

	mk_elem_set(item, "affiliation", affil_name((enum affil)s->occupant->affil));
	mk_elem_set(item, "role", role_name((enum role)s->occupant->role));
	mk_elem_set(item, "jid", mk_jid_full(s->jid));
}

/* In a room that was anonymous, status 100 marks the messages whose authors everybody could see. */
static void add_public_author(void *arg, struct mk_elem *message)
{
	add_author(arg, message);
	mk_elem_set(mk_elem_add(mk_elem_child(message, "x", NS_MUC_USER), "status", NULL), "code", "100");
}

void archive_add(struct room *r, const struct mk_ev_stanza *ev, const struct seat *s,
	const struct mk_stanza *sent)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(r->inst, &archive);
	bool marks = r->conf.was_anonymous && r->conf.whois == WHOIS_ANYONE;

	r->is_unused = false;
	if (svc != NULL)
		svc->append_sent(archive, ev, r->jid, sent, s != NULL ? mk_jid_bare(s->jid) : MK_STR_NONE,
			s == NULL ? NULL : marks ? add_public_author : add_author, (void *)(uintptr_t)s);
}

enum mk_verdict archive_load_prefs(struct room *r, struct mk_ev_stanza *ev, mk_ev_done_fn *then)
{
	struct mk_inst *archive = NULL;
	const struct mk_archive_svc *svc = mk_workaround(r->inst, &wa_room_preferences)
		? service(r->inst, &archive) : NULL;

	return svc != NULL && room_is_archived(r) ? svc->load_prefs(archive, ev, then) : MK_NEXT;
}

void archive_again(struct room *r, const struct copied_message *m, const struct mk_stanza *sent)
{
	struct occupant o = { .role = m->role, .affil = m->affil };
	struct seat author = { .occupant = &o };

	if (mk_jid_parsez(m->author, &author.jid) < 0)
		return;
	archive_add(r, NULL, &author, sent);
	mk_jid_unref(&author.jid);
}

/* ---- the last of it, for those who enter --------------------------------------------- */

static void hide_author(struct mk_elem *message)
{
	struct mk_elem *x = mk_elem_child(message, "x", NS_MUC_USER);

	if (x != NULL)
		mk_elem_remove(message, x);
}

struct recent { struct recalled *v; uint32_t n; int64_t first; };

/* As it was sent to all, or NULL: it is none for the history. */
static struct mk_stanza *as_sent(const struct mk_archive_entry *e)
{
	struct mk_stanza *s;

	if (e->message == NULL || !message_is_history(e->message) || mk_stanza_from_elem(e->message, &s) < 0)
		return NULL;
	hide_author(mk_stanza_root(s));
	mk_stanza_set_uid(s, e->id);
	return s;
}

static void recall(void *arg, const struct mk_archive_entry *e)
{
	struct recent *l = arg;
	struct mk_stanza *s = as_sent(e);

	if (l->first == 0)
		l->first = e->id;
	if (s != NULL)
		l->v[l->n++] = (struct recalled){ s, mk_uid_time(e->id) };
}

/* In front of what is newer, as far as there is room for it. */
static void put_before(struct recent *l, uint32_t most, struct recent *older)
{
	uint32_t keep = older->n < most - l->n ? older->n : most - l->n, drop = older->n - keep;

	for (uint32_t k = 0; k < drop; k++)
		mk_stanza_unref(&older->v[k].stanza);
	memmove(l->v + keep, l->v, l->n * sizeof *l->v);
	memcpy(l->v, older->v + drop, keep * sizeof *l->v);
	l->n += keep;
	l->first = older->first;
	older->n = 0;
	older->first = 0;
}

/* Between messages with a body there may be many that have none: markers, reactions. */
enum { MOST_PAGES = 10 };

int archive_recent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	uint32_t most, struct recalled **out, uint32_t *n_out)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	struct recent l = { NULL, 0, 0 }, page = { NULL, 0, 0 };
	int n = 0;

	if (svc == NULL || most == 0)
		return 0;
	if (most > 1000)
		most = 1000;
	l.v = mk_alloc(most * sizeof *l.v);
	page.v = mk_alloc(most * sizeof *page.v);
	for (uint32_t k = 0; k < MOST_PAGES && l.n < most; k++) {
		n = svc->recent(archive, st, room, l.first, most, recall, &page);
		put_before(&l, most, &page);
		if (n < (int)most)
			break;
	}
	mk_free(page.v);
	*out = l.v;
	*n_out = l.n;
	return n < 0 ? n : 0;
}

int archive_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);

	return svc != NULL ? svc->erase(archive, st, room) : 0;
}

static void ignore(void *arg, const struct mk_archive_entry *e) { (void)arg, (void)e; }

int archive_erase_leftover(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	int n = svc != NULL ? svc->recent(archive, st, room, 0, 1, ignore, NULL) : 0;

	/* Preferences may be left without any message. */
	if (n == 0 && svc != NULL && mk_workaround(i, &wa_room_preferences))
		return svc->erase(archive, st, room);
	return n > 0 ? svc->erase(archive, st, room) : n;
}

struct dropped { struct mk_entity *entity; struct mk_jid *room; };

static void drop_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct dropped *d = data;

	if (mk_tombstone_purge(st, d->room, NULL, INT64_MAX) < 0 || archive_erase(i, st, d->room) < 0)
		mk_log(i, MK_WARN, "the archive of a temporary room could not be erased", "room=%s",
			mk_jid_full(d->room));
}

static void drop_done(struct mk_inst *i, void *data)
{
	struct dropped *d = data;

	(void)i;
	mk_entity_release(d->entity);
	mk_jid_unref(&d->room);
	mk_free(d);
}

void archive_drop(struct room *r)
{
	struct dropped *d;

	if (!r->conf.has_temporary_archive)
		return;
	d = mk_alloc(sizeof *d);
	*d = (struct dropped){ r->entity, mk_jid_ref(r->jid) };
	mk_entity_hold(r->entity);
	mk_job(r->inst, drop_work, drop_done, d);
}

/* ---- after a crash ------------------------------------------------------------------- */

bool archive_recover(struct room *r, const struct mk_ev_stanza *ev)
{
	struct mk_archive_entry e;
	struct mk_inst *archive;
	const struct mk_archive_svc *svc;
	struct mk_stanza *s;

	if (mk_elem_child(mk_stanza_elem(ev->stanza), "archived", MK_NS_ARCHIVED) == NULL ||
	    !mk_jid_eq(ev->from, ev->to))
		return false;
	svc = r != NULL && room_has_archive(r) ? service(r->inst, &archive) : NULL;
	if (svc == NULL || !svc->append_again(archive, ev, &e))
		return true;           /* the room is gone, or archives are         */
	/* The history, which was read from storage, may have it. */
	s = e.id > history_last(r) ? as_sent(&e) : NULL;
	if (s != NULL) {
		history_add(r, s, mk_uid_time(e.id), 0);
		replica_message(r, NULL, 0, s, true);
		mk_stanza_unref(&s);
	}
	return true;
}

/* ---- queries ------------------------------------------------------------------------- */

struct reader {
	const struct mk_jid *own;      /* sees her own address; or NULL         */
	bool sees_marked, sees_others; /* authors; see add_public_author        */
};

static bool is_author(const struct mk_elem *message, const struct mk_jid *jid)
{
	const struct mk_elem *x = mk_elem_child(message, "x", NS_MUC_USER);
	const struct mk_elem *item = x != NULL ? mk_elem_child(x, "item", NULL) : NULL;
	const char *author = item != NULL ? mk_elem_attr(item, "jid") : NULL;
	struct mk_str bare = mk_jid_bare(jid);

	return author != NULL && strncmp(author, bare.p, bare.n) == 0 &&
	       (author[bare.n] == '/' || author[bare.n] == '\0');
}

/* Job. */
static void view(void *arg, int64_t id, struct mk_elem *message)
{
	const struct reader *reader = arg;
	struct mk_elem *x = mk_elem_child(message, "x", NS_MUC_USER);
	struct mk_elem *mark = x != NULL ? mk_elem_child(x, "status", NULL) : NULL;
	bool sees = reader->sees_others;

	(void)id;
	if (mark != NULL && mk_streq(mk_elem_attr(mark, "code"), "100")) {
		mk_elem_remove(x, mark);
		sees = reader->sees_marked;
	}
	if (!sees && !(reader->own != NULL && is_author(message, reader->own)))
		hide_author(message);
}

/* Job. MongooseIM archives a message before it adds ids, and shows readers their own address. */
static void view_mongooseim(void *arg, int64_t id, struct mk_elem *message)
{
	view(arg, id, message);
	for (struct mk_elem *c = mk_elem_first(message), *next; c != NULL; c = next) {
		next = mk_elem_next(c);
		if (mk_elem_is(c, "stanza-id", NS_SID) || mk_elem_is(c, "occupant-id", NS_OCCUPANT))
			mk_elem_remove(message, c);
	}
}

enum mk_verdict archive_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	struct mk_archive_query want = { .size = sizeof want, .owner = mk_iq_to(q) };

	if (r == NULL)
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	else if (svc == NULL || !room_has_archive(r))
		mk_iq_error(q, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	else if (!room_allows(r, mk_iq_from(q), RIGHT_READ))
		mk_iq_error(q, mk_workaround(r->inst, &wa_errors) ? MK_ERR_NOT_ALLOWED : MK_ERR_FORBIDDEN,
			NULL);
	else if (mk_workaround(r->inst, &wa_room_preferences) &&
	         mk_elem_is(mk_iq_payload(q), "prefs", NULL)) {
		if (room_affil(r, mk_iq_from(q)) == AFFIL_OWNER)
			return svc->prefs(archive, q);
		mk_iq_error(q, MK_ERR_NOT_ALLOWED, "The preferences of a room's archive are for its owners.");
	} else {
		struct reader *reader = mk_arena_alloc(mk_iq_arena(q), sizeof *reader);

		*reader = (struct reader){ .sees_marked = room_allows(r, mk_iq_from(q), RIGHT_ADDRESSES),
			.sees_others = room_allows(r, mk_iq_from(q), RIGHT_ALL_AUTHORS) };
		want.arg = reader;
		want.hides_with = !reader->sees_others;
		want.view = want.hides_with || r->conf.was_anonymous ? view : NULL;
		if (mk_workaround(r->inst, &wa_archive_view)) {
			reader->own = mk_iq_from(q);
			want.view = view_mongooseim;
		}
		return svc->query(archive, q, &want);
	}
	return MK_DONE;
}
