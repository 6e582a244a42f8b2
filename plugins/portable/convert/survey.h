/*
 * convert/survey.h - a summary of the source in front of its data, so that the server can check it first
 *
 * A child process converts the source, and writes a line for each account and room (MK_PORTABLE_SURVEY). For
 * a sync it also keeps the document, which has only the names that have changed. The parent converts the
 * source again only if that is too large.
 */
#ifndef MK_CONVERT_SURVEY_H
#define MK_CONVERT_SURVEY_H

#include <meerkat/xml.h>

/* PARTIAL: a sync that goes on without the parts that can't be read. */
enum survey_use { SURVEY_OFF, SURVEY_IMPORT, SURVEY_SYNC, SURVEY_PARTIAL };
extern enum survey_use survey_use;

/* Before the source is read. It returns in the child, and then in the parent if there is more to do. */
void survey_begin(void);
/* Whether this is the child. */
bool survey_is_running(void);
/* False in a child that keeps no document. */
bool survey_needs_document(void);

/* In the child. tag: of the account or room whose parts follow. */
void survey_open(const struct mk_elem *tag, const char *host);
/* parent: the name of the element around e. */
void survey_count(const char *parent, const struct mk_elem *e);
void survey_note_file(int64_t modified_ms);
void survey_close(void);
/* The next bytes of the document. root_size: where the survey belongs in it, or 0. */
void survey_keep(const char *p, size_t n, size_t root_size);
_Noreturn void survey_end(void);

/* In the parent: writes the element, if there is one. */
void survey_write(void);

/* A part of the source that SURVEY_PARTIAL can do without. lost: words of MK_PORTABLE_UNREAD. */
struct source_part {
	const char *name, *lost;
};
/* If the child fails from now on, this part is the cause; NULL: none is. Returns the former one. */
const struct source_part *survey_blame(const struct source_part *part);
/* Whether the part of this name is to be left out, and whether any is. */
bool survey_skips(const char *name);
bool survey_has_skipped(void);

#endif
