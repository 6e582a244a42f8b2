/*
 * check/report.h - the findings of one run (public half: meerkat/check.h)
 *
 * A report belongs to the thread that fills it. All of it lives in its arena.
 */
#ifndef MK_CHECK_REPORT_H
#define MK_CHECK_REPORT_H

#include <meerkat/check.h>

struct mk_finding {
	struct mk_finding *next;
	enum mk_check_status status;
	const char *check, *subject, *text, *advice;   /* none is NULL          */
};

struct mk_check {
	struct mk_arena *arena;
	struct mk_finding *first, **tail;
	bool may_probe;
	int64_t timeout_ms;            /* of one probe                          */
	mk_usec deadline;              /* of the run                            */
};

struct mk_check *mk_check_new(void);
void mk_check_free(struct mk_check **c);
/* NULL if the plugin has none, or was built before there were any. */
const struct mk_checks *mk_plugin_checks(const struct mk_plugin *p);

#endif
