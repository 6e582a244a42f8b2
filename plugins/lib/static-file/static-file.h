/*
 * static-file/static-file.h - answers a GET or HEAD request with a file
 *
 * Call these on the request's worker, from a route whose stream is static_file_stream. Each of them
 * takes the request. Jobs open, read and compress the file; a response holds one descriptor and 64 KB.
 */
#ifndef STATIC_FILE_H
#define STATIC_FILE_H

#include <meerkat/svc/http.h>

struct static_file {
	/* The file must be below this folder after symbolic links are resolved, and must not be hidden.
	 * NULL: name is a whole path that the client had no say in. */
	const char *folder;
	const char *name;
	const char *index;             /* the file that stands for a folder, or NULL */
	int64_t max_age_ms;
};

extern const struct mk_http_stream static_file_stream;

/* From start() of a plugin that calls static_file_serve. */
int static_file_start(struct mk_inst *i);
/* By the extension of the name. Any thread. */
const char *static_file_media_type(const char *name);

/* f and its strings are copied. */
void static_file_serve(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	const struct static_file *f);
/* Answers with text from memory. name only selects the media type. */
void static_file_serve_text(const struct mk_http *h, struct mk_http_req *r, const char *name,
	const char *text);
void static_file_not_found(const struct mk_http *h, struct mk_http_req *r);
/* Redirects to the request's path with a trailing slash. */
void static_file_add_slash(const struct mk_http *h, struct mk_http_req *r);

#endif
