/*
 * muc-light/affs.h - a room's members and their affiliations, and how changes apply to them
 *
 * Pure: lists in, lists out.
 */
#ifndef LIGHT_AFFS_H
#define LIGHT_AFFS_H

#include <meerkat/jid.h>

enum aff { AFF_NONE, AFF_MEMBER, AFF_OWNER };
const char *aff_name(enum aff a);
bool aff_parse(struct mk_str name, enum aff *out);

struct occupant {
	struct mk_jid *jid;            /* bare; the list's reference            */
	int64_t since;                 /* the room version at which the user was added */
	uint8_t is, was;               /* enum aff; was: of changes only        */
};
struct affs { struct occupant *v; uint32_t n; };

/* Takes a reference of its own. */
void affs_add(struct affs *l, const struct mk_jid *bare, enum aff is, int64_t since);
void affs_copy(struct affs *to, const struct affs *l);
void affs_remove(struct affs *l, uint32_t at);
void affs_clear(struct affs *l);
/* Sorts by address. All lists are sorted, except those from a request. */
void affs_sort(struct affs *l);
struct occupant *affs_find(const struct affs *l, const struct mk_jid *bare);
enum aff affs_of(const struct affs *l, const struct mk_jid *bare);

/* Sorts changes, and records each user's previous affiliation. Returns NULL, or an error text. */
const char *affs_compare(const struct affs *now, struct affs *changes);

struct aff_rules {
	bool equal;                    /* nobody is an owner                    */
	bool several_owners;
	bool promotes;                 /* somebody takes the place of the last owner */
	uint32_t most;                 /* the maximum number of occupants       */
};
/*
 * Computes the members after the changes, for room version `version`. Implied promotions and
 * demotions of owners are added to changes, and changes without effect are removed. Returns NULL,
 * or an error text.
 */
const char *affs_settle(const struct affs *now, struct affs *changes, const struct aff_rules *r,
	int64_t version, struct affs *after);

#endif
