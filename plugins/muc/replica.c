/*
 * muc/replica.c - writes a room to its backup node (meerkat/replica.h), or hands it to its new home node
 *
 * A message is replicated at once, so that its sender's acknowledgement waits for the backup node. Other
 * changes are collected until the end of the loop iteration. failover.c is the receiving side.
 */
#include "storage.h"

#include <meerkat/server.h>

enum { CHUNK_BYTES = 1 << 20 };
/* Each change replicates all affiliations. A stored room with more of them needs storage to fail over. */
enum { MAX_STORED_AFFILS = 1000 };

/* ---- a room as text ------------------------------------------------------------------ */

struct writer {
	struct room *room;
	struct text *text;
	bool is_put;                   /* the next chunk replaces the replica   */
	bool is_chunked;               /* the text goes to the backup node      */
};

static void send_chunk(struct writer *w)
{
	struct mk_str bytes = { w->text->bytes.p, w->text->bytes.n };

	if (w->is_put)
		mk_replica_put(w->room->cluster->replica, bytes);
	else if (bytes.n != 0)
		mk_replica_append(w->room->cluster->replica, bytes);
	w->is_put = false;
	text_free(w->text);
}

static void send_if_large(struct writer *w)
{
	if (w->is_chunked && w->text->bytes.n > CHUNK_BYTES)
		send_chunk(w);
}

static void write_head(struct writer *w)
{
	const struct room *r = w->room;

	text_add_head(w->text, r->is_stored ? MK_STR_NONE : store_pack(mk_turn_arena(), r), history_most(r));
	if (r->is_stored && r->affils.count <= MAX_STORED_AFFILS)
		text_add_stored(w->text, store_pack(mk_turn_arena(), r));
}

static void write_occupant(struct writer *w, struct occupant *o)
{
	for (const struct seat *s = o->seats; s != NULL; s = s->next)
		text_add_client(w->text, &(struct copied_client){ .jid = s->jid, .nick = o->nick,
			.presence = s->presence, .role = o->role, .affil = o->affil, .since = s->since,
			.is_seen = s == o->seats, .is_absent = s->is_absent });
	o->is_replicated = true;
	send_if_large(w);
}

static void write_occupants(struct writer *w, bool is_all)
{
	for (enum role role = ROLE_NONE; role <= ROLE_MODERATOR; role++)
		for (uint32_t k = 0; k < w->room->of_role[role].n; k++)
			if (is_all || !w->room->of_role[role].v[k]->is_replicated)
				write_occupant(w, w->room->of_role[role].v[k]);
}

static void write_room(struct writer *w)
{
	const struct room *r = w->room;

	text_add_begin(w->text, r->cluster->since);
	write_head(w);
	write_occupants(w, true);
	recent_write(r, w->text);
	for (uint32_t k = 0; k < r->history_n; k++) {
		const struct message *m = history_at(r, k);

		/* No author: the receiver does not archive it again. */
		text_add_message(w->text, &(struct copied_message){ .id = mk_stanza_uid(m->stanza),
			.is_kept = true, .time_ms = m->time_ms, .source = m->source, .author = "",
			.xml = mk_stanza_write(mk_turn_arena(), m->stanza) });
		send_if_large(w);
	}
}

void replica_write(struct mk_inst *, struct mk_replica *, void *data, bool is_full)
{
	struct room *r = data;
	struct room_cluster *c = r->cluster;
	struct writer w = { r, &c->unsent, is_full || c->needs_full, true };

	if (w.is_put) {
		text_free(&c->unsent);
		write_room(&w);
	} else {
		if (c->needs_head)
			write_head(&w);
		if (c->needs_clients)
			write_occupants(&w, false);
	}
	c->needs_full = c->needs_head = c->needs_clients = false;
	send_chunk(&w);
}

/* ---- changes ------------------------------------------------------------------------- */

static bool has_backup(const struct room *r)
{
	return r->cluster != NULL && mk_replica_backup(r->cluster->replica) != MK_CLUSTER_NONE;
}

