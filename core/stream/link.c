/*
 * stream/link.c - connections that plugins serve or make (meerkat/transport.h)
 *
 * A link is its worker's, from its beginning to close; with a stream it moves as that
 * does. Its memory goes when its connection is done, with a stream when that
 * is freed. What came in is wiped unless somebody is logged in: it may hold a
 * password.
 */
#include "stream/stream.h"

#include <unistd.h>

#include "base/metric.h"
#include "loop/slices.h"
#include "net/connect.h"
#include "loop/worker.h"
#include "net/keepalive.h"
#include "net/limit.h"
#include "plugin/drop.h"
#include "stream/alpn.h"
#include "tls/client.h"
#include "tls/peer.h"
#include "xml/pack.h"
#include "base/ban.h"

static _Thread_local struct mk_list links;     /* oldest first              */
static _Thread_local uint32_t idle_n;          /* of them without a stream  */
static _Thread_local uint32_t closing_n;       /* likewise, until done      */
static _Thread_local bool is_ready, is_ending;
static _Thread_local struct mk_buf owners;     /* the instances that may have links here */

void mk_links_worker_init(void)
{
	mk_list_init(&links);
	is_ready = true;
	mk_inst_ends(MK_ENDS_LINKS, mk_links_drop);
}

uint32_t mk_links_lingering(void) { return closing_n; }

static struct mk_link *link_of(struct mk_conn *c) { return MK_CONTAINER(c, struct mk_link, conn); }

static struct mk_inst **find_owner(const struct mk_inst *i)
{
	struct mk_inst **all = (struct mk_inst **)owners.p;

	for (size_t k = 0; k < owners.n / sizeof(struct mk_inst *); k++)
		if (all[k] == i)
			return &all[k];
	return NULL;
}

void mk_link_set_owner(struct mk_link *l, struct mk_inst *i)
{
	l->inst = i;
	if (i != NULL && find_owner(i) == NULL)
		mk_buf_add(&owners, &i, sizeof(struct mk_inst *));
}

static void forget_owner(const struct mk_inst *i)
{
	struct mk_inst **entry = find_owner(i);

	owners.n -= sizeof(struct mk_inst *);
	*entry = *(struct mk_inst **)(owners.p + owners.n);
	if (owners.n == 0)
		mk_buf_free(&owners);
}

/* ---- the end --------------------------------------------------------------------- */

/* Until a server is reached. */
struct reaching {
	struct mk_reach *reach;
	struct mk_link_tls *tls;       /* from the first byte on, or NULL       */
	char *name;
};

static void reach_no_more(struct mk_link *l)
{
	struct reaching *r = l->reaching;

	l->reaching = NULL;
	if (r == NULL)
		return;
	mk_reach_stop(&r->reach);
	mk_link_tls_free(&r->tls);
	mk_free(r->name);
	mk_free(r);
}

void mk_link_free(struct mk_link *l)
{
	if (l->acceptor != NULL)
		mk_listener_gone(&l->peer);
	mk_acceptor_unref(&l->acceptor);
	mk_free(l->see_other_uri);
	mk_free(l->own);
	mk_jid_unref(&l->consumer);
	mk_free(l->carried_note);
	l->magic = 0;
	mk_free(l);
}

static void idle_done(struct mk_conn *c)
{
	closing_n--;
	mk_link_free(link_of(c));
}

static void stream_done(struct mk_conn *c)
{
	mk_stream_link_done(link_of(c)->stream);
}

static void no_longer_idle(struct mk_link *l)
{
	mk_assert(l->is_idle);
	l->is_idle = false;
	idle_n--;
}

static void end_idle(struct mk_link *l)
{
	l->state = MK_LINK_ENDING;
	mk_list_remove(&l->list);
	mk_link_authenticated(l);
	reach_no_more(l);
	closing_n++;
	mk_conn_close(&l->conn, 2000, idle_done);
}

