/*
 * route/retractions.c - see retractions.h
 *
 * A plugin that runs carries a retraction out by itself. For one that does not, but has a table in storage,
 * a row waits until it starts or the row's owner is erased.
 */
#include "route/retractions.h"

#include <meerkat/compatibility.h>
#include <meerkat/retention.h>
#include <pthread.h>

#include <meerkat/svc/archive.h>
#include <meerkat/svc/inbox.h>
#include "session/erased.h"
#include "store/inner.h"
#include "base/ban.h"

#define KEPT_MS (365 * INT64_C(86400000))

enum { DOMAIN, USER, UID, SERVICE, AUTHOR, STANZA, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },        /* or a room's bare address */
	[UID] = { "id", MK_INT, MK_COL_SORT },
	[SERVICE] = { "service", MK_TEXT, MK_COL_SORT },
	[AUTHOR] = { "author", MK_TEXT, 0 },
	[STANZA] = { "stanza", MK_TEXT, 0 },                   /* empty: a purge up to the id */
	{ NULL, 0, 0 }
};
const struct mk_table mk_postponed_retractions_table = { .size = sizeof(struct mk_table), .version = 1,
	.name = "retraction_postponed", .columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.duplicates = MK_DUPLICATES_OVERWRITE, .addresses = MK_ADDRESSES({ "service", MK_ADDRESS_NONE, NULL },
		{ "author stanza", MK_ADDRESS_KEPT, "a retraction that waits for another user or a room" }) };

static struct service {
	const char *name;              /* the names of its tables begin with it */
	const char *purge;             /* the name in the rows of purges, which older nodes skip */
	const struct mk_copy_holder *_Atomic holder;
	pthread_mutex_t lock;          /* held while it catches up              */
	_Atomic bool has_table;
	_Atomic uint64_t postponed, done;      /* counters that differ while rows may wait */
} services[] = {
	[MK_IN_ARCHIVE] = { .name = "archive", .purge = "purge-archive", .lock = PTHREAD_MUTEX_INITIALIZER },
	[MK_IN_INBOX] = { .name = "inbox", .purge = "purge-inbox", .lock = PTHREAD_MUTEX_INITIALIZER },
	[MK_IN_OFFLINE] = { .name = "offline", .purge = "purge-offline", .lock = PTHREAD_MUTEX_INITIALIZER },
	[MK_IN_OTHER_COPIES] = { .name = "copies", .purge = "", .lock = PTHREAD_MUTEX_INITIALIZER },
};
#define SERVICES (sizeof services / sizeof *services)

static bool is_for(const struct service *s, const struct mk_row *row)
{
	const struct mk_str name = mk_value_str(&row->v[SERVICE]);

	return mk_str_eqz(name, s->name) || mk_str_eqz(name, s->purge);
}

/* ---- at the start ---------------------------------------------------------------------------- */

static void note_table(void *, const char *table)
{
	for (size_t k = 0; k < MK_IN_OTHER_COPIES; k++)
		if (strncmp(table, services[k].name, strlen(services[k].name)) == 0)
			services[k].has_table = true;
}

static void note_declared(void *arg, const struct mk_table_info *t) { note_table(arg, t->table->name); }

static int load_row(void *expired, struct mk_store *st, const struct mk_row *row)
{
	if (row->v[UID].as.i < mk_retention_uid(KEPT_MS))
		*(unsigned *)expired += mk_delete(st, &mk_postponed_retractions_table, row->v) == MK_STORE_OK;
	for (size_t k = 0; k < SERVICES; k++)
		services[k].postponed += is_for(&services[k], row);
	return 0;
}

void mk_retractions_load(struct mk_store *st)
{
	unsigned expired = 0;

	mk_stores_forgotten(NULL, note_table, NULL);
	if (mk_store_each_row(st, &mk_postponed_retractions_table, load_row, &expired) < 0)
		for (size_t k = 0; k < SERVICES; k++)
			services[k].postponed++;
	if (expired != 0)
		mk_log(NULL, MK_WARN,
			"retractions have waited a year for a plugin that is off, and are dropped",
			"retractions=%u", expired);
}

void mk_retractions_set_holder(const struct mk_copy_holder *h)
{
	for (size_t k = 0; k < MK_IN_OTHER_COPIES; k++)
		if (mk_streq(h->service, services[k].name))
			services[k].holder = h;
}

/* ---- noting ---------------------------------------------------------------------------------- */

static bool ask_archive(struct mk_inst *giver, const void *fns, void *is_enabled)
{
	const struct mk_archive_svc *svc = fns;

	*(bool *)is_enabled = svc->retracts(giver);
	return false;
}

