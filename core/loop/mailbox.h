/*
 * loop/mailbox.h - messages between threads
 *
 * A mutex-protected list taken whole, and an eventfd that becomes readable when the
 * first message comes while the owner waits for it. Intrusive: a message is part of
 * what it is about.
 */
#ifndef MK_LOOP_MAILBOX_H
#define MK_LOOP_MAILBOX_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct mk_msg {
	struct mk_msg *next;
	void (*fn)(struct mk_msg *m);
};
struct mk_mailbox {
	pthread_mutex_t lock;
	struct mk_msg *head, **tail;
	_Atomic bool is_full;          /* head isn't NULL                       */
	_Atomic bool is_watched;
	int kick_fd;                   /* eventfd                               */
};
int  mk_mailbox_init(struct mk_mailbox *b);            /* 0, -MK_EIO        */
void mk_mailbox_fini(struct mk_mailbox *b);
void mk_mailbox_put(struct mk_mailbox *b, struct mk_msg *m);   /* any thread */
/* The same in two steps, so that one kick serves several messages. Only for an owner that calls
 * mk_mailbox_watch before each wait. mk_mailbox_add returns whether the mailbox was empty. Any thread. */
bool mk_mailbox_add(struct mk_mailbox *b, struct mk_msg *m);
void mk_mailbox_wake(struct mk_mailbox *b);
/* Makes kick_fd readable without a message. Any thread. */
void mk_mailbox_kick(struct mk_mailbox *b);
/* Makes kick_fd unreadable until the next kick. The owner only. */
void mk_mailbox_unkick(struct mk_mailbox *b);
/* The owner is not waiting for kick_fd: until mk_mailbox_watch, messages don't make it readable.
 * Who never says so hears of each first message. */
void mk_mailbox_unwatch(struct mk_mailbox *b);
/* It is going to wait. false: there is a message already. */
bool mk_mailbox_watch(struct mk_mailbox *b);
/* True if the owner waits, and no message does. Any thread. */
bool mk_mailbox_is_idle(const struct mk_mailbox *b);
/* All that is there, oldest first, or NULL. The owner only. */
struct mk_msg *mk_mailbox_take(struct mk_mailbox *b);

#endif
