/*
 * component/component.h - declarations shared by the plugin's files
 */
#ifndef COMPONENT_COMPONENT_H
#define COMPONENT_COMPONENT_H

#include <stdatomic.h>

#include <meerkat/plugin.h>
#include <meerkat/transport.h>
#include <meerkat/xmlstream.h>

#define NS_ACCEPT "jabber:component:accept"
#define NS_DELEGATION "urn:xmpp:delegation:2"
#define NS_ROSTER "jabber:iq:roster"
#define TIME_FOR_HOME 65000            /* ms, for a user's home to answer a component's request */

enum metric { M_OPEN, M_ACCEPTED, M_REFUSED, M_SENT, M_RECEIVED, M_RETURNED };

/* What becomes of a second connection of one component. */
enum several { SEVERAL_REFUSE, SEVERAL_REPLACE, SEVERAL_FAILOVER, SEVERAL_BALANCE };

/* How the components of a listener say who they are. */
enum login { LOGIN_HANDSHAKE /* XEP-0114 */, LOGIN_SASL /* XEP-0225 */ };
struct listener_settings {
	const char *secret;
	int login, several;
	bool hidden, check_from;
};

/* What a component is told of users' presence (XEP-0356 7). */
enum presence { PRESENCE_NONE, PRESENCE_USERS, PRESENCE_CONTACTS };

struct host_settings {
	const char *secret, *host_type;
	int several, roster, presence; /* roster: none, get, set, both          */
	bool hidden, message, roster_push;
	struct mk_conf_list iq, delegate;
	const char *address;           /* no setting: what it claims: "irc.example.org", "irc.@HOST@" */
};
struct settings {
	const char *secret;
	int several;
	int64_t queue, max_stanza;
	struct mk_conf_list users_delegate;
	struct mk_conf_map components;
};
/* Finds a component's settings. False if it may not connect. The secret is never NULL. Borrowed from
 * the settings and from host. l: of the listener at which it connects, or NULL. */
bool settings_of(const struct mk_inst *i, const struct listener_settings *l, const struct mk_jid *host,
	struct host_settings *out);
/* Whether `components` has an entry that begins with this label and a dot. */
bool settings_name_label(const struct mk_inst *i, const char *label);
/* The length of the label in a name such as "irc.@HOST@"; 0 if the name is a plain address. */
size_t settings_label(const char *name);
/* The address at which the component configured under name serves user's domain: a new reference, or
 * NULL. */
struct mk_jid *settings_address(const char *name, const struct host_settings *h,
	const struct mk_jid *user);

/* ---- conn.c: connections, each on its own worker ----------------------------------- */

/* A stanza on its way to a component. */
struct parcel {
	struct parcel *next;
	struct conn *conn;             /* a reference                           */
	struct mk_stanza *stanza;
	struct mk_jid *to;
	uint64_t sent;                 /* once written: the stream offset of its end */
};
struct bound {
	char *address;
	size_t label_n;
	struct mk_jid *host;           /* as it has named it                    */
	char *delegated;               /* the delegations that were announced to it */
};
struct conn {
	/* any thread */
	_Atomic uint32_t refs;
	/* fixed */
	struct mk_inst *inst;
	unsigned worker;
	/* only for the connection's worker */
	struct mk_xmlstream *stream;   /* NULL: it is over                      */
	struct mk_jid *host;           /* who it says it is, or NULL            */
	char *pattern;                 /* "LABEL.@HOST@", if it claims that in place of host */
	char id[32];                   /* of the stream                         */
	bool is_proved;                /* authenticated by its secret           */
	struct bound *bound;           /* what it has claimed                   */
	uint32_t bound_n;
	struct mk_timer *late;
	/* Stanzas that TCP has not acknowledged, oldest first. Those from `waiting` on are not written
	 * to the stream yet. */
	struct parcel *unsent, **unsent_end, *waiting;
	struct fetch *fetches;         /* rosters that it expects (order.c)     */
	size_t waiting_bytes;          /* with the pushes that wait for those   */
	size_t written;                /* bytes since the output queue was last checked */
	unsigned posted;               /* stanzas that this worker has posted to itself, still on their way */
	int64_t sending_bytes;         /* of messages for users that their homes have not answered */
	bool is_full;                  /* it takes no more for now              */
	unsigned passed;               /* stanzas since TCP's acknowledgements were checked */
	struct mk_timer *look;         /* for the next such check               */
};
void conn_accept(struct mk_inst *i, struct mk_link *l);
struct conn *conn_ref(struct conn *c);
void conn_unref(struct conn **c);
/* settings_of, for a connection that is not over. */
bool conn_settings(const struct conn *c, const struct mk_jid *host, struct host_settings *out);
/* Ends it. text: for the log, and for the component. */
void conn_refuse(struct conn *c, const char *condition, const char *text);
/* Completes a login attempt, and returns true if c is now authenticated. Even the right secret fails
 * while logins are throttled after wrong guesses. */
