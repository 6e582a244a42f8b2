/*
 * remote/audit.h - for `meerkatctl check`: compares a database server's settings with what Meerkat needs
 *
 * A backend reads the values in its mk_checks.services, on a connection of its own.
 */
#ifndef REMOTE_AUDIT_H
#define REMOTE_AUDIT_H

#include <meerkat/backend.h>
#include <meerkat/check.h>

/* A backend calls these in db_open and db_close, so that mk_inst_data is its database. i may be NULL. */
void audit_attach(struct mk_inst *i, struct mk_backend_db *db);
void audit_detach(struct mk_inst *i, const struct mk_backend_db *db);

/* The caller sets the first three members. */
struct audit {
	struct mk_check *check;
	const char *plugin, *host;
	const char *hidden;            /* the settings that the server does not show */
	bool has_warned;
};

struct audit_setting {
	const char *name, *needed;
	const char *unsafe;            /* what the unsafe values begin with, in any case, separated by | */
	const char *consequence;       /* ends the sentence "has NAME VALUE, so ..." */
};

/* value is NULL if the server does not show it. */
void audit_compare(struct audit *a, const struct audit_setting *s, const char *value);
void audit_hidden(struct audit *a, const char *name);
void audit_warn(struct audit *a, const char *advice, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* If a->host lists several hosts, each is to be tried. *list is a->host at first. False: none is left. */
bool audit_next_host(const struct audit *a, const char **list, char *host, size_t size);
void audit_host_failed(struct audit *a, const char *host, const char *reason);
/* The host has refused the check's login. The core doesn't see that while older connections are open. */
void audit_refused(struct audit *a, const char *reason);
/* The same if the check could not connect for another reason, such as a limit on connections. */
void audit_unreachable(struct audit *a, const char *reason);
void audit_writes_refused(struct audit *a, const char *reason);
/* Reports the hidden settings, or that all is well. */
void audit_end(struct audit *a);

#endif
