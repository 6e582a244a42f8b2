/*
 * convert/marks.h - how far the server has each archive of this source
 *
 * A mark is the key of a row, such that the server has stored all rows of the archive up to it. The server
 * sends its marks on standard output, which is then a socket, and gets new ones in the document. With a mark
 * comes the digest of changes.h, if nothing of that name has changed in the server since.
 */
#ifndef MK_CONVERT_MARKS_H
#define MK_CONVERT_MARKS_H

#include "../inner.h"

struct mark {
	int64_t key;   /* 0: it has none */
	bool is_valid; /* the source has that row, so the rows before it are not read */
	char digest[MK_PORTABLE_DIGEST_DIGITS + 1]; /* or "" */
};

enum marks_use {
	MARKS_OFF,
	MARKS_SYNC,  /* an archive is read if it has rows behind its mark */
	MARKS_QUICK, /* for `import verify --quick` */
	MARKS_FULL,  /* all is read, and gets new marks */
};
extern enum marks_use marks_use;

/* Receives the marks, and keeps those of the SQL source with this name. NULL: another kind of source, which
 * has only digests. Only the first call counts. */
void marks_begin(const char *source);
void marks_end(void);
bool marks_exist(void);
/* As the server stores it. */
const char *marks_source(void);
/* A text that the server stores nowhere; NULL if it takes no digests. */
const char *marks_secret(void);
/* All zero if there is none. Without a host, name is the whole address. */
struct mark mark_of(const char *host, const char *name);
void mark_set_valid(const char *host, const char *name, bool is_valid);

/* Within an account or a room: marks_open before its archive is written, marks_note before each row of it,
 * and marks_put and marks_close at the end. */
void marks_open(const char *host, const char *name);
void marks_note(int64_t key, int64_t wall_ms);
/* Whether marks_note has announced the message that is written now. */
bool marks_take_row(void);
/* Whether any of them lies behind the server's mark. */
bool marks_has_new_rows(void);
void marks_put(void);
void marks_close(void);

#endif
