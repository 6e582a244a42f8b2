/*
 * upload/remove.c - removes files on request, and stores the removals that may not have reached all bytes
 *
 * The bytes may be on a node that is down, on a disk that is not mounted, or in a bucket that fails or
 * belongs to another server. clean.c deletes them whenever they turn up. The removal of one file is stored
 * until then, and until no member of the cluster has a copy. That of an account stays as long as the core's
 * record of it, so nobody has to know which nodes may still return. If files of a removed account are
 * imported again, a second row says that this removal is over for the files that have rows. Jobs only.
 */
#include "upload.h"

#include <dirent.h>
#include <errno.h>
#include <meerkat/full.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../lib/cluster-nodes/cluster_nodes.h"

enum { BATCH = 100 };

enum { SCOPE, SUBJECT, REMOVED_AT };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[SUBJECT] = { "subject", MK_TEXT, MK_COL_SORT },
	[REMOVED_AT] = { "removed", MK_INT, 0 }, /* mk_uid; newer files stay */
	{ 0 },
};
const struct mk_table upload_removal_table = {
	.size = sizeof upload_removal_table,
	.version = 1,
	.name = "upload_removal",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "subject", MK_ADDRESS_KEPT, "a hash: its older files are deleted" }),
};

static struct mk_value user_subject(struct mk_store *st, const char *domain, const char *user_hash)
{
	struct mk_arena *a = mk_store_arena(st);

	return mk_textz(upload_hash(a, mk_arena_printf(a, "%s/%s", domain, user_hash)));
}

static struct mk_value file_subject(struct mk_store *st, const char *domain, int64_t id)
{
	return user_subject(st, domain, mk_arena_printf(mk_store_arena(st), "%lld", (long long)id));
}

static struct mk_value return_subject(struct mk_store *st, const char *domain, const char *user_hash)
{
	return user_subject(st, domain, mk_arena_printf(mk_store_arena(st), "%s/returned", user_hash));
}

static int store_removal(struct mk_store *st, struct mk_value subject, int64_t until)
{
	const struct mk_value row[] = { mk_textz("*"), subject, mk_int(until) };
	enum mk_store_status s;

	mk_reserve_begin();
	s = mk_put(st, &upload_removal_table, row, MK_ANY);
	mk_reserve_end();
	return mk_store_code(s);
}

static int store_file_removal(struct mk_store *st, const struct upload_file *f)
{
	return store_removal(st, file_subject(st, f->domain, f->id), f->id < 0 ? mk_uid() : f->id);
}

/* Each is an mk_uid, or 0. */
struct removals {
	int64_t of_file;
	int64_t of_owner; /* the last one of the account or its domain */
	int64_t undone;   /* of_owner when files last returned */
};

static int64_t time_of(const struct mk_row *row)
{
	return row->v != NULL ? row->v[REMOVED_AT].as.i : 0;
}

static int read_removals(struct mk_store *st, const char *domain, const char *user_hash, int64_t id,
	struct removals *out)
{
	const struct mk_value file[] = { mk_textz("*"), file_subject(st, domain, id) };
	const struct mk_value user[] = { mk_textz("*"), user_subject(st, domain, user_hash) };
	const struct mk_value returned[] = { mk_textz("*"), return_subject(st, domain, user_hash) };
	const struct mk_value *keys[] = { file, user, returned };
	struct mk_row rows[3];
	struct mk_jid *j = NULL;
	int64_t erased = 0;

	if (mk_get_many(st, &upload_removal_table, keys, 3, rows) != MK_STORE_OK)
		return -MK_EIO;
	const int r = mk_jid_parsez(domain, &j) == 0 ? mk_erasure_time(st, j, &erased) : 0;

	mk_jid_unref(&j);
	*out = (struct removals){ time_of(&rows[0]), time_of(&rows[1]) > erased ? time_of(&rows[1]) : erased,
		time_of(&rows[2]) };
	return r;
}

static bool covers(int64_t removal, int64_t made)
{
	return removal != 0 && made <= removal;
}

int upload_is_removed(struct mk_store *st, const struct upload_found *f)
{
	/* The id of an imported file has no time in it. */
	const int64_t made = f->id < 0 ? mk_uid_at(f->written_ms) : f->id;
	struct removals x;
	const int r = read_removals(st, f->domain, f->user_hash, f->id, &x);

	return r < 0 ? r : covers(x.of_file, made) || covers(x.of_owner, made);
}

