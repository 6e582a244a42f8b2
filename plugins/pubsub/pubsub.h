/*
 * pubsub/pubsub.h - what the files of the plugin share
 *
 * A request becomes a struct call, which runs in a job at the home of the account, or of the node
 * (of a service). Functions of a call return 0, REFUSED with c->refusal, or -MK_EAGAIN and -MK_EIO if
 * storage can't be used. What they read lives in the call's arena.
 */
#ifndef PUBSUB_H
#define PUBSUB_H

#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/update.h>

#include "model.h"
#include "workarounds.h"

struct pubsub_conf {
	const char *host, *name;
	int create;                    /* enum create                           */
	int pep;                       /* enum pep                              */
	int push_nodes;                /* enum push_nodes                       */
	bool hometree;
	struct mk_conf_list admins;
	struct mk_conf_list node_defaults, account_defaults;    /* OPTION=VALUE */
	int64_t max_nodes, max_items, max_payload, quota, service_quota;
	int64_t max_subscriptions, max_subscribers, max_affiliations, cached, presence_check;
};
enum create { CREATE_ANYBODY, CREATE_USERS, CREATE_ADMINS };
enum pep { PEP_YES, PEP_NO, PEP_OLD };
enum push_nodes { PUSH_NODES_NO, PUSH_NODES_YES, PUSH_NODES_DEFAULT };
enum { PUBLISHED, NOTIFIED, REFUSALS, LOOKED_UP, FAILED };     /* metrics */

#define NS_SHIM "http://jabber.org/protocol/shim"
/* The namespace of the plugin's internal stanzas. No client receives it. */
#define NS_OWN  "urn:meerkat:pubsub"

enum { REFUSED = -1000, LONGEST_NAME = 512, PAGE = 1000, PAGE_BYTES = 512 << 10 };

/* ---- calls ---------------------------------------------------------------------------- */

/* The account or service that hosts the nodes. */
struct place {
	const struct mk_jid *jid;      /* bare                                  */
	struct mk_str domain, user;    /* the partition of nodes and items; user is empty for a service */
	bool is_account;
};
struct call {
	struct mk_inst *inst;
	struct mk_store *st;
	struct mk_arena *arena;
	struct place at;
	const struct mk_jid *by;       /* the requester; NULL: a plugin, acting as the owner */
	struct refusal refusal;
	const struct mk_quota *exceeded;       /* the reason of the refusal, or NULL */
	/* For an IQ request: its <pubsub/>, and the arena of the answer. */
	const struct mk_elem *request;
	struct mk_arena *answers;
	const struct mk_elem *error_payload;   /* <pubsub/> for a refusal, or NULL */
	struct collected *collected;   /* gets the writes of items_change, or NULL */
	struct push *push;             /* to be sent before the answer, or NULL */
};
/* Initialises c. Returns false if the bare address jid can't have nodes. */
bool call_begin(struct call *c, struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid,
	const struct mk_jid *by);
static inline enum pep pep_mode(const struct mk_inst *i)
{
	return (enum pep)((const struct pubsub_conf *)mk_inst_conf(i))->pep;
}
static inline bool is_strict_pep(const struct call *c)
{
	return c->at.is_account && mk_workaround(c->inst, &wa_strict_pep) && pep_mode(c->inst) != PEP_OLD;
}
static inline int refuse_as(struct call *c, const struct refusal *r)
{
	c->refusal = *r;
	return REFUSED;
}
static inline int refuse(struct call *c, uint16_t error, const char *condition, const char *feature)
{
	return refuse_as(c, &(struct refusal){ error, condition, feature });
}
static inline int refuse_quota(struct call *c, const struct mk_quota *q, const char *condition)
{
	c->exceeded = q;
	return refuse(c, mk_quota_error(q), condition, NULL);
}

