/*
 * route/copies.c - hands a deletion to all holders of messages (meerkat/copies.h). Runs in jobs.
 */
#include <meerkat/array.h>
#include <meerkat/claim.h>
#include <meerkat/copies.h>
#include <meerkat/full.h>
#include <meerkat/region.h>
#include <meerkat/svc/archive.h>
#include <pthread.h>
#include <stdlib.h>

#include "domain/domain.h"
#include "plugin/inst.h"
#include "quarantine/deletion.h"
#include "retention/upgrade.h"
#include "route/former_members.h"
#include "route/retractions.h"
#include "session/erased.h"
#include "store/cursor.h"
#include "store/inner.h"
#include "store/tombstone.h"
#include "base/ban.h"

#define HOLDER "copy-holder"

/* The host types that have had a holder. Host types are never freed, but only the main thread lists them. */
static struct {
	pthread_mutex_t lock;
	const struct mk_host_type **v;
	size_t n;
} types = { .lock = PTHREAD_MUTEX_INITIALIZER };

static const struct mk_host_type *type_at(size_t k)
{
	pthread_mutex_lock(&types.lock);
	const struct mk_host_type *t = k < types.n ? types.v[k] : NULL;

	pthread_mutex_unlock(&types.lock);
	return t;
}

int mk_copies_hold(struct mk_inst *i, const struct mk_copy_holder *h)
{
	size_t k = 0;

	pthread_mutex_lock(&types.lock);
	while (k < types.n && types.v[k] != i->type)
		k++;
	if (k == types.n)
		MK_PUSH(types.v, types.n) = i->type;
	pthread_mutex_unlock(&types.lock);
	mk_retractions_set_holder(h);
	return mk_service_offer(i, HOLDER, 1, h);
}

/* ---- what a deletion covers ------------------------------------------------------------------ */

/* n 0: the deletion is not limited to the recipients of one domain. */
static struct mk_str recipients_of(const struct mk_deletion *d)
{
	return d->reason == MK_DELETE_SENT ? ((const struct mk_sent_deletion *)d)->domain : MK_STR_NONE;
}

bool mk_deletion_is_of_room(const struct mk_deletion *d)
{
	return d->owner != NULL && mk_claim_domain(d->owner).n != 0;
}

void mk_deletion_each_service(const struct mk_deletion *d, const char *name,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg)
{
	if (d->inst == NULL)
		mk_service_each_stored(mk_owner_domain(d->owner), name, 1, fn, arg);
	else
		mk_service_each_of_type(d->inst->type, name, 1, fn, arg);
}

static bool has_expired_in(const struct mk_deletion *d, struct mk_str domain)
{
	struct mk_jid *j = NULL;
	bool has = mk_jid_parse(domain, &j) == 0 && mk_streq(mk_domain_type(j), mk_inst_type(d->inst));

	mk_jid_unref(&j);
	return has && !mk_domain_keeps_all(domain);
}

static bool has_bare(struct mk_str address, struct mk_str bare)
{
	return (address.n == bare.n || (address.n > bare.n && address.p[bare.n] == '/')) &&
	       memcmp(address.p, bare.p, bare.n) == 0;
}

struct author_check { struct mk_store *st; const struct mk_deletion *d; int64_t uid; int result; };

/* A copy may have only a nickname. The archive still knows the author after the purge. */
static bool check_author(struct mk_inst *archive, const void *fns, void *arg)
{
	struct author_check *c = arg;
	struct mk_archive_entry e;
	int r = ((const struct mk_archive_svc *)fns)->get(archive, c->st, c->d->owner, c->uid, &e);

	c->result = r == 0 ? mk_str_eq(e.with, c->d->peer) : r == -MK_ENOENT ? 0 : -MK_EAGAIN;
	return false;
}

static int covers(struct mk_store *st, const struct mk_deletion *d, const struct mk_stored_copy *c)
{
	struct author_check check = { st, d, c->uid, d->peer.n == 0 };

	if (c->uid > d->until)
		return 0;
	if (d->reason == MK_DELETE_EXPIRED)
		return has_expired_in(d, c->domain);
	if (recipients_of(d).n != 0 && !mk_str_eq(c->domain, recipients_of(d)))
		return 0;
	if (!mk_deletion_is_of_room(d))
		return d->peer.n == 0 || has_bare(c->peer, d->peer);
	if (!c->is_groupchat || !has_bare(c->peer, mk_jid_bare(d->owner)))
		return 0;
	if (d->peer.n != 0)
		mk_deletion_each_service(d, "archive", check_author, &check);
	return check.result;
}

/* During the search of mk_copies_purge_rooms, the purge with the highest id stands for all of them. */
static _Thread_local struct shared_search {
	const struct mk_deletion *newest, *rooms; /* sorted by address */
	size_t n;
} shared;