bool conn_may_prove(struct conn *c, const char *mechanism, bool is_right);
/* Sends a stanza to the component, after the current output. Takes *s. */
void conn_tell(struct conn *c, struct mk_stanza **s);
/* Claims an address for it; -MK_EEXIST: somebody has it, and does not share. */
int conn_bind(struct conn *c, const struct mk_jid *host, const struct host_settings *s);
/* After a reload: tells the component about its changed settings. Takes r. */
struct renewal { struct conn *conn; const void *old; };
void conn_renew(struct mk_inst *i, void *r);
/* why: for the log; "" = as intended. -MK_ENOENT: it does not have the address. */
int conn_unbind(struct conn *c, const struct mk_jid *host, const char *why);
/* Writes or queues a parcel on its connection's worker, and takes it. */
void conn_deliver(struct mk_inst *i, void *parcel);

/* ---- order.c: roster pushes wait for the roster that the component has requested --- */

/* Any worker. */
void order_expect_roster(struct mk_inst *i, struct mk_stanza *request);
/* True: p is taken, and goes to conn_deliver again later. */
bool order_holds(struct parcel *p);
/* If s is an expected answer, its pushes follow now. */
void order_note_sent(struct conn *c, const struct mk_stanza *s);
/* The stream has ended. */
void order_end(struct conn *c);

/* ---- handshake.c (XEP-0114), sasl.c (XEP-0225): authentication --------------------- */

void handshake_open(struct conn *c, const struct mk_xmlstream_header *h);
void handshake_element(struct conn *c, const struct mk_elem *e);
/* After authentication, these also handle requests to the server itself, without 'to'. */
void sasl_open(struct conn *c, const struct mk_xmlstream_header *h);
void sasl_element(struct conn *c, const struct mk_elem *e);

/* ---- privilege.c (XEP-0356) -------------------------------------------------------- */

/* Tells the component at host its privileges, if it has any. */
void privilege_tell(struct conn *c, const struct mk_jid *host, const struct host_settings *s);
/* If s, from a component, needs a privilege: handles it and returns true. */
bool privilege_takes(struct conn *c, struct mk_stanza *s);
int privilege_start(struct mk_inst *i);
/* Validates an entry of the setting `iq`. */
bool privilege_grant_ok(const char *text);

/* ---- watch.c (XEP-0356 4.4, 7): what components hear of users ---------------------- */

int watch_start(struct mk_inst *i);
/* Has the current presence of users sent to a component that may see it. */
void watch_begin(struct conn *c, const struct mk_jid *host, const struct host_settings *s);

/* ---- delegation.c (XEP-0355) ------------------------------------------------------- */

int delegation_start(struct mk_inst *i);
void delegation_stop(struct mk_inst *i);
/* The namespaces delegated to a component, as text; in the turn's arena. */
const char *delegation_text(const struct host_settings *s);
/* Announces its delegations to a component, and asks for its features in those namespaces. */
void delegation_begin(struct conn *c, const struct mk_jid *host, const struct host_settings *s);
/* Validates an entry of the setting `delegate`. */
bool delegation_ok(const char *text);
/* Asks an entity what it can do for a user in these namespaces. Any thread. */
void delegation_interview(struct mk_inst *i, const struct mk_jid *user, const char *entity,
	const char *namespaces);

