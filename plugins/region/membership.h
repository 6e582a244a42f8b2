/*
 * membership.h - who this region is and which others exist, as it is stored and sent
 *
 * Plain values without state. Any thread.
 */
#ifndef REGION_MEMBERSHIP_H
#define REGION_MEMBERSHIP_H

#include <meerkat/server.h>

#include "codec.h"
#include "region.h"

#define REGION_PORT 5291
#define ADDRESSES_MAX 1024     /* bytes of one region's list */
#define HOST_MAX 254           /* with the final zero */
#define PEM_MAX 2048

/* Both numbers only grow. They follow the primary's clock, so that they also do after it was restored. */
struct member {
	int64_t generation;            /* older certificates don't count; 0: there is no such region */
	int64_t version;               /* of name and addresses */
	char name[REGION_NAME];
	char addresses[ADDRESSES_MAX + 1];     /* "HOST:PORT,[IPV6]:PORT" */
};

/* The generation of a removed region. Older versions keep it in their lists, but refuse its certificate. */
#define GENERATION_REMOVED (INT64_MAX / 4)

/* These numbers are stored. */
enum signing_stage {
	SIGNING_SETTLED,               /* there is no other secret */
	SIGNING_ANNOUNCED,             /* the other one signs next, when all regions accept it */
	SIGNING_CHANGED,               /* the other one has signed before */
};
/* The secrets for mk_server_signing_keys. */
struct signing {
	int64_t version;               /* as a member's; 0: the identity's secret has never been replaced */
	uint8_t stage;
	uint8_t current[MK_SERVER_SECRET], other[MK_SERVER_SECRET];
};

struct identity {
	region_id number;              /* REGION_NONE: there is no identity */
	int64_t generation;
	char ca[PEM_MAX];              /* the CA's certificate */
	char ca_key[PEM_MAX];          /* empty, except in the primary region */
	char certificate[PEM_MAX], key[PEM_MAX];
	uint8_t secret[MK_SERVER_SECRET];      /* the primary's, so that all regions derive the same keys */
};

struct membership {
	struct identity own;
	struct signing signing;
	struct member member[REGION_MAX + 1];  /* by number */
};

/* An empty one. */
struct membership *membership_new(void);
/* Wipes it, and clears *m. */
void membership_free(struct membership **m);
/* All of it, for the database and for tokens. */
void membership_put(struct mk_buf *w, const struct membership *m);
/* m is empty. False if the bytes are malformed. */
bool membership_get(struct reader *r, struct membership *m);
/* Only the members and the signing secrets, for other regions. */
void membership_put_members(struct mk_buf *w, const struct membership *m);
bool membership_get_members(struct reader *r, struct membership *m);
/* Copies what is newer in the members of from. True if that changed `into`. */
bool membership_merge(struct membership *into, const struct membership *from);
/* REGION_NONE if there is none. */
region_id membership_find(const struct membership *m, struct mk_str name);

/* The next generation or version. */
int64_t later_than(int64_t stamp);

bool name_is_valid(struct mk_str name);

/* HOST, HOST:PORT, IPV6 or [IPV6]:PORT. The default port is REGION_PORT. */
struct address { char host[HOST_MAX]; uint16_t port; };
/* Takes the first address off a list, which commas or line ends separate. False if it is not an address. */
bool address_next(struct mk_str *list, struct address *out);
/* Writes a list as struct member has it. False if it is empty, malformed or too long. */
bool addresses_format(struct mk_str list, char out[ADDRESSES_MAX + 1]);

/* The name in a region's certificate holds its number and generation. */
void subject_format(char out[HOST_MAX], region_id number, int64_t generation);
bool subject_parse(const char *subject, region_id *number_out, int64_t *generation_out);

#endif
