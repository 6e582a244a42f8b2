/*
 * meerkat/io.h - whole reads and writes, durable names, and other programs
 *
 * All of these block, so don't call them on a worker. On failure they return -1, and set errno.
 */
#ifndef MK_IO_H
#define MK_IO_H

#include <sys/types.h>
#include <meerkat/types.h>

MK_BEGIN_DECLS

struct mk_buf;

/* As an offset: the descriptor's own position, which a pipe or a socket needs. */
#define MK_NO_OFFSET INT64_C(-1)

/* Returns n, or less if the file ends before. */
MK_API ssize_t mk_read_fully(int fd, void *p, size_t n, int64_t offset);
MK_API int mk_write_fully(int fd, const void *p, size_t n, int64_t offset);
/* Appends all that is left in fd to b. After a failure, b has what was read until then. */
MK_API int mk_buf_read(struct mk_buf *b, int fd);

/* Makes the names in a folder survive a power cut. A relative path starts at the folder `at`, or AT_FDCWD. */
MK_API int mk_sync_folder(int at, const char *path);
/* The same for the folder that holds path. */
MK_API int mk_sync_name(const char *path);

/* Starts argv[0] with default signal handling, and with in and out as its standard input and output. A
 * helper gets a process group of its own, and no other descriptor but standard error. Another program is
 * looked up in PATH, unless its name has a slash. Returns the process, for which the caller has to wait. */
MK_API pid_t mk_spawn(const char *const *argv, int in, int out, bool is_helper);
/* Starts a program that is no helper, and sets *output to a pipe with its standard output. */
MK_API pid_t mk_spawn_reading(const char *const *argv, int *output);

MK_END_DECLS
#endif
