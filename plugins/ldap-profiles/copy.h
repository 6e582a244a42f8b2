/*
 * ldap-profiles/copy.h - what was copied of each person: in our table, in her vCard, and in PEP
 *
 * Jobs only. Functions return 0, or an error of storage.
 */
#ifndef LDAP_PROFILES_COPY_H
#define LDAP_PROFILES_COPY_H

#include "profile.h"

/* Stored. Only a current person is found by a search, and bound to the directory's fields. */
enum standing { CURRENT, LOCKED, NO_ACCOUNT, NO_ENTRY };

extern const struct mk_table copy_table;
enum { C_DOMAIN, C_USER, C_DIGEST, C_STANDING, C_PROFILE, C_COUNT };

struct copy {
	uint64_t digest;               /* of the entry, as it was last read     */
	enum standing standing;
	struct profile profile;
};

/* -MK_ENOENT: there is none, and *out is untouched. */
int copy_get(struct mk_store *st, const struct mk_jid *user, struct copy *out);
int copy_put(struct mk_store *st, const struct mk_jid *user, const struct copy *c);
int copy_delete(struct mk_store *st, const struct mk_jid *user);

/* A copy of the user's vCard, which is empty if she has none. */
int copy_vcard(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out);
/* Brings vCard and nickname from `old` to `now`, and writes only what differs. photo: now's, or NULL if
 * there is none or the vCard has it. Returns 1 if the vCard was written. */
int copy_publish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct profile *old,
	const struct profile *now, const struct mk_elem *photo);

/* From start(): offers the services by which vcard and pubsub consult the copies. */
int copy_start(struct mk_inst *i);

#endif
