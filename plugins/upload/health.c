/*
 * upload/health.c - sends a small file to the address that clients get, fetches it, and removes it
 */
#include "upload.h"

#include <meerkat/carry.h>
#include <meerkat/cluster.h>
#include <meerkat/probe.h>
#include <unistd.h>

#define KEEP_MS 600000                 /* if the removal fails                  */
#define LARGE_BYTES ((1 << 20) + 1)

static const char *advice_for(enum upload_fault fault)
{
	if (fault == UPLOAD_FOLDER_FAILS)
		return "let the server's user write to upload.dir; the log has the error";
	if (fault == UPLOAD_DISK_FULL)
		return "delete files with 'meerkatctl upload list DOMAIN' and 'upload remove URL', or give "
			"them more space; see upload.keep_free and upload.total_quota";
	if (fault == UPLOAD_STORE_FAILS)
		return "correct the settings of the plugin s3; the log has the error";
	return "upload.url must lead, with a trusted certificate, to a listener of kind http that serves the "
		"route 'upload'";
}

static void name_cause(struct mk_check *c, enum upload_fault fault)
{
	if (fault == UPLOAD_FOLDER_FAILS)
		mk_check_cause(c, "disk", "");
	else if (fault == UPLOAD_DISK_FULL)
		mk_check_cause(c, "space", "upload");
	else if (fault == UPLOAD_STORE_FAILS)
		mk_check_cause(c, "plugin", "s3");
	else
		mk_check_cause(c, "route", "upload");
}

/* A proxy has a size limit of its own, which is 1 MB in nginx unless it is changed. */
static void try_large_file(struct mk_inst *i, struct mk_check *c, struct upload_slot slot,
	struct mk_store *st)
{
	const char *put, *get;
	char *content;

	if (((const struct upload_conf *)mk_inst_conf(i))->max_size < LARGE_BYTES)
		return;
	content = memset(mk_alloc(LARGE_BYTES + 1), 'x', LARGE_BYTES);
	slot.id = mk_uid();
	slot.size = LARGE_BYTES;
	upload_addresses(i, mk_check_arena(c), &slot, &put, &get);
	if (mk_probe_http(c, "PUT", put, content, "\r\n\r\n").status == 413)
		mk_check_report(c, MK_CHECK_ERROR, "upload", slot.domain,
			"raise the proxy's limit (client_max_body_size in nginx) to upload.max_size",
			"a proxy refuses files of more than 1 MB, such as photos");
	upload_remove(i, st, slot.domain, slot.id, true);
	mk_free(content);
}

/* A missing folder is created anew, so a disk that is not mounted shows only in the earlier files. */
static void check_newest_file(struct mk_inst *i, struct mk_check *c, const char *domain, struct mk_store *st)
{
	struct upload_bytes bytes = UPLOAD_NOWHERE;
	char node[MK_CLUSTER_NAME];
	struct upload_file *f;

	mk_cluster_name(MK_CLUSTER_HERE, node);
	if (upload_list(st, domain, NULL, INT64_MAX, 1, &f) != 1 || !f->is_whole || f->object != NULL ||
	    *f->user == '\0' || (f->expires_ms != 0 && f->expires_ms < mk_wall_ms()) ||
	    (*node != '\0' && !mk_streq(f->node, node)))
		return;
	if (upload_open(i, mk_store_arena(st), domain, f->user, f->id, &bytes) == -MK_ENOENT) {
		mk_check_cause(c, "files", "upload");
		mk_check_report(c, MK_CHECK_WARNING, "upload", domain,
			"mount its disk, correct upload.dir, or restore a backup that was made with --all",
			"the newest file is missing from the upload folder");
	}
	upload_close(&bytes);
}

static void check_cleaning(struct mk_inst *i, struct mk_check *c)
{
	struct upload_own *own = mk_inst_data(i);
	const enum upload_role role = own->role;
	uint64_t unknown = 0;

	if (role == UPLOAD_COPY)
		mk_check_report(c, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"if this server replaces that one, run 'meerkatctl upload claim'",
			"the bucket belongs to another server, so expired and erased files stay in it");
	else if (role == UPLOAD_WAITING)
		mk_check_report(c, MK_CHECK_SKIPPED, "upload", mk_inst_type(i), NULL,
			"after a reboot or a move, deletions in the bucket wait for up to a day");
	for (int k = 0; k < UPLOAD_PARTS; k++)
		unknown += own->unknown[k];
	if (unknown != 0)
		mk_check_report(c, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"if this is the right database, see 'meerkatctl upload remove-unknown --dry-run'",
			"the database does not know %ju of the stored files", (uintmax_t)unknown);
}

