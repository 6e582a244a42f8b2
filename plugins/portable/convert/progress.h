/*
 * convert/progress.h - how much of the source is written, and how long the rest will take
 *
 * The document is written as fast as the server stores it, so this is the progress of the import.
 */
#ifndef MK_CONVERT_PROGRESS_H
#define MK_CONVERT_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

enum progress_unit { PROGRESS_ACCOUNT, PROGRESS_MESSAGE, PROGRESS_UNITS };

/* descriptor: of a file whose start gets the current text, with a zero byte behind it. */
void progress_to(const char *descriptor);
bool progress_is_wanted(void);
/* The source has n more of them. */
void progress_expect(enum progress_unit unit, uint64_t n);
/* It counts only if some were expected. */
void progress_done(enum progress_unit unit, uint64_t n);

#endif
