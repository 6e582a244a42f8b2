/*
 * muc/retract.c - messages that are taken back: by moderators (XEP-0425), by their
 * authors (XEP-0424)
 *
 * What was taken back is given to nobody any more: it leaves the history, and a
 * tombstone takes its place in the archive. That it was taken back is a message of
 * its own, which is archived like others. At the room's home but what says "job".
 */
#include "room.h"

#include <pthread.h>

#include <meerkat/svc/archive.h>

static const struct mk_archive_svc *service(struct mk_inst *i, struct mk_inst **archive)
{
	return mk_service_get(i, "archive", 1, archive);
}

/* What a stanza-id of ours says; 0: it is none, but it may be of the server that the room came from. */
static int64_t parse_id(const char *text)
{
	int64_t id = 0;

	mk_parse_int(mk_strz(text), 1, INT64_MAX, &id);
	return id;
}

/* Job. The entry that clients know by this stanza-id. */
static int find_entry(struct mk_inst *archive, const struct mk_archive_svc *svc, struct mk_store *st,
	const struct mk_jid *room, const char *named, int64_t *id, struct mk_archive_entry *out)
{
	int err = svc->size > offsetof(struct mk_archive_svc, find) ? svc->find(archive, st, room, named, id)
		: 0;

	return err < 0 ? err : svc->get(archive, st, room, *id, out);
}

/* ---- tombstones ----------------------------------------------------------------------------- */

/* What takes the place of message: who it is from, and nothing that it said; retracted
 * is its new content. The author's real address stays for those who may see it. */
static struct mk_elem *tombstone(struct mk_arena *a, const struct mk_elem *message,
	struct mk_elem *retracted)
{
	static const char *const kept[] = { "type", "from", "id" };
	struct mk_elem *e = mk_elem_new(a, "message", "jabber:client");

	for (size_t k = 0; k < sizeof kept / sizeof *kept; k++)
		mk_elem_set(e, kept[k], mk_elem_attr(message, kept[k]));
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "occupant-id", NS_OCCUPANT) || mk_elem_is(c, "x", NS_MUC_USER))
			mk_elem_adopt(e, mk_elem_copy(a, c));
	mk_elem_adopt(e, retracted);
	return e;
}

static struct mk_elem *retracted_new(struct mk_arena *a, int64_t now_ms)
{
	struct mk_elem *e = mk_elem_new(a, "retracted", NS_RETRACT);
	char stamp[32];

	mk_time_format(stamp, now_ms);
	mk_elem_set(e, "stamp", stamp);
	return e;
}

/* A subject is no message that could be taken back, nor is a tombstone, nor word of
 * another's retraction. */
static bool is_retractable(const struct mk_elem *message)
{
	return mk_elem_child(message, "retracted", NS_RETRACT) == NULL &&
	       mk_elem_child(message, "retract", NS_RETRACT) == NULL &&
	       (mk_elem_child(message, "subject", NULL) == NULL ||
	        mk_elem_child(message, "body", NULL) != NULL);
}

static const char *author_of(const struct mk_elem *message)
{
	const struct mk_elem *e = mk_elem_child(message, "occupant-id", NS_OCCUPANT);

	return e != NULL ? mk_elem_attr(e, "id") : NULL;
}

/* ---- by a moderator (XEP-0425 3) ----------------------------------------------------------------- */

struct moderating {
	int64_t id, now_ms;
	const char *named;             /* the id as clients know it             */
	const char *by, *by_id;        /* the moderator's occupant JID and id, or
	                                * NULL: it is not inside                */
	struct mk_str reason;
	bool was_archived;
	struct mk_jid *room;           /* ref, until done                       */
};

static void add_moderated(struct mk_elem *e, const struct moderating *m)
{
	struct mk_elem *by = mk_elem_add(e, "moderated", NS_MODERATE);

	mk_elem_set(by, "by", m->by);
	if (m->by_id != NULL)
		mk_elem_set(mk_elem_add(by, "occupant-id", NS_OCCUPANT), "id", m->by_id);
	if (m->reason.n != 0)
		mk_elem_add_text(e, "reason", NS_RETRACT, m->reason);
}

