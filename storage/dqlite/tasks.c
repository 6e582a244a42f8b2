/*
 * dqlite/tasks.c - threads that serve one socket each
 */
#include "inner.h"

#include <errno.h>
#include <signal.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

struct task {
	struct task *next;
	struct mk_backend_db *db;
	void (*fn)(struct mk_backend_db *db, int fd, int other);
	int fd[2];
};

bool thread_start(pthread_t *out, void *(*fn)(void *arg), void *arg)
{
	sigset_t all, before;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int r = pthread_create(out, NULL, fn, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return r == 0;
}

void wait_until(struct mk_backend_db *db, pthread_cond_t *cond, mk_usec until)
{
	mk_usec usec = until - mk_now_usec();
	struct timespec t;

	if (usec <= 0)
		return;
	clock_gettime(CLOCK_MONOTONIC, &t);
	usec += t.tv_nsec / 1000;
	t.tv_sec += usec / 1000000;
	t.tv_nsec = usec % 1000000 * 1000;
	pthread_cond_timedwait(cond, &db->lock, &t);
}

bool send_byte(int fd, int byte) { return send(fd, &(char){ (char)byte }, 1, MSG_NOSIGNAL) == 1; }

int receive_byte(int fd)
{
	uint8_t byte;
	ssize_t r;

	do
		r = recv(fd, &byte, 1, 0);
	while (r < 0 && errno == EINTR);
	return r == 1 ? byte : -1;
}

static void shut_down(const struct task *t)
{
	for (int k = 0; k < 2 && t->fd[k] >= 0; k++)
		shutdown(t->fd[k], SHUT_RDWR);
}

static void task_free(struct task *t)
{
	shut_down(t);
	for (int k = 0; k < 2; k++)
		if (t->fd[k] >= 0)
			close(t->fd[k]);
	mk_free(t);
}

static void *run(void *arg)
{
	struct task *t = arg, **at;
	struct mk_backend_db *db = t->db;

	t->fn(db, t->fd[0], t->fd[1]);
	pthread_mutex_lock(&db->lock);
	for (at = &db->tasks; *at != t; at = &(*at)->next)
		;
	*at = t->next;
	task_free(t);
	pthread_cond_signal(&db->task_ended);
	pthread_mutex_unlock(&db->lock);
	return NULL;
}

void task_start(struct mk_backend_db *db, void (*fn)(struct mk_backend_db *db, int fd, int other), int fd,
	int other)
{
	struct task *t = mk_alloc(sizeof *t);
	pthread_t thread;

	pthread_mutex_lock(&db->lock);
	*t = (struct task){ db->tasks, db, fn, { fd, other } };
	if (!db->refuses_tasks && thread_start(&thread, run, t)) {
		pthread_detach(thread);
		db->tasks = t;
	} else {
		task_free(t);
	}
	pthread_mutex_unlock(&db->lock);
}

void tasks_stop(struct mk_backend_db *db)
{
	pthread_mutex_lock(&db->lock);
	db->refuses_tasks = true;
	for (const struct task *t = db->tasks; t != NULL; t = t->next)
		shut_down(t);
	while (db->tasks != NULL)
		pthread_cond_wait(&db->task_ended, &db->lock);
	pthread_mutex_unlock(&db->lock);
}
