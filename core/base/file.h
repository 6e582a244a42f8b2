/*
 * base/file.h - reads text files in editors' encodings, and replaces files atomically
 *
 * Needs libc only, so that meerkatctl can use it, too.
 */
#ifndef MK_BASE_FILE_H
#define MK_BASE_FILE_H

#include <stddef.h>
#include <sys/types.h>

/*
 * Reads all of fd as UTF-8: a byte-order mark is left out, UTF-16 is converted (it is known by its
 * mark, or by the zeros in its first character). Other bytes stay as they are. What is read is not
 * left behind in freed memory.
 *
 * The text ends with a NUL that *n_out does not count; free() it. NULL with errno:
 * that of read(), EFBIG (more than max bytes), or EILSEQ (broken UTF-16).
 */
char *mk_file_text(int fd, size_t max, size_t *n_out);
/* A text for errno after a failed open() or mk_file_text. */
const char *mk_file_error(int error);
/* Atomically replaces the file with these n bytes, readable only by its owner, and syncs its content
 * and name. On failure, returns -1 with errno, and the file is unchanged. */
int mk_file_replace(const char *path, const void *p, size_t n);
/* Makes a folder unless it exists, and syncs its name. path has no slash at its end. 0, or -1 with errno. */
int mk_folder_make(const char *path, mode_t mode);

#endif