bool mk_retraction_is_enabled(const struct mk_retraction *r)
{
	bool is_enabled = true;

	/* MUC rooms follow the current version in any case. */
	if (mk_claim_domain(r->owner).n == 0 || mk_claim_writes_to_accounts(r->owner) ||
	    mk_elem_child(r->message, "retract", NULL) == NULL)
		mk_service_each(NULL, mk_owner_domain(r->owner), "archive", 1, ask_archive, &is_enabled);
	return is_enabled;
}

static void postpone(const struct mk_ev_stanza *ev, const struct mk_retraction *r, struct service *s,
	const char *name)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_value row[COLUMNS] = { mk_text(mk_owner_domain(r->owner)),
		mk_text(mk_claim_domain(r->owner).n != 0 ? mk_jid_bare(r->owner) : mk_jid_local(r->owner)),
		mk_int(r->uid), mk_textz(name), mk_text(r->author),
		mk_text(r->message != NULL ? mk_elem_write(a, r->message) : MK_STR_NONE) };

	mk_append(NULL, ev, &mk_postponed_retractions_table, row);
	s->postponed++;
	mk_arena_free(&a);
}

void mk_retraction_postpone(const struct mk_ev_stanza *ev, const struct mk_retraction *r,
	enum mk_message_store where)
{
	postpone(ev, r, &services[where], services[where].name);
}

static bool note_running(struct mk_inst *, const void *, void *is_running)
{
	*(bool *)is_running = true;
	return false;
}

static bool is_off(const struct service *s, const struct mk_jid *owner)
{
	bool is_running = false;

	mk_service_each(NULL, mk_owner_domain(owner), s->name, 1, note_running, &is_running);
	if (!is_running && !s->has_table)
		mk_tables_each(note_declared, NULL);
	return !is_running && s->has_table;
}

bool mk_archive_is_off(const struct mk_jid *owner) { return is_off(&services[MK_IN_ARCHIVE], owner); }

bool mk_inbox_is_off(const struct mk_jid *owner) { return is_off(&services[MK_IN_INBOX], owner); }

void mk_retraction_note(const struct mk_ev_stanza *ev, const struct mk_retraction *r)
{
	const struct mk_str owner = mk_jid_bare(r->owner);
	bool is_room = mk_claim_domain(r->owner).n != 0;
	struct mk_arena *a;

	if (!mk_retraction_is_enabled(r))
		return;
	a = mk_arena_new();
	const char *second = mk_retraction_target_uid(r) == 0 ? mk_retraction_second_key(a, owner, r->message)
		: NULL;
	if (second != NULL)
		mk_tombstone_append_retracted(ev, owner, second, mk_elem_attr(r->message, "id"), r->uid);
	mk_erased_note_retraction(r->owner, mk_tombstone_append_retracted(ev, owner,
		mk_retraction_key(a, owner, r->message), mk_elem_attr(r->message, "id"), r->uid));
	mk_arena_free(&a);
	for (size_t k = 0; k < MK_IN_OTHER_COPIES; k++)
		if ((!is_room || k == MK_IN_ARCHIVE) && is_off(&services[k], r->owner))
			mk_retraction_postpone(ev, r, (enum mk_message_store)k);
	mk_copies_retract(ev, r);
	/* No journal record would repeat these rows. */
	if (ev == NULL)
		mk_append_hurry_backlog();
}

