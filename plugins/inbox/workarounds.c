/*
 * inbox/workarounds.c - what differs with `compatibility: mongooseim`
 */
#include "workarounds.h"

struct mk_workaround wa_bin_rooms = MK_WORKAROUND("inbox.bin-rooms", 0,
	"A MUC Light room that the user leaves moves to the bin until the user is back.");
struct mk_workaround wa_counts = MK_WORKAROUND("inbox.counts", 0,
	"Retractions and notices of MUC Light are unread messages, and only a marker for the last message "
	"lowers the count.");
struct mk_workaround wa_microseconds = MK_WORKAROUND("inbox.microseconds", 0,
	"Times have microseconds, also where a query compares them.");
struct mk_workaround wa_form_errors = MK_WORKAROUND("inbox.form-errors", 0,
	"The error for a wrong form ends with `field=` and `value=`.");
struct mk_workaround wa_addressee = MK_WORKAROUND_REF("muc.addressee");

struct mk_workaround *const workarounds[] = { &wa_bin_rooms, &wa_counts, &wa_microseconds, &wa_form_errors,
	&wa_addressee, NULL };
