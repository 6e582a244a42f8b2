/*
 * portable/closing.c - --close-gone: closes the accounts, rooms and domains that the source no longer has
 *
 * An account or a room is set aside, and a domain is disabled. A plain sync only suspends accounts. Only this
 * source must have brought it, and nobody must have used it here. A later sync that has the name again opens
 * it. On the thread that reads the document.
 */
#include "import.h"

#include <meerkat/activity.h>
#include <meerkat/cursor.h>
#include <meerkat/svc/archive.h>
#include <meerkat/table_home.h>

#include "aside.h"

#define USED "left open: they are gone at the source, but have been used here"
#define SHARED "left open: the source lacks them, but may not be the only one that has brought them"
#define MOVED "they have moved here already; name one to include it"
#define DISABLED "disabled; their data stays, so run 'domain remove' before a name is used again"
#define MANY "left open: most are gone at the source, which may be incomplete; see --accept removals"

/* The sources that have listed a dynamic domain, and what --close-gone has done with it. */
enum { DOMAIN, LISTED_BY, CLOSED, COLUMNS };
/* The stored values of CLOSED. HAD_LAST_SYNC: the command has named this domain, which the source had. */
enum closed { IS_OPEN, IS_DISABLED, HAD_LAST_SYNC };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[LISTED_BY] = { "source", MK_INT, MK_COL_SORT },
	[CLOSED] = { "closed", MK_INT, 0 },
	{ 0 },
};
const struct mk_table source_domain_table = { .size = sizeof source_domain_table,
	.version = 1,
	.name = "import_domain",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION };

static bool are_many(const struct importing *x, uint64_t gone, uint64_t all)
{
	return import_are_many(gone, all) && !(x->c->accepts & ACCEPT_REMOVALS);
}

/* ---- accounts and rooms ---- */

struct newest_here {
	struct mk_store *st;
	const struct mk_jid *room;
	int64_t id;
	int result;
};

static void note_entry(void *newest_here, const struct mk_archive_entry *e)
{
	((struct newest_here *)newest_here)->id = e->id;
}

static bool ask_archive(struct mk_inst *i, const void *fns, void *newest_here)
{
	struct newest_here *n = newest_here;

	n->result = ((const struct mk_archive_svc *)fns)->recent(i, n->st, n->room, 0, 1, note_entry, n);
	return false;
}

/* Raises *ms to the time of the newest message that any source has brought by this baseline. */
static int find_newest_imported(struct mk_store *st, struct baseline_key key, int64_t *ms)
{
	struct baseline b = { 0 };
	const int r = baseline_read(st, key, &b);
	uint64_t name, value;

	for (size_t k = 0; baseline_item(&b, k, &name, &value); k++)
		if (name == HOLDER_NEWEST && (int64_t)value > *ms)
			*ms = (int64_t)value;
	baseline_fini(&b);
	return r;
}

int room_is_used(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room)
{
	struct newest_here here = { st, room, 0, 0 };
	int64_t imported_ms = 0;

	mk_service_each_stored(mk_jid_domain(domain), "archive", 1, ask_archive, &here);
	if (here.result < 0 ||
		find_newest_imported(st, (struct baseline_key){ domain, room, false }, &imported_ms) < 0 ||
		find_newest_imported(st, (struct baseline_key){ domain, room, true }, &imported_ms) < 0)
		return -MK_EAGAIN;
	/* Messages of one time have rising ids, which can pass that millisecond. */
	if (here.result > 0 && mk_uid_at(mk_uid_time(here.id)) > mk_uid_at(imported_ms + 10))
		return 1;
	const int r = aside_is_occupied(st, domain, room);

	return r == -MK_EPERM ? 1 : r;
}

int closing_is_own(struct importing *x, const struct mk_jid *domain, const struct mk_jid *address)
{
	struct baseline b = { 0 };
	struct source from;
	size_t first, end, k = 0;
	const int r = baseline_read(x->st, (struct baseline_key){ domain, address, false }, &b);

	while (baseline_section(&b, k, &from, &first, &end))
		k++;
	const bool is = k == 1 && closing_knows_source(x) && baseline_is_of(&b, &x->source);

	baseline_fini(&b);
	return r < 0 ? r : is;
}

