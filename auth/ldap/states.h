/*
 * ldap/states.h - whether people are active, locked or gone, with their ids and password stamps. Jobs only.
 */
#ifndef LDAP_STATES_H
#define LDAP_STATES_H

#include <meerkat/person.h>

enum {
	STATE_GUID,
	STATE_UUID,
	STATE_CONTROL,
	STATE_EXPIRES,
	STATE_LOCKED,
	STATE_LAST_SET,
	STATE_CHANGED,
	STATE_ATTRIBUTES
};
extern const char *const state_attributes[STATE_ATTRIBUTES];

/* mk_source.states */
int ldap_states(struct mk_inst *i, struct mk_store *st, struct mk_person *const *people, uint32_t n);

#endif
