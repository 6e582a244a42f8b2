/*
 * proxy65/bridge.c - carries a transfer between the two nodes that its connections have reached
 *
 * Each node has a transfer with one connection. Every read becomes a request to the other node, which answers
 * when its connection has taken the bytes. A connection is paused while WINDOW requests are unanswered, so
 * the sender is read as fast as the receiver reads.
 */
#include "transfer.h"

#include <endian.h>

#define DATA "data"                    /* hash, offset (8 bytes, big-endian), bytes */
#define END  "end"                     /* hash                                  */

enum {
	WINDOW = 4,
	HEAD_BYTES = SOCKS5_HASH + 8,
	END_MS = 2000,                 /* for the last bytes of a node that no longer has the transfer */
};

struct bridge {
	struct transfer *transfer;     /* NULL once that has ended              */
	int node;
	uint64_t sent, answers;
	uint32_t unanswered;           /* requests; the bridge is freed after the last answer */
	struct mk_cluster_question *held[WINDOW];      /* the other node's, until the connection drains */
	uint32_t held_n;
	struct mk_timer *end_timer;
	bool has_peer_ended;           /* what the connection sends is dropped  */
	bool is_closing;               /* the transfer ends when the connection drains */
};

static struct mk_link *link_of(const struct transfer *t) { return t->conn[0]->link; }

static struct mk_cluster_msg message(int node, const char *name, struct mk_str bytes)
{
	return (struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1, .name = name,
		.node = node, .bytes = bytes };
}

static void answer_held(struct bridge *b, int err)
{
	while (b->held_n > 0)
		mk_cluster_answer(&b->held[--b->held_n], err, MK_STR_NONE);
}

void bridge_open(struct transfer *t, int node)
{
	t->bridge = mk_alloc(sizeof *t->bridge);
	*t->bridge = (struct bridge){ .transfer = t, .node = node };
}

uint64_t bridge_progress(const struct transfer *t) { return t->bridge->answers; }

/* ---- ending ------------------------------------------------------------------------------ */

void bridge_send_end(struct mk_inst *i, int node, const char hash[SOCKS5_HASH])
{
	struct mk_cluster_msg m = message(node, END, (struct mk_str){ hash, SOCKS5_HASH });

	mk_cluster_tell(i, &m);
}

void bridge_close(struct mk_inst *i, struct transfer *t)
{
	struct bridge *b = t->bridge;

	if (!b->has_peer_ended)
		bridge_send_end(i, b->node, t->hash);
	answer_held(b, -MK_ENOENT);
	mk_timer_stop(&b->end_timer);
	b->transfer = NULL;
	if (b->unanswered == 0)
		mk_free(b);
}

static void close_when_drained(struct mk_inst *i, struct transfer *t)
{
	t->bridge->has_peer_ended = t->bridge->is_closing = true;
	if (mk_link_unsent(link_of(t)) == 0)
		transfer_end(i, t, NULL);
}

static void on_end_timer(struct mk_inst *i, void *data)
{
	struct bridge *b = data;

	b->end_timer = NULL;
	close_when_drained(i, b->transfer);
}

static bool leads_to(const struct mk_inst *, const struct transfer *t, const void *node)
{
	return t->bridge != NULL && !t->bridge->is_closing && t->bridge->node == *(const int *)node;
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what == MK_CLUSTER_LOST)
		transfers_end_if(i, "the other party's node was lost", leads_to, &node);
}

/* ---- sending ----------------------------------------------------------------------------- */

static void on_answer(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct bridge *b = data;
	struct transfer *t = b->transfer;
	int err = replies != NULL && n == 1 ? replies[0].err : -MK_ECLOSED;

	b->unanswered--;
	if (t == NULL) {
		if (b->unanswered == 0)
			mk_free(b);
		return;
	}
	if (err != 0 && err != -MK_ENOENT && !b->has_peer_ended) {
		transfer_end(i, t, "the other party's node does not answer");
		return;
	}
	/* This answer may have overtaken the last bytes and END. After a restart, those never come. */
	if (err != 0 && !b->has_peer_ended) {
		b->has_peer_ended = true;
		b->end_timer = mk_timer_start(i, END_MS, on_end_timer, b);
	}
	b->answers++;
	mk_link_resume(link_of(t));
}

