/*
 * sasl/saslauthd.c - asks saslauthd whether a password is right
 *
 * By its own protocol, and not by sasl_checkpass: that waits without an end if saslauthd hangs.
 */
#include "saslauthd.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <meerkat/io.h>

#define ANSWER_MAX 1024
#define SERVICE "xmpp"

static int join(const char *path, int64_t timeout_ms)
{
	const struct timeval t = { timeout_ms / 1000, timeout_ms % 1000 * 1000 };
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	size_t n = strlen(path);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || n >= sizeof a.sun_path) {
		if (fd >= 0)
			close(fd);
		return fd < 0 ? -errno : -ENAMETOOLONG;
	}
	memcpy(a.sun_path, path, n);
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &t, sizeof t);
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &t, sizeof t);
	if (connect(fd, (const struct sockaddr *)&a, sizeof a) == 0)
		return fd;
	int error = errno;

	close(fd);
	return -error;
}

const char *saslauthd_try(const char *path, int64_t timeout_ms)
{
	int fd = join(path, timeout_ms);

	if (fd < 0)
		return strerror(-fd);
	close(fd);
	return NULL;
}

/* Texts, each with its length in two bytes. */
static size_t pack(char *to, const struct mk_str *s, unsigned n)
{
	size_t at = 0;

	for (unsigned i = 0; i < n; i++) {
		to[at++] = (char)(s[i].n >> 8);
		to[at++] = (char)s[i].n;
		if (s[i].n != 0)
			memcpy(to + at, s[i].p, s[i].n);
		at += s[i].n;
	}
	return at;
}

static bool take(int fd, char *p, size_t n) { return mk_read_fully(fd, p, n, MK_NO_OFFSET) == (ssize_t)n; }

/* "OK" or "NO", and perhaps a reason. */
static int answer(int fd)
{
	unsigned char head[2];
	char text[ANSWER_MAX];
	size_t n;

	if (!take(fd, (char *)head, 2))
		return -MK_EAGAIN;
	n = (size_t)head[0] << 8 | head[1];
	if (n < 2 || n > sizeof text || !take(fd, text, n))
		return -MK_EAGAIN;
	return memcmp(text, "OK", 2) == 0 ? 1 : memcmp(text, "NO", 2) == 0 ? 0 : -MK_EAGAIN;
}

int saslauthd_check(const char *path, int64_t timeout_ms, struct mk_str user, struct mk_str realm,
	struct mk_str password, const char **why_out)
{
	const struct mk_str parts[] = { user, password, MK_STR(SERVICE), realm };
	size_t room = 8 + user.n + password.n + sizeof SERVICE + realm.n, n;
	int fd = join(path, timeout_ms), r = -MK_EAGAIN;
	char *question;

	*why_out = "it can't be reached";
	if (fd < 0)
		return r;
	question = mk_alloc(room);
	n = pack(question, parts, 4);
	*why_out = "it does not answer";
	if (send(fd, question, n, MSG_NOSIGNAL) == (ssize_t)n)
		r = answer(fd);
	explicit_bzero(question, n);
	mk_free(question);
	close(fd);
	return r;
}