struct node;
/* Reads a node by name. Refuses the call if there is none. */
int node_find(struct call *c, const char *name, struct node *out);
/* Like node_find, but also refuses a requester who is not an owner. */
int node_own(struct call *c, const char *name, struct node *out);
int who_asks(struct call *c, const struct node *n, struct who *out);
/* Reads the affiliation of an address other than the requester's. */
int affil_of(struct call *c, const struct node *n, struct mk_str bare, enum affil *out);
bool is_admin(struct call *c);

/* Refuses the call unless `reader` may fetch the node's items, or be sent its events. */
enum way { BY_REQUEST, BY_EVENT };
int may_read(struct call *c, const struct node *n, const struct mk_jid *reader, enum way way);
/* The same decision for a subscription, as if it were approved. Those from SUB_INHERITED on get events. */
enum sub_right {
	SUB_LAPSED,                    /* she has lost the right, so it is to be ended */
	SUB_WITHHELD,                  /* she has no right, but that may be a mistake, so it stays */
	SUB_UNDECIDED,                 /* the roster is incomplete for now      */
	SUB_INHERITED,                 /* no right can be shown, but none was taken away */
	SUB_GRANTED,                   /* only because an owner has added it    */
	SUB_READS,
};
struct sub;
int subs_judge(struct call *c, const struct node *n, const struct sub *subs, uint32_t count,
	enum sub_right **out);
/* The sorted addresses, in a, that get no events of an account's node although they may be contacts. */
int barred_read(struct call *c, const struct node *n, struct mk_arena *a, struct texts *out);
bool barred_has(const struct texts *barred, const struct mk_jid *contact);
/* Whether the user at this address accepts messages from the requester (XEP-0191): 1, 0, or -MK_E... */
int accepts_asker(struct call *c, const char *jid);

/* ---- rows (table.c) -------------------------------------------------------------------- */

extern const struct mk_quota nodes_quota, service_nodes_quota, items_quota, service_items_quota;

/* request.c: the seq of the item that XEP-0059 names; id.n 0 leaves *seq_out as it is. */
int place_of_id(struct call *c, const char *node, struct mk_str id, int64_t *seq_out);
/* The element with the options of the request e, or NULL. Extensions are skipped. */
const struct mk_elem *request_options(const struct call *c, const struct mk_elem *e);

/* ---- removed.c, reconcile.c ---- */

extern const struct mk_table removed_table;
/* In a cluster, records that subscribers are told of a retraction or a purge. The first has the item's id,
 * and the second the id of its event; the other argument is NULL. */
void removed_note(struct call *c, const char *node, const char *id, const char *event);
/* The element of a row of removed_table, which may be missing, without entries before that seq. */
struct mk_elem *removed_since(struct mk_arena *a, const struct mk_row *row, int64_t since);
int reconcile_start(struct mk_inst *i);

/* ---- used.c ---- */

extern const struct mk_table service_used_table;
/* Prepares the write that adds `more` bytes to the creator's usage at the service, or refuses the call. */
int service_used_change(struct call *c, const char *creator, int64_t more, struct mk_write *w);
/* After items were erased in bulk: the sum is counted anew when it is needed. creator may be NULL. */
int service_used_forget(struct call *c, const char *creator);
/* table.c: adds the bytes of a node's items to *sum. */
int items_add_bytes(struct call *c, const char *node, int64_t *sum);


extern const struct mk_table node_table;
extern const uint32_t node_creator_column;
extern const struct mk_table *const pubsub_tables[];
int table_start(void);

