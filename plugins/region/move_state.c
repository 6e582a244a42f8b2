/*
 * move_state.c - see move_state.h
 */
#include "move_state.h"

#include <meerkat/move.h>
#include <meerkat/placement.h>
#include <meerkat/start.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>
#include <pthread.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "codec.h"
#include "directory.h"
#include "locate.h"
#include "members.h"
#include "move.h"

#define NODES_MS 60000
#define MESSAGE "move"

enum { SCOPE, ID, USER, FROM, TO, STAGE, SERIAL, NODE, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* always "*"            */
	[ID] = { "id", MK_INT, 0 },
	[USER] = { "account", MK_TEXT, 0 },
	[FROM] = { "old_region", MK_INT, 0 },
	[TO] = { "new_region", MK_INT, 0 },
	[STAGE] = { "stage", MK_INT, 0 },
	[SERIAL] = { "serial", MK_INT, 0 },
	[NODE] = { "node", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table move_table = { .size = sizeof move_table, .version = 1, .name = "region_move",
	.columns = columns, .needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "account", MK_ADDRESS_KEPT, "names the account that moves, until the move is over" },
		{ "node", MK_ADDRESS_NONE, NULL }) };

/* ---- the row --------------------------------------------------------------------------- */

static int get(struct mk_store *st, struct mk_row *row_out)
{
	const struct mk_value key = mk_textz("*");

	return mk_store_code(mk_get(st, &move_table, &key, row_out));
}

int move_read(struct mk_store *st, struct move *out)
{
	struct mk_row row;
	struct mk_str node;
	int r = get(st, &row);

	*out = (struct move){ 0 };
	if (r < 0)
		return r;
	*out = (struct move){ .id = row.v[ID].as.i, .serial = row.v[SERIAL].as.i,
		.from = (region_id)row.v[FROM].as.i, .to = (region_id)row.v[TO].as.i,
		.stage = (uint8_t)row.v[STAGE].as.i };
	node = mk_value_str(&row.v[NODE]);
	if (node.n != 0 && node.n < sizeof out->node)
		memcpy(out->node, node.p, node.n);
	return mk_jid_parse(mk_value_str(&row.v[USER]), &out->user);
}

static int put(struct mk_store *st, struct move *m, uint8_t stage, uint64_t expect)
{
	char node[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, node);
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(m->id), mk_text(mk_jid_bare(m->user)),
		mk_int(m->from), mk_int(m->to), mk_int(stage), mk_int(m->serial), mk_textz(node) };
	int r = mk_store_code(mk_put(st, &move_table, row, expect));

	if (r == 0) {
		m->stage = stage;
		memcpy(m->node, node, sizeof node);
	}
	return r;
}

int move_insert(struct mk_store *st, struct move *m) { return put(st, m, m->stage, MK_NEW); }

int move_advance(struct mk_store *st, struct move *m, enum move_stage stage)
{
	struct mk_row row;
	int r = get(st, &row);

	if (r < 0)
		return r == -MK_ENOENT ? -MK_ECONFLICT : r;
	if (row.v[ID].as.i != m->id || row.v[STAGE].as.i != m->stage ||
	    !mk_str_eqz(mk_value_str(&row.v[NODE]), m->node))
		return -MK_ECONFLICT;
	return put(st, m, (uint8_t)stage, row.version);
}

