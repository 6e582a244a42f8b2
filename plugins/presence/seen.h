/*
 * presence/seen.h - the clients of others that an account has seen available
 *
 * A node of a cluster keeps this for lost.c and reconcile.c. Other servers keep only the clients in other
 * regions, for regions.c. On the account's home worker.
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
	HIDDEN,                        /* the user was told that it is unavailable */
};
enum seen_kind {
	LOCAL_CONTACT,
	LOCAL_DIRECTED,                /* of an account here that is no contact */
	FEDERATED_CONTACT,             /* on another server, or at a gateway    */
	OTHER_REGION,                  /* of an account there, contact or not   */
};
struct seen_client {
	struct mk_jid *jid;            /* ref                                   */
	uint32_t since_ms;             /* of the state; THERE: of its last presence */
	uint32_t state : 2, kind : 2;
	uint32_t is_unconfirmed : 1;   /* a new session of the user has not got its presence yet */
	uint32_t hash : 27;            /* seen_hash of its presence; 0: sessions may differ */
};

struct seen {
	struct mk_list node;           /* lost.c: in its worker's ring          */
	struct mk_inst *inst;
	const struct mk_jid *user;     /* the entity's                          */
	uint32_t losses, meetings;     /* lost.c: the worker's, at the last look */
	bool has_doubts;
	uint32_t probed_ms;            /* when reconcile.c probed other servers; 0: never */
	uint32_t n, size;
	struct seen_client *v;         /* sorted by mk_jid_hash, which ignores the resource */
};

enum { FEDERATED_ANSWER_MS = 10000 };  /* for a probe to another server         */

static inline uint32_t seen_now_ms(void) { return (uint32_t)(mk_now_usec() / 1000); }

/* ---- seen.c ------------------------------------------------------------------------ */

struct seen *seen_of(struct mk_inst *i, struct mk_entity *e);
struct seen *seen_peek(const struct mk_entity *e);
/* The next client of an account from index *at on, or NULL. Begin with *at 0. Advances *at. */
struct seen_client *seen_next(const struct seen *s, const struct mk_jid *account, uint32_t *at);
void seen_become(struct seen_client *c, enum seen_state state);
void seen_forget(struct seen *s, uint32_t at);
/* Probes a contact on another server or in another region. Clients that don't answer become unavailable. */
void seen_probe(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *contact);
/* Of what a presence says, without its addresses and delay stamps. Never 0. */
uint32_t seen_hash(const struct mk_stanza *presence);

/* ---- lost.c ------------------------------------------------------------------------ */

void lost_add(struct seen *s);
void lost_remove(struct seen *s);
/* s has clients that are DOUBTED or PROBED. */
void lost_watch(struct seen *s);

/* ---- reconcile.c, regions.c -------------------------------------------------------- */

struct mk_reconcile;
/* The content of directed presence is not kept, so this is what an answer to a probe would say. */
void reconcile_send_again(const struct mk_session *s, const struct mk_jid *to);
void regions_reconcile(struct mk_inst *i, const struct mk_reconcile *r);

#endif
