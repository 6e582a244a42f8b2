/*
 * check/checks.h - the core's own checks; jobs only
 *
 * Those named mk_check_* are cheap and send nothing. Those named mk_probe_* run only with may_probe.
 */
#ifndef MK_CHECK_CHECKS_H
#define MK_CHECK_CHECKS_H

#include "check/prober.h"

#define MK_DAY_S INT64_C(86400)

/* server.c */
void mk_check_server(struct mk_check *c, struct mk_store *st);
/* If the server waits, or its disk hangs, other checks would hang too. Then this reports what is known in
 * memory, and returns true. */
bool mk_check_blocked(struct mk_check *c);
void mk_check_quarantine(struct mk_check *c, struct mk_store *st);
void mk_check_capacity(struct mk_check *c);
void mk_probe_config_files(struct mk_check *c);

/* login.c */
/* On the main thread. */
void mk_check_login_settings(struct mk_check *c, const struct mk_config_type *settings);
/* Those that the settings of c->inst name. Their accounts are looked up only with may_probe. */
void mk_check_administrators(struct mk_check *c, struct mk_store *st);

/* services.c: the outside services of c->inst, which serves that domain. */
void mk_probe_services(struct mk_check *c, const struct mk_domain *domain, struct mk_store *st);

/* people.c */
void mk_check_people(struct mk_check *c, struct mk_store *st);

/* boot.c */
void mk_check_boot(struct mk_check *c);

/* ports.c: reports why the listener's port can't be opened. False: it can. On the main thread. */
bool mk_check_port_fails(struct mk_check *c, const struct mk_config_listener *l);

/* machine.c */
void mk_check_machine(struct mk_check *c);
void mk_check_data_folder(struct mk_check *c, const char *folder);
void mk_probe_time_server(struct mk_check *c);

/* certificates.c. Chains are verified only with may_probe: the system's authorities take megabytes. */
void mk_check_certificates(struct mk_check *c, const char *domain, const char *name, const char *advice);
/* Of all certificates in use, for a run that does not cover all domains. */
void mk_check_all_expiries(struct mk_check *c);

/* run.c: one pass, which probes or not, as c says. only: the domain to cover; NULL: the first few. */
void mk_check_run(struct mk_check *c, const struct mk_domain *only, struct mk_store *st);
/* Only has each storage backend compare its database server's settings with what it needs. */
void mk_check_databases(struct mk_check *c, struct mk_store *st);

#endif
