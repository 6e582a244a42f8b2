/*
 * upload/nodes.c - files that are in the folder of only one node: warnings, `upload adopt`, and lost files
 *
 * A row names the node from which the others fetch the file. The operator copies the folder of a node that
 * leaves, and the command then changes the rows. Jobs only.
 */
#include "upload.h"

#include <errno.h>
#include <meerkat/copies.h>
#include <meerkat/svc/node-data.h>
#include <poll.h>
#include <sys/stat.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/command-results/command_results.h"

#define ADVICE \
	"copy the content of its upload folder to a node that stays, and run 'meerkatctl upload adopt' there"

/* Whether downloads of the file depend on the node in its row. */
static bool is_served(const struct upload_file *f)
{
	return f->is_whole && f->object == NULL && (f->expires_ms == 0 || f->expires_ms > mk_wall_ms());
}

/* A copy that is still being written is shorter. */
static bool is_in_folder(struct mk_inst *i, struct mk_store *st, const struct upload_file *f)
{
	struct stat file;

	return stat(upload_path(i, mk_store_arena(st), f->domain, f->user, f->id), &file) == 0 &&
		file.st_size == f->size;
}

static struct mk_cursor brief_walk(void)
{
	return (struct mk_cursor){ .table = &upload_table,
		.first_page = 1000,
		.until = mk_now_usec() + MK_SEARCH_USEC };
}

/* ---- files that this node has lost ---- */

enum { LIST_MAX = 1000, DELETION_MS = 2000, PAUSE_MS = 100 };

static bool is_other_instance(struct mk_inst *giver, const void *, void *arg)
{
	struct mk_inst **sought = arg;

	if (giver == *sought)
		*sought = NULL;
	return *sought != NULL;
}

/* Unlike upload_has_domain, this also holds for a disabled domain. */
static bool keeps_domain(struct mk_inst *i, const char *domain)
{
	mk_service_each_stored(mk_strz(domain), MK_NODE_DATA, 1, is_other_instance, (void *)&i);
	return i == NULL;
}

/* 1, 0 or an error. A deletion takes the bytes before the row, so the row gets wait_ms to go too. */
static int is_missing(struct mk_inst *i, struct mk_store *st, const struct upload_file *f, int wait_ms)
{
	struct mk_arena *a = mk_store_arena(st);
	struct upload_file now;
	struct stat file;
	int r;

	if (stat(upload_path(i, a, f->domain, f->user, f->id), &file) == 0 ||
		(errno != ENOENT && errno != ENOTDIR) || !keeps_domain(i, f->domain))
		return 0;
	/* An imported file has no time in its id. Its row goes with its account, like any other. */
	const struct upload_found found = { .domain = f->domain,
		.user_hash = upload_hash(a, f->user),
		.id = f->id };
	if (f->id > 0 && (r = upload_is_removed(st, &found)) != 0)
		return r < 0 ? r : 0;
	for (; (r = upload_find(st, a, f->domain, f->id, &now)) == 0 && is_served(&now);
		wait_ms -= PAUSE_MS) {
		if (wait_ms <= 0)
			return 1;
		poll(NULL, 0, PAUSE_MS);
	}
	return r == -MK_ENOENT ? 0 : r;
}

static void show_file(struct mk_cmd *cmd, struct mk_arena *a, const struct upload_file *f)
{
	mk_cmd_row(cmd);
	mk_cmd_str(cmd, "id", mk_arena_printf(a, "%lld", (long long)f->id));
	mk_cmd_str(cmd, "owner",
		*f->user == UPLOAD_COMPONENT
			? f->user + 1
			: mk_arena_printf(a, "%s%s%s", f->user, *f->user != '\0' ? "@" : "", f->domain));
	mk_cmd_str(cmd, "name", f->name);
}

/* Returns their number, or an error. With the command `upload remove-missing`, it also does its work. */
static int64_t walk_missing(struct mk_inst *i, struct mk_store *st, struct mk_cmd *cmd)
{
	struct mk_cursor c = { .table = &upload_table, .first_page = 1000 };
	char here[MK_CLUSTER_NAME];
	struct mk_inst *giver;
	int64_t n = 0;

	/* A row does not tell whether its file is in the bucket. */
	if (upload_bucket(i, &giver) != NULL)
		return 0;
	mk_cluster_name(MK_CLUSTER_HERE, here);
	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		if (!is_served(&f) || !mk_streq(f.node, here))
			continue;
		/* After one loss, the verdict is certain. */
		int r = is_missing(i, st, &f, n == 0 ? DELETION_MS : 0);
		if (r < 0)
			return r;
		n += r;
		if (r == 0 || cmd == NULL)
			continue;
		/* No removal is stored, so that bytes which turn up again are not deleted. */
		if (!mk_cmd_is_dry_run(cmd) && (r = upload_delete_row(st, f.domain, f.id)) < 0 &&
			r != -MK_ENOENT)
			return r;
		if (n <= LIST_MAX)
			show_file(cmd, mk_store_arena(st), &f);
	}
	return c.status == MK_STORE_OK ? n : -MK_EIO;
}

static const char *missing(struct mk_inst *i, struct mk_store *st)
{
	const int64_t n = walk_missing(i, st, NULL);
	struct mk_arena *a = mk_store_arena(st);

	if (n <= 0)
		return n == 0 ? NULL : "any missing uploads, whose list could not be read";
	return mk_arena_printf(a,
		"%lld uploaded file%s missing from %s (mount its disk, or see "
		"'meerkatctl upload remove-missing --dry-run')",
		(long long)n, n == 1 ? "" : "s", upload_root(i, a));
}

