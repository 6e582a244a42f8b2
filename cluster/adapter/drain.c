/*
 * adapter/drain.c - the command `cluster drain`: moves everything to other nodes before this one stops
 *
 * Each worker moves its rooms and then its accounts, a few at a time (move.c), until the drain ends.
 * Before that, the peers are asked for their public addresses, to which clients are redirected.
 *
 * If no node can take them, as when all drain at once, the sessions end, so that their messages are stored.
 * The rooms then stay until the stop.
 */
#include "cluster/adapter/drain.h"

#include <poll.h>
#include <stdio.h>

#include <meerkat/array.h>
#include "cluster/adapter/reconcile.h"
#include "cluster/node/data.h"
#include "cluster/proxy/proxy.h"
#include "ctl/commands/commands.h"
#include "ctl/ctl.h"
#include "base/log.h"
#include "domain/domain.h"
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "route/nodes.h"
#include "session/walk.h"
#include "store/store.h"
#include "base/ban.h"

#define READY_MS mk_nodes_timeout(500)         /* until all peers know that this is no default owner */
#define ALONE_MS mk_nodes_timeout(3000)        /* for a peer that is just starting to become ready */
#define STEP_MS  20
#define AT_ONCE  10                    /* accounts or rooms of a worker */
#define WORKERS  256
#define WAIT_S   600
#define ASK_MS   mk_nodes_timeout(2000)        /* for the other nodes' public addresses */

/* A request between nodes. One without a public address, or that drains itself, answers -MK_ENOENT. */
#define ADDRESS "public-address"
enum { VERSION = 1 };

/* The public addresses of this node and its peers; "" if unknown. */
typedef char address_text[MK_NODE_ADDRESS_MAX + 1];
static address_text own_address, addresses[MK_NODES_MAX];

static _Atomic bool is_drained, has_closed_accounts;
static _Atomic bool has_more[WORKERS]; /* that worker has more to move */

bool mk_adapter_is_drained(void) { return atomic_load_explicit(&is_drained, memory_order_relaxed); }

static bool is_room(const struct mk_entity *e)
{
	for (uint32_t k = 0; k < mk_slot_count(MK_SLOT_ENTITY); k++)
		if (mk_slot_keeps(k) && mk_slots_peek(e->slots, k) != NULL)
			return true;
	return false;
}

/* A step's search, in slices. It finds those again that are still moving, which limits their number. */
struct search {
	bool closes, wants_rooms, has_busy;
	bool is_whole;                 /* it began at the start of the table    */
	uint32_t cursor;
	uint32_t first_found;          /* the cursor of that slice, where the next search begins */
	uint32_t n;
	struct mk_entity *entity[AT_ONCE];     /* valid within their slice      */
};

static bool collect(struct mk_entity *e, void *arg)
{
	struct search *f = arg;

	f->has_busy |= e->held != 0 || e->queue_n != 0;
	if (f->wants_rooms ? is_room(e) : e->sessions != NULL)
		f->entity[f->n++] = e;
	return f->n < AT_ONCE;
}

static struct here {
	struct mk_wtimer timer;
	struct mk_task task;
	struct search search;
	mk_usec had_peer;
	bool has_begun, has_no_rooms;
} *here(void)
{
	static _Thread_local struct here h;

	return &h;
}

/* A node that drains is the default owner of an address only if no other node is ready to be. */
static bool is_alone(void)
{
	if (mk_node_look_for(0, &(bool){ false }) != MK_NODE_HERE)
		here()->had_peer = mk_self->now;
	return mk_self->now - here()->had_peer >= ALONE_MS * 1000;
}

