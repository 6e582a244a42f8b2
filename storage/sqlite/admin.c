/*
 * sqlite/admin.c - adding checksums to an existing file, and the health check
 */
#include <meerkat/check.h>

#include "damage.h"
#include "space.h"
#include "vfs.h"

#define ADD_CHECKSUMS "run `meerkatctl storage add-checksums`"
#define TURNED_OFF    "another program has written to the database, which has turned its checksums off"
#define STUCK_BYTES   (8 << 20)

void admin_opened(struct mk_backend_db *db)
{
	if (vfs_checksums(&db->writer) == CHECKSUMS_OFF)
		mk_log(db->inst, MK_WARN, TURNED_OFF "; " ADD_CHECKSUMS, "file=%s", db->path);
	if (db->inst != NULL)
		mk_inst_set_data(db->inst, db);
}

/* ---- adding checksums ---------------------------------------------------------------- */

struct convert_request {
	struct request r;
	int rc;
	bool is_converted;
};

static enum mk_store_status convert(struct mk_backend_conn *c, struct request *r)
{
	struct convert_request *q = (struct convert_request *)r;

	q->rc = conn_exec(c, "PRAGMA schema_version");
	if (q->rc != SQLITE_OK || vfs_checksums(c) == CHECKSUMS_ON)
		return status_of(c, q->rc);
	/* Damage that is there already would get valid checksums. */
	int64_t is_intact = conn_ask(c, "SELECT quick_check = 'ok' FROM pragma_quick_check");
	if (is_intact != 1) {
		q->rc = is_intact == 0 || is_damage(sqlite3_errcode(c->h)) ? SQLITE_CORRUPT : SQLITE_IOERR;
		return status_of(c, q->rc);
	}
	q->rc = vfs_add_checksums(c);
	q->is_converted = q->rc == SQLITE_OK;
	enum mk_store_status s = status_of(c, q->rc);
	if (!q->is_converted) {
		conn_fini(c);
		conn_init(c, c->db, true);
	}
	space_recycle(c);
	return s;
}

int admin_add_checksums(struct mk_backend_db *db, struct mk_diag *d)
{
	struct convert_request q = { .r.run = convert, .r.is_outside = true, .rc = SQLITE_CANTOPEN };

	if (write_submit_alone(db, &q.r) == MK_STORE_OK)
		return q.is_converted;
	mk_diag_add(d, "%s is unchanged: %s", db->path,
		is_damage(q.rc) ? "it is damaged; " DAMAGE_ADVICE : sqlite3_errstr(q.rc));
	return -MK_EIO;
}

/* ---- the health check ---------------------------------------------------------------- */

/* If the file can't be read, the core's check of the backend says so. */
static void check_checksums(struct mk_check *check, struct mk_backend_db *db)
{
	struct mk_backend_conn c = { .db = db };

	if (vfs_open(&c, SQLITE_OPEN_READWRITE) == SQLITE_OK && conn_ask(&c, "PRAGMA schema_version") >= 0) {
		if (vfs_checksums(&c) == CHECKSUMS_ON)
			mk_check_report(check, MK_CHECK_OK, "sqlite", db->path, NULL, "has checksums");
		else if (vfs_checksums(&c) == CHECKSUMS_OFF)
			mk_check_report(check, MK_CHECK_WARNING, "sqlite", db->path, ADD_CHECKSUMS,
				TURNED_OFF);
		else
			mk_check_report(check, MK_CHECK_SKIPPED, "sqlite", db->path, ADD_CHECKSUMS,
				"has no checksums, so a flipped bit can go unnoticed");
	}
	conn_fini(&c);
}

/* Checks run only while storage is open. */
static void health(struct mk_inst *i, struct mk_check *check, struct mk_store *)
{
	struct mk_backend_db *db = mk_inst_data(i);

	if (db == NULL)
		return;
	int64_t stuck = db->sweeper.stuck_bytes;

	if (stuck >= STUCK_BYTES && !space_has_room(db, stuck))
		mk_check_report(check, MK_CHECK_WARNING, "sqlite", db->path,
			"free other space on the disk, or enlarge it",
			"has %lld MB of unused space that only the database can use",
			(long long)(stuck >> 20));
	if (db->reported_damage != 0)
		mk_check_report(check, MK_CHECK_ERROR, "sqlite", db->path, DAMAGE_ADVICE, "is damaged");
	else if (db->reported_repair != 0)
		mk_check_report(check, MK_CHECK_WARNING, "sqlite", db->path,
			"test the machine's disk and memory", "was damaged; a flipped bit is repaired");
	else
		check_checksums(check, db);
}

const struct mk_checks admin_checks = { .size = sizeof admin_checks, .health = health };
