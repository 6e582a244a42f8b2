/*
 * accept.c - connections on which another region sends stanzas
 *
 * They arrive at any node and worker. Each frame is passed to the home of the region's entity, whose answer
 * becomes the acknowledgement. After any failure the connection ends, and the sender repeats the rest.
 */
#include "transit.h"

#include <meerkat/admission.h>

#include "conn.h"

/* A sender keeps within these by itself. */
enum { FRAMES_MAX = 8192, BYTES_MAX = 8 << 20 };
enum { ANSWER_MS = 120 * 1000 };

struct accepted {
	struct conn *conn;             /* NULL when it has ended                */
	uint64_t id, count;
	uint32_t frames;               /* without an answer                     */
	size_t bytes;
	bool is_paused;
};
struct passed { struct accepted *by; size_t bytes; };

static void free_if_done(struct accepted *a)
{
	if (a->conn == NULL && a->frames == 0)
		mk_free(a);
}

static void end(struct accepted *a, const char *why)
{
	conn_close(a->conn, why);
	a->conn = NULL;
}

static bool is_full(const struct accepted *a) { return a->frames >= FRAMES_MAX || a->bytes >= BYTES_MAX; }

static void answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct passed *x = data;
	struct accepted *a = x->by;
	struct mk_buf shortage = { 0 };
	int err = replies != NULL && n == 1 ? replies[0].err : -MK_ECLOSED;

	a->frames--;
	a->bytes -= x->bytes;
	mk_free(x);
	if (a->conn != NULL && err < 0)
		end(a, err == -MK_EINVAL ? "malformed frame" : err == -MK_ELIMIT || err == -MK_EIO
			? "the journal takes no stanzas" : NULL);
	if (a->conn == NULL) {
		free_if_done(a);
		return;
	}
	put_u32(&shortage, mk_admission_shortage());
	conn_send(a->conn, MK_STR("\1"), writer_str(&shortage));
	mk_buf_free(&shortage);
	if (a->is_paused && !is_full(a)) {
		a->is_paused = false;
		conn_resume(a->conn);
	}
}

static void on_frame(struct conn *c, struct mk_str bytes)
{
	struct accepted *a = conn_data(c);
	struct mk_buf w = { 0 };
	struct mk_cluster_msg m;
	struct passed *x;

	if (bytes.n > BATCH_BYTES_MAX) {
		end(a, "malformed frame");
		free_if_done(a);
		return;
	}
	put_u64(&w, a->id);
	put_u64(&w, a->count++);
	put_bytes(&w, bytes);
	x = mk_alloc(sizeof *x);
	*x = (struct passed){ a, bytes.n };
	a->frames++;
	a->bytes += bytes.n;
	m = peer_message(conn_peer(c), ARRIVED, writer_str(&w));
	mk_cluster_ask(region_inst, &m, ANSWER_MS, answered, x);
	mk_buf_free(&w);
	if (is_full(a)) {
		a->is_paused = true;
		conn_pause(c);
	}
}

static void on_opened(struct conn *c)
{
	struct accepted *a = mk_alloc(sizeof *a);

	a->conn = c;
	mk_random(&a->id, sizeof a->id);
	conn_set_data(c, a);
}

static void on_closed(struct conn *c, const char *)
{
	struct accepted *a = conn_data(c);

	if (a == NULL)
		return;
	a->conn = NULL;
	free_if_done(a);
}

void accept_start(void)
{
	static const struct conn_ops ops = { .opened = on_opened, .frame = on_frame, .closed = on_closed };

	conn_serve(TRANSIT_SERVICE, &ops);
}