static void end_telling(struct mk_link *l, enum mk_link_end why)
{
	l->state = MK_LINK_ENDING;     /* what it sends goes nowhere            */
	if (l->ops != NULL)
		l->ops->closed(l, why);
	end_idle(l);
}

void mk_link_stream_ended(struct mk_link *l, bool lost)
{
	l->framing->end(l, lost);
	l->state = MK_LINK_ENDING;
	mk_list_remove(&l->list);
	if (l->moved != NULL)          /* it was to move, and won't arrive      */
		mk_inst_leave(l->inst);
	if (l->is_apart)
		mk_apart_ended(l);
	mk_conn_close(&l->conn, l->is_apart ? 0 : 2000, stream_done);
}

static struct mk_link *first_without_stream(const struct mk_inst *i)
{
	if (is_ready)
		MK_LIST_EACH(n, &links) {
			struct mk_link *l = MK_CONTAINER(n, struct mk_link, list);
			if ((i == NULL || l->inst == i) && l->stream == NULL)
				return l;
		}
	return NULL;
}

void mk_links_close_all(const struct mk_inst *i)
{
	struct mk_link *l;

	is_ending |= i == NULL;
	while ((l = first_without_stream(i)) != NULL)
		end_telling(l, MK_LINK_STOPPED);
}

void mk_links_part(void)
{
	struct mk_list *n = links.next, *next;

	for (; is_ready && n != &links; n = next) {
		next = n->next;
		mk_worker_note_progress();
		mk_xmlstream_part(MK_CONTAINER(n, struct mk_link, list));
	}
}

/* The end of one link may end others, so a mark in the list keeps the position. */
void mk_links_drop(struct mk_inst *i)
{
	static _Thread_local struct mk_link *mark;

	if (find_owner(i) == NULL)
		return;
	if (mark == NULL) {
		mark = mk_alloc(sizeof *mark);
		mk_list_unshift(&links, &mark->list);
	}
	*mk_call_cursor() = 1;
	for (unsigned k = 1; mark->list.next != &links; k++) {
		struct mk_link *l = MK_CONTAINER(mark->list.next, struct mk_link, list);

		if (k % MK_SLICE_ITEMS == 0 && mk_slice_is_over())
			return;
		if (l->inst != i) {
			mk_list_remove(&l->list);
			mk_list_insert_before(&mark->list, &l->list);
		} else if (l->stream != NULL) {
			mk_stream_fail(l->stream, "system-shutdown", NULL);
		} else {
			end_telling(l, MK_LINK_STOPPED);
		}
	}
	*mk_call_cursor() = 0;
	mk_list_remove(&mark->list);
	mk_free(mark);
	mark = NULL;
	forget_owner(i);
}

/* ---- the connection's events -------------------------------------------------------- */

static bool is_secret(const struct mk_link *l)
{
	return l->stream == NULL || (l->stream->flags & MK_ST_SECRET);
}

static void become_client(struct mk_link *l)
{
	struct mk_acceptor *c2s = mk_acceptor_sibling(l->acceptor, "c2s");

	/* A link that a paused node has accepted is read during the pause, which a stream must not be. */
	if (c2s != NULL && !is_ending && !mk_self->poll.is_paused && mk_conn_can_hand_over(&l->conn)) {
		atomic_store(&c2s->port, atomic_load(&l->acceptor->port));
		mk_stream_take_over(c2s, &l->conn, &l->peer);
	}
	mk_acceptor_unref(&c2s);
	end_idle(l);
}

/* A connection can't change owners inside its own callback, so it moves to this worker first. */
static void leave_for_xmpp(struct mk_link *l, const char *p, size_t n)
{
	mk_alpn_report_server(l, p, n);
	l->state = MK_LINK_ENDING;
	l->ops->closed(l, MK_LINK_EOF);
	if (!mk_link_move(l, mk_self, become_client, p, n))
		end_idle(l);
}