/* ---- consent.c: entities ask users whether they may answer for them ------------------ */

int consent_start(struct mk_inst *i);
void consent_stop(void);

/* ---- grants.c: what users have allowed; texts have spaces between namespaces -------- */

extern const struct mk_table *const grants_tables[];
int grants_start(struct mk_inst *i);
bool grants_has(const char *namespaces, struct mk_str xmlns);
/* The entity to which the user has delegated xmlns: a new reference, or NULL. Any thread, like
 * grants_each. */
struct mk_jid *grants_find(const struct mk_jid *user, const char *xmlns);
/* Calls fn for each entity to which the user has delegated namespaces. fn must not change anything. */
typedef void grants_fn(void *arg, const char *entity, const char *namespaces);
void grants_each(const struct mk_jid *user, grants_fn *fn, void *arg);
/* Delegates exactly these namespaces of the user to entity, and withdraws them from other entities. In
 * a job. 0 or -MK_EIO. */
int grants_put(struct mk_store *st, const struct mk_jid *user, const char *entity,
	const char *namespaces);

/* ---- rivals.c: one component that is connected to several nodes -------------------- */

int rivals_start(struct mk_inst *i);
void rivals_tell(struct mk_inst *i, int node, const char *address, int64_t since, bool is_answer);

/* ---- hosts.c: which connections an address has ------------------------------------- */

/* What a component may be told about users. */
enum right { HEARS_ROSTERS = 1, HEARS_USERS = 2, HEARS_CONTACTS = 4 };
/* The union of the rights of all components that have connected; in a cluster, of all that may connect. */
extern _Atomic uint32_t hosts_rights;
void hosts_expect(const struct settings *s);

int hosts_add(struct conn *c, const struct mk_jid *host, const struct host_settings *s);
/* Resolves a conflict with another node, to which the component connected at `theirs` (mk_uid). Returns
 * true if our connections stay, with their time in *ours_out. Otherwise they are closed, or there are
 * none. */
bool hosts_meet(struct mk_inst *i, const char *address, int64_t theirs, int64_t *ours_out);
/* Tells a node which components are connected here (rivals.c). */
void hosts_tell(struct mk_inst *i, int node);
/* Settings are about to change. Any thread. */
void hosts_renew(struct mk_inst *i);
/* address: as it was claimed. */
void hosts_remove(struct conn *c, const char *address);
/* Whether the claim `address` covers j. */
bool hosts_has(const char *address, const struct mk_jid *j);
/* Lists the components with right r over the users of user's domain, as references in the turn's arena.
 * Returns their number. */
uint32_t hosts_with(struct mk_inst *i, const struct mk_jid *user, enum right r, struct mk_jid ***out);
/* The connection for what from sends to an address; a reference, or NULL. Any thread. */
struct conn *hosts_pick(const struct mk_jid *from, const struct mk_jid *to);
/* Gives the stanza to the connection that it has to take, or answers it with an error. Workers only. */
void hosts_send(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *from, const struct mk_jid *to);
/* For service discovery. */
void hosts_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query);
/* What hosts.c calls, on any worker; takes p. */
void conn_send(struct parcel *p);
/* On the connection's worker; takes a reference. Another connection has taken its place. */
void conn_displace(struct mk_inst *i, void *conn);

/* ---- health.c ---------------------------------------------------------------------- */

struct mk_check;
/* A component was refused for that reason, or with NULL, has connected. Any thread. */
void health_note(const struct mk_jid *host, const char *refusal);
void health_of_domain(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st);

/* Cuts off and returns the next line; NULL if there is none. */
static inline char *cut_line(char **rest)
{
	char *line = *rest, *end = strchr(line, '\n');

	if (end == NULL)
		return NULL;
	*end = '\0';
	*rest = end + 1;
	return line;
}

#endif
