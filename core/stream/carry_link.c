/*
 * stream/carry_link.c - a plugin's connection that is served in another region (mk_link_carry_to)
 *
 * Each end copies bytes between a link and the channel. At the entry that link is the client's. In the other
 * region it is one half of a socket pair, and the plugin accepts the other half like any connection.
 */
#include "stream/carry.h"

#include <sys/socket.h>
#include <unistd.h>

#include "loop/worker.h"
#include "net/limit.h"
#include "net/descriptors.h"
#include "base/ban.h"

#define FRAME_MAX (1 << 20)
#define NOTE_MAX 256

struct tunnel {
	struct mk_carried end;
	struct mk_link *link;
	uint64_t consumed;             /* of the sent bytes, as the other end has reported */
	uint64_t reported;             /* of the received bytes                 */
	char *failure;                 /* for the client, if nothing comes; or NULL */
};

static struct tunnel *tunnel_of(struct mk_carried *end) { return MK_CONTAINER(end, struct tunnel, end); }

static void tunnel_free(struct tunnel *t)
{
	mk_free(t->failure);
	mk_free(t);
}

/* ---- from the link -------------------------------------------------------------------- */

static void send_data(struct tunnel *t, const char *p, size_t n)
{
	for (size_t part; n > 0; p += part, n -= part) {
		part = n < FRAME_MAX ? n : FRAME_MAX;
		mk_carried_send(&t->end, MK_CARRY_DATA, 0, (struct mk_str){ p, part });
	}
	if (t->end.wire.sent - t->consumed >= MK_RELAYED_WINDOW)
		mk_link_pause(t->link);
}

static void on_data(struct mk_link *l, const char *p, size_t n) { send_data(l->data, p, n); }

static void on_closed(struct mk_link *l, enum mk_link_end)
{
	struct tunnel *t = l->data;

	mk_carried_close(&t->end, NULL);
	tunnel_free(t);
}

static void on_drained(struct mk_link *l)
{
	struct tunnel *t = l->data;

	if (t->end.wire.received - t->reported < MK_RELAYED_WINDOW / 4)
		return;
	t->reported = t->end.wire.received;
	mk_carried_send(&t->end, MK_CARRY_CONSUMED, t->reported, MK_STR_NONE);
}

static const struct mk_link_ops link_ops = { .size = sizeof link_ops, .data = on_data, .closed = on_closed,
	.drained = on_drained };

/* ---- from the channel ----------------------------------------------------------------- */

/* limits.output ends a link to which the other end sends more than it should. */
static bool on_frame(struct mk_carried *end, const struct mk_carry_frame *f)
{
	struct tunnel *t = tunnel_of(end);

	if (f->kind == MK_CARRY_DATA) {
		end->wire.received += f->text.n;
		mk_link_send(t->link, f->text.p, f->text.n);
		explicit_bzero((char *)f->text.p, f->text.n);
		if (mk_link_unsent(t->link) == 0)
			on_drained(t->link);
		return true;
	}
	if (f->kind != MK_CARRY_CONSUMED || f->number > end->wire.sent)
		return false;
	t->consumed = f->number;
	if (end->wire.sent - t->consumed < MK_RELAYED_WINDOW)
		mk_link_resume(t->link);
	return true;
}

static void on_lost(struct mk_carried *end)
{
	struct tunnel *t = tunnel_of(end);

	if (t->failure != NULL && end->wire.received == 0)
		mk_link_send(t->link, t->failure, strlen(t->failure));
	mk_link_close(t->link);
	tunnel_free(t);
}

static const struct mk_carried_ops end_ops = { on_frame, on_lost };

/* ---- opening -------------------------------------------------------------------------- */

/* The text of MK_CARRY_LINK. */
static struct mk_str describe(const struct mk_link *l, const char *note)
{
	struct mk_elem *e = mk_elem_new(&mk_self->turn, "link", "");

