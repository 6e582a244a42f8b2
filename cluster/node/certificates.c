/*
 * node/certificates.c - which certificate of a domain is served
 *
 * All nodes rank certificates alike, so they agree without a coordinator:
 *
 * 1. One that names the domain and is valid now beats one that does not.
 * 2. Then the higher stamp wins. A certificate gets its stamp when its node first loads it:
 *    - it replaces what the node's files had before: the present time, and above every stamp known here;
 *    - the node had it when it began to share: the start of its validity, so an old one can't win by joining;
 *    - likewise but self-signed, or made by `meerkatctl setup`: minus the present time, so the earliest wins.
 *
 * One exception: nodes that came with self-signed certificates of their operator's keep them until one is
 * installed, because clients may have pinned them.
 *
 * A copy is a file whose name is its id, so domains with one certificate share it. The file `index` lists
 * the domains in the fields of wire/field.h.
 */
#include "cluster/node/certificates.h"

#include <dirent.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <meerkat/buf.h>
#include <meerkat/log.h>
#include "base/file.h"
#include "base/map.h"
#include "cluster/node/exchange.h"
#include "cluster/node/inner.h"
#include "cluster/wire/field.h"
#include "ctl/server.h"
#include "tls/export.h"
#include "base/ban.h"

#define FOLDER     "certificates"
#define INDEX      "index"
#define DOMAIN_MAX 1023
#define LIST_BYTES (1u << 20)          /* of one message */
#define PEM_MAX    (1u << 20)
#define NAME_BYTES (2 * MK_TLS_EXPORT_ID + 1)

enum { EXISTS = 1, NAMES_DOMAIN = 2, MAY_BE_PINNED = 4 };

struct certificate {
	uint8_t id[MK_TLS_EXPORT_ID];
	int64_t stamp, not_before_s, not_after_s;
	uint64_t flags;                /* 0: there is none */
};

struct domain {
	struct mk_map_item item;
	struct certificate local, received;
	uint8_t served[MK_TLS_EXPORT_ID];
	bool is_stored;                /* false: only a choice that was never committed has named it */
	/* of the choice with the number `round` */
	uint64_t round;
	bool is_removed;
	struct certificate next_local, next_served;
	struct mk_tls_export files;    /* of next_local, if it is new */
	char *path;
	char name[];
};

static struct {
	char *folder;                  /* NULL: not loaded, or this node does not share */
	struct mk_map domains;
	uint64_t round;
	bool is_all;                   /* of the last choice */
	bool is_applying, is_dirty;
} all;

/* ---- ranking ------------------------------------------------------------------------- */

static bool is_same(const struct certificate *a, const struct certificate *b)
{
	return memcmp(a->id, b->id, sizeof(a->id)) == 0;
}

static int usability(const struct certificate *c)
{
	int64_t now = mk_wall_ms() / 1000;

	if (c->flags == 0)
		return 0;
	return (c->flags & NAMES_DOMAIN) != 0 && c->not_before_s <= now && now <= c->not_after_s ? 2 : 1;
}

static bool is_better(const struct certificate *a, const struct certificate *b)
{
	if (usability(a) != usability(b))
		return usability(a) > usability(b);
	if (a->stamp != b->stamp)
		return a->stamp > b->stamp;
	if (a->not_after_s != b->not_after_s)
		return a->not_after_s > b->not_after_s;
	return memcmp(a->id, b->id, sizeof(a->id)) > 0;
}

static const struct certificate *best(const struct domain *d)
{
	return is_better(&d->received, &d->local) ? &d->received : &d->local;
}

static const struct certificate *to_serve(const struct certificate *local, const struct certificate *received)
{
	if ((local->flags & MAY_BE_PINNED) != 0 && received->stamp < 0 &&
	    usability(local) >= usability(received))
		return local;
	return is_better(received, local) ? received : local;
}