int move_delete(struct mk_store *st)
{
	const struct mk_value key = mk_textz("*");

	return mk_delete(st, &move_table, &key) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

bool move_is_at_other_node(const struct move *m)
{
	return other_node_named(m->node) != MK_CLUSTER_NONE;
}

/* ---- this node ------------------------------------------------------------------------- */

static pthread_mutex_t following = PTHREAD_MUTEX_INITIALIZER;

static bool holds(const struct move *m) { return m->stage == MOVE_HELD || m->stage == MOVE_COPIED; }

int move_follow(struct mk_store *st)
{
	struct mk_jid *held;
	struct move m;
	int r;

	pthread_mutex_lock(&following);
	held = mk_move_held();
	r = move_read(st, &m);
	r = r == -MK_ENOENT ? 0 : r;
	if (r == 0 && held != NULL && (!holds(&m) || !mk_jid_eq(held, m.user)) &&
	    (r = directory_catch_up(st, m.serial)) == 0)
		mk_move_release();
	if (r == 0 && holds(&m))
		r = mk_move_hold(m.user);
	pthread_mutex_unlock(&following);
	mk_jid_unref(&held);
	mk_jid_unref(&m.user);
	return r;
}

static int run_step(struct mk_store *st, uint8_t step, const struct mk_jid *address, int64_t serial)
{
	int r;

	switch (step) {
	case NODE_FOLLOW:
		return move_follow(st);
	case NODE_SETTLE:
		return mk_move_settle(address);
	case NODE_FORGET:
		return mk_move_forget(st, address);
	case NODE_CATCH_UP:
		return directory_catch_up(st, serial);
	case NODE_HOLD_ROOM:
		mk_placement_hold(address);
		return 0;
	case NODE_RELEASE_ROOM:
		r = directory_catch_up(st, serial);
		mk_placement_release(address);
		return r;
	default:
		return -MK_EVERSION;
	}
}

static int take_step(struct mk_store *st, struct mk_str message)
{
	struct reader in = reader_of(message);
	uint8_t step = get_u8(&in);
	int64_t newest_id = (int64_t)get_u64(&in);
	struct mk_jid *user = NULL;
	int r;

	if (mk_jid_parse(get_bytes(&in, in.n), &user) < 0)
		return -MK_EINVAL;
	if (newest_id > 0 && step < NODE_CATCH_UP)
		mk_uid_seen(newest_id);
	r = run_step(st, step, user, newest_id);
	mk_jid_unref(&user);
	return r;
}

/* ---- the other nodes ------------------------------------------------------------------- */

struct question { struct mk_cluster_question *q; int result; size_t n; char bytes[]; };

static void question_job(struct mk_inst *, struct mk_store *st, void *question)
{
	struct question *x = question;

	x->result = take_step(st, (struct mk_str){ x->bytes, x->n });
}

static void question_done(struct mk_inst *, void *question)
{
	struct question *x = question;

	mk_cluster_answer(&x->q, x->result, MK_STR_NONE);
	mk_free(x);
}

/* The asking job takes the step on its own node itself. */
static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct question *x;

	if (q == NULL)
		return;
	if (m->node == MK_CLUSTER_HERE || m->bytes.n == 0) {
		mk_cluster_answer(&q, 0, MK_STR_NONE);
		return;
	}
	x = mk_alloc(sizeof *x + m->bytes.n);
	*x = (struct question){ q, -MK_EAGAIN, m->bytes.n };
	memcpy(x->bytes, m->bytes.p, x->n);
	mk_job(i, question_job, question_done, x);
}

static bool note_node(void *has_others, int)
{
	*(bool *)has_others = true;
	return false;
}

/* On the stack of the job that waits for it. */
struct asking {
	struct mk_cluster_msg message;
	pthread_mutex_t lock;
	pthread_cond_t ended;
	int result;                    /* 1 until then                          */
};

static void end_asking(struct asking *a, int result)
{
	pthread_mutex_lock(&a->lock);
	a->result = result;
	pthread_cond_signal(&a->ended);
	pthread_mutex_unlock(&a->lock);
}

static void on_replies(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *asking)
{
	bool have_all = replies != NULL;

	for (size_t k = 0; have_all && k < n; k++)
		have_all = replies[k].err == 0;
	end_asking(asking, have_all ? 0 : -MK_EAGAIN);
}

static void ask_on_worker(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *asking)
{
	mk_cluster_ask(i, &((struct asking *)asking)->message, NODES_MS, on_replies, asking);
}

static void on_dropped(void *asking) { end_asking(asking, -MK_EAGAIN); }

static int ask_others(const struct mk_jid *user, struct mk_str bytes)
{
	struct asking a = { .message = { .size = sizeof a.message, .version = 1, .name = MESSAGE,
		.node = MK_CLUSTER_ALL, .bytes = bytes }, .lock = PTHREAD_MUTEX_INITIALIZER,
		.ended = PTHREAD_COND_INITIALIZER, .result = 1 };

	mk_entity_post(region_inst, user, ask_on_worker, &a, on_dropped);
	pthread_mutex_lock(&a.lock);
	while (a.result > 0)
		pthread_cond_wait(&a.ended, &a.lock);
	pthread_mutex_unlock(&a.lock);
	pthread_cond_destroy(&a.ended);
	pthread_mutex_destroy(&a.lock);
	return a.result;
}

int move_on_nodes(struct mk_store *st, enum node_step step, const struct mk_jid *user, int64_t newest_id)
{
	struct mk_buf w = { 0 };
	bool has_others = false;
	int r;

	put_u8(&w, step);
	put_u64(&w, (uint64_t)newest_id);
	put_bytes(&w, mk_jid_bare(user));
	r = take_step(st, writer_str(&w));
	mk_cluster_each(note_node, &has_others);
	/* The request waits for an entity, and the caller may be holding that of a room. */
	if (r == 0 && has_others)
		r = ask_others(step < NODE_HOLD_ROOM ? user : locate_entity(region_self()), writer_str(&w));
	mk_buf_free(&w);
	return r;
}

static int hold_at_start(struct mk_inst *, struct mk_store *st, void *)
{
	struct move m;
	int r = move_read(st, &m);

	if (r == 0 && holds(&m))
		mk_move_hold(m.user);
	mk_jid_unref(&m.user);
	return r == -MK_ENOENT ? 0 : r;
}

int move_state_start(struct mk_inst *i)
{
	int r = mk_start_job(i, hold_at_start, NULL);

	return r < 0 ? r : mk_cluster_handle(i, MESSAGE, 1, on_message);
}
