/*
 * internal.c - accounts in Meerkat's own storage, as SCRAM keys
 *
 * A password is never stored: what is kept of it is what SCRAM needs to check it
 * (RFC 5802 3), for each hash in `hashes`. All functions run in jobs, but has_scram
 * and iterations, which read what start and reload worked out.
 */
#include <stdatomic.h>

#include <meerkat/array.h>
#include <meerkat/credential.h>
#include <meerkat/export.h>
#include <meerkat/move.h>
#include <meerkat/auth.h>
#include <meerkat/plugin.h>
#include <meerkat/removal.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>

struct conf { struct mk_conf_list hashes; int64_t iterations, max_accounts; };

/*
 * iterations: each login costs the client (or, with PLAIN, us) that much work, and
 * whoever stole the table as much for every guess. RFC 7677 asks for at least 4096;
 * OWASP's figures for stored passwords (210,000 and up) would keep a phone busy for
 * seconds at every login. 10,000 is what users don't notice.
 */
static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct conf, hashes, "SHA-1,SHA-256,SHA-512",
		MK_SCRAM_HASHES,
		"Hash functions for which SCRAM keys of a new password are stored. Each makes "
		"registration slower. PLAIN needs none."),
	MK_CONF_I(struct conf, iterations, "10000", "4096..10000000",
		"PBKDF2 iterations for a new password. The client computes them at each login."),
	MK_CONF_I(struct conf, max_accounts, "0", "0..1000000000",
		"A domain with so many accounts gets no new ones. Simultaneous registrations and imported "
		"keys can exceed it. 0: no limit."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { COL_USER = 1, COL_CREATED, COL_KEYS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_SORT },
	{ "created", MK_INT, 0 },      /* ms since 1970                         */
	{ "keys", MK_BLOB, 0 },        /* mk_scram_keys_make                        */
	{ 0 }
};
/* By domain, so that users can be listed in order and counted by the database.
 * Not OWNED: erasing what a user stored does not unregister the account; remove
 * and the end of a domain do. */
static const struct mk_table account = {
	.size = sizeof account, .version = 1, .name = "account", .columns = columns,
	.flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS), .feature = "accounts",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(COL_KEYS),
	.addresses = MK_ADDRESSES(
		{ "user", MK_ADDRESS_HOME, NULL },
		{ "keys", MK_ADDRESS_NONE, NULL }),
};
static const struct mk_table *const tables[] = { &account, NULL };

struct settings {
	_Atomic uint32_t hashes;       /* bits by enum mk_hash                  */
	_Atomic uint32_t iterations;
	_Atomic uint32_t max_accounts;
};

/* ---- what a source does --------------------------------------------------------------- */

static enum mk_store_status row_get(struct mk_store *st, const struct mk_jid *user,
	struct mk_row *row)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };

	return mk_get(st, &account, key, row);
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_row row;

	(void)i;
	switch (row_get(st, user, &row)) {
	case MK_STORE_OK: return MK_AUTH_YES;
	case MK_STORE_NOTFOUND: return MK_AUTH_UNKNOWN;
	default: return MK_AUTH_LATER;
	}
}

static enum mk_auth_answer keys(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str *value_out)
{
	struct mk_row row;
	enum mk_store_status s = row_get(st, user, &row);

	(void)i;
	if (s == MK_STORE_OK)
		*value_out = mk_value_str(&row.v[COL_KEYS]);
	return s == MK_STORE_OK ? MK_AUTH_YES : s == MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
}

static int count(struct mk_inst *i, struct mk_store *st, struct mk_str domain, uint64_t *count_out);

static int check_limit(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	const struct settings *set = mk_inst_data(i);
	uint64_t most = atomic_load(&set->max_accounts), n = 0;
	int r = most != 0 ? count(i, st, mk_jid_domain(user), &n) : 0;

	return most != 0 && n >= most ? -MK_ELIMIT : r;
}

