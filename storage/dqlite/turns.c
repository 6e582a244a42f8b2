/*
 * dqlite/turns.c - the writers of all nodes take turns
 *
 * The library refuses a second writer instead of letting it wait. Asking again and again would cost CPU, and
 * a busy node could shut the others out. So writers wait in line on the leader: one sends a byte, gets one
 * when it is its turn, and sends another when it is done. Only speed and fairness depend on this.
 */
#include "inner.h"

#include <poll.h>
#include <unistd.h>

void turns_serve(struct mk_backend_db *db, int fd, int)
{
	for (bool is_open = true; is_open && receive_byte(fd) >= 0; ) {
		pthread_mutex_lock(&db->lock);
		uint64_t ticket = db->next_ticket++;
		while (db->served_ticket != ticket)
			pthread_cond_wait(&db->turn_ended, &db->lock);
		pthread_mutex_unlock(&db->lock);
		is_open = send_byte(fd, 0) && receive_byte(fd) >= 0;
		pthread_mutex_lock(&db->lock);
		db->served_ticket++;
		pthread_cond_broadcast(&db->turn_ended);
		pthread_mutex_unlock(&db->lock);
	}
}

void turns_close(struct mk_backend_db *db)
{
	if (db->turn_fd >= 0)
		close(db->turn_fd);
	db->turn_fd = -1;
}

void turn_take(struct mk_backend_db *db, mk_usec until)
{
	pthread_mutex_lock(&db->lock);
	struct member leader = db->leader;
	bool is_needed = db->members.n > 1 && leader.id == db->writer.leader;
	pthread_mutex_unlock(&db->lock);
	if (!is_needed)
		turns_close(db);
	else if (db->turn_fd < 0)
		db->turn_fd = connect_member(db, &leader, FOR_TURNS);
	if (db->turn_fd < 0)
		return;
	mk_usec left = until - mk_now_usec();
	if (left <= 0 || !send_byte(db->turn_fd, 0) ||
	    poll(&(struct pollfd){ db->turn_fd, POLLIN, 0 }, 1, (int)(left / MS)) <= 0 ||
	    receive_byte(db->turn_fd) < 0)
		turns_close(db);
}

void turn_end(struct mk_backend_db *db)
{
	if (db->turn_fd >= 0 && !send_byte(db->turn_fd, 0))
		turns_close(db);
}
