/*
 * base/file.h - reads whole files, and replaces files atomically
 *
 * Needs only libc and libunistring, so that meerkatctl can use it, too.
 */
#ifndef MK_BASE_FILE_H
#define MK_BASE_FILE_H

#include <stddef.h>
#include <sys/types.h>

/*
 * Reads all of fd, and leaves nothing of it behind in freed memory. The result ends with a NUL that *n_out
 * does not count; free() it. NULL with errno: that of read(), or EFBIG (more than max bytes).
 */
char *mk_file_bytes(int fd, size_t max, size_t *n_out);
/* The same for a secret or a key that a person has saved: skips UTF-8's byte-order mark. EILSEQ: UTF-16. */
char *mk_file_secret(int fd, size_t max, size_t *n_out);
/* The same for text. EILSEQ: it is not UTF-8, or has a NUL. */
char *mk_file_text(int fd, size_t max, size_t *n_out);
/* A text for errno after a failed open() or one of these functions. */
const char *mk_file_error(int error);
/* Atomically replaces the file with these n bytes, readable only by its owner, and syncs its content
 * and name. On failure, returns -1 with errno, and the file is unchanged. */
int mk_file_replace(const char *path, const void *p, size_t n);
/* Makes a folder unless it exists, and syncs its name. path has no slash at its end. 0, or -1 with errno. */
int mk_folder_make(const char *path, mode_t mode);

#endif