/* The file of domain_health comes back from whichever region the address leads to. */
static void check_regions(struct mk_inst *i, struct mk_check *c, const char *domain, struct mk_store *st)
{
	const unsigned region = upload_region_with_same_url(i, st, domain);
	char name[MK_REGION_NAME];

	if (region == 0)
		return;
	mk_region_name(region, name);
	mk_check_report(c, MK_CHECK_WARNING, "upload", domain,
		"give each region an upload.url that leads only to itself; the primary keeps its old one",
		"region %s has the same upload.url, but a region serves only its own files", name);
}

static void check_space(struct mk_inst *i, struct mk_check *c, struct mk_store *st, enum upload_fault fault)
{
	const struct upload_conf *conf = mk_inst_conf(i);

	if (!upload_total_has_room(i, conf->total_quota / 10))
		mk_check_report(c, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"raise it, or delete files and run 'meerkatctl upload clean'",
			"the files take over 90%% of upload.total_quota");
	if (fault == UPLOAD_DISK_FULL ||
	    (!conf->direct && !upload_disk_has_room(i, mk_store_arena(st), LARGE_BYTES))) {
		name_cause(c, UPLOAD_DISK_FULL);
		mk_check_report(c, MK_CHECK_ERROR, "upload", mk_inst_type(i), advice_for(UPLOAD_DISK_FULL),
			"the folder's disk has no space for more files");
	}
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	struct upload_slot slot = { .domain = mk_jid_full(domain), .user = "", .name = "check.txt",
		.type = "text/plain" };
	const char *put, *get;
	struct mk_probe_response r;
	enum upload_fault fault;
	char content[32];
	int origin_n;

	if (!mk_check_may_probe(c))
		check_newest_file(i, c, slot.domain, st);
	if (!mk_check_may_probe(c) || ((const struct upload_conf *)mk_inst_conf(i))->direct)
		return;
	check_regions(i, c, slot.domain, st);
	mk_token(content, sizeof content, 16);
	slot.id = mk_uid();
	slot.size = (int64_t)strlen(content);
	slot.until_ms = slot.expires_ms = mk_wall_ms() + KEEP_MS;
	upload_addresses(i, mk_check_arena(c), &slot, &put, &get);
	r = mk_probe_http(c, "PUT", put, content, "\r\n\r\n");
	if (r.error == NULL)
		r = mk_probe_http(c, "GET", get, "", content);
	if (r.error == NULL && strstr(r.text, content) == NULL)
		r.error = "the file comes back changed";
	upload_remove(i, st, slot.domain, slot.id, true);
	if (r.error == NULL && upload_own_bucket(i, st, UPLOAD_ASK) == -MK_EPERM)
		check_cleaning(i, c);
	origin_n = (int)(strchr(strstr(get, "://") + strlen("://"), '/') - get);
	fault = r.status >= 500 ? upload_current_fault(i, st) : UPLOAD_WORKS;
	if (r.status == 507)
		fault = UPLOAD_DISK_FULL;
	name_cause(c, fault);
	if (r.status == 500 || r.status == 503)
		mk_check_cause(c, "storage", "");
	if (r.error != NULL)
		mk_check_report(c, MK_CHECK_ERROR, "upload", slot.domain, advice_for(fault),
			"fails at %.*s: %s", origin_n, get, r.error);
	else
		mk_check_report(c, MK_CHECK_OK, "upload", slot.domain, NULL,
			"a file went to %.*s and came back", origin_n, get);
	if (r.error == NULL && strstr(r.text, "\r\nServer:") != NULL)
		try_large_file(i, c, slot, st);
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct upload_conf *conf = mk_inst_conf(i);
	enum upload_fault fault;

	if (mk_check_may_probe(c)) {
		upload_check_nodes(i, c, st);
		return;
	}
	check_cleaning(i, c);
	upload_check_copying(i, c);
	if (conf->dir != NULL && access(conf->dir, F_OK) == 0)
		mk_check_disk(c, conf->dir);
	fault = upload_current_fault(i, st);
	check_space(i, c, st, fault);
	name_cause(c, fault);
	if (fault == UPLOAD_FOLDER_FAILS)
		mk_check_report(c, MK_CHECK_ERROR, "upload", mk_inst_type(i), advice_for(fault),
			"files can't be written to their folder");
	else if (fault == UPLOAD_STORE_FAILS)
		mk_check_report(c, MK_CHECK_ERROR, "upload", mk_inst_type(i), advice_for(fault),
			"the store has refused the last file");
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	if (((const struct upload_conf *)conf)->direct)
		mk_require_plugin(r, "s3", "no file can be sent");
	else
		mk_require_route(r, "upload", "no file can be sent or fetched");
}

static const struct mk_outline_item outline[] = {
	{ "url", MK_OUTLINE_TEXT, "upload_url" }, { "dir", MK_OUTLINE_ABSOLUTE_PATH, "writes" }, { 0 }
};
const struct mk_checks upload_checks = { .size = sizeof upload_checks, .requirements = requirements,
	.health = health, .domain_health = domain_health, .is_service_local = true, .outline = outline };
