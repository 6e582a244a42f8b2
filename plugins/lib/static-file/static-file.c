/*
 * static-file/static-file.c - answers a GET or HEAD request with a file
 */
#include "static-file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <meerkat/descriptors.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../text/encode.h"
#include "compressed.h"
#include "encoding.h"

enum { CHUNK = 64 * 1024 };
#define HTTP_DATE "%a, %d %b %Y %H:%M:%S GMT"
#define UTF8 "; charset=utf-8"
/* Without O_NONBLOCK, opening a FIFO would wait for a writer. */
#define READ_FLAGS (O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)

/* In the request's arena. */
struct transfer {
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct static_file file;
	bool is_index, wants_gzip, in_job, is_lost;
	/* written by jobs */
	int status, fd;
	struct stat stat;
	struct compressed *copy;       /* sent in place of the file, or NULL    */
	char *chunk;
	ssize_t chunk_bytes;
	off_t offset;
};

const char *static_file_media_type(const char *name)
{
	static const struct { const char *extension, *type; } types[] = {
		{ "html", "text/html" UTF8 }, { "htm", "text/html" UTF8 }, { "css", "text/css" UTF8 },
		{ "js", "text/javascript" UTF8 }, { "mjs", "text/javascript" UTF8 },
		{ "txt", "text/plain" UTF8 }, { "md", "text/markdown" UTF8 }, { "csv", "text/csv" UTF8 },
		{ "json", "application/json" }, { "map", "application/json" }, { "xml", "application/xml" },
		{ "webmanifest", "application/manifest+json" }, { "wasm", "application/wasm" },
		{ "pdf", "application/pdf" }, { "zip", "application/zip" }, { "gz", "application/gzip" },
		{ "apk", "application/vnd.android.package-archive" }, { "svg", "image/svg+xml" },
		{ "png", "image/png" }, { "jpg", "image/jpeg" }, { "jpeg", "image/jpeg" },
		{ "gif", "image/gif" }, { "webp", "image/webp" }, { "avif", "image/avif" },
		{ "ico", "image/vnd.microsoft.icon" }, { "woff", "font/woff" }, { "woff2", "font/woff2" },
		{ "ttf", "font/ttf" }, { "otf", "font/otf" }, { "mp3", "audio/mpeg" }, { "ogg", "audio/ogg" },
		{ "wav", "audio/wav" }, { "mp4", "video/mp4" }, { "webm", "video/webm" },
	};
	const char *dot = strrchr(name, '.');

	for (size_t k = 0; dot != NULL && k < sizeof types / sizeof *types; k++)
		if (strcasecmp(dot + 1, types[k].extension) == 0)
			return types[k].type;
	return "application/octet-stream";
}

static bool is_compressible(const char *name)
{
	static const char *const parts[] = { "text/", "json", "xml", "wasm", "font/ttf", "font/otf" };
	const char *type = static_file_media_type(name);

	for (size_t k = 0; k < sizeof parts / sizeof *parts; k++)
		if (strstr(type, parts[k]) != NULL)
			return true;
	return false;
}

int static_file_start(struct mk_inst *i) { return compressed_start(i); }

void static_file_serve_text(const struct mk_http *h, struct mk_http_req *r, const char *name,
	const char *text)
{
	h->set(r, "Content-Type", static_file_media_type(name));
	h->set(r, "Cache-Control", "no-store");
	h->write(r, mk_strz(text));
	h->answer(r);
}

void static_file_not_found(const struct mk_http *h, struct mk_http_req *r)
{
	h->status(r, 404);
	static_file_serve_text(h, r, ".txt", "Not Found\n");
}

/* The location is relative, so that it is right behind a proxy and cannot name another host. */
void static_file_add_slash(const struct mk_http *h, struct mk_http_req *r)
{
	struct mk_str last = mk_strz(strrchr(h->path(r), '/') + 1);
	const char *encoded = percent_text(h->arena(r), last, "");
	const char *query = h->query(r);

	h->status(r, 301);
	h->set(r, "Location",
		mk_arena_printf(h->arena(r), "%s/%s%s", encoded, *query != '\0' ? "?" : "", query));
	h->answer(r);
}

/* ---- in jobs ---------------------------------------------------------------------------- */