static struct certificate describe(const struct mk_tls_export *e, int64_t stamp)
{
	struct certificate c = { .stamp = stamp, .not_before_s = e->not_before_s,
		.not_after_s = e->not_after_s, .flags = EXISTS | (e->names_domain ? NAMES_DOMAIN : 0U) |
			(e->is_self_signed && !e->is_placeholder ? MAY_BE_PINNED : 0U) };

	memcpy(c.id, e->id, sizeof(c.id));
	return c;
}

static int64_t new_stamp(const struct domain *d, const struct mk_tls_export *e)
{
	int64_t now = mk_wall_ms();
	int64_t known = d->local.stamp > d->received.stamp ? d->local.stamp : d->received.stamp;

	if (e->is_placeholder || (!d->is_stored && e->is_self_signed))
		return -now;
	if (!d->is_stored)
		return e->not_before_s * 1000;
	return now > known ? now : known + 1;
}

/* ---- files and fields ------------------------------------------------------------------ */

static void file_name(const struct certificate *c, char out[NAME_BYTES])
{
	mk_hex_encode(out, c->id, sizeof(c->id));
}

static char *path_in_folder(const char *name)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s/%s", all.folder, name);
	return mk_buf_z(&b);
}

static char *path_of(const struct certificate *c)
{
	char name[NAME_BYTES];

	file_name(c, name);
	return path_in_folder(name);
}

static bool has_file(const struct certificate *c)
{
	char *path = path_of(c);
	bool exists = c->flags != 0 && access(path, R_OK) == 0;

	mk_free(path);
	return exists;
}

/* Takes path. */
static bool write_file(char *path, struct mk_str bytes)
{
	bool is_written = (mkdir(all.folder, 0700) == 0 || errno == EEXIST) &&
		mk_file_replace(path, bytes.p, bytes.n) == 0;

	if (!is_written)
		mk_log(NULL, MK_ERROR, "a shared certificate can't be stored", "file=%s reason=%s", path,
			strerror(errno));
	mk_free(path);
	return is_written;
}

static void add_certificate(struct mk_buf *b, const struct certificate *c)
{
	mk_buf_add(b, c->id, sizeof(c->id));
	mk_field_add_u64(b, (uint64_t)c->stamp);
	mk_field_add_u64(b, (uint64_t)c->not_before_s);
	mk_field_add_u64(b, (uint64_t)c->not_after_s);
	mk_field_add_int(b, c->flags);
}

static struct certificate take_certificate(struct mk_fields *f)
{
	struct certificate c = { 0 };
	struct mk_str id = mk_field_bytes(f, sizeof(c.id));

	if (id.n == sizeof(c.id))
		memcpy(c.id, id.p, id.n);
	c.stamp = (int64_t)mk_field_u64(f);
	c.not_before_s = (int64_t)mk_field_u64(f);
	c.not_after_s = (int64_t)mk_field_u64(f);
	c.flags = mk_field_int(f, UINT32_MAX);
	f->is_bad |= c.stamp == INT64_MAX;     /* no stamp could follow it */
	return c;
}

/* ---- the index --------------------------------------------------------------------------- */

static struct domain *domain_of(struct mk_map_node *n) { return MK_CONTAINER(n, struct domain, item.node); }

static struct domain *find(struct mk_str name)
{
	struct mk_map_item *item = name.n != 0 ? mk_map_get(&all.domains, name) : NULL;

	return item != NULL ? domain_of(&item->node) : NULL;
}

static struct domain *find_or_add(struct mk_str name)
{
	struct domain *d = find(name);

	if (d != NULL)
		return d;
	d = mk_alloc(sizeof(*d) + name.n + 1);
	memcpy(d->name, name.p, name.n);
	mk_map_add(&all.domains, &d->item, mk_strz(d->name));
	return d;
}