int upload_goes_with_owner(struct mk_store *st, const char *domain, const char *user, int64_t id,
	int64_t *removal_out)
{
	struct removals x;
	const int r = read_removals(st, domain, upload_hash(mk_store_arena(st), user), id, &x);

	if (r < 0)
		return r;
	if (removal_out != NULL)
		*removal_out = x.of_owner;
	return covers(x.of_owner, id) && x.undone < x.of_owner;
}

int upload_note_return(struct mk_store *st, const struct upload_slot *s)
{
	const char *user_hash = upload_hash(mk_store_arena(st), s->user);
	int64_t removal;
	const int r = upload_goes_with_owner(st, s->domain, s->user, s->id, &removal);

	return r <= 0 ? r : store_removal(st, return_subject(st, s->domain, user_hash), removal);
}

static void forget_removal(struct mk_store *st, const struct upload_found *f)
{
	const struct mk_value key[] = { mk_textz("*"), file_subject(st, f->domain, f->id) };

	mk_delete(st, &upload_removal_table, key);
}

void upload_end_removal(struct mk_inst *i, struct mk_store *st, const struct upload_found *f,
	bool is_in_bucket)
{
	const struct mk_value key[] = { mk_textz("*"), file_subject(st, f->domain, f->id) };
	struct mk_row row;

	/* It may have been removed with its account. */
	if (mk_get(st, &upload_removal_table, key, &row) == MK_STORE_OK &&
		(is_in_bucket || upload_drop_copies(i, st, f, &(bool){ false })))
		forget_removal(st, f);
}

static int forget_guest(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value key[] = { mk_textz("*"),
		user_subject(st, mk_str_copy(a, mk_jid_domain(user)).p,
			upload_hash(a, mk_str_copy(a, mk_jid_local(user)).p)) };

	return mk_store_failure(mk_delete(st, &upload_removal_table, key));
}

const struct mk_guests_svc upload_guests = { .size = sizeof upload_guests, .forget = forget_guest };

/* ---- one file ---- */

/* Returns whether the bytes are gone for certain. A bucket also confirms the deletion of what it lacks. */
static bool delete_object(struct mk_inst *i, struct mk_store *st, const struct upload_file *f, bool is_test)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *object = f->object != NULL ? f->object : upload_object(a, f->domain, f->user, f->id);
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);
	char start[2]; /* some stores answer the range 0-0 with the whole object */
	size_t n;
	int r;

	if (files == NULL || (!is_test && upload_own_bucket(i, st, UPLOAD_ASK) < 0))
		return false;
	if ((r = files->get(giver, object, 0, start, sizeof start, &n)) == 0)
		return files->remove(giver, object) == 0;
	return r == -MK_ENOENT && f->object != NULL &&
		f->id < mk_uid_since(mk_retention_ms() - UPLOAD_SLOT_MAX_MS);
}

int upload_remove(struct mk_inst *i, struct mk_store *st, const char *domain, int64_t id, bool is_test)
{
	struct upload_file f;
	int r = upload_find(st, mk_store_arena(st), domain, id, &f);

	if (r < 0)
		return r;
	struct mk_arena *a = mk_store_arena(st);
	const bool was_here = f.object == NULL && unlink(upload_path(i, a, domain, f.user, id)) == 0;
	bool is_gone = was_here || delete_object(i, st, &f, is_test);
	const bool may_have_copies = is_in_cluster() && f.object == NULL && (was_here || !is_gone);
	/* The bucket takes the file again for as long as its slot lasts. */
	const bool may_return = f.object != NULL && !is_test && f.id >= mk_retention_uid(UPLOAD_SLOT_MAX_MS);
	if ((!is_gone || may_return || may_have_copies) && (r = store_file_removal(st, &f)) < 0)
		return r;
	if ((r = upload_delete_row(st, domain, id)) < 0 || !may_have_copies)
		return r < 0 ? r : !is_gone;
	const struct upload_found found = { .domain = domain, .user_hash = upload_hash(a, f.user), .id = id };
	/* A node that was away has no copy of a test. */
	if ((!upload_drop_copies(i, st, &found, &is_gone) && !is_test) || !is_gone)
		return 1;
	forget_removal(st, &found);
	return 0;
}

/* ---- all files of an account ---- */