void bridge_send(struct mk_inst *i, struct transfer *t, const char *p, size_t n)
{
	const struct proxy_conf *conf = mk_inst_conf(i);
	struct bridge *b = t->bridge;
	uint64_t offset = htobe64(b->sent);
	struct mk_cluster_msg m;
	char *bytes;

	if (b->has_peer_ended)
		return;
	bytes = mk_alloc(HEAD_BYTES + n);
	memcpy(bytes, t->hash, SOCKS5_HASH);
	memcpy(bytes + SOCKS5_HASH, &offset, sizeof offset);
	memcpy(bytes + HEAD_BYTES, p, n);
	b->sent += n;
	if (++b->unanswered == WINDOW)
		mk_link_pause(link_of(t));
	m = message(b->node, DATA, (struct mk_str){ bytes, HEAD_BYTES + n });
	mk_cluster_ask(i, &m, 2 * conf->idle_timeout, on_answer, b);
	mk_free(bytes);
}

/* ---- receiving --------------------------------------------------------------------------- */

struct received {
	struct mk_cluster_question *question;  /* NULL for END                  */
	size_t n;
	char bytes[];
};

void bridge_drained(struct mk_inst *i, struct transfer *t)
{
	answer_held(t->bridge, 0);
	if (t->bridge->is_closing)
		transfer_end(i, t, NULL);
}

/* Returns the answer, unless it takes r's question. */
static int take_data(struct mk_inst *i, struct transfer *t, struct received *r)
{
	struct bridge *b = t->bridge;
	size_t n = r->n - HEAD_BYTES;
	uint64_t offset;

	memcpy(&offset, r->bytes + SOCKS5_HASH, sizeof offset);
	/* A node drops messages if too many wait for another one. */
	if (be64toh(offset) != t->received || (b != NULL && b->held_n == WINDOW)) {
		transfer_end(i, t, "bytes from another node were lost");
		return -MK_EINVAL;
	}
	t->received += n;
	/* The other node was activated first. Bytes before the activation are ignored (XEP-0065). */
	if (b == NULL)
		return 0;
	if (!transfer_count(i, t, n))
		return -MK_ENOENT;
	mk_link_send(link_of(t), r->bytes + HEAD_BYTES, n);
	if (mk_link_unsent(link_of(t)) != 0) {
		b->held[b->held_n++] = r->question;
		r->question = NULL;
	}
	return 0;
}

static void handle(struct mk_inst *i, void *data)
{
	struct received *r = data;
	struct transfer *t = transfer_find(i, r->bytes);
	int err = -MK_ENOENT;

	if (t != NULL && t->conn[1] == NULL) {
		if (r->question != NULL)
			err = take_data(i, t, r);
		else if (t->bridge != NULL)
			close_when_drained(i, t);
		else
			transfer_end(i, t, NULL);
	}
	if (r->question != NULL)
		mk_cluster_answer(&r->question, err, MK_STR_NONE);
	mk_free(r);
}

/* A transfer's messages come from one worker, so they all pass this one, and stay in order. */
static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct received *r;

	if (m->bytes.n < (q != NULL ? HEAD_BYTES : SOCKS5_HASH)) {
		if (q != NULL)
			mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	r = mk_alloc(sizeof *r + m->bytes.n);
	*r = (struct received){ q, m->bytes.n };
	memcpy(r->bytes, m->bytes.p, m->bytes.n);
	transfer_post(i, r->bytes, handle, r);
}

int bridge_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, DATA, 1, on_message);

	if (r == 0)
		r = mk_cluster_handle(i, END, 1, on_message);
	return r < 0 ? r : mk_cluster_watch(i, on_node);
}
