/*
 * store/segment_load.h - reads the journal's files at the start
 */
#ifndef MK_STORE_SEGMENT_LOAD_H
#define MK_STORE_SEGMENT_LOAD_H

#include "store/segment.h"

typedef void mk_segment_load_fn(void *arg, mk_mark *record, const struct mk_record_data *d);
/*
 * Calls fn for each valid record that is not retired, file by file, in order. Files without one are removed.
 * The live records of a version 1 file are copied to a new file; the old one stays as an empty segment.
 * Damage is logged, and *damaged_out counts the files that have some. 0, -MK_EVERSION, or -MK_EIO if a file
 * can't be read: its records must not be taken for lost.
 */
int mk_segments_load(struct mk_segments *s, mk_segment_load_fn *fn, void *arg, unsigned *damaged_out,
	struct mk_diag *d);

#endif
