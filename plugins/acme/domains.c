/*
 * acme/domains.c - keeps this node's installed certificates equal to the stored ones
 *
 * Each node has an entry for every domain that gets a certificate. The table cache has load() read it.
 */
#include "acme.h"

#include <meerkat/async.h>
#include <meerkat/buf.h>
#include <meerkat/cache.h>
#include <meerkat/domains.h>

#define CACHE "certificates"
#define REQUEST "renew"
#define BATCH 100

struct entry {
	struct mk_map_item item;
	struct domain domain;
	char *texts;                   /* of domain.record; NULL until it is read */
	uint64_t installed;            /* hash of the chain, or 0; load's */
	char name[];
};

static struct entry *entry_of(struct mk_map_node *n) { return MK_CONTAINER(n, struct entry, item.node); }

static struct mk_table_cache *cache;

/* Makes it if it is missing. Under the lock. */
static struct entry *entry_get(struct acme *acme, struct mk_str name)
{
	struct entry *e = MK_MAP_GET(&acme->domains, name, struct entry, item);

	if (e == NULL) {
		e = mk_alloc(sizeof *e + name.n + 1);
		if (name.n > 0)
			memcpy(e->name, name.p, name.n);
		mk_map_add(&acme->domains, &e->item, (struct mk_str){ e->name, name.n });
	}
	return e;
}

static void entry_free(struct entry *e)
{
	mk_free(e->texts);
	mk_free(e);
}

/* Moves r's texts, except chain and key, into one block. That is in a; if a is NULL, the caller frees it. */
static char *copy_texts(struct record *r, struct mk_arena *a)
{
	const char **texts[] = { &r->domain, &r->names, &r->directory, &r->error, &r->unresolved, NULL };
	size_t bytes = 0;
	char *block, *at;

	for (size_t k = 0; texts[k] != NULL; k++)
		bytes += strlen(*texts[k]) + 1;
	at = block = a != NULL ? mk_arena_alloc(a, bytes) : mk_alloc(bytes);
	for (size_t k = 0; texts[k] != NULL; k++) {
		size_t n = strlen(*texts[k]) + 1;

		*texts[k] = memcpy(at, *texts[k], n);
		at += n;
	}
	r->chain = r->key = "";
	return block;
}

/* Installing the same certificate again would invalidate its session tickets. */
static bool install_if_new(struct mk_inst *i, struct entry *e, const struct record *r)
{
	const struct mk_certificate c = { r->chain, r->key };
	uint64_t hash = *r->chain != '\0' ? mk_hash_str(mk_strz(r->chain)) : 0;

	if (hash == e->installed || mk_certificate_install(i, e->name, hash != 0 ? &c : NULL) < 0)
		return false;
	e->installed = hash;
	return true;
}

/* record: NULL if the domain gets no certificate. */
static void apply(struct mk_inst *i, const char *domain, struct record *record)
{
	struct acme *acme = mk_inst_data(i);
	struct entry *e;
	bool is_new;

	pthread_mutex_lock(&acme->lock);
	e = entry_get(acme, mk_strz(domain));
	pthread_mutex_unlock(&acme->lock);

	is_new = install_if_new(i, e, record != NULL ? record : &(struct record){ .chain = "" });

	pthread_mutex_lock(&acme->lock);
	if (record != NULL) {
		if (e->texts == NULL)
			acme->has_work = true;
		if (is_new)
			e->domain.examined_at = 0;
		mk_free(e->texts);
		e->texts = copy_texts(record, NULL);
		e->domain.record = *record;
	} else {
		mk_map_remove(&acme->domains, &e->item.node);
		entry_free(e);
	}
	pthread_mutex_unlock(&acme->lock);
}

