/*
 * upload/owner.c - decides whether this site owns the bucket, and so may delete in it
 *
 * A copy of a site has the same settings, keys and rows as the original, so nothing that it stores can tell
 * the two apart. Therefore the owner raises a counter every few minutes, first in its database and then in a
 * marker object in the bucket. A copy's database falls behind the marker. A site whose original is gone sees
 * the marker stop, and takes over. Each region has a marker of its own. Jobs only.
 */
#include "upload.h"

#include <fcntl.h>
#include <meerkat/backend.h>
#include <meerkat/carry.h>
#include <meerkat/full.h>
#include <meerkat/hash.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define MARKER "upload/owner-"

/* How long the marker must stay unchanged. */
#define REBOOTED_USEC (3 * UPLOAD_CLEAN_MS * 1000)
#define MOVED_MS UPLOAD_DAY_MS
#define RESTORED_MS (7 * UPLOAD_DAY_MS)

/* A new owner gets ahead of all that the former one has counted while it could not reach the bucket. */
#define TAKEOVER_STEP (INT64_C(1) << 20)

enum { SCOPE, BUCKET, COUNTER, SEEN, SINCE, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[BUCKET] = { "bucket", MK_INT, MK_COL_SORT },     /* a hash of the marker's URL */
	[COUNTER] = { "counter", MK_INT, 0 },
	[SEEN] = { "seen", MK_INT, 0 },   /* the marker's counter, while this site waits */
	[SINCE] = { "since", MK_INT, 0 }, /* when it first saw that; mk_retention_ms */
	{ 0 },
};
const struct mk_table upload_owner_table = {
	.size = sizeof upload_owner_table,
	.version = 1,
	.name = "upload_owner",
	.columns = columns,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_HOME_REGION,
};

/* folder and boot are hashes that identify the writer's data folder, and the boot of its machine. */
struct marker {
	int64_t counter;
	uint64_t folder, boot;
};

struct view {
	const struct mk_files_svc *files;
	struct mk_inst *giver;
	const char *name;
	bool has_marker;
	struct marker marker, here;
	struct mk_value row[COLUMNS];
	uint64_t version;
};

static uint64_t hash_file(const char *path)
{
	char text[64];
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, text, sizeof text) : 0;

	if (fd >= 0)
		close(fd);
	return mk_fnv64(0, (struct mk_str){ text, n > 0 ? (size_t)n : 0 });
}

static struct marker identify(struct mk_arena *a)
{
	struct stat folder = { 0 };
	char host[256] = "";

	gethostname(host, sizeof host - 1);
	stat(mk_data_dir(), &folder);
	const char *place = mk_arena_printf(a, "%s %s %ju", host, mk_data_dir(), (uintmax_t)folder.st_ino);
	return (struct marker){ .folder = mk_fnv64(hash_file("/etc/machine-id"), mk_strz(place)),
		.boot = hash_file("/proc/sys/kernel/random/boot_id") };
}

static int read_marker(struct view *v)
{
	char text[64] = "", *p;
	size_t n;
	int r = v->files->get(v->giver, v->name, 0, text, sizeof text - 1, &n);

	v->has_marker = r == 0;
	v->marker.counter = (int64_t)(strtoull(text, &p, 16) & INT64_MAX / 2);
	v->marker.folder = strtoull(p, &p, 16);
	v->marker.boot = strtoull(p, &p, 16);
	return r == -MK_ENOENT ? 0 : r;
}

static int write_marker(const struct view *v, const char *name)
{
	int fd = memfd_create("marker", MFD_CLOEXEC), n, r;

	if (fd < 0)
		return -MK_EIO;
	n = dprintf(fd, "%jx %jx %jx\n", (uintmax_t)v->row[COUNTER].as.i, (uintmax_t)v->here.folder,
		(uintmax_t)v->here.boot);
	r = n > 0 ? v->files->put(v->giver, name, fd, n) : -MK_EIO;
	close(fd);
	return r;
}

static bool has_rows(struct mk_store *st, const struct mk_table *t)
{
	struct mk_rows rows;

	return mk_scan(st, t, MK_STR_NONE, NULL, 1, &rows) != MK_STORE_OK || rows.n != 0;
}

static bool has_objects(struct mk_store *st, const struct view *v, const char *prefix)
{
	struct mk_files_entry *e;
	uint32_t n;

	return v->files->list(v->giver, mk_store_arena(st), prefix, "", &e, &n) == 0 && n != 0;
}

/* A server without uploads claims no bucket, and writes no row that would make a restore need --force. */
static bool has_had_files(struct mk_store *st, const struct view *v)
{
	return has_rows(st, &upload_table) || (has_rows(st, &upload_removal_table) &&
		(has_objects(st, v, "upload/") || has_objects(st, v, UPLOAD_DIRECT)));
}

/* Reads the marker before the row, so that the owner's row is never behind. -MK_ENOENT: no bucket. */
static int read_view(struct mk_inst *i, struct mk_store *st, struct view *v)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_row row;
	int r;

	*v = (struct view){ .name = mk_arena_printf(a, MARKER "%u", mk_region_here()), .version = MK_NEW };
	if ((v->files = upload_bucket(i, &v->giver)) == NULL)
		return -MK_ENOENT;
	const char *url = v->files->url != NULL ? v->files->url(v->giver, a, v->name)
		: mk_arena_printf(a, "%s/%s", mk_inst_type(v->giver), v->name);
	v->here = identify(a);
	v->row[SCOPE] = mk_textz("*");
	v->row[BUCKET] = mk_int((int64_t)mk_fnv64(0, mk_strz(url)));
	v->row[COUNTER] = v->row[SEEN] = v->row[SINCE] = mk_int(-1);
	if ((r = read_marker(v)) < 0)
		return r;
	if ((r = mk_store_code(mk_get(st, &upload_owner_table, v->row, &row))) < 0)
		return r == -MK_ENOENT ? 0 : r;
	memcpy(v->row, row.v, sizeof v->row);
	v->version = row.version;
	return 0;
}