static void on_data(struct mk_conn *c, const char *p, size_t n)
{
	struct mk_link *l = link_of(c);
	struct mk_stream *st = l->stream;
	bool secret = is_secret(l);

	if (l->state != MK_LINK_OPEN)
		return;
	if (st != NULL) {
		st->last_in = mk_self->now;
		st->busy++;
	}
	if (l->is_undecided && *p == '<')
		leave_for_xmpp(l, p, n);
	else
		l->ops->data(l, p, n);
	l->is_undecided = false;
	if (secret || (st != NULL && (st->flags & MK_ST_SECRET)))
		explicit_bzero((char *)p, n);
	if (st != NULL)
		mk_stream_leave(st);
}

static void on_closed(struct mk_conn *c, enum mk_conn_close why)
{
	static const uint8_t ends[] = { [MK_CONN_EOF] = MK_LINK_EOF,
		[MK_CONN_ERROR] = MK_LINK_ERROR, [MK_CONN_TIMEOUT] = MK_LINK_SLOW,
		[MK_CONN_OVERFLOW] = MK_LINK_SLOW };
	struct mk_link *l = link_of(c);

	if (l->stream != NULL) {
		mk_stream_link_closed(l->stream, why);
		return;
	}
	if (l->acceptor != NULL)
		mk_failure_tls(c, l->acceptor, &l->peer);
	mk_xmlstream_hear_out(l);
	if (l->state == MK_LINK_OPEN)
		end_telling(l, (enum mk_link_end)ends[why]);
}

static void on_drained(struct mk_conn *c)
{
	struct mk_link *l = link_of(c);

	if (l->state != MK_LINK_OPEN)
		return;
	if (l->stream != NULL)
		mk_stream_drained(l->stream);
	else if (l->ops->drained != NULL)
		l->ops->drained(l);
}

static void on_secured(struct mk_conn *c)
{
	struct mk_link *l = link_of(c);

	mk_xmlstream_reached(l);
	if (l->state == MK_LINK_OPEN && l->ops != NULL && l->ops->secured != NULL)
		l->ops->secured(l);
}

static bool may_defer(struct mk_conn *c, bool has_ended)
{
	return link_of(c)->stream != NULL && mk_stream_may_defer(link_of(c)->stream, has_ended);
}

const struct mk_conn_ops mk_link_conn_ops = { .data = on_data, .secured = on_secured, .closed = on_closed,
	.drained = on_drained, .may_defer = may_defer };

/* ---- coming, going, moving ------------------------------------------------------------------ */

static struct mk_link *oldest_idle(void)
{
	MK_LIST_EACH(n, &links) {
		struct mk_link *l = MK_CONTAINER(n, struct mk_link, list);
		if (l->is_idle)
			return l;
	}
	return NULL;
}

void mk_link_init(struct mk_link *l, int fd, const struct mk_addr *peer)
{
	l->magic = MK_LINK_MAGIC;
	l->peer = *peer;
	mk_conn_init(&l->conn, fd, &mk_link_conn_ops, (uint32_t)mk_limits()->out_bytes);
	mk_list_push(&links, &l->list);
}

static struct mk_link *link_new(int fd, const struct mk_addr *peer)
{
	struct mk_link *l = mk_alloc(sizeof *l);

	mk_link_init(l, fd, peer);
	return l;
}

