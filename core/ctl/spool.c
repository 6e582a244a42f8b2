/*
 * ctl/spool.c - the rows of a large answer wait in a temporary file until the caller has read them
 *
 * The file is in the data folder and has no name. A slow reader so holds neither memory nor a thread of
 * the commands. One thread at a time uses a spool.
 */
#include "ctl/cmd.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/backend.h>
#include <meerkat/descriptors.h>
#include <meerkat/io.h>
#include <meerkat/jid.h>
#include "base/list.h"
#include "base/ban.h"

#define PER_OWNER 4                    /* spools of one account, or of one domain's administrators */

struct mk_cmd_spool {
	struct mk_list node;
	struct mk_jid *owner;          /* ref; NULL: an administrator of the whole server */
	int fd;
	uint64_t size, at;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list spools = { &spools, &spools };

/* NULL if the owner has too many. */
static struct mk_cmd_spool *spool_new(const struct mk_jid *owner)
{
	struct mk_cmd_spool *s = NULL;
	unsigned n = 0;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(x, &spools) {
		const struct mk_jid *other = MK_CONTAINER(x, struct mk_cmd_spool, node)->owner;

		n += owner != NULL && other != NULL && mk_jid_eq(owner, other);
	}
	if (n < PER_OWNER) {
		s = mk_alloc(sizeof *s);
		s->owner = owner != NULL ? mk_jid_ref(owner) : NULL;
		s->fd = -1;
		mk_list_push(&spools, &s->node);
	}
	pthread_mutex_unlock(&lock);
	return s;
}

static int open_file(void)
{
	struct mk_buf path = { 0 };
	int fd, error;

	mk_buf_printf(&path, "%s/answer.XXXXXX", mk_data_dir());
	fd = mkostemp(mk_buf_z(&path), O_CLOEXEC);
	error = errno;
	if (fd >= 0)
		unlink(path.p);
	mk_buf_free(&path);
	errno = error;
	return fd;
}

static bool append(struct mk_cmd_spool *s, const struct mk_buf *b)
{
	if (mk_write_fully(s->fd, b->p, b->n, MK_NO_OFFSET) < 0)
		return false;
	s->size += b->n;
	return true;
}

static void move_to_spool(struct mk_cmd *c, struct mk_cmd_output *o)
{
	if (o->spool == NULL && (o->spool = spool_new(o->owner)) == NULL) {
		mk_cmd_fail(c, -MK_EAGAIN, "%d large answers are waiting for you; read or close one first",
			PER_OWNER);
		return;
	}
	if (o->spool->fd < 0)
		o->spool->fd = o->owner != NULL ? mk_descriptor_admit(open_file()) : open_file();
	if (o->spool->fd < 0 || !append(o->spool, &o->rows))
		mk_cmd_fail(c, -MK_EIO, "the answer can't be written to a temporary file: %s",
			strerror(errno));
}

void mk_cmd_output_check(struct mk_cmd *c, bool is_end)
{
	struct mk_cmd_output *o = c->output;

	if (o == NULL || o->memory == 0 || (o->rows.n <= o->memory && !(is_end && o->spool != NULL)))
		return;
	if ((c->err == 0 || c->is_incomplete) && o->may_spool)
		move_to_spool(c, o);
	else if (c->err == 0)
		mk_cmd_fail(c, -MK_ELIMIT, "the answer is larger than %llu KB; ask for less",
			(unsigned long long)o->memory / 1024);
	mk_buf_clear(&o->rows);
}

void mk_cmd_output_fini(struct mk_cmd_output *o)
{
	mk_buf_free(&o->rows);
	mk_cmd_spool_free(&o->spool);
}

uint64_t mk_cmd_spool_left(const struct mk_cmd_spool *s)
{
	return s->size - s->at;
}

int mk_cmd_spool_read(struct mk_cmd_spool *s, char *to, uint32_t room)
{
	ssize_t n;

	do {
		n = pread(s->fd, to, room, (off_t)s->at);
	} while (n < 0 && errno == EINTR);
	if (n < 0 || (n == 0 && s->at < s->size))
		return -MK_EIO;
	s->at += (uint64_t)n;
	return (int)n;
}

void mk_cmd_spool_free(struct mk_cmd_spool **sp)
{
	struct mk_cmd_spool *s = *sp;

	if (s == NULL)
		return;
	*sp = NULL;
	pthread_mutex_lock(&lock);
	mk_list_remove(&s->node);
	pthread_mutex_unlock(&lock);
	if (s->fd >= 0)
		close(s->fd);
	mk_jid_unref(&s->owner);
	mk_free(s);
}