	mk_elem_set(e, "kind", l->inst->module->plugin->name);
	mk_elem_set(e, "address", mk_link_remote(l));
	mk_elem_set_int(e, "port", l->peer.port);
	mk_elem_set(e, "note", note);
	return mk_elem_write(&mk_self->turn, e);
}

int mk_link_carry_to(struct mk_link *l, unsigned region, const char *note, struct mk_str input,
	const char *failure)
{
	struct mk_inst *i;
	const struct mk_carrier *carrier = mk_carrier(&i);
	struct tunnel *t;

	MK_CHECK(l, MK_LINK_MAGIC);
	mk_assert(l->acceptor != NULL && l->stream == NULL && strlen(note) <= NOTE_MAX);
	if (carrier == NULL || l->carried_note != NULL || region == 0 || region > MK_REGION_MAX)
		return -MK_EAGAIN;
	t = mk_alloc(sizeof *t);
	t->end = (struct mk_carried){ .ops = &end_ops, .carrier = carrier };
	t->end.channel = carrier->open(region, &t->end);
	if (t->end.channel == NULL) {
		tunnel_free(t);
		return -MK_EAGAIN;
	}
	t->link = l;
	t->failure = mk_strdup(failure);
	mk_carried_send(&t->end, MK_CARRY_LINK, 0, describe(l, note));
	mk_link_give(l, i, &link_ops, t);
	mk_link_resume(l);
	send_data(t, input.p, input.n);
	return 0;
}

const char *mk_link_carried_note(const struct mk_link *l) { return l->carried_note; }

/* Hands the plugin a connection from peer, and returns its other end; -1 if there are no descriptors. */
static int connect_to(struct mk_acceptor *c, const struct mk_addr *peer, const char *note)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) < 0)
		return -1;
	if (mk_descriptor_admit_client(fds[1]) < 0) {
		close(fds[0]);
		return -1;
	}
	/* The entry has applied the limits for one address. Here the client is only counted. */
	mk_limit_enter(peer, 0, 0, mk_self->now);
	mk_limit_wait(peer, 0);
	mk_link_accept(c, fds[0], peer, note);
	return fds[1];
}

static bool description_read(struct mk_str xml, const char **kind_out, struct mk_addr *peer_out,
	const char **note_out)
{
	const char *address, *port;
	struct mk_elem *e;
	int64_t n;

	if (mk_elem_read(&mk_self->turn, xml, &e) < 0)
		return false;
	*kind_out = mk_elem_attr(e, "kind");
	*note_out = mk_elem_attr(e, "note");
	address = mk_elem_attr(e, "address");
	port = mk_elem_attr(e, "port");
	if (*kind_out == NULL || *note_out == NULL || address == NULL || port == NULL ||
	    !mk_addr_parse(address, peer_out) || mk_parse_int(mk_strz(port), 0, UINT16_MAX, &n) < 0)
		return false;
	peer_out->port = (uint16_t)n;
	return true;
}

struct mk_carried *mk_tunnel_accept(struct mk_inst *i, struct mk_str description, const char **why_out)
{
	const char *kind, *note;
	struct mk_acceptor *c;
	struct mk_addr peer;
	struct tunnel *t;
	int fd;

	if (!description_read(description, &kind, &peer, &note)) {
		*why_out = "malformed description of a client";
		return NULL;
	}
	c = mk_acceptor_of_kind(kind);
	fd = c != NULL ? connect_to(c, &peer, note) : -1;
	*why_out = c == NULL ? "a client needs a kind of listener that this node lacks"
		: fd < 0 ? "there are no file descriptors left" : NULL;
	mk_acceptor_unref(&c);
	if (fd < 0)
		return NULL;
	t = mk_alloc(sizeof *t);
	t->end.ops = &end_ops;
	t->link = mk_alloc(sizeof *t->link);
	mk_link_init(t->link, fd, &peer);
	mk_link_give(t->link, i, &link_ops, t);
	mk_conn_start(&t->link->conn);
	return &t->end;
}
