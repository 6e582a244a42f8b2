/*
 * upload/commands.c - meerkatctl upload ...
 */
#include "upload.h"
#include "../lib/command-results/command_results.h"
#include "workarounds.h"

#include <meerkat/copies.h>
#include <meerkat/rights.h>

#define LIST_MAX 1000

static int run_usage(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_arena *a = mk_store_arena(st);
	struct upload_use use;

	if (user == NULL)
		return -MK_EINVAL;
	struct mk_str domain = mk_jid_domain(user), local = mk_jid_local(user);
	if (upload_used(i, st, mk_arena_strndup(a, domain.p, domain.n),
	    mk_arena_strndup(a, local.p, local.n), &use) < 0)
		return cmd_no_storage(c);
	mk_cmd_int(c, "bytes", use.bytes);
	mk_cmd_int(c, "today", use.day_bytes);
	return 0;
}

static void add_file(struct mk_inst *i, struct mk_cmd *c, struct mk_arena *a, const struct upload_file *f)
{
	mk_cmd_row(c);
	mk_cmd_str(c, "id", mk_arena_printf(a, "%lld", (long long)f->id));
	cmd_time_if(c, "time", f->id > 0, mk_uid_time(f->id)); /* an imported file's id has no time */
	mk_cmd_str(c, "owner", *f->user == UPLOAD_COMPONENT ? f->user + 1
		: mk_arena_printf(a, "%s%s%s", f->user, *f->user != '\0' ? "@" : "", f->domain));
	mk_cmd_str(c, "name", f->name);
	mk_cmd_int(c, "bytes", f->size);
	mk_cmd_bool(c, "complete", f->is_whole);
	cmd_optional_time(c, "expires", f->expires_ms);
	mk_cmd_secret(c, "url", f->object != NULL ? upload_direct_url(i, a, f)
		: upload_url(i, a, f->domain, f->id, f->name));
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	const char *after = mk_cmd_arg(c, "after");
	int64_t limit = mk_cmd_arg_int(c, "limit", 100), before = INT64_MAX;
	struct upload_file *files;
	int n;

	if (limit < 1 || limit > LIST_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", LIST_MAX);
	if (after != NULL && mk_parse_int(mk_strz(after), INT64_MIN, INT64_MAX, &before) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' must be the id of a file");
	n = upload_list(st, mk_jid_full(mk_cmd_arg_jid(c, "domain")), user != NULL ? mk_jid_full(user) : NULL,
		before, (uint32_t)limit + 1, &files);
	if (n < 0)
		return cmd_no_storage(c);
	for (int k = 0; k < n && k < limit; k++)
		add_file(i, c, mk_store_arena(st), &files[k]);
	if (n > limit)
		mk_cmd_more(c, mk_arena_printf(mk_store_arena(st), "%lld", (long long)files[limit - 1].id));
	return 0;
}

/* The imported file that had this URL on its old server. -MK_EINVAL: there is none. */
static int find_imported(struct mk_inst *i, struct mk_store *st, const char *url, struct upload_file *out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *host = strstr(url, "://") != NULL ? strstr(url, "://") + 3 : url;
	const char *path = upload_import_path(i, upload_unescape(a, mk_strz(host + strcspn(host, "/")), '+'));
	int r = path == NULL ? -MK_ENOENT
		: upload_import_find(st, a, mk_arena_strndup(a, host, strcspn(host, ":/")), path, out);

	return r == -MK_ENOENT ? -MK_EINVAL : r;
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *url = mk_cmd_arg(c, "url");
	struct upload_file f;
	int r = upload_find_by_url(st, url, &f);

	if (r == -MK_EINVAL)
		r = find_imported(i, st, url, &f);
	if (r == -MK_EINVAL)
		return mk_cmd_fail(c, r, "this is no address of an uploaded file");
	if (r == 0)
		r = upload_remove(i, st, f.domain, f.id, false);
	if (r > 0)
		mk_cmd_warn(c, "the removal is stored, but not all of the file's content can be deleted now");
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "there is no such file any more");
	return r < 0 ? cmd_no_storage(c) : 0;
}

static void clean(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct upload_cleaning *job)
{
	job->cmd = c;
	job->is_dry_run = mk_cmd_is_dry_run(c);
	upload_clean(i, st, job);
	if (job->is_bucket_foreign)
		mk_cmd_warn(c, "the bucket is left out, as another server may own it; see `upload claim`");
}

static int unfinished(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "some files could not be examined or deleted; the log tells why");
}

