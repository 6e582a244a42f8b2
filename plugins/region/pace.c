/*
 * pace.c - a backlog from another region goes no faster than its recipients take it
 *
 * After a frame of late stanzas, each recipient's home is asked whether its clients have room. The question
 * waits behind the stanzas, so it also tells that they are handled. A recipient that makes the others wait
 * for too long is left out for a while, and is then treated like any client that reads too slowly.
 *
 * In the other direction, senders are slowed down while the region that they write to is short of room.
 */
#include "transit.h"

#include <meerkat/admission.h>

#define HAS_ROOM "has-room"
#define SLOW_DOWN "slow-down"
enum {
	UNSENT_MAX = 64 << 10,         /* bytes that wait for a client that has room */
	AGAIN_MS = 10,
	PATIENCE_MS = 2000,
	LEFT_OUT_MS = 60 * 1000,
	LEFT_OUT = 256,
};

struct recipient {
	struct mk_map_item item;
	struct mk_list node;           /* in `congested`, until it is asked again */
	struct peer *peer;
	struct pace *pace;
	struct mk_jid *jid;
	mk_usec since;
};
struct pace {
	struct peer *peer;
	struct mk_map awaited;
	struct mk_list congested;
	struct mk_timer *timer;
	struct { uint64_t hash; mk_usec until; } left_out[LEFT_OUT];
};

static void on_question(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	bool has_room = true;

	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s)) {
		uint32_t unsent = mk_session_unsent(s);

		has_room &= unsent <= UNSENT_MAX || unsent == UINT32_MAX;
	}
	if (q != NULL)
		mk_cluster_answer(&q, has_room ? 0 : -MK_EAGAIN, MK_STR_NONE);
}

static void on_slow_down(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct reader r = reader_of(m->bytes);

	if (m->about != NULL)
		mk_admission_slow_down(m->about, get_u32(&r));
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

void pace_sender(const struct mk_jid *sender, uint32_t shortage)
{
	struct mk_buf w = { 0 };

	if (!mk_admission_slow_down(sender, shortage))
		return;
	put_u32(&w, shortage);
	mk_cluster_tell(region_inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = SLOW_DOWN, .node = MK_CLUSTER_ALL, .about = sender,
		.bytes = writer_str(&w) });
	mk_buf_free(&w);
}

int pace_start(struct mk_inst *i)
{
	int err = mk_cluster_handle(i, HAS_ROOM, 1, on_question);

	return err < 0 ? err : mk_cluster_handle_read_only(i, SLOW_DOWN, 1, on_slow_down);
}

static void recipient_free(struct recipient *r)
{
	mk_jid_unref(&r->jid);
	mk_free(r);
}

static void ask_again(struct mk_inst *i, void *data);

static void answered(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct recipient *r = data;
	struct peer *p = r->peer;
	struct pace *x = r->pace;
	int err = replies != NULL && n == 1 ? replies[0].err : 0;
	uint64_t hash = mk_jid_hash(r->jid);

	if (!peer_unref(p)) {
		recipient_free(r);
		return;
	}
	if (err == -MK_EAGAIN && mk_now_usec() - r->since < PATIENCE_MS * INT64_C(1000)) {
		mk_list_push(&x->congested, &r->node);
		if (x->timer == NULL)
			x->timer = mk_timer_start_exact(i, AGAIN_MS, ask_again, x);
		return;
	}
	if (err == -MK_EAGAIN || err == -MK_ETIMEOUT) {
		x->left_out[hash % LEFT_OUT].hash = hash;
		x->left_out[hash % LEFT_OUT].until = mk_now_usec() + LEFT_OUT_MS * INT64_C(1000);
	}
	mk_map_remove(&x->awaited, &r->item.node);
	recipient_free(r);
	if (!pace_is_waiting(x))
		inbound_run(p);
}

static void ask(struct recipient *r)
{
	peer_ref(r->peer);
	mk_cluster_ask(region_inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = HAS_ROOM, .node = MK_CLUSTER_HOME, .about = r->jid }, PATIENCE_MS,
		answered, r);
}

static void ask_again(struct mk_inst *, void *data)
{
	struct pace *x = data;
	struct mk_list *n;

	x->timer = NULL;
	while ((n = mk_list_pop(&x->congested)) != NULL)
		ask(MK_CONTAINER(n, struct recipient, node));
}

void pace_check(struct pace *x, const struct mk_jid *to)
{
	uint64_t hash = mk_jid_hash(to);
	struct recipient *r;

	if (mk_map_get(&x->awaited, mk_jid_bare(to)) != NULL ||
	    (x->left_out[hash % LEFT_OUT].hash == hash && x->left_out[hash % LEFT_OUT].until > mk_now_usec()))
		return;
	r = mk_alloc(sizeof *r);
	*r = (struct recipient){ .peer = x->peer, .pace = x, .jid = mk_jid_to_bare(to),
		.since = mk_now_usec() };
	mk_map_add(&x->awaited, &r->item, mk_jid_bare(r->jid));
	ask(r);
}

bool pace_is_waiting(const struct pace *x) { return x->awaited.count != 0; }

struct pace *pace_new(struct peer *p)
{
	struct pace *x = mk_alloc(sizeof *x);

	x->peer = p;
	mk_list_init(&x->congested);
	return x;
}

/* Recipients that are being asked are freed with their answer. */
void pace_free(struct pace **xp)
{
	struct pace *x = *xp;

	*xp = NULL;
	mk_timer_stop(&x->timer);
	mk_map_fini(&x->awaited);
	MK_LIST_EACH(n, &x->congested)
		recipient_free(MK_CONTAINER(n, struct recipient, node));
	mk_free(x);
}