/* True: the search is over. */
static bool move_next_slice(struct search *f)
{
	const uint32_t before = f->n, cursor = f->cursor;
	const bool is_last = mk_entities_slice(&f->cursor, collect, f);

	if (before == 0 && f->n != 0)
		f->first_found = cursor;
	for (uint32_t k = before; k < f->n; k++)
		mk_entity_keep(f->entity[k]);
	for (uint32_t k = before; k < f->n; k++) {
		/* An account that a slot keeps open (meerkat/dormant.h) moves later, with its sessions. */
		if (f->wants_rooms && mk_domain_of(f->entity[k]->jid) != NULL)
			mk_slots_let_go(f->entity[k]);
		else if (f->wants_rooms)
			mk_adapter_move_room(f->entity[k]);
		else if (f->closes)
			mk_adapter_close_account(f->entity[k]);
		else
			mk_adapter_move_account(f->entity[k]);
		mk_entity_unkeep(f->entity[k]);
	}
	return is_last || f->n == AT_ONCE;
}

static void step(struct mk_wtimer *t);

static void search_on(struct mk_task *t)
{
	struct search *f = &here()->search;

	if (mk_adapter_is_drained() && (mk_reconcile_is_noting() || !move_next_slice(f))) {
		mk_worker_at_turn_end(t);
		return;
	}
	mk_wtimer_start(&here()->timer, STEP_MS, step);
	if (!mk_adapter_is_drained() || (f->n == 0 && !f->is_whole))
		return;
	here()->has_no_rooms = f->wants_rooms == (f->n == 0);
	if (f->closes)
		atomic_store(&has_closed_accounts, true);
	/* Proxy connections are closed last. */
	if (!f->wants_rooms && f->n == 0 && !(f->closes && f->has_busy)) {
		mk_proxies_close_all("system-shutdown");
		atomic_store(&has_more[mk_self->index], false);
	}
}

static void step(struct mk_wtimer *)
{
	const bool closes = is_alone() && mk_waiting_has(MK_WAITING_DRAINED);
	const uint32_t cursor = here()->search.first_found;

	mk_list_remove(&here()->task.node);
	if (!mk_adapter_is_drained()) {
		*here() = (struct here){ 0 };
		return;
	}
	here()->search = (struct search){ .closes = closes, .wants_rooms = !closes && !here()->has_no_rooms,
		.is_whole = cursor == 0, .cursor = cursor };
	here()->task.run = search_on;
	search_on(&here()->task);
}

static void begin(struct mk_msg *m)
{
	mk_free(m);
	here()->has_begun = true;
	here()->had_peer = mk_self->now;
	mk_wtimer_start(&here()->timer, STEP_MS, step);
}

/* ---- public addresses ---------------------------------------------------------------- */

const char *mk_adapter_client_address(int peer)
{
	const char *address = peer == MK_NODE_HERE ? own_address : here()->has_begun ? addresses[peer] : "";

	return *address != '\0' ? address : NULL;
}

static void on_address(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, *own_address == '\0' || mk_adapter_is_drained() ? -MK_ENOENT : 0,
			mk_strz(own_address));
}

static void on_addresses(struct mk_inst *, const struct mk_cluster_reply *r, size_t n, void *)
{
	if (r == NULL)
		return;
	memset(addresses, 0, sizeof addresses);
	for (size_t k = 0; k < n; k++)
		if (r[k].node >= 0 && r[k].err == 0 && r[k].bytes.n <= MK_NODE_ADDRESS_MAX &&
		    mk_utf8_valid(r[k].bytes.p, r[k].bytes.n))
			memcpy(addresses[r[k].node], r[k].bytes.p, r[k].bytes.n);
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct mk_msg *m = mk_alloc(sizeof *m);

		m->fn = begin;
		mk_worker_post(mk_worker(k), m);
	}
}

static void ask_for_addresses(struct mk_worker *w, void *)
{
	if (w->index == 0)
		mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = VERSION, .name = ADDRESS, .node = MK_CLUSTER_ALL },
				ASK_MS, on_addresses, NULL);
}

void mk_adapter_drain_begin(const char *public_address)
{
	snprintf(own_address, sizeof own_address, "%s", public_address != NULL ? public_address : "");
	mk_cluster_handle(NULL, ADDRESS, VERSION, on_address);
}

/* ---- beginning and ending ------------------------------------------------------------ */

