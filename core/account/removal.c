/*
 * account/removal.c - the records of removed accounts, and searches for their rows (meerkat/removal.h)
 *
 * Runs in jobs.
 */
#include <meerkat/address_state.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <meerkat/row_filter.h>
#include <meerkat/slot.h>
#include <meerkat/table_home.h>

#include "account/removal.h"

#include "account/record.h"
#include "domain/domain.h"
#include "store/filter.h"
#include "store/store.h"
#include "store/tombstone.h"
#include "base/ban.h"

/* ---- names that were removed ----------------------------------------------------------------- */

enum { SCOPE, NAME, REMOVED };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* "*", so that it stays when a domain goes */
	[NAME] = { "name", MK_TEXT, MK_COL_SORT },             /* SHA-256 of the bare JID, in base64 */
	[REMOVED] = { "removed", MK_INT, 0 },                  /* mk_uid of the last removal */
	{ NULL, 0, 0 }
};
const struct mk_table mk_removed_table = { .size = sizeof mk_removed_table, .version = 1,
	.name = "account_removed", .columns = columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_KEPT, "a hash: older grants to the name are void" }) };

static struct mk_value name_of(const struct mk_jid *user, char text[45])
{
	struct mk_str bare = mk_jid_bare(user);
	uint8_t hash[32];

	mk_hash_digest(MK_SHA256, bare.p, bare.n, hash);
	return mk_text((struct mk_str){ text, mk_base64_encode(text, hash, sizeof hash) });
}

static int mark(struct mk_store *st, const struct mk_jid *user, int64_t when)
{
	char text[45];
	const struct mk_value row[] = { mk_textz("*"), name_of(user, text), mk_int(when) };

	return mk_put(st, &mk_removed_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int mk_removal_mark(struct mk_store *st, const struct mk_jid *user)
{
	int64_t generation;
	int r = mk_record_next_generation(st, user, &generation);

	return r < 0 ? r : mark(st, user, generation);
}

bool mk_removal_parse(const struct mk_row *row, uint8_t hash_out[32], int64_t *uid_out)
{
	const struct mk_str text = mk_value_str(&row->v[NAME]);
	uint8_t hash[33];

	if (text.n != 44 || mk_base64_decode(hash, text.p, text.n) != 32)
		return false;
	memcpy(hash_out, hash, 32);
	*uid_out = row->v[REMOVED].as.i;
	return true;
}

int mk_removal_time(struct mk_store *st, const struct mk_jid *account, int64_t *uid_out)
{
	char text[45];
	const struct mk_value key[] = { mk_textz("*"), name_of(account, text) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_removed_table, key, &row);

	*uid_out = s == MK_STORE_OK ? row.v[REMOVED].as.i : INT64_MIN;
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	/* Grants from now on must be newer, also if the clock was set back. */
	mk_uid_seen(row.v[REMOVED].as.i);
	return 0;
}

int mk_account_removed_since(struct mk_store *st, const struct mk_jid *account, int64_t since)
{
	int64_t removed;
	int r = mk_removal_time(st, account, &removed);

	return r < 0 ? r : removed > since;
}

struct forgetting { struct mk_store *st; const struct mk_jid *user; int result; };

static bool forget_in_plugin(struct mk_inst *i, const void *fns, void *forgetting)
{
	const struct mk_guests_svc *svc = fns;
	struct forgetting *f = forgetting;

	f->result = svc->forget != NULL ? svc->forget(i, f->st, f->user) : 0;
	return f->result == 0;
}

int mk_removal_forget(struct mk_store *st, const struct mk_jid *user)
{
	char text[45];
	const struct mk_value key[] = { mk_textz("*"), name_of(user, text) };
	struct forgetting f = { st, user, 0 };

	mk_service_each_stored(mk_jid_domain(user), MK_GUESTS, 1, forget_in_plugin, &f);
	if (f.result < 0 || mk_delete(st, &mk_removed_table, key) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	return mk_tombstones_delete(st, mk_jid_bare(user));
}

/* A tracked room has a row, whose time is at first older than any grant. */
int mk_removal_track(struct mk_store *st, const struct mk_jid *room)
{
	int r = mk_account_removed_since(st, room, 0);

	return r == 0 ? mark(st, room, 1) : r < 0 ? r : 0;
}

int mk_removal_mark_tracked(struct mk_store *st, const struct mk_jid *room)
{
	int r = mk_account_removed_since(st, room, 0);

	return r > 0 ? mk_removal_mark(st, room) : r;
}

/* ---- removals that are not finished ---------------------------------------------------------- */

static const struct mk_column removing_columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },
	[NAME] = { "name", MK_TEXT, MK_COL_PARTITION },
	[REMOVED] = { "begun", MK_INT, 0 },                    /* mk_uid */
	{ NULL, 0, 0 }
};
const struct mk_table mk_removing_table = { .size = sizeof mk_removing_table, .version = 1,
	.name = "account_removing", .columns = removing_columns, .needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_ERASED, NULL }) };

