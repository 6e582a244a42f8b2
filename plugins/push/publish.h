/*
 * push/publish.h - sends notifications to app servers, and disables the devices that they refuse
 *
 * All functions run at the account's home.
 */
#ifndef PUSH_PUBLISH_H
#define PUSH_PUBLISH_H

#include "payload.h"

#define NS         "urn:xmpp:push:0"
#define NS_OPTIONS "http://jabber.org/protocol/pubsub#publish-options"
#define NS_WEBPUSH "urn:xmpp:webpush:0"

struct push_conf {
	int when, count, detached, calls;
	bool inactive, rooms, sender, body, names, standby, muted;
	const char *text;
	int64_t max_devices, max_errors, retries, max_room_members;
	struct mk_conf_map rules;
};
enum { WHEN_DEVICE, WHEN_ACCOUNT };
enum { DETACHED_ALL, DETACHED_OWN, DETACHED_NONE };
enum { CALLS_RING, CALLS_HINTS };
enum { COUNT_NEW, COUNT_UNREAD, COUNT_TOTAL };
enum { SENT, FAILED, DISABLED, ABANDONED };

/* The notifications for one message, to at most so many devices. */
struct batch;
struct batch *batch_new(const struct mk_stanza *message, uint32_t devices, bool is_call);
void batch_add(struct mk_inst *i, struct batch *b, const struct device *d, const struct mk_jid *user,
	const struct payload *payload);
/* Publishes them, unless the user has muted the conversation in the inbox. Takes b. */
void batch_send(struct mk_inst *i, struct batch *b);

struct retry;
/* Publishes a notification again that has failed. Takes *r. */
void publish_again(struct mk_inst *i, const struct device *d, struct retry **r);
/* Sends a notification that is about no message, once. tell runs once, possibly before this returns; result
 * is a static word. */
typedef void publish_tell_fn(const char *result, const char *detail, void *data);
void publish_test(struct mk_inst *i, const struct device *d, const struct mk_jid *user, publish_tell_fn *tell,
	void *data);
/* push.c: whether the device, or with `when: account` any client, sees messages now. */
bool device_sees_messages(struct mk_inst *i, const struct mk_jid *user, const struct device *d);

/* The service has said that it takes no more notifications for that node (XEP-0357 8). */
void publish_stop(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *service,
	const char *node);
/* The user's devices have changed in storage. Hibernating sessions that have none any more end. */
void devices_changed(struct mk_inst *i, const struct mk_jid *user);
void devices_changed_by_job(struct mk_inst *i, const struct mk_jid *user);

/* health.c */
extern const struct mk_checks push_checks;
int health_start(struct mk_inst *i);

#endif
