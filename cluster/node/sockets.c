/*
 * node/sockets.c - the event loop, and the envs that run on it
 *
 * The control thread runs all of it. Other threads only post messages and look up names.
 */
#include <unistd.h>
#include "base/assert.h"
#include "cluster/node/pipe.h"
#include "base/ban.h"

#define AUTH_TIME (5000 * MS)
#define LINGER_TIME   (2000 * MS)
#define TICK          (500 * MS)
#define RELAY_TIME    (60000 * MS)     /* after this, the direct route is tried again */

static struct side *side_of(struct mk_env *e) { return (struct side *)e; }

mk_usec mk_sockets_now(const struct mk_sockets *s) { return mk_now_usec() / s->timeout_factor; }

void mk_sockets_set_timeout_factor(struct mk_sockets *s, int64_t timeout_factor)
{
	s->timeout_factor = timeout_factor;
}

static mk_usec env_now(struct mk_env *e) { return mk_sockets_now(side_of(e)->sockets); }

static void env_random(struct mk_env *, void *out, size_t n)
{
	mk_random(out, n);
}

static struct timeval until_then(const struct mk_sockets *s, mk_usec at)
{
	mk_usec wait = at * s->timeout_factor - mk_now_usec();

	wait = wait > 0 ? wait : 0;
	return (struct timeval){ wait / 1000000, wait % 1000000 };
}

static void env_wake(struct mk_env *e, mk_usec at)
{
	struct timeval t = until_then(side_of(e)->sockets, at);

	event_add(side_of(e)->alarm, &t);
}

static void on_alarm(evutil_socket_t, short, void *arg)
{
	struct side *side = arg;

	side->env.events->woken(side->env.node);
}

static struct mk_pipe *env_dial(struct mk_env *e, const char *address, void *link)
{
	struct mk_pipe *p = mk_pipe_new(side_of(e)->sockets);

	p->side = side_of(e);
	p->link = link;
	p->is_dialled = true;
	p->address = mk_strdup(address);
	mk_pipe_dial(p, address);
	return p;
}

static bool env_names(struct mk_pipe *p, struct mk_str node) { return mk_peer_auth_names(p->tls, node); }

struct mk_env *mk_sockets_env(struct mk_sockets *s, enum mk_peer_auth_kind kind)
{
	return &s->side[kind].env;
}

/* ---- the loop ------------------------------------------------------------------- */

static void on_tick(evutil_socket_t, short, void *arg)
{
	struct mk_sockets *s = arg;
	mk_usec now = mk_now_usec();

	if (s->accepts != NULL)
		event_add(s->accepts, NULL);
	MK_LIST_EACH(n, &s->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->relay != NULL) {
			if (now - p->since >= RELAY_TIME * s->timeout_factor)
				mk_pipe_free(p);
		} else if (p->stage == LINGER && now - p->since >= LINGER_TIME) {
			mk_pipe_free(p);
		} else if (p->stage < OPEN && !p->is_dialled &&
		           now - p->since >= AUTH_TIME * s->timeout_factor) {
			mk_pipe_refuse(p, TOO_LATE, "it did not authenticate in time");
			mk_pipe_free(p);
		}
	}
}

void mk_sockets_drain(struct mk_sockets *s)
{
	struct mk_msg *m, *next;

	for (m = mk_mailbox_take(&s->mailbox); m != NULL; m = next) {
		next = m->next;
		m->fn(m);
	}
}

/* The mailbox is emptied at the end of each loop iteration. */
static void on_mail(evutil_socket_t, short, void *arg)
{
	mk_mailbox_unkick(&((struct mk_sockets *)arg)->mailbox);
}

void mk_sockets_post(struct mk_sockets *s, struct mk_msg *m) { mk_mailbox_put(&s->mailbox, m); }

static void on_limit(evutil_socket_t, short, void *) { }