static int put_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	const struct settings *set = mk_inst_data(i);
	uint8_t blob[MK_SCRAM_KEYS_MAX];
	struct mk_value v[4] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_row row = { 0 };
	enum mk_store_status s;
	int r = create ? check_limit(i, st, user) : 0;

	if (r < 0)
		return r;
	if (!create) {
		s = row_get(st, user, &row);
		if (s != MK_STORE_OK)
			return mk_store_code(s);
	}
	v[COL_CREATED] = create ? mk_int(mk_wall_ms()) : row.v[COL_CREATED];
	r = create ? (int)mk_scram_keys_make(set->hashes, set->iterations, password, blob)
		: mk_scram_keys_make_for(st, user, set->hashes, set->iterations, password, blob);
	if (r < 0)
		return r;
	v[COL_KEYS] = mk_blob(blob, (size_t)r);
	s = mk_put(st, &account, v, create ? MK_NEW : row.version);
	explicit_bzero(blob, sizeof blob);
	return s == MK_STORE_CONFLICT && create ? -MK_EEXIST : mk_store_code(s);
}

static int set_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	int r = 0;

	MK_UPDATE(&account, mk_jid_domain(user), mk_jid_local(user), r == -MK_ECONFLICT)
		r = put_password(i, st, user, password, create);
	return r == -MK_ECONFLICT ? -MK_EAGAIN : r;
}

static int add_keys(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_scram_keys *keys)
{
	uint8_t blob[MK_SCRAM_KEYS_MAX];
	struct mk_value v[4];
	struct mk_row row;
	enum mk_store_status s = row_get(st, user, &row);

	(void)i;
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	int n = mk_scram_keys_add(mk_value_str(&row.v[COL_KEYS]), keys, blob);
	if (n < 0)
		return n;
	memcpy(v, row.v, sizeof v);
	v[COL_KEYS] = mk_blob(blob, (size_t)n);
	s = mk_put(st, &account, v, row.version);
	explicit_bzero(blob, sizeof blob);
	return s == MK_STORE_CONFLICT ? -MK_EAGAIN : mk_store_code(s);
}

static int add_accounts(struct mk_inst *i, struct mk_store *st, struct mk_source_account *a, uint32_t n,
	bool replace)
{
	struct mk_value (*v)[4] = mk_arena_alloc(mk_store_arena(st), n * sizeof *v + 1);
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), n * sizeof *w + 1);
	bool *exists = mk_arena_alloc(mk_store_arena(st), n * sizeof *exists + 1);

	(void)i;
	for (uint32_t k = 0; k < n; k++) {
		struct mk_row old;
		enum mk_store_status found = replace ? row_get(st, a[k].user, &old) : MK_STORE_NOTFOUND;

		if (found > MK_STORE_NOTFOUND)
			return mk_store_code(found);
		v[k][0] = mk_text(mk_jid_domain(a[k].user));
		v[k][COL_USER] = mk_text(mk_jid_local(a[k].user));
		v[k][COL_CREATED] = found == MK_STORE_OK ? old.v[COL_CREATED] : mk_int(mk_wall_ms());
		v[k][COL_KEYS] = mk_blob(a[k].keys.p, a[k].keys.n);
		w[k] = (struct mk_write){ MK_WRITE_PUT, &account, v[k], replace ? MK_ANY : MK_NEW };
	}
	enum mk_store_status s = mk_write_each(st, w, n, exists);
	for (uint32_t k = 0; k < n; k++)
		a[k].result = exists[k] ? -MK_EEXIST : 0;
	return s == MK_STORE_CONFLICT ? 0 : mk_store_code(s);
}

static int remove_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };

	(void)i;
	return mk_store_code(mk_delete(st, &account, key));
}

