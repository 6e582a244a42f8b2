/*
 * muc/undecided.c - whom a room of an earlier release admits
 *
 * Its row does not say whether it is open to other servers. It stays open if somebody from one is among its
 * occupants, its members or its archive's senders, and likewise for this server's other domains. That is
 * stored when the room is first opened, so that later invitations and retention don't change it.
 */
#include "storage.h"

#include <meerkat/cursor.h>
#include <meerkat/svc/archive.h>

enum { BATCH = 200, RETRY_MS = 30 * 1000 };

/* A listed room admits everybody, and one with a password or for members keeps its people anyway. */
static bool depends_on_people(const struct config *c)
{
	return !c->admits_servers && !c->is_public && config_is_open(c);
}

static void widen(struct config *c, struct mk_str domain, const struct mk_jid *who)
{
	const enum origin origin = origin_of(who, domain);

	c->admits_servers |= origin == FROM_OTHER_SERVER;
	c->admits_domains = !c->admits_servers && (c->admits_domains || origin == FROM_OTHER_DOMAIN);
}

void undecided_note(struct config *c, struct mk_str domain, const struct mk_jid *who)
{
	if (c->is_undecided && depends_on_people(c))
		widen(c, domain, who);
}

/* ---- in jobs ------------------------------------------------------------------------- */

struct reading {
	struct config *conf;
	struct mk_str domain;
	int64_t oldest;
};

static void note_sender(void *arg, const struct mk_archive_entry *e)
{
	struct reading *x = arg;
	struct mk_jid *sender = NULL;

	if (x->oldest == 0 || e->id < x->oldest)
		x->oldest = e->id;
	if (e->with.n != 0 && mk_jid_parse(e->with, &sender) == 0)
		widen(x->conf, x->domain, sender);
	mk_jid_unref(&sender);
}

int undecided_read_archive(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct config *c)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &archive);
	struct reading x = { c, mk_claim_domain(room), 0 };
	int n = BATCH;

	while (svc != NULL && n == BATCH && depends_on_people(c)) {
		MK_SCRATCH(st);

		n = svc->recent(archive, st, room, x.oldest, BATCH, note_sender, &x);
	}
	c->has_read_archive = n >= 0;
	return n < 0 ? n : 0;
}

int undecided_load(struct mk_inst *i, struct mk_store *st, struct loaded *l)
{
	if (!l->conf.is_undecided)
		return 0;
	for (uint32_t k = 0; k < l->n; k++)
		if (l->affils[k].affil >= AFFIL_MEMBER)
			undecided_note(&l->conf, mk_strz(l->domain), l->affils[k].jid);
	return undecided_read_archive(i, st, l->jid, &l->conf);
}

/* ---- at the room's home -------------------------------------------------------------- */

/* A change needs a stanza, behind which the room's other stanzas wait. Repeats while storage fails. */
static void ask_to_decide(struct mk_inst *i, void *data)
{
	struct room *r = data;

	r->deciding = NULL;
	if (!r->conf.is_undecided)
		return;
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, r->jid);

	r->deciding = mk_timer_start(i, RETRY_MS, ask_to_decide, r);
	mk_elem_add(mk_stanza_root(s), "decide", NS_OPERATOR);
	mk_send(&s);
}

void undecided_open(struct room *r)
{
	/* Nothing needs storing then: the same follows at each load, and the next change writes it. */
	if (!depends_on_people(&r->conf) && !r->conf.admits_servers)
		r->conf.is_undecided = false;
	if (!r->conf.is_undecided)
		return;
	EACH_AFFIL(e, r)
		if (e->affil >= AFFIL_MEMBER)
			undecided_note(&r->conf, r->domain, e->jid);
	for (uint32_t k = 0; k < r->seats_n; k++)
		undecided_note(&r->conf, r->domain, r->seats[k]->jid);
	if (r->deciding == NULL)
		r->deciding = mk_timer_start(r->inst, 0, ask_to_decide, r);
}