/* These two return a descriptor, or a negative errno. */
static int open_without_links(const char *folder, char *name)
{
	int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC), error = errno;

	while (fd >= 0 && name != NULL) {
		const char *segment = strsep(&name, "/");
		int parent = fd;

		fd = openat(parent, segment, O_NOFOLLOW | (name != NULL ? O_PATH | O_CLOEXEC : READ_FLAGS));
		error = errno;
		close(parent);
	}
	return fd >= 0 ? fd : -error;
}

static int open_below(struct mk_arena *a, const char *folder, const char *name)
{
	char root[PATH_MAX], path[PATH_MAX];
	size_t n;

	if (realpath(folder, root) == NULL || realpath(mk_arena_printf(a, "%s/%s", root, name), path) == NULL)
		return -errno;
	n = strlen(root);
	if (strncmp(path, root, n) != 0 || path[n] != '/')
		return -ENOENT;
	/* Somebody may have replaced a segment with a link since realpath. */
	return open_without_links(root, path + n + 1);
}

static void open_file(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct transfer *t = data;
	const struct static_file *f = &t->file;

	if (f->folder != NULL)
		t->fd = open_below(mk_store_arena(st), f->folder, f->name);
	else if ((t->fd = open(f->name, READ_FLAGS)) < 0)
		t->fd = -errno;
	if (t->fd >= 0 && (t->fd = mk_descriptor_admit(t->fd)) < 0)
		t->fd = -EMFILE;
	if (t->fd >= 0 && fstat(t->fd, &t->stat) == 0) {
		bool needs_slash = S_ISDIR(t->stat.st_mode) && f->index != NULL && !t->is_index;

		t->status = S_ISREG(t->stat.st_mode) ? 200 : needs_slash ? 301 : 404;
		if (t->status == 200 && t->wants_gzip)
			t->copy = compressed_get(i, t->fd, &t->stat);
	} else if (t->fd == -ENOENT || t->fd == -ENOTDIR || t->fd == -ELOOP || t->fd == -ENAMETOOLONG) {
		t->status = 404;
	} else if (t->fd == -EACCES) {
		t->status = 403;
	} else {
		mk_log(i, MK_WARN, "cannot open a static file", "file=%s error=%s", f->name,
			strerror(t->fd < 0 ? -t->fd : errno));
	}
}

static off_t length_of(const struct transfer *t)
{
	return t->copy != NULL ? (off_t)t->copy->n : t->stat.st_size;
}

/* A copy takes the same way as a file, so that the worker serves others between two chunks. */
static void read_chunk(struct mk_inst *i, struct mk_store *, void *data)
{
	struct transfer *t = data;

	if (t->copy != NULL) {
		t->chunk_bytes = length_of(t) - t->offset < CHUNK ? length_of(t) - t->offset : CHUNK;
		memcpy(t->chunk, t->copy->bytes + t->offset, (size_t)t->chunk_bytes);
		return;
	}
	t->chunk_bytes = pread(t->fd, t->chunk, CHUNK, t->offset);
	if (t->chunk_bytes <= 0)
		mk_log(i, MK_WARN, "cannot read a static file", "file=%s error=%s", t->file.name,
			t->chunk_bytes < 0 ? strerror(errno) : "it was truncated");
}

/* ---- on the worker ---------------------------------------------------------------------- */

static void finish(struct transfer *t)
{
	if (t->fd >= 0)
		close(t->fd);
	mk_free(t->chunk);
	compressed_unref(t->copy);
	if (t->status == 404)
		static_file_not_found(t->http, t->req);
	else if (t->status == 301)
		static_file_add_slash(t->http, t->req);
	else
		t->http->answer(t->req);
}

static void send_chunk(struct mk_inst *i, void *data);

static void request_chunk(struct transfer *t)
{
	t->in_job = true;
	t->chunk_bytes = 0;
	mk_job(t->inst, read_chunk, send_chunk, t);
}

static void send_chunk(struct mk_inst *, void *data)
{
	struct transfer *t = data;
	bool is_writable;

	t->in_job = false;
	if (t->is_lost || t->chunk_bytes <= 0) {
		finish(t);
		return;
	}
	is_writable = t->http->send(t->req, (struct mk_str){ t->chunk, (size_t)t->chunk_bytes });
	t->offset += t->chunk_bytes;
	if (t->offset >= length_of(t))
		finish(t);
	else if (is_writable)
		request_chunk(t);
}

