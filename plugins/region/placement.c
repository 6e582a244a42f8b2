/*
 * placement.c - see placement.h
 *
 * A room without an entry belongs to the primary, so its first stanza arrives there. The primary holds the
 * room's entity while it gives the address away, so no two regions can create the same room. The entry
 * outlasts the room: a tombstone stays in force, and a temporary room can be opened again during a cut.
 *
 * Stanzas take a shorter way once the entry is known, and could overtake those that wait in the primary. So
 * each region first holds its own senders' stanzas for the room, and flushes its queue. It releases them when
 * the primary has passed the earlier ones on.
 */
#include "placement.h"

#include <meerkat/address_state.h>
#include <meerkat/placement.h>
#include <meerkat/rate.h>
#include <pthread.h>

#include "codec.h"
#include "decide.h"
#include "directory.h"
#include "homes.h"
#include "locate.h"
#include "members.h"
#include "move_state.h"
#include "queue.h"
#include "removal.h"
#include "rpc.h"

#define ASK_MS 3000
/* A hold ends by itself if the primary is lost. */
#define HOLD_MS 10000
#define EXPIRE_MS 2000
/* The directory is never shortened, so these bound what users can add to it. */
#define ROOMS_MAX 1000000
#define ROOMS_PER_DAY 100
#define DAY_MS INT64_C(86400000)
#define ATTEMPTS 1024
#define ATTEMPT_USEC (INT64_C(3600) * 1000000)

static struct mk_rate *room_rate;

static unsigned of_domain(struct mk_str domain)
{
	region_id home = directory_domain_home(domain);

	return region_self() != REGION_NONE && home != region_self() ? home : 0;
}

/* ---- rooms ----------------------------------------------------------------------------- */

static int serve_check(struct mk_store *st, region_id, struct mk_str request, struct mk_str *)
{
	struct reader in = reader_of(request);
	int64_t serial = (int64_t)get_u64(&in);

	return in.is_bad ? -MK_EINVAL
		: move_on_nodes(st, NODE_CATCH_UP, locate_entity(region_self()), serial);
}

int placement_check_region(struct mk_store *st, region_id r)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;

	put_u64(&w, (uint64_t)directory_serial());
	return rpc_call(st, r, "placement-check", writer_finish(&w, mk_store_arena(st)), &reply, ASK_MS);
}

static int serve_step(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *)
{
	struct reader in = reader_of(request);
	uint8_t step = get_u8(&in);
	int64_t serial = (int64_t)get_u64(&in);
	struct mk_jid *room = NULL;
	int r;

	if (in.is_bad || from != REGION_PRIMARY || (step != NODE_HOLD_ROOM && step != NODE_RELEASE_ROOM) ||
	    mk_jid_parse(get_bytes(&in, in.n), &room) < 0)
		return -MK_EINVAL;
	r = move_on_nodes(st, step, room, serial);
	if (r == 0 && step == NODE_HOLD_ROOM && region_self() != REGION_PRIMARY)
		r = queue_flush(REGION_PRIMARY, ASK_MS);
	mk_jid_unref(&room);
	return r;
}

static int step_in_region(struct mk_store *st, region_id r, enum node_step step, const struct mk_jid *room)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;

	if (!(region_members() >> r & 1))
		return 0;
	put_u8(&w, step);
	put_u64(&w, (uint64_t)directory_serial());
	put_bytes(&w, mk_jid_bare(room));
	return rpc_call(st, r, "placement-step", writer_finish(&w, mk_store_arena(st)), &reply, ASK_MS);
}

/* A third region that is away does no harm, because the primary forwards its stanzas. The primary comes last,
 * when the others' stanzas are there. */
static bool hold_everywhere(struct mk_store *st, const struct mk_jid *room, region_id to)
{
	for (region_id k = REGION_MAX; k >= REGION_PRIMARY; k--) {
		int r = step_in_region(st, k, NODE_HOLD_ROOM, room);

		if (r < 0 && (k == to || k == REGION_PRIMARY))
			return false;
	}
	return true;
}

static void release_everywhere(struct mk_inst *, struct mk_store *st, void *room)
{
	const region_id home = directory_locate(room, MK_REGION_STATEFUL);

	if (home != REGION_PRIMARY)
		queue_flush(home, ASK_MS);
	step_in_region(st, home, NODE_RELEASE_ROOM, room);
	for (region_id k = 1; k <= REGION_MAX; k++)
		if (k != home)
			step_in_region(st, k, NODE_RELEASE_ROOM, room);
}

static void release_done(struct mk_inst *, void *room)
{
	mk_jid_unref(&(struct mk_jid *){ room });
}

/* Runs behind the stanzas that have waited for the room's entity. */
static void start_release(struct mk_inst *i, struct mk_entity *, const struct mk_jid *room, void *)
{
	mk_job(i, release_everywhere, release_done, mk_jid_ref(room));
}

static void expire_holds(struct mk_inst *, struct mk_store *)
{
	mk_placement_expire(HOLD_MS);
}

/* Why the room has to live in the primary, or NULL. */
static const char *obstacle(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator,
	region_id to)
{
	const struct mk_str name = mk_jid_bare(creator);

	if (homes_room_count() >= ROOMS_MAX)
		return "the directory has its largest number of rooms";
	if (!hold_everywhere(st, room, to))
		return "a region does not answer";
	if (!mk_rate_take(room_rate, mk_arena_strndup(mk_store_arena(st), name.p, name.n), ROOMS_PER_DAY,
	                  DAY_MS, mk_now_usec() / 1000))
		return "its creator has created too many rooms today";
	return NULL;
}