int mk_deletion_postpone(struct mk_store *st, const struct mk_deletion *d)
{
	const struct mk_table *t = &mk_postponed_retractions_table;
	const struct mk_retraction purge = { .owner = d->owner, .uid = d->until, .author = d->peer };
	bool has_rows = false;

	for (struct service *s = services; s < services + MK_IN_OTHER_COPIES; s++) {
		if (!is_off(s, d->owner))
			continue;
		if (d->retraction != NULL)
			postpone(NULL, d->retraction, s, s->name);
		else
			postpone(NULL, &purge, s, s->purge);
		has_rows = true;
	}
	return !has_rows || mk_append_wait(st, t, mk_append_mark(t)) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int mk_tombstone_purge(struct mk_store *st, const struct mk_jid *owner, const struct mk_jid *peer,
	int64_t until)
{
	const struct mk_table *t = &mk_postponed_retractions_table;
	int r = mk_erased_mark_purged(st, owner, peer != NULL ? mk_jid_bare(peer) : MK_STR_NONE, until);

	if (r < 0 || peer != NULL || !mk_archive_is_off(owner))
		return r;
	mk_retraction_postpone(NULL,
		&(struct mk_retraction){ .owner = owner, .uid = until != INT64_MAX ? until : mk_uid() },
		MK_IN_ARCHIVE);
	return mk_append_wait(st, t, mk_append_mark(t)) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

void mk_retraction_seen(const struct mk_jid *account, struct mk_stanza *s)
{
	if (mk_retraction_target(mk_stanza_elem(s), NULL) != NULL)
		mk_retraction_note(&(struct mk_ev_stanza){ .stanza = s }, &(struct mk_retraction){
			.owner = account, .message = mk_stanza_elem(s), .uid = mk_stanza_uid(s) });
}

static void postpone_for_inbox(const struct mk_jid *account, struct mk_stanza *s)
{
	mk_retraction_postpone(&(struct mk_ev_stanza){ .stanza = s }, &(struct mk_retraction){
		.owner = account, .message = mk_stanza_elem(s), .uid = mk_stanza_uid(s) }, MK_IN_INBOX);
}

void mk_retraction_untaken(const struct mk_jid *account, struct mk_stanza *s)
{
	bool is_running = false;

	mk_retraction_seen(account, s);
	/* A running inbox sees only the messages that are accepted. */
	mk_service_each(NULL, mk_jid_domain(account), "inbox", 1, note_running, &is_running);
	if (is_running && mk_retraction_target(mk_stanza_elem(s), NULL) != NULL)
		postpone_for_inbox(account, s);
}

void mk_room_announcement_seen(const struct mk_jid *account, struct mk_stanza *s)
{
	if (mk_stanza_storable(s) && mk_room_writes_to_account(s->from, account) &&
	    mk_inbox_is_off(account) && mk_light_affiliation(mk_stanza_elem(s), account) != NULL)
		postpone_for_inbox(account, s);
}

/* ---- catching up ----------------------------------------------------------------------------- */

struct catching_up { const struct service *service; mk_retraction_fn *fn; };

/* A plugin without a holder keeps its copies. */
static enum mk_store_status purge(struct mk_store *st, const struct mk_copy_holder *h,
	const struct mk_retraction *r)
{
	const struct mk_deletion d = { .size = sizeof d, .reason = MK_DELETE_PURGED, .owner = r->owner,
		.peer = r->author, .until = r->uid };

	return h == NULL || h->remove(NULL, st, &d, &(uint64_t){ 0 }) == 0 ? MK_STORE_OK : MK_STORE_RETRY;
}

static enum mk_store_status carry_out(struct mk_store *st, const struct mk_value *v,
	const struct catching_up *c)
{
	const struct mk_str user = mk_value_str(&v[USER]), text = mk_value_str(&v[STANZA]);
	enum mk_store_status s = MK_STORE_OK;
	struct mk_jid *owner = NULL;
	struct mk_elem *message = NULL;
	int err = user.n != 0 && memchr(user.p, '@', user.n) != NULL ? mk_jid_parse(user, &owner)
		: mk_jid_make(user, mk_value_str(&v[DOMAIN]), MK_STR_NONE, &owner);

	if (err == 0 && text.n != 0)
		err = mk_elem_read(mk_store_arena(st), text, &message);
	bool is_retraction = message != NULL && mk_retraction_target(message, NULL) != NULL;
	if (err < 0 || (message != NULL && !is_retraction && mk_light_affiliation(message, owner) == NULL)) {
		mk_log(NULL, MK_ERROR, "a postponed retraction is damaged, and is dropped", "id=%lld",
			(long long)v[UID].as.i);
	} else {
		const struct mk_retraction r = { owner, message, v[UID].as.i, mk_value_str(&v[AUTHOR]),
			mk_value_str(&v[DOMAIN]) };

		if (mk_str_eqz(mk_value_str(&v[SERVICE]), c->service->purge))
			s = purge(st, c->service->holder, &r);
		else if (!is_retraction || mk_retraction_is_enabled(&r))
			s = c->fn(st, &r);
	}
	mk_jid_unref(&owner);
	if (s > MK_STORE_NOTFOUND && s != MK_STORE_INVALID)
		return s;
	return mk_delete(st, &mk_postponed_retractions_table, v);
}

static int catch_up_row(void *arg, struct mk_store *st, const struct mk_row *row)
{
	const struct catching_up *c = arg;

	if (!is_for(c->service, row))
		return 0;
	enum mk_store_status s = carry_out(st, row->v, c);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

enum mk_store_status mk_retractions_catch_up(struct mk_store *st, enum mk_message_store where,
	mk_retraction_fn *fn)
{
	static _Thread_local bool is_inside;
	const struct mk_table *t = &mk_postponed_retractions_table;
	struct service *s = &services[where];
	uint64_t postponed = s->postponed;

	if (s->done >= postponed || is_inside)
		return MK_STORE_OK;
	if (mk_append_wait(st, t, mk_append_mark(t)) != MK_STORE_OK)
		return MK_STORE_RETRY;
	pthread_mutex_lock(&s->lock);
	is_inside = true;
	if (s->done < postponed &&
	    mk_store_each_row(st, t, catch_up_row, &(struct catching_up){ s, fn }) == 0)
		s->done = postponed;
	is_inside = false;
	pthread_mutex_unlock(&s->lock);
	return s->done >= postponed ? MK_STORE_OK : MK_STORE_RETRY;
}