/* RFC 9110 13.2.2: If-None-Match takes precedence. */
static bool client_has_it(const struct transfer *t, const char *etag)
{
	const char *tags = t->http->header(t->req, "If-None-Match");
	const char *since = t->http->header(t->req, "If-Modified-Since");
	struct tm tm = { 0 };

	if (tags != NULL)
		return mk_streq(tags, "*") || strstr(tags, etag) != NULL;
	return since != NULL && mk_streq(strptime(since, HTTP_DATE, &tm), "") &&
		t->stat.st_mtime <= timegm(&tm);
}

/* Returns the status. */
static int set_validators(const struct transfer *t)
{
	const struct mk_http *h = t->http;
	char etag[64], date[64];
	struct tm tm;

	/* ctime, because archives and package managers give different versions the same mtime. */
	snprintf(etag, sizeof etag, "\"%llx-%lx-%llx\"", (unsigned long long)t->stat.st_ctime,
		(unsigned long)t->stat.st_ctim.tv_nsec, (unsigned long long)t->stat.st_size);
	/* A weak tag holds for both encodings, so a client keeps the one that it has. */
	h->set(t->req, "ETag", t->wants_gzip ? mk_arena_printf(h->arena(t->req), "W/%s", etag) : etag);
	if (gmtime_r(&t->stat.st_mtime, &tm) != NULL && strftime(date, sizeof date, HTTP_DATE, &tm) != 0)
		h->set(t->req, "Last-Modified", date);
	h->set(t->req, "Cache-Control",
		mk_arena_printf(h->arena(t->req), "max-age=%lld", (long long)(t->file.max_age_ms / 1000)));
	return client_has_it(t, etag) ? 304 : 200;
}

static void send_head(struct mk_inst *, void *data)
{
	struct transfer *t = data;
	const struct mk_http *h = t->http;

	t->in_job = false;
	if (t->status == 200)
		t->status = set_validators(t);
	h->status(t->req, t->status);
	if (t->status == 200) {
		h->set(t->req, "Content-Type", static_file_media_type(t->file.name));
		if (t->copy != NULL)
			h->set(t->req, "Content-Encoding", "gzip");
		h->begin(t->req, length_of(t));
	}
	if (t->status != 200 || t->is_lost || t->stat.st_size == 0 || h->method(t->req) == MK_HTTP_HEAD) {
		finish(t);
		return;
	}
	t->chunk = mk_alloc(CHUNK);
	request_chunk(t);
}

static void on_sent(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct transfer *t = *h->own(r);

	if (!t->in_job)
		request_chunk(t);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct transfer *t = *h->own(r);

	t->is_lost = true;
	if (!t->in_job)
		finish(t);
}

const struct mk_http_stream static_file_stream = { .size = sizeof static_file_stream, .sent = on_sent,
	.lost = on_lost };

static bool is_hidden(const char *name)
{
	return (name[0] == '.' && strncmp(name, ".well-known/", strlen(".well-known/")) != 0) ||
		strstr(name, "/.") != NULL;
}

void static_file_serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	const struct static_file *f)
{
	struct mk_arena *a = h->arena(r);
	struct transfer *t = mk_arena_alloc(a, sizeof *t);
	size_t n = strlen(f->name);

	if (f->folder != NULL && is_hidden(f->name)) {
		static_file_not_found(h, r);
		return;
	}
	*t = (struct transfer){ .inst = i, .http = h, .req = r, .status = 503, .fd = -1, .in_job = true,
		.is_index = f->index != NULL && (n == 0 || f->name[n - 1] == '/') };
	t->file = (struct static_file){ .max_age_ms = f->max_age_ms,
		.folder = f->folder != NULL ? mk_arena_strdup(a, f->folder) : NULL,
		.index = f->index != NULL ? mk_arena_strdup(a, f->index) : NULL,
		.name = mk_arena_printf(a, "%s%s", f->name, t->is_index ? f->index : "") };
	t->wants_gzip = is_compressible(t->file.name) && negotiate_gzip(h, r);
	*h->own(r) = t;
	mk_job(i, open_file, send_head, t);
}
