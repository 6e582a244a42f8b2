/*
 * device-passwords - a random password for each device of an account, which can be revoked alone
 *
 * This plugin only stores them. The core checks them, and ends their sessions (meerkat/credential.h).
 */
#include "device-passwords.h"

#include <meerkat/export.h>
#include <meerkat/person.h>
#include <meerkat/rights.h>
#include <meerkat/svc/self-service.h>
#include <stdlib.h>

#define HOUR_MS  INT64_C(3600000)
#define READ_MAX 1000

struct conf { int64_t max_devices, max_login_age; bool outlive_password; };
static const struct mk_conf_item items[] = {
	MK_CONF_I(struct conf, max_devices, "20", "1..100", "Device passwords that an account can have."),
	MK_CONF_B(struct conf, outlive_password, "no",
		"Device passwords stay valid when the user changes the account's password, or it changes in "
		"the directory. A reset on this server still ends them."),
	MK_CONF_MAX_LOGIN_AGE(struct conf),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

static const struct mk_column columns[] = {
	[D_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[D_USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[D_ID] = { "id", MK_INT, MK_COL_SORT },
	[D_NAME] = { "name", MK_TEXT, 0 },
	[D_KEYS] = { "keys", MK_BLOB, 0 },
	[D_GENERATION] = { "generation", MK_INT, 0 },  /* meerkat/account.h             */
	[D_CREATED] = { "created", MK_INT, 0 },        /* ms since 1970                 */
	[D_USED] = { "used", MK_INT, 0 },              /* the last login; 0: none yet   */
	{ 0 }
};
const struct mk_table device_table = { .size = sizeof device_table, .version = 1, .name = "device_password",
	.columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.traits = MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(D_KEYS),
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.addresses = MK_ADDRESSES({ "name keys", MK_ADDRESS_NONE, NULL }) };

const struct mk_quota device_quota = { .size = sizeof device_quota, .name = "passwords",
	.what = "device passwords", .count_setting = "max_devices", .table = &device_table };

/* ---- rows ------------------------------------------------------------------------------------ */

static bool has_ended(struct mk_inst *i, const struct mk_row *row, const struct mk_account_record *record)
{
	const struct conf *c = mk_inst_conf(i);

	return row->v[D_GENERATION].as.i < (c->outlive_password ? record->reset : record->credentials);
}

static int read_stored(struct mk_store *st, const struct mk_jid *user, struct mk_rows *rows_out,
	struct mk_account_record *record_out)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	const struct mk_range all = { .size = sizeof all, .limit = READ_MAX };

	if (mk_query(st, &device_table, owner, &all, rows_out) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	return rows_out->n != 0 ? mk_account_record(st, user, record_out) : 0;
}

int devices_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_rows *out)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows stored = { 0 };
	struct mk_row *valid;
	uint32_t n = 0;

	if (read_stored(st, user, &stored, &record) < 0)
		return -MK_EAGAIN;
	valid = mk_arena_alloc(mk_store_arena(st), (stored.n + 1) * sizeof *valid);
	for (uint32_t k = 0; k < stored.n; k++)
		if (!has_ended(i, &stored.row[k], &record))
			valid[n++] = stored.row[k];
	*out = (struct mk_rows){ valid, n, false };
	return 0;
}

/* Only if the row is unchanged, so that a revoked one does not return. */
static void update(struct mk_store *st, const struct mk_row *row, unsigned column, int64_t value)
{
	struct mk_value v[D_COLUMNS];

	memcpy(v, row->v, sizeof v);
	v[column] = mk_int(value);
	mk_put(st, &device_table, v, row->version);
}

int device_revoke(struct mk_store *st, const struct mk_jid *user, const struct mk_value *row)
{
	const bool is_gone = mk_delete(st, &device_table, row) <= MK_STORE_NOTFOUND;

	/* Also after a failure, since the row may be gone all the same. Grants that remain are refused. */
	mk_credential_end(st, user, row[D_ID].as.i);
	return is_gone ? 0 : -MK_EAGAIN;
}

int devices_prune(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows = { 0 };
	int r = read_stored(st, user, &rows, &record);

	/* Those that stay get the new generation, or turning outlive_password off would end them. */
	for (uint32_t k = 0; r == 0 && k < rows.n; k++)
		if (has_ended(i, &rows.row[k], &record))
			r = device_revoke(st, user, rows.row[k].v);
		else if (rows.row[k].v[D_GENERATION].as.i < record.credentials)
			update(st, &rows.row[k], D_GENERATION, record.generation);
	return r;
}

/* ---- what the core asks ---------------------------------------------------------------------- */

static int list(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_credential **list_out)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_rows rows;

	if (devices_read(i, st, user, &rows) < 0)
		return -MK_EAGAIN;
	if (rows.n != 0 && mk_login_is_too_old(mk_person_last_login(st, user), c->max_login_age))
		rows.n = 0;
	*list_out = mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof **list_out);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		(*list_out)[k] = (struct mk_credential){ v[D_ID].as.i, mk_value_str(&v[D_KEYS]) };
	}
	return (int)rows.n;
}

/* A failure must not refuse the login, and the next one repeats the write. */
static void used(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(id) };
	const int64_t now = mk_wall_ms();
	struct mk_row row;

	if (mk_get(st, &device_table, key, &row) == MK_STORE_OK && llabs(now - row.v[D_USED].as.i) >= HOUR_MS)
		update(st, &row, D_USED, now);
}

static uint32_t flags(struct mk_inst *i)
{
	const struct conf *c = mk_inst_conf(i);

	return MK_CREDENTIALS_FOR_APPS | (c->outlive_password ? MK_CREDENTIALS_OUTLIVE_PASSWORD : 0);
}

/* A removal erases the rows anyway. */
static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	if (c->reason == MK_CHANGE_REMOVED || mk_jid_local(c->who).n == 0 ||
	    !mk_streq(mk_domain_type(c->who), mk_inst_type(i)))
		return 0;
	return devices_prune(i, st, c->who);
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static int start(struct mk_inst *i)
{
	static const struct mk_credentials_svc credentials = { sizeof credentials, list, used, flags };
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };
	int r = mk_service_offer(i, "credentials", 1, &credentials);

	if (r == 0)
		r = mk_quota_add(i, &device_quota);
	return r < 0 ? r : mk_rights_watch(i, &watcher);
}

/* Nothing is derived from the settings. A restart would refuse the devices for a moment. */
static int reload(struct mk_inst *, const void *, struct mk_diag *)
{
	return 0;
}

static const struct mk_table *const tables[] = { &device_table, NULL };
static const char *const gives[] = { MK_GIVES_ACCOUNT_FEATURE("device_passwords"), NULL };

MK_PLUGIN(device_passwords, "device-passwords",
	.version = "1.0",
	.summary = "A password for each device, which can be revoked alone",
	.license = "BSD-2-Clause",
	.gives = gives,
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.tables = tables,
	.commands = device_commands,
	.start = start,
	.reload = reload)
