/*
 * convert/survey.h - a summary of the source in front of its data, so that the server can check it first
 *
 * A child process converts the source, and writes only a line for each account and room (MK_PORTABLE_SURVEY).
 */
#ifndef MK_CONVERT_SURVEY_H
#define MK_CONVERT_SURVEY_H

#include <meerkat/xml.h>

enum survey_use { SURVEY_OFF, SURVEY_IMPORT, SURVEY_SYNC };
extern enum survey_use survey_use;

/* Before the source is read. It returns in the child, and then in the parent once the child has ended. */
void survey_begin(void);
/* Whether this is the child. */
bool survey_is_running(void);

/* In the child. tag: of the account or room whose parts follow. */
void survey_open(const struct mk_elem *tag, const char *host);
void survey_note_file(int64_t modified_ms);
void survey_close(void);
_Noreturn void survey_end(void);

/* In the parent: passes the element to `write`, if there is one. */
void survey_write(void (*write)(const char *p, size_t n));

#endif