/* A file's name begins with its id. Those of imported files are negative. */
static bool is_newer(const char *name, int64_t id)
{
	return (int64_t)strtoull(name, NULL, 16) > id;
}

static int delete_in_bucket(struct mk_inst *i, struct mk_store *st, const char *prefix, int64_t until)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);
	char after[UPLOAD_OBJECT_MAX] = "";

	while (files != NULL) {
		MK_SCRATCH(st);
		struct mk_files_entry *e;
		uint32_t n;
		int r;

		if (files->list(giver, mk_store_arena(st), prefix, after, &e, &n) < 0)
			return -MK_EIO;
		if (n == 0)
			break;
		if ((r = upload_own_bucket(i, st, UPLOAD_ASK)) < 0)
			return r == -MK_EPERM ? 0 : r;
		for (uint32_t k = 0; k < n; k++) {
			const char *slash = strrchr(e[k].name, '/');

			if (slash == NULL || is_newer(slash + 1, until))
				continue;
			if (files->remove(giver, e[k].name) < 0)
				return -MK_EIO;
			mk_metric_add(i, REMOVED, 1);
		}
		snprintf(after, sizeof after, "%s", e[n - 1].name);
	}
	return 0;
}

static int delete_in_folder(struct mk_inst *i, const char *folder, int64_t until)
{
	DIR *d = opendir(folder);
	const struct dirent *e;
	int r = 0;

	if (d == NULL)
		return errno == ENOENT ? 0 : upload_io_error(i, "uploads can't be removed", folder);
	while ((e = readdir(d)) != NULL) {
		if (e->d_name[0] == '.' || is_newer(e->d_name, until))
			continue;
		if (unlinkat(dirfd(d), e->d_name, 0) == 0)
			mk_metric_add(i, REMOVED, 1);
		else if (errno != ENOENT)
			r = upload_io_error(i, "uploads can't be removed", folder);
	}
	closedir(d);
	rmdir(folder);
	return r;
}

/* These can't be listed by their owner. Names from before 1.70 do not tell it to clean.c either. */
static int remove_direct(struct mk_inst *i, struct mk_store *st, const char *domain, const char *owner,
	int64_t before)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);
	bool has_asked = false, deletes = false;

	for (;;) {
		MK_SCRATCH(st);
		struct upload_file *f;
		int n = upload_list(st, domain, owner, before, BATCH, &f);

		if (n <= 0)
			return n;
		for (int k = 0; k < n; k++) {
			if (f[k].object == NULL)
				continue;
			if (!has_asked)
				deletes = files != NULL && upload_own_bucket(i, st, UPLOAD_ASK) == 0;
			has_asked = true;
			deletes = deletes && files->remove(giver, f[k].object) == 0;
			mk_metric_add(i, REMOVED, deletes);
			if (!deletes && store_file_removal(st, &f[k]) < 0)
				return -MK_EIO;
		}
		before = f[n - 1].id;
	}
}

int upload_remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, unsigned steps)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *domain = mk_str_copy(a, mk_jid_domain(owner)).p;
	const char *user = mk_arena_strndup(a, mk_jid_local(owner).p, mk_jid_local(owner).n);
	struct upload_file *newest;
	struct removals known;
	int64_t until;
	bool ok = true;

	if (mk_erasure_time(st, owner, &until) < 0 ||
		read_removals(st, domain, upload_hash(a, user), 0, &known) < 0)
		return -MK_EAGAIN;
	/* A late or repeated call can't tell restored files by their names. clean.c deletes the others. */
	if (until != 0 && until <= known.undone)
		return 0;
	/* If the core keeps no record of the account, only its files are a reason for one. */
	const bool is_stored = until != 0 ||
		upload_list(st, domain, mk_jid_full(owner), INT64_MAX, 1, &newest) != 0;
	if (until == 0)
		until = mk_uid();
	if (is_stored)
		ok = store_removal(st, user_subject(st, domain, upload_hash(a, user)), until) == 0;
	if (steps & UPLOAD_BY_ROWS)
		ok &= remove_direct(i, st, domain, mk_jid_full(owner), until + 1) == 0;
	if (steps & UPLOAD_BY_NAMES) {
		ok &= delete_in_folder(i, upload_folder(i, a, domain, user), until) == 0;
		ok &= delete_in_bucket(i, st, upload_prefix(a, domain, user), until) == 0;
	}
	return ok ? 0 : -MK_EIO;
}
