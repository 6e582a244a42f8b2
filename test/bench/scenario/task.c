/*
 * scenario/task.c - runs the steps of a script for one user
 *
 * A pause moves the task's schedule on from the end of the pause before, however long the steps between
 * them took. So a slow server does not lower the load, and a step that begins late counts the delay as
 * latency. A step that fails is counted, and the script goes on.
 */
#include "run.h"

#include <stdio.h>
#include <stdlib.h>

#define POLL_INTERVAL (20 * NS_PER_MS)

static step_start_fn step_pause, step_repeat, step_repeat_end;

enum need {
	NEEDS_NOTHING,
	NEEDS_LOGIN,            /* the connection may be broken at the moment */
	NEEDS_SESSION,          /* the step waits until the user is online    */
};

static const struct {
	enum need need;
	step_start_fn *start;
	step_stanza_fn *answer, *presence;
} kinds[STEP_KINDS] = {
	[STEP_LOGIN] = { NEEDS_NOTHING, step_login, NULL, NULL },
	[STEP_LOGOUT] = { NEEDS_LOGIN, step_logout, NULL, NULL },
	[STEP_RESUME] = { NEEDS_SESSION, step_break, NULL, NULL },
	[STEP_RECONNECT] = { NEEDS_SESSION, step_break, NULL, NULL },
	[STEP_PRESENCE] = { NEEDS_SESSION, step_presence, NULL, own_presence_seen },
	[STEP_JOIN] = { NEEDS_SESSION, step_join, NULL, room_presence_seen },
	[STEP_LEAVE] = { NEEDS_SESSION, step_leave, NULL, room_presence_seen },
	[STEP_ROSTER] = { NEEDS_SESSION, step_simple_request, request_answered, NULL },
	[STEP_BLOCKLIST] = { NEEDS_SESSION, step_simple_request, request_answered, NULL },
	[STEP_CARBONS] = { NEEDS_SESSION, step_simple_request, request_answered, NULL },
	[STEP_PING] = { NEEDS_SESSION, step_simple_request, request_answered, NULL },
	[STEP_PUBLISH] = { NEEDS_SESSION, step_publish, request_answered, NULL },
	[STEP_ARCHIVE] = { NEEDS_SESSION, step_archive, archive_answered, NULL },
	[STEP_INBOX] = { NEEDS_SESSION, step_inbox, request_answered, NULL },
	[STEP_CHAT] = { NEEDS_LOGIN, step_chat, NULL, NULL },
	[STEP_MUC_MESSAGE] = { NEEDS_LOGIN, step_room_message, NULL, NULL },
	[STEP_LIGHT_MESSAGE] = { NEEDS_LOGIN, step_room_message, NULL, NULL },
	[STEP_PAUSE] = { NEEDS_NOTHING, step_pause, NULL, NULL },
	[STEP_RANDOM_PAUSE] = { NEEDS_NOTHING, step_pause, NULL, NULL },
	[STEP_REPEAT] = { NEEDS_NOTHING, step_repeat, NULL, NULL },
	[STEP_REPEAT_END] = { NEEDS_NOTHING, step_repeat_end, NULL, NULL },
	[STEP_RESTORE_PRESENCE] = { NEEDS_SESSION, step_restore_presence, NULL, own_presence_seen },
	[STEP_RESTORE_ROOMS] = { NEEDS_SESSION, step_restore_rooms, NULL, room_presence_seen },
	[STEP_CATCH_UP] = { NEEDS_SESSION, step_catch_up, archive_answered, NULL },
	[STEP_CREATE_MUC_ROOMS] = { NEEDS_SESSION, step_create_muc_rooms, muc_room_answered, NULL },
	[STEP_CREATE_LIGHT_ROOMS] = { NEEDS_SESSION, step_create_light_rooms, light_room_answered, NULL },
	[STEP_READ_CONTACTS] = { NEEDS_SESSION, step_read_contacts, contacts_answered, NULL },
	[STEP_SUBSCRIBE] = { NEEDS_SESSION, step_subscribe, subscriptions_handled, NULL },
	[STEP_APPROVE] = { NEEDS_SESSION, step_approve, subscriptions_handled, NULL },
};

static enum step_result step_pause(struct task *t)
{
	const struct step *s = task_step(t);

	t->schedule += s->kind == STEP_PAUSE ? s->duration : run_random(t->user->run) % (s->duration + 1);
	t->due = t->schedule;
	return STEP_DONE;
}

static enum step_result step_repeat(struct task *t)
{
	if (task_step(t)->times > 0)
		t->repeats[t->depth++] = task_step(t)->times;
	else
		t->position = task_step(t)->other_end;
	return STEP_DONE;
}

static enum step_result step_repeat_end(struct task *t)
{
	if (--t->repeats[t->depth - 1] > 0)
		t->position = task_step(t)->other_end;
	else
		t->depth--;
	return STEP_DONE;
}

enum step_result task_fail(struct task *t, const char *why, struct span stanza)
{
	enum step_kind kind = task_step(t)->kind;
	const char *name = kind < STEP_FIRST_UNTIMED ? plan_metrics[kind].name
	                   : t->user->run->state == RUN_SETUP ? "set-up" : "restoring the session";
	char text[512];

	snprintf(text, sizeof(text), "%s: %s%.*s", name, why, SPAN(stanza));
	bench_error_text(t->user->run->bench, BENCH_E_STEP, t->user->conn, text);
	return STEP_FAILED;
}

