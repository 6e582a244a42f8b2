/*
 * domain/domain.c - the table of domains
 *
 * Open addressing over pointers, at most half full. Readers load the table,
 * then slots, with acquire; the writer stores a complete domain, or builds a
 * bigger table and publishes it. A domain is never freed: a removed one stays
 * as a disabled row that a later add takes up again.
 */
#include "domain/domain.h"

#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include <pthread.h>

#include "base/bytes.h"
#include "loop/worker.h"
#include "store/erase.h"
#include "base/ban.h"

struct table {
	uint32_t mask;
	_Atomic(struct mk_domain *) slot[];
};
void (*mk_domain_shut)(struct mk_str name);
static _Atomic(struct table *) table;
static uint32_t used;                  /* slots, under lock                 */
static _Atomic uint32_t enabled_count; /* rows that exist                   */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static const struct mk_column domain_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "type", MK_TEXT, 0 },
	{ "enabled", MK_INT, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_domain_table = { .size = sizeof mk_domain_table, .version = 1,
	.name = "domain", .columns = domain_columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_DOMAIN | MK_TRAIT_SURVIVES_DROP,
	.addresses = MK_ADDRESSES({ "type", MK_ADDRESS_NONE, NULL }) };

/* A table of its own, so that a version without it opens the other. */
static const struct mk_column certificate_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "certificate", MK_TEXT, 0 },
	{ "key", MK_TEXT, 0 },         /* may be empty                          */
	{ NULL, 0, 0 }
};
const struct mk_table mk_domain_certificate_table = { .size = sizeof(struct mk_table),
	.version = 1, .name = "domain_certificate", .columns = certificate_columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION | MK_TRAIT_SURVIVES_DROP,
	.addresses = MK_ADDRESSES({ "certificate key", MK_ADDRESS_NONE, NULL }) };

static struct mk_domain *find(const char *name, size_t n, uint64_t hash)
{
	struct table *t = atomic_load_explicit(&table, memory_order_acquire);

	if (t == NULL)
		return NULL;
	for (uint32_t i = (uint32_t)hash & t->mask;; i = (i + 1) & t->mask) {
		struct mk_domain *d = atomic_load_explicit(&t->slot[i], memory_order_acquire);
		if (d == NULL)
			return NULL;
		if (d->hash == hash && d->jid->full_n == n && memcmp(d->jid->text, name, n) == 0)
			return d;
	}
}

/* A stanza for a service asks several times for the service's name, and for the domain above it. */
static uint64_t hash_of(const char *name, size_t n)
{
	static _Thread_local struct hashed { uint64_t hash; size_t n; char name[112]; } last[2];

	if (n == 0 || n > sizeof last->name)
		return mk_hash_bytes(name, n);
	for (int k = 0; k < 2; k++)
		if (last[k].n == n && memcmp(last[k].name, name, n) == 0)
			return last[k].hash;
	last[1] = last[0];
	last[0].hash = mk_hash_bytes(name, n);
	last[0].n = n;
	memcpy(last[0].name, name, n);
	return last[0].hash;
}

struct mk_domain *mk_domain_find_any(const char *name, size_t n)
{
	struct mk_domain *d = find(name, n, hash_of(name, n));
	return d != NULL && !atomic_load(&d->is_removed) ? d : NULL;
}

struct mk_domain *mk_domain_find(const char *name, size_t n)
{
	struct mk_domain *d = find(name, n, mk_hash_bytes(name, n));
	return d != NULL && atomic_load_explicit(&d->enabled, memory_order_acquire) ? d : NULL;
}

struct mk_domain *mk_domain_named(struct mk_str name)
{
	struct mk_domain *d = NULL;
	struct mk_jid *j;

	if (mk_jid_parse(name, &j) < 0)
		return NULL;
	if (mk_jid_is_bare(j) && mk_jid_local(j).n == 0)
		d = mk_domain_find_any(mk_jid_full(j), j->full_n);
	mk_jid_unref(&j);
	return d;
}

_Atomic uint32_t mk_domains_grew;
/* One entry, as below. */
static _Thread_local struct { uint32_t grew; size_t n; char name[256]; } far;

bool mk_domain_is_far(const char *name, size_t n)
{
	return far.n == n && far.grew == atomic_load_explicit(&mk_domains_grew, memory_order_acquire) &&
	       memcmp(far.name, name, n) == 0;
}

void mk_domain_found_far(const char *name, size_t n, uint32_t grew)
{
	if (n > sizeof far.name)
		return;
	far.grew = grew;
	far.n = n;
	memcpy(far.name, name, n);
}

struct mk_domain *mk_domain_of(const struct mk_jid *j)
{
	/* One entry: most of a turn's stanzas are for one domain. */
	static _Thread_local struct mk_domain *last;
	const char *name = j->text + mk_jid_domain_at(j);
	size_t n = (size_t)(j->bare_n - mk_jid_domain_at(j));
	struct mk_domain *d = last;

