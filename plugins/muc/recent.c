/*
 * muc/recent.c - the last messages and presence changes of a room, for clients that missed them
 *
 * A node is declared lost some seconds after it stopped receiving, so each room logs what it sent in that
 * time. While a client is absent, the log keeps growing, and catch_up.c sends from it when the client is
 * back. It references the stanzas, and has one entry for each nickname whose presence changed.
 *
 * If a limit evicts a message that a client still needs, that client gets a notice about the gap.
 */
#include "storage.h"

enum { ROOM_BYTES = 8 << 20, WORKER_BYTES = 64 << 20 };
/* A room may use this much even if its worker is at the limit. */
enum { RESERVED_BYTES = 64 << 10 };
enum { MARGIN_MS = 4000 };

static _Thread_local size_t worker_bytes;

static int64_t window_ms(void) { return mk_cluster_detection_ms() + MARGIN_MS; }

int64_t recent_settled_id(void) { return mk_uid_since(mk_wall_ms() - window_ms()); }

static struct mk_str id_key(const int64_t *id) { return (struct mk_str){ (const char *)id, sizeof *id }; }

/* ---- eviction ------------------------------------------------------------------------ */

static struct recent_entry *oldest(struct recent_log *log)
{
	return mk_list_empty(&log->entries) ? NULL
		: MK_CONTAINER(log->entries.next, struct recent_entry, node);
}

static void entry_free(struct recent_log *log, struct recent_entry *e)
{
	mk_list_remove(&e->node);
	mk_map_remove(e->message.stanza != NULL ? &log->by_id : &log->by_nick, &e->item.node);
	log->bytes -= e->bytes;
	worker_bytes -= e->bytes;
	if (e->message.stanza != NULL)
		mk_stanza_unref(&e->message.stanza);
	mk_free(e);
}

static void evict(struct recent_log *log, struct recent_entry *e, bool may_be_needed)
{
	int64_t *newest = e->message.stanza == NULL ? &log->dropped_nick_id
		: may_be_needed ? &log->dropped_id : &log->expired_id;

	if (e->id > *newest && (may_be_needed || e->message.stanza != NULL))
		*newest = e->id;
	entry_free(log, e);
}

static void expire(struct mk_inst *i, void *data)
{
	struct room *r = data;
	struct recent_log *log = &r->cluster->recent;
	mk_usec before = mk_now_usec() - window_ms() * 1000;
	struct recent_entry *e;

	log->timer = NULL;
	while (r->absence == NULL && (e = oldest(log)) != NULL && e->added < before)
		evict(log, e, false);
	if (oldest(log) != NULL) {
		log->timer = mk_timer_start(i, window_ms() / 2, expire, r);
	} else {
		mk_map_fini(&log->by_id);
		mk_map_fini(&log->by_nick);
	}
}

void recent_init(struct room *r) { mk_list_init(&r->cluster->recent.entries); }

void recent_clear(struct room *r)
{
	struct recent_log *log = &r->cluster->recent;

	MK_LIST_EACH(n, &log->entries)
		entry_free(log, MK_CONTAINER(n, struct recent_entry, node));
	mk_map_fini(&log->by_id);
	mk_map_fini(&log->by_nick);
	mk_timer_stop(&log->timer);
}

/* ---- adding and finding -------------------------------------------------------------- */

static bool is_too_large(const struct recent_log *log)
{
	return log->bytes > (worker_bytes > WORKER_BYTES ? RESERVED_BYTES : ROOM_BYTES);
}

static void add(struct room *r, struct recent_entry *e)
{
	struct recent_log *log = &r->cluster->recent;

	e->added = mk_now_usec();
	mk_list_push(&log->entries, &e->node);
	log->bytes += e->bytes;
	worker_bytes += e->bytes;
	while (is_too_large(log) && oldest(log) != e)
		evict(log, oldest(log), true);
	if (log->timer == NULL)
		log->timer = mk_timer_start(r->inst, window_ms(), expire, r);
}

