/*
 * s2s/out_connect.c - finds the addresses of a remote domain's server, and tries them in turn
 *
 * If a stream to that server is open already, the domain may share it instead.
 */
#include "out.h"

#define SILENT_MS 1000                 /* after so much silence, other streams and addresses go first */
#define PLACES_MAX 64
#define PAUSE_MS 1000                  /* before a broken stream is tried again */
#define HOLD_MS 100                    /* between two checks whether a drain is over */

void places_clear(struct out *o)
{
	mk_arena_free(&o->places.arena);
	if (o->places.answer != NULL)
		o->places.answer_free(&o->places.answer);
	o->places = (struct places){ 0 };
}

static uint64_t all_places(const struct out *o)
{
	return o->places.n >= PLACES_MAX ? UINT64_MAX : (UINT64_C(1) << o->places.n) - 1;
}

/* The one of o->places.now that has answered; -1: none. */
static int reached(const struct out *o)
{
	int k = o->x != NULL ? mk_link_reached(mk_xmlstream_link(o->x)) : -1;
	uint64_t set = o->places.now;

	for (int n = k; n > 0; n--)
		set &= set - 1;
	return k < 0 || set == 0 ? -1 : __builtin_ctzll(set);
}

const struct mk_names_place *places_current(const struct out *o) { return o->places.v[reached(o)]; }

uint64_t places_remaining(const struct out *o)
{
	int k = reached(o);

	return o->places.left | (k < 0 ? 0 : o->places.now & ~(UINT64_C(1) << k));
}

/* Addresses of one host, which are tried together (RFC 8305). */
static bool is_same_host(const struct mk_names_place *a, const struct mk_names_place *b)
{
	return a->port == b->port && a->is_direct == b->is_direct && mk_streq(a->host, b->host);
}

/* The endpoints of the next host to try, as a bit set. */
static uint64_t next_places(const struct out *o)
{
	uint32_t first = (uint32_t)__builtin_ctzll(o->places.left);
	uint64_t set = 0;

	for (uint32_t k = first; k < o->places.n && is_same_host(o->places.v[first], o->places.v[k]); k++)
		set |= o->places.left & (UINT64_C(1) << k);
	return set;
}

void connect_next_quoting(struct out *o, uint16_t error, const char *why, struct mk_str quote)
{
	char *text = mk_strdup(why);

	SAY(o, "%s", why);
	record_quote(o->remote->record, TO_IT, quote);
	if (login_awaits_dialback(o))
		login_note_own_dns(o);
	mk_free(o->why);
	o->why = text;
	o->error = error;
	o->places.left = places_remaining(o);
	out_disconnect(o);
	login_reset(o);
	out_begin(o);
}

void connect_next(struct out *o, uint16_t error, const char *why)
{
	connect_next_quoting(o, error, why, MK_STR_NONE);
}

static void took_too_long(struct mk_inst *i, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct out *o = data;
	int64_t left = c->connect_timeout - (mk_now_usec() - o->used) / 1000;

	o->timer = NULL;
	if (left > 0 && o->id == NULL && !o->places.is_patient && places_remaining(o) != 0) {
		o->places.was_hasty = true;
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server does not answer at once.");
		return;
	}
	if (left > 0) {
		if (o->id == NULL)
			line_leave(&o->turn, o->remote->all);
		o->timer = mk_timer_start(i, left, took_too_long, o);
		return;
	}
	connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, o->id == NULL ? "The server does not answer."
		: login_awaits_dialback(o) ? "Dialback: the server has not checked the key in time."
		: "The server does not go on with the stream.");
}

/* To the first of those in o->places.now that answers. */
static int connect_now(struct out *o)
{
	const struct mk_names_place *p = o->places.v[__builtin_ctzll(o->places.now)];
	struct mk_link_at more[PLACES_MAX];
	struct mk_link_to to = { .size = sizeof to, .address = p->address, .port = p->port,
		.tls = p->is_direct ? s2s_of(inst(o))->tls : NULL, .name = mk_jid_full(o->remote->jid),
		.own = mk_jid_full(o->from), .more = more };
	struct mk_link *l;
	int r;

	SAY(o, "Trying %s, port %u%s.", p->address, p->port, p->is_direct ? ", TLS at once" : "");
	for (uint64_t set = o->places.now & (o->places.now - 1); set != 0; set &= set - 1) {
		p = o->places.v[__builtin_ctzll(set)];
		SAY(o, "Next, if that does not answer: %s, port %u.", p->address, p->port);
		more[to.more_n++] = (struct mk_link_at){ p->address, p->port };
	}
	r = mk_link_connect(inst(o), &to, NULL, NULL, &l);

	if (r < 0)
		return r;
	o->x = mk_xmlstream_over(inst(o), l, "jabber:server", &stream_ops, o);
	mk_xmlstream_allow(o->x, (uint32_t)((const struct settings *)mk_inst_conf(inst(o)))->max_stanza_in);
	if (o->is_zero)
		mk_xmlstream_imply_headers(o->x);
	else
		login_send_header(o);
	return 0;
}