static int run_remove_missing(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	const int64_t n = walk_missing(i, st, cmd);

	if (n < 0)
		return cmd_no_storage(cmd);
	if (n == 0)
		mk_cmd_none(cmd, "no missing files were found");
	if (n > LIST_MAX)
		mk_cmd_warn(cmd, "only %d of the %lld files are listed", LIST_MAX, (long long)n);
	upload_count_total(i, st);
	return 0;
}

static const struct mk_arg remove_missing_args[] = {
	{ "domain", MK_ARG_DOMAIN, true, "chooses the host type, with all its domains" },
	{ "dry-run", MK_ARG_FLAG, true, "only tell what would be removed" },
	{ 0 },
};
const struct mk_command upload_remove_missing_command = {
	.size = sizeof upload_remove_missing_command,
	.name = "upload remove-missing",
	.rest = "DELETE /uploads/missing",
	.place = MK_CMD_HERE,
	.doc = "Makes the database forget the files that this node's folder has lost for good.",
	.args = remove_missing_args,
	.run = run_remove_missing,
	.result = "[id, owner, name]",
};

/* ---- before a node leaves ---- */

static const char *warning(struct mk_inst *i, struct mk_store *st)
{
	struct mk_cursor c = brief_walk();
	char here[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, here);
	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		if (is_served(&f) && (mk_streq(f.node, here) || *f.node == '\0') && is_in_folder(i, st, &f))
			return "this node has uploaded files. If it leaves for good, and the others don't "
			       "share its folder, " ADVICE;
	}
	return NULL;
}

int upload_nodes_start(struct mk_inst *i)
{
	static const struct mk_node_data_svc service = { sizeof service, warning, missing };

	return mk_service_offer(i, MK_NODE_DATA, 1, &service);
}

/* ---- afterwards ---- */

void upload_check_nodes(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_cursor c = brief_walk();
	char here[MK_CLUSTER_NAME];
	const char *gone = NULL;
	struct mk_inst *giver;
	uint64_t n = 0;

	/* A row does not tell whether its file is in the bucket. */
	mk_cluster_name(MK_CLUSTER_HERE, here);
	if (*here == '\0' || upload_bucket(i, &giver) != NULL)
		return;
	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		if (!is_served(&f) || mk_streq(f.node, here) || (gone != NULL && !mk_streq(f.node, gone)) ||
			other_node_named(f.node) != MK_CLUSTER_NONE || !upload_has_domain(i, f.domain) ||
			is_in_folder(i, st, &f))
			continue;
		if (n++ == 0)
			gone = mk_arena_strdup(mk_check_arena(check), f.node);
	}
	const char *bound = c.status != MK_STORE_OK ? "at least " : "";
	if (gone != NULL && *gone == '\0')
		mk_check_report(check, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"run 'meerkatctl upload adopt' on the node that was the single server",
			"this node can't serve %s%ju of the files, which are older than the cluster", bound,
			(uintmax_t)n);
	else if (gone != NULL)
		mk_check_report(check, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"start that node, or " ADVICE
			"; if the folder is lost, add --lost and the node's name",
			"node %s is away, and has the only copy of %s%ju of the files", gone, bound,
			(uintmax_t)n);
	else if (c.has_timed_out)
		mk_check_report(check, MK_CHECK_SKIPPED, "upload", mk_inst_type(i), NULL,
			"there are too many files to see whether each has a node that is up");
}

/* ---- the command ---- */

static int run_adopt(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct mk_cursor c = { .table = &upload_table, .first_page = 1000 };
	const char *lost = mk_cmd_arg(cmd, "lost");
	int64_t adopted = 0, given_up = 0;
	char here[MK_CLUSTER_NAME];
	int r = 0;

	mk_cluster_name(MK_CLUSTER_HERE, here);
	if (*here == '\0')
		return mk_cmd_fail(cmd, -MK_EINVAL, "a single server serves all files in its folder anyway");
	if (lost != NULL && (mk_streq(lost, here) || other_node_named(lost) != MK_CLUSTER_NONE))
		return mk_cmd_fail(cmd, -MK_ECONFLICT, "node %s is up, so its files are not lost", lost);
	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		if (!is_served(&f) || mk_streq(f.node, here))
			continue;
		const bool is_here = is_in_folder(i, st, &f);
		if (!is_here && (lost == NULL || !mk_streq(f.node, lost)))
			continue;
		if ((r = upload_set_node(st, row, here)) < 0)
			break;
		adopted += is_here;
		given_up += !is_here;
	}
	if (r < 0 || c.status != MK_STORE_OK)
		return mk_cmd_fail(cmd, -MK_EAGAIN, "storage has not taken all changes; repeat the command");
	mk_cmd_int(cmd, "adopted", adopted);
	mk_cmd_int(cmd, "lost", given_up);
	return 0;
}

static const struct mk_arg adopt_args[] = {
	{ "domain", MK_ARG_DOMAIN, true, "chooses the host type whose folder is meant" },
	{ "lost", MK_ARG_TEXT, true, "a node that is gone with its folder; its files then answer with 404" },
	{ 0 },
};
const struct mk_command upload_adopt_command = {
	.size = sizeof upload_adopt_command,
	.name = "upload adopt",
	.rest = "POST /uploads/adopt",
	.place = MK_CMD_HERE,
	.doc = "Lets the cluster fetch from this node the files that you have copied into its folder.",
	.args = adopt_args,
	.run = run_adopt,
	.result = "adopted:int, lost:int",
};