struct node {
	const char *name;
	struct config config;
	const char *creator;           /* bare JID; NULL for an account's node  */
	int64_t created_ms;            /* 0: imported at a service; placeholder */
	int64_t items, last;           /* number of items; seq of the newest    */
	uint64_t version;              /* of the row; MK_NEW: there is none yet */
	/* At an account: an item that was published while the node had no affiliations, or 0. While it is the
	 * last one, contacts get it without a search for bans. A new affiliation clears it. */
	int64_t unrestricted_seq;
	bool has_no_affils;            /* this call has looked; not stored      */
};
/* Only a node that stores items has anything to retract or purge. */
static inline bool keeps_items(const struct node *n)
{
	return n->config.persists != 0 && n->config.node_type == TYPE_LEAF;
}
/* An empty node that the server has created for a reader. It gives way to the one that the owner creates. */
static inline bool is_placeholder(const struct call *c, const struct node *n)
{
	return c->at.is_account && n->created_ms == 0 && n->items == 0;
}
/* Whether contacts get its events without a subscription. */
static inline bool goes_to_contacts(const struct call *c, const struct node *n)
{
	return c->at.is_account && n->config.access <= ACCESS_ROSTER;
}
struct item {
	int64_t seq;                   /* in the order of publication; has the time (mk_uid) */
	const char *id;
	const char *publisher;         /* full JID, or NULL                     */
	struct mk_str payload;         /* XML, or n 0                           */
	size_t stored_bytes;           /* of a payload that was read or omitted */
	bool is_first;                 /* while it is published: the node was empty */
};
struct sub {
	const char *node;
	const char *jid, *subid;       /* bare or full                          */
	bool is_pending, is_silent;    /* silent: pubsub#deliver is false       */
	int64_t expires_ms;            /* 0: never                              */
	/* For a collection: which events to send (enum told), and down to what depth (0: any). */
	int64_t told, depth;
	bool is_further;               /* the address already had another subscription */
	bool is_temporary;             /* ends when the subscriber goes offline */
	int64_t shows;                 /* enum show bits: the states in which to notify; 0: all */
	int64_t says;                  /* the show state last sent to the service; 0: none */
	enum origin origin;
};
static inline struct mk_str sub_user(const struct sub *s)
{
	return (struct mk_str){ s->jid, strcspn(s->jid, "/") };
}
/* Whether a subscribed address is that of a client, or of its account. */
static inline bool sub_is_for(const char *jid, const struct mk_jid *client)
{
	return strcmp(jid, mk_jid_full(client)) == 0 || mk_str_eqz(mk_jid_bare(client), jid);
}
enum show { SHOW_ONLINE = 1, SHOW_CHAT = 2, SHOW_AWAY = 4, SHOW_XA = 8, SHOW_DND = 16 };
/* Records that a subscription or items last only while `who` (bare or full) is online. since: a seq
 * older than that user's items. */
struct tie {
	struct mk_str domain;
	const char *account, *node, *who;      /* account empty: the service    */
	int64_t since;
};
enum told { TOLD_ITEMS, TOLD_NODES, TOLD_ALL };
struct affiliate { const char *node, *jid; enum affil affil; };

/* Returns -MK_ENOENT if the row is missing, as do the other functions that read one row. */
int node_get(struct call *c, const char *name, struct node *out);
/* node.last of a row of node_table. */
int64_t node_row_last(const struct mk_row *row);
/* The loop around reading a node and writing it (meerkat/update.h). */
#define NODE_UPDATE(c, name, has_conflict) \
	MK_UPDATE(&node_table, mk_jid_bare((c)->at.jid), mk_strz(name), has_conflict)
/* Writes the node's row. -MK_ECONFLICT, here and below: it has changed since it was read. before: its
 * previous collections, or NULL if they are unchanged. */
int node_put(struct call *c, const struct node *n, const struct texts *before);
/* Deletes the node's row and all its data, but not the children of a collection. */
int node_erase(struct call *c, const struct node *n);
/* Reads a page of nodes by name, starting after `after` (may be NULL). creator, unless NULL, filters by
 * creator. */
int nodes_read(struct call *c, const char *creator, const char *after, uint32_t limit,
	struct node **out, uint32_t *n_out, bool *more_out);
/* Reads the first nodes of n > 0 accounts in one round trip. The caller has begun each call. */
struct node_list { struct call call; struct node *v; uint32_t n; };
int node_lists_read(struct node_list *lists, uint32_t n, uint32_t limit);
/* Counts the nodes that nodes_read would return, up to limit. */
int nodes_count(struct call *c, const char *creator, uint32_t limit, uint64_t *n_out);
/* Calls fn for the nodes of a creator, or between two exclusive names (each may be NULL), until it returns
 * other than 0. What fn allocates in c->arena lasts until it returns. */
