/*
 * upload/nodes.c - files with one copy or none: `check`, drains, backups, `upload adopt`, and lost files
 *
 * Jobs only.
 */
#include "upload.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/backend.h>
#include <meerkat/copies.h>
#include <meerkat/svc/node-data.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/command-results/command_results.h"

enum { LIST_MAX = 1000, DELETION_MS = 2000, PAUSE_MS = 100 };
#define CHECK_USEC (4 * MK_SEARCH_USEC)

/* A row does not tell whether its file is in the bucket. */
static bool has_bucket(struct mk_inst *i)
{
	struct mk_inst *giver;

	return upload_bucket(i, &giver) != NULL;
}

static bool is_up(const char *node)
{
	char here[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, here);
	return mk_streq(node, here) || other_node_named(node) != MK_CLUSTER_NONE;
}

/* ---- files that no node has ---- */

struct losses {
	int64_t n;
	const struct mk_backup_files *backup;
	struct mk_cmd *cmd;
	int members;
};

/* For a file that was not found: 1, 0 or an error. A deletion takes the bytes before the row, so the row gets
 * some time to go too. After one loss, the verdict is certain. */
static int is_missing(struct mk_inst *i, struct mk_store *st, const struct upload_file *f,
	const struct losses *losses)
{
	struct mk_arena *a = mk_store_arena(st);
	int wait_ms = losses->n == 0 ? DELETION_MS : 0, r;
	struct upload_file now;

	if (access(upload_path(i, a, f->domain, f->user, f->id), F_OK) == 0 ||
		(errno != ENOENT && errno != ENOTDIR))
		return 0;
	/* An imported file has no time in its id. Its row goes with its account, like any other. */
	if (f->id > 0 && (r = upload_goes_with_owner(st, f->domain, f->user, f->id, NULL)) != 0)
		return r < 0 ? r : 0;
	for (; (r = upload_find(st, a, f->domain, f->id, &now)) == 0 && upload_is_served(&now);
		wait_ms -= PAUSE_MS) {
		if (wait_ms <= 0)
			return 1;
		poll(NULL, 0, PAUSE_MS);
	}
	return r == -MK_ENOENT ? 0 : r;
}

/* By way of a temporary file, so that the backup never has a part of one. -MK_ENOENT: no node sends it. */
static int add_from_peer(struct mk_inst *i, struct mk_arena *a, const struct upload_held *h,
	const struct mk_backup_files *backup)
{
	const struct upload_file *f = &h->file;
	char *temporary = mk_arena_printf(a, "%s/upload-XXXXXX", mk_data_dir());
	const int fd = mkostemp(temporary, O_CLOEXEC);

	if (fd < 0)
		return upload_io_error(i, "a copy of an upload can't be written", temporary);
	unlink(temporary);
	fchmod(fd, 0640);
	int r = upload_fetch(i, f, h->holder != MK_CLUSTER_NONE ? h->holder : other_node_named(f->node), fd);

	if (r == 0)
		r = backup->add(backup, upload_root(i, a), upload_path(i, a, f->domain, f->user, f->id), fd);
	close(fd);
	return r;
}

static int save_file(struct mk_inst *i, struct mk_store *st, const struct upload_held *h, void *arg)
{
	struct losses *losses = arg;
	int r = h->is_here ? 0 : -MK_ENOENT;

	/* An older node does not tell what it has, but sends it. */
	if (r < 0 && (h->copies != 0 || !h->is_certain))
		r = add_from_peer(i, mk_store_arena(st), h, losses->backup);
	if (r == -MK_ENOENT && (r = is_missing(i, st, &h->file, losses)) > 0)
		losses->n++;
	return r < 0 ? r : 0;
}

