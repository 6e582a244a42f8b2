/*
 * pubsub/push.h - push nodes: the service as an app server (XEP-0357 7)
 *
 * What is published to such a node is not stored, and no subscriber gets it. A sender (meerkat/svc/push.h)
 * takes it to the device that the publish-options name, and the answer tells how that went.
 */
#ifndef PUBSUB_PUSH_H
#define PUBSUB_PUSH_H

#include "pubsub.h"

/* Whether <create/> makes a push node. */
bool push_is_wanted(const struct call *c, const struct mk_elem *create);
/* In the request's job. Sets c->push if p is for a push node and is not refused. */
int push_prepare(struct call *c, const struct publication *p);
/* On the worker, after that job. Answers r. */
void push_send(struct mk_iq_req *r, struct push *p);

#endif
