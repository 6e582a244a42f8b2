/*
 * mam/undecided.c - messages of which it is not known yet whether they are to be archived
 *
 * That depends on lookups: whether the account exists, its preferences, its roster. If one fails, the message
 * is delivered as usual, but its row goes into a table of its own. Nobody reads the owner's archive before
 * those rows are decided, so they keep their places. The rest of them are decided every few seconds.
 */
#include <meerkat/address_state.h>
#include <meerkat/append.h>
#include <meerkat/reconcile.h>
#include <meerkat/svc/offline.h>
#include <meerkat/svc/roster.h>
#include <pthread.h>
#include <stdatomic.h>

#include "mam.h"

#define PAGE   200
#define OWNERS 200                     /* in a step                             */

enum { DOMAIN, USER, ID, PEER, FLAGS, ADDRESS, STANZA, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[ID] = { "id", MK_INT, MK_COL_SORT },
	[PEER] = { "peer", MK_TEXT, 0 },
	[FLAGS] = { "flags", MK_INT, 0 },
	[ADDRESS] = { "address", MK_TEXT, 0 },         /* the peer, with its resource */
	[STANZA] = { "stanza", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table archive_undecided = { .size = sizeof archive_undecided, .version = 1,
	.name = "archive_undecided", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(0), .feature = "archive", .addresses = MK_ADDRESSES(
		{ "peer address stanza", MK_ADDRESS_KEPT, "the archive of another user or of a room" }) };

/* They differ while the table may have rows. An earlier process may have left some. */
static _Atomic uint64_t appended = 1, found_empty;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* held while a page is moved */

int wants_archived(struct mk_inst *i, struct mk_store *st, const struct prefs *p, const struct mk_jid *mine,
	const struct mk_jid *other)
{
	const struct prefs in_effect = prefs_in_effect(i, p);
	const struct mk_roster_svc *svc;
	struct mk_jid *account, *contact;
	struct mk_roster_item item;
	struct mk_inst *roster;
	int r = prefs_want(&in_effect, other);

	if (r >= 0 || (svc = mk_service_get(i, "roster", 1, &roster)) == NULL)
		return r > 0;
	account = mk_jid_to_bare(mine);
	contact = mk_jid_to_bare(other);
	r = svc->get(roster, st, account, contact, &item);
	mk_jid_unref(&account);
	mk_jid_unref(&contact);
	return r == 0 ? (item.flags & MK_ROSTER_LISTED) != 0 : r == -MK_ENOENT ? 0 : -MK_EAGAIN;
}

void undecided_append(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o, const struct entry *e,
	const struct mk_jid *other)
{
	const struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(e->id),
		mk_text(e->with), mk_int(e->flags), mk_textz(mk_jid_full(other)), mk_text(e->xml) };

	mk_append(i, ev, &archive_undecided, row);
	box_note_appended(o, &archive_undecided);
	appended++;
}

/* ---- deciding -------------------------------------------------------------------------------- */

struct deciding {
	struct mk_inst *inst;          /* of the owner's host type              */
	struct mk_store *st;
	struct owner owner;
	struct mk_jid *account;
	struct prefs prefs;
	int64_t purged;
	bool exists;
};

/* A message that waits for its recipient has no other copy. Without an account, it may return. */
static int move_to_offline(const struct deciding *d, const struct mk_value *v, struct mk_elem *message)
{
	struct mk_inst *offline;
	const struct mk_offline_svc *svc = mk_service_get(d->inst, "offline", 1, &offline);
	struct mk_row listed;
	enum mk_store_status s = see_appended_to(d->st, d->owner, &archive_waiting);

	if (s == MK_STORE_OK && !(v[FLAGS].as.i & BOX_WAITS))
		s = mk_get(d->st, &archive_waiting, v, &listed);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	if (!d->exists)
		return svc != NULL && svc->no_account != NULL
			? svc->no_account(offline, d->st, d->account, message) : 0;
	if (svc == NULL)
		return -MK_EAGAIN;
	mk_stanza_id_add(message, d->account, v[ID].as.i);
	return svc->put(offline, d->st, d->account, v[ID].as.i, message);
}

static int decide(const struct deciding *d, const struct mk_value *v)
{
	const struct entry e = { .id = v[ID].as.i, .flags = v[FLAGS].as.i, .with = mk_value_str(&v[PEER]),
		.xml = mk_value_str(&v[STANZA]) };
	const struct mam_conf *c = mk_inst_conf(d->inst);
	struct mk_elem *message = entry_message(mk_store_arena(d->st), d->owner, &e);
	struct mk_jid *other = NULL;
	int r;

	if (message == NULL || mk_jid_parse(mk_value_str(&v[ADDRESS]), &other) < 0)
		return 0;
	r = d->exists && e.id > d->purged ? wants_archived(d->inst, d->st, &d->prefs, d->account, other) : 0;
	mk_jid_unref(&other);
	if (r <= 0)
		return r < 0 ? r : move_to_offline(d, v, message);
	box_append(d->inst, NULL, d->owner, &e,
		c->search ? words_of(mk_store_arena(d->st), message) : MK_STR_NONE);
	return 0;
}

static enum mk_store_status page_read(struct mk_store *st, struct owner o, uint32_t n, struct mk_rows *out)
{
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	const struct mk_range first = { .size = sizeof first, .limit = n };