	if (d == NULL || d->jid->full_n != n || !mk_bytes_eq(d->jid->text, name, n)) {
		if (mk_domain_is_far(name, n))
			return NULL;
		d = find(name, n, hash_of(name, n));
		if (d != NULL)
			last = d;
	}
	return d != NULL && atomic_load_explicit(&d->enabled, memory_order_acquire) ? d : NULL;
}

static void put(struct table *t, struct mk_domain *d)
{
	uint32_t i = (uint32_t)d->hash & t->mask;

	while (atomic_load_explicit(&t->slot[i], memory_order_relaxed) != NULL)
		i = (i + 1) & t->mask;
	atomic_store_explicit(&t->slot[i], d, memory_order_release);
}

static void insert(struct mk_domain *d)
{
	struct table *t = atomic_load(&table);
	uint32_t size = t != NULL ? t->mask + 1 : 0;

	if ((used + 1) * 2 > size) {
		uint32_t grown = size != 0 ? size * 2 : 64;
		struct table *n = mk_alloc(sizeof *n + grown * sizeof n->slot[0]);
		n->mask = grown - 1;
		for (uint32_t i = 0; i < size; i++) {
			struct mk_domain *x = atomic_load(&t->slot[i]);
			if (x != NULL)
				put(n, x);
		}
		atomic_store_explicit(&table, n, memory_order_release);
		if (t != NULL)
			mk_quiesce(mk_free, t);
		t = n;
	}
	put(t, d);
	used++;
}

/* j: the domain as it is compared. */
static int add(struct mk_jid *j, const char *type, bool is_static, bool enabled, bool has_former_name)
{
	int r = 0;

	pthread_mutex_lock(&lock);
	struct mk_host_type *t = mk_host_type_get(type);
	uint64_t hash = mk_hash_bytes(j->text, j->full_n);
	struct mk_domain *d = find(j->text, j->full_n, hash);
	if (t == NULL || t == mk_global_type) {
		r = -MK_ENOENT;
	} else if (d != NULL && !atomic_load(&d->is_removed)) {
		r = -MK_EEXIST;
	} else {
		if (d == NULL) {
			d = mk_alloc(sizeof *d);
			d->jid = mk_jid_ref(j);
			d->hash = hash;
			d->type = t;
			d->is_static = is_static;
			d->has_former_name = has_former_name;
			atomic_init(&d->enabled, enabled);
			insert(d);
		} else {
			d->is_static = is_static;
			d->type = t;
			d->has_former_name = has_former_name;
			atomic_store(&d->is_removed, false);
			atomic_store_explicit(&d->enabled, enabled, memory_order_release);
		}
		if (!is_static) {
			d->stored_type = t;
			d->stored_enabled = enabled;
		}
		atomic_fetch_add(&enabled_count, 1);
		atomic_fetch_add(&mk_domains_grew, 1);
	}
	pthread_mutex_unlock(&lock);
	return r;
}

int mk_domain_add(struct mk_str name, const char *type, bool is_static, bool enabled)
{
	struct mk_jid *j = NULL;
	int r = mk_jid_parse(name, &j);

	if (r < 0)
		return r;
	r = j->local_n != 0 || j->bare_n != j->full_n ? -MK_EJID
		: add(j, type, is_static, enabled, false);
	mk_jid_unref(&j);
	return r;
}

int mk_domain_add_stored(struct mk_str name, const char *type, bool is_static, bool enabled)
{
	struct mk_jid *j = NULL;
	int r = mk_jid_stored_domain(name, &j);

	if (r == 0)
		r = add(j, type, is_static, enabled, true);
	if (r == 0)
		mk_domain_has_former();
	if (j != NULL)
		mk_jid_unref(&j);
	return r;
}

int mk_domain_enable(struct mk_str name, bool enabled)
{
	struct mk_domain *d = mk_domain_named(name);

	if (d == NULL)
		return -MK_ENOENT;
	atomic_store_explicit(&d->enabled, enabled, memory_order_release);
	if (!d->is_static)
		d->stored_enabled = enabled;
	return 0;
}

static void set_certificate(struct mk_domain *d, const char *certificate, const char *key)
{
	mk_free(d->certificate);
	mk_free(d->key);
	d->certificate = certificate != NULL && *certificate != '\0' ? mk_strdup(certificate) : NULL;
	d->key = key != NULL && *key != '\0' ? mk_strdup(key) : NULL;
}

void mk_domain_set_certificate(struct mk_str name, const char *certificate, const char *key)
{
	struct mk_domain *d = mk_domain_named(name);

	if (d != NULL)
		set_certificate(d, certificate, key);
}

