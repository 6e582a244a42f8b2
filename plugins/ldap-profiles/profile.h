/*
 * ldap-profiles/profile.h - the fields that a directory has of a person, and their places in a vCard
 */
#ifndef LDAP_PROFILES_PROFILE_H
#define LDAP_PROFILES_PROFILE_H

#include <meerkat/plugin.h>

/* Who may read a field: everybody, or only the users of the same domain. */
enum audience { PUBLIC, PRIVATE };

/* Id, setting, its default, audience, the vCard's element, the element in that, and words for the manual. */
#define PROFILE_FIELDS(X) \
	X(NAME, "full_name", "displayName|cn", PUBLIC, "FN", NULL, "full name") \
	X(FAMILY, "family_name", "sn", PUBLIC, "N", "FAMILY", "family name") \
	X(GIVEN, "given_name", "givenName", PUBLIC, "N", "GIVEN", "given name") \
	X(MIDDLE, "middle_name", NULL, PUBLIC, "N", "MIDDLE", "middle name") \
	X(NICKNAME, "nickname", NULL, PUBLIC, "NICKNAME", NULL, "nickname") \
	X(TITLE, "title", "title", PUBLIC, "TITLE", NULL, "job title") \
	X(ROLE, "role", NULL, PUBLIC, "ROLE", NULL, "role") \
	X(ORGANIZATION, "organization", "o|company", PUBLIC, "ORG", "ORGNAME", "organization") \
	X(UNIT, "unit", "ou|department", PUBLIC, "ORG", "ORGUNIT", "department") \
	X(WEBSITE, "website", NULL, PUBLIC, "URL", NULL, "website") \
	X(DESCRIPTION, "description", NULL, PRIVATE, "DESC", NULL, "description") \
	X(EMAIL, "email", "mail", PRIVATE, "EMAIL", "USERID", "e-mail address") \
	X(PHONE, "phone", "telephoneNumber", PRIVATE, "TEL", "NUMBER", "phone number") \
	X(BIRTHDAY, "birthday", NULL, PRIVATE, "BDAY", NULL, "birthday") \
	X(STREET, "street", NULL, PRIVATE, "ADR", "STREET", "street") \
	X(CITY, "city", NULL, PRIVATE, "ADR", "LOCALITY", "city") \
	X(STATE, "state", NULL, PRIVATE, "ADR", "REGION", "state or province") \
	X(POSTCODE, "postcode", NULL, PRIVATE, "ADR", "PCODE", "postcode") \
	X(COUNTRY, "country", NULL, PRIVATE, "ADR", "CTRY", "country")
#define PROFILE_FIELD_ID(id, ...) F_##id,
enum field { PROFILE_FIELDS(PROFILE_FIELD_ID) FIELDS };

struct profile {
	struct mk_str field[FIELDS];   /* n 0: the directory has none           */
	struct mk_str emails;          /* for the search: all, one a line, if there are several */
	int64_t photo;                 /* photo_digest(); 0: likewise           */
};

/* For storage. */
struct mk_str profile_write(struct mk_arena *a, const struct profile *p);
/* Text that is no profile gives an empty one. */
struct profile profile_read(struct mk_arena *a, struct mk_str text);

/* A copy that can be changed. vcard NULL: an empty one. */
struct mk_elem *vcard_copy(struct mk_arena *a, const struct mk_elem *vcard);
/* Gives the vCard the profile's fields for one audience. Returns whether that has changed it. */
bool profile_apply(const struct profile *p, enum audience audience, struct mk_elem *vcard);
/* Removes the public fields that `old` had and `now` lacks, unless the user has changed them. Likewise. */
bool profile_withdraw(const struct profile *old, const struct profile *now, struct mk_elem *vcard);

/* The element PHOTO; NULL if the bytes are no JPEG, PNG or GIF. */
struct mk_elem *photo_new(struct mk_arena *a, struct mk_str bytes);
/* These two take NULL. */
const struct mk_elem *photo_of(const struct mk_elem *vcard);
int64_t photo_digest(const struct mk_elem *photo);
/* Replaces the vCard's photos; NULL removes them. Returns whether that has changed it. */
bool photo_apply(const struct mk_elem *photo, struct mk_elem *vcard);

#endif
