/*
 * decide.c - the primary region decides on changes of the directory, and the others ask it for them
 *
 * A decision is made from memory, at a position of the log, and is appended right behind that position or
 * not at all. So the nodes of the primary need no lock between them.
 */
#include <meerkat/address_state.h>
#include "decide.h"

#include <pthread.h>
#include <stdatomic.h>

#include "changes.h"
#include "directory.h"
#include "last_serial.h"
#include "members.h"
#include "removal.h"
#include "rpc.h"

#define ASK_MS 15000
#define TRIES 50
#define ADDRESS_MAX 2047

enum op { RESERVE = 1, CHANGE, PLACE, ROOM };           /* no other region asks for ROOM */
struct request {
	uint8_t op;
	region_id from, to;
	const struct mk_jid *address;
};

/* Regions that may have changes which this one has lost: at a start all, as the database may be restored. */
static _Atomic uint64_t unasked;
/* Changes are known to be lost, or that can't be told. A new one could contradict a region that is away. */
static _Atomic bool must_ask_all;
static pthread_mutex_t deciding = PTHREAD_MUTEX_INITIALIZER;

static uint64_t bit(region_id r) { return UINT64_C(1) << r; }

void decide_lags_behind(region_id r) { atomic_fetch_or(&unasked, bit(r)); }

int decide_recover(struct mk_store *st)
{
	uint64_t wanted = atomic_load(&unasked) & region_members() & ~bit(REGION_PRIMARY);
	int err = 0;

	for (region_id r = 1; r <= REGION_MAX; r++) {
		if (!(wanted & bit(r)) || (!region_is_reachable(r) && !must_ask_all))
			continue;
		if (directory_pull(st, r) == -MK_EAGAIN)
			err = -MK_EAGAIN;
		else
			atomic_fetch_and(&unasked, ~bit(r));
	}
	if (err == 0) {
		must_ask_all = false;
		last_serial_write(changes_serial());
	}
	return err;
}

/* ---- the primary ----------------------------------------------------------------------- */

/* These return 1 if the change is to be made, and 0 if it holds already. */
static int judge_reserve(struct mk_store *st, const struct request *q)
{
	region_id entry = directory_entry(q->address), placed = directory_placed(mk_jid_domain(q->address));

	if (entry != REGION_NONE)
		return entry == q->to ? 0 : -MK_EEXIST;
	if (placed != REGION_NONE)
		return placed == q->to ? 1 : -MK_EPERM;
	if (q->to == REGION_PRIMARY)
		return 1;
	/* Accounts that are older than the regions, or come from a directory service, have no entry. */
	const int has_owner = mk_address_has_owner(st, q->address);
	if (has_owner != 0)
		return has_owner < 0 ? has_owner : -MK_EEXIST;
	return removal_is_pending(st, q->address) != 0 ? -MK_EAGAIN : 1;
}

static int judge(struct mk_store *st, const struct request *q)
{
	if (q->op == RESERVE)
		return judge_reserve(st, q);
	if (q->op == ROOM)
		return directory_room_entry(q->address) == REGION_NONE;
	if (q->op == PLACE)
		return directory_placed(mk_jid_domain(q->address)) != q->to;
	if (directory_entry(q->address) == q->to)
		return 0;
	return directory_home(q->address) == q->from ? 1 : -MK_ECONFLICT;
}

/* 1: it is appended. -MK_ETIMEOUT: another change came first. */
static int try_once(struct mk_store *st, const struct request *q)
{
	struct position at, end;
	int r;

	if (directory_read(st) < 0)
		return -MK_EAGAIN;
	at = changes_position();
	if (changes_end(st, &end) < 0)
		return -MK_EAGAIN;
	if (end.serial < at.serial) {          /* the database has failed over, and lost writes */
		atomic_store(&unasked, UINT64_MAX);
		must_ask_all = true;
		return -MK_EAGAIN;
	}
	r = judge(st, q);
	if (r <= 0)
		return r;
	r = q->op == PLACE ? changes_add_host(st, at, mk_jid_domain(q->address), q->to)
		: q->op == ROOM ? changes_add_room(st, at, q->address, q->to)
		: changes_add_account(st, at, q->address, q->to);
	return r == 0 ? 1 : r == -MK_ECONFLICT ? -MK_ETIMEOUT : r;
}

