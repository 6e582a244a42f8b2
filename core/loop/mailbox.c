/*
 * loop/mailbox.c - messages between threads
 *
 * Any thread puts, the owner takes. A message is the receiver's from the
 * moment it is put.
 */
#include <sys/eventfd.h>
#include <unistd.h>
#include <meerkat/types.h>
#include "base/assert.h"
#include "loop/mailbox.h"

int mk_mailbox_init(struct mk_mailbox *b)
{
	b->head = NULL;
	b->tail = &b->head;
	atomic_init(&b->is_full, false);
	atomic_init(&b->is_watched, true);
	b->kick_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (b->kick_fd < 0)
		return -MK_EIO;
	pthread_mutex_init(&b->lock, NULL);
	return 0;
}

void mk_mailbox_fini(struct mk_mailbox *b)
{
	close(b->kick_fd);
	b->kick_fd = -1;
	pthread_mutex_destroy(&b->lock);
}

void mk_mailbox_kick(struct mk_mailbox *b)
{
	/* It fails only when the counter is at its maximum: readable anyway. */
	if (eventfd_write(b->kick_fd, 1) != 0)
		return;
}

void mk_mailbox_unkick(struct mk_mailbox *b)
{
	eventfd_t count;

	/* Fails if there was no kick: as wished. */
	if (eventfd_read(b->kick_fd, &count) != 0)
		return;
}

bool mk_mailbox_add(struct mk_mailbox *b, struct mk_msg *m)
{
	bool was_empty;

	m->next = NULL;
	pthread_mutex_lock(&b->lock);
	was_empty = b->head == NULL;
	*b->tail = m;
	b->tail = &m->next;
	if (was_empty)
		atomic_store(&b->is_full, true);
	pthread_mutex_unlock(&b->lock);
	return was_empty;
}

void mk_mailbox_wake(struct mk_mailbox *b)
{
	if (atomic_load(&b->is_watched) && atomic_load(&b->is_full) && atomic_exchange(&b->is_watched, false))
		mk_mailbox_kick(b);
}

void mk_mailbox_put(struct mk_mailbox *b, struct mk_msg *m)
{
	/* Each side says its own first and then looks at the other's: one of them sees it. */
	if (mk_mailbox_add(b, m) && atomic_load(&b->is_watched))
		mk_mailbox_kick(b);
}

bool mk_mailbox_watch(struct mk_mailbox *b)
{
	atomic_store(&b->is_watched, true);
	if (!atomic_load(&b->is_full))
		return true;
	mk_mailbox_unwatch(b);
	return false;
}

void mk_mailbox_unwatch(struct mk_mailbox *b)
{
	atomic_store(&b->is_watched, false);
}

/* In this order: an owner that has taken its messages watches again only when it has handled them. */
bool mk_mailbox_is_idle(const struct mk_mailbox *b)
{
	return !atomic_load(&b->is_full) && atomic_load(&b->is_watched);
}

struct mk_msg *mk_mailbox_take(struct mk_mailbox *b)
{
	struct mk_msg *all;

	if (!atomic_load_explicit(&b->is_full, memory_order_relaxed))
		return NULL;
	pthread_mutex_lock(&b->lock);
	atomic_store_explicit(&b->is_full, false, memory_order_relaxed);
	all = b->head;
	b->head = NULL;
	b->tail = &b->head;
	pthread_mutex_unlock(&b->lock);
	return all;
}