void connect_after_pause(struct mk_inst *i, void *data)
{
	struct out *o = data;
	bool was_awaited = o->awaited != NULL;

	o->timer = NULL;
	/* The server can't resume while our listeners are paused. The new process waits for it. */
	if (was_awaited && o->remote->all->stage == MK_DRAIN_UPGRADE) {
		o->timer = mk_timer_start(i, RESUME_MS, connect_after_pause, o);
		return;
	}
	mk_free(o->awaited);
	o->awaited = NULL;
	if (was_awaited && !out_has_work(o))
		out_end(o, 0, NULL);
	else
		connect_start(o);
}

void connect_failed(struct out *o, uint16_t error, const char *why)
{
	const struct settings *c = mk_inst_conf(inst(o));

	if (o->broke != 0 && !out_has_work(o)) {
		out_end(o, 0, NULL);
		return;
	}
	if (o->broke == 0 || error == MK_ERR_REMOTE_SERVER_NOT_FOUND ||
	    mk_now_usec() - o->broke > c->queue_time * 1000) {
		out_end(o, error, why);
		return;
	}
	out_deactivate(o);
	o->phase = PAUSES;
	o->timer = mk_timer_start(inst(o), PAUSE_MS, connect_after_pause, o);
}

void out_begin(struct out *o)
{
	const struct settings *c = mk_inst_conf(inst(o));

	login_cancel_posh(o);
	mk_free(o->id);
	o->id = NULL;
	o->phase = CONNECTS;
	o->offers = (struct offers){ 0 };
	o->has_logged_in = o->was_refused = false;
	o->has_enough = o->is_full = o->is_bidi = o->is_finished = o->is_drained = false;
	o->max_bytes = 0;
	if (o->places.left == 0 && o->places.was_hasty) {
		o->places.was_hasty = false;
		o->places.is_patient = true;
		o->places.left = all_places(o);
	}
	while (o->places.left != 0) {
		o->places.now = next_places(o);
		o->places.left &= ~o->places.now;
		if (connect_now(o) == 0) {
			mk_timer_stop(&o->timer);
			o->used = mk_now_usec();
			o->timer = mk_timer_start(inst(o), c->connect_timeout < SILENT_MS
				? c->connect_timeout : SILENT_MS, took_too_long, o);
			return;
		}
		SAY(o, "This server has no way there.");
	}
	connect_failed(o, o->error != 0 ? o->error : MK_ERR_REMOTE_SERVER_TIMEOUT,
		o->why != NULL ? o->why : "there is no way to that server");
}

/* Takes the endpoints from the domain's setting `connect`. False if it has none. */
static bool look_at_settings(struct out *o)
{
	const struct domain_settings *c = settings_of(inst(o), domain_of(o));
	const struct mk_names_place **list;

	if (c == NULL || c->connect.n == 0)
		return false;
	o->places.arena = mk_arena_new();
	list = mk_arena_alloc(o->places.arena, c->connect.n * sizeof *list);
	for (uint32_t k = 0; k < c->connect.n && k < PLACES_MAX; k++) {
		struct mk_names_place *p = mk_arena_alloc(o->places.arena, sizeof *p);
		p->is_direct = c->direct_tls;
		place_read(o->places.arena, c->connect.v[k], &p->address, &p->port);
		list[o->places.n++] = p;
	}
	o->places.v = list;
	o->places.left = all_places(o);
	SAY(o, "The settings name the place of its server.");
	return true;
}

static bool was_given_up(struct out *o)
{
	if (!o->is_over) {
		o->phase = CONNECTS;
		mk_timer_stop(&o->timer);
		line_leave(&o->turn, o->remote->all);
		return false;
	}
	out_free(o);
	return true;
}

static void settings_told(struct mk_inst *, void *data)
{
	struct out *o = data;

	if (!was_given_up(o) && !out_joins(o))
		line_stand(&o->turn, o, o->remote->all);
}

static void nobody_told(struct mk_inst *, void *data)
{
	struct out *o = data;

	if (was_given_up(o))
		return;
	SAY(o, "No place is known: the plugin names does not run, and the settings name none (domains, "
		"connect).");
	connect_failed(o, MK_ERR_REMOTE_SERVER_NOT_FOUND, "that server's address is unknown");
}

/* With zero_handshake and no endpoint, only the other server connects. Queued stanzas then use its
 * stream. */