/* The same for clients of XEP-0425 0.2. Returns the element of the action, "retract" or "retracted". */
static struct mk_elem *add_moderated_0(struct mk_elem *e, const struct moderating *m,
	const struct mk_jid *room, const char *action)
{
	struct mk_elem *by = mk_elem_add(e, "moderated", NS_MODERATE_0);
	struct mk_elem *done = mk_elem_add(by, action, NS_RETRACT_0);

	mk_elem_set(by, "by", m->by != NULL ? m->by : mk_jid_full(room));
	if (m->by_id != NULL)
		mk_elem_set(mk_elem_add(by, "occupant-id", NS_OCCUPANT), "id", m->by_id);
	if (m->reason.n != 0)
		mk_elem_add_text(by, "reason", NULL, m->reason);
	return done;
}

/* Job. */
static int moderate_archive(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	struct moderating *m = *mk_iq_data(q);
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_archive_entry entry;
	struct mk_elem *retracted, *replacement;
	int err;

	if (svc == NULL)
		return 0;
	err = find_entry(archive, svc, st, m->room, m->named, &m->id, &entry);
	if (err == -MK_ENOENT || (err == 0 && (entry.message == NULL ||
	                                       !is_retractable(entry.message))))
		return 0;
	if (err < 0)
		return err;
	retracted = retracted_new(a, m->now_ms);
	add_moderated(retracted, m);
	replacement = tombstone(a, entry.message, retracted);
	mk_elem_set(add_moderated_0(replacement, m, m->room, "retracted"), "stamp",
		mk_elem_attr(retracted, "stamp"));
	err = svc->replace(archive, st, m->room, m->id, replacement);
	m->was_archived = err == 0;
	return err == -MK_ENOENT ? 0 : err;
}

static void tell_all(struct room *r, const struct moderating *m)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL);
	struct mk_elem *root = mk_stanza_root(s), *e = mk_elem_add(root, "retract", NS_RETRACT);
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_set(e, "id", m->named);
	add_moderated(e, m);
	e = mk_elem_add(root, "apply-to", NS_FASTEN);
	mk_elem_set(e, "id", m->named);
	add_moderated_0(e, m, r->jid, "retract");
	message_add_id(s, r->jid);
	notices_send(r, NULL, r->jid, s);
	room_send(r, s, TO_ALL);
	if (room_is_archived(r))
		archive_add(r, NULL, NULL, s);
	mk_stanza_unref(&s);
}

static void moderated(struct mk_inst *i, struct mk_iq_req *q, int err)
{
	struct moderating *m = *mk_iq_data(q);
	struct room *r = room_peek(mk_entity_find(mk_iq_to(q)));
	bool is_found;

	(void)i;
	mk_jid_unref(&m->room);
	if (err < 0)                   /* the core answers                      */
		return;
	if (r == NULL) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return;
	}
	is_found = history_remove(r, m->id, NULL);
	if (!is_found && !m->was_archived) {
		room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return;
	}
	tell_all(r, m);
	mk_iq_result(q, NULL);
}

/* The <moderate/> of a request to retract, in either version; or NULL. */
static const struct mk_elem *moderate_of(const struct mk_elem *payload)
{
	const struct mk_elem *e;

	if (mk_elem_is(payload, "moderate", NS_MODERATE))
		return mk_elem_child(payload, "retract", NS_RETRACT) != NULL ? payload : NULL;
	e = mk_elem_is(payload, "apply-to", NS_FASTEN) ? mk_elem_child(payload, "moderate", NS_MODERATE_0)
		: NULL;
	return e != NULL && mk_elem_child(e, "retract", NS_RETRACT_0) != NULL ? e : NULL;
}

