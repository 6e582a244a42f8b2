/*
 * device-passwords/commands.c - meerkatctl device-password create, list and revoke
 */
#include "device-passwords.h"

#include <meerkat/person.h>

#include "../../plugins/lib/command-results/command_results.h"
#include "../../plugins/lib/credentials/device-guard.h"

#define NAME_BYTES 100

static const char *id_of(struct mk_store *st, const struct mk_value *row)
{
	return mk_arena_printf(mk_store_arena(st), "%lld", (long long)row[D_ID].as.i);
}

/* ---- create ---------------------------------------------------------------------------------- */

static bool is_valid_name(const char *name)
{
	const size_t n = strlen(name);

	for (size_t k = 0; k < n; k++)
		if ((unsigned char)name[k] < ' ' || name[k] == 0x7f)
			return false;
	return n > strspn(name, " ") && n <= NAME_BYTES && mk_utf8_valid(name, n);
}

static int put_row(struct mk_store *st, void *row)
{
	return mk_put(st, &device_table, row, MK_NEW) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static void delete_row(struct mk_store *st, void *row) { mk_delete(st, &device_table, row); }

static int ask_guard(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct device_guard_svc *guard = mk_service_get(i, DEVICE_GUARD, 1, &giver);

	return guard != NULL ? guard->check(giver, st, user) : 0;
}

static int run_create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const char *name = mk_cmd_arg(c, "name"), *password;
	struct mk_account_record record = { .size = sizeof record };
	struct mk_credential made;
	char limit[MK_QUOTA_TEXT];

	if (user == NULL)
		return -MK_ENOENT;
	if (!is_valid_name(name))
		return mk_cmd_fail(c, -MK_EINVAL, "the name needs 1 to %d bytes on one line", NAME_BYTES);
	if (!mk_person_check(st, user))
		return mk_cmd_fail(c, -MK_EPERM, "this person is locked or replaced in the directory");
	int r = ask_guard(i, st, user);
	if (r == -MK_EPERM)
		return mk_cmd_fail(c, r, "this person has to log in at the provider again first");
	r = r < 0 || mk_account_record(st, user, &record) < 0 || devices_prune(i, st, user) < 0
		? -MK_EAGAIN
		: mk_credential_make(st, user, &made, &password);
	if (r < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage or a credential source does not answer");

	struct mk_value row[D_COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(made.id), mk_textz(name), mk_blob(made.keys.p, made.keys.n), mk_int(record.generation),
		mk_int(mk_wall_ms()), mk_int(0) };
	const struct mk_quota_write write = { .size = sizeof write, .count = 1, .write = put_row,
		.undo = delete_row, .arg = row };

	r = mk_quota_store(i, st, &device_quota, user, &write);
	if (r == -MK_ELIMIT)
		return mk_cmd_fail(c, r, "%s", mk_quota_text(i, &device_quota, limit));
	if (r < 0)
		return cmd_no_storage(c);
	mk_cmd_str(c, "id", id_of(st, row));
	mk_cmd_str(c, "name", name);
	mk_cmd_str(c, "password", password);
	return 0;
}

/* ---- list and revoke ------------------------------------------------------------------------- */

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_rows rows;

	if (user == NULL)
		return -MK_ENOENT;
	if (devices_read(i, st, user, &rows) < 0)
		return cmd_no_storage(c);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const struct mk_str name = mk_value_str(&v[D_NAME]);

		mk_cmd_row(c);
		mk_cmd_str(c, "id", id_of(st, v));
		mk_cmd_str(c, "name", mk_arena_strndup(mk_store_arena(st), name.p, name.n));
		cmd_optional_time(c, "created", v[D_CREATED].as.i);
		cmd_optional_time(c, "used", v[D_USED].as.i);
	}
	return 0;
}

/* It asks no credential source, so that a lost phone can be ended while the directory is down. */
static int run_revoke(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	struct mk_rows rows;

	if (mk_jid_local(user).n == 0 || !mk_jid_is_bare(user))
		return mk_cmd_fail(c, -MK_EINVAL, "%s is not the address of an account", mk_jid_full(user));
	if (devices_read(i, st, user, &rows) < 0)
		return cmd_no_storage(c);
	for (uint32_t k = 0; k < rows.n; k++)
		if (mk_streq(id_of(st, rows.row[k].v), mk_cmd_arg(c, "id")))
			return device_revoke(st, user, rows.row[k].v) < 0 ? cmd_no_storage(c) : 0;
	return mk_cmd_fail(c, -MK_ENOENT, "%s has no such device password", mk_jid_full(user));
}

#define USER { "user", MK_ARG_JID, false, "the address of an account" }
static const struct mk_arg list_args[] = { USER, { 0 } };
static const struct mk_arg create_args[] = { USER,
	{ "name", MK_ARG_TEXT, false, "what the user calls the device" }, { 0 } };
static const struct mk_arg revoke_args[] = { USER,
	{ "id", MK_ARG_TEXT, false, "as `device-password list` shows it" }, { 0 } };

static const struct mk_command create = { .size = sizeof create, .name = "device-password create",
	.rest = "POST /accounts/{user}/device-passwords",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_OWNER | MK_CMD_NO_TOKEN,
	.doc = "Makes a password for one device of an account, and shows it once.",
	.args = create_args, .run = run_create, .result = "id, name, password" };
static const struct mk_command list = { .size = sizeof list, .name = "device-password list",
	.rest = "GET /accounts/{user}/device-passwords",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the devices of an account that have a password of their own.",
	.args = list_args, .run = run_list, .result = "[id, name, created, used]" };
static const struct mk_command revoke = { .size = sizeof revoke, .name = "device-password revoke",
	.rest = "DELETE /accounts/{user}/device-passwords/{id}",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Ends the password of a device, with its sessions, tokens and push registrations.",
	.args = revoke_args, .run = run_revoke };

const struct mk_command *const device_commands[] = { &create, &list, &revoke, NULL };