static bool remove_domain(struct mk_map_node *n, void *)
{
	struct domain *d = domain_of(n);

	all.is_dirty |= d->is_stored;
	mk_map_remove(&all.domains, n);
	mk_tls_export_fini(&d->files);
	mk_free(d->path);
	mk_free(d);
	return true;
}

static void load_index(const char *data_dir)
{
	gnutls_datum_t bytes = { 0 };
	struct mk_fields f = { 0 };
	char *path;

	all.folder = mk_node_path(data_dir, FOLDER);
	path = path_in_folder(INDEX);
	if (gnutls_load_file(path, &bytes) == 0)
		f = mk_fields_of((struct mk_str){ (const char *)bytes.data, bytes.size });
	while (f.p != f.end && !f.is_bad) {
		struct mk_str name = mk_field_str(&f, DOMAIN_MAX);
		struct certificate local = take_certificate(&f), received = take_certificate(&f);
		struct domain *d = f.is_bad || name.n == 0 ? NULL : find_or_add(name);

		if (d != NULL) {
			d->is_stored = true;
			d->local = local;
			d->received = has_file(&received) ? received : (struct certificate){ 0 };
		}
	}
	if (f.is_bad)
		mk_log(NULL, MK_WARN, "the index of shared certificates is damaged; peers send them again",
			"file=%s", path);
	gnutls_free(bytes.data);
	mk_free(path);
}

static int compare_names(const void *a, const void *b) { return strcmp(a, b); }

static void delete_unused_files(size_t domains)
{
	char (*used)[NAME_BYTES] = mk_alloc((2 * domains + 1) * NAME_BYTES);
	DIR *dir = opendir(all.folder);
	size_t count = 0;

	MK_MAP_EACH(n, &all.domains) {
		file_name(&domain_of(n)->local, used[count++]);
		file_name(&domain_of(n)->received, used[count++]);
	}
	qsort(used, count, NAME_BYTES, compare_names);
	for (const struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;)
		if (strlen(e->d_name) == NAME_BYTES - 1 &&
		    bsearch(e->d_name, used, count, NAME_BYTES, compare_names) == NULL)
			unlinkat(dirfd(dir), e->d_name, 0);
	if (dir != NULL)
		closedir(dir);
	mk_free(used);
}

static void save_index(void)
{
	struct mk_buf b = { 0 };
	size_t domains = 0;

	if (!all.is_dirty)
		return;
	MK_MAP_EACH(n, &all.domains) {
		const struct domain *d = domain_of(n);

		domains++;
		if (!d->is_stored)
			continue;
		mk_field_add_str(&b, mk_strz(d->name));
		add_certificate(&b, &d->local);
		add_certificate(&b, &d->received);
	}
	mk_buf_z(&b);
	if (write_file(path_in_folder(INDEX), (struct mk_str){ b.p, b.n })) {
		all.is_dirty = false;
		delete_unused_files(domains);
	}
	mk_buf_free(&b);
}

void mk_certificates_erase(void)
{
	mk_map_each(&all.domains, remove_domain, NULL);
	save_index();
}

void mk_certificates_name_received(struct mk_buf *out)
{
	MK_MAP_EACH(n, &all.domains) {
		const struct domain *d = domain_of(n);
		const struct certificate *served = to_serve(&d->local, &d->received);
		char *path = path_of(served);

		if (!is_same(served, &d->local))
			mk_buf_printf(out, "  %s: %s\n", d->name, path);
		mk_free(path);
	}
}

/* ---- choosing ---------------------------------------------------------------------------- */

/* True also for an empty folder, which meerkat-certbot needs. */
static bool is_missing(const char *path)
{
	DIR *dir = opendir(path);
	bool is_empty = true;

	if (dir == NULL)
		return errno == ENOENT;
	for (const struct dirent *e; (e = readdir(dir)) != NULL;)
		is_empty &= e->d_name[0] == '.';
	closedir(dir);
	return is_empty;
}

