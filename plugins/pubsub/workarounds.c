/*
 * pubsub/workarounds.c - what differs with `compatibility: mongooseim`, and for some apps
 */
#include "workarounds.h"

struct mk_workaround wa_collections = MK_WORKAROUND("pubsub.collections", 0,
	"A subscription to a collection includes items by default, and a subscriber of both a leaf and its "
	"collection gets the collection's event.");
struct mk_workaround wa_defaults = MK_WORKAROUND("pubsub.defaults", 0,
	"New nodes of the service have `notify_delete` off and `max_payload_size` 60000, and PEP nodes "
	"that clients create keep all items and announce no retraction.");
struct mk_workaround wa_discovery = MK_WORKAROUND("pubsub.discovery", 0,
	"MongooseIM's features are listed too, and the items of a PEP node are not.");
struct mk_workaround wa_errors = MK_WORKAROUND("pubsub.errors", 0,
	"Wrong requests are refused as by MongooseIM, which is stricter about extra elements and the type "
	"of a form.");
struct mk_workaround wa_forms = MK_WORKAROUND("pubsub.forms", 0,
	"A node's form shows only MongooseIM's 19 fields, and `pubsub#deliver` is `true` or `false`.");
struct mk_workaround wa_items = MK_WORKAROUND("pubsub.items", 0,
	"The service returns items newest first, and a node that stores none returns an empty list.");
struct mk_workaround wa_notices = MK_WORKAROUND("pubsub.notices", 0,
	"A change of affiliation causes no notice, a node of the service with one item retracts the old "
	"one, and a client whose account has subscribed too gets a PEP event once.");
struct mk_workaround wa_strict_pep = MK_WORKAROUND("pubsub.strict-pep", 0,
	"Except with `pep: mod_pubsub_old`, PEP refuses unknown options and the model `authorize`, and its "
	"subscriptions show no `subid`.");
struct mk_workaround wa_caps_forget = MK_WORKAROUND_REF("caps.forget");
struct mk_workaround wa_first_bookmark = MK_WORKAROUND("pubsub.first-bookmark", MK_FOR_APPS,
	"An account that asks for its bookmarks in its first week gets an empty node instead of an error, "
	"after which Dino would save none.");

struct mk_workaround *const workarounds[] = { &wa_collections, &wa_defaults, &wa_discovery, &wa_errors,
	&wa_forms, &wa_items, &wa_notices, &wa_strict_pep, &wa_caps_forget,
	&wa_first_bookmark, NULL };
