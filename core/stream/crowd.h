/*
 * stream/crowd.h - whether the memory budget has room for one more login
 *
 * A login takes most of its memory seconds after it began, when presence, PEP items and joins fan out. So a
 * measurement comes too late, and each login reserves that memory until its session falls quiet. Each worker
 * counts for itself.
 */
#ifndef MK_STREAM_CROWD_H
#define MK_STREAM_CROWD_H

#include "stream/stream.h"

/* For a new TCP client. It is true at least once in 100 ms. */
bool mk_crowd_has_room(void);
void mk_crowd_login_began(void);
/*
 * For a login that has authenticated. It may have had no reservation: it came over HTTP, or had stalled.
 * False: it may go on. True: t runs when it may, unless it is removed from its list.
 */
bool mk_crowd_wait(struct mk_task *t);
void mk_crowd_session_began(struct mk_session *s);
/* Ends a stream for which mk_session_bind had no memory (-MK_EAGAIN). */
void mk_crowd_refuse(struct mk_stream *st);
/* The worker's streams end. */
void mk_crowd_forget_all(void);

/* stream.c: how many streams of this worker have no session, and have stopped trying. */
uint32_t mk_logins_stalled(void);

#endif