enum mk_verdict moderate_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *e = mk_iq_payload(q), *moderate = moderate_of(e);
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_str reason;
	const struct seat *s = r != NULL ? room_seat(r, mk_iq_from(q)) : NULL;
	struct moderating *m;
	char id[33];

	if (r == NULL) {
		room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	if ((s == NULL || s->occupant->role != ROLE_MODERATOR) &&
	    room_affil(r, mk_iq_from(q)) < AFFIL_ADMIN) {
		room_refuse_iq(q, MK_ERR_FORBIDDEN,
			"Only moderators are allowed to moderate other participants' messages");
		return MK_DONE;
	}
	if (!mk_iq_is_set(q) || moderate == NULL || mk_elem_attr(e, "id") == NULL)
		return MK_FAIL;
	reason = mk_elem_child_text(moderate, "reason", mk_elem_xmlns(moderate));
	if (reason.n > (size_t)c->max_reason) {
		room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, "The reason is too long.");
		return MK_DONE;
	}
	m = mk_arena_alloc(mk_iq_arena(q), sizeof *m);
	m->named = mk_elem_attr(e, "id");
	m->id = parse_id(m->named);
	if (s != NULL) {
		occupant_id_text(r, s->occupant, id);
		m->by = mk_arena_printf(mk_iq_arena(q), "%s/%s", mk_jid_full(r->jid), s->occupant->nick);
		m->by_id = mk_arena_strdup(mk_iq_arena(q), id);
	}
	m->now_ms = mk_wall_ms();
	m->reason = reason;
	m->room = mk_jid_ref(r->jid);
	*mk_iq_data(q) = m;
	if (room_has_archive(r) && archive_is_offered(i))
		return mk_iq_job_then(q, moderate_archive, moderated);
	moderated(i, q, 0);
	return MK_DONE;
}

/* ---- by its author (XEP-0424) ----------------------------------------------------------------------- */

#define RETRY_MS      2000
#define WAITING_BYTES (4 << 20)        /* of all that wait for storage */

struct retracting {
	struct mk_list node;
	struct mk_inst *inst;
	struct mk_jid *room;           /* ref */
	int64_t id;
	char author[33];
	struct mk_jid *account;        /* ref: the author's own address */
	char *named, *by_id;           /* named: the id as clients know it */
	bool is_done;
};

/* Those that storage has failed to carry out. */
static struct mk_list waiting = { &waiting, &waiting };
static size_t waiting_bytes;
static pthread_mutex_t waiting_lock = PTHREAD_MUTEX_INITIALIZER;

static void retracting_free(struct mk_inst *i, void *data)
{
	struct retracting *t = data;

	(void)i;
	mk_jid_unref(&t->room);
	mk_jid_unref(&t->account);
	mk_free(t->named);
	mk_free(t->by_id);
	mk_free(t);
}

static size_t bytes_of(const struct retracting *t)
{
	return sizeof *t + strlen(t->named) + mk_strz(t->by_id).n;
}

static void give_up(const struct retracting *t)
{
	mk_log(t->inst, MK_WARN, "a retracted message is still in the archive", "room=%s id=%lld",
		mk_jid_full(t->room), (long long)t->id);
}

/* Keeps a copy of t. Any thread. */
static void waiting_add(const struct retracting *t)
{
	pthread_mutex_lock(&waiting_lock);
	bool fits = waiting_bytes + bytes_of(t) <= WAITING_BYTES;
	if (fits) {
		struct retracting *copy = mk_alloc(sizeof *copy);

		*copy = *t;
		copy->room = mk_jid_ref(t->room);
		copy->account = mk_jid_ref(t->account);
		copy->named = mk_strdup(t->named);
		copy->by_id = t->by_id != NULL ? mk_strdup(t->by_id) : NULL;
		mk_list_push(&waiting, &copy->node);
		waiting_bytes += bytes_of(t);
	}
	pthread_mutex_unlock(&waiting_lock);
	if (!fits)
		give_up(t);
}

