/*
 * store/journal_marks.h - marks that keep a replay from repeating a message that somebody else has
 *
 * Releases up to 0.2.0 take them for damaged, and replay the message.
 */
#ifndef MK_STORE_JOURNAL_MARKS_H
#define MK_STORE_JOURNAL_MARKS_H

#include "xml/stanza.h"

/* A flag with MK_STAGE_ACCEPTED: a client of the recipient has acknowledged the message. As a stage for
 * mk_journal_set_stage, it changes only an accepted record. */
enum { MK_STAGE_RECEIVED = 32 };

/* The stage after a change. MK_STAGE_RECIPIENT_ONLY stays, and so does that flag while it applies. */
static inline uint8_t mk_stage_changed(uint8_t before, uint8_t change)
{
	bool is_accepted = (before & ~(MK_STAGE_RECIPIENT_ONLY | MK_STAGE_RECEIVED)) == MK_STAGE_ACCEPTED;

	if (change == MK_STAGE_RECEIVED)
		return is_accepted ? before | change : before;
	if (is_accepted && (change & ~MK_STAGE_RECIPIENT_ONLY) == MK_STAGE_ACCEPTED)
		return before | change;
	return change | (before & MK_STAGE_RECIPIENT_ONLY);
}

/* Replaces that flag in all records of the frozen journal by a stage that every release knows. */
void mk_journal_replace_received(uint8_t stage);
/* See mk_stanza_set_tentative. */
void mk_journal_set_tentative(const struct mk_stanza *s, bool is_tentative);

#endif
