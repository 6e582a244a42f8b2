/*
 * registry.c - the membership in the region's database, and this node's copy of it
 */
#include "registry.h"

#include <meerkat/cache.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define CACHE "members"
#define LOADED "members-loaded"        /* from a job to worker 0 of this node   */

enum { SCOPE, NAME, BYTES };
static const struct mk_column columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION },        /* "*", which is no domain */
	{ "name", MK_TEXT, MK_COL_PARTITION },
	{ "bytes", MK_BLOB, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table registry_table = { .size = sizeof(struct mk_table), .version = 1,
	.name = "region_membership", .columns = columns, .flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name bytes", MK_ADDRESS_NONE, NULL }) };

/* Connections borrow these, so those of replaced certificates stay until stop. */
struct credentials { struct mk_link_tls *tls; struct credentials *older; };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct membership *copy;        /* under the lock */
static struct credentials *credentials;        /* likewise */
/* Written under the lock, read without it. */
static _Atomic region_id self;
static _Atomic uint64_t members, serial;
static _Atomic int64_t generations[REGION_MAX + 1];
static void (*on_change)(void);
static struct mk_table_cache *cache;

/* ---- the copy ------------------------------------------------------------------------- */

region_id region_self(void) { return atomic_load(&self); }
uint64_t region_members(void) { return atomic_load(&members); }
uint64_t registry_serial(void) { return atomic_load(&serial); }
int64_t registry_generation(region_id r) { return atomic_load(&generations[r]); }
bool region_is_removed(region_id r) { return registry_generation(r) >= GENERATION_REMOVED; }

void region_name(region_id r, char name_out[REGION_NAME])
{
	pthread_mutex_lock(&lock);
	if (r <= REGION_MAX && copy->member[r].generation != 0)
		memcpy(name_out, copy->member[r].name, REGION_NAME);
	else
		snprintf(name_out, REGION_NAME, "#%u", (unsigned)r);
	pthread_mutex_unlock(&lock);
}

region_id region_by_name(struct mk_str name)
{
	region_id r;

	pthread_mutex_lock(&lock);
	r = membership_find(copy, name);
	pthread_mutex_unlock(&lock);
	return r;
}

void registry_member(region_id r, struct member *out)
{
	pthread_mutex_lock(&lock);
	*out = copy->member[r];
	pthread_mutex_unlock(&lock);
}

void registry_put_members(struct mk_buf *w)
{
	pthread_mutex_lock(&lock);
	membership_put_members(w, copy);
	pthread_mutex_unlock(&lock);
}

bool registry_lacks(const struct membership *m)
{
	bool lacks;

	pthread_mutex_lock(&lock);
	lacks = m->signing.version > copy->signing.version;
	for (region_id r = 1; r <= REGION_MAX; r++)
		lacks |= m->member[r].generation > copy->member[r].generation ||
			m->member[r].version > copy->member[r].version;
	pthread_mutex_unlock(&lock);
	return lacks;
}

const struct mk_link_tls *registry_tls(void)
{
	const struct mk_link_tls *tls;

	pthread_mutex_lock(&lock);
	tls = credentials != NULL ? credentials->tls : NULL;
	pthread_mutex_unlock(&lock);
	return tls;
}

static int tls_new(const struct identity *own, struct mk_link_tls **out)
{
	const struct mk_certificate shown = { own->certificate, own->key };
	const struct mk_link_tls_conf conf = { .size = sizeof conf, .judges_later = true,
		.trusted_pem = own->ca, .shown = &shown };

	return mk_link_tls_new(region_inst, &conf, out);
}

int registry_check(const struct identity *own)
{
	struct mk_link_tls *tls = NULL;
	int r = tls_new(own, &tls);

	mk_link_tls_free(&tls);
	return r;
}

static bool is_newer(const struct identity *own)
{
	return own->generation > copy->own.generation &&
		(copy->own.number == REGION_NONE || copy->own.number == own->number);
}

static int publish(const struct membership *m)
{
	struct mk_link_tls *tls = NULL;
	bool has_changed;
	uint64_t all = 0;
	int r;

	pthread_mutex_lock(&lock);
	has_changed = is_newer(&m->own);
	pthread_mutex_unlock(&lock);
	if (has_changed && (r = tls_new(&m->own, &tls)) < 0)
		return r;
	pthread_mutex_lock(&lock);
	if (tls != NULL && is_newer(&m->own)) {
		struct credentials *c = mk_alloc(sizeof *c);
		*c = (struct credentials){ tls, credentials };
		credentials = c;
		tls = NULL;
		copy->own = m->own;
		mk_server_adopt_secret(m->own.secret);
	}
	has_changed |= membership_merge(copy, m);
	if (copy->signing.version != 0)
		mk_server_set_signing_secrets(copy->signing.current,
			copy->signing.stage != SIGNING_SETTLED ? copy->signing.other : NULL);
	for (region_id k = 1; k <= REGION_MAX; k++) {
		atomic_store(&generations[k], copy->member[k].generation);
		all |= (uint64_t)(copy->member[k].generation != 0 && !region_is_removed(k)) << k;
	}
	atomic_store(&members, all);
	atomic_store(&self, copy->own.number);
	atomic_fetch_add(&serial, has_changed);
	pthread_mutex_unlock(&lock);
	mk_link_tls_free(&tls);
	return 0;
}

/* ---- the row -------------------------------------------------------------------------- */

static int read_row(struct mk_store *st, struct membership *m, uint64_t *version_out)
{
	const struct mk_value key[] = { [SCOPE] = mk_textz("*"), [NAME] = mk_textz(CACHE) };
	enum mk_store_status status;
	struct reader r;
	struct mk_row row;

	*version_out = MK_NEW;
	if ((status = mk_get(st, &registry_table, key, &row)) != MK_STORE_OK)
		return status == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	*version_out = row.version;
	r = reader_of(mk_value_str(&row.v[BYTES]));
	if (membership_get(&r, m))
		return 0;
	mk_log(region_inst, MK_ERROR, "the stored list of regions is damaged", "table=%s",
		registry_table.name);
	return -MK_EIO;
}

int registry_read(struct mk_store *st, struct membership *m)
{
	uint64_t version;

	return read_row(st, m, &version);
}

static int write_row(struct mk_store *st, const struct membership *m, uint64_t version)
{
	struct mk_value row[] = { [SCOPE] = mk_textz("*"), [NAME] = mk_textz(CACHE), [BYTES] = mk_absent() };
	enum mk_store_status status;
	struct mk_buf w = { 0 };

	membership_put(&w, m);
	row[BYTES] = mk_blob(w.p, w.n);
	status = mk_put(st, &registry_table, row, version);
	explicit_bzero(w.p, w.n);
	mk_buf_free(&w);
	return status == MK_STORE_OK ? 0 : status == MK_STORE_CONFLICT ? -MK_ECONFLICT : -MK_EAGAIN;
}

int registry_change(struct mk_store *st, int (*fn)(struct membership *m, void *arg), void *arg)
{
	bool was_overtaken = false;

	MK_UPDATE(&registry_table, MK_STR_NONE, MK_STR_NONE, was_overtaken) {
		struct membership *m = membership_new();
		uint64_t version;
		int r = read_row(st, m, &version);

		was_overtaken = false;
		if (r == 0 && (r = fn(m, arg)) > 0) {
			r = write_row(st, m, version);
			was_overtaken = r == -MK_ECONFLICT;
		} else if (r == 0) {
			r = mk_table_cache_refresh(cache, st, MK_STR_NONE);
		}
		membership_free(&m);
		if (!was_overtaken)
			return r;
	}
	return -MK_EAGAIN;
}

static int merge(struct membership *stored, void *heard)
{
	return stored->own.number != REGION_NONE && membership_merge(stored, heard);
}

int registry_merge(struct mk_store *st, struct membership *heard)
{
	return registry_change(st, merge, heard);
}

static int load(struct mk_inst *i, struct mk_store *st, const char *)
{
	struct membership *m = membership_new();
	int r = registry_read(st, m);

	if (r == 0 && (r = publish(m)) == 0 && on_change != NULL)
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.name = LOADED, .node = MK_CLUSTER_HERE });
	membership_free(&m);
	return r;
}

static void on_loaded(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *)
{
	on_change();
}

int registry_start(struct mk_inst *i, void (*changed)(void))
{
	static const struct mk_table *const cached[] = { &registry_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec,
		.flags = MK_TABLE_CACHE_REQUIRED, .name = CACHE, .tables = cached, .load = load };

	on_change = NULL;
	copy = membership_new();
	int r = mk_table_cache_add(i, &spec, &cache);
	on_change = changed;
	return r < 0 ? r : mk_cluster_handle(i, LOADED, 0, on_loaded);
}

void registry_stop(void)
{
	while (credentials != NULL) {
		struct credentials *c = credentials;
		credentials = c->older;
		mk_link_tls_free(&c->tls);
		mk_free(c);
	}
	atomic_store(&self, REGION_NONE);
	atomic_store(&members, 0);
	membership_free(&copy);
}