	return mk_query(st, &archive_undecided, partition, &first, out);
}

/* False: storage has failed. */
static bool decide_page(const struct deciding *d, bool *more_out)
{
	MK_SCRATCH(d->st);
	struct mk_write deletions[PAGE];
	struct mk_rows rows;

	if (page_read(d->st, d->owner, PAGE, &rows) != MK_STORE_OK)
		return false;
	for (uint32_t k = 0; k < rows.n; k++) {
		if (decide(d, rows.row[k].v) < 0)
			return false;
		deletions[k] = (struct mk_write){ MK_WRITE_DELETE, &archive_undecided, rows.row[k].v,
			MK_ANY };
	}
	*more_out = rows.more;
	if (see_appended_to(d->st, d->owner, &archive_box) != MK_STORE_OK)
		return false;
	/* Other nodes don't read this table, and the account may be online on one of them. */
	mk_reconcile_when_stored(d->account);
	return mk_write_each(d->st, deletions, rows.n, NULL) == MK_STORE_OK;
}

static bool look_up(struct deciding *d)
{
	const struct mam_conf *c = mk_inst_conf(d->inst);
	const int has_owner = mk_address_has_owner(d->st, d->account);

	d->exists = has_owner > 0;
	return has_owner >= 0 && purged_last(d->st, d->owner, &d->purged) <= MK_STORE_NOTFOUND &&
	       (!c->preferences || prefs_read(d->st, d->account, &d->prefs) == MK_STORE_OK);
}

static enum mk_store_status decide_all(struct mk_store *st, struct owner o)
{
	struct deciding d = { .inst = instance_of(o), .st = st, .owner = o };
	bool is_ok = d.inst != NULL && mk_jid_make(o.user, o.domain, MK_STR_NONE, &d.account) == 0 &&
		look_up(&d);

	for (bool more = true; is_ok && more;) {
		pthread_mutex_lock(&lock);
		is_ok = decide_page(&d, &more);
		pthread_mutex_unlock(&lock);
	}
	prefs_clear(&d.prefs);
	mk_jid_unref(&d.account);
	return is_ok ? MK_STORE_OK : MK_STORE_RETRY;
}

/* Whether the table is known to be empty now. */
static bool is_empty(struct mk_store *st)
{
	uint64_t before = appended;
	struct mk_rows rows;

	if (found_empty == before)
		return true;
	if (mk_append_wait(st, &archive_undecided, before > 1 ? mk_append_mark(&archive_undecided) : 0) !=
	    MK_STORE_OK || mk_scan(st, &archive_undecided, MK_STR_NONE, NULL, 1, &rows) != MK_STORE_OK ||
	    rows.n != 0)
		return false;
	found_empty = before;
	return true;
}

enum mk_store_status undecided_settle(struct mk_store *st, struct owner o)
{
	enum mk_store_status s;
	struct mk_rows rows;

	if (found_empty == appended || (appended == 1 && is_empty(st)))
		return MK_STORE_OK;
	s = see_appended_to(st, o, &archive_undecided);
	if (s == MK_STORE_OK)
		s = page_read(st, o, 1, &rows);
	return s == MK_STORE_OK && rows.n != 0 ? decide_all(st, o) : s;
}

void undecided_expect(void) { appended++; }

void undecided_step(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor owners = { .table = &archive_undecided, .first_of_partitions = true };
	int n = 0;

	if (is_empty(st))
		return;
	MK_EACH_ROW(row, st, &owners) {
		decide_all(st, (struct owner){ mk_value_str(&row->v[DOMAIN]), mk_value_str(&row->v[USER]) });
		if (++n == OWNERS)
			break;
	}
}