int nodes_each(struct call *c, const char *creator, const char *after, const char *before,
	int (*fn)(struct call *c, const struct node *n, void *arg), void *arg);
/* Offers MK_EXPORT. */
int export_start(struct mk_inst *i);
/* A mk_removal_fn for a disabled domain: the nodes that user has made at its service have no creator. */
int nodes_orphan(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str domain);

/* Names of the nodes in a collection, behind after (or NULL). */
int children_read(struct call *c, const char *collection, const char *after, uint32_t limit,
	const char ***out, uint32_t *n_out, bool *more_out);
/* Counts a collection's children, up to limit. */
int children_count(struct call *c, const char *collection, uint32_t limit, uint64_t *n_out);

int item_get(struct call *c, const char *node, const char *id, struct item *out);
int item_at(struct call *c, const char *node, int64_t seq, struct item *out);
/* Reads the last items of n > 0 nodes, which may be of different accounts, in one round trip. */
struct last_item { struct call *call; const struct node *node; bool is_found, may_have_affils;
	struct item item; };
int last_items_get(struct last_item *items, uint32_t n);
/* after, before: exclusive; 0: no bound. In the order of publication, or backward. */
struct span {
	int64_t after, before;
	bool backward;
	bool omits_payloads;
	uint32_t limit;
	size_t bytes;                  /* not 0: it ends with the payload that exceeds this sum */
};
int items_read(struct call *c, const char *node, const struct span *s, struct item **out,
	uint32_t *n_out, bool *more_out);
/* Writes the node's row with its new numbers, adds an item (or NULL), and deletes others. Refused if the
 * account would have more bytes than it may. */
int items_change(struct call *c, const struct node *n, const struct item *add, const struct item *gone,
	uint32_t gone_n);
/* Changes of several nodes of an account, which are written in one transaction. */
struct collected { struct mk_write *w; uint32_t n; int64_t bytes; };
int collected_write(struct call *c, const struct collected *all);
int items_erase(struct call *c, const char *node);

int affil_get(struct call *c, const char *node, struct mk_str bare, enum affil *out);
/* Overwrites affils[k] for each of the subscribers who has an affiliation with the node. */
int affils_of_subs(struct call *c, const char *node, const struct sub *subs, uint32_t n, enum affil *affils);
/* 1 if an account's node has stored affiliations, 0, or an error. */
int affils_exist(struct call *c, const struct node *n);
/* AFFIL_NONE is stored too, for a creator who is no longer an owner. */
int affil_put(struct call *c, const char *node, const char *bare, enum affil a);
int affil_delete(struct call *c, const char *node, const char *bare);
/* Reads a node's affiliations or, if node is NULL, a user's affiliations with all nodes of c->at. */
int affils_read(struct call *c, const char *node, const char *user, struct affiliate **out,
	uint32_t *n_out);

/* Reads the subscriptions of exactly this address. An account's node has at most one. */
int subs_at(struct call *c, const char *node, const char *jid, struct sub **out, uint32_t *n_out);
int sub_put(struct call *c, const struct sub *s);
int sub_delete(struct call *c, const struct sub *s);
/* Reads a page of a node's subscriptions, never splitting those of one address. *after is the cursor:
 * NULL for the first page, and set to NULL after the last. */
int subs_read(struct call *c, const char *node, const char **after, uint32_t limit, struct sub **out,
	uint32_t *n_out);
/* Calls fn for each subscription of a node, until it returns an error. What it allocates in c->arena lasts
 * for that call. */
int subs_each(struct call *c, const char *node, int (*fn)(struct call *c, const struct sub *s, void *arg),
	void *arg);