static enum mk_store_status write_row(struct mk_store *st, const struct view *v)
{
	enum mk_store_status s;

	mk_reserve_begin();
	s = mk_put(st, &upload_owner_table, v->row, v->version);
	mk_reserve_end();
	return s;
}

static int raise_counter(struct mk_store *st, struct view *v, bool takes_over)
{
	int64_t *counter = &v->row[COUNTER].as.i;
	uint32_t random; /* decides between two sites that take over at once */
	int r;

	mk_random(&random, sizeof random);
	*counter = (*counter > v->marker.counter ? *counter : v->marker.counter) +
		(takes_over ? TAKEOVER_STEP + random : 1);
	if ((r = mk_store_code(write_row(st, v))) < 0 || (r = write_marker(v, v->name)) < 0)
		return r;
	/* A region's backup may be tried on a server without regions, which looks there. */
	return mk_region_here() != 0 ? write_marker(v, MARKER "0") : 0;
}

static bool is_behind(const struct view *v)
{
	return v->row[COUNTER].as.i < v->marker.counter;
}

static bool is_owner_silent(const struct view *v)
{
	if (!is_behind(v) && v->marker.folder == v->here.folder)
		return true;
	return v->row[SEEN].as.i == v->marker.counter &&
		mk_retention_ms() - v->row[SINCE].as.i >= (is_behind(v) ? RESTORED_MS : MOVED_MS);
}

/* Adds the view to what this instance has observed, and returns a copy of that. */
static struct upload_observed observe(struct upload_own *own, const struct view *v)
{
	struct upload_observed *o = &own->observed, copy;

	pthread_mutex_lock(&own->lock);
	if (o->bucket != v->row[BUCKET].as.i)
		*o = (struct upload_observed){ v->row[BUCKET].as.i, v->row[COUNTER].as.i, -1, 0 };
	if (!is_owner_silent(v))
		o->silent_since = 0;
	else if (o->silent_since == 0 || o->marker_counter != v->marker.counter)
		o->silent_since = mk_now_usec();
	o->marker_counter = v->marker.counter;
	copy = *o;
	pthread_mutex_unlock(&own->lock);
	return copy;
}

/* This server has written the marker, or a node that shares its database has while this one was running. */
static bool is_owner(const struct view *v, const struct upload_observed *o)
{
	return v->has_marker &&
		((v->marker.folder == v->here.folder && v->marker.boot == v->here.boot) ||
			(!is_behind(v) && v->marker.counter > o->first_row_counter));
}

/* The owner gets some more rounds, because the silence may have been an outage that both have had. */
static bool has_owner_left(const struct upload_observed *o)
{
	return o->silent_since != 0 && mk_now_usec() - o->silent_since >= REBOOTED_USEC;
}

static void set_role(struct mk_inst *i, enum upload_role role)
{
	struct upload_own *own = mk_inst_data(i);
	enum upload_role before = atomic_exchange(&own->role, role);

	if (role == UPLOAD_COPY && before != role)
		mk_log(i, MK_WARN,
			"the bucket belongs to another server, so this one deletes nothing in it; "
			"if that server is gone, run 'meerkatctl upload claim'",
			NULL);
	else if (role == UPLOAD_OWNER && (before == UPLOAD_COPY || before == UPLOAD_WAITING))
		mk_log(i, MK_NOTICE, "this server now owns the bucket", NULL);
}

int upload_own_bucket(struct mk_inst *i, struct mk_store *st, enum upload_claim how)
{
	struct view v;
	int r = read_view(i, st, &v);

	if (r == 0 && how != UPLOAD_FORCE && v.version == MK_NEW && !has_had_files(st, &v))
		r = -MK_ENOENT;
	if (r == -MK_ENOENT)
		set_role(i, UPLOAD_UNDECIDED);
	if (r < 0)
		return r;
	const struct upload_observed o = observe(mk_inst_data(i), &v);
	if (is_owner(&v, &o)) {
		/* After a failure the next call repeats it. */
		if (how != UPLOAD_ASK || is_behind(&v))
			raise_counter(st, &v, false);
	} else if (how == UPLOAD_FORCE || !v.has_marker || has_owner_left(&o)) {
		if (raise_counter(st, &v, true) < 0)
			return -MK_EIO;
	} else {
		if (v.row[SEEN].as.i != v.marker.counter) {
			v.row[SEEN] = mk_int(v.marker.counter);
			v.row[SINCE] = mk_int(mk_retention_ms());
			write_row(st, &v);
		}
		set_role(i, is_behind(&v) ? UPLOAD_COPY : UPLOAD_WAITING);
		return -MK_EPERM;
	}
	set_role(i, UPLOAD_OWNER);
	return 0;
}

void upload_mark_bucket(struct mk_inst *i, struct mk_store *st)
{
	struct upload_own *own = mk_inst_data(i);

	if (!atomic_exchange(&own->has_stored, true))
		upload_own_bucket(i, st, UPLOAD_ASK);
}

int upload_bucket_is_shared(struct mk_inst *i, struct mk_arena *a)
{
	const char *ours = mk_arena_printf(a, MARKER "%u", mk_region_here());
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);
	struct mk_files_entry *e;
	uint32_t n;

	if (files == NULL || files->list(giver, a, MARKER, MARKER "0", &e, &n) < 0)
		return -MK_EIO;
	return n > 1 || (n == 1 && !mk_streq(e->name, ours));
}
