/*
 * conf/listener.h - entries of `listeners`: amendments, and questions about their own settings
 */
#ifndef MK_CONF_LISTENER_H
#define MK_CONF_LISTENER_H

#include "conf/config.h"

/*
 * Merges each amendment into the listener that it refers to, and takes it out of list. An entry amends a
 * listener of an earlier file that has the same kind, address and port. Without `kind`, the port is enough
 * if only one listener has it. `enabled: no` in an amendment removes the listener.
 *
 * No amendment would be valid as a listener of its own. 0, or -MK_EINVAL with lines in d.
 */
int mk_listeners_amend(struct mk_node *list, struct mk_diag *d);
/* Whether l is of kind http, and serves the routes of that name. */
bool mk_listener_has_route(const struct mk_config_listener *l, const char *name);
/* Whether l has `key: yes`. */
bool mk_listener_has_flag(const struct mk_config_listener *l, const char *key);
/* One with `xmpp: yes` also counts as c2s and s2s. */
bool mk_config_has_listener(const struct mk_config *c, const char *kind);

#endif