/* Counts a node's subscriptions, up to limit. */
int subs_count(struct call *c, const char *node, uint32_t limit, uint64_t *n_out);
/* Reads a user's subscriptions to a node or, if node is NULL, to all nodes of c->at. */
int subs_of(struct call *c, const char *node, struct mk_str user, struct sub **out, uint32_t *n_out);
/* Calls fn for each of a user's subscriptions in c's domain. account hosts the node, and is "" for the
 * service. s lives in c's arena. */
int subs_in_domain(struct call *c, struct mk_str user,
	void (*fn)(void *arg, const char *account, const struct sub *s), void *arg);

int tie_get(struct call *c, const char *node, const char *who, struct tie *out);
int tie_put(struct call *c, const char *node, const char *who, int64_t since);
int tie_delete(struct call *c, const char *node, const char *who);
/* Reads a user's ties at all nodes of c->at. */
int ties_of(struct call *c, struct mk_str user, struct tie **out, uint32_t *n_out);
/* Calls fn for each tie in each domain. c->at need not be set. */
int ties_each(struct call *c, void (*fn)(struct call *c, const struct tie *t));

/* Whether any of the nodes from first to last has stored affiliations, or subscriptions. */
struct people_found { bool has_affils, has_subs; };
int people_exist(struct call *c, const char *first, const char *last, struct people_found *out);
/* Deletes the affiliations and subscriptions of a removed account's nodes. */
int people_erase(struct call *c);
/* For `storage erase`: deletes the user's affiliations, except for bans, which are decisions of others. */
int affils_erase_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);

/* ---- changes (node.c, item.c, people.c, owners.c) --------------------------------------------------- */

/* The node configuration requested by a form or a plugin. All pointers may be NULL. */
struct wish {
	const struct mk_elem *form;
	const struct mk_pubsub_option *options;
	uint32_t n;
	bool is_push;                  /* a new node is a push node (push.h)    */
	bool is_placeholder;           /* the server creates it for a reader    */
};
/* Initialises a new node with this name, without storing it. */
int node_make(struct call *c, const char *name, const struct wish *w, struct node *out);
/* The node as it is stored, or a new one as from node_make. */
int node_get_or_make(struct call *c, const char *name, const struct wish *w, struct node *out);
/* Returns write(c, n, arg), which stores n. If n is new at a service, its creator's quota is enforced. */
typedef int node_write_fn(struct call *c, struct node *n, void *arg);
int node_store(struct call *c, struct node *n, node_write_fn *write, void *arg);
int node_create(struct call *c, const char *name, const struct wish *w);
int node_configure(struct call *c, const char *name, const struct wish *w);
/* Deletes the node without sending notifications. */
int node_drop(struct call *c, const struct node *n);
/* uri: where subscribers are redirected, or NULL. */
int node_delete(struct call *c, const char *name, const char *uri);
int node_purge(struct call *c, const char *name);
/* Builds a new node's configuration from the defaults and the options in l. *bad_out (may be NULL) gets
 * the first invalid option. */
void config_default(struct mk_arena *a, const struct mk_conf_list *l, bool is_account,
	struct config *out, const char **bad_out);
/* The initial configuration of a new node at c->at. */
void config_of_new(struct call *c, struct config *out);

/* ---- hometree.c: without that setting, no node is in a tree --------------------------------------- */

/* The name of the parent node; NULL for a user's home node, and outside the tree. */
const char *hometree_parent(struct call *c, const char *name);
/* Refuses a name that the requester may not create. */
int hometree_check_new(struct call *c, const char *name);
/* Calls fn for the nodes at any depth below one, in the order of their names, until it returns non-zero. */
typedef int hometree_fn(struct call *c, const struct node *n, void *arg);
int hometree_each_below(struct call *c, const char *name, hometree_fn *fn, void *arg);

/* ---- collections (collection.c) ------------------------------------------------------------------ */