static void accept_link(struct mk_acceptor *c, int fd, const struct mk_addr *peer, const char *carried_note,
	bool is_undecided)
{
	struct mk_inst *i = atomic_load_explicit(&c->inst, memory_order_acquire);
	struct mk_config_shaper r = mk_acceptor_rates(c);
	struct mk_link *l;

	if (i == NULL || atomic_load(&i->state) != MK_INST_RUNNING) {
		close(fd);
		mk_limit_waited(peer);
		mk_listener_gone(peer);
		return;
	}
	l = link_new(fd, peer);
	atomic_fetch_add(&c->refs, 1);
	l->acceptor = c;
	l->carried_note = carried_note != NULL ? mk_strdup(carried_note) : NULL;
	if (r.byte_rate != 0)
		mk_conn_limit(&l->conn, (uint32_t)r.byte_rate, (uint32_t)r.byte_burst);
	l->is_undecided = is_undecided;
	l->is_idle = true;
	idle_n++;
	/* As with streams before login: the oldest makes room (S-09). */
	if (mk_preauth_exceeds_limit(idle_n)) {
		struct mk_link *oldest = oldest_idle();
		if (oldest != l)
			end_telling(oldest, MK_LINK_STOPPED);
	}
	if (c->tls_mode == MK_TLS_DIRECT && carried_note == NULL && mk_conn_start_tls(&l->conn, c->tls) < 0) {
		end_idle(l);
		return;
	}
	c->transport->accepted(i, l);
	if (l->state != MK_LINK_OPEN)
		return;
	if (l->ops == NULL)
		end_idle(l);
	else
		mk_conn_start(&l->conn);
}

void mk_link_accept(struct mk_acceptor *c, int fd, const struct mk_addr *peer, const char *carried_note)
{
	accept_link(c, fd, peer, carried_note, false);
}

void mk_link_accept_undecided(struct mk_acceptor *c, int fd, const struct mk_addr *peer)
{
	accept_link(c, fd, peer, NULL, true);
}

static void on_reached(void *data, int fd, unsigned k, const struct mk_addr *peer)
{
	struct mk_link *l = data;
	struct reaching *r = l->reaching;
	bool is_in_clear = r->tls == NULL;

	l->peer = *peer;
	if (fd >= 0) {
		l->reached = (int)k;
		mk_conn_reached(&l->conn, fd, r->tls, r->name, l->own);
	} else {
		mk_conn_unreached(&l->conn, -fd);
	}
	reach_no_more(l);
	if (fd >= 0 && is_in_clear)
		mk_xmlstream_reached(l);
}

/* All its addresses. */
static int reach(const struct mk_link_to *to, struct mk_link *l)
{
	uint32_t more = to->more_n;
	struct mk_link_at *at = mk_arena_alloc(&mk_self->turn, (more + 1) * sizeof *at);

	at[0] = (struct mk_link_at){ to->address, to->port };
	if (more != 0)
		memcpy(at + 1, to->more, more * sizeof *at);
	return mk_reach(at, more + 1, mk_write_timeout_ms(), on_reached, l, &l->reaching->reach);
}

int mk_link_connect(struct mk_inst *i, const struct mk_link_to *to, const struct mk_link_ops *ops,
	void *data, struct mk_link **out)
{
	struct mk_addr peer;
	struct mk_link *l;
	int r;

	/* Who connects anew whenever a link closes would never end. */
	if (is_ending || atomic_load(&i->state) >= MK_INST_STOPPING)
		return -MK_ECLOSED;
	if (!mk_addr_parse(to->address, &peer))
		return -MK_EINVAL;
	peer.port = to->port;
	l = link_new(-1, &peer);
	mk_link_set_owner(l, i);
	l->ops = ops;
	l->data = data;
	l->reached = -1;
	if (to->own != NULL)
		l->own = mk_strdup(to->own);
	l->reaching = mk_alloc(sizeof *l->reaching);
	if (to->tls != NULL) {
		l->reaching->tls = mk_link_tls_ref(to->tls);
		l->reaching->name = mk_strdup(to->name);
	}
	mk_conn_await(&l->conn);
	r = reach(to, l);
	if (r < 0) {
		end_idle(l);
		return r;
	}
	*out = l;
	return 0;
}

int mk_link_reached(const struct mk_link *l) { return l->reached; }

