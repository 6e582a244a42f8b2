/*
 * static-file/compressed.c - makes and caches the gzip copies of files
 *
 * A file's identity and change time are the key, so a replaced file never gets the old copy. Visitors need no
 * login, so threads and memory are limited. Beyond a limit nobody waits: the file is sent as it is.
 */
#include "compressed.h"

#include <meerkat/buf.h>
#include <meerkat/cache.h>
#include <unistd.h>
#include <zlib.h>

#define CACHE "compressed"

enum {
	FILE_MIN = 1024,
	FILE_MAX = 8 << 20,
	CACHE_BYTES = 8 << 20,
	LIVE_BYTES = 2 * CACHE_BYTES,  /* includes evicted copies that slow clients still read */
	THREADS_MAX = 2,
	PIECE = 16 << 10,
	GZIP_WINDOW = 15 + 16,         /* zlib's largest window, with a gzip header */
};

static _Atomic size_t live_bytes;
static _Atomic unsigned threads;

static void *ref(void *copy)
{
	((struct compressed *)copy)->refs++;
	return copy;
}

void compressed_unref(void *copy)
{
	struct compressed *c = copy;

	if (c == NULL || --c->refs != 0)
		return;
	live_bytes -= c->n;
	mk_free(c);
}

/* False: the file can't be read, or has another size by now. */
static bool deflate_file(int fd, off_t size, struct mk_buf *out)
{
	unsigned char piece[PIECE];
	z_stream z = { 0 };
	off_t offset = 0;
	int r = deflateInit2(&z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, GZIP_WINDOW, 8, Z_DEFAULT_STRATEGY);

	while (r == Z_OK) {
		if (z.avail_in == 0 && offset < size) {
			ssize_t n = pread(fd, piece, sizeof piece, offset);

			if (n <= 0)
				break;
			offset += n;
			z.next_in = piece;
			z.avail_in = (uInt)n;
		}
		z.next_out = (Bytef *)mk_buf_need(out, PIECE);
		z.avail_out = PIECE;
		r = deflate(&z, offset < size ? Z_NO_FLUSH : Z_FINISH);
		out->n += PIECE - z.avail_out;
	}
	deflateEnd(&z);
	return r == Z_STREAM_END && offset == size;
}

static struct compressed *make(struct mk_inst *i, struct mk_str key, int fd, off_t size)
{
	const uint64_t ticket = mk_cache_ticket(i, CACHE, key);
	struct compressed *c = NULL;
	struct mk_buf out = { 0 };
	const bool is_whole = deflate_file(fd, size, &out);

	if (is_whole && out.n < (size_t)size / 10 * 9) {
		c = mk_alloc(sizeof *c + out.n);
		c->refs = 2;           /* the cache's and the caller's          */
		c->n = out.n;
		memcpy(c->bytes, out.p, out.n);
		live_bytes += out.n;
	}
	/* An entry without a copy says that the file does not shrink. */
	if (is_whole && !mk_cache_put(i, CACHE, key, c, c != NULL ? c->n : 0, ticket) && c != NULL)
		c->refs--;
	mk_buf_free(&out);
	return c;
}

struct compressed *compressed_get(struct mk_inst *i, int fd, const struct stat *s)
{
	const uint64_t id[] = { s->st_dev, s->st_ino, (uint64_t)s->st_size, (uint64_t)s->st_ctim.tv_sec,
		(uint64_t)s->st_ctim.tv_nsec };
	const struct mk_str key = { (const char *)id, sizeof id };
	void *copy = NULL;

	if (s->st_size < FILE_MIN || s->st_size > FILE_MAX || mk_cache_get(i, CACHE, key, &copy))
		return copy;
	if (++threads <= THREADS_MAX && live_bytes < LIVE_BYTES)
		copy = make(i, key, fd, s->st_size);
	threads--;
	return copy;
}

int compressed_start(struct mk_inst *i)
{
	static const struct mk_cache_spec spec = { .size = sizeof spec, .flags = MK_CACHE_SHARED,
		.name = CACHE, .max_bytes = CACHE_BYTES, .free = compressed_unref, .copy = ref };

	return mk_cache_add(i, &spec);
}
