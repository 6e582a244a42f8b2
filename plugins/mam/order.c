/*
 * mam/order.c - ids enter an account's archive in ascending order
 *
 * A client reads on from the last id that it has seen, so it never finds a row that arrives later with
 * a lower id. A message gets its id at its sender's home, and others can overtake it from there: while it
 * waits for a job, in a mailbox, or in the journal. Such a message gets a new id for its recipient
 * (mk_ev_accept).
 *
 * Runs at the account's home. Each worker remembers the highest ids in a table of fixed size. For an
 * account that has lost its place the answer may be too high, which only costs a new id.
 */
#include <meerkat/compact.h>
#include <meerkat/delivery.h>

#include "mam.h"

#define NS_MUC_USER "http://jabber.org/protocol/muc#user"
#define PLACES 4096

struct place {
	uint64_t account;              /* mk_jid_hash                           */
	int64_t newest;                /* of this account                       */
	int64_t evicted;               /* the highest id of all earlier ones    */
};
struct table { struct place *places; };
static uint32_t table_slot;

static void table_fini(void *data) { mk_free(((struct table *)data)->places); }

int order_load(struct mk_module *m)
{
	/* A new process may begin with an empty table: no message is under way during an upgrade. */
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_WORKER | MK_SLOT_REBUILT,
		.bytes = sizeof(struct table), .fini = table_fini };

	return mk_slot_register(m, &slot, &table_slot);
}

static struct place *place_of(uint64_t account)
{
	struct table *t = mk_worker_slot(table_slot);

	if (t->places == NULL)
		t->places = mk_alloc_sparse(PLACES * sizeof *t->places);
	return &t->places[(account >> 32 ^ account) % PLACES];
}

void order_note(const struct mk_jid *account, int64_t id)
{
	uint64_t hash = mk_jid_hash(account);
	struct place *p = place_of(hash);

	if (p->account != hash)
		*p = (struct place){ .account = hash, .newest = p->evicted,
			.evicted = p->newest > p->evicted ? p->newest : p->evicted };
	if (id > p->newest)
		p->newest = id;
}

int order_find(const struct mk_jid *account, int64_t id)
{
	uint64_t hash = mk_jid_hash(account);
	const struct place *p = place_of(hash);

	if (id > p->newest)
		return -MK_ENOENT;
	return p->account == hash && id == p->newest && id != p->evicted ? 0 : -MK_EAGAIN;
}

/* Whether the same id comes to this archive more than once, and must make one row: from both sides of a
 * message to oneself, or from a room that sends a private message to each client. */
static bool may_repeat(const struct mk_ev_stanza *ev)
{
	return mk_jid_bare_eq(ev->from, ev->to) || (!mk_jid_is_bare(ev->from) && !mk_jid_is_bare(ev->to) &&
		mk_domain_type(ev->from) == NULL &&
		mk_elem_child(mk_stanza_elem(ev->stanza), "x", NS_MUC_USER) != NULL);
}

void order_accept(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_archived)
{
	int64_t newest = 0;

	if (is_archived && !may_repeat(ev)) {
		uint64_t hash = mk_jid_hash(ev->to);
		const struct place *p = place_of(hash);
		newest = p->account == hash ? p->newest : p->evicted;
		if (newest == 0)
			newest = 1;            /* unknown, but the order matters        */
	}
	if (mk_ev_accept(ev, newest))
		mk_metric_add(i, OVERTAKEN, 1);
}