int mk_link_start_tls(struct mk_link *l, const struct mk_link_tls *tls, const char *name)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->stream == NULL && (tls == NULL) == (l->acceptor != NULL));
	if (tls != NULL)
		return mk_conn_join_tls(&l->conn, tls, name, l->own);
	return l->acceptor->tls != NULL ? mk_conn_start_tls_for(&l->conn, l->acceptor->tls, name)
	                                : -MK_EINVAL;
}

bool mk_link_listener_has_tls(const struct mk_link *l)
{
	return l->acceptor != NULL && l->acceptor->tls != NULL;
}

void mk_link_will_judge(struct mk_link *l, const struct mk_link_tls *tls)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->acceptor != NULL);
	if (l->conn.tls != NULL)
		mk_tls_judge_by(l->conn.tls, tls);
}

static void arrived(struct mk_conn *c)
{
	struct mk_link *l = link_of(c);
	void (*moved)(struct mk_link *l) = l->moved;

	l->moved = NULL;
	idle_n += l->is_idle;
	mk_list_push(&links, &l->list);
	mk_link_set_owner(l, l->inst);
	mk_inst_leave(l->inst);
	if (l->is_apart)
		mk_apart_arrived(l);
	moved(l);
	/* It was on its way when the others were told. */
	if (is_ending && l->stream == NULL && l->state == MK_LINK_OPEN)
		end_telling(l, MK_LINK_STOPPED);
}

bool mk_link_move(struct mk_link *l, struct mk_worker *to, void (*fn)(struct mk_link *l),
	const char *unread, size_t unread_n)
{
	/* Whoever stops the instance waits until it is on a list again. */
	if (!mk_inst_enter(l->inst))
		return false;
	mk_list_remove(&l->list);
	l->moved = fn;
	idle_n -= l->is_idle;
	if (l->is_apart)
		mk_apart_leaves(l);
	mk_conn_move(&l->conn, to, arrived, unread, unread_n);
	return true;
}

/* ---- to the new process of an upgrade ------------------------------------------------ */

int mk_link_count_as_accepted(struct mk_link *l)
{
	struct mk_acceptor *c = l->acceptor == NULL ? mk_acceptor_of_kind(mk_inst_plugin(l->inst)) : NULL;
	int r = c == NULL ? -MK_EPERM : l->conn.tls != NULL ? mk_tls_make_compact(l->conn.tls, c->tls) : 0;

	if (r < 0) {
		mk_acceptor_unref(&c);
		return r;
	}
	l->acceptor = c;
	mk_limit_enter(&l->peer, 0, 0, mk_self->now);
	return 0;
}

bool mk_link_can_pack(const struct mk_link *l)
{
	return l->acceptor != NULL && !l->is_idle && !l->is_apart && mk_conn_can_pack_with_peer(&l->conn);
}

void mk_link_pack(const struct mk_link *l, struct mk_pack *p)
{
	mk_pack_str(p, (struct mk_str){ (const char *)&l->peer.ip, sizeof l->peer.ip });
	mk_pack_int(p, l->peer.port);
	mk_pack_fd(p, l->conn.watch.fd);
	mk_pack_str(p, mk_strz(l->acceptor->name));
	mk_pack_int(p, atomic_load(&l->acceptor->port));
	mk_pack_int(p, (int64_t)l->sent);
	mk_conn_pack_with_peer(&l->conn, p);
}

struct mk_link *mk_link_unpack(struct mk_unpack *u)
{
	struct mk_str ip = mk_unpack_str(u), listener;
	struct mk_addr peer = { .port = (uint16_t)mk_unpack_int(u, 0, UINT16_MAX) };
	int fd = ip.n == sizeof peer.ip ? mk_unpack_fd(u) : -1;
	struct mk_config_shaper r;
	struct mk_link *l;