void mk_sockets_turn(struct mk_sockets *s, mk_usec until)
{
	struct timeval t = until_then(s, until);
	bool may_wait = mk_mailbox_watch(&s->mailbox);

	event_add(s->limit, &t);
	event_base_loop(s->base, may_wait ? EVLOOP_ONCE : EVLOOP_NONBLOCK);
	mk_mailbox_unwatch(&s->mailbox);
	mk_sockets_drain(s);
}

bool mk_sockets_is_sending(const struct mk_sockets *s)
{
	MK_LIST_EACH(n, &s->pipes)
		if (MK_CONTAINER(n, struct mk_pipe, node)->stage == LINGER)
			return true;
	return false;
}

void mk_sockets_relay(struct mk_sockets *s, const struct mk_relay_ops *ops) { s->relays = ops; }

void mk_sockets_on_tunnel(struct mk_sockets *s, mk_tunnel_fn *fn) { s->on_tunnel = fn; }

void mk_sockets_renew(struct mk_sockets *s, const struct mk_peer_auth *auth) { s->auth = auth; }

int mk_sockets_new(const struct mk_peer_auth *auth, struct mk_pool *names, struct mk_sockets **out)
{
	static const struct mk_env_ops ops = { .now = env_now, .random_bytes = env_random, .wake = env_wake,
		.listen = mk_sockets_listen, .dial = env_dial, .send = mk_pipe_send,
		.receive = mk_pipe_receive, .close = mk_pipe_close, .names = env_names };
	static const struct timeval tick = { TICK / 1000000, TICK % 1000000 };
	struct event_config *config;
	struct mk_sockets *s;

	config = event_config_new();
	if (config == NULL)
		return -MK_EIO;
	s = mk_alloc(sizeof(*s));
	s->auth = auth;
	s->names = names;
	s->timeout_factor = 1;
	s->listener = -1;
	mk_list_init(&s->pipes);
	/* Timers must be precise to a millisecond. No other thread uses the base. */
	event_config_set_flag(config, EVENT_BASE_FLAG_PRECISE_TIMER | EVENT_BASE_FLAG_NOLOCK |
		EVENT_BASE_FLAG_IGNORE_ENV);
	s->base = event_base_new_with_config(config);
	event_config_free(config);
	if (s->base == NULL || mk_mailbox_init(&s->mailbox) < 0) {
		if (s->base != NULL)
			event_base_free(s->base);
		mk_free(s);
		return -MK_EIO;
	}
	mk_mailbox_watch(&s->mailbox);         /* so that the first post wakes the loop */
	s->mail = event_new(s->base, s->mailbox.kick_fd, EV_READ | EV_PERSIST, on_mail, s);
	s->limit = event_new(s->base, -1, 0, on_limit, s);
	s->tick = event_new(s->base, -1, EV_PERSIST, on_tick, s);
	mk_assert(s->mail != NULL && s->limit != NULL && s->tick != NULL);
	event_add(s->mail, NULL);
	event_add(s->tick, &tick);
	for (int kind = 0; kind < MK_PEER_KINDS; kind++) {
		struct side *side = &s->side[kind];

		side->env.ops = &ops;
		side->sockets = s;
		side->kind = (enum mk_peer_auth_kind)kind;
		side->alarm = event_new(s->base, -1, 0, on_alarm, side);
		mk_assert(side->alarm != NULL);
	}
	*out = s;
	return 0;
}

void mk_sockets_free(struct mk_sockets **out)
{
	struct mk_sockets *s = *out;

	if (s == NULL)
		return;
	MK_LIST_EACH(n, &s->pipes)
		mk_pipe_free(MK_CONTAINER(n, struct mk_pipe, node));
	for (int kind = 0; kind < MK_PEER_KINDS; kind++)
		event_free(s->side[kind].alarm);
	if (s->accepts != NULL)
		event_free(s->accepts);
	event_free(s->tick);
	event_free(s->limit);
	event_free(s->mail);
	event_base_free(s->base);
	if (s->listener >= 0)
		close(s->listener);
	mk_mailbox_fini(&s->mailbox);
	mk_free(s);
	*out = NULL;
}
