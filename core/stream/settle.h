/*
 * stream/settle.h - ends the input of an account's clients before they are disconnected
 */
#ifndef MK_STREAM_SETTLE_H
#define MK_STREAM_SETTLE_H

#include <meerkat/types.h>

/* Before s loses its stream: whether input is unread that its client will not send again. That is so if the
 * client has hung up, or with or_unacknowledged if it gets no acknowledgements. The rates then end for this
 * stream, so ask again soon. */
bool mk_settle_hurry(struct mk_session *s, bool or_unacknowledged);
/* Stops reading the clients of e, and returns whether all that they have sent can be acknowledged. A client
 * that can't resume sends the rest again. The account's worker. */
bool mk_settle_input(struct mk_entity *e);
/* Acknowledges what is durable, even if the client has not asked. */
void mk_settle_acknowledge(struct mk_session *s);

#endif