void replica_open(struct room *r)
{
	r->cluster = mk_alloc(sizeof *r->cluster);
	recent_init(r);
	r->cluster->replica = mk_replica_open(muc_replicas(r->inst), r->jid, MK_STR_NONE, r);
}

void replica_resend(struct room *r)
{
	if (r->cluster == NULL)
		return;
	r->cluster->needs_full = true;
	mk_replica_changed(r->cluster->replica);
}

void replica_head(struct room *r)
{
	if (r->cluster == NULL)
		return;
	r->cluster->needs_head = true;
	r->cluster->changes++;
	mk_replica_changed(r->cluster->replica);
}

void replica_client(struct room *r, struct occupant *o)
{
	if (r->cluster == NULL)
		return;
	o->is_replicated = false;
	r->cluster->needs_clients = true;
	mk_replica_changed(r->cluster->replica);
}

void replica_left(struct room *r, const struct mk_jid *client)
{
	if (!has_backup(r))
		return;
	text_add_gone(&r->cluster->unsent, client);
	mk_replica_changed(r->cluster->replica);
}

void replica_nick(struct room *r, struct mk_str nick, int64_t id)
{
	if (!has_backup(r))
		return;
	/* An absent client needs all changes since it was lost. */
	text_add_changed(&r->cluster->unsent, id, nick, r->absence != NULL ? 0 : recent_settled_id());
	mk_replica_changed(r->cluster->replica);
}

void replica_retracted(struct room *r, int64_t id)
{
	if (!has_backup(r))
		return;
	text_add_retracted(&r->cluster->unsent, id);
	mk_replica_changed(r->cluster->replica);
}

void replica_message(struct room *r, const struct seat *author, int64_t source, const struct mk_stanza *sent,
	bool is_kept)
{
	if (r->cluster == NULL)
		return;
	mk_replica_flush(r->cluster->replica);
	if (!has_backup(r))
		return;
	text_add_message(&r->cluster->unsent, &(struct copied_message){ .id = mk_stanza_uid(sent),
		.is_kept = is_kept, .time_ms = mk_stanza_time(sent), .source = source,
		.author = author != NULL && room_is_archived(r) ? mk_jid_full(author->jid) : "",
		.role = author != NULL ? author->occupant->role : 0,
		.affil = author != NULL ? author->occupant->affil : 0,
		.xml = mk_stanza_write(mk_turn_arena(), sent) });
	send_chunk(&(struct writer){ r, &r->cluster->unsent, false, true });
}

/* ---- the end ------------------------------------------------------------------------- */

/* The room was drained. */
static bool has_other_home(const struct room *r) { return mk_cluster_home(r->jid) >= 0; }

bool replica_has_successor(const struct room *r)
{
	return r->cluster != NULL && (has_backup(r) || has_other_home(r));
}

void replica_send(struct mk_inst *i, const struct mk_jid *room, const struct text *t)
{
	if (t->is_truncated)
		mk_log(i, MK_WARN, "a room is too large to move to another node; some history or occupants "
			"are left out", "room=%s", mk_jid_full(room));
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = COPY_VERSION, .name = MERGE, .node = MK_CLUSTER_HOME, .about = room,
		.bytes = { t->bytes.p, t->bytes.n } });
}

static void hand_over(struct room *r)
{
	struct text t = { .limit = MK_CLUSTER_BYTES };

	write_room(&(struct writer){ .room = r, .text = &t });
	replica_send(r->inst, r->jid, &t);
	text_free(&t);
}

bool replica_close(struct room *r)
{
	struct room_cluster *c = r->cluster;
	bool is_handed_over = (r->seats_n != 0 || c->recent.by_id.count != 0) && has_other_home(r);
	const char *why;
	bool is_failover = !is_handed_over && r->seats_n != 0 && has_backup(r) && !mk_server_is_serving(&why);

	if (is_handed_over && !mk_inst_is_reloaded(r->inst))
		hand_over(r);
	if (is_failover) {
		mk_replica_flush(c->replica);
		mk_replica_release(&c->replica);
	} else {
		mk_replica_drop(&c->replica);
	}
	text_free(&c->unsent);
	return is_handed_over || is_failover;
}
