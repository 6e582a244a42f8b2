/*
 * scenario/outbox.c - what a user sends, and keeps until the server acknowledges it (XEP-0198)
 */
#include "run.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct queued_stanza {
	STAILQ_ENTRY(queued_stanza) link;
	uint32_t number;                /* in its stream */
	uint32_t entry;                 /* of the ledger; NO_ENTRY for other stanzas */
	size_t len;
	char text[];
};

void stanza_printf(struct user *u, const char *format, ...)
{
	struct buf *text = &u->run->text;
	va_list ap;
	size_t n = 0;

	do {
		buf_reserve(text, text->len + n + 1);
		va_start(ap, format);
		n = (size_t)vsnprintf(text->data + text->len, text->cap - text->len, format, ap);
		va_end(ap);
	} while (n >= text->cap - text->len);
	text->len += n;
}

static struct queued_stanza *take_text(struct user *u, uint32_t entry)
{
	struct buf *text = &u->run->text;
	struct queued_stanza *s = bench_grow(NULL, sizeof(*s) + text->len);

	s->entry = entry;
	s->len = text->len;
	memcpy(s->text, text->data, text->len);
	text->len = 0;
	u->queued_messages += entry != NO_ENTRY;
	return s;
}

static struct queued_stanza *pop(struct stanza_queue *queue)
{
	struct queued_stanza *s = STAILQ_FIRST(queue);

	if (s)
		STAILQ_REMOVE_HEAD(queue, link);
	return s;
}

static void discard(struct user *u, struct queued_stanza *s)
{
	u->queued_messages -= s->entry != NO_ENTRY;
	free(s);
}

static void transmit(struct user *u, struct queued_stanza *s)
{
	struct conn *c = u->conn;

	conn_put(u->run->bench, c, s->text, s->len);
	if (!c->is_sm) {
		discard(u, s);
		return;
	}
	s->number = ++c->sm_out;
	STAILQ_INSERT_TAIL(&u->unacked, s, link);
	if (s->entry != NO_ENTRY)
		conn_puts(u->run->bench, c, "<r xmlns='urn:xmpp:sm:3'/>");
}

void outbox_send(struct user *u)
{
	transmit(u, take_text(u, NO_ENTRY));
}

void outbox_send_message(struct user *u, uint32_t entry)
{
	struct queued_stanza *s = take_text(u, entry);

	if (u->state == USER_ONLINE)
		transmit(u, s);
	else
		STAILQ_INSERT_TAIL(&u->held, s, link);
}

void request_begin(struct task *t, const char *type, const char *to)
{
	t->request = ++t->user->run->last_request;
	stanza_printf(t->user, "<iq type='%s' id='%" PRIu64 "'", type, t->request);
	if (to)
		stanza_printf(t->user, " to='%s'", to);
	stanza_printf(t->user, ">");
}

enum step_result request_send(struct task *t)
{
	stanza_printf(t->user, "</iq>");
	outbox_send(t->user);
	return STEP_WAITS;
}

void outbox_acked(struct user *u)
{
	struct queued_stanza *s;

	/* The numbers wrap around at 2^32. */
	while ((s = STAILQ_FIRST(&u->unacked)) && (int32_t)(u->conn->sm_acked - s->number) >= 0) {
		if (s->entry != NO_ENTRY)
			ledger_acknowledged(u->run, s->entry);
		discard(u, pop(&u->unacked));
	}
}

void outbox_resumed(struct user *u)
{
	struct stanza_queue again = STAILQ_HEAD_INITIALIZER(again);
	struct queued_stanza *s;

	STAILQ_CONCAT(&again, &u->unacked);
	while ((s = pop(&again)))
		transmit(u, s);
}

/* The server may have handled a message without acknowledging it, so sending it again can duplicate it. */
void outbox_session_lost(struct user *u)
{
	struct stanza_queue again = STAILQ_HEAD_INITIALIZER(again);
	struct queued_stanza *s;

	while ((s = pop(&u->unacked))) {
		if (s->entry == NO_ENTRY) {
			discard(u, s);
			continue;
		}
		ledger_resent(u->run, s->entry);
		STAILQ_INSERT_TAIL(&again, s, link);
	}
	STAILQ_CONCAT(&again, &u->held);
	STAILQ_CONCAT(&u->held, &again);
}

void outbox_release(struct user *u)
{
	struct queued_stanza *s;

	while ((s = pop(&u->held)))
		transmit(u, s);
}

void outbox_clear(struct user *u)
{
	struct queued_stanza *s;

	while ((s = pop(&u->unacked)) || (s = pop(&u->held)))
		discard(u, s);
}