/* Sets *stays if the address must stay open. */
static int check_gone(struct importing *x, const struct mk_jid *domain, const struct mk_jid *address,
	const char **stays)
{
	int r = closing_is_own(x, domain, address);

	if (r <= 0) {
		*stays = SHARED;
		return r;
	}
	r = mk_claim_domain(address).n != 0 ? room_is_used(x->st, domain, address)
					    : mk_account_was_used(x->st, address);
	if (r > 0)
		*stays = USED;
	return r < 0 ? r : 0;
}

static int close_address(struct importing *x, const struct mk_jid *domain, const struct mk_jid *address,
	bool is_one_of_many)
{
	const struct portable_conf *c = x->c;
	const char *closed = c->is_trial ? "would be set aside" : "set aside";
	const char *stays = is_one_of_many ? MANY : NULL;
	int r = check_gone(x, domain, address, &stays);

	if (!c->closes_gone) {
		stays = stays != NULL || mk_account_is_suspended(address) ? IMPORT_GONE : NULL;
		closed = c->is_trial ? "would be suspended" : "suspended: they are gone at the source";
	}
	if (r == 0 && stays == NULL && !c->is_trial)
		r = c->closes_gone ? aside_move(c->inst, x->st, domain, address, ASIDE_GONE)
				   : mk_suspended_put(x->st, address, IMPORT_GONE_SUSPENSION);
	if (r == 0)
		tally_add(&x->tally, mk_claim_domain(address).n != 0 ? "rooms" : "accounts",
			stays != NULL ? stays : closed, 1, address);
	mk_store_job_end(x->st);
	return r;
}

/* 1 if the source has removed the domain since it brought the address, and has added it again. */
static int is_of_former_domain(struct importing *x, const struct mk_jid *domain, const struct mk_jid *address)
{
	const uint64_t now = domains_number(&x->tenants, domain);
	struct baseline b = { 0 };
	const int r = baseline_read(x->st, (struct baseline_key){ domain, address, false }, &b);
	uint64_t name, value;
	bool is = false;

	for (size_t k = 0; baseline_item(&b, k, &name, &value); k++)
		is |= name == HOLDER_DOMAIN && now != 0 && value != 0 && value != now;
	baseline_fini(&b);
	return r < 0 ? r : is;
}

int closing_address(struct importing *x, const struct mk_jid *domain, const char *name, uint64_t gone,
	uint64_t all)
{
	struct mk_jid *address = NULL;
	int r = mk_jid_parsez(name, &address);

	if (r == 0 && are_many(x, gone, all))
		r = is_of_former_domain(x, domain, address);
	if (r >= 0)
		r = close_address(x, domain, address, are_many(x, gone, all) && r == 0);
	mk_jid_unref(&address);
	return r;
}

/* ---- domains ---- */

static int put_domain(struct importing *x, const struct mk_jid *domain, enum closed closed)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(domain)), mk_int((int64_t)x->source.id),
		mk_int(closed) };

	return mk_store_code(mk_put(x->st, &source_domain_table, row, MK_ANY));
}

int closing_read_domain(struct importing *x, const struct mk_jid *domain)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(domain)), mk_int((int64_t)x->source.id) };
	struct mk_row row;
	const enum mk_store_status s = mk_get(x->st, &source_domain_table, key, &row);
	const bool is_closed = s == MK_STORE_OK && row.v[CLOSED].as.i == IS_DISABLED;

	domains_add(&x->listed, domain);
	if (s > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	if (s == MK_STORE_OK && row.v[CLOSED].as.i == HAD_LAST_SYNC && x->c->only == NULL) {
		const int r = mk_account_was_used(x->st, domain);

		tally_add(&x->tally, "domains",
			x->c->differs != NULL ? "not compared: " MOVED : "left out: " MOVED, r > 0, domain);
		return r;
	}
	if (is_closed && mk_domain_type(domain) == NULL && x->c->differs == NULL) {
		tally_add(&x->tally, "domains", x->c->is_trial ? "would be enabled again" : "enabled again",
			1, domain);
		if (!x->c->is_trial && tenant_enable(x, domain, true) < 0)
			return -MK_EIO;
	}
	return x->c->is_trial || (s == MK_STORE_OK && !is_closed) ? 0 : put_domain(x, domain, IS_OPEN);
}

