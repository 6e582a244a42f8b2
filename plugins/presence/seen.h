/*
 * presence/seen.h - the clients of others that an account has seen available
 *
 * A node of a cluster keeps this for lost.c. Any server keeps the clients in other regions, for regions.c.
 * On the account's home worker.
 */
#ifndef PRESENCE_SEEN_H
#define PRESENCE_SEEN_H

#include <meerkat/list.h>

#include "presence.h"

/* The numbers are packed. */
enum seen_state {
	THERE,
	DOUBTED,                       /* its node is lost                      */
	PROBED,                        /* a probe is unanswered                 */
};
enum seen_kind {
	LOCAL_CONTACT,
	OTHER_REGION,                  /* of an account there, contact or not   */
};
struct seen_client {
	struct mk_jid *jid;            /* ref                                   */
	uint32_t since_ms;             /* of the state; THERE: of its last presence */
	uint32_t state : 2, kind : 1;
	uint32_t is_unconfirmed : 1;   /* a session of the user lacks its presence */
	uint32_t hash : 27;            /* of its presence; 0: sessions may differ */
};

struct seen {
	struct mk_list node;           /* lost.c: in its worker's ring          */
	struct mk_inst *inst;
	const struct mk_jid *user;     /* the entity's                          */
	uint32_t losses;               /* lost.c: the worker's, at the last look */
	bool has_doubts;
	uint32_t probed_ms;            /* of the last seen_send_probe; 0: never */
	uint32_t n;
	struct seen_client *v;         /* sorted by mk_jid_hash, which ignores the resource */
};

enum { ANSWER_MS = 3000 };             /* for a probe                           */
enum { REGION_ANSWER_MS = 10000 };     /* for a probe to another region         */

static inline uint32_t seen_now_ms(void) { return (uint32_t)(mk_now_usec() / 1000); }

/* ---- seen.c ------------------------------------------------------------------------ */

struct seen *seen_of(struct mk_inst *i, struct mk_entity *e);
struct seen *seen_peek(const struct mk_entity *e);
/* The next client of an account from index *at on, or NULL. Begin with *at 0. Advances *at. */
struct seen_client *seen_next(const struct seen *s, const struct mk_jid *account, uint32_t *at);
void seen_become(struct seen_client *c, enum seen_state state);
void seen_forget(struct seen *s, uint32_t at);
/* Whether a session of e would be shown the contact's answer. */
bool seen_may_probe(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact);
/* Of the answer, clients are shown only what is new to them. */
void seen_send_probe(struct seen *s, const struct mk_jid *contact);
/* Probes a contact in another region. Clients that don't answer become unavailable. */
void seen_probe(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *contact);

/* ---- lost.c ------------------------------------------------------------------------ */

void lost_add(struct seen *s);
void lost_remove(struct seen *s);
/* s has clients that are DOUBTED or PROBED. */
void lost_watch(struct seen *s);

/* ---- failover.c -------------------------------------------------------------------- */

/* Has the home of client send unavailable presence to contact, unless contact can see that session. */
void failover_verify(struct mk_inst *i, const struct mk_jid *client, const struct mk_jid *contact);

#endif
