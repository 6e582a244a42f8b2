/*
 * meerkat/placement.h - in which region rooms, names and a domain's data live
 *
 * Regions have the numbers of meerkat/carry.h. Without regions, the functions return 0.
 */
#ifndef MK_PLACEMENT_H
#define MK_PLACEMENT_H

#include <meerkat/command.h>
#include <meerkat/stanza.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* The region in which a domain is placed, or else the primary; 0 if that is this one. Workers and jobs. */
MK_API unsigned mk_region_of_domain(struct mk_str domain);

/*
 * In a job that holds the entity of a room that does not exist, before the room is created: gives its address
 * to the home region of its creator, for good. 1: another region has the address now. If the claim's handler
 * then returns MK_NEXT, its stanza goes there, as do those that wait for the entity. 0: create the room here.
 * -MK_EAGAIN: the outcome is unknown, so the room must not be created.
 */
MK_API int mk_region_place_room(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator);

/*
 * In a job, before a user registers a name herself. -MK_EEXIST: the name is taken, although its account may
 * be missing, as after a restore. Its contacts and rights are still there, so only an operator may create it.
 * Otherwise 0 or -MK_EAGAIN.
 */
MK_API int mk_region_check_name(struct mk_store *st, const struct mk_jid *user);
/* In a job, for a name without an account: whether this region has lost it, as by a restore. */
MK_API bool mk_region_has_lost(struct mk_store *st, const struct mk_jid *user);
/* The part of mk_address_was_removed (meerkat/address_state.h) that only other regions know. */
MK_API MK_MUST_USE int mk_region_was_removed(struct mk_store *st, const struct mk_jid *user,
	int64_t since_ms);

/* mk_cmd_pass_on (meerkat/carry.h) for a region's number. False if that is 0. */
MK_API bool mk_cmd_pass_to_region(struct mk_cmd *c, struct mk_store *st, unsigned region);

/* A plugin offers this in start(), version 1, if it has to write rows that go along with an account. */
#define MK_MOVE_PREPARE "move-prepare"
struct mk_move_prepare_svc {
	uint32_t size;
	/* In a job of the old region, while the account is held. An error ends the move. */
	int (*prepare)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};
/* For the plugin that connects regions: calls that service of all instances. 0, or the first error. */
MK_API int mk_move_prepare(struct mk_store *st, const struct mk_jid *user);

/*
 * For the plugin that connects regions, in jobs. While a room is placed, the stanzas that this node routes to
 * it wait, as with mk_move_hold. Any number of rooms can be held. mk_placement_expire releases those that
 * have been held for age_ms.
 */
MK_API void mk_placement_hold(const struct mk_jid *room);
MK_API void mk_placement_release(const struct mk_jid *room);
MK_API void mk_placement_expire(int64_t age_ms);
/* mk_send for a stanza from another region. It passes a room's hold, as it may precede those that wait. */
MK_API void mk_placement_send(struct mk_stanza **s);

/* The plugin that connects regions offers this in start(), version 1. As the mk_region_ functions. */
#define MK_PLACEMENT "region-placement"
struct mk_placement {
	uint32_t size;
	unsigned (*of_domain)(struct mk_str domain);
	int (*place_room)(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator);
	int (*check_name)(struct mk_store *st, const struct mk_jid *user);
	/* Before `account unregister`. If the account is lost, this ends its contacts'
	 * subscriptions in all regions, and returns 1. Otherwise 0 or -MK_EAGAIN. */
	int (*give_up_lost)(struct mk_store *st, const struct mk_jid *user);
	bool (*has_lost)(struct mk_store *st, const struct mk_jid *user);
	/* As mk_address_was_removed, for the removals from before this region joined. */
	int (*was_removed)(struct mk_store *st, const struct mk_jid *user, int64_t since_ms);
};

MK_END_DECLS
#endif
