/*
 * conf/secret.c - see secret.h
 *
 * Each content of a file is kept once, for the life of the process, because other threads may be using it.
 */
#include "conf/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/plugin.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>
#include "base/file.h"
#include "base/ban.h"

#define SECRET_MAX 65536 /* bytes of a file */

struct secret {
	struct secret *next;
	char *path, *text;
	_Atomic(const char *) current; /* text, or that of a later entry */
};

/* Entries are only added, under the lock. */
static _Atomic(struct secret *) secrets;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static const char *keep(const char *path, const char *text)
{
	pthread_mutex_lock(&lock);
	struct secret *s = secrets;

	while (s != NULL && !(mk_streq(s->path, path) && mk_streq(s->text, text)))
		s = s->next;
	if (s == NULL) {
		s = mk_alloc(sizeof *s);
		s->next = secrets;
		s->path = mk_strdup(path);
		s->current = s->text = mk_strdup(text);
		secrets = s;
	}
	pthread_mutex_unlock(&lock);
	return s->text;
}

const char *mk_secret_read(const char *path, const char *from)
{
	int fd = open(from, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	size_t size;

	if (fd < 0)
		return NULL;
	char *text = mk_file_secret(fd, SECRET_MAX, &size);
	int error = errno;

	close(fd);
	errno = error;
	if (text == NULL)
		return NULL;
	text[strcspn(text, "\r\n")] = '\0';
	const char *kept = keep(path, text);

	explicit_bzero(text, size);
	free(text);
	return kept;
}

static struct secret *find(const char *setting)
{
	struct secret *s = secrets;

	while (s != NULL && s->text != setting)
		s = s->next;
	return s;
}

const char *mk_secret(const char *setting)
{
	struct secret *s = find(setting);

	return s != NULL ? s->current : setting;
}

bool mk_secret_has_file(const char *setting)
{
	return find(setting) != NULL;
}

bool mk_secret_reread(const char *setting)
{
	struct secret *s = find(setting);
	const char *text = s != NULL ? mk_secret_read(s->path, s->path) : NULL;

	if (text == NULL || *text == '\0' || atomic_exchange(&s->current, text) == text)
		return false;
	mk_log(NULL, MK_NOTICE, "a login was refused, and its file has a new secret", "file=%s", s->path);
	return true;
}
