/*
 * store/call_size.c - see call_size.h
 */
#include "store/call_size.h"

#include "base/ban.h"

#define WANTED_USEC INT64_C(1000000)
#define TIMEOUT_USEC INT64_C(100000) /* a quicker failure is no time-out      */
#define SAFE_MAX (600 * INT64_C(1000000))
/* Only failures lead below this. A database that is far away takes long for any number of rows, and would
 * get fewer and fewer. */
#define USUAL_ROWS 1000
#define FEW_ROWS 16 /* their time says nothing about a row's */

static int64_t least(int64_t a, int64_t b)
{
	return a < b ? a : b;
}
static int64_t most(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

struct mk_call_size mk_call_size_initial(void)
{
	return (struct mk_call_size){ .rows = USUAL_ROWS, .safe_usec = SAFE_MAX };
}

void mk_call_size_note(struct mk_call_size *s, unsigned rows, int64_t usec, bool has_failed)
{
	if (has_failed) {
		if (usec >= TIMEOUT_USEC && rows > FEW_ROWS) {
			s->rows = (unsigned)most(least(s->rows, rows / 4), FEW_ROWS);
			s->safe_usec = usec / 2;
		}
		return;
	}
	/* The failure may have been an outage. */
	s->safe_usec = least(s->safe_usec + s->safe_usec / 16, SAFE_MAX);
	if (rows >= FEW_ROWS) {
		s->batch_rows += rows;
		s->batch_usec += usec;
	}
	if (rows < least(s->rows, USUAL_ROWS))
		return;

	int64_t safe = rows * s->safe_usec / (usec + 1);
	int64_t wanted = least(most(rows * WANTED_USEC / (usec + 1), USUAL_ROWS), safe);

	wanted = least(wanted, most(s->rows, 2 * (int64_t)rows));
	s->rows = (unsigned)most(least(wanted, MK_CALL_ROWS_MAX), FEW_ROWS);
}

void mk_call_size_end_batch(struct mk_call_size *s)
{
	if (s->batch_rows != 0)
		s->row_nsec = s->batch_usec * 1000 / s->batch_rows;
	s->batch_rows = s->batch_usec = 0;
}