/* False if the files exist but can't be used. The certificate store then reports why. */
static bool read_local(struct domain *d, const struct mk_tls_cert_conf *conf)
{
	if (mk_tls_export(conf, &d->files) < 0)
		return is_missing(conf->certificate);
	d->next_local = describe(&d->files, new_stamp(d, &d->files));
	if (is_same(&d->next_local, &d->local))
		d->next_local = d->local;
	return true;
}

static bool serves_choice(const struct domain *d)
{
	return memcmp(d->served, to_serve(&d->local, &d->received)->id, sizeof(d->served)) == 0;
}

static void choose_one(struct mk_tls_cert_conf *conf)
{
	struct domain *d = find_or_add(mk_strz(conf->domain));

	mk_tls_export_fini(&d->files);
	d->round = all.round;
	d->is_removed = conf->certificate == NULL;
	d->next_local = all.is_applying ? d->local : (struct certificate){ 0 };
	if (d->is_removed)
		return;
	if (all.is_applying) {
		conf->is_unchanged = serves_choice(d);
		conf->files_hash = 0;  /* the node's own files are not read */
	}
	if (conf->is_unchanged) {
		d->next_local = d->local;
		memcpy(d->next_served.id, d->served, sizeof(d->served));
		return;
	}
	if (!all.is_applying && !read_local(d, conf)) {
		d->next_local = d->local;
		return;
	}
	d->next_served = *to_serve(&d->next_local, &d->received);
	if (!all.is_applying && d->next_local.flags != 0 && is_same(&d->next_served, &d->next_local))
		return;
	/* Applying reads only copies: the operator may be in the middle of replacing the node's files. */
	if (!has_file(&d->next_served)) {
		conf->may_fail = conf->is_awaited = true;
		return;
	}
	mk_free(d->path);
	conf->certificate = d->path = path_of(&d->next_served);
	conf->key = NULL;
	conf->more = NULL;
}

void mk_certificates_choose(const struct mk_config *c, struct mk_tls_cert_conf *v, size_t n, bool is_all)
{
	if (all.folder == NULL && c->cluster.share_certificates)
		load_index(c->data_dir);
	if (all.folder == NULL)
		return;
	all.round++;
	all.is_all = is_all;
	for (size_t k = 0; k < n; k++)
		choose_one(&v[k]);
}

static void add_entry(struct mk_buf *list, const struct domain *d)
{
	mk_field_add_str(list, mk_strz(d->name));
	add_certificate(list, best(d));
}

/* changes: the list for the peers. */
static bool commit_one(struct mk_map_node *n, void *changes)
{
	struct domain *d = domain_of(n);
	bool is_changed = !d->is_stored || !is_same(&d->local, &d->next_local);

	if (d->round == all.round ? d->is_removed : all.is_all)
		return remove_domain(n, NULL);
	if (d->round != all.round)
		return true;
	if (d->files.pem.n != 0 && !has_file(&d->next_local))
		write_file(path_of(&d->next_local), (struct mk_str){ d->files.pem.p, d->files.pem.n });
	if (d->files.pem.n != 0 && !is_same(&d->next_local, &d->next_served))
		mk_log(NULL, MK_NOTICE, "another node's certificate is served instead of the one in this "
			"node's files", "domain=%s", d->name);
	mk_tls_export_fini(&d->files);
	memcpy(d->served, d->next_served.id, sizeof(d->served));
	d->local = d->next_local;
	d->is_stored = true;
	all.is_dirty |= is_changed;
	if (is_changed)
		add_entry(changes, d);
	return true;
}

void mk_certificates_commit(void)
{
	struct mk_buf changes = { 0 };

	if (all.folder == NULL)
		return;
	mk_map_each(&all.domains, commit_one, &changes);
	save_index();
	if (changes.n > LIST_BYTES)
		mk_certificates_list(mk_exchange_send_list, MK_CLUSTER_ALL);
	else if (changes.n != 0)
		mk_exchange_send_list(MK_CLUSTER_ALL, (struct mk_str){ changes.p, changes.n });
	mk_buf_free(&changes);
}

