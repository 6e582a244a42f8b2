/*
 * muc/regions.c - occupants whose account lives in another region
 *
 * They keep their seats through a cut, and what the room sends waits for them. They are removed if the cut
 * lasts too long, or if their session turns out to have ended without a word, as in a crash.
 */
#include "cluster.h"

#include <meerkat/region.h>

enum { ANSWER_MS = 30 * 1000 };

struct question { struct mk_jid *room, *client; int64_t since; };

static void answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;
	struct room *r = n == 1 && replies[0].err == -MK_EAGAIN ? room_peek(mk_entity_find(q->room)) : NULL;
	struct seat *s = r != NULL ? room_seat(r, q->client) : NULL;

	if (s != NULL && s->since == q->since)
		presence_gone(r, s);
	mk_jid_unref(&q->room);
	mk_jid_unref(&q->client);
	mk_free(q);
}

static void verify(const struct room *r, const struct seat *s)
{
	struct question *q = mk_alloc(sizeof *q);
	struct mk_jid *user = mk_jid_to_bare(s->jid);
	struct mk_cluster_msg m = still_in_message(r, s, user);

	*q = (struct question){ mk_jid_ref(r->jid), mk_jid_ref(s->jid), s->since };
	mk_region_ask(r->inst, &m, ANSWER_MS, answered, q);
	mk_jid_unref(&user);
}

void regions_reconcile(struct room *r, const struct mk_reconcile *ev)
{
	/* Backwards, because the last seat takes the place of one that is removed. */
	for (uint32_t k = r->seats_n; k-- > 0;) {
		struct seat *s = r->seats[k];
		struct mk_region_link link = mk_region_link_to(s->jid);
		bool is_last = r->seats_n == 1;

		if (link.outage == MK_OUTAGE_ROOMS) {
			presence_gone(r, s);
			if (is_last)
				return;        /* the room may be gone                  */
		} else if (link.healed_ms >= ev->since_ms && mk_domain_type(s->jid) != NULL) {
			verify(r, s);
		}
	}
}