static int decide(struct mk_store *st, const struct request *q, region_id asker)
{
	int r = decide_recover(st) < 0 ? -MK_EAGAIN : -MK_ETIMEOUT;

	pthread_mutex_lock(&deciding);
	for (int k = 0; r == -MK_ETIMEOUT && k < TRIES; k++)
		r = try_once(st, q);
	pthread_mutex_unlock(&deciding);
	if (r == -MK_EAGAIN && must_ask_all)
		mk_log(region_inst, MK_WARN, "the directory of regions may have lost changes, so it takes no "
			"new ones until all regions have answered", NULL);
	if (r > 0) {
		last_serial_write(changes_serial());
		directory_announce(st, changes_serial(), asker);
	}
	return r > 0 ? 0 : r == -MK_ETIMEOUT ? -MK_EAGAIN : r;
}

int decide_room(struct mk_store *st, const struct mk_jid *room, region_id to)
{
	return decide(st, &(struct request){ ROOM, REGION_NONE, to, room }, REGION_PRIMARY);
}

static bool is_sound(const struct request *q, region_id asker)
{
	if (q->op < RESERVE || q->op > PLACE || q->from > REGION_MAX || q->to > REGION_MAX)
		return false;
	return (q->to == REGION_NONE || (region_members() & bit(q->to))) && mk_jid_is_bare(q->address) &&
	       (mk_jid_local(q->address).n == 0) == (q->op == PLACE) && (q->op != RESERVE || q->to == asker);
}

/* The reply has the serial from which on the change holds, and the page that the asker lacks. */
static int serve_decide(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	int64_t known = (int64_t)get_u64(&in);
	struct mk_jid *address = NULL;
	struct mk_buf w = { 0 };
	struct request q;
	int r;

	q.op = get_u8(&in);
	q.from = get_u8(&in);
	q.to = get_u8(&in);
	if (mk_jid_parse(get_text(&in, ADDRESS_MAX), &address) < 0)
		return -MK_EINVAL;
	q.address = address;
	if (in.is_bad || known < 0 || region_self() != REGION_PRIMARY || !is_sound(&q, from)) {
		r = -MK_EINVAL;
	} else {
		if (known > changes_serial() && from != REGION_PRIMARY)
			decide_lags_behind(from);
		r = decide(st, &q, from);
	}
	mk_jid_unref(&address);
	put_u64(&w, (uint64_t)changes_serial());
	if (r == 0 && from != REGION_PRIMARY)
		r = changes_export(st, known, &w);
	*reply_out = writer_finish(&w, mk_store_arena(st));
	return r;
}

void decide_start(void)
{
	int64_t last = last_serial_read();

	must_ask_all = last < 0 ? changes_serial() != 0 : last > changes_serial();
	atomic_store(&unasked, UINT64_MAX);
	rpc_serve("directory-decide", serve_decide);
}

/* ---- any region ------------------------------------------------------------------------ */

static int ask(struct mk_store *st, const struct request *q, int64_t *serial_out)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;
	struct reader in;
	int64_t serial;
	int r;

	put_u64(&w, (uint64_t)changes_serial());
	put_u8(&w, q->op);
	put_u8(&w, q->from);
	put_u8(&w, q->to);
	put_str(&w, mk_jid_bare(q->address));
	r = rpc_call(st, REGION_PRIMARY, "directory-decide", writer_finish(&w, mk_store_arena(st)), &reply,
		ASK_MS);
	if (r < 0)
		return r == -MK_ETIMEOUT || r == -MK_EVERSION ? -MK_EAGAIN : r;
	in = reader_of(reply);
	serial = (int64_t)get_u64(&in);
	if (in.is_bad || directory_import(st, REGION_PRIMARY, get_bytes(&in, in.n)) == -MK_ECONFLICT)
		return -MK_EAGAIN;
	if (serial_out != NULL)
		*serial_out = serial;
	return directory_catch_up(st, serial);
}

int directory_change(struct mk_store *st, const struct mk_jid *user, region_id from, region_id to,
	int64_t *serial_out)
{
	return ask(st, &(struct request){ CHANGE, from, to, user }, serial_out);
}

int directory_place(struct mk_store *st, const struct mk_jid *host, region_id to)
{
	return ask(st, &(struct request){ PLACE, REGION_NONE, to, host }, NULL);
}

int directory_reserve(struct mk_store *st, const struct mk_jid *user)
{
	region_id self = region_self(), entry = directory_entry(user);
	int r;

	if (self == REGION_NONE || entry == self)
		return 0;
	r = ask(st, &(struct request){ RESERVE, REGION_NONE, self, user }, NULL);
	return r == -MK_EAGAIN && entry != REGION_NONE ? -MK_EEXIST : r;
}
