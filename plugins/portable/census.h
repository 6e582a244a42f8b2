/*
 * portable/census.h - how much an account or a room has of the data that must not vanish in bulk
 *
 * meerkat-convert counts it for its survey, and an import for the baseline. check.c compares the two.
 */
#ifndef MK_PORTABLE_CENSUS_H
#define MK_PORTABLE_CENSUS_H

#include <meerkat/xml.h>

/* These numbers are stored. Waiting messages and requests turn over by themselves, so they are no kind. */
enum { CENSUS_CONTACTS, CENSUS_BLOCKS, CENSUS_ITEMS, CENSUS_MEMBERS, CENSUS_KINDS };
struct census_kind {
	const char *attribute; /* in the survey */
	const char *what;      /* for people */
	const char *element;   /* as MK_PORTABLE_LACKS names it */
};
extern const struct census_kind census_kinds[CENSUS_KINDS];

/* Times are in ms since 1970, or 0. */
struct census {
	uint32_t n[CENSUS_KINDS];
	int64_t oldest_ms; /* of the archived and the waiting messages */
	int64_t newest_ms; /* of the archived ones */
	int64_t active_ms; /* the last activity */
	int64_t keys;      /* a digest of the first salted key, or 0 */
};

/* Adds e and all that it contains. parent: the name of the element around it. */
void census_add(struct census *c, const char *parent, const struct mk_elem *e);
/* Adds the keys that ejabberd writes in the place of a password, which may be NULL. */
void census_add_password(struct census *c, const char *password);
/* The time of an archived or a waiting message, or of an inbox's entry; INT64_MAX if it has none. */
int64_t import_time_of(const struct mk_elem *m);

#endif