/* Adds the enabled domains that this source no longer lists to `gone`, and counts all of its domains. */
static int find_gone_domains(struct importing *x, struct domains *gone, uint64_t *all)
{
	const struct mk_jid *only = x->c->only;
	struct mk_cursor c = { .table = &source_domain_table,
		.domain = only != NULL ? mk_jid_domain(only) : MK_STR_NONE,
		.must_finish = true };

	MK_EACH_ROW(row, x->st, &c) {
		const struct mk_str name = mk_value_str(&row->v[DOMAIN]);
		struct mk_jid *domain = NULL;

		if (row->v[LISTED_BY].as.i != (int64_t)x->source.id || mk_jid_parse(name, &domain) < 0)
			continue;
		*all += mk_domain_type(domain) != NULL;
		if (mk_domain_type(domain) != NULL && domains_get(&x->listed, name) == NULL)
			domains_add(gone, domain);
		mk_jid_unref(&domain);
	}
	return mk_store_code(c.status);
}

struct tenant {
	struct importing *x;
	const struct mk_jid *domain;
	const char *stays;
};

/* Other domains' users may be in its rooms. */
static int check_address(const struct mk_jid *address, void *tenant)
{
	struct tenant *t = tenant;
	int r = closing_is_own(t->x, t->domain, address);

	if (r == 0)
		t->stays = SHARED;
	else if (r > 0 && mk_jid_local(address).n != 0 && mk_claim_domain(address).n != 0 &&
		(r = room_is_used(t->x->st, t->domain, address)) > 0)
		t->stays = USED;
	return r < 0 ? r : t->stays != NULL;
}

/* Sets t->stays if the domain must stay open. */
static int check_domain(struct tenant *t)
{
	const struct mk_value domain = mk_text(mk_jid_domain(t->domain));
	const struct mk_range range = { .size = sizeof range };
	struct mk_rows sources;
	int r = mk_store_code(mk_query(t->x->st, &source_domain_table, &domain, &range, &sources));

	if (r == 0 && (sources.n != 1 || !closing_knows_source(t->x)))
		t->stays = SHARED;
	else if (r == 0 && sources.row[0].v[CLOSED].as.i == IS_DISABLED)
		t->stays = "left as they are: they were enabled here";
	else if (r == 0 && (r = mk_account_was_used(t->x->st, t->domain)) > 0)
		t->stays = USED;
	else if (r == 0)
		r = baseline_each(t->x->st, t->domain, check_address, t);
	return r < 0 ? r : 0;
}

static int close_domain(struct importing *x, const struct mk_jid *domain, bool is_one_of_many)
{
	struct tenant t = { x, domain, NULL };
	int r = check_domain(&t);

	if (r == 0 && t.stays == NULL && is_one_of_many)
		t.stays = MANY;
	if (r == 0 && t.stays == NULL && !x->c->is_trial && (r = tenant_enable(x, domain, false)) == 0)
		r = put_domain(x, domain, IS_DISABLED);
	if (r == 0)
		tally_add(&x->tally, "domains",
			t.stays != NULL          ? t.stays
				: x->c->is_trial ? "would be disabled"
						 : DISABLED,
			1, domain);
	mk_store_job_end(x->st);
	return r;
}

int closing_domains(struct importing *x)
{
	const struct portable_conf *c = x->c;
	struct domains gone = { 0 };
	uint64_t all = 0;

	if ((!c->sync && c->differs == NULL) || (c->only != NULL && mk_jid_local(c->only).n != 0) ||
		source_has_lost(x, "accounts"))
		return 0;
	int r = find_gone_domains(x, &gone, &all);

	for (size_t k = 0; r == 0 && k < gone.n; k++) {
		if (c->differs != NULL)
			compare_report(x, gone.v[k], "domains", NULL, "only here");
		else if (c->closes_gone)
			r = close_domain(x, gone.v[k], are_many(x, gone.n, all));
		else
			tally_add(&x->tally, "domains", IMPORT_GONE, 1, gone.v[k]);
	}
	domains_free(&gone);
	if (r == 0 && c->closes_gone && !c->is_trial && c->only != NULL && x->tenants.n != 0 &&
		x->unread == NULL)
		r = put_domain(x, c->only, HAD_LAST_SYNC);
	if (r < 0 && x->error->n == 0)
		explain(x->error, "storage does not answer");
	return r;
}
