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

/* It is true at least once in 100 ms, because idle sessions or the database may hold the memory for good. */
bool mk_crowd_has_room(void);
void mk_crowd_login_began(void);
void mk_crowd_session_began(struct mk_session *s);
/* The worker's streams end. */
void mk_crowd_forget_all(void);

/* stream.c: how many streams of this worker have no session, and have stopped trying. */
uint32_t mk_logins_stalled(void);

#endif