static const char *save(struct mk_inst *i, struct mk_store *st, const struct mk_backup_files *backup)
{
	struct losses losses = { .backup = backup };
	struct mk_arena *a = mk_store_arena(st);

	if (!has_bucket(i) && upload_survey(i, st, &(struct mk_cursor){ 0 }, save_file, &losses) < 0)
		return "any uploads that this node's folder lacks, which could not be listed or fetched";
	if (losses.n == 0)
		return NULL;
	return mk_arena_printf(a,
		"%lld uploaded file%s missing from %s%s (%smount its disk, or see "
		"'meerkatctl upload remove-missing --dry-run')",
		(long long)losses.n, losses.n == 1 ? "" : "s", upload_root(i, a),
		is_in_cluster() ? " on all nodes that are up" : "",
		is_in_cluster() ? "start the others, " : "");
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

/* -MK_ECONFLICT: a node that is away may have the file. */
static int forget_if_missing(struct mk_inst *i, struct mk_store *st, const struct upload_held *h, void *arg)
{
	struct losses *losses = arg;
	int r = h->copies == 0 ? is_missing(i, st, &h->file, losses) : 0;

	if (r <= 0)
		return r;
	if (!h->is_certain || h->nodes != losses->members)
		return -MK_ECONFLICT;
	/* No removal is stored, so that bytes which turn up again are not deleted. */
	if (!mk_cmd_flag(losses->cmd, "dry-run") &&
		(r = upload_delete_row(st, h->file.domain, h->file.id)) < 0 && r != -MK_ENOENT)
		return r;
	if (++losses->n <= LIST_MAX)
		show_file(losses->cmd, mk_store_arena(st), &h->file);
	return 0;
}

static int run_remove_missing(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct losses losses = { .cmd = cmd, .members = is_in_cluster() ? mk_cluster_count_members(st) : 1 };
	int r = losses.members;

	if (r >= 0 && !has_bucket(i))
		r = upload_survey(i, st, &(struct mk_cursor){ 0 }, forget_if_missing, &losses);
	if (r == -MK_ECONFLICT)
		return mk_cmd_fail(cmd, r,
			"a node that is away or older may have the missing files; start or upgrade it, "
			"or run 'meerkatctl cluster forget NODE' if it is gone for good");
	if (r < 0)
		return cmd_no_storage(cmd);
	if (losses.n == 0)
		mk_cmd_none(cmd, "no missing files were found");
	else
		mk_cmd_is_dry_run(cmd);
	if (losses.n > LIST_MAX)
		mk_cmd_warn(cmd, "only %d of the %lld files are listed", LIST_MAX, (long long)losses.n);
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
	.doc = "Makes the database forget the files that the folders of all nodes have lost for good.",
	.args = remove_missing_args,
	.run = run_remove_missing,
	.result = "[id, owner, name]",
};

/* ---- before a node leaves ---- */

static int find_only_copy(struct mk_inst *, struct mk_store *, const struct upload_held *h, void *)
{
	return h->is_here && h->copies == 1;
}

static const char *warning(struct mk_inst *i, struct mk_store *st)
{
	struct mk_cursor c = { .until = mk_now_usec() + MK_SEARCH_USEC };
	const int r = upload_survey(i, st, &c, find_only_copy, NULL);

	if (r < 0 && !has_bucket(i))
		return "the copies of the uploaded files could not all be counted now. If this node leaves "
		       "for good, first see that 'meerkatctl check' counts no file with one copy";
	if (r != 1)
		return NULL;
	if (has_bucket(i))
		return "only this node has some files from before S3. If it leaves for good, copy the "
		       "content of its upload folder to a node that stays, and run 'meerkatctl upload adopt' "
		       "there";
	return "this node has the only copy of some uploaded files. If it leaves for good, keep it running "
	       "until 'meerkatctl check' counts no file with one copy";
}

int upload_nodes_start(struct mk_inst *i)
{
	static const struct mk_node_data_svc service = { .size = sizeof service,
		.warning = warning,
		.save = save };

	return mk_service_offer(i, MK_NODE_DATA, 1, &service);
}

/* ---- the count ---- */

struct census {
	struct mk_arena *arena;
	uintmax_t files, single, away, lost;
	const char *gone; /* the node of the first file that is away */
};

static int count_file(struct mk_inst *, struct mk_store *, const struct upload_held *h, void *arg)
{
	struct census *x = arg;

	x->files++;
	if (h->copies == 1 || (h->copies == 0 && !h->is_certain && is_up(h->file.node)))
		x->single++;
	else if (h->copies == 0 && (*h->file.node == '\0' || is_up(h->file.node)))
		x->lost++;
	else if (h->copies == 0 && x->away++ == 0)
		x->gone = mk_arena_strdup(x->arena, h->file.node);
	return 0;
}

#define ADOPT_ADVICE "copy its upload folder to a node that stays, and run 'meerkatctl upload adopt' there"
#define MISSING_ADVICE "see 'meerkatctl upload remove-missing --dry-run'"

static bool count_up(void *n, int)
{
	++*(int *)n;
	return true;
}

/* A node that has left looks like one that was stopped, until it is forgotten. */
static const char *advice_for_absence(int members)
{
	int up = 1;

	mk_cluster_each(count_up, &up);
	if (members == up)
		return ADOPT_ADVICE "; if that folder is lost, " MISSING_ADVICE;
	return "start it. If it has left for good, " ADOPT_ADVICE "; if that folder is lost, run "
	       "'meerkatctl cluster forget NODE', and " MISSING_ADVICE;
}

static const char *advice_for_one_copy(struct mk_inst *i)
{
	if (upload_peers(i)->has_older)
		return "remove no node yet. Copies are made when all nodes are upgraded";
	return "remove no node yet. Copies are made while another node is up whose disk is less than "
	       "80% full";
}

void upload_check_nodes(struct mk_inst *i, struct mk_check *check, struct mk_store *st)
{
	struct mk_cursor c = { .until = mk_now_usec() + CHECK_USEC };
	struct census x = { .arena = mk_check_arena(check) };
	const char *type = mk_inst_type(i);

	if (!is_in_cluster() || has_bucket(i))
		return;
	const int members = mk_cluster_count_members(st);
	const bool is_whole = upload_survey(i, st, &c, count_file, &x) == 0;
	const char *bound = is_whole ? "" : "at least ";

	if (x.away != 0)
		mk_check_report(check, MK_CHECK_WARNING, "upload", type, advice_for_absence(members),
			"node %s is away, and has the only copy of %s%ju of the files", x.gone, bound,
			x.away);
	if (x.lost != 0)
		mk_check_report(check, MK_CHECK_WARNING, "upload", type,
			"start all nodes, or " MISSING_ADVICE, "no node that is up has %s%ju of the files",
			bound, x.lost);
	if (x.single != 0 && members == 1)
		mk_check_report(check, MK_CHECK_OK, "upload", type, NULL,
			"the cluster has one node, so each file has one copy");
	else if (x.single != 0)
		mk_check_report(check, MK_CHECK_WARNING, "upload", type, advice_for_one_copy(i),
			"files with one copy: %s%ju of %ju", bound, x.single, x.files);
	else if (!is_whole)
		mk_check_report(check, MK_CHECK_SKIPPED, "upload", type, NULL,
			"the copies of only %ju files could be counted in time", x.files);
	else if (x.files != 0 && x.away == 0 && x.lost == 0)
		mk_check_report(check, MK_CHECK_OK, "upload", type, NULL, "files with one copy: 0 of %ju",
			x.files);
}

/* ---- files that were copied by hand ---- */

struct adoption {
	char here[MK_CLUSTER_NAME];
	const char *lost;
	int64_t adopted, given_up;
};

static int adopt(struct mk_inst *, struct mk_store *st, const struct upload_held *h, void *arg)
{
	struct adoption *x = arg;

	if (mk_streq(h->file.node, x->here) ||
		(!h->is_here && (h->copies != 0 || !mk_streq(h->file.node, x->lost))))
		return 0;
	x->adopted += h->is_here;
	x->given_up += !h->is_here;
	return upload_set_node(st, h->row, x->here);
}

static int run_adopt(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st)
{
	struct adoption x = { .lost = mk_cmd_arg(cmd, "lost") };

	mk_cluster_name(MK_CLUSTER_HERE, x.here);
	if (*x.here == '\0')
		return mk_cmd_fail(cmd, -MK_EINVAL, "a single server serves all files in its folder anyway");
	if (x.lost != NULL && is_up(x.lost))
		return mk_cmd_fail(cmd, -MK_ECONFLICT, "node %s is up, so its files are not lost", x.lost);
	if (upload_survey(i, st, &(struct mk_cursor){ 0 }, adopt, &x) < 0)
		return mk_cmd_fail(cmd, -MK_EAGAIN, "storage has not taken all changes; repeat the command");
	upload_note_one_copy(i);
	mk_cmd_int(cmd, "adopted", x.adopted);
	mk_cmd_int(cmd, "lost", x.given_up);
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