int mk_removal_begin(struct mk_store *st, const struct mk_jid *user)
{
	char text[45];
	const struct mk_value row[] = { mk_textz("*"), name_of(user, text), mk_int(mk_uid()) };

	return mk_put(st, &mk_removing_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int mk_removal_end(struct mk_store *st, const struct mk_jid *user)
{
	char text[45];
	const struct mk_value key[] = { mk_textz("*"), name_of(user, text) };

	if (mk_import_note(st, user, MK_IMPORT_DONE) < 0)
		return -MK_EAGAIN;
	return mk_delete(st, &mk_removing_table, key) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

int mk_removal_is_unfinished(struct mk_store *st, const struct mk_jid *user)
{
	char text[45];
	const struct mk_value key[] = { mk_textz("*"), name_of(user, text) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_removing_table, key, &row);

	return s == MK_STORE_OK ? 1 : s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* ---- imports that are not finished: rows of the same table, under another key ---------------- */

#define IMPORT    "import "
#define IMPORT_MS INT64_C(3600000)

static struct mk_value import_name_of(struct mk_store *st, const struct mk_jid *user)
{
	char text[45];
	const struct mk_value name = name_of(user, text);

	return mk_textz(mk_arena_printf(mk_store_arena(st), IMPORT "%.*s", (int)name.as.b.n, text));
}

int mk_import_note(struct mk_store *st, const struct mk_jid *user, enum mk_import_state state)
{
	const struct mk_value row[] = { mk_textz("*"), import_name_of(st, user),
		mk_int(state == MK_IMPORT_RUNNING ? mk_uid() : -1) };
	enum mk_store_status s = state == MK_IMPORT_DONE ? mk_delete(st, &mk_removing_table, row)
		: mk_put(st, &mk_removing_table, row, MK_ANY);

	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

int mk_import_abandon(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value key[] = { mk_textz("*"), import_name_of(st, user) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_removing_table, key, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	if (row.v[REMOVED].as.i >= mk_retention_uid(IMPORT_MS)) {
		mk_log(NULL, MK_NOTICE, "a name can't be registered, because an import may still be at work",
			"user=%s", mk_jid_full(user));
		return -MK_EEXIST;
	}
	return mk_removal_begin(st, user);
}

/* ---- searches for handlers ------------------------------------------------------------------- */

struct visit { struct mk_inst *inst; const struct mk_jid *user; mk_removal_fn *enabled, *disabled; };

static int visit_domain(void *arg, struct mk_store *st, struct mk_str domain)
{
	const struct visit *v = arg;
	const struct mk_domain *d = mk_domain_find_any(domain.p, domain.n);

	if (d == NULL || (v->inst->type != mk_global_type && d->type != v->inst->type))
		return 0;
	mk_removal_fn *fn = atomic_load(&d->enabled) ? v->enabled
		: mk_str_eq(domain, mk_jid_domain(v->user)) ? NULL : v->disabled;

	return fn != NULL ? fn(v->inst, st, v->user, domain) : 0;
}

int mk_removal_each_domain_naming(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	uint32_t column, const struct mk_jid *user, mk_removal_fn *enabled, mk_removal_fn *disabled)
{
	const struct mk_row_filter f = { .column = column, .equals = mk_jid_bare(user) };
	struct visit v = { i, user, enabled, disabled };

	return mk_store_each_domain_where(st, t, &f, visit_domain, &v);
}

int mk_removal_each_row(struct mk_store *st, const struct mk_table *t,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_row *row), void *arg)
{
	return mk_store_each_row(st, t, fn, arg);
}

struct search {
	struct mk_inst *inst;
	const struct mk_rights_change *change;
	uint32_t column;
	mk_rights_row_fn *fn;
};

static int search_row(void *arg, struct mk_store *st, const struct mk_row *row)
{
	const struct search *s = arg;
	const struct mk_str who = mk_jid_bare(s->change->who), text = mk_value_str(&row->v[s->column]);
	const struct mk_str domain = mk_value_str(&row->v[0]);
	const struct mk_domain *d;

	/* A removed domain's own rows go with it, or stay as they are (--keep-data). */
	if (text.n == 0 || memmem(text.p, text.n, who.p, who.n) == NULL || mk_str_eq(domain, who))
		return 0;
	d = mk_domain_find_any(domain.p, domain.n);
	if (d == NULL || (s->inst->type != mk_global_type && d->type != s->inst->type))
		return 0;
	return s->fn(s->inst, st, s->change, row);
}

int mk_rights_search_where(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_table *t, const struct mk_row_filter *f, mk_rights_row_fn *fn)
{
	/* When a domain is removed, one search serves all its accounts. */
	if (c->reason != MK_CHANGE_REMOVED || (mk_jid_local(c->who).n != 0 && mk_domain_of(c->who) == NULL))
		return 0;
	return mk_each_row_where(st, t, MK_STR_NONE, f, search_row, &(struct search){ i, c, f->column, fn });
}
