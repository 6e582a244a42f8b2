/*
 * trace.c - the hash of a run, and the file with a line for each system call
 *
 * The hash covers who called what and when, the result, and the bytes that were written or received.
 */
#include "library.h"

#define SHOWN_BYTES 300

typedef uint64_t unaligned_word __attribute__((aligned(1)));

static void mix(uint64_t word)
{
	uint64_t state = world->hash ^ word;

	world->hash = roll(&state);
}

static void mix_bytes(const char *bytes, long n)
{
	for (; n >= 8; bytes += 8, n -= 8)
		mix(*(const unaligned_word *)bytes);
	for (long i = 0; i < n; i++)
		mix(bytes[i]);
}

void trace_record(const struct call *c, long result)
{
	const int64_t fields[] = { world->now - BOOT, ME->pid, ME->tid, c->nr, result };
	const char *bytes = (const char *)c->a[1];
	bool has_bytes = c->nr == SYS_write || c->nr == SYS_sendto || c->nr == SYS_recvfrom;
	long n = has_bytes && bytes != NULL ? earlier(result, c->a[2]) : 0;
	char line[SHOWN_BYTES + 160], *p = line;

	world->calls++;
	for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
		mix(fields[i]);
	if (bytes != NULL)
		mix_bytes(bytes, n);
	if (!world->is_tracing)
		return;
	for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
		p = put_text(put_number(p, fields[i]), " ");
	p = put_text(put_number(p, world->hash & 0xffff), " ");
	if (has_bytes || c->nr == SYS_read)
		p = put_text(put_number(put_text(p, "fd="), (int)c->a[0]), " ");
	if (c->nr == SYS_openat)
		n = length_of(bytes);
	for (long i = 0; bytes != NULL && i < n && i < SHOWN_BYTES; i++)
		*p++ = bytes[i] >= ' ' && bytes[i] <= '~' ? bytes[i] : '.';
	*p++ = '\n';
	SYS(write, TRACE_FD, line, p - line);
}
