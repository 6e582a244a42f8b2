/*
 * upload/files.c - the commands by which a user lists and deletes her own files
 *
 * Files stay in the region where they were uploaded. So each command makes a request in JSON, which this
 * region and the account's former ones answer with an array of files. Jobs only.
 */
#include "upload.h"

#include <meerkat/account.h>
#include <meerkat/removal.h>
#include <meerkat/carry.h>
#include <meerkat/rights.h>
#include <meerkat/svc/self-service.h>

#include "../lib/command-results/command_results.h"
#include "../lib/json-members/json_members.h"

enum { PAGE = 100 };

/* ---- in the region of the files ---- */

static void add_file(struct mk_inst *i, struct mk_arena *a, const struct upload_file *f,
	struct mk_json *files)
{
	const char *url = f->object != NULL ? upload_direct_url(i, a, f)
					    : upload_url(i, a, f->domain, f->id, f->name);
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "id", mk_json_new_int(f->id));
	json_put_text(o, "name", f->name);
	mk_json_put(o, "bytes", mk_json_new_int(f->size));
	mk_json_put(o, "expires", mk_json_new_int(f->expires_ms));
	json_put_text(o, "url", url != NULL ? url : "");
	mk_json_put(files, NULL, o);
}

/* Returns the number of files that were deleted, or an error. */
static int delete_own(struct mk_inst *i, struct mk_store *st, const char *domain, const char *user,
	int64_t id, struct upload_file *out)
{
	int r = upload_find(st, mk_store_arena(st), domain, id, out);

	if (r == -MK_ENOENT || (r == 0 && strcmp(out->user, user) != 0))
		return 0;
	if (r == 0 && !out->is_whole && out->object == NULL)
		return -MK_ECONFLICT;
	if (r == 0)
		r = upload_remove(i, st, domain, id, false);
	return r == -MK_ENOENT ? 0 : r < 0 ? r : 1;
}

/* Returns how many of n files, newest first, are of the name's present holder; or an error. An import can
 * change the holder without an erasure. Imported files have no time, so they all count as older then.
 * A file from before an erasure has been restored. */
static int count_own(struct mk_store *st, const struct upload_file *files, int n)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_jid *owner = NULL;
	int64_t erased = 0;
	int r = n > 0 ? mk_jid_make(mk_strz(files->user), mk_strz(files->domain), MK_STR_NONE, &owner) : 0;

	if (owner != NULL && (r = mk_account_record(st, owner, &record)) == 0 && record.lifetime != 0)
		r = mk_erasure_time(st, owner, &erased);
	mk_jid_unref(&owner);
	int own = 0;

	while (own < n &&
		(record.lifetime == 0 || files[own].id >= record.lifetime ||
			(erased != 0 && files[own].id <= erased)))
		own++;
	return r < 0 ? r : own;
}

int upload_files_answer(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str request,
	struct mk_str *answer_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *host = mk_arena_strndup(a, domain.p, domain.n);
	struct upload_file one, *found = &one;
	struct mk_json *o = NULL;
	int n;

	if (mk_json_read(request, NULL, &o) < 0)
		return -MK_EINVAL;
	if (mk_json_get(o, "delete") != NULL)
		n = delete_own(i, st, host, json_text_at(o, "user"), json_int_at(o, "delete"), &one);
	else
		n = upload_list(st, host, mk_arena_printf(a, "%s@%s", json_text_at(o, "user"), host),
			json_int_at(o, "before"), PAGE + 1, &found);
	mk_json_free(&o);
	if (n < 0 || (found != &one && (n = count_own(st, found, n)) < 0))
		return n;
	o = mk_json_array();
	for (int k = 0; k < n; k++)
		add_file(i, a, &found[k], o);
	*answer_out = json_finish(a, &o);
	return 0;
}

/* ---- in the account's region ---- */

/* Appends the files of all answers to an array. If a region fails, the others are still asked. */
static int ask_regions(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *key,
	int64_t id, struct mk_json *files)
{
	struct mk_json *o = mk_json_object();
	uint64_t former = 0;
	int result = upload_former_regions(st, user, &former);

	json_put_str(o, "user", mk_jid_local(user));
	mk_json_put(o, key, mk_json_new_int(id));
	const struct mk_str request = json_finish(mk_store_arena(st), &o), domain = mk_jid_domain(user);
	for (unsigned region = 0; region <= MK_REGION_MAX; region++) {
		struct mk_str answer = MK_STR_NONE;

		if (region != 0 && !(former >> region & 1))
			continue;
		int r = region == 0 ? upload_files_answer(i, st, domain, request, &answer)
				    : mk_region_query(i, st, region, domain, request, &answer);
		if (r == 0 && (mk_json_read(answer, NULL, &o) < 0 || mk_json_type_of(o) != MK_JSON_ARRAY))
			r = -MK_EVERSION;
		for (size_t k = 0; r == 0 && k < mk_json_count(o); k++)
			mk_json_put(files, NULL, mk_json_share(mk_json_at(o, k)));
		mk_json_free(&o);
		result = r < 0 ? r : result;
	}
	return result;
}

