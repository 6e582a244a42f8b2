/* host.c - replaces what the host would answer differently in each run: random bytes and files of /proc */
#include <sys/mman.h>

#include "library.h"

static long get_random(char *out, size_t n)
{
	for (size_t i = 0; i < n; i++)
		out[i] = roll(&world->entropy_rng);
	return n;
}

static long file_of(const char *bytes, size_t n)
{
	long fd = SYS(memfd_create, "sim", MFD_CLOEXEC);

	SYS(pwrite64, fd, bytes, n, 0);
	return fd;
}

static long file_of_text(const char *text) { return file_of(text, length_of(text)); }

/* /proc/PID/stat keeps the name, the state and the parent. Its counters are zero. */
static long process_status(long fd)
{
	char text[256] = "", *p;
	long n = SYS(read, fd, text, 64);
	const struct thread *t = thread_of(number_at(text));

	SYS(close, fd);
	while (n > 0 && text[n] != ')')
		n--;
	if (n <= 0)
		return -ENOENT;
	if (text[n + 2] != 'Z')
		text[n + 2] = t != NULL && t->is_stopped ? 'T' : 'S';
	for (p = text + n + 4; *p != ' '; p++)
		;
	for (int field = 5; field <= 52; field++)
		p = put_text(p, " 0");
	return file_of_text(text);
}

static long open_file(struct call *c, const char *path)
{
	static char bytes[16384];

	if (starts_with(path, "/dev/urandom") || starts_with(path, "/dev/random"))
		return file_of(bytes, get_random(bytes, sizeof bytes));
	/* A thread of the kernel passes the bytes on, at a time that no seed decides. */
	if (starts_with(path, "/dev/ptmx"))
		give_up("a pseudo-terminal needs real time");
	if (starts_with(path, "/proc/sys/kernel/random/boot_id"))
		return file_of_text("00000000-0000-4000-8000-000000000001\n");
	if (starts_with(path, "/proc/self/cgroup"))
		return file_of_text("1:name=simulation:/\n");
	if (starts_with(path, "/proc/self/statm"))
		return file_of_text("9000 5000 2000 500 0 4000 0\n");
	if (starts_with(path, "/proc/") && ends_with(path + sizeof "/proc", "/stat"))
		return process_status(pass(c));
	/* Whether pytest has cached a test file depends on earlier runs. */
	if (ends_with(path, ".pyc") && text_after(path, "-pytest-") != NULL)
		return -ENOENT;
	return UNHANDLED;
}

long host_call(struct call *c)
{
	switch (c->nr) {
	case SYS_getrandom:
		return get_random((char *)c->a[0], c->a[1]);
	case SYS_openat:
		return open_file(c, (const char *)c->a[1]);
	}
	return UNHANDLED;
}
