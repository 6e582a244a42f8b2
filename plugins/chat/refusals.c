/*
 * chat/refusals.c - notes in the sender's archive that the recipient's side has refused a message
 *
 * The sender's copy is archived before that, and mam keeps no errors. So the message would pass for sent, and
 * a repeat with its id would be dropped. The archive may be slow, so the error does not wait until it is
 * noted. Searches of that user's history do, because a repeat may follow the error.
 */
#include "events.h"

#include <meerkat/map.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/inbox.h>
#include <pthread.h>

#include "../lib/json-members/json_members.h"

/* Of the errors that wait to be noted. */
#define USER_BYTES_MAX (1u << 20)
#define BYTES_MAX (16u << 20)

struct refusals {
	pthread_mutex_t lock; /* a queue itself is used only on its user's home worker */
	struct mk_map queues;
	size_t bytes;
};

struct queue {
	struct mk_map_item item;
	struct mk_jid *user;
	struct mk_list steps; /* the first is a note, whose job is under way */
	size_t bytes;
};

/* A note, or without an error a reader who waits for the earlier notes. */
struct step {
	struct mk_list link;
	struct queue *queue;
	struct mk_stanza *error;
	struct mk_jid *from;
	size_t bytes;
	bool has_run;
	bool is_archived; /* the message is, and no refusal of it yet */
	void (*then)(struct mk_inst *i, void *data);
	void *data;
};

struct refusals *refusals_new(void)
{
	struct refusals *r = mk_alloc(sizeof *r);

	pthread_mutex_init(&r->lock, NULL);
	return r;
}

void refusals_free(struct refusals **r)
{
	mk_map_fini(&(*r)->queues);
	pthread_mutex_destroy(&(*r)->lock);
	mk_free(*r);
	*r = NULL;
}

static int tell_inbox(struct mk_inst *i, struct mk_store *st, const struct history_query *h)
{
	struct mk_inst *inbox;
	const struct mk_inbox_svc *svc = mk_service_get(i, "inbox", 1, &inbox);

	return svc != NULL && svc->refused != NULL ? svc->refused(inbox, st, h->user, h->with, h->own) : 0;
}

static void find_message(struct mk_inst *i, struct mk_store *st, void *note)
{
	struct step *s = note;
	const struct history_query h = {
		.user = s->queue->user,
		.with = s->from,
		.limit = 1,
		.depth = REPEAT_DEPTH,
		.own = mk_stanza_id(s->error),
	};
	struct mk_json *answer = history_search(i, st, &h);
	const char *kind = json_optional_at(first_row(answer), "kind");

	s->has_run = true;
	s->is_archived = kind != NULL && !mk_streq(kind, "failed");
	if (mk_streq(json_optional_at(answer, "code"), "try-again"))
		mk_log(i, MK_WARN, "storage does not answer, so a refused message is not marked as failed",
			"user=%s", mk_jid_full(h.user));
	if ((mk_streq(kind, "message") || mk_streq(kind, "edit")) && tell_inbox(i, st, &h) < 0)
		mk_log(i, MK_WARN, "storage does not answer, so a refused message stays in the list of chats",
			"user=%s", mk_jid_full(h.user));
	mk_json_free(&answer);
}

/* An error may quote the message, which a deletion would miss. So only its condition is kept. */
static bool append_error(struct mk_inst *archive, const void *fns, void *note)
{
	const struct step *s = note;
	const struct mk_elem *error = mk_elem_child(mk_stanza_elem(s->error), "error", NULL);
	struct mk_elem *message = mk_elem_new(mk_turn_arena(), "message", "jabber:client");
	struct mk_elem *copy = mk_elem_add(message, "error", NULL);
	const struct mk_archive_entry entry = { sizeof entry, mk_stanza_uid(s->error), mk_jid_bare(s->from),
		message };

	mk_elem_set(message, "type", "error");
	mk_elem_set(message, "id", mk_stanza_id(s->error));
	mk_elem_set(message, "from", mk_jid_full(s->from));
	mk_elem_set(message, "to", mk_jid_full(s->queue->user));
	mk_elem_set(copy, "type", mk_streq(mk_elem_attr(error, "type"), "wait") ? "wait" : "cancel");
	mk_elem_add(copy, condition_name(error), "urn:ietf:params:xml:ns:xmpp-stanzas");
	((const struct mk_archive_svc *)fns)->append(archive, NULL, s->queue->user, &entry);
	watchers_tell_entry(s->queue->user, &entry);
	return false;
}

