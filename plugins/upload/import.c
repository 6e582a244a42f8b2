/*
 * upload/import.c - files that come from another server, and their old addresses
 *
 * A document has them in <files/> of an account, as chunks in the order of their offsets:
 *	<chunk path='SLOT/NAME' type='image/png' size='300000' offset='0'>BASE64</chunk>
 * path is what followed the old server's prefix in the address. It is not stored: a file's id is a hash of
 * it. These ids are negative, so mk_uid makes none of them, and the quota of a day does not count them.
 * Meerkat's export adds `expires`, and the `id` of a file that was itself imported. For a file whose
 * content it lacks, it has a <reference/> with the same attributes, since that may be in the bucket.
 * Otherwise the files are like all others. Jobs only, except upload_import_path.
 */
#include "upload.h"

#include <errno.h>
#include <meerkat/auth.h>
#include <meerkat/domains.h>
#include <meerkat/io.h>
#include <meerkat/retention.h>
#include <sys/stat.h>
#include <unistd.h>

#define DOMAINS  100                   /* that are searched for one address */

static int64_t id_of(const char *path)
{
	uint8_t hash[64];
	uint64_t id = 0;

	mk_hash_digest(MK_SHA256, path, strlen(path), hash);
	for (int k = 0; k < 8; k++)
		id = id << 8 | hash[k];
	return (int64_t)(id | UINT64_C(1) << 63);
}

/* path has a slash. */
static const char *name_of(struct mk_arena *a, const char *path)
{
	return upload_name_clean(a, strrchr(path, '/') + 1);
}

/* ---- old addresses ------------------------------------------------------------------------------ */

const char *upload_import_path(struct mk_inst *i, const char *url_path)
{
	const struct upload_conf *c = mk_inst_conf(i);
	size_t longest = 0;

	for (uint32_t k = 0; k < c->old_paths.n; k++) {
		size_t n = strlen(c->old_paths.v[k]);

		if (n > longest && strncmp(url_path, c->old_paths.v[k], n) == 0 && url_path[n] == '/')
			longest = n;
	}
	return longest != 0 && strchr(url_path + longest + 1, '/') != NULL ? url_path + longest + 1 : NULL;
}

struct search {
	struct mk_arena *arena;
	const char *domain[DOMAINS];
	uint32_t n;
};

static bool add_domain(const struct mk_jid *domain, void *arg)
{
	struct search *s = arg;

	if (mk_domain_type(domain) != NULL)
		s->domain[s->n++] = mk_arena_strdup(s->arena, mk_jid_full(domain));
	return s->n < DOMAINS;
}

int upload_import_find(struct mk_store *st, struct mk_arena *a, const char *host, const char *path,
	struct upload_file *out)
{
	struct search s = { .arena = a };
	int r;

	/* Often the host is below the file's domain. But one host may have served the files of several. */
	while (host != NULL && s.n < DOMAINS / 2) {
		struct mk_jid *j;

		if (mk_jid_parsez(host, &j) == 0) {
			add_domain(j, &s);
			mk_jid_unref(&j);
		}
		host = strchr(host, '.');
		host = host != NULL ? host + 1 : NULL;
	}
	mk_domains_each(add_domain, &s);
	r = upload_find_any(st, a, s.domain, s.n, id_of(path), out);
	/* So who guesses needs the name, too, and not only the 63 bits of an id. */
	return r == 0 && strcmp(out->name, name_of(a, path)) != 0 ? -MK_ENOENT : r;
}

bool upload_has_domain(struct mk_inst *i, const char *domain)
{
	struct mk_jid *j = NULL;
	bool has = mk_jid_parsez(domain, &j) == 0 && mk_streq(mk_domain_type(j), mk_inst_type(i));

	mk_jid_unref(&j);
	return has;
}

/* ---- files of a document -------------------------------------------------------------------------- */

struct chunk {
	struct upload_slot slot;
	int64_t offset;
	char *bytes;
	size_t n;
};