static int compare_owner(const struct mk_deletion *d, struct mk_str bare)
{
	const struct mk_str own = mk_jid_bare(d->owner);

	return own.n != bare.n ? (own.n < bare.n ? -1 : 1) : memcmp(own.p, bare.p, bare.n);
}

static int any_room_covers(struct mk_store *st, const struct mk_stored_copy *c)
{
	const char *slash = c->peer.n != 0 ? memchr(c->peer.p, '/', c->peer.n) : NULL;
	const struct mk_str room = { c->peer.p, slash != NULL ? (size_t)(slash - c->peer.p) : c->peer.n };
	size_t at = 0;
	int r = 0;

	for (size_t end = shared.n; at < end;) {
		const size_t middle = at + (end - at) / 2;

		if (compare_owner(&shared.rooms[middle], room) < 0)
			at = middle + 1;
		else
			end = middle;
	}
	for (; r == 0 && at < shared.n && compare_owner(&shared.rooms[at], room) == 0; at++)
		r = covers(st, &shared.rooms[at], c);
	return r;
}

int mk_deletion_covers(struct mk_store *st, const struct mk_deletion *d, const struct mk_stored_copy *c)
{
	return d == shared.newest ? any_room_covers(st, c) : covers(st, d, c);
}

typedef int page_fn(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *n);

static int each_page_of(struct mk_store *st, const struct mk_deletion *d, const struct mk_table *t,
	const struct mk_value *account, page_fn *fn, uint64_t *n)
{
	const struct mk_value end = mk_int(d->until + (d->until != INT64_MAX));
	struct mk_cursor c = { .table = t, .partition = account, .before = &end };
	int r;

	MK_EACH_PAGE(page, st, &c)
		if ((r = fn(st, d, page, n)) < 0)
			return r;
	return mk_store_code(c.status);
}

/* Calls fn for each account's rows in a page of a scan. */
static int each_account_in(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	page_fn *fn, uint64_t *n)
{
	int result = 0;

	for (uint32_t first = 0, end = 0; first < page->n; first = end) {
		struct mk_rows own = { .row = &page->row[first] };

		for (; end < page->n && mk_values_equal(own.row->v, page->row[end].v, 2); end++)
			own.n += page->row[end].v[2].as.i <= d->until;
		mk_store_job_end(st);
		if (own.n != 0 && fn(st, d, &own, n) < 0)
			result = -MK_EAGAIN;
	}
	return result;
}

/* Any account may have been a member of a room. Most have few rows, so a page holds those of many. */
static int each_page_of_all(struct mk_store *st, const struct mk_deletion *d, const struct mk_table *t,
	page_fn *fn, uint64_t *n)
{
	struct mk_cursor c = { .table = t, .domain = recipients_of(d) };
	struct mk_arena *a = mk_arena_new();
	bool skips = true;
	int result = 0;

	while (skips && c.status == MK_STORE_OK) {
		skips = false;
		MK_EACH_PAGE(page, st, &c) {
			const struct mk_value *last = page->row[page->n - 1].v;
			const struct mk_value end[] = { last[0], last[1], mk_int(INT64_MAX) };

			if (each_account_in(st, d, page, fn, n) < 0)
				result = -MK_EAGAIN;
			/* One account fills the page, and its further rows are too new. */
			skips = page->more && last[2].as.i > d->until &&
				mk_values_equal(page->row->v, last, 2);
			if (skips) {
				mk_arena_reset(a);
				c.after = mk_values_copy(a, end, 3);
				break;
			}
		}
		if (skips && mk_is_cancelled())
			c.status = MK_STORE_RETRY;
	}
	mk_arena_free(&a);
	return result < 0 ? result : mk_store_code(c.status);
}

