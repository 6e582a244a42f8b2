/*
 * muc/retract.c - messages that are taken back: by moderators (XEP-0425), by their
 * authors (XEP-0424)
 *
 * What was taken back is given to nobody any more: it leaves the history, and a
 * tombstone takes its place in the archive. That it was taken back is a message of
 * its own, which is archived like others. At the room's home but what says "job".
 */
#include "requests.h"

#include <endian.h>

#include <meerkat/copies.h>
#include <meerkat/relay.h>
#include <meerkat/svc/archive.h>

static const struct mk_archive_svc *service(struct mk_inst *i, struct mk_inst **archive)
{
	return mk_service_get(i, "archive", 1, archive);
}

/* The message with this stanza-id goes; whether it was there. */
static bool history_remove(struct room *r, int64_t id)
{
	for (uint32_t k = 0; k < r->history_n; k++) {
		struct message *m = history_at(r, k);

		if (mk_stanza_uid(m->stanza) != id)
			continue;
		replica_retracted(r, id);
		mk_stanza_unref(&m->stanza);
		for (; k + 1 < r->history_n; k++)
			*history_at(r, k) = *history_at(r, k + 1);
		r->history_n--;
		return true;
	}
	return false;
}

/* All versions of the message that s retracts go. Returns the id of the newest, or 0. */
static int64_t history_retract(struct room *r, const struct mk_stanza *s)
{
	struct mk_arena *a = mk_arena_new();
	uint32_t n = r->history_n;
	struct mk_retractable *v = mk_arena_alloc(a, (n + 1) * sizeof *v);
	int64_t newest = 0;

	for (uint32_t k = 0; k < n; k++) {
		v[k].message = mk_stanza_copy_elem(a, history_at(r, k)->stanza);
		v[k].uid = mk_stanza_uid(history_at(r, k)->stanza);
	}
	mk_retraction_select(&(struct mk_retraction){ .owner = r->jid, .message = mk_stanza_elem(s) }, v, n);
	for (uint32_t k = 0; k < n; k++)
		if (v[k].is_retracted && history_remove(r, v[k].uid))
			newest = v[k].uid;
	mk_arena_free(&a);
	return newest;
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
	int err = svc->find(archive, st, room, named, id);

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

/* Only an archive needs a tombstone in storage. */
static void note(const struct room *r, const struct mk_retraction *retraction)
{
	if (room_has_archive(r))
		mk_retraction_note(NULL, retraction);
	else
		mk_copies_retract(NULL, retraction);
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

static struct mk_stanza *announcement(const struct room *r, const struct moderating *m, const char *named)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL);
	struct mk_elem *root = mk_stanza_root(s), *e = mk_elem_add(root, "retract", NS_RETRACT);
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_set(e, "id", named);
	add_moderated(e, m);
	e = mk_elem_add(root, "apply-to", NS_FASTEN);
	mk_elem_set(e, "id", named);
	add_moderated_0(e, m, r->jid, "retract");
	message_add_id(s, r->jid);
	return s;
}

/* Inboxes have only the last version of a message. */
static void tell_inboxes(struct room *r, const struct moderating *m, int64_t version)
{
	struct mk_stanza *s = announcement(r, m,
		mk_arena_printf(mk_turn_arena(), "%lld", (long long)version));

	notices_send(r, NULL, r->jid, s);
	mk_stanza_unref(&s);
}

/* False: there is no such message. */
static bool tell_all(struct room *r, const struct moderating *m)
{
	struct mk_stanza *s = announcement(r, m, m->named);
	int64_t newest = history_retract(r, s);

	if (!history_remove(r, m->id) && newest == 0 && !m->was_archived) {
		mk_stanza_unref(&s);
		return false;
	}
	note(r, &(struct mk_retraction){ .owner = r->jid, .message = mk_stanza_elem(s),
		.uid = mk_stanza_uid(s) });
	if (newest != 0 && newest != m->id)
		tell_inboxes(r, m, newest);
	notices_send(r, NULL, r->jid, s);
	room_send(r, s, TO_ALL);
	if (room_is_archived(r))
		archive_add(r, NULL, NULL, s);
	/* The moderator's worker may send the result before this one has written its journal. */
	mk_keep_flush();
	mk_stanza_unref(&s);
	return true;
}