static bool is_done(void)
{
	bool is_busy = mk_adapter_move_counts().in_progress != 0;

	for (unsigned k = 0; k < mk_worker_count; k++)
		is_busy |= atomic_load(&has_more[k]);
	return !is_busy;
}

static void turn_away(void *cause)
{
	mk_waiting_set(*(enum mk_waiting *)cause, "");
	mk_server->turn_away();
	mk_node_retire();
}

static void begin_all(void *)
{
	if (mk_adapter_is_drained())   /* by another command, meanwhile */
		return;
	for (unsigned k = 0; k < mk_worker_count; k++)
		atomic_store(&has_more[k], true);
	atomic_store(&is_drained, true);
	mk_workers_call(ask_for_addresses, NULL);
}

bool mk_adapter_drain(enum mk_waiting cause)
{
	if (!mk_server->call(turn_away, &cause))
		return false;
	if (!mk_adapter_is_drained())
		poll(NULL, 0, READY_MS);
	return mk_server->call(begin_all, NULL);
}

static void end_disk_drain(void *)
{
	mk_waiting_set(MK_WAITING_DISK, NULL);
	if (mk_waiting_has(MK_WAITING_DRAINED))
		return;
	atomic_store(&is_drained, false);
	mk_node_end_retirement();
	mk_server->turn_away();
}

void mk_adapter_end_disk_drain(void) { mk_server->call(end_disk_drain, NULL); }

/* ---- the command --------------------------------------------------------------------- */

static bool note_peer(void *arg, int)
{
	*(bool *)arg = true;
	return false;
}

static const struct mk_arg args_drain[] = {
	{ "wait", MK_ARG_INT, true, "seconds until the command gives up waiting (600)" },
	{ "force", MK_ARG_FLAG, true, "also on the last node, which stores its sessions' messages" }, { 0 }
};
COMMAND(cluster_drain, "cluster drain", "POST /cluster/drain",
	"Gives all accounts and rooms to other nodes, before this one is "
	"stopped. Clients connect to other nodes from now on; a restart takes it back.", args_drain,
	.result = "[accounts:int, rooms:int, lost_sessions:int]")
{
	int64_t wait_s = mk_cmd_arg_int(c, "wait", WAIT_S);
	mk_usec until = mk_now_usec() + wait_s * 1000000;
	bool has_others = false;
	struct mk_move_counts m;

	UNUSED;
	if (wait_s < 1 || wait_s > 86400)
		return mk_cmd_fail(c, -MK_EINVAL, "'wait' is a number from 1 to 86400");
	mk_cluster_each(note_peer, &has_others);
	if (!has_others && !(mk_cmd_flag(c, "force") && mk_node_is_running()))
		return mk_cmd_fail(c, -MK_ENOENT, "there is no other node that could take over");
	if (!mk_adapter_drain(MK_WAITING_DRAINED))
		return mk_cmd_fail(c, -MK_ECLOSED, "the server is stopping");
	while (!is_done()) {
		if (mk_ctl_is_stopping())
			return mk_cmd_fail(c, -MK_ECLOSED, "the server is stopping");
		if (mk_now_usec() >= until)
			return mk_cmd_fail(c, -MK_ETIMEOUT,
				"some accounts or rooms are still here; it goes on");
		poll(NULL, 0, STEP_MS);
	}
	if (atomic_load(&has_closed_accounts) && mk_append_flush() != MK_STORE_OK)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage is unavailable, so some messages are only in this "
			"node's journal; keep its data folder");
	if (has_others)
		mk_node_data_warn(c, st);
	m = mk_adapter_move_counts();
	mk_cmd_row(c);
	mk_cmd_int(c, "accounts", (int64_t)m.accounts);
	mk_cmd_int(c, "rooms", (int64_t)m.rooms);
	mk_cmd_int(c, "lost_sessions", (int64_t)m.failed);
	return 0;
}

const struct mk_command *const mk_adapter_commands[] = { &command_cluster_drain, NULL };