/* A collection that a node is in, directly (depth 1) or through others. */
struct above { const char *name; int64_t depth; };
int above_read(struct call *c, const struct node *n, struct above **out, uint32_t *n_out);
/* Checks that n's place in collections is allowed. before: its previous configuration, or NULL. */
int collections_check(struct call *c, struct node *n, const struct config *before);
/* Sends the notifications of XEP-0248 5.3.2 after n is stored. before: its previous collections. */
void collections_tell(struct call *c, const struct node *n, const struct texts *before);
/* The children that a form (or NULL) adds to or removes from n with pubsub#children. They are checked
 * before n is stored, and moved afterwards. */
struct moves { const char **in, **out; uint32_t in_n, out_n; };
int children_check(struct call *c, const struct node *n, const struct mk_elem *form, struct moves *out);
int children_move(struct call *c, const char *collection, const struct moves *m);
/* Adds the field pubsub#children to a form. name is NULL for a new collection. */
int children_field(struct call *c, const char *name, struct mk_elem *x);
/* Detaches the children of a collection that is being deleted. They continue to exist. */
int collection_clear(struct call *c, const char *name);

struct publication {
	const char *node, *id;         /* id NULL: one is made                  */
	const struct mk_elem *payload; /* or NULL                               */
	bool has_item;
	const struct mk_elem *preconditions;   /* the form of publish-options, or NULL */
	struct wish wish;              /* of a node that has to be created      */
	const char *publisher;         /* JID, or NULL                          */
	bool is_quiet;                 /* subscribers are not told              */
	bool is_any_size;              /* max_payload does not apply            */
	int64_t seq;                   /* of an imported item: has its old time; 0: now */
	struct mk_elem *displaced;     /* gets an <item/> for each one that a full node drops; or NULL */
};
/* id_out: NULL if the node has no use for one. */
int publish(struct call *c, const struct publication *p, const char **id_out);
/* Publishes to two nodes, in one transaction if both are an account's and exist. */
int publish_two(struct call *c, const struct publication p[2]);
/* tells: notify subscribers even if the node's configuration does not ask for it. */
int retract(struct call *c, const char *node, const char *id, bool tells);
/* Retracts what a client has published since a seq, and notifies subscribers. */
int retract_all_of(struct call *c, const char *node, const char *publisher, int64_t since);
/* The time of the oldest item that has not expired, as a seq. */
int64_t oldest_seq(const struct node *n);
/* How many items the node keeps, by its own limit and the site's. */
int64_t most_items(const struct call *c, const struct node *n);
/* Adds an <item/> to items, allocated entirely in a. has_payload: include the payload. */
struct mk_elem *item_elem(struct mk_arena *a, struct mk_elem *items, const struct node *n,
	const struct item *item, bool has_payload);

/* Requests of people.c, owners.c and collection.c: e is the child of <pubsub/>; answer is <pubsub/>, to be
 * filled. */
typedef int request_fn(struct call *c, const struct mk_elem *e, struct mk_elem *answer);
request_fn subscribe, unsubscribe, options_get, options_set, options_default, subscriptions_mine,
	affiliations_mine, subscribers_get, subscribers_set, affiliates_get, affiliates_set,
	collection_set;
/* The origin of s if the requester makes it. Only owners can subscribe others. */
enum origin sub_origin(const struct call *c, const struct sub *s);
/* Stores a subscription that is new, or may have become temporary. */
int sub_keep(struct call *c, const struct node *n, const struct sub *s);
struct mk_elem *sub_elem(struct mk_elem *parent, const struct sub *s, const char *state);
#define FORM_APPROVAL NS_PUBSUB "#subscribe_authorization"
/* Builds the message that asks for approval of the subscription s (XEP-0060 8.6). */
struct mk_stanza *approval_new(struct call *c, const struct node *n, const struct sub *s);
/* Handles an owner's answer to an approval request. */
int approval(struct call *c, const struct mk_elem *form);

/* ---- options of a subscription (options.c) ------------------------------------------------------- */

