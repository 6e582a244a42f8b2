/*
 * search/people.h - one search in all regions (meerkat/carry.h)
 */
#ifndef SEARCH_PEOPLE_H
#define SEARCH_PEOPLE_H

#include <meerkat/plugin.h>
#include <meerkat/svc/vcard.h>

#define PEOPLE_MAX 10000               /* the highest limit of a search         */

struct people {
	struct mk_vcard_person *v;     /* in the search's order; in the job's arena */
	uint32_t n;
	bool has_more;                 /* the limit has ended it                */
	bool is_partial;               /* a region did not answer               */
};

int people_start(struct mk_inst *i);
/* In a job. A search without any word finds nobody. Returns 0, or the error of this region. */
int people_find(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const struct mk_vcard_search *s,
	struct people *out);

#endif