static int run_clean(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct upload_cleaning job = { 0 };

	clean(i, c, st, &job);
	if (job.error < 0)
		return unfinished(c);
	mk_cmd_int(c, "removed", (int64_t)job.removed);
	return 0;
}

static void add_unknown(const struct upload_cleaning *job, const struct upload_found *f)
{
	if (job->removed > LIST_MAX)
		return;
	mk_cmd_row(job->cmd);
	mk_cmd_str(job->cmd, "file", f->name);
	cmd_time(job->cmd, "time", f->written_ms);
}

static int run_remove_unknown(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct upload_cleaning job = { .unknown_fn = add_unknown };

	clean(i, c, st, &job);
	if (job.error < 0)
		return unfinished(c);
	if (job.is_bucket_shared)
		mk_cmd_warn(c, "the bucket is left out, because it also has the files of another region");
	if (job.removed > LIST_MAX)
		mk_cmd_warn(c, "only %d of the %ju files are listed", LIST_MAX, (uintmax_t)job.removed);
	if (job.removed == 0)
		mk_cmd_none(c, "no unknown files were found");
	return 0;
}

static int run_claim(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	int r = upload_own_bucket(i, st, UPLOAD_FORCE);

	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "host type %s has no bucket", mk_inst_type(i));
	return r < 0 ? mk_cmd_fail(c, -MK_EAGAIN, "storage or the bucket does not answer") : 0;
}

/* Checks a file against the settings. Returns 0, or fails the command. */
static int check_file(struct mk_cmd *c, const struct upload_conf *conf, int64_t size, const char *type)
{
	if (size < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "the size is a number of bytes, from 1 on");
	if (size > conf->max_size)
		return mk_cmd_fail(c, -MK_ELIMIT, "the file is too large: %lld bytes are allowed",
			(long long)conf->max_size);
	if (*type != '\0' && !upload_type_ok(type))
		return mk_cmd_fail(c, -MK_EINVAL, "'%s' is no media type", type);
	return upload_type_is(type, conf->types.v, conf->types.n) ? 0
		: mk_cmd_fail(c, -MK_EINVAL, "files of this type are not accepted");
}

/* "" for any. MongooseIM takes every text as a type; such a file gets the type that its PUT names. */
static const char *type_arg(const struct mk_inst *i, const struct mk_cmd *c)
{
	const char *type = mk_cmd_arg(c, "type");

	return type == NULL || (mk_workaround(i, &wa_requests) && !upload_type_ok(type)) ? "" : type;
}

static int run_slot(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct upload_conf *conf = mk_inst_conf(i);
	const struct mk_jid *whose = mk_cmd_arg_jid(c, "address");
	struct mk_str domain = mk_jid_domain(whose), user = mk_jid_local(whose);
	struct mk_arena *a = mk_store_arena(st);
	const char *put, *get;
	const struct mk_quota *exceeded;
	int64_t size = mk_cmd_arg_int(c, "size", 0), now = mk_wall_ms(),
		timeout = mk_cmd_arg_int(c, "timeout", conf->slot_timeout / 1000);
	struct upload_slot s = { .id = mk_uid(), .domain = mk_arena_strndup(a, domain.p, domain.n),
		.user = user.n != 0 ? mk_arena_strndup(a, user.p, user.n) : "",
		.name = upload_name_clean(a, mk_cmd_arg(c, "filename")), .type = type_arg(i, c),
		.size = size, .until_ms = now + timeout * 1000,
		.expires_ms = upload_expiry(i) };
	struct upload_use use;
	int r = check_file(c, conf, size, s.type);

	if (r < 0)
		return r;
	if (timeout < 1 || timeout > 86400 || *s.name == '\0')
		return mk_cmd_fail(c, -MK_EINVAL, *s.name == '\0' ? "the file needs a name"
			: "the timeout must be from 1 to 86400 seconds");
	if (mk_domain_type(whose) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(whose));
	if (user.n != 0 && mk_cmd_arg_account(c, "address", st) == NULL)
		return -MK_ENOENT;
	if (upload_used_for_slot(i, st, &s, &use) < 0)
		return cmd_no_storage(c);
	upload_direct_confirm(i, st, s.domain, &use);
	if ((exceeded = upload_excess(i, &use, size)) != NULL)
		return mk_cmd_fail(c, -MK_ELIMIT, "%s",
			mk_quota_text(i, exceeded, mk_arena_alloc(a, MK_QUOTA_TEXT)));
	if (upload_check_space(i, st, size) < 0)
		return mk_cmd_fail(c, -MK_ELIMIT, "the server has no space for this file");
	if (!conf->direct)
		upload_addresses(i, a, &s, &put, &get);
	else if ((r = upload_direct_slot(i, st, &s, &put, &get)) < 0)
		return r != -MK_ELIMIT && r != UPLOAD_NO_ROOM ? cmd_no_storage(c)
			: mk_cmd_fail(c, -MK_ELIMIT, "another upload has just used up the quota");
	mk_cmd_str(c, "put", put);
	mk_cmd_str(c, "get", get);
	return 0;
}

