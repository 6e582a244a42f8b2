/*
 * base/alloc.c - malloc that never fails, and the end when it would
 *
 * Any thread.
 */
#include <malloc.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
#include <meerkat/array.h>
#include <meerkat/compact.h>
#include "base/arena.h"
#include "base/assert.h"

static void *check(void *p)
{
	if (MK_UNLIKELY(p == NULL))
		mk_assert_failed("out of memory", __FILE__, __LINE__);
	return p;
}

/* glibc's cache of each thread serves malloc up to this size, but not calloc (before version 2.41). */
#define THREAD_CACHED_MAX 1024

void *mk_alloc(size_t bytes)
{
	void *p;

	if (bytes > THREAD_CACHED_MAX)
		return check(calloc(1, bytes));
	p = check(malloc(bytes + (bytes == 0)));
	__asm__("" : "+r"(p));         /* or the compiler makes a calloc of both */
	return memset(p, 0, bytes);
}

/* calloc writes to all pages unless it has just mapped them. Discarded ones read as zeros again. */
void *mk_alloc_sparse(size_t bytes)
{
	char *p = mk_alloc(bytes);
	size_t page = (size_t)sysconf(_SC_PAGESIZE), head = -(uintptr_t)p % page;

	if (bytes >= head + page)
		(void)madvise(p + head, (bytes - head) / page * page, MADV_DONTNEED);
	return p;
}

void *mk_realloc(void *p, size_t bytes)
{
	return check(realloc(p, bytes + (bytes == 0)));
}

void *mk_grow(void *p, size_t count, size_t element_bytes)
{
	size_t bytes;
	const bool is_too_large = __builtin_mul_overflow(count, element_bytes, &bytes);

	mk_assert(!is_too_large && bytes <= SIZE_MAX / 2);
	if (p != NULL && bytes <= malloc_usable_size(p))
		return p;
	return mk_realloc(p, p != NULL ? bytes + bytes / 2 : bytes);
}

void mk_free(void *p)
{
	free(p);
}

char *mk_strndup(const char *p, size_t n)
{
	char *z = check(malloc(n + 1));

	if (n > 0)
		memcpy(z, p, n);
	z[n] = '\0';
	return z;
}

char *mk_strdup(const char *z)
{
	return mk_strndup(z, strlen(z));
}
