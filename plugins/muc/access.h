/*
 * muc/access.h - who may be in a room, and what each person may learn of it
 */
#ifndef MUC_ACCESS_H
#define MUC_ACCESS_H

#include "rules.h"

struct affil_entry;
struct mk_jid;
struct occupant;
struct room;

enum right {
	RIGHT_READ,      /* messages and subject */
	RIGHT_OCCUPANTS, /* the nicknames of those whose role is shown */
	RIGHT_HIDDEN_OCCUPANTS,
	RIGHT_ADDRESSES,   /* of the occupants and authors whom she may see */
	RIGHT_ALL_AUTHORS, /* also the addresses of those who wrote while the room hid them */
	RIGHT_MEMBERS,     /* the list, with addresses */
	RIGHT_ADMINS,      /* and owners */
	RIGHT_BANS,
	RIGHT_PASSWORD,
};

/* Components count as users of the room's own domain. */
enum origin { FROM_OWN_DOMAIN, FROM_OTHER_DOMAIN, FROM_OTHER_SERVER };
enum origin origin_of(const struct mk_jid *who, struct mk_str own_domain);
/* Whether the room is closed to her domain, and she has no invitation. Affiliations are not considered. */
bool needs_invitation(const struct room *r, const struct mk_jid *who);
/* 0 if she may enter or stay, else the stanza error. Entering may also take the password. */
uint16_t admission_error(const struct room *r, const struct mk_jid *who);
/* who counts as inside only if it is the full address of a client there. */
bool room_allows(const struct room *r, const struct mk_jid *who, enum right right);

/* The same decision for somebody whose standing is at hand. */
bool room_shows_jids(const struct room *r, const struct occupant *to);
bool room_shows_jids_to_all(const struct room *r);
/* For push and inbox, which a member also gets outside if she is known to have the password. */
bool member_may_read(const struct room *r, const struct affil_entry *member);
/* 0, or why she may not see who has the affiliation a. */
uint16_t may_list_affil(const struct room *r, struct standing by, enum affil a);

#endif
