/*
 * meerkat/svc/files.h - "svc:files/1": a place for files outside this machine, for plugins that keep
 * some; since 1.48
 *
 * Who offers it may wait for another server: jobs only, for all functions. They take the instance that
 * mk_service_get gave, and return 0, or -MK_ENOENT, -MK_EIO; what was wrong is in the log. A name is
 * UTF-8, with slashes between its parts; the first part is the plugin's own.
 */
#ifndef MK_SVC_FILES_H
#define MK_SVC_FILES_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_files_entry { const char *name; int64_t written_ms; };
struct mk_files_svc {
	uint32_t size;
	/* Writes a file of so many bytes, which are read from fd from its beginning. */
	int (*put)(struct mk_inst *i, const char *name, int fd, int64_t bytes);
	/* Up to max bytes from at on into p; *n_out is how many there were. */
	int (*get)(struct mk_inst *i, const char *name, int64_t at, char *p, size_t max, size_t *n_out);
	/* Also 0 if there was none of that name. */
	int (*remove)(struct mk_inst *i, const char *name);
	/* Some of the names that begin with prefix and come behind after ("": all), in order; they live in
	 * a. *n_out 0: there are no more. */
	int (*list)(struct mk_inst *i, struct mk_arena *a, const char *prefix, const char *after,
		struct mk_files_entry **out, uint32_t *n_out);
	/* Since 1.67; these make no request, and return a URL in a. Where a file is, if it is public. */
	const char *(*url)(struct mk_inst *i, struct mk_arena *a, const char *name);
	/* Where anybody may PUT exactly so many bytes of this media type ("": any), for so many seconds. */
	const char *(*put_url)(struct mk_inst *i, struct mk_arena *a, const char *name, const char *type,
		int64_t bytes, int64_t seconds);
};

MK_END_DECLS
#endif