static void moderated(struct mk_inst *i, struct mk_iq_req *q, int err)
{
	struct moderating *m = *mk_iq_data(q);
	struct room *r = room_peek(mk_entity_find(mk_iq_to(q)));

	(void)i;
	mk_jid_unref(&m->room);
	if (err < 0)                   /* the core answers                      */
		return;
	if (r == NULL) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return;
	}
	if (tell_all(r, m))
		mk_iq_result(q, NULL);
	else
		room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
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

	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if ((s == NULL || s->occupant->role != ROLE_MODERATOR) &&
	    room_affil(r, mk_iq_from(q)) < AFFIL_ADMIN)
		return room_refuse_iq(q, MK_ERR_FORBIDDEN,
			"Only moderators are allowed to moderate other participants' messages");
	if (!mk_iq_is_set(q) || moderate == NULL || mk_elem_attr(e, "id") == NULL)
		return MK_FAIL;
	reason = mk_elem_child_text(moderate, "reason", mk_elem_xmlns(moderate));
	if (reason.n > (size_t)c->max_reason)
		return room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, "The reason is too long.");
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

void message_retract(struct room *r, const struct occupant *o, const struct mk_stanza *s, bool is_archived)
{
	if (mk_retraction_target(mk_stanza_elem(s), NULL) == NULL)
		return;
	history_retract(r, s);
	const struct mk_retraction said = { .owner = r->jid, .message = mk_stanza_elem(s),
		.uid = mk_stanza_uid(s), .author = mk_jid_bare(o->seats->jid) };
	note(r, &said);
	/* The archive carries it out when it gets it. */
	if (!is_archived && room_has_archive(r) && archive_is_offered(r->inst))
		mk_retraction_postpone(NULL, &said, MK_IN_ARCHIVE);
}

/* ---- what the archive has lost ---------------------------------------------------------------------- */

#define UNARCHIVED "unarchived"        /* to the room's home: ids, of 8 bytes each */

static void on_unarchived(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct room *r = room_peek(e);
	uint64_t id;

	(void)i;
	for (size_t at = 0; r != NULL && at + sizeof id <= m->bytes.n; at += sizeof id) {
		memcpy(&id, m->bytes.p + at, sizeof id);
		history_remove(r, (int64_t)le64toh(id));
	}
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* Job. */
static void removed_from_archive(struct mk_inst *i, const struct mk_jid *room, const int64_t *ids, uint32_t n)
{
	uint64_t *bytes;

	if (!mk_claim_is_of(i, room))
		return;
	bytes = mk_alloc(n * sizeof *bytes);
	for (uint32_t k = 0; k < n; k++)
		bytes[k] = htole64((uint64_t)ids[k]);
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = UNARCHIVED, .node = MK_CLUSTER_HOME, .about = room,
		.bytes = { (const char *)bytes, n * sizeof *bytes } });
	mk_free(bytes);
}

#define HISTORY "history"              /* a key is the last id, a space, and a room or nothing */

static void forget_until(struct room *r, int64_t until)
{
	int64_t id;

	while (r->history_n != 0 && (id = mk_stanza_uid(r->history[r->history_at].stanza)) <= until)
		history_remove(r, id);
}

/* On each worker of each node. */
static void on_forget(struct mk_inst *i, struct mk_str key)
{
	const char *space = key.n != 0 ? memchr(key.p, ' ', key.n) : NULL;
	const struct mk_str id = { key.p, space != NULL ? (size_t)(space - key.p) : 0 };
	int64_t until;

	if (space == NULL || mk_parse_int(id, 0, INT64_MAX, &until) < 0)
		return;
	const struct mk_str room = { space + 1, key.n - id.n - 1 };
	for (struct room *r = rooms_first(); r != NULL; r = r->next)
		if (r->inst == i && (room.n == 0 ? !mk_domain_keeps_all(mk_claim_domain(r->jid))
			: mk_str_eq(mk_jid_bare(r->jid), room)))
			forget_until(r, until);
}

/* Job. A history may have messages that the archive lacks. Only the archive knows their authors. */
static int remove_copies(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	(void)n;
	if (!d->is_dry_run && d->peer.n == 0 && (d->owner == NULL || mk_claim_is_of(i, d->owner)))
		mk_cluster_forget(i, HISTORY, mk_strz(mk_arena_printf(mk_store_arena(st), "%lld %s",
			(long long)d->until, d->owner != NULL ? mk_jid_full(d->owner) : "")));
	return 0;
}

int retract_start(struct mk_inst *i)
{
	static const struct mk_copy_holder holder = { sizeof holder, MK_DELETE_EXPIRED | MK_DELETE_PURGED,
		remove_copies, NULL };
	static const struct mk_archive_watch_svc svc = { sizeof svc, removed_from_archive };
	int err = mk_cluster_handle(i, UNARCHIVED, 1, on_unarchived);

	if (err == 0)
		err = mk_cluster_cache(i, HISTORY, on_forget);
	if (err == 0)
		err = mk_copies_hold(i, &holder);
	return err < 0 ? err : mk_service_offer(i, MK_ARCHIVE_WATCH, 1, &svc);
}