	if (fd < 0)
		return NULL;
	memcpy(&peer.ip, ip.p, ip.n);
	l = link_new(fd, &peer);
	mk_limit_enter(&peer, 0, 0, mk_self->now);
	listener = mk_unpack_str(u);
	l->acceptor = mk_acceptor_for(listener, (uint16_t)mk_unpack_int(u, 0, UINT16_MAX));
	l->sent = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	mk_conn_unpack_with_peer(&l->conn, u);
	r = mk_acceptor_rates(l->acceptor);
	if (r.byte_rate != 0)
		mk_conn_limit(&l->conn, (uint32_t)r.byte_rate, (uint32_t)r.byte_burst);
	return l;
}

/* ---- the public interface ---------------------------------------------------------- */

void mk_link_give(struct mk_link *l, struct mk_inst *i, const struct mk_link_ops *ops, void *data)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(ops != NULL && l->stream == NULL);
	mk_link_set_owner(l, i);
	l->ops = ops;
	l->data = data;
}

bool mk_link_go(struct mk_link *l, unsigned worker, void (*fn)(struct mk_link *l))
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->stream == NULL && l->state == MK_LINK_OPEN);
	return mk_link_move(l, mk_worker(worker), fn, NULL, 0);
}

void *mk_link_data(const struct mk_link *l) { return l->data; }
struct mk_inst *mk_link_inst(const struct mk_link *l) { return l->inst; }
const void *mk_link_conf(const struct mk_link *l)
{
	return l->acceptor != NULL ? l->acceptor->conf : NULL;
}
const void *mk_link_conf_now(const struct mk_link *l)
{
	return l->acceptor != NULL ? mk_acceptor_conf_now(l->acceptor) : NULL;
}
uint16_t mk_link_port(const struct mk_link *l)
{
	return l->acceptor != NULL ? l->acceptor->port : l->peer.port;
}
bool mk_link_is_encrypted(const struct mk_link *l)
{
	return l->is_apart ? mk_apart_is_encrypted(l)
		: mk_conn_is_secure(&l->conn) || l->carried_note != NULL;
}
int mk_link_proves(const struct mk_link *l, const struct mk_link_proof *p, const char **why_out)
{
	const struct mk_tls *t = l->conn.tls;

	return mk_tls_chain_proves(t != NULL ? mk_tls_peer(t) : NULL, p, why_out);
}
int mk_link_peer_name(const struct mk_link *l, const struct mk_link_tls *tls, char name_out[MK_LINK_NAME],
	const char **why_out)
{
	const struct mk_tls *t = l->conn.tls;

	return mk_tls_chain_name(t != NULL ? mk_tls_peer(t) : NULL, tls, name_out, why_out);
}
const char *mk_link_error(const struct mk_link *l) { return mk_conn_error(&l->conn); }

void mk_link_send(struct mk_link *l, const void *p, size_t n)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	l->sent += n;
	mk_conn_send(&l->conn, p, n);
}

uint64_t mk_link_sent(const struct mk_link *l) { return l->sent; }

uint64_t mk_link_taken(const struct mk_link *l)
{
	uint64_t left = mk_conn_untaken(&l->conn);

	MK_CHECK(l, MK_LINK_MAGIC);
	return left < l->sent ? l->sent - left : 0;
}

uint32_t mk_link_unsent(struct mk_link *l)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	return mk_conn_unsent(&l->conn);
}

void mk_link_pause_for(struct mk_link *l, enum mk_link_pauser who, bool pauses)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->stream == NULL);
	l->pauses = (uint8_t)(pauses ? l->pauses | who : l->pauses & ~who);
	if (l->pauses != 0)
		mk_conn_pause(&l->conn);
	else
		mk_conn_resume(&l->conn);
}

void mk_link_pause(struct mk_link *l) { mk_link_pause_for(l, MK_PAUSED_BY_PLUGIN, true); }
void mk_link_resume(struct mk_link *l) { mk_link_pause_for(l, MK_PAUSED_BY_PLUGIN, false); }

void mk_link_close(struct mk_link *l)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->stream == NULL && l->state == MK_LINK_OPEN);
	end_idle(l);
}