static void ignore_change(void *, const char *, int64_t, int64_t)
{
}

void mk_certificates_apply(void)
{
	struct mk_diag d = { 0 };

	MK_MAP_EACH(n, &all.domains)
		all.is_applying |= !serves_choice(domain_of(n));
	if (all.is_applying && mk_server->renew(ignore_change, NULL, &d) < 0)
		mk_log(NULL, MK_ERROR, "certificates from other nodes can't be used", "reason=%s",
			mk_diag_text(&d));
	all.is_applying = false;
	save_index();
	mk_diag_fini(&d);
}

/* ---- peers ------------------------------------------------------------------------------- */

void mk_certificates_list(void (*send)(int node, struct mk_str list), int node)
{
	struct mk_buf list = { 0 };

	mk_buf_z(&list);
	MK_MAP_EACH(n, &all.domains) {
		if (list.n > LIST_BYTES) {
			send(node, (struct mk_str){ list.p, list.n });
			mk_buf_clear(&list);
		}
		if (domain_of(n)->is_stored)
			add_entry(&list, domain_of(n));
	}
	send(node, (struct mk_str){ list.p, list.n });
	mk_buf_free(&list);
}

static void send_best(const struct domain *d, void (*send)(int node, struct mk_str certificate), int node)
{
	char *path = path_of(best(d));
	gnutls_datum_t pem = { 0 };
	struct mk_buf b = { 0 };

	if (gnutls_load_file(path, &pem) == 0) {
		add_entry(&b, d);
		mk_field_add_str(&b, (struct mk_str){ (const char *)pem.data, pem.size });
		send(node, (struct mk_str){ b.p, b.n });
		explicit_bzero(pem.data, pem.size);
		gnutls_free(pem.data);
	}
	mk_node_wipe(&b);
	mk_free(path);
}

int mk_certificates_compare(struct mk_str list, void (*send)(int node, struct mk_str certificate), int node)
{
	struct mk_fields f = mk_fields_of(list);
	bool is_behind = false;

	while (f.p != f.end) {
		const struct domain *d = find(mk_field_str(&f, DOMAIN_MAX));
		struct certificate theirs = take_certificate(&f);

		if (f.is_bad)
			return -MK_EINVAL;
		if (d == NULL || !d->is_stored)
			continue;
		if (is_better(best(d), &theirs))
			send_best(d, send, node);
		is_behind |= is_better(&theirs, best(d));
	}
	return is_behind;
}

/* True if the copy holds a certificate with its key. Otherwise it is deleted. */
static bool is_intact(const struct domain *d, const struct certificate *c)
{
	char *path = path_of(c);
	struct mk_tls_export e = { 0 };
	int r = mk_tls_export(&(struct mk_tls_cert_conf){ .domain = d->name, .certificate = path }, &e);

	if (r < 0)
		unlink(path);
	mk_tls_export_fini(&e);
	mk_free(path);
	return r == 0;
}

int mk_certificates_receive(struct mk_str certificate, const char *peer)
{
	struct mk_fields f = mk_fields_of(certificate);
	struct domain *d = find(mk_field_str(&f, DOMAIN_MAX));
	struct certificate theirs = take_certificate(&f);
	struct mk_str pem = mk_field_str(&f, PEM_MAX);

	if (mk_fields_end(&f) < 0)
		return -MK_EINVAL;
	if (d == NULL || !d->is_stored || !is_better(&theirs, best(d)))
		return 0;
	if (!has_file(&theirs) && !write_file(path_of(&theirs), pem))
		return 0;
	if (!is_intact(d, &theirs))
		return -MK_EINVAL;
	mk_log(NULL, MK_INFO, "certificate received", "domain=%s node=%s", d->name, peer);
	d->received = theirs;
	all.is_dirty = true;
	return 0;
}
