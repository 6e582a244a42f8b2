/*
 * meerkat/svc/files.h - "svc:files/1": remote file storage
 *
 * All functions are for jobs only, since they may wait for another server. They take the instance
 * that mk_service_get gave, and return 0, or -MK_ENOENT, -MK_EIO; what was wrong is in the log. A
 * name is UTF-8, with slashes between its parts; the first part is the plugin's own.
 */
#ifndef MK_SVC_FILES_H
#define MK_SVC_FILES_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_files_entry { const char *name; int64_t written_ms; };
struct mk_files_svc {
	uint32_t size;
	/* Stores a file of the given size, read from the start of fd. */
	int (*put)(struct mk_inst *i, const char *name, int fd, int64_t bytes);
	/* Reads up to max bytes from offset `at` into p. *n_out is the number of bytes read. */
	int (*get)(struct mk_inst *i, const char *name, int64_t at, char *p, size_t max, size_t *n_out);
	/* Also 0 if there was none of that name. */
	int (*remove)(struct mk_inst *i, const char *name);
	/* Lists one page of the names that begin with prefix and sort after `after` ("": from the
	 * start), in order, allocated in a. *n_out is 0 at the end. */
	int (*list)(struct mk_inst *i, struct mk_arena *a, const char *prefix, const char *after,
		struct mk_files_entry **out, uint32_t *n_out);
	/* These make no request, and return a URL in a. Where a file is, if it is public. */
	const char *(*url)(struct mk_inst *i, struct mk_arena *a, const char *name);
	/* A URL to which anybody may PUT a file of exactly this size and media type ("": any), valid
	 * for `seconds`. */
	const char *(*put_url)(struct mk_inst *i, struct mk_arena *a, const char *name, const char *type,
		int64_t bytes, int64_t seconds);
	/* May be NULL. Where clients get a public file, if that can differ from `url`. */
	const char *(*public_url)(struct mk_inst *i, struct mk_arena *a, const char *name);
};

MK_END_DECLS
#endif