static struct step *first_step(const struct queue *q)
{
	return mk_list_empty(&q->steps) ? NULL : MK_CONTAINER(q->steps.next, struct step, link);
}

static void step_end(struct mk_inst *i, struct step *s)
{
	struct refusals *r = refusals_of(i);

	mk_list_remove(&s->link);
	if (s->error == NULL) {
		s->then(i, s->data);
	} else {
		s->queue->bytes -= s->bytes;
		pthread_mutex_lock(&r->lock);
		r->bytes -= s->bytes;
		pthread_mutex_unlock(&r->lock);
		mk_stanza_unref(&s->error);
		mk_jid_unref(&s->from);
	}
	mk_free(s);
}

static void searched(struct mk_inst *i, void *note)
{
	struct step *s = note;
	struct queue *q = s->queue;
	struct refusals *r = refusals_of(i);
	const bool is_stopping = !s->has_run;

	if (s->is_archived)
		mk_service_each(i, mk_jid_domain(q->user), "archive", 1, append_error, s);
	do
		step_end(i, s);
	while ((s = first_step(q)) != NULL && (s->error == NULL || is_stopping));
	if (s != NULL) {
		mk_job(i, find_message, searched, s);
		return;
	}
	pthread_mutex_lock(&r->lock);
	mk_map_remove(&r->queues, &q->item.node);
	pthread_mutex_unlock(&r->lock);
	mk_jid_unref(&q->user);
	mk_free(q);
}

/* Counts a note of this size. NULL: too many wait. */
static struct queue *queue_with_room(struct refusals *r, const struct mk_jid *user, size_t bytes)
{
	pthread_mutex_lock(&r->lock);
	struct queue *q = MK_MAP_GET(&r->queues, mk_jid_bare(user), struct queue, item);

	if (r->bytes >= BYTES_MAX || (q != NULL && q->bytes >= USER_BYTES_MAX)) {
		pthread_mutex_unlock(&r->lock);
		return NULL;
	}
	if (q == NULL) {
		q = mk_alloc(sizeof *q);
		q->user = mk_jid_to_bare(user);
		mk_list_init(&q->steps);
		mk_map_add(&r->queues, &q->item, mk_jid_bare(q->user));
	}
	q->bytes += bytes;
	r->bytes += bytes;
	pthread_mutex_unlock(&r->lock);
	return q;
}

/* Servers refuse from the bare address. A recipient's app can't, so it can't disown what it has got. */
void note_refusal(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	if (mk_elem_child(mk_stanza_elem(ev->stanza), "error", NULL) == NULL || mk_jid_local(ev->to).n == 0 ||
		chat_type_of(i, ev->from) != CHAT_DIRECT)
		return;
	const size_t bytes = sizeof(struct step) + mk_stanza_bytes(ev->stanza);
	struct queue *q = queue_with_room(refusals_of(i), ev->to, bytes);
	struct mk_jid *user = mk_jid_to_bare(ev->to);

	repeats_refuse(repeats_of(i), repeats_key(user, ev->from, mk_stanza_id(ev->stanza)));
	mk_jid_unref(&user);
	if (q == NULL) {
		mk_log(i, MK_WARN, "too many errors wait, so a refused message is not marked as failed",
			"user=%s", mk_jid_full(ev->to));
		return;
	}
	struct step *s = mk_alloc(sizeof *s);

	*s = (struct step){ .queue = q, .bytes = bytes };
	s->error = mk_stanza_ref(ev->stanza);
	s->from = mk_jid_ref(ev->from);
	/* The id gives the note its place before a repeat. */
	mk_stanza_uid(s->error);
	mk_list_push(&q->steps, &s->link);
	if (s == first_step(q))
		mk_job(i, find_message, searched, s);
}

void after_refusals(struct mk_inst *i, const struct mk_jid *user, void (*then)(struct mk_inst *i, void *data),
	void *data)
{
	struct refusals *r = refusals_of(i);

	pthread_mutex_lock(&r->lock);
	struct queue *q = MK_MAP_GET(&r->queues, mk_jid_bare(user), struct queue, item);

	pthread_mutex_unlock(&r->lock);
	if (q == NULL) {
		then(i, data);
		return;
	}
	struct step *s = mk_alloc(sizeof *s);

	*s = (struct step){ .queue = q, .then = then, .data = data };
	mk_list_push(&q->steps, &s->link);
}