const char *mk_link_remote(const struct mk_link *l)
{
	char *text = mk_arena_alloc(&mk_self->turn, INET6_ADDRSTRLEN);

	mk_addr_format(&l->peer, text);
	return text;
}

uint16_t mk_link_remote_port(const struct mk_link *l) { return l->peer.port; }

int mk_link_set_remote(struct mk_link *l, const char *address, uint16_t port)
{
	static const struct mk_config_limits unlimited;
	const struct mk_config_limits *lim;
	struct mk_addr peer = { .port = port };

	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->acceptor != NULL && l->stream == NULL);
	if (!mk_addr_parse(address, &peer))
		return -MK_EINVAL;
	lim = mk_acceptor_is_proxy(l->acceptor, &peer) ? &unlimited : mk_limits();
	if (mk_limit_enter(&peer, (uint32_t)lim->connections_per_address,
	                   (uint32_t)lim->accepts_per_second, mk_self->now) != MK_LIMIT_OK)
		return -MK_ELIMIT;
	if (l->is_idle && !mk_limit_wait(&peer, (uint32_t)lim->preauth_per_address)) {
		mk_limit_leave(&peer);
		return -MK_ELIMIT;
	}
	if (l->is_idle)
		mk_limit_waited(&l->peer);
	mk_limit_leave(&l->peer);
	l->peer = peer;
	return 0;
}

bool mk_address_is_in(const char *address, const char *prefix)
{
	struct mk_addr a;

	return mk_addr_parse(address, &a) && mk_addr_is_in(&a, prefix);
}

bool mk_link_is_from(const struct mk_link *l, const char *prefix)
{
	return mk_addr_is_in(&l->peer, prefix);
}

uint32_t mk_link_guess_wait(const struct mk_link *l)
{
	mk_usec wait = mk_limit_guess_wait(&l->peer, (uint32_t)mk_limits()->wrong_passwords,
		mk_now_usec());

	return (uint32_t)((wait + 999999) / 1000000);
}

void mk_link_guessed_wrong(const struct mk_link *l)
{
	mk_limit_guessed_wrong(&l->peer, (uint32_t)mk_limits()->wrong_passwords, mk_now_usec());
	if (mk_cluster != NULL)
		mk_cluster->share_count(MK_LIMIT_WRONG_PASSWORDS, mk_link_remote(l), 0);
}

void mk_link_authenticated(struct mk_link *l)
{
	if (!l->is_idle)
		return;
	no_longer_idle(l);
	mk_limit_waited(&l->peer);
}

void mk_link_set_keepalive(struct mk_link *l, uint16_t idle_s)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_socket_keepalive(l->conn.watch.fd, idle_s);
}

void mk_link_set_limits(struct mk_link *l, uint32_t output_bytes)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	l->conn.out.limit = output_bytes;
	if (l->acceptor != NULL && !l->acceptor->is_shaped && l->conn.extra != NULL)
		mk_conn_limit(&l->conn, 0, 0);
}

struct mk_stream *mk_link_carry(struct mk_link *l, const struct mk_framing *f,
	const struct mk_framing_conf *conf)
{
	struct mk_stream *st;

	l->framing = f;
	l->stream = st = mk_stream_new_over(l);
	l->keepalive_ms = conf->keepalive_ms;
	l->see_other_uri = conf->see_other_uri != NULL && *conf->see_other_uri != '\0'
		? mk_strdup(conf->see_other_uri) : NULL;
	return st;
}

struct mk_stream *mk_stream_over(struct mk_link *l, const struct mk_framing *f,
	const struct mk_framing_conf *conf)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->stream == NULL && l->state == MK_LINK_OPEN && l->acceptor != NULL);
	/* It waits for a login, now as the stream. */
	if (l->is_idle)
		no_longer_idle(l);
	else
		mk_limit_wait(&l->peer, 0);
	return mk_link_carry(l, f, conf);
}
