/*
 * account/maker.h - the core's side of meerkat/maker.h. Jobs only.
 */
#ifndef MK_ACCOUNT_MAKER_H
#define MK_ACCOUNT_MAKER_H

#include <meerkat/maker.h>

/* For a new grant: as mk_maker_check, and sets m->generation to the current one, or 0. -MK_EVERSION: no check
 * is possible, because the plugin of his token can't check names. */
int mk_maker_find(struct mk_store *st, struct mk_maker *m, const struct mk_maker_needs *needs);

/* For mk_region_core_answer: checks a maker for another region. */
int mk_maker_answer(struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out);

#endif