static int list(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str after,
	uint32_t limit, struct mk_str **users_out)
{
	struct mk_value partition = mk_text(domain), from = mk_text(after);
	struct mk_range r = { .size = sizeof r, .after = after.n != 0 ? &from : NULL };
	struct mk_rows rows = { .more = true };
	struct mk_str *users = NULL, *all;
	uint32_t n = 0;

	(void)i;
	/* One query gives 10,000 rows at most. */
	while (rows.more && n < limit) {
		r.limit = limit - n < 10000 ? limit - n : 10000;
		enum mk_store_status s = mk_query(st, &account, &partition, &r, &rows);
		if (s == MK_STORE_NOTFOUND || (s == MK_STORE_OK && rows.n == 0))
			break;
		if (s != MK_STORE_OK) {
			mk_free(users);
			return mk_store_code(s);
		}
		MK_GROW(users, (size_t)n + rows.n);
		for (uint32_t x = 0; x < rows.n; x++)
			users[n++] = mk_value_str(&rows.row[x].v[COL_USER]);
		r.after = &rows.row[rows.n - 1].v[COL_USER];
	}
	*users_out = all = mk_arena_alloc(mk_store_arena(st), ((size_t)n + 1) * sizeof *all);
	if (n != 0)
		memcpy(all, users, n * sizeof *all);
	mk_free(users);
	return (int)n;
}

static int count(struct mk_inst *i, struct mk_store *st, struct mk_str domain, uint64_t *count_out)
{
	struct mk_value partition = mk_text(domain);
	struct mk_range r = { .size = sizeof r };
	uint64_t n = 0;

	(void)i;
	enum mk_store_status s = mk_count_rows(st, &account, &partition, &r, &n);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	*count_out = n;
	return 0;
}

static bool has_scram(struct mk_inst *i, enum mk_hash h)
{
	const struct settings *s = mk_inst_data(i);

	return atomic_load_explicit(&s->hashes, memory_order_relaxed) >> h & 1;
}

static unsigned iterations(struct mk_inst *i, enum mk_hash h)
{
	const struct settings *s = mk_inst_data(i);

	(void)h;
	return atomic_load_explicit(&s->iterations, memory_order_relaxed);
}

static const struct mk_source source = {
	.size = sizeof source, .name = "internal", .exists = exists, .keys = keys,
	.set_password = set_password, .remove = remove_account, .list = list, .count = count,
	.has_scram = has_scram, .iterations = iterations, .add_keys = add_keys,
	.add_accounts = add_accounts, .flags = MK_SOURCE_INTERNAL,
};

/* ---- the plugin ------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);

	if (mk_scram_hashes(&c->hashes) != 0)
		return 0;
	mk_conf_refuse(v, d, "hashes", "at least one is needed to store passwords");
	return -MK_EINVAL;
}

static void adopt(struct settings *s, const struct conf *c)
{
	atomic_store(&s->hashes, mk_scram_hashes(&c->hashes));
	atomic_store(&s->iterations, (uint32_t)c->iterations);
	atomic_store(&s->max_accounts, (uint32_t)c->max_accounts);
}

static int start(struct mk_inst *i)
{
	static const struct mk_move_table own = { sizeof own, &account, "user", true, NULL };
	struct settings *s = mk_alloc(sizeof *s);

	adopt(s, mk_inst_conf(i));
	mk_inst_set_data(i, s);
	int r = mk_move_table_add(&own);
	if (r == 0)
		r = mk_source_add(i, &source);
	if (r < 0) {
		mk_inst_set_data(i, NULL);
		mk_free(s);
	}
	return r;
}

static int reload(struct mk_inst *i, const void *conf, struct mk_diag *d)
{
	(void)d;
	adopt(mk_inst_data(i), conf);
	return 0;
}

static void stop(struct mk_inst *i) { mk_free(mk_inst_data(i)); }

MK_PLUGIN(internal, "internal",
	.version = "1.0",
	.summary = "Accounts in Meerkat's own storage",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.tables = tables,
	.check = check,
	.start = start,
	.reload = reload,
	.stop = stop)