/* As mk_region_place_room. It may leave the room held in any region. */
static int give_away(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator,
	region_id to)
{
	const char *why = obstacle(st, room, creator, to);

	if (why != NULL) {
		mk_log(region_inst, MK_NOTICE, "a new room lives in the primary region, not in its creator's",
			"room=%s why=%s", mk_jid_full(room), why);
		return 0;
	}
	if (decide_room(st, room, to) < 0)
		return -MK_EAGAIN;
	/* The first stanza may reach any node of the two. Those that miss this read the change soon. */
	placement_check_region(st, REGION_PRIMARY);
	placement_check_region(st, to);
	return directory_locate(room, MK_REGION_STATEFUL) != REGION_PRIMARY;
}

static int place_room(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator)
{
	region_id to;
	int r;

	if (region_self() != REGION_PRIMARY)
		return 0;
	/* An earlier change with an unknown outcome may have been stored. */
	if (directory_read(st) < 0)
		return -MK_EAGAIN;
	if (directory_locate(room, MK_REGION_STATEFUL) != REGION_PRIMARY)
		return 1;
	to = mk_region_address_of(creator) == MK_REGION_ACCOUNT ? directory_home(creator) : REGION_PRIMARY;
	if (to == REGION_PRIMARY || directory_placed(mk_jid_domain(room)) != REGION_NONE ||
	    directory_placed(mk_claim_domain(room)) != REGION_NONE)
		return 0;
	r = give_away(st, room, creator, to);
	mk_entity_post(region_inst, room, start_release, NULL, NULL);
	return r;
}

/* ---- names ----------------------------------------------------------------------------- */

/* In memory only, because a restore must not bring an attempt back. */
static struct attempt { uint64_t name; mk_usec until; } attempts[ATTEMPTS];
static uint64_t attempts_key[2];
static pthread_mutex_t attempts_lock = PTHREAD_MUTEX_INITIALIZER;

void placement_note_attempt(const struct mk_jid *user)
{
	const uint64_t name = mk_region_hash(attempts_key, user);

	pthread_mutex_lock(&attempts_lock);
	attempts[name % ATTEMPTS] = (struct attempt){ name, mk_now_usec() + ATTEMPT_USEC };
	pthread_mutex_unlock(&attempts_lock);
}

static bool was_attempted(const struct mk_jid *user)
{
	const uint64_t name = mk_region_hash(attempts_key, user);
	struct attempt a;

	pthread_mutex_lock(&attempts_lock);
	a = attempts[name % ATTEMPTS];
	pthread_mutex_unlock(&attempts_lock);
	return a.name == name && mk_now_usec() < a.until;
}

/* A removal frees a name's entry. So an entry without a removal means that the account exists, or is lost. */
static int check_name(struct mk_store *st, const struct mk_jid *user)
{
	const region_id self = region_self();
	int r;

	if (self == REGION_NONE)
		return 0;
	/* A restored region may lack the entry yet. */
	r = self == REGION_PRIMARY ? decide_recover(st) : directory_pull(st, REGION_PRIMARY);
	if (directory_read(st) < 0)
		return -MK_EAGAIN;
	if (directory_entry(user) == REGION_NONE)
		return r < 0 ? -MK_EAGAIN : 0;
	if (directory_entry(user) != self || was_attempted(user))
		return 0;
	r = removal_is_pending(st, user);
	if (r != 0)
		return r < 0 ? -MK_EAGAIN : 0;
	/* The removal may have ended just now. */
	return directory_read(st) < 0 ? -MK_EAGAIN : directory_entry(user) == self ? -MK_EEXIST : 0;
}

static bool has_lost(struct mk_store *st, const struct mk_jid *user)
{
	return region_self() != REGION_NONE && directory_entry(user) == region_self() &&
	       removal_is_pending(st, user) == 0;
}

static int serve_removed(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	const int64_t since_ms = (int64_t)get_u64(&in);
	struct mk_jid *user = NULL;

	if (in.is_bad || region_self() != REGION_PRIMARY || mk_jid_parse(get_bytes(&in, in.n), &user) < 0)
		return -MK_EINVAL;
	const int r = mk_address_was_removed(st, user, since_ms);

	mk_jid_unref(&user);
	if (r > 0)
		*reply_out = MK_STR("y");
	return r < 0 ? r : 0;
}

/* Only the primary has been there for all removals. A new name needs it anyway. */
static int was_removed(struct mk_store *st, const struct mk_jid *user, int64_t since_ms)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;

	if (region_self() == REGION_NONE || region_self() == REGION_PRIMARY)
		return 0;
	put_u64(&w, since_ms > 0 ? (uint64_t)since_ms : 0);
	put_bytes(&w, mk_jid_bare(user));
	const int r = rpc_call(st, REGION_PRIMARY, "name-removed", writer_finish(&w, mk_store_arena(st)),
		&reply, ASK_MS);

	return r < 0 ? -MK_EAGAIN : reply.n != 0;
}

int placement_start(struct mk_inst *i)
{
	static const struct mk_placement placement = { sizeof placement, of_domain, place_room, check_name,
		removal_give_up_lost, has_lost, was_removed };
	int r = mk_every(i, EXPIRE_MS, expire_holds);

	memset(attempts, 0, sizeof attempts);
	mk_random(attempts_key, sizeof attempts_key);
	room_rate = mk_rate_new();
	rpc_serve("placement-check", serve_check);
	rpc_serve("name-removed", serve_removed);
	rpc_serve("placement-step", serve_step);
	return r < 0 ? r : mk_service_offer(i, MK_PLACEMENT, 1, &placement);
}

void placement_stop(void) { mk_rate_free(&room_rate); }