int mk_deletion_each_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_table *t,
	page_fn *fn, uint64_t *n)
{
	struct mk_cursor accounts = { .table = t, .first_of_partitions = true };
	int result = 0;

	if (d->owner != NULL && mk_append_wait(st, t, mk_append_mark(t)) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (d->owner != NULL && !mk_deletion_is_of_room(d))
		return each_page_of(st, d, t, (struct mk_value[]){ mk_text(mk_jid_domain(d->owner)),
			mk_text(mk_jid_local(d->owner)) }, fn, n);
	if (d->owner != NULL || d->reason == MK_DELETE_SENT)
		return each_page_of_all(st, d, t, fn, n);
	MK_EACH_ROW(oldest, st, &accounts)
		if (oldest->v[2].as.i <= d->until && has_expired_in(d, mk_value_str(&oldest->v[0])) &&
		    each_page_of(st, d, t, oldest->v, fn, n) < 0)
			result = -MK_EAGAIN;
	return result < 0 ? result : mk_store_code(accounts.status);
}

/* ---- deleting -------------------------------------------------------------------------------- */

/* ACCOUNTS: the inbox and offline storage. */
enum holders { ARCHIVE = 1, ACCOUNTS = 2, REST = 4 };

struct call {
	struct mk_store *st;
	const struct mk_deletion *d;
	unsigned holders;
	bool has_failed;
	uint64_t n;
};

static enum holders kind_of(const struct mk_copy_holder *h)
{
	return h->service == NULL ? REST : mk_streq(h->service, "archive") ? ARCHIVE : ACCOUNTS;
}

/* Retention has always covered the inbox. Other copies from before the upgrade age from then on. */
static bool is_spared(const struct mk_deletion *d, const char *service)
{
	return d->reason == MK_DELETE_EXPIRED && !mk_streq(service, "inbox") &&
	       mk_retention_is_before_upgrade(d->until);
}

static bool call_holder(struct mk_inst *i, const void *fns, void *call)
{
	const struct mk_copy_holder *h = fns;
	struct call *c = call;
	MK_SCRATCH(c->st);

	if ((h->reasons & c->d->reason) && (kind_of(h) & c->holders) && !is_spared(c->d, h->service))
		c->has_failed |= h->remove(i, c->st, c->d, &c->n) < 0;
	return true;
}

/* Unlike `offline purge`, this also covers the messages that sessions have. */
static bool put_tombstones(struct mk_store *st, const struct mk_deletion *d)
{
	return mk_erased_mark_purged(st, d->owner, d->peer, d->until) == 0 && (mk_deletion_is_of_room(d) ||
		mk_tombstone_put_purged_offline(st, mk_jid_bare(d->owner), d->peer,
			d->until != INT64_MAX ? d->until : mk_deletion_now()) == 0);
}

static int delete_in(struct mk_store *st, const struct mk_deletion *d, unsigned other_holders,
	struct mk_deleted *out)
{
	const bool purges = d->reason == MK_DELETE_PURGED && !d->is_dry_run;
	struct mk_deletion so_far = *d;
	struct call archive = { .st = st, .d = d, .holders = ARCHIVE };
	struct call others = { .st = st, .d = &so_far, .holders = other_holders };

	mk_reserve_begin();
	/* Members have their homes on all nodes. One that does not answer must not prevent the purge. */
	if (purges && mk_deletion_is_of_room(d) && (other_holders & ACCOUNTS))
		mk_append_flush_all(NULL);
	const bool lacks_tombstones = purges && !put_tombstones(st, d);
	/* A message that arrives while a large archive is purged must still be delivered. */
	if (d->until == INT64_MAX)
		so_far.until = mk_uid();
	/* The archive comes first, because full storage may have no room for the other writes before that. */
	mk_deletion_each_service(d, HOLDER, call_holder, &archive);
	if (lacks_tombstones && !put_tombstones(st, &so_far))
		mk_log(NULL, MK_WARN, "a purge could not be noted, so a crash may bring its newest messages "
			"back", "owner=%s", mk_jid_full(d->owner));
	mk_deletion_each_service(d, HOLDER, call_holder, &others);
	others.has_failed |= !is_spared(d, NULL) && mk_quarantine_delete(st, &so_far, &others.n) < 0;
	if (purges || d->reason == MK_DELETE_RETRACTED_ABSENT)
		others.has_failed |= mk_deletion_postpone(st, &so_far) < 0;
	mk_reserve_end();
	if (out != NULL)
		*out = (struct mk_deleted){ archive.n, others.n };
	return archive.has_failed || others.has_failed ? -MK_EAGAIN : 0;
}

int mk_copies_delete(struct mk_store *st, const struct mk_deletion *d, struct mk_deleted *out)
{
	return delete_in(st, d, ACCOUNTS | REST, out);
}

struct first_calls { struct call call; const void **called; size_t n; };

static bool call_holder_once(struct mk_inst *i, const void *fns, void *first_calls)
{
	struct first_calls *c = first_calls;

	for (size_t k = 0; k < c->n; k++)
		if (c->called[k] == fns)
			return true;
	MK_PUSH(c->called, c->n) = fns;
	return call_holder(i, fns, &c->call);
}

int mk_copies_delete_sent(struct mk_store *st, const struct mk_sent_deletion *sent, uint64_t *n)
{
	const struct mk_deletion *d = &sent->deletion;
	struct first_calls c = { .call = { .st = st, .d = d, .holders = ACCOUNTS | REST } };

	for (size_t k = 0; type_at(k) != NULL; k++)
		mk_service_each_of_type(type_at(k), HOLDER, 1, call_holder_once, &c);
	mk_free(c.called);
	*n += c.call.n;
	return mk_quarantine_delete(st, d, n) < 0 || c.call.has_failed ? -MK_EAGAIN : 0;
}

static int by_owner(const void *a, const void *b)
{
	return compare_owner(a, mk_jid_bare(((const struct mk_deletion *)b)->owner));
}

int mk_copies_purge_rooms(struct mk_store *st, struct mk_deletion *rooms, size_t n)
{
	struct call search = { .st = st, .d = rooms, .holders = ACCOUNTS };

	if (n == 0)
		return 0;
	qsort(rooms, n, sizeof *rooms, by_owner);
	mk_reserve_begin();
	mk_append_flush_all(NULL);
	for (size_t k = 0; k < n && !search.has_failed; k++) {
		MK_SCRATCH(st);

		/* Once a room's plugin is off, its address would be taken for an account's. */
		search.has_failed = mk_is_cancelled() || !mk_deletion_is_of_room(&rooms[k]) ||
			delete_in(st, &rooms[k], REST, NULL) < 0;
		if (rooms[k].until > search.d->until)
			search.d = &rooms[k];
	}
	shared = (struct shared_search){ search.d, rooms, n };
	if (!search.has_failed)
		mk_deletion_each_service(search.d, HOLDER, call_holder, &search);
	shared = (struct shared_search){ 0 };
	mk_reserve_end();
	return search.has_failed ? -MK_EAGAIN : 0;
}

/* ---- retractions ----------------------------------------------------------------------------- */

static int delete_retracted(struct mk_store *st, const struct mk_retraction *r, uint32_t reason)
{
	return mk_copies_delete(st, &(struct mk_deletion){ .size = sizeof(struct mk_deletion),
		.reason = reason, .owner = r->owner, .until = r->uid, .retraction = r }, NULL);
}

static int retract_for_absent(struct mk_store *st, const struct mk_jid *account, const void *retraction)
{
	const struct mk_retraction *of_room = retraction;
	struct mk_elem *message = mk_elem_copy(mk_store_arena(st), of_room->message);

	/* It was written after the account had left, so it must not take the message's place. */
	mk_elem_add(message, "no-store", "urn:xmpp:hints");
	mk_elem_set_str(message, "to", mk_jid_bare(account));
	return delete_retracted(st, &(struct mk_retraction){ .owner = account, .message = message,
		.uid = of_room->uid, .domain = mk_jid_domain(account) }, MK_DELETE_RETRACTED_ABSENT);
}

static enum mk_store_status retract(struct mk_store *st, const struct mk_retraction *r)
{
	int err = delete_retracted(st, r, MK_DELETE_RETRACTED);

	if (err == 0 && mk_claim_domain(r->owner).n != 0)
		err = mk_former_members_each(st, r->owner, mk_retraction_target_uid(r), retract_for_absent,
			r);
	return err == 0 ? MK_STORE_OK : MK_STORE_RETRY;
}

static bool add_reasons(struct mk_inst *, const void *fns, void *reasons)
{
	*(uint32_t *)reasons |= ((const struct mk_copy_holder *)fns)->reasons;
	return true;
}

/* A group in the account's own domain has a retraction of its own, which covers the quarantine. */
static bool is_from_own_group(const struct mk_retraction *r)
{
	struct mk_jid *from = NULL;
	const bool is = mk_streq(mk_elem_attr(r->message, "type"), "groupchat") &&
		mk_jid_parse(mk_strz(mk_elem_attr(r->message, "from")), &from) == 0 &&
		mk_claim_writes_to_accounts(from) && !mk_region_is_remote(from) &&
		mk_str_eq(mk_claim_domain(from), mk_jid_domain(r->owner));

	mk_jid_unref(&from);
	return is;
}

void mk_copies_retract(const struct mk_ev_stanza *ev, const struct mk_retraction *r)
{
	uint32_t reasons = 0;

	/* Without a holder, nobody would call mk_copies_catch_up. */
	mk_service_each(NULL, mk_owner_domain(r->owner), HOLDER, 1, add_reasons, &reasons);
	if ((reasons & MK_DELETE_RETRACTED) ||
	    ((reasons & MK_DELETE_RETRACTED_ABSENT) && !is_from_own_group(r)))
		mk_retraction_postpone(ev, r, MK_IN_OTHER_COPIES);
}

void mk_copies_catch_up(struct mk_store *st)
{
	static atomic_flag is_running = ATOMIC_FLAG_INIT;

	if (atomic_flag_test_and_set(&is_running))
		return;
	mk_retractions_catch_up(st, MK_IN_OTHER_COPIES, retract);
	mk_former_members_expire(st);
	atomic_flag_clear(&is_running);
}