/* The oldest of i, which the caller frees; or NULL. Any thread. */
static struct retracting *waiting_take(const struct mk_inst *i)
{
	struct retracting *t = NULL;

	pthread_mutex_lock(&waiting_lock);
	for (struct mk_list *n = waiting.next; n != &waiting && t == NULL; n = n->next)
		if (MK_CONTAINER(n, struct retracting, node)->inst == i)
			t = MK_CONTAINER(n, struct retracting, node);
	if (t != NULL) {
		mk_list_remove(&t->node);
		waiting_bytes -= bytes_of(t);
	}
	pthread_mutex_unlock(&waiting_lock);
	return t;
}

/* An imported message has another server's occupant id, or none. */
static bool is_author(const struct retracting *t, const struct mk_archive_entry *entry)
{
	return mk_streq(author_of(entry->message), t->author) ||
		mk_str_eq(entry->with, mk_jid_bare(t->account));
}

/* Job. False: storage has failed, and t waits. */
static bool carry_out(struct mk_inst *i, struct mk_store *st, struct retracting *t)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service(i, &archive);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_archive_entry entry;
	struct mk_elem *retracted;
	int err;

	if (svc == NULL)
		return true;
	err = find_entry(archive, svc, st, t->room, t->named, &t->id, &entry);
	if (err == 0 && entry.message != NULL && is_retractable(entry.message) && is_author(t, &entry)) {
		t->is_done = true;
		retracted = retracted_new(a, mk_wall_ms());
		mk_elem_set(retracted, "id", t->by_id);
		err = svc->replace(archive, st, t->room, t->id,
			tombstone(a, entry.message, retracted));
	}
	if (err >= 0 || err == -MK_ENOENT)
		return true;
	waiting_add(t);
	return false;
}

/* Job, by itself: who reads the archive a moment before it is done is not wronged. */
static void retract_archived(struct mk_inst *i, struct mk_store *st, void *data)
{
	carry_out(i, st, data);
}

/* Only the archive could tell which message of the history an imported one is, and whose. */
static void retracted_in_archive(struct mk_inst *i, void *data)
{
	const struct retracting *t = data;
	struct room *r = t->is_done ? room_peek(mk_entity_find(t->room)) : NULL;

	if (r != NULL)
		history_remove(r, t->id, NULL);
	retracting_free(i, data);
}

/* Job. What it reads stays in memory until its end, so it does only some. */
static void retry(struct mk_inst *i, struct mk_store *st)
{
	bool goes_on = true;
	struct retracting *t;

	for (int n = 0; n < 100 && goes_on && (t = waiting_take(i)) != NULL; n++) {
		goes_on = carry_out(i, st, t);
		retracting_free(i, t);
	}
}

int retract_start(struct mk_inst *i) { return mk_every(i, RETRY_MS, retry); }

void retract_stop(struct mk_inst *i)
{
	for (struct retracting *t; (t = waiting_take(i)) != NULL; ) {
		give_up(t);
		retracting_free(i, t);
	}
}

void message_retract(struct room *r, const struct occupant *o, const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "retract", NS_RETRACT);
	struct retracting *t;
	char author[33];
	int64_t id;

	if (e == NULL || mk_elem_attr(e, "id") == NULL)
		return;
	id = parse_id(mk_elem_attr(e, "id"));
	occupant_id_text(r, o, author);
	history_remove(r, id, author);
	if (!room_has_archive(r) || !archive_is_offered(r->inst))
		return;
	t = mk_alloc(sizeof *t);
	t->inst = r->inst;
	t->room = mk_jid_ref(r->jid);
	t->id = id;
	t->account = mk_jid_ref(o->seats->jid);
	t->named = mk_strdup(mk_elem_attr(e, "id"));
	memcpy(t->author, author, sizeof author);
	t->by_id = mk_stanza_id(s) != NULL ? mk_strdup(mk_stanza_id(s)) : NULL;
	mk_job(r->inst, retract_archived, retracted_in_archive, t);
}