static const struct mk_arg slot_args[] = {
	{ "address", MK_ARG_JID, false, "whose file it will be: an account's, or a domain's" },
	{ "filename", MK_ARG_TEXT, false, "its name" },
	{ "size", MK_ARG_INT, false, "its size in bytes" },
	{ "type", MK_ARG_TEXT, true, "its media type, such as image/png" },
	{ "timeout", MK_ARG_INT, true, "for how many seconds it can be sent (the setting slot_timeout)" },
	{ 0 }
};
static const struct mk_command slots = { .size = sizeof slots, .name = "upload slot",
	.rest = "POST /uploads", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Gives two addresses: one to send a file to (PUT), and one where it can be read then.",
	.args = slot_args, .run = run_slot, .result = "put, get" };

static const struct mk_arg user_args[] = {
	{ "user", MK_ARG_JID, false, "the bare JID of the account" }, { 0 }
};
static const struct mk_arg url_args[] = {
	{ "url", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "where the file can be downloaded" }, { 0 }
};
static const struct mk_command usage = { .size = sizeof usage, .name = "upload usage",
	.rest = "GET /accounts/{user}/uploads", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Shows how many bytes of files an account has, and how many of them came within 24 hours.",
	.args = user_args, .run = run_usage, .result = "bytes:int, today:int" };
static const struct mk_command removes = { .size = sizeof removes, .name = "upload remove",
	.rest = "DELETE /uploads",
	.doc = "Removes an uploaded file.", .args = url_args, .run = run_remove };
#define HOST_TYPE_ARG { "domain", MK_ARG_DOMAIN, true, "chooses the host type, with all its domains" }
static const struct mk_arg claim_args[] = { HOST_TYPE_ARG, { 0 } };
static const struct mk_arg clean_args[] = {
	HOST_TYPE_ARG, { "dry-run", MK_ARG_FLAG, true, "only tell what would be removed" }, { 0 }
};
static const struct mk_command claims = { .size = sizeof claims, .name = "upload claim",
	.rest = "POST /uploads/claim", .place = MK_CMD_HERE, .args = claim_args, .run = run_claim,
	.doc = "Makes this server the one that deletes files in the bucket. Never run it on a copy." };
static const struct mk_command removes_unknown = { .size = sizeof removes_unknown,
	.name = "upload remove-unknown", .rest = "DELETE /uploads/unknown", .place = MK_CMD_HERE,
	.doc = "Deletes the files in this node's folder and in the bucket that the database does not know.",
	.args = clean_args, .run = run_remove_unknown, .result = "[file, time]" };
static const struct mk_command cleans = { .size = sizeof cleans, .name = "upload clean",
	.rest = "POST /uploads/clean",
	.doc = "Removes files that have expired now. The server does so by itself, within hours.",
	.args = clean_args, .run = run_clean, .place = MK_CMD_ALL, .result = "removed:int" };
static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "user", MK_ARG_JID, true, "only the files of this account" },
	{ "after", MK_ARG_TEXT, true, "begin after the file with this id" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (100)" }, { 0 }
};
static const struct mk_command lists = { .size = sizeof lists, .name = "upload list",
	.rest = "GET /domains/{domain}/uploads", .place = MK_CMD_HERE,
	.doc = "Lists uploaded files, newest first.", .args = list_args, .run = run_list,
	.result = "[id, time, owner, name, bytes:int, complete:bool, expires, url]" };
const struct mk_command *const upload_commands[] = { &lists, &usage, &slots, &removes, &cleans,
	&removes_unknown, &claims, &upload_adopt_command, &upload_files_command, &upload_delete_command,
	&upload_remove_missing_command, NULL };