static int away(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN,
		"storage, or a region that has files of the account, does not answer");
}

static const struct mk_json *newest_before(const struct mk_json *files, int64_t before)
{
	const struct mk_json *newest = NULL;

	for (size_t k = 0; k < mk_json_count(files); k++) {
		const int64_t id = json_int_at(mk_json_at(files, k), "id");

		if (id < before && (newest == NULL || id > json_int_at(newest, "id")))
			newest = mk_json_at(files, k);
	}
	return newest;
}

static int run_files(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const char *after = mk_cmd_arg(c, "after");
	const struct mk_json *f;
	int64_t id = INT64_MAX;

	if (user == NULL)
		return -MK_ENOENT;
	if (after != NULL && mk_parse_int(mk_strz(after), INT64_MIN, INT64_MAX, &id) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' must be the id of a file");
	struct mk_json *files = mk_json_array();
	int r = ask_regions(i, st, user, "before", id, files);
	for (int n = 0; r == 0 && (f = newest_before(files, id)) != NULL; n++) {
		if (n == PAGE) {
			mk_cmd_more(c, after);
			break;
		}
		id = json_int_at(f, "id");
		after = mk_arena_printf(mk_store_arena(st), "%lld", (long long)id);
		mk_cmd_row(c);
		mk_cmd_str(c, "id", after);
		/* The id of an imported file has no time in it. */
		cmd_optional_time(c, "time", id > 0 ? mk_uid_time(id) : 0);
		mk_cmd_str(c, "name", json_text_at(f, "name"));
		mk_cmd_int(c, "bytes", json_int_at(f, "bytes"));
		cmd_optional_time(c, "expires", json_int_at(f, "expires"));
		mk_cmd_secret(c, "url", json_text_at(f, "url"));
	}
	mk_json_free(&files);
	return r < 0 ? away(c) : 0;
}

static int run_delete(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	int64_t id;

	if (user == NULL)
		return -MK_ENOENT;
	if (mk_cmd_asked_by(c)->account != NULL && !mk_self_service_allows(user, MK_SELF_DELETION))
		return mk_cmd_fail(c, -MK_EPERM, MK_SELF_SERVICE_IS_OFF);
	if (mk_parse_int(mk_strz(mk_cmd_arg(c, "id")), INT64_MIN, INT64_MAX, &id) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "this is not the id of a file");
	struct mk_json *files = mk_json_array();
	const int r = ask_regions(i, st, user, "delete", id, files);
	const bool is_deleted = mk_json_count(files) != 0;
	if (is_deleted && upload_note_deleted(st, user, id, json_int_at(mk_json_at(files, 0), "bytes")) < 0)
		mk_log(i, MK_NOTICE, "a deleted file could not be noted for the daily quota", NULL);
	mk_json_free(&files);
	if (is_deleted)
		return 0;
	if (r == -MK_ECONFLICT)
		return mk_cmd_fail(c, r, "the file is still being uploaded");
	return r < 0 ? away(c) : mk_cmd_fail(c, -MK_ENOENT, "the account has no such file");
}

static const struct mk_arg files_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "after", MK_ARG_TEXT, true, "begin after the file with this id" },
	{ 0 },
};
static const struct mk_arg delete_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "id", MK_ARG_TEXT, false, "as 'upload files' shows it" },
	{ 0 },
};
const struct mk_command upload_files_command = {
	.size = sizeof(struct mk_command),
	.name = "upload files",
	.rest = "GET /accounts/{user}/files",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the files of an account in all regions, newest first.",
	.args = files_args,
	.run = run_files,
	.result = "[id, time, name, bytes:int, expires, url]",
};
const struct mk_command upload_delete_command = {
	.size = sizeof(struct mk_command),
	.name = "upload delete-file",
	.rest = "DELETE /accounts/{user}/files/{id}",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Deletes one of the files of an account.",
	.args = delete_args,
	.run = run_delete,
};