static struct recent_entry *by_id(const struct room *r, int64_t id)
{
	return MK_MAP_GET(&r->cluster->recent.by_id, id_key(&id), struct recent_entry, item);
}

static struct recent_entry *by_nick(const struct room *r, struct mk_str nick)
{
	return MK_MAP_GET(&r->cluster->recent.by_nick, nick, struct recent_entry, item);
}

void recent_add_message(struct room *r, struct mk_stanza *s, int64_t time_ms)
{
	struct recent_entry *e;

	if (by_id(r, mk_stanza_uid(s)) != NULL)
		return;
	e = mk_alloc(sizeof *e);
	e->id = mk_stanza_uid(s);
	e->message = (struct message){ .stanza = mk_stanza_ref(s), .time_ms = time_ms };
	e->bytes = sizeof *e + mk_stanza_bytes(s);
	mk_map_add(&r->cluster->recent.by_id, &e->item, id_key(&e->id));
	add(r, e);
}

void recent_add_nick(struct room *r, struct mk_str nick, int64_t id)
{
	struct recent_entry *e = by_nick(r, nick);

	if (e != NULL)
		entry_free(&r->cluster->recent, e);
	e = mk_alloc(sizeof *e + nick.n + 1);
	e->id = id;
	e->bytes = sizeof *e + nick.n + 1;
	memcpy(e->nick, nick.p, nick.n);
	mk_map_add(&r->cluster->recent.by_nick, &e->item, (struct mk_str){ e->nick, nick.n });
	add(r, e);
	replica_nick(r, nick, id);
}

struct message *recent_message(const struct room *r, int64_t id)
{
	struct recent_entry *e = by_id(r, id);

	return e != NULL ? &e->message : NULL;
}

void recent_write(const struct room *r, struct text *t)
{
	struct recent_log *log = &r->cluster->recent;

	text_add_dropped(t, log->dropped_id);
	MK_LIST_EACH(n, &log->entries) {
		const struct recent_entry *e = MK_CONTAINER(n, struct recent_entry, node);

		if (e->message.stanza == NULL)
			text_add_nick(t, e->id, e->item.key);
		else
			text_add_recent(t, e->id, e->message.time_ms,
				mk_stanza_write(mk_turn_arena(), e->message.stanza));
	}
}

/* ---- upgrade ------------------------------------------------------------------------- */

struct mk_stanza *copied_stanza(const struct copied_message *m)
{
	struct mk_stanza *s = NULL;
	struct mk_elem *e;

	if (mk_elem_read(mk_turn_arena(), m->xml, &e) < 0 || mk_stanza_from_elem(e, &s) < 0)
		return NULL;
	mk_stanza_set_uid(s, m->id);
	return s;
}

void recent_pack(const struct room *r, struct mk_pack *p)
{
	struct text t = { 0 };

	recent_write(r, &t);
	mk_pack_int(p, r->cluster->recent.expired_id);
	mk_pack_int(p, r->cluster->recent.dropped_nick_id);
	mk_pack_str(p, (struct mk_str){ t.bytes.p, t.bytes.n });
	text_free(&t);
}

void recent_unpack(struct room *r, struct mk_unpack *u)
{
	struct recent_log *log = &r->cluster->recent;
	struct copy c = { 0 };

	log->expired_id = mk_unpack_int(u, 0, INT64_MAX);
	log->dropped_nick_id = mk_unpack_int(u, 0, INT64_MAX);
	if (copy_read(&c, mk_unpack_str(u)) < 0)
		mk_unpack_fail(u);
	log->dropped_id = c.dropped_id;
	for (const struct copied_message *m = c.recent.oldest; m != NULL; m = m->next) {
		struct mk_stanza *s = copied_stanza(m);

		if (s == NULL)
			continue;
		recent_add_message(r, s, m->time_ms);
		mk_stanza_unref(&s);
	}
	for (const struct copied_message *m = c.nicks.oldest; m != NULL; m = m->next)
		recent_add_nick(r, m->xml, m->id);
	copy_clear(&c);
}
