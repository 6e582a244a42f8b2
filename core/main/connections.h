/*
 * main/connections.h - tries the TLS that connections to other machines have by default
 *
 * Main thread, after mk_app_check_plugins has accepted the configuration. Both functions may take seconds.
 */
#ifndef MK_MAIN_CONNECTIONS_H
#define MK_MAIN_CONNECTIONS_H

#include "conf/config.h"

/* -MK_EINVAL if a service fails the handshake; d then has the file and what to write there. A service that
 * can't be reached only adds a warning. */
int mk_connections_check(const struct mk_config *c, struct mk_diag *d);
/* The same for a start, without the warnings. Also logs what it adds to d. */
int mk_connections_check_at_start(const struct mk_config *c, struct mk_diag *d);

#endif
