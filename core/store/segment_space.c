/*
 * store/segment_space.c - disk space for the journal's files, also when the disk is full
 *
 * A file beside the journal's folder holds a reserve of blocks beyond its end, so it looks empty. On a full
 * disk, new segments are small and come out of the reserve, and removed ones refill it. Any thread.
 */
#include "store/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ban.h"

#define SMALL_BYTES      (1u << 20)
#define SMALL_FILES      3             /* one that drains, one in use, and a spare */
#define STEP_BYTES       (64 << 10)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static bool is_no_space(int error) { return error == ENOSPC || error == EDQUOT; }

static uint32_t small_bytes(const struct mk_segments *s)
{
	return s->segment_bytes < SMALL_BYTES ? s->segment_bytes : SMALL_BYTES;
}

/* Under lock. As far as the disk has room. */
static void refill(const struct mk_segments *s)
{
	struct stat st;

	if (fstat(s->reserve_fd, &st) < 0 || st.st_blocks * 512 >= s->reserve_bytes ||
	    fallocate(s->reserve_fd, FALLOC_FL_KEEP_SIZE, 0, s->reserve_bytes) == 0)
		return;
	for (int64_t at = 0; at < s->reserve_bytes; at += STEP_BYTES)
		if (fallocate(s->reserve_fd, FALLOC_FL_KEEP_SIZE, at, STEP_BYTES) < 0)
			return;
}

void mk_segments_refill_reserve(struct mk_segments *s)
{
	if (s->reserve_bytes == 0)
		return;
	pthread_mutex_lock(&lock);
	refill(s);
	pthread_mutex_unlock(&lock);
}

void mk_segments_open_reserve(struct mk_segments *s)
{
	struct mk_buf path = { 0 };
	struct stat st;

	mk_buf_printf(&path, "%s.reserve", s->dir);
	s->reserve_fd = open(mk_buf_z(&path), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (s->reserve_fd >= 0)
		s->reserve_bytes = (int64_t)small_bytes(s) * SMALL_FILES;
	/* Releases up to 0.3.0 kept as much for each worker. */
	if (s->reserve_fd >= 0 && fstat(s->reserve_fd, &st) == 0 &&
	    st.st_blocks * 512 > s->reserve_bytes + SMALL_BYTES)
		(void)!ftruncate(s->reserve_fd, 0);
	mk_buf_free(&path);
	mk_segments_refill_reserve(s);
}

/* 0 or an errno. A failed allocation may have taken all that was free, so it is undone. */
static int allocate(int fd, uint32_t bytes)
{
	int error = posix_fallocate(fd, 0, bytes);

	if (error == EOPNOTSUPP || error == EINVAL)
		return ftruncate(fd, bytes) < 0 ? errno : 0;
	return is_no_space(error) && ftruncate(fd, 0) < 0 ? errno : error;
}

int mk_segment_allocate(struct mk_segments *s, struct mk_segment *g)
{
	int error = allocate(g->fd, g->bytes);

	if (!is_no_space(error) || s->reserve_bytes == 0)
		return error;
	atomic_fetch_sub(&s->bytes, g->bytes - small_bytes(s));
	g->bytes = small_bytes(s);
	pthread_mutex_lock(&lock);
	error = allocate(g->fd, g->bytes);
	if (is_no_space(error) && ftruncate(s->reserve_fd, 0) == 0) {
		/* Other writers can take some of the reserve whenever it is released. */
		while (is_no_space(error = allocate(g->fd, g->bytes)) && g->bytes > SMALL_BYTES / 2) {
			g->bytes -= STEP_BYTES;
			atomic_fetch_sub(&s->bytes, STEP_BYTES);
		}
		refill(s);
	}
	pthread_mutex_unlock(&lock);
	return error;
}