static void wait_for_server(struct mk_inst *, void *data)
{
	struct out *o = data;
	const struct out *other;

	if (was_given_up(o))
		return;
	for (other = o->remote->outs; other != NULL; other = other->next)
		if (out_answers(other, o->from)) {
			out_end(o, 0, NULL);
			return;
		}
	if (o->broke == 0) {
		o->broke = mk_now_usec();
		SAY(o, "The settings have zero_handshake and no place: its server has to connect.");
	}
	connect_failed(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "that server has not connected");
}

/* Fails the dialback verifications that were queued before zero_handshake was set. */
void connect_refuse_questions(struct out *o)
{
	struct question *q;

	while (o->is_zero && (q = remote_question(o->remote)) != NULL)
		question_back(inst(o), q, "remote-server-not-found");
}

static void names_told(struct mk_inst *i, const struct mk_names_answer *a, void *data)
{
	struct out *o = data;
	struct mk_inst *names;
	const struct mk_names_svc *svc = mk_service_get(i, "names", 1, &names);

	if (was_given_up(o))
		return;
	SAY(o, "DNS: %s", a->why);
	if (a->status != MK_NAMES_FOUND || svc == NULL) {
		bool is_nowhere = a->status == MK_NAMES_NO_DOMAIN || a->status == MK_NAMES_NO_SERVICE;
		connect_failed(o, is_nowhere ? MK_ERR_REMOTE_SERVER_NOT_FOUND : MK_ERR_REMOTE_SERVER_TIMEOUT,
			a->why);
		return;
	}
	o->places.answer = svc->keep(a);
	o->places.answer_free = svc->free;
	o->places.v = o->places.answer->place;
	o->places.n = o->places.answer->n < PLACES_MAX ? o->places.answer->n : PLACES_MAX;
	o->places.left = all_places(o);
	if (!out_joins(o))
		line_stand(&o->turn, o, o->remote->all);
}

static void dns_is_silent(struct mk_inst *, void *data)
{
	struct out *o = data;

	o->timer = NULL;
	line_leave(&o->turn, o->remote->all);
}

void out_look_up(struct out *o)
{
	const struct mk_names_svc *svc;
	struct mk_inst *names;

	o->phase = LOOKS_UP;
	mk_timer_stop(&o->timer);
	o->timer = mk_timer_start(inst(o), SILENT_MS, dns_is_silent, o);
	o->is_zero = settings_zero(inst(o), domain_of(o));
	connect_refuse_questions(o);
	if (look_at_settings(o))
		mk_worker_ask(inst(o), mk_worker_here(), settings_told, o);
	else if (o->is_zero)
		mk_worker_ask(inst(o), mk_worker_here(), wait_for_server, o);
	else if ((svc = mk_service_get(inst(o), "names", 1, &names)) != NULL)
		svc->find(names, inst(o), domain_of(o), "_xmpps-server/" SERVICE, names_told, o);
	else
		mk_worker_ask(inst(o), mk_worker_here(), nobody_told, o);
}

static bool is_closing(const struct remotes *all)
{
	return all->stage == MK_DRAIN_UPGRADE || all->stage == MK_DRAIN_CLOSE;
}

void connect_start(struct out *o)
{
	o->phase = PAUSES;
	places_clear(o);
	/* A drain closes streams. Only a dialback key that another server waits for is worth a new one. */
	if (is_closing(o->remote->all) && !out_is_urgent(o)) {
		mk_timer_stop(&o->timer);
		o->timer = mk_timer_start(inst(o), HOLD_MS, connect_after_pause, o);
	} else if (!line_delays(&o->turn, o, o->remote->all))
		out_look_up(o);
}

/* Whether endpoint k belongs to the host that would be tried first. */
static bool is_first_host(const struct out *o, uint32_t k)
{
	return k == 0 || (k < o->places.n && o->places.v[0]->host != NULL &&
	                  mk_streq(o->places.v[k]->host, o->places.v[0]->host));
}

static struct out *find_shared(const struct out *o)
{
	for (uint32_t k = 0; is_first_host(o, k); k++) {
		struct out *other = share_find(o->remote->all, o->places.v[k]);
		if (other != NULL && out_takes_domain(other, o->remote, o->places.v[k]))
			return other;
	}
	return NULL;
}

bool out_joins(struct out *o)
{
	struct remote *r = o->remote;
	const struct route *had;
	struct out *other;

	if (r->stands_alone || r->questions != NULL || o->broke != 0 || o->acks.n != 0 ||
	    o->routes == NULL || (other = find_shared(o)) == NULL)
		return false;
	SAY(o, "Its server is that of %s, and gets what is written to both by one stream.",
		mk_jid_full(other->remote->jid));
	out_deactivate(o);
	had = other->routes;
	routes_join(o, other);
	out_unlist(o);
	out_free(o);
	login_open_routes(other, had);
	return true;
}