/* A file that returns to the server that has signed its address keeps its id. */
static void take_exported(struct mk_arena *a, const struct mk_elem *e, struct upload_slot *s)
{
	const char *domain, *name;
	int64_t n;

	if (mk_parse_int(mk_strz(mk_elem_attr(e, "id")), INT64_MIN, -1, &n) == 0 ||
	    (upload_path_read(a, upload_secret(), mk_elem_attr(e, "path"), &domain, &n, &name) == 0 &&
	     mk_streq(domain, s->domain)))
		s->id = n;
	if (mk_parse_int(mk_strz(mk_elem_attr(e, "expires")), 0, INT64_MAX, &n) == 0) {
		s->expires_ms = n;
		s->has_own_expiry = true;
	}
}

static bool parse_file(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user,
	const struct mk_elem *e, struct upload_slot *s)
{
	const char *path = mk_elem_attr(e, "path"), *type = mk_elem_attr(e, "type");
	struct mk_str domain = mk_jid_domain(user), local = mk_jid_local(user);
	int64_t size;

	if (path == NULL || strchr(path, '/') == NULL ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "size")), 1, INT64_MAX / 4, &size) < 0)
		return false;
	/* `keep` counts from now: the old server may have kept files for longer. */
	*s = (struct upload_slot){ .id = id_of(path), .domain = mk_arena_strndup(a, domain.p, domain.n),
		.user = mk_arena_strndup(a, local.p, local.n), .name = name_of(a, path), .size = size,
		.type = type != NULL && upload_type_ok(type) ? type : "application/octet-stream",
		.expires_ms = upload_expiry(i) };
	take_exported(a, e, s);
	return true;
}

static bool parse_chunk(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user,
	const struct mk_elem *e, struct chunk *c)
{
	struct mk_str text = mk_elem_text(e);
	int n;

	if (!mk_elem_is(e, "chunk", NS_FILES) || text.n == 0 || !parse_file(i, a, user, e, &c->slot) ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "offset")), 0, c->slot.size - 1, &c->offset) < 0)
		return false;
	c->bytes = mk_arena_alloc(a, 3 * (text.n / 4) + 4);
	n = mk_base64_decode(c->bytes, text.p, text.n);
	c->n = (size_t)n;
	return n > 0 && n <= c->slot.size - c->offset;
}

static bool is_last(const struct chunk *c)
{
	return c->offset + (int64_t)c->n == c->slot.size;
}

/* -MK_ENOENT: earlier chunks are missing. */
static int write_chunk(struct mk_inst *i, int fd, const struct chunk *c)
{
	struct stat st;

	if (fstat(fd, &st) == 0 && st.st_size < c->offset)
		return -MK_ENOENT;
	if (mk_write_fully(fd, c->bytes, c->n, c->offset) < 0) {
		mk_log(i, MK_ERROR, "an upload can't be written", "error=%s", strerror(errno));
		return -MK_EIO;
	}
	return 0;
}

/* 1: the whole file is here. 0: it is not. -MK_EEXIST: another file has its address. -MK_EIO. */
static int is_here(struct mk_store *st, const struct upload_slot *s)
{
	struct upload_file f;
	int r = upload_find(st, mk_store_arena(st), s->domain, s->id, &f);

	if (r < 0)
		return r == -MK_ENOENT ? 0 : r;
	return strcmp(f.user, s->user) != 0 || (f.is_whole && f.size != s->size) ? -MK_EEXIST : f.is_whole;
}

/* As is_here, before the chunk. -MK_ENOENT: earlier chunks are missing. */
static int store_chunk(struct mk_inst *i, struct mk_store *st, const struct chunk *c, bool is_trial)
{
	const struct upload_slot *s = &c->slot;
	int fd, r = is_here(st, s);

	if (r != 0 || is_trial)
		return r;
	if (c->offset == 0 && (r = upload_note_return(st, s)) < 0)
		return r;
	r = c->offset == 0 ? upload_create_imported(i, st, s, &fd) : upload_reopen(i, st, s, &fd);
	if (r < 0)
		return r;
	r = write_chunk(i, fd, c);
	if (r < 0 || !is_last(c))
		close(fd);
	else if ((r = upload_finish(i, st, s, fd)) == 0)
		upload_note_one_copy(i);
	return r;
}