static void wait_until(struct task *t, enum task_state state, uint64_t at)
{
	t->state = state;
	timer_set(&t->user->run->timers, &t->timer, at);
}

/* Acts on what a step has returned. The next step always begins from the timer. */
static void proceed(struct task *t, enum step_result result)
{
	struct user *u = t->user;
	enum step_kind kind = task_step(t)->kind;
	uint64_t now = user_now(u), timeout = run_timeout(u->run);

	switch (result) {
	case STEP_WAITS:
		wait_until(t, TASK_WAITS_FOR_STANZA, now + timeout);
		return;
	case STEP_CONNECTS:
		wait_until(t, TASK_WAITS_FOR_LOGIN, now + task_step(t)->duration + timeout);
		return;
	case STEP_CLOSES:
		wait_until(t, TASK_WAITS_FOR_CLOSE, now + timeout);
		return;
	case STEP_POLLS:
		wait_until(t, TASK_READY, now + POLL_INTERVAL);
		return;
	case STEP_DONE:
		if (kind < STEP_FIRST_UNTIMED)
			metric_record(u, (enum metric)kind, t->due);
		break;
	case STEP_SKIPPED:
		metric_count(u, METRIC_SKIPPED, 1);
		break;
	case STEP_FAILED:
		metric_count(u, METRIC_FAILED, 1);
		t->has_failed = true;
		break;
	}
	if (kind < STEP_FIRST_UNTIMED || kind > STEP_REPEAT_END)
		t->due = now;
	t->position++;
	t->request = t->room = t->count = 0;
	wait_until(t, TASK_READY, t->due);
}

static void begin_step(struct task *t)
{
	struct user *u = t->user;
	enum step_kind kind = task_step(t)->kind;
	bool has_session = u->state == (t == u->starting ? USER_STARTING : USER_ONLINE);

	if (kinds[kind].need != NEEDS_NOTHING && (u->state == USER_OFFLINE || u->state == USER_CLOSING))
		proceed(t, STEP_SKIPPED);
	else if (kinds[kind].need == NEEDS_SESSION && !has_session)
		wait_until(t, TASK_PARKED, user_now(u) + run_timeout(u->run));
	else
		proceed(t, kinds[kind].start(t));
	conn_flush(u->run->bench, u->conn);
}

static void on_timer(void *owner)
{
	struct task *t = owner, ended;

	if (t->state != TASK_READY) {
		proceed(t, task_fail(t, t->user->state == USER_CONNECTING ? "no connection within --timeout"
		                        : "no answer within --timeout", (struct span){ 0 }));
	} else if (t->position < t->script->n_steps) {
		begin_step(t);
	} else {
		ended = *t;
		task_cancel(t);
		ended.done(ended.owner, ended.has_failed);
	}
}

struct task *task_start(struct user *u, const struct script *script, uint64_t due,
                        void (*done)(void *owner, bool has_failed), void *owner)
{
	struct task *t = bench_zeroed(1, sizeof(*t));

	*t = (struct task){
		.user = u, .script = script, .schedule = due, .due = due, .done = done, .owner = owner,
		.timer = { .fire = on_timer, .owner = t },
	};
	LIST_INSERT_HEAD(&u->tasks, t, link);
	wait_until(t, TASK_READY, due);
	return t;
}

void task_cancel(struct task *t)
{
	timer_cancel(&t->user->run->timers, &t->timer);
	LIST_REMOVE(t, link);
	free(t);
}

void tasks_answer(struct user *u, struct span iq)
{
	struct span id = xml_attribute(iq, "id");
	uint64_t request = id.data ? strtoull(id.data, NULL, 10) : 0;      /* the quote ends it */
	struct task *t;

	LIST_FOREACH(t, &u->tasks, link) {
		if (t->state == TASK_WAITS_FOR_STANZA && request && t->request == request) {
			proceed(t, kinds[task_step(t)->kind].answer(t, iq));
			return;
		}
	}
}

void tasks_presence(struct user *u, struct span presence)
{
	enum step_result result;
	struct task *t;

	LIST_FOREACH(t, &u->tasks, link) {
		if (t->state != TASK_WAITS_FOR_STANZA || !kinds[task_step(t)->kind].presence)
			continue;
		result = kinds[task_step(t)->kind].presence(t, presence);
		/* The presence of others must not put off the time-out. */
		if (result != STEP_WAITS)
			proceed(t, result);
	}
}

void tasks_wake(struct user *u)
{
	struct task *t;

	LIST_FOREACH(t, &u->tasks, link) {
		if (t->state == TASK_PARKED)
			wait_until(t, TASK_READY, user_now(u));
		else if ((t->state == TASK_WAITS_FOR_LOGIN && u->state == USER_ONLINE) ||
		         (t->state == TASK_WAITS_FOR_CLOSE && u->state == USER_OFFLINE))
			proceed(t, STEP_DONE);
		else if (t->state == TASK_WAITS_FOR_LOGIN && u->state == USER_OFFLINE)
			proceed(t, task_fail(t, "could not log in", (struct span){ 0 }));
	}
}

void tasks_park(struct user *u)
{
	struct task *t;

	LIST_FOREACH(t, &u->tasks, link) {
		if (t->state != TASK_WAITS_FOR_STANZA)
			continue;
		t->state = TASK_PARKED;
		t->request = t->room = t->count = 0;
	}
}
