/*
 * scenario/user.c - the sessions of a user: logging in and out, and coming back after a broken connection
 *
 * A user behaves like a phone. It resumes its stream if it can. Otherwise it runs on_login in a new session,
 * restores presence and rooms, reads what it has missed from the archives, and sends again what the server
 * had not acknowledged.
 */
#include "run.h"

#include <stdlib.h>

#define BACKOFF_DOUBLINGS 3
#define RESTORE_ATTEMPTS 4

static struct step restore_steps[] = {
	{ .kind = STEP_RESTORE_PRESENCE },
	{ .kind = STEP_RESTORE_ROOMS },
	{ .kind = STEP_CATCH_UP, .of = OF_ACCOUNT, .from = FROM_OLDEST, .page = 100 },
	{ .kind = STEP_CATCH_UP, .of = OF_MUC_ROOMS, .from = FROM_OLDEST, .page = 100 },
	{ .kind = STEP_CATCH_UP, .of = OF_LIGHT_ROOMS, .from = FROM_OLDEST, .page = 100 },
};
static const struct script restore = { restore_steps, sizeof(restore_steps) / sizeof(restore_steps[0]) };
static const struct script nothing;

static void set_state(struct user *u, enum user_state state)
{
	u->run->n_online += (state == USER_ONLINE) - (u->state == USER_ONLINE);
	u->state = state;
	if (state != USER_CONNECTING && state != USER_CLOSING)
		tasks_wake(u);
}

/* A random time up to reconnect_delay, which doubles with each attempt that has failed. */
static uint64_t next_attempt(struct user *u)
{
	uint64_t limit = u->circle->group->reconnect_delay << u->attempts;

	if (u->attempts < BACKOFF_DOUBLINGS)
		u->attempts++;
	return user_now(u) + run_random(u->run) % limit;
}

static void connect_now(void *owner)
{
	struct user *u = owner;

	conn_open(u->run->bench, u->conn, u->index);
}

void user_init(struct user *u)
{
	u->conn = &u->run->bench->conns[u - u->run->users];
	u->conn->domain = u->circle->domain;
	u->conn->user = u->index;
	u->conn->resumes = true;
	u->timer = (struct timer){ .fire = connect_now, .owner = u };
	STAILQ_INIT(&u->unacked);
	STAILQ_INIT(&u->held);
}

static void end_session(struct user *u)
{
	if (u->starting)
		task_cancel(u->starting);
	u->starting = NULL;
	u->has_sent_presence = u->has_joined = false;
	tasks_park(u);
	outbox_session_lost(u);
}

static void go_offline(struct user *u)
{
	end_session(u);
	conn_forget_stream(u->conn);
	timer_cancel(&u->run->timers, &u->timer);
	u->is_available = u->is_in_rooms = u->had_session = false;
	u->attempts = 0;
	set_state(u, USER_OFFLINE);
}

/* ---- from a ready connection to USER_ONLINE ---- */

static void go_online(struct user *u)
{
	u->attempts = 0;
	u->gap_start = 0;
	set_state(u, USER_ONLINE);
	outbox_release(u);
}

static void restored(void *owner, bool has_failed)
{
	struct user *u = owner;
	bool is_incomplete = has_failed || (u->is_in_rooms && !u->has_joined);

	u->starting = NULL;
	if (u->state == USER_CONNECTING || (is_incomplete && u->restore_attempts++ < RESTORE_ATTEMPTS)) {
		u->starting = task_start(u, &restore, next_attempt(u), restored, u);
		return;
	}
	u->restore_attempts = 0;
	go_online(u);
	conn_flush(u->run->bench, u->conn);
}

static void on_login_done(void *owner, bool)
{
	struct user *u = owner;

	u->starting = task_start(u, &restore, user_now(u), restored, u);
}

void user_ready(struct user *u)
{
	const struct script *on_login = u->run->state == RUN_SETUP ? &nothing : &u->circle->group->on_login;

	if (u->conn->is_resumed) {
		outbox_resumed(u);
		if (u->starting)
			set_state(u, USER_STARTING);
		else
			go_online(u);
		return;
	}
	metric_count(u, METRIC_SESSIONS_LOST, u->had_session);
	end_session(u);
	u->had_session = true;
	u->last_input = user_now(u);
	u->starting = task_start(u, on_login, user_now(u), on_login_done, u);
	set_state(u, USER_STARTING);
}

void user_rejoin(struct user *u)
{
	u->has_joined = false;
	if (!u->gap_start)
		u->gap_start = user_now(u);
	if (u->starting)
		return;
	u->starting = task_start(u, &restore, next_attempt(u), restored, u);
	set_state(u, USER_STARTING);
}

void user_closed(struct user *u, bool was_ready, bool is_error)
{
	/* If nobody has got in yet, the address or the options are wrong, and trying again cannot help. */
	bool is_hopeless = !was_ready && (u->conn->is_refused || u->run->bench->n_logins == 0);

	if (u->state == USER_CLOSING) {
		go_offline(u);
		return;
	}
	if (is_error)
		metric_count(u, was_ready ? METRIC_DISCONNECTS : METRIC_CONNECT_FAILURES, 1);
	if (u->had_session && !u->gap_start)
		u->gap_start = u->last_input;
	if (is_error && (is_hopeless || !u->circle->group->reconnects)) {
		go_offline(u);
		return;
	}
	set_state(u, USER_CONNECTING);
	timer_set(&u->run->timers, &u->timer, next_attempt(u));
}

/* ---- steps ---- */

enum step_result step_login(struct task *t)
{
	struct user *u = t->user;

	if (u->state == USER_CLOSING)
		return STEP_POLLS;
	if (u->state != USER_OFFLINE)
		return STEP_SKIPPED;
	set_state(u, USER_CONNECTING);
	timer_set(&u->run->timers, &u->timer, user_now(u));
	return STEP_CONNECTS;
}

/* Waits for the messages that are under way to and from the user, or they would count as lost. */
enum step_result step_logout(struct task *t)
{
	struct user *u = t->user;
	bool is_busy = u->state != USER_ONLINE || u->awaited || u->queued_messages;

	u->is_available = u->is_in_rooms = false;
	if (is_busy && user_now(u) < t->due + u->run->plan.drain)
		return STEP_POLLS;
	if (u->starting)
		task_cancel(u->starting);
	u->starting = NULL;
	set_state(u, USER_CLOSING);
	if (u->conn->state == CONN_READY) {
		conn_acknowledge(u->run->bench, u->conn);
		conn_close(u->run->bench, u->conn);
		return STEP_CLOSES;
	}
	if (u->conn->state != CONN_DEAD)
		conn_reset(u->run->bench, u->conn);
	go_offline(u);
	return task_fail(t, "no connection", (struct span){ 0 });
}

/* resume and reconnect */
enum step_result step_break(struct task *t)
{
	struct user *u = t->user;
	const struct step *s = task_step(t);

	conn_reset(u->run->bench, u->conn);
	if (s->kind == STEP_RECONNECT) {
		conn_forget_stream(u->conn);
		u->had_session = false;
	}
	t->due += s->duration;
	timer_set(&u->run->timers, &u->timer, user_now(u) + s->duration);
	return STEP_CONNECTS;
}
