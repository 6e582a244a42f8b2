/*
 * ldap-client/dir.h - talking to a directory: servers, connections, timeouts
 *
 * A struct dir belongs to an instance and is used by any number of jobs; it keeps
 * idle connections and knows which servers failed. A struct dir_call is one
 * question of one job, with a deadline for all that it asks. Connections as the
 * service (for searches) and those that users' passwords are tried on are never
 * mixed. Referrals are not followed: a password goes nowhere but where the settings
 * say. Requests are wiped when they are sent (S-21).
 */
#ifndef LDAP_CLIENT_DIR_H
#define LDAP_CLIENT_DIR_H

#include <ldap.h>

#include <meerkat/check.h>

/* The part of the settings that connections depend on. */
struct dir_conf {
	struct mk_conf_list servers;
	bool starttls, verify;
	const char *ca_file, *bind_dn, *bind_password;
	int64_t timeout;               /* ms: for each answer                   */
	int64_t connections;           /* kept when idle, of either kind        */
};
#define DIR_SERVERS_MAX 16

/* These settings, but timeout and connections, for the schema of a plugin whose struct S has fields of
 * the same names. */
#define DIR_SETTINGS(S)                                                    \
	MK_CONF_FIELD(S, servers, struct mk_conf_list, MK_CONF_LIST,       \
		MK_CONF_RELOAD | MK_CONF_REQUIRED, NULL, NULL,             \
		"Addresses of the directory, ldap://host:port, ldaps:// or ldapi://, at most 16; " \
		"the first that answers is asked."),                       \
	MK_CONF_B(S, starttls, "yes", "StartTLS on ldap:// connections, always."), \
	MK_CONF_FIELD(S, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL, \
		"File of CA certificates that may sign the certificates of the servers. Not set: " \
		"those of the system."),                                   \
	MK_CONF_B(S, verify, "yes",                                        \
		"Whether a server's certificate must be valid for the host in its address."), \
	MK_CONF_STR(S, bind_dn, NULL, "DN that Meerkat logs in as to search; for Active Directory " \
		"also name@domain or DOMAIN\\name. Not set: it searches anonymously."), \
	MK_CONF_FIELD(S, bind_password, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, \
		NULL, NULL, "Password of bind_dn.")

/* For check(): refuses what is wrong with them. Whether they are right. */
bool dir_conf_check(const struct mk_conf_view *v, struct mk_diag *d, const struct dir_conf *c);
/* For mk_checks.connections. */
void dir_connections(struct mk_connections *all, struct mk_conf_list servers, bool starttls);
/* Whether text is a DN of at least so many parts. */
bool dir_is_dn(const char *text, unsigned parts);
/* Whether text is name@domain or DOMAIN\name, which Active Directory takes for a bind. */
bool dir_is_logon_name(const char *text);

enum dir_answer {
	DIR_OK = 0,
	DIR_NO,                        /* a password was wrong                  */
	DIR_AWAY,                      /* no server answered, or none may       */
};

enum dir_metric { DIR_M_SEARCHES, DIR_M_BINDS, DIR_M_FAILURES, DIR_M_COUNT };

struct dir;
/* metrics: the instance's index of the first of enum dir_metric. */
struct dir *dir_new(struct mk_inst *i, unsigned metrics);
/* NULL is fine. */
void dir_free(struct dir **d);
struct mk_inst *dir_inst(const struct dir *d);        /* for the log           */

struct conn;
struct dir_call {
	struct dir *dir;
	const struct dir_conf *conf;   /* borrowed                              */
	struct mk_arena *arena;        /* for results; borrowed                 */
	uint64_t key;                  /* of conf                               */
	mk_usec until, asked;          /* asked: when the last question began   */
	int server;                    /* the last that answered, or -1         */
	struct conn *conn;             /* that is asked now                     */
	const char *fault;             /* the first one, for dir_health; or NULL */
	bool is_cancelled;             /* set during dir_walk: it ends with DIR_AWAY */
};
/* The deadline is twice conf->timeout from now. */
void dir_begin(struct dir_call *c, struct dir *d, const struct dir_conf *conf,
	struct mk_arena *arena);

/* An entry: its DN, and values of the attributes that were asked for, in their
 * order; arena memory. Values that the server sends in ranges are complete. */
struct dir_values { struct mk_str *v; unsigned n; };
struct dir_entry { const char *dn; struct dir_values *values; };

struct dir_search {
	const char *base, *filter;
	int scope;                     /* LDAP_SCOPE_...                        */
	const char *const *attrs;      /* NULL-terminated; may be empty         */
	unsigned limit;                /* of entries, >= 1                      */
};
/* At most s->limit entries; *n_out is s->limit + 1 if there are more. No base, and an
 * answer that is a referral, are no entries. */
enum dir_answer dir_search(struct dir_call *c, const struct dir_search *s,
	struct dir_entry **out, unsigned *n_out);
/* All entries, in pages (RFC 2696): each is called for every one, which it borrows. Each page may take
 * conf->timeout. */
enum dir_answer dir_walk(struct dir_call *c, const struct dir_search *s,
	void (*each)(void *arg, const struct dir_entry *e), void *arg);
/* Whether password is dn's. An empty one, or an empty DN, is DIR_NO before anything
 * is sent: a directory takes that for an anonymous bind (RFC 4513 5.1.2). */
enum dir_answer dir_check(struct dir_call *c, const char *dn, struct mk_str password);

/* The objectSid of a person's primary group, which Active Directory lists neither in member nor in memberOf,
 * from her objectSid and primaryGroupID. Empty if she has none. */
struct mk_str dir_primary_group(struct mk_arena *a, const struct dir_values *sid,
	const struct dir_values *group_id);

/* For mk_checks.services: tries each server on a new connection. users must find an entry; with NULL, it is
 * enough that the server answers. Returns whether any server works. */
bool dir_health(struct mk_check *c, const struct dir *d, const struct dir_conf *conf,
	const struct dir_search *users, const char *consequence);
/* The same for a caller of dir_walk. It also reports a size limit that it meets within a second. */
void dir_walk_health(struct mk_check *c, const struct dir *d, const struct dir_conf *conf,
	const struct dir_search *users, const char *consequence);
/* Another one for the same instance, which has no connections and avoids no server. */
struct dir *dir_fresh(const struct dir *d);

#endif