/* As is_here, before the row. -MK_ENOENT: the bucket lacks the content. The object's name is derived from the
 * owner, so a document can't claim the file of another. */
static int store_reference(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	bool is_direct, bool is_trial)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *object =
		is_direct ? upload_direct_object(a, s) : upload_object(a, s->domain, s->user, s->id);
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);
	int r = is_here(st, s);
	size_t n = 0;

	if (r != 0 || files == NULL)
		return r != 0 ? r : -MK_ENOENT;
	if ((r = files->get(giver, object, s->size - 1, &(char){ 0 }, 1, &n)) < 0 || n == 0)
		return r < 0 ? r : -MK_ENOENT;
	if (is_trial || (r = upload_note_return(st, s)) < 0)
		return r;
	return upload_add_stored(i, st, s, is_direct ? object : NULL);
}

static int read_reference(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	const struct mk_elem *e, struct mk_portable *p)
{
	const int r = store_reference(i, st, s, mk_elem_attr(e, "direct") != NULL, mk_portable_is_trial(p));

	if (r == -MK_EEXIST || r == -MK_ENOENT)
		mk_portable_left(p, 1, r == -MK_EEXIST ? "another file has their address"
			: "neither the export nor a bucket has their content");
	else if (r < 0)
		return r;
	else if (r == 0 || !mk_portable_is_sync(p))
		mk_portable_took(p, 1);
	return 0;
}

static int read_files(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *files, struct mk_portable *p)
{
	for (const struct mk_elem *e = mk_elem_first(files); e != NULL; e = mk_elem_next(e)) {
		struct chunk c;
		int r;

		if (mk_elem_is(e, "reference", NS_FILES) &&
		    parse_file(i, mk_store_arena(st), user, e, &c.slot)) {
			if ((r = read_reference(i, st, &c.slot, e, p)) < 0)
				return r;
			continue;
		}
		if (!parse_chunk(i, mk_store_arena(st), user, e, &c)) {
			mk_portable_left(p, 1, "a chunk lacks its path, size, offset or Base64 data");
			continue;
		}
		r = store_chunk(i, st, &c, mk_portable_is_trial(p));
		if (r < 0 && r != -MK_EEXIST && r != -MK_ENOENT)
			return r;
		if (!is_last(&c) || (r == 1 && mk_portable_is_sync(p)))
			continue;
		if (r >= 0)
			mk_portable_took(p, 1);
		else
			mk_portable_left(p, 1, r == -MK_EEXIST ? "another file has their address"
				: "some of their chunks are missing");
	}
	return 0;
}

/* By owner and size. A path is a secret, so the report gets only the name. */
static int compare_files(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *files, struct mk_portable *p)
{
	struct difference { struct difference *next; const char *name; bool is_missing; } *all = NULL, *d;

	for (const struct mk_elem *e = mk_elem_first(files); e != NULL; e = mk_elem_next(e)) {
		struct chunk c;
		int r;

		if (!parse_chunk(i, mk_store_arena(st), user, e, &c) || !is_last(&c))
			continue;
		r = is_here(st, &c.slot);
		if (r < 0 && r != -MK_EEXIST)
			return r;
		mk_portable_took(p, 1);
		if (r == 1)
			continue;
		d = mk_arena_alloc(mk_store_arena(st), sizeof *d);
		*d = (struct difference){ all, c.slot.name, r == 0 };
		all = d;
	}
	for (d = all; d != NULL; d = d->next)
		mk_portable_differs(p, d->name, d->is_missing);
	return 0;
}

int upload_import_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "files", NS_FILES, 1 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "uploaded files",
		.takes = takes, .write = upload_export, .read = read_files, .compare = compare_files,
		.why_kept = "archived messages link to them",
		.tables = "upload_file:user" };

	return mk_service_offer(i, "portable", 1, &svc);
}