/* Reads n domains in one round trip. */
static int refresh(struct mk_inst *i, struct mk_store *st, const char *const *domains, uint32_t n)
{
	struct mk_value names[BATCH];
	const struct mk_value *keys[BATCH];
	struct mk_row rows[BATCH];
	uint32_t wanted = 0;

	for (uint32_t k = 0; k < n; k++)
		if (wanted_is_domain(mk_inst_conf(i), domains[k])) {
			names[k] = mk_textz(domains[k]);
			keys[wanted++] = &names[k];
		} else {
			apply(i, domains[k], NULL);
		}
	if (wanted != 0 && mk_get_many(st, &records, keys, wanted, rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t k = 0; k < wanted; k++) {
		struct record record = { 0 };

		record_read(st, mk_value_str(keys[k]).p, rows[k], &record);
		apply(i, record.domain, &record);
	}
	return 0;
}

static void add_if_missing(void *arg, const char *domain)
{
	struct acme *acme = arg;

	pthread_mutex_lock(&acme->lock);
	entry_get(acme, mk_strz(domain));
	pthread_mutex_unlock(&acme->lock);
}

/* The known and the wanted domains, each with its NUL; or only those that are not both. The caller frees
 * it. */
static struct mk_buf list_names(struct mk_inst *i, bool lists_all)
{
	struct acme *acme = mk_inst_data(i);
	struct mk_buf names = { 0 };

	wanted_each_domain(mk_inst_conf(i), add_if_missing, acme);
	pthread_mutex_lock(&acme->lock);
	MK_MAP_EACH(node, &acme->domains) {
		const struct entry *e = entry_of(node);

		if (lists_all || e->texts == NULL || !wanted_is_domain(mk_inst_conf(i), e->name))
			mk_buf_add(&names, e->name, strlen(e->name) + 1);
	}
	pthread_mutex_unlock(&acme->lock);
	return names;
}

static int load(struct mk_inst *i, struct mk_store *st, const char *domain)
{
	if (*domain != '\0')
		return refresh(i, st, &domain, 1);
	struct mk_buf names = list_names(i, true);
	int r = 0;

	for (size_t at = 0; at < names.n && r == 0;) {
		const char *batch[BATCH];
		uint32_t n = 0;

		for (; at < names.n && n < BATCH; at += strlen(names.p + at) + 1)
			batch[n++] = names.p + at;
		r = mk_inst_deadline(i) == 0 ? refresh(i, st, batch, n) : -MK_EAGAIN;
		mk_store_job_end(st);
	}
	mk_buf_free(&names);
	return r;
}

/* Finds the changes that no command reports: those of the configuration file, and of other regions. */
static void reconcile(struct mk_inst *i, struct mk_store *st)
{
	struct mk_buf names = list_names(i, false);

	for (size_t at = 0; at < names.n; at += strlen(names.p + at) + 1)
		if (mk_table_cache_refresh(cache, st, mk_strz(names.p + at)) < 0 || mk_inst_deadline(i) != 0)
			st = NULL;
	mk_buf_free(&names);
}

bool domains_sync(struct mk_inst *i, struct mk_store *st)
{
	const struct settings *s = mk_inst_conf(i);
	struct acme *acme = mk_inst_data(i);
	mk_usec now = mk_now_usec();
	bool is_due = acme->reconciled_at <= acme->reloaded_at ||
		now - acme->reconciled_at >= s->check_interval * 1000;

	if (is_due) {
		acme->reconciled_at = now;
		reconcile(i, st);
	}
	return is_due;
}

size_t domains_list(struct mk_inst *i, struct mk_arena *a, struct domain **out)
{
	struct acme *acme = mk_inst_data(i);
	struct domain *v;
	size_t n = 0;
	int64_t now;

	pthread_mutex_lock(&acme->lock);
	now = mk_wall_ms();
	v = mk_arena_alloc(a, (acme->domains.count + 1) * sizeof *v);
	MK_MAP_EACH(node, &acme->domains)
		if (entry_of(node)->texts != NULL) {
			struct domain *d = &entry_of(node)->domain;

			/* The clock may have been set back. No attempt would satisfy a future request. */
			if (d->requested_at > now)
				d->requested_at = now;
			policy_forget_future(&d->record, now);
			v[n] = *d;
			copy_texts(&v[n++].record, a);
		}
	pthread_mutex_unlock(&acme->lock);
	*out = v;
	return n;
}

int domains_save(struct mk_inst *i, struct mk_store *st, const struct record *r)
{
	/* An order can outlast its domain, whose key must not come back. */
	if (!wanted_is_domain(mk_inst_conf(i), r->domain))
		return -MK_ENOENT;
	if (record_save(st, r) < 0)
		return -MK_EIO;
	if (!wanted_is_domain(mk_inst_conf(i), r->domain)) {
		record_delete(st, r->domain);  /* the write may have come after the erasure */
		return -MK_ENOENT;
	}
	return 0;
}

void domains_examined(struct mk_inst *i, const char *domain)
{
	struct acme *acme = mk_inst_data(i);
	struct domain *d;

	pthread_mutex_lock(&acme->lock);
	d = &entry_get(acme, mk_strz(domain))->domain;
	if (d->examined_at == 0)
		d->waiting_since = mk_now_usec();
	d->examined_at = mk_now_usec();
	pthread_mutex_unlock(&acme->lock);
}

void domains_request(struct mk_inst *i, const char *domain)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = REQUEST,
		.node = MK_CLUSTER_ALL, .bytes = mk_strz(domain) };

	mk_cluster_tell(i, &m);
}

static void on_request(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct acme *acme = mk_inst_data(i);
	struct domain *d;

	pthread_mutex_lock(&acme->lock);
	d = &entry_get(acme, m->bytes)->domain;
	d->requested_at = mk_wall_ms();
	d->examined_at = 0;
	pthread_mutex_unlock(&acme->lock);
	mk_table_cache_refresh(cache, NULL, m->bytes);
	acme->has_work = true;
}

static int on_domains_changed(struct mk_inst *i, struct mk_store *, const struct mk_domain_info *v,
	uint32_t n)
{
	for (uint32_t k = 0; k < n; k++)
		mk_cluster_forget(i, CACHE, mk_strz(v[k].name));
	return 0;
}

int domains_start(struct mk_inst *i)
{
	static const struct mk_domain_watch_svc watch = { sizeof watch, on_domains_changed };
	static const struct mk_table *const cached[] = { &records, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = CACHE,
		.flags = MK_TABLE_CACHE_REQUIRED, .tables = cached, .key_columns = 1, .load = load };
	int r = mk_cluster_handle(i, REQUEST, 1, on_request);

	if (r == 0)
		r = mk_service_offer(i, MK_DOMAIN_WATCH, 1, &watch);
	return r < 0 ? r : mk_table_cache_add(i, &spec, &cache);
}

void domains_stop(struct mk_inst *i)
{
	struct acme *acme = mk_inst_data(i);

	MK_MAP_EACH(node, &acme->domains)
		entry_free(entry_of(node));
	mk_map_fini(&acme->domains);
}