/* Adds a form with the options of s to parent. is_form: with labels and choices, to be filled in. */
void options_add(struct call *c, struct mk_elem *parent, const struct sub *s, bool is_collection,
	bool is_form);
/* Reads the options in parent's form into s. */
int options_read(struct call *c, const struct mk_elem *parent, struct sub *s);
bool options_same(const struct sub *a, const struct sub *b);
/* The enum show of available presence. Any thread. */
int64_t show_of(const struct mk_stanza *presence);

/* ---- entry points (request.c, disco.c, service.c, portable.c) ------------------------------ */

int requests_start(struct mk_inst *i);
/* A message to the service, or of an account to itself: an owner may have answered a request for a
 * subscription. */
enum mk_verdict approval_message(struct mk_inst *i, struct mk_ev_stanza *ev);
int disco_start(struct mk_inst *i);
int service_start(struct mk_inst *i);
int pending_start(struct mk_inst *i);
int portable_start(struct mk_inst *i);
/* e: <configure/>, <affiliations/>, <subscriptions/> or <items/> of the node, in an import. */
struct mk_portable;
typedef int portable_child_fn(struct call *c, const char *node, const struct mk_elem *e,
	struct mk_portable *p);
/* sync.c: removes what e has. */
portable_child_fn sync_remove;
extern const struct mk_command *const pubsub_commands[];
extern const struct mk_checks pubsub_checks;

/* ---- notifications (notify.c) --------------------------------------------------------------- */

/* Deletes a subscription whose user has lost her right, and tells her. */
int sub_revoke(struct call *c, const struct node *n, const struct sub *s);
/* A message from the service; *out: the child of its <event/>, which names the node. */
struct mk_stanza *event_new(struct call *c, const struct node *n, const char *what, struct mk_elem **out);
/* Queues an event for all recipients of n's notifications, in order. Takes *s. */
void event_send(struct call *c, const struct node *n, struct mk_stanza **s);
/* event_send in two steps, for a node that is deleted in between. event_collect reads the recipients,
 * including pending subscribers, and sets *out even on error. event_post sends the event if is_true,
 * and otherwise discards it. They take *s and *notice. */
struct notice;
int event_collect(struct call *c, const struct node *n, struct mk_stanza **s, struct notice **out);
void event_post(struct call *c, struct notice **notice, bool is_true);
/* Subscribers of the collections that n is in are told, too. Borrows s. */
void event_collections(struct call *c, const struct node *n, const struct mk_stanza *s);
/* The same for an event about n's place in one collection, which it may have left. */
void event_collection(struct call *c, const struct node *n, const char *collection,
	const struct mk_stanza *s);
/* Builds the event for an item that was published earlier, with its time. */
struct mk_stanza *event_of_item(struct call *c, const struct node *n, const struct item *item);
/* Builds the event for the last item, with its time. *out is NULL if there is none. */
int event_of_last(struct call *c, const struct node *n, struct mk_stanza **out);
/* Like event_last, but returns a storage error instead of retrying. */
int event_last_now(struct call *c, const struct node *n, const struct mk_jid *to, const char *subid);
/* Sends the last item to a new subscriber, if she may read it and the node's configuration says so.
 * subid: of the subscription, or NULL. */
void event_last(struct call *c, const struct node *n, const struct mk_jid *to, const char *subid);
void send_to_owners(struct call *c, const struct node *n, struct mk_stanza *s);
/* Reports a changed subscription to the owners who want that, and to the subscriber unless is_own (the
 * subscriber made the change). */
void event_subscription(struct call *c, const struct node *n, const struct sub *s, const char *state,
	bool is_own);
/* Notifies the plugins that watch the node ("svc:pubsub-watch/1"). item may be NULL. */
void tell_watchers(struct call *c, enum mk_pubsub_event what, const char *node, const struct item *item,
	const struct mk_elem *payload);
/* Notifies plugins that the node's access model has changed ("svc:pubsub-access-watch/1"). */
void tell_access_watchers(struct call *c, const char *node);

#endif