int mk_domain_remove(struct mk_str name)
{
	struct mk_domain *d = mk_domain_named(name);

	if (d == NULL)
		return -MK_ENOENT;
	atomic_store_explicit(&d->enabled, false, memory_order_release);
	atomic_store(&d->is_removed, true);
	atomic_fetch_sub(&enabled_count, 1);
	if (!d->is_static) {
		d->stored_type = NULL;
		set_certificate(d, NULL, NULL);
	}
	return 0;
}

/* Sessions of another host type, or of a domain that is disabled now, end. */
static void change_type(struct mk_domain *d, struct mk_host_type *t, bool enabled)
{
	if (d->type != t || !enabled) {
		atomic_store_explicit(&d->enabled, false, memory_order_release);
		mk_domain_shut(mk_jid_domain(d->jid));
		d->type = t;
	}
	atomic_store_explicit(&d->enabled, enabled, memory_order_release);
}

void mk_domain_take(struct mk_str name, const char *type)
{
	struct mk_domain *d = mk_domain_named(name);
	int r;

	if (d == NULL) {
		r = mk_domain_add_configured(name, type);
		if (r < 0)
			mk_log(NULL, MK_ERROR, "domain can't be added", "domain=%.*s reason=%s",
				(int)name.n, name.p, mk_strerror(-r));
		return;
	}
	change_type(d, mk_host_type_get(type), true);
	d->is_static = true;
	mk_domain_call(d, name);
}

void mk_domain_leave(struct mk_str name)
{
	struct mk_domain *d = mk_domain_named(name);

	if (d == NULL)
		return;
	if (d->stored_type == NULL) {
		mk_domain_enable(name, false);
		mk_domain_shut(name);
		mk_domain_remove(name);
		return;
	}
	change_type(d, d->stored_type, d->stored_enabled);
	d->is_static = false;
}

uint32_t mk_domain_count(void) { return atomic_load(&enabled_count); }

void mk_domain_each(bool (*fn)(struct mk_domain *d, void *arg), void *arg)
{
	struct table *t = atomic_load_explicit(&table, memory_order_acquire);

	for (uint32_t i = 0; t != NULL && i <= t->mask; i++) {
		struct mk_domain *d = atomic_load_explicit(&t->slot[i], memory_order_acquire);
		if (d != NULL && !atomic_load(&d->is_removed) && !fn(d, arg))
			return;
	}
}

static void take_row(struct mk_str name, const char *type, int64_t enabled)
{
	int r = (enabled > 1 ? mk_domain_add : mk_domain_add_stored)(name, type, false, enabled != 0);
	struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	if (r == -MK_EEXIST && d != NULL) {
		/* The configuration may name it, for now. */
		d->stored_type = mk_host_type_get(type);
		d->stored_enabled = enabled != 0;
	} else if (r < 0) {
		mk_log(NULL, MK_WARN, "a stored domain can't be served", "domain=%.*s type=%s reason=%s",
			(int)name.n, name.p, type, mk_strerror(-r));
	}
}

static void load_domain(const struct mk_value *v)
{
	struct mk_str type = mk_value_str(&v[1]);
	char *z = mk_strndup(type.p, type.n);

	take_row(mk_value_str(&v[0]), z, v[2].as.i);
	mk_free(z);
}

void mk_domain_stored(struct mk_str name, const char *type, int64_t enabled)
{
	struct mk_domain *d;

	if (type != NULL)
		take_row(name, type, enabled);
	d = mk_domain_find_any(name.p, name.n);
	if (d == NULL)
		return;
	if (type == NULL)
		d->stored_type = NULL;
	if (!d->is_static)
		mk_domain_leave(name);
}

static void load_certificate(const struct mk_value *v)
{
	struct mk_str certificate = mk_value_str(&v[1]), key = mk_value_str(&v[2]);
	char *a = mk_strndup(certificate.p, certificate.n), *b = mk_strndup(key.p, key.n);

	mk_domain_set_certificate(mk_value_str(&v[0]), a, b);
	mk_free(a);
	mk_free(b);
}

static int load_rows(struct mk_store *st, const struct mk_table *t,
	void (*row)(const struct mk_value *v))
{
	struct mk_cursor rows = { .table = t };

	MK_EACH_ROW(r, st, &rows)
		row(r->v);
	return mk_store_code(rows.status);
}

static bool forget(struct mk_domain *d, void *arg)
{
	(void)arg;
	if (!d->is_static)
		mk_domain_remove(mk_jid_domain(d->jid));
	return true;
}

void mk_domains_forget(void) { mk_domain_each(forget, NULL); }

int mk_domains_load(struct mk_store *st)
{
	int r = load_rows(st, &mk_domain_table, load_domain);

	return r < 0 ? r : load_rows(st, &mk_domain_certificate_table, load_certificate);
}
