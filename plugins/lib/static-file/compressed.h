/*
 * static-file/compressed.h - gzip copies of files, which are made once and then kept in memory
 */
#ifndef STATIC_FILE_COMPRESSED_H
#define STATIC_FILE_COMPRESSED_H

#include <meerkat/plugin.h>
#include <sys/stat.h>

struct compressed {
	_Atomic uint32_t refs;
	size_t n;
	char bytes[];
};

/* From start(). */
int compressed_start(struct mk_inst *i);
/* A reference to the copy of an open file, or NULL if the file is to be sent as it is. Jobs only. */
struct compressed *compressed_get(struct mk_inst *i, int fd, const struct stat *s);
/* Takes a struct compressed, or NULL. Any thread. */
void compressed_unref(void *copy);

#endif
