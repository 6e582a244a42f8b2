/*
 * pubsub/model.h - node configuration and access rules (XEP-0060 4)
 *
 * Pure: nothing here reads storage, sends, or knows whose node it is. Texts of a configuration
 * belong to the arena that was given when they were set.
 */
#ifndef PUBSUB_MODEL_H
#define PUBSUB_MODEL_H

#include <meerkat/form.h>

#define NS_PUBSUB "http://jabber.org/protocol/pubsub"
#define NS_OWNER  NS_PUBSUB "#owner"
#define NS_EVENT  NS_PUBSUB "#event"
#define NS_ERRORS NS_PUBSUB "#errors"
#define FORM_CONFIG NS_PUBSUB "#node_config"
#define FORM_META   NS_PUBSUB "#meta-data"
#define FORM_PUBLISH NS_PUBSUB "#publish-options"

enum access { ACCESS_OPEN, ACCESS_PRESENCE, ACCESS_ROSTER, ACCESS_AUTHORIZE, ACCESS_WHITELIST };
enum publishers { PUBLISH_BY_PUBLISHERS, PUBLISH_BY_SUBSCRIBERS, PUBLISH_BY_ALL };
enum send_last { LAST_NEVER, LAST_ON_SUB, LAST_ON_PRESENCE };
enum when_full { FULL_RETRACTS, FULL_DISCARDS, FULL_REJECTS };
enum shown { SHOWS_NOBODY, SHOWS_OWNER, SHOWS_PUBLISHER };
enum style { STYLE_HEADLINE, STYLE_NORMAL };
enum adders { ADD_BY_OWNERS, ADD_BY_WHITELIST, ADD_BY_ALL };       /* of nodes to a collection */
enum node_type { TYPE_LEAF, TYPE_COLLECTION /* of other nodes (XEP-0248) */ };

/* Ordered by increasing rights, except for PUBLISH_ONLY. The numbers are stored. */
enum affil { AFFIL_OUTCAST = -1, AFFIL_NONE = 0, AFFIL_MEMBER, AFFIL_PUBLISH_ONLY, AFFIL_PUBLISHER,
	AFFIL_OWNER };

#define UNLIMITED INT64_MAX    /* "max": as much as the server allows     */

enum { MOST_TEXTS = 100 };     /* values of one option                  */
struct texts { const char *const *v; uint32_t n; };
bool texts_have(const struct texts *t, const char *text);

/* A node's configuration. All numbers are int64_t, so that one table can describe them. */
struct config {
	int64_t access, publishers, send_last, when_full, shown, style, node_type, adders;
	int64_t notifies, has_payloads, tells_config, tells_delete, tells_retract, tells_subs, persists,
		needs_presence, can_subscribe, is_purged, is_temporary, is_push;
	int64_t max_items, max_payload, expires_s, max_children;
	const char *title, *description, *language, *payload_type;      /* or NULL */
	struct texts groups, contacts, whitelist;      /* whitelist: who may add nodes to the collection */
	struct texts collections;      /* the node's parent collections         */
};

/* Sets the defaults of an account's node (XEP-0163) or a service's. Only differences from them are
 * stored, so they must never change. */
void config_init(struct config *c, bool is_account);
/* Applies the options expected of a well-known personal node, even if its first publisher does not
 * request them: keys are public (XEP-0384), and bookmarks private (XEP-0402). */
void config_suit(struct config *c, const char *name);
/* Sets one option, named without "pubsub#". -MK_ENOENT: unknown option; -MK_EINVAL: invalid value. On
 * error, c is unchanged. */
int config_set(struct config *c, struct mk_arena *a, struct mk_str name, const struct mk_str *values,
	uint32_t n);
struct mk_str config_write(struct mk_arena *a, const struct config *c, bool is_account);
/* Parses the output of config_write, skipping options that this version doesn't know. */
void config_read(struct config *c, struct mk_arena *a, struct mk_str text, bool is_account);

/* Adds a field to x for each option of such a node. is_form: with labels and choices, to be filled in. */
void config_fields(struct mk_elem *x, const struct config *c, bool is_form);
/* Like config_fields, for the node's metadata only. */
void config_meta(struct mk_elem *x, const struct config *c);
/* Applies a submitted form, skipping unknown fields. On -MK_EINVAL, c is unchanged and *bad_out names
 * the option with an invalid value, without "pubsub#". */
int config_submit(struct config *c, struct mk_arena *a, const struct mk_elem *x, struct mk_str *bad_out);
/* Whether each field of the form is an option. */
bool config_knows(const struct mk_elem *x);
/* Whether c meets all preconditions in the form x (XEP-0060 7.1.5). */
bool config_meets(const struct config *c, struct mk_arena *a, const struct mk_elem *x);

/* ---- access rules ---------------------------------------------------------------- */

/* Who has made a subscription. The numbers are stored. Imports and releases up to 0.2.0 don't record it. */
enum origin { ORIGIN_UNKNOWN, ORIGIN_SUBSCRIBER, ORIGIN_OWNER };

struct who {
	enum affil affil;
	bool is_subscribed;            /* and approved                          */
	bool sees_presence;            /* of the node's owner                   */
	bool in_group;                 /* is in one of the owner's roster groups that the node admits */
	bool is_roster_incomplete;     /* for now, so those two may be wrongly false */
	bool is_granted;               /* has a subscription that is itself a right to events */
};
/* An error of XEP-0060: its condition, and the one of NS_ERRORS (or NULL), with its feature. */
struct refusal { uint16_t error; const char *condition, *feature; };

/* These return NULL if the action is allowed. */
const struct refusal *who_may_read(const struct config *c, const struct who *w);
/* Whether she may be sent the node's events. */
const struct refusal *who_may_hear(const struct config *c, const struct who *w);
/* *is_pending_out: the subscription needs an owner's approval. */
const struct refusal *who_may_subscribe(const struct config *c, const struct who *w,
	bool *is_pending_out);
const struct refusal *who_may_publish(const struct config *c, const struct who *w);
/* is_own: the requester published the item. */
const struct refusal *who_may_retract(const struct who *w, bool is_own);

const char *affil_name(enum affil a);
/* Returns -MK_EINVAL for an unknown name. */
int affil_parse(const char *name, enum affil *out);

#endif
