/*
 * convert/marks.h - how far the server has each archive of this source
 *
 * A mark is the key of a row, such that the server has stored all rows of the archive up to it. The server
 * sends its marks on standard output, which is then a socket, and gets new ones in the document.
 */
#ifndef MK_CONVERT_MARKS_H
#define MK_CONVERT_MARKS_H

#include <meerkat/buf.h>
#include <meerkat/map.h>

struct mark {
	struct mk_map_item item;
	int64_t key;
	bool is_valid;           /* the source has that row, so the rows before it are not read */
	struct mk_buf retracted; /* SQL conditions, one in a line, for the older rows that are read too */
	char address[];
};

enum marks_use {
	MARKS_OFF,
	MARKS_SYNC,  /* an archive is read if it has rows behind its mark */
	MARKS_QUICK, /* the marked row of each archive is read too */
	MARKS_FULL,  /* all is read, and gets new marks */
};
extern enum marks_use marks_use;

/* Receives the marks, and keeps those of the source with this name. */
void marks_begin(const char *source);
void marks_end(void);
bool marks_exist(void);
/* NULL if it has none. */
struct mark *mark_of(const char *host, const char *name);

/* Within an account or a room: marks_open before its archive is written, marks_note for each row of it, and
 * marks_put at the end. */
void marks_open(const char *host, const char *name);
void marks_note(int64_t key, int64_t wall_ms);
void marks_put(void);

#endif
