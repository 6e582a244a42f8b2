/*
 * route/relay.c - journal records with a note, and the rest of meerkat/relay.h
 *
 * A note is an attribute that only the record has: "UID ADDRESS TEXT". So replicas and backups need nothing
 * of their own for it. A client can't forge one, because it can't foresee the uid of its stanza.
 */
#include <meerkat/relay.h>

#include <pthread.h>
#include <stdio.h>

#include <meerkat/delivery.h>
#include <meerkat/slot.h>
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "route/route.h"
#include "route/stage.h"
#include "store/journal.h"
#include "store/journal_marks.h"
#include "base/ban.h"

#define NOTE "meerkat-note"

struct mk_str mk_stanza_write_to(struct mk_arena *a, const struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_buf *b = &mk_self->scratch;

	mk_buf_clear(b);
	mk_stanza_render_alone(b, s, to);
	return (struct mk_str){ mk_arena_strndup(a, b->p, b->n), b->n };
}

void mk_stanza_set_renamed(struct mk_stanza *s)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	s->flags |= MK_STANZA_RENAMED;
}

void mk_stanza_set_time(struct mk_stanza *s, int64_t time_ms)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	s->time_ms = time_ms;
}

int mk_stanza_keep_noted(struct mk_stanza *s, const struct mk_jid *notify, const char *note,
	struct mk_pin **pin_out)
{
	int64_t position;

	mk_assert(s->to != NULL && atomic_load(&s->refs) == 1);
	mk_stanza_set_stored(s, false);
	mk_route_await_room(s);
	if (!mk_journal_is_open())
		return 0;
	mk_elem_setf(s->root, NOTE, "%lld %s %s", (long long)mk_stanza_uid(s), mk_jid_full(notify), note);
	mk_stanza_seal(s);
	position = mk_journal_write(s);
	mk_elem_set(mk_stanza_edit(&s)->root, NOTE, NULL);
	if (position < 0)
		return (int)position;
	/* Weak, so that a crash does not repeat a delivery that is over. */
	*pin_out = mk_stanza_pin(s);
	mk_pin_weaken(*pin_out, false);
	return 0;
}

void mk_stanza_set_tentative(const struct mk_stanza *s, bool is_tentative)
{
	mk_journal_set_tentative(s, is_tentative);
}

void mk_note_release(struct mk_pin **pin) { mk_pin_drop_weak(pin); }

void mk_keep_flush(void)
{
	if (mk_journal_is_open())
		mk_journal_flush();
}

struct replication {
	struct mk_journal_release release;
	struct mk_wait *wait;
	void (*done)(struct mk_inst *i, void *data);
	void *data;
};

static void on_released(struct mk_task *t)
{
	struct replication *r = MK_CONTAINER(t, struct replication, release.task);

	mk_wait_end(&r->wait, r);
}

static void tell_replicated(struct mk_inst *i, void *, void *data)
{
	const struct replication *r = data;

	r->done(i, r->data);
}

bool mk_replicated_then(struct mk_inst *i, void (*done)(struct mk_inst *i, void *data), void *data)
{
	struct replication *r;

	if (mk_cluster == NULL)
		return false;
	r = mk_alloc(sizeof *r);
	*r = (struct replication){ .release.task.run = on_released, .done = done, .data = data };
	if (!mk_journal_wait_for_release(&r->release)) {
		mk_free(r);
		return false;
	}
	r->wait = mk_wait_begin(i, tell_replicated, r, mk_free);
	return true;
}

/* The message holds s, and so its record. */
static void send_note(struct mk_stanza *s, const char *address_and_text)
{
	size_t n = strcspn(address_and_text, " ");
	struct mk_stanza *message;
	struct mk_jid *to;

	if (address_and_text[n] == '\0' || mk_jid_parse((struct mk_str){ address_and_text, n }, &to) < 0)
		return;
	message = mk_stanza_new(MK_MESSAGE, NULL, to, to);
	mk_elem_add_text(message->root, "note", MK_NS_RELAY, mk_strz(address_and_text + n + 1));
	message->uid = mk_uid();
	message->original = mk_stanza_ref(s);
	mk_stanza_seal(message);
	mk_route_replayed(message, to);
	mk_stanza_unref(&message);
	mk_jid_unref(&to);
}

bool mk_relay_recovered(struct mk_stanza *s)
{
	const char *note = mk_elem_attr(mk_stanza_elem(s), NOTE);
	struct mk_stanza *plain;
	char uid[24];
	int n;

	if (note == NULL || s->to == NULL)
		return false;
	n = snprintf(uid, sizeof uid, "%lld ", (long long)mk_stanza_uid(s));
	if (strncmp(note, uid, (size_t)n) != 0)
		return false;
	send_note(s, note + n);
	if (mk_stage_of(s) == MK_STAGE_FINISHED)
		return true;
	plain = mk_stanza_derive(s);
	mk_elem_set(plain->root, NOTE, NULL);
	mk_stanza_seal(plain);
	mk_route_replayed(plain, s->to);
	mk_stanza_unref(&plain);
	return true;
}

void mk_stanza_keep_for_restart(struct mk_stanza **s)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static struct mk_buf kept;

	if (!mk_journal_is_open() || mk_journal_is_frozen()) {
		mk_stanza_unref(s);
		return;
	}
	pthread_mutex_lock(&lock);
	mk_buf_add(&kept, s, sizeof(struct mk_stanza *));
	pthread_mutex_unlock(&lock);
	*s = NULL;
}
