/*
 * ctl/commands/domain.c - domains that are added and removed at run time
 */
#include "ctl/commands/commands.h"

#include <pthread.h>
#include <stdlib.h>

#include <meerkat/array.h>
#include <meerkat/cursor.h>
#include <meerkat/map.h>

#include "account/record.h"
#include "base/cluster_ops.h"
#include "cache/cache.h"
#include "ctl/ctl.h"
#include "domain/claim.h"
#include "domain/domain.h"
#include "account/account.h"
#include "account/missing_keys.h"
#include "account/rights.h"
#include "store/store.h"
#include "stream/stream.h"
#include "base/ban.h"

/* One change at a time, so that storage and memory stay consistent. */
static pthread_mutex_t domain_lock = PTHREAD_MUTEX_INITIALIZER;
/* Erasing a domain's data takes long, so only changes of that domain and other removals wait for it. */
static const struct mk_domain *being_erased;
static pthread_cond_t erased = PTHREAD_COND_INITIALIZER;

/* Under the lock. */
static void wait_for_erasure(struct mk_str name)
{
	while (being_erased != NULL && mk_str_eq(mk_jid_domain(being_erased->jid), name))
		pthread_cond_wait(&erased, &domain_lock);
}

/* The domains in memory change on the main thread, as in a reload. */
struct domain_change {
	void (*fn)(struct domain_change *x);
	struct mk_str name;
	const char *type;
	bool enabled;
	const char *certificate, *key;         /* may be NULL                   */
	bool is_trial;                 /* only reads the certificate            */
	const struct mk_rows *page;    /* of mk_domain_certificate_table        */
	int64_t stored;                /* enabled, as the table has it          */
	struct mk_diag d;              /* what is wrong with it                 */
	int r;
};
static void change_main(void *arg)
{
	struct domain_change *x = arg;
	x->fn(x);
}
static int change_domain(struct domain_change *x)
{
	return mk_server->call(change_main, x) ? x->r : -MK_EAGAIN;
}
static void do_certificate(struct domain_change *x)
{
	x->r = mk_server->certificate(x->name.p, x->certificate, x->key, x->is_trial, &x->d);
}
static void do_domain_add(struct domain_change *x)
{
	x->r = mk_domain_add(x->name, x->type, false, true);
	if (x->r == 0 && x->certificate != NULL)
		do_certificate(x);
}
static void do_domain_enable(struct domain_change *x)
{
	x->r = mk_domain_enable(x->name, x->enabled);
	if (x->r == 0 && !x->enabled)
		mk_domain_shut(x->name);
}
static void do_domain_remove(struct domain_change *x)
{
	do_certificate(x);
	x->r = mk_domain_remove(x->name);
}

static void do_domain_refresh(struct domain_change *x)
{
	const struct mk_domain *d = mk_domain_find_any(x->name.p, x->name.n);

	/* A domain from the configuration gets its certificate from there too. */
	if (x->type == NULL && d != NULL && !d->is_static)
		do_certificate(x);
	mk_domain_stored(x->name, x->type, x->stored);
	d = mk_domain_find_any(x->name.p, x->name.n);
	if (x->type != NULL && d != NULL && !d->is_static)
		do_certificate(x);
}

/* Commands change the memory of all nodes themselves, so that they can report a failure. */
static int put_rows(struct mk_store *st, const struct mk_value *const *rows, uint32_t n)
{
	mk_cache_bypass(st, true);
	int r = mk_store_put_rows(st, &mk_domain_table, rows, n);
	mk_cache_bypass(st, false);
	return r;
}

static int domain_put(struct mk_store *st, const char *name, const char *type, int enabled)
{
	struct mk_value row[] = { mk_textz(name), mk_textz(type), mk_int(enabled) };

	return put_rows(st, (const struct mk_value *[]){ row }, 1);
}

static int type_arg(struct mk_cmd *c, const char **out)
{
	const struct mk_config *conf = mk_server->config();
	const char *type = mk_cmd_arg(c, "type");

	for (size_t i = 0; i < conf->type_count; i++)
		if (strcmp(conf->types[i].name, type) == 0) {
			*out = type;
			return 0;
		}
	return mk_cmd_fail(c, -MK_ENOENT, "there is no host type '%s'", type);
}

static int domain_failed(struct mk_cmd *c, int r, const char *name)
{
	if (r == -MK_EAGAIN)
		return mk_cmd_stopping(c);
	return mk_cmd_fail(c, r, "%s: %s", name,
		r == -MK_EIO ? "it can't be stored now" : mk_strerror(-r));
}

/* ---- certificates ----------------------------------------------------------------------- */

/* The certificate that the arguments name, if it can be used. */
static int certificate_args(struct mk_cmd *c, struct domain_change *x)
{
	x->certificate = mk_cmd_arg(c, "certificate");
	x->key = mk_cmd_arg(c, "key");
	if (x->certificate == NULL)
		return x->key == NULL ? 0
			: mk_cmd_fail(c, -MK_EINVAL, "a key needs a certificate; name both");
	if (x->certificate[0] != '/' || (x->key != NULL && x->key[0] != '/'))
		return mk_cmd_fail(c, -MK_EINVAL, "give the path from the root folder on, "
			"beginning with /");
	struct domain_change trial = { .fn = do_certificate, .name = x->name, .is_trial = true,
		.certificate = x->certificate, .key = x->key };
	int r = change_domain(&trial);
	if (r == -MK_EAGAIN)
		mk_cmd_stopping(c);
	else if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&trial.d));
	else if (trial.d.text.n != 0)
		mk_cmd_warn(c, "%s", mk_diag_text(&trial.d));
	mk_diag_fini(&trial.d);
	return r;
}

/* Stores x's certificate, or deletes the row if it has none. */
static int put_certificate(struct mk_store *st, const struct domain_change *x)
{
	struct mk_value row[] = { mk_text(x->name),
		mk_textz(x->certificate != NULL ? x->certificate : ""),
		mk_textz(x->key != NULL ? x->key : "") };

	return (x->certificate != NULL
		? mk_put(st, &mk_domain_certificate_table, row, MK_ANY)
		: mk_delete(st, &mk_domain_certificate_table, row)) <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

struct domain_list {
	struct mk_domain **v;
	size_t n;
	const char *after, *type;      /* filters; may be NULL                  */
	bool is_stored;                /* only those that the configuration does not name */
};
static bool list_domain(struct mk_domain *d, void *arg)
{
	struct domain_list *l = arg;

	if ((l->is_stored && d->is_static) ||
	    (l->after != NULL && strcmp(mk_jid_full(d->jid), l->after) <= 0) ||
	    (l->type != NULL && strcmp(d->type->name, l->type) != 0))
		return true;
	MK_PUSH(l->v, l->n) = d;
	return true;
}

/* ---- what other nodes have changed ---------------------------------------------------------- */

/* In this section, c is NULL after a write that no command here has made. */
static int no_storage(struct mk_cmd *c)
{
	return c != NULL ? mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer now") : -MK_EAGAIN;
}

static const char *text_of(struct mk_store *st, const struct mk_value *v)
{
	return mk_value_str(v).n != 0 ? mk_str_copy(mk_store_arena(st), mk_value_str(v)).p : NULL;
}

/* fn: do_domain_refresh, or do_refresh_of_many. */
static int refresh(struct mk_cmd *c, struct mk_store *st, struct mk_str name,
	void (*fn)(struct domain_change *x))
{
	MK_SCRATCH(st);
	const char *z = mk_arena_strndup(mk_store_arena(st), name.p, name.n);
	struct mk_value key[] = { mk_textz(z) };
	struct domain_change x = { .fn = fn, .name = mk_strz(z) };
	struct mk_row row;
	enum mk_store_status s;
	int r;

	wait_for_erasure(name);
	if ((s = mk_get(st, &mk_domain_table, key, &row)) == MK_STORE_OK) {
		struct mk_str type = mk_value_str(&row.v[1]);
		x.type = mk_arena_strndup(mk_store_arena(st), type.p, type.n);
		x.stored = row.v[2].as.i;
	}
	if (s <= MK_STORE_NOTFOUND)
		s = mk_get(st, &mk_domain_certificate_table, key, &row);
	if (s == MK_STORE_OK) {
		x.certificate = text_of(st, &row.v[1]);
		x.key = text_of(st, &row.v[2]);
	}
	if (s > MK_STORE_NOTFOUND)
		return no_storage(c);
	r = change_domain(&x);
	const char *why = x.d.text.n != 0 ? mk_diag_text(&x.d) : mk_strerror(-r);
	if (r < 0 && c != NULL)
		mk_cmd_fail(c, r, "%s: %s", z, why);
	else if (r < 0 && r != -MK_EAGAIN)
		mk_log(NULL, MK_WARN, "a stored domain's certificate can't be used", "domain=%s reason=%s", z,
			why);
	mk_diag_fini(&x.d);
	return r;
}

/* Each change of the certificate store takes time for all domains. So a refresh of many only notes their
 * paths, and ends with one change. Main thread. */
static bool paths_have_changed;

static void note_paths(struct mk_str name, struct mk_str certificate, struct mk_str key)
{
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	if (d == NULL || d->is_static ||
	    (mk_str_eq(certificate, mk_strz(d->certificate)) && mk_str_eq(key, mk_strz(d->key))))
		return;
	struct mk_arena *a = mk_arena_new();

	mk_domain_set_certificate(name, mk_str_copy(a, certificate).p, mk_str_copy(a, key).p);
	mk_arena_free(&a);
	paths_have_changed = true;
}

static void do_refresh_of_many(struct domain_change *x)
{
	if (x->type == NULL)
		note_paths(x->name, MK_STR_NONE, MK_STR_NONE);
	mk_domain_stored(x->name, x->type, x->stored);
	note_paths(x->name, mk_strz(x->certificate), mk_strz(x->key));
}

static void do_note_page(struct domain_change *x)
{
	for (const struct mk_row *row = x->page->row; row < x->page->row + x->page->n; row++)
		note_paths(mk_value_str(&row->v[0]), mk_value_str(&row->v[1]), mk_value_str(&row->v[2]));
}

static void do_renew(struct domain_change *x)
{
	x->r = mk_server->renew_stored(&x->d);
	paths_have_changed = false;
}

static void do_renew_if_noted(struct domain_change *x)
{
	if (paths_have_changed)
		do_renew(x);
}

/* Ends a refresh of many, whose result is r so far. An operator's also looks for changed files. */
static int load_certificates(struct mk_cmd *c, int r)
{
	struct domain_change x = { .fn = c != NULL && !c->is_from_node ? do_renew : do_renew_if_noted };
	const int loaded = change_domain(&x);

	if (r == 0 && c != NULL && x.d.text.n != 0)
		r = mk_cmd_fail(c, -MK_EINVAL, "%s", mk_diag_text(&x.d));
	mk_diag_fini(&x.d);
	return r < 0 ? r : loaded;
}

static bool differs(const struct mk_domain *d, const struct mk_value *row)
{
	return !d->is_static && (atomic_load(&d->enabled) != (row[2].as.i != 0) ||
	                         !mk_str_eqz(mk_value_str(&row[1]), d->type->name));
}

/* Refreshes the domains whose row differs from memory, and adds all that have a row to `stored`. */
static int refresh_stored(struct mk_cmd *c, struct mk_store *st, struct mk_map *stored)
{
	struct mk_cursor rows = { .table = &mk_domain_table };
	struct mk_arena *a = mk_store_arena(st);
	int r;

	MK_EACH_ROW(row, st, &rows) {
		struct mk_str name = mk_str_copy(a, mk_value_str(&row->v[0]));
		const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

		if ((d == NULL || differs(d, row->v)) && (r = refresh(c, st, name, do_refresh_of_many)) < 0)
			return r;
		mk_map_add(stored, mk_arena_alloc(a, sizeof(struct mk_map_item)), name);
	}
	return rows.status == MK_STORE_OK ? 0 : no_storage(c);
}

static int refresh_paths(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_cursor rows = { .table = &mk_domain_certificate_table };

	MK_EACH_PAGE(page, st, &rows)
		if (change_domain(&(struct domain_change){ .fn = do_note_page, .page = page }) < 0)
			return -MK_EAGAIN;
	return rows.status == MK_STORE_OK ? 0 : no_storage(c);
}

static int refresh_all(struct mk_cmd *c, struct mk_store *st)
{
	struct domain_list l = { .is_stored = true };
	struct mk_map stored = { 0 };
	int r = refresh_stored(c, st, &stored);

	mk_domain_each(list_domain, &l);
	for (size_t k = 0; k < l.n && r == 0; k++)
		if (mk_map_get(&stored, mk_jid_domain(l.v[k]->jid)) == NULL)
			r = refresh(c, st, mk_jid_domain(l.v[k]->jid), do_refresh_of_many);
	mk_free(l.v);
	mk_map_fini(&stored);
	return load_certificates(c, r < 0 ? r : refresh_paths(c, st));
}

static int load(struct mk_inst *, struct mk_store *st, const char *domain)
{
	pthread_mutex_lock(&domain_lock);
	int r = *domain != '\0' ? refresh(NULL, st, mk_strz(domain), do_domain_refresh)
		: refresh_all(NULL, st);
	pthread_mutex_unlock(&domain_lock);
	return r == -MK_EAGAIN ? r : 0;
}

void mk_domains_follow(void)
{
	static const struct mk_table *const tables[] = { &mk_domain_table, &mk_domain_certificate_table,
		NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .flags = MK_TABLE_CACHE_LAZY,
		.name = "domains", .tables = tables, .key_columns = 1, .load = load };
	static struct mk_table_cache *cache;

	mk_table_cache_add(NULL, &spec, &cache);
}

static int refresh_words(struct mk_cmd *c, struct mk_store *st, const char *p)
{
	bool has_many = false;
	int r = 0;

	for (p += strspn(p, " \t\r\n"); *p != '\0' && r == 0;) {
		struct mk_str word = { p, strcspn(p, " \t\r\n") };
		struct mk_jid *j = NULL;

		p += word.n + strspn(p + word.n, " \t\r\n");
		has_many |= *p != '\0';
		if (mk_jid_parse(word, &j) < 0)
			r = mk_cmd_fail(c, -MK_EJID, "no domain: %.*s", (int)word.n, word.p);
		else
			r = refresh(c, st, mk_jid_domain(j),
				has_many ? do_refresh_of_many : do_domain_refresh);
		mk_jid_unref(&j);
	}
	return has_many ? load_certificates(c, r) : r;
}

static const struct mk_arg args_domain_refresh[] = {
	{ "domains", MK_ARG_WORDS, true, "only these" }, { 0 }
};
COMMAND(domain_refresh, "domain refresh", "POST /domains/refresh",
	"Reads again what storage has about domains. Nodes of a cluster "
	"do so by themselves.", args_domain_refresh)
{
	const char *words = mk_cmd_arg(c, "domains");
	mk_usec began = mk_now_usec();
	int r, loaded;

	UNUSED;
	/* Nodes run this again and again while one is missing, which is too often for large tables. */
	if (words == NULL && !c->is_from_node)
		mk_table_caches_missed(true);
	pthread_mutex_lock(&domain_lock);
	r = words != NULL ? refresh_words(c, st, words) : refresh_all(c, st);
	pthread_mutex_unlock(&domain_lock);
	mk_account_forget_all();
	loaded = mk_suspended_load(st);
	if (loaded == 0)
		loaded = mk_missing_keys_load(st);
	if (loaded == 0 && words == NULL)
		loaded = mk_ended_read(st);
	if (loaded == 0 && words == NULL)
		loaded = mk_records_refresh(st);
	if (words == NULL)
		mk_rights_check_all();
	if (loaded < 0)
		return mk_cmd_fail(c, loaded, "storage does not answer now");
	if (words == NULL && r != -MK_EAGAIN)
		mk_accounts_note_refresh(began);
	return r;
}

/* Tells the other nodes of a change, which they have applied when this returns. */
static int tell_nodes(struct mk_cmd *c, struct mk_store *st, const char *domains)
{
	if (mk_cluster != NULL)
		mk_cluster->admin_broadcast(c, "domain refresh", json_pack("{s:s}", "domains", domains));
	return mk_cmd_report_domains(c, st, domains);
}

/* ---- adding ------------------------------------------------------------------------------ */

static void warn_of_clash(struct mk_cmd *c, const char *name)
{
	mk_buf_printf(&c->warning, "%swarning: %s is the address of a service (rooms, PubSub, uploads, a "
		"component), which can't be reached while there is a domain of that name",
		c->warning.n != 0 ? "\n" : "", name);
	mk_log(NULL, MK_WARN, "a domain has the address of a service", "domain=%s", name);
}

/* A domain goes before a service of the same name. Finds the service that a new domain hides, and the
 * domains that hide services of the new one. */
static void warn_of_services(struct mk_cmd *c, const struct mk_jid *domain)
{
	const struct mk_domain *added = mk_domain_of(domain);
	const struct mk_dispatch *d = added != NULL ? mk_dispatch(added->type) : NULL;
	struct mk_claim_at at;

	if (d == NULL)
		return;
	if ((mk_claim_find(domain, &at) && !at.is_elsewhere) || mk_claim_is_reserved(domain) ||
	    mk_claim_far_find(domain) != MK_CLAIMED_NOWHERE)
		warn_of_clash(c, mk_jid_full(domain));
	for (uint32_t k = 0; k < d->claim_count; k++) {
		struct mk_jid *service = NULL;

		if (mk_claim_address(d->claims[k].r->claim.host, mk_jid_domain(domain), &service) == 0 &&
		    mk_domain_of(service) != NULL)
			warn_of_clash(c, mk_jid_full(service));
		mk_jid_unref(&service);
	}
}

/* The certificate is stored first: without its domain it means nothing. */
static int add_domain(struct mk_cmd *c, struct mk_store *st, const char *name, const char *type)
{
	struct domain_change x = { .fn = do_domain_add, .name = mk_strz(name), .type = type };
	int r;

	if (mk_domain_find_any(name, strlen(name)) != NULL)
		return mk_cmd_fail(c, -MK_EEXIST, "domain %s exists already", name);
	if ((r = certificate_args(c, &x)) < 0)
		return r;
	if ((r = put_certificate(st, &x)) < 0 ||
	    (r = domain_put(st, name, type, mk_domain_row_enabled(NULL))) < 0 ||
	    (r = change_domain(&x)) < 0)
		r = domain_failed(c, r, name);
	mk_diag_fini(&x.d);
	return r;
}

/*
 * To store one takes as long as to store many. So those that come while others are being stored wait, and
 * then one of their jobs stores all of them.
 */
struct adding {
	struct adding *next;
	struct mk_cmd *c;
	const char *name, *type;
	int r;
	bool is_done;                  /* under the lock                        */
};
static struct {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct adding *waiting;
	bool is_at_work;
} adds = { .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER };

static void add_some_main(void *arg)
{
	for (struct adding *a = arg; a != NULL; a = a->next)
		if (a->r == 0)
			a->r = mk_domain_add(mk_strz(a->name), a->type, false, true);
}

static bool is_named_before(const struct adding *all, const struct adding *a)
{
	while (all != a && strcmp(all->name, a->name) != 0)
		all = all->next;
	return all != a;
}

/* Under domain_lock. */
static void add_some(struct mk_store *st, struct adding *all)
{
	uint32_t n = 0, room = 0;
	const struct mk_value **rows;
	struct mk_value (*v)[3];
	int r = 0;

	for (struct adding *a = all; a != NULL; a = a->next)
		room++;
	rows = mk_arena_alloc(mk_store_arena(st), room * sizeof *rows);
	v = mk_arena_alloc(mk_store_arena(st), room * sizeof *v);
	for (struct adding *a = all; a != NULL; a = a->next) {
		a->r = mk_domain_find_any(a->name, strlen(a->name)) != NULL || is_named_before(all, a)
			? -MK_EEXIST : 0;
		if (a->r < 0)
			continue;
		v[n][0] = mk_textz(a->name);
		v[n][1] = mk_textz(a->type);
		v[n][2] = mk_int(mk_domain_row_enabled(NULL));
		rows[n] = v[n];
		n++;
	}
	if (n != 0 && put_rows(st, rows, n) < 0)
		r = -MK_EIO;
	else if (n != 0 && !mk_server->call(add_some_main, all))
		r = -MK_EAGAIN;
	for (struct adding *a = all; a != NULL; a = a->next)
		if (a->r == 0)
			a->r = r;
}

/* Other nodes must serve the new domains before the commands report success. */
static void tell_of_some(struct mk_cmd *c, struct mk_store *st, struct adding *all)
{
	struct mk_buf names = { 0 };

	for (const struct adding *a = all; a != NULL; a = a->next)
		if (a->r == 0)
			mk_buf_printf(&names, "%s\n", a->name);
	if (names.n != 0 && tell_nodes(c, st, mk_buf_z(&names)) < 0)
		for (struct adding *a = all; a != NULL; a = a->next)
			a->r = a->r == 0 ? -MK_EIO : a->r;
	mk_buf_free(&names);
	for (const struct adding *a = all; a != NULL; a = a->next)
		if (a->c != c && c->warning.n != 0)
			mk_buf_add(&a->c->warning, c->warning.p, c->warning.n);
}

static int add_together(struct mk_cmd *c, struct mk_store *st, const char *name, const char *type)
{
	struct adding own = { .c = c, .name = name, .type = type }, *all;

	pthread_mutex_lock(&adds.lock);
	own.next = adds.waiting;
	adds.waiting = &own;
	while (!own.is_done && adds.is_at_work)
		pthread_cond_wait(&adds.changed, &adds.lock);
	if (!own.is_done) {
		all = adds.waiting;
		adds.waiting = NULL;
		adds.is_at_work = true;
		pthread_mutex_unlock(&adds.lock);
		pthread_mutex_lock(&domain_lock);
		add_some(st, all);
		pthread_mutex_unlock(&domain_lock);
		tell_of_some(c, st, all);
		pthread_mutex_lock(&adds.lock);
		for (struct adding *a = all; a != NULL; a = a->next)
			a->is_done = true;
		adds.is_at_work = false;
		pthread_cond_broadcast(&adds.changed);
	}
	pthread_mutex_unlock(&adds.lock);
	return own.r == -MK_EEXIST ? mk_cmd_fail(c, own.r, "domain %s exists already", name)
		: own.r < 0 ? domain_failed(c, own.r, name) : 0;
}

static const struct mk_arg args_domain_add[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "type", MK_ARG_TEXT, false, "its host type" },
	{ "certificate", MK_ARG_TEXT, true, "its certificate: a file, or a folder, on the server" },
	{ "key", MK_ARG_TEXT, true, "the key, if it is not beside the certificate" }, { 0 }
};
COMMAND(domain_add, "domain add", "POST /domains", "Adds a domain, which is served at once.", args_domain_add)
{
	const char *name = mk_jid_full(mk_cmd_arg_jid(c, "domain")), *type;
	int r = type_arg(c, &type);

	UNUSED;
	if (r < 0)
		return r;
	if (mk_cmd_arg(c, "certificate") == NULL && mk_cmd_arg(c, "key") == NULL) {
		r = add_together(c, st, name, type);
	} else {
		pthread_mutex_lock(&domain_lock);
		r = add_domain(c, st, name, type);
		pthread_mutex_unlock(&domain_lock);
		if (r == 0)
			r = tell_nodes(c, st, name);
	}
	if (r == 0)
		warn_of_services(c, mk_cmd_arg_jid(c, "domain"));
	return r;
}

static const struct mk_arg args_domain_import[] = {
	{ "type", MK_ARG_TEXT, false, "their host type" },
	{ "domains", MK_ARG_WORDS, false, "the domains; '-' reads them from standard input, one "
		"per line" }, { 0 }
};
/* The domains of a text that are new, in the job's arena; NULL after a failure. */
static struct mk_str *new_domains(struct mk_cmd *c, struct mk_store *st, const char *p,
	uint32_t *n_out, int64_t *there)
{
	struct mk_str *v = mk_arena_alloc(mk_store_arena(st), (strlen(p) / 2 + 1) * sizeof *v);
	uint32_t n = 0;

	for (p += strspn(p, " \t\r\n"); *p != '\0'; p += strspn(p, " \t\r\n")) {
		struct mk_str word = { p, strcspn(p, " \t\r\n") }, name;
		struct mk_jid *j = NULL;
		if (mk_jid_parse(word, &j) < 0 || mk_jid_local(j).n != 0 || !mk_jid_is_bare(j)) {
			mk_cmd_fail(c, -MK_EJID, "no domain: %.*s", (int)word.n, word.p);
			if (j != NULL)
				mk_jid_unref(&j);
			return NULL;
		}
		name = mk_jid_domain(j);
		if (mk_domain_find_any(name.p, name.n) != NULL)
			(*there)++;
		else
			v[n++] = mk_strz(mk_arena_strndup(mk_store_arena(st), name.p, name.n));
		mk_jid_unref(&j);
		p += word.n;
	}
	*n_out = n;
	return v;
}

struct domains_add { const struct mk_str *name; uint32_t n; const char *type; int64_t added; };
static void add_all_main(void *arg)
{
	struct domains_add *x = arg;

	for (uint32_t i = 0; i < x->n; i++)
		x->added += mk_domain_add(x->name[i], x->type, false, true) == 0;
}

/* Adds all domains of the request, or none. */
static int domain_import(struct mk_cmd *c, struct mk_store *st, const char *type)
{
	int64_t there = 0;
	uint32_t n = 0;
	struct mk_str *names = new_domains(c, st, mk_cmd_arg(c, "domains"), &n, &there);

	if (names == NULL)
		return -MK_EJID;
	struct domains_add x = { names, n, type, 0 };
	struct mk_value *v = mk_arena_alloc(mk_store_arena(st), (n + 1) * 3 * sizeof *v);
	const struct mk_value **rows = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *rows);
	for (uint32_t i = 0; i < n; i++) {
		v[3 * i] = mk_text(names[i]);
		v[3 * i + 1] = mk_textz(type);
		v[3 * i + 2] = mk_int(mk_domain_row_enabled(NULL));
		rows[i] = &v[3 * i];
	}
	for (uint32_t at = 0; at < n; at += 1000)
		if (put_rows(st, rows + at, n - at < 1000 ? n - at : 1000) < 0)
			return mk_cmd_fail(c, -MK_EIO, "the domains can't be stored now");
	if (!mk_server->call(add_all_main, &x))
		return mk_cmd_stopping(c);
	for (uint32_t i = 0; i < n; i++) {
		const struct mk_domain *d = mk_domain_find(names[i].p, names[i].n);

		if (d != NULL)
			warn_of_services(c, d->jid);
	}
	mk_cmd_int(c, "added", x.added);
	mk_cmd_int(c, "there_already", there + n - x.added);
	return 0;
}
COMMAND(domain_import, "domain import", "POST /domains/import",
	"Adds many domains. Those that exist already stay as they "
	"are.",
	args_domain_import, .result = "added:int, there_already:int")
{
	const char *type;
	int r = type_arg(c, &type);

	UNUSED;
	if (r < 0)
		return r;
	pthread_mutex_lock(&domain_lock);
	r = domain_import(c, st, type);
	pthread_mutex_unlock(&domain_lock);
	return r < 0 ? r : tell_nodes(c, st, mk_cmd_arg(c, "domains"));
}

/* Under the lock. */
static int dynamic_domain(struct mk_cmd *c, struct mk_domain **out)
{
	const char *name = mk_jid_full(mk_cmd_arg_jid(c, "domain"));
	struct mk_domain *d = mk_domain_find_any(name, strlen(name));

	if (d == NULL) {
		mk_cmd_no_domain(c, mk_cmd_arg_jid(c, "domain"));
		return -MK_ENOENT;
	}
	if (d->is_static)
		return mk_cmd_fail(c, -MK_EPERM,
			"domain %s is in the configuration file: change it there", name);
	*out = d;
	return 0;
}

static int domain_certificate(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_domain *d;
	int r = dynamic_domain(c, &d);

	if (r < 0)
		return r;
	struct domain_change x = { .fn = do_certificate, .name = mk_jid_domain(d->jid) };
	if ((r = certificate_args(c, &x)) < 0)
		return r;
	if ((r = put_certificate(st, &x)) < 0 || (r = change_domain(&x)) < 0)
		r = domain_failed(c, r, mk_jid_full(d->jid));
	mk_diag_fini(&x.d);
	return r;
}
static const struct mk_arg args_domain_certificate[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "certificate", MK_ARG_TEXT, false, "a file, or a folder, on the server" },
	{ "key", MK_ARG_TEXT, true, "the key, if it is not beside the certificate" }, { 0 }
};
COMMAND(domain_certificate, "domain certificate", "PUT /domains/{domain}/certificate",
	"Sets another certificate for a domain that was "
	"added here.",
	args_domain_certificate)
{
	UNUSED;
	pthread_mutex_lock(&domain_lock);
	wait_for_erasure(mk_jid_domain(mk_cmd_arg_jid(c, "domain")));
	int r = domain_certificate(c, st);
	pthread_mutex_unlock(&domain_lock);
	return r < 0 ? r : tell_nodes(c, st, mk_jid_full(mk_cmd_arg_jid(c, "domain")));
}

static int domain_enable(struct mk_cmd *c, struct mk_store *st, bool enabled)
{
	struct mk_domain *d;
	int r = dynamic_domain(c, &d);

	if (r < 0)
		return r;
	struct domain_change x = { .fn = do_domain_enable, .name = mk_jid_domain(d->jid),
		.enabled = enabled };
	if ((!enabled && (r = mk_ended_note(st, d->jid, "host-gone", NULL)) < 0) ||
	    (r = domain_put(st, mk_jid_full(d->jid), d->type->name,
	                    enabled ? mk_domain_row_enabled(d) : 0)) < 0 ||
	    (r = change_domain(&x)) < 0)
		return domain_failed(c, r, mk_jid_full(d->jid));
	return 0;
}
static int domain_enable_locked(struct mk_cmd *c, struct mk_store *st, bool enabled)
{
	pthread_mutex_lock(&domain_lock);
	wait_for_erasure(mk_jid_domain(mk_cmd_arg_jid(c, "domain")));
	int r = domain_enable(c, st, enabled);
	pthread_mutex_unlock(&domain_lock);
	if (r < 0)
		return r;
	r = tell_nodes(c, st, mk_jid_full(mk_cmd_arg_jid(c, "domain")));
	if (!enabled)
		mk_rights_changed(mk_cmd_arg_jid(c, "domain"), MK_CHANGE_OTHER);
	return r;
}
COMMAND(domain_enable, "domain enable", "POST /domains/{domain}/enable",
	"Serves a disabled domain again.", mk_args_domain)
{
	UNUSED;
	return domain_enable_locked(c, st, true);
}
COMMAND(domain_disable, "domain disable", "POST /domains/{domain}/disable",
	"Ends a domain's sessions and refuses its users.",
	mk_args_domain)
{
	UNUSED;
	return domain_enable_locked(c, st, false);
}

/* Under the lock, which it releases meanwhile. */
static int erase_data(struct mk_cmd *c, struct mk_store *st, const struct mk_domain *d, uint64_t *rows)
{
	int r;

	being_erased = d;
	pthread_mutex_unlock(&domain_lock);
	if ((r = mk_rights_revoke(st, d->jid, MK_CHANGE_REMOVED)) < 0)
		mk_cmd_fail(c, r, "its tokens can't be revoked now; the domain is disabled");
	else if (!mk_cmd_flag(c, "keep-data") &&
	         (r = mk_cmd_drop_domain(st, mk_jid_domain(d->jid), rows)) < 0)
		mk_cmd_fail(c, r, "its data can't be removed now; the domain is disabled");
	pthread_mutex_lock(&domain_lock);
	being_erased = NULL;
	pthread_cond_broadcast(&erased);
	return r;
}

/* A crash on the way leaves a disabled domain, which can be removed again. */
static int domain_remove(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_domain *d;
	uint64_t rows = 0;
	int r = dynamic_domain(c, &d);

	if (r < 0 || (r = domain_enable(c, st, false)) < 0)
		return r;
	struct mk_str name = mk_jid_domain(d->jid);
	struct mk_value key[] = { mk_text(name) };
	struct domain_change x = { .fn = do_domain_remove, .name = name };
	if ((r = erase_data(c, st, d, &rows)) < 0)
		return r;
	if (put_certificate(st, &x) < 0 || mk_delete(st, &mk_domain_table, key) > MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_EIO, "the domain can't be removed from storage now");
	mk_account_forget_all();
	if ((r = change_domain(&x)) < 0)
		return domain_failed(c, r, mk_jid_full(d->jid));
	mk_cmd_int(c, "rows", (int64_t)rows);
	return 0;
}

static int show_removal(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_domain *d;
	int r = dynamic_domain(c, &d);

	if (r == 0 && mk_cmd_flag(c, "keep-data"))
		mk_cmd_int(c, "rows", 0);
	else if (r == 0)
		r = mk_cmd_show_rows(c, st, d->jid);
	return r;
}

static const struct mk_arg args_domain_remove[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "keep-data", MK_ARG_FLAG, true, "leave its accounts and their data in storage" },
	{ "dry-run", MK_ARG_FLAG, true, "only count its rows in each table" }, { 0 }
};
COMMAND(domain_remove, "domain remove", "DELETE /domains/{domain}",
	"Removes a domain and all of its data.", args_domain_remove, .result = "rows:int, tables")
{
	if (mk_cmd_flag(c, "dry-run"))
		return show_removal(c, st);
	/* First disable the domain, so that no node uses it any more. */
	int r = domain_enable_locked(c, st, false);

	UNUSED;
	if (r < 0)
		return r;
	pthread_mutex_lock(&domain_lock);
	while (being_erased != NULL)
		pthread_cond_wait(&erased, &domain_lock);
	r = domain_remove(c, st);
	pthread_mutex_unlock(&domain_lock);
	/* Plugins may have copies of its rows. */
	mk_rights_changed(mk_cmd_arg_jid(c, "domain"), MK_CHANGE_OTHER);
	return r < 0 ? r : tell_nodes(c, st, mk_jid_full(mk_cmd_arg_jid(c, "domain")));
}

static int by_name(const void *a, const void *b)
{
	return strcmp(mk_jid_full((*(struct mk_domain *const *)a)->jid),
		mk_jid_full((*(struct mk_domain *const *)b)->jid));
}
static const struct mk_arg args_domain_list[] = {
	{ "type", MK_ARG_TEXT, true, "only those of this host type" },
	{ "after", MK_ARG_TEXT, true, "begin after this name" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" }, { 0 }
};
COMMAND(domain_list, "domain list", "GET /domains", "Lists domains, their host types, and whether they are "
	"enabled.",
	args_domain_list, .result = "[domain, type, enabled:bool, static:bool]")
{
	struct domain_list l = { .after = mk_cmd_arg(c, "after"), .type = mk_cmd_arg(c, "type") };
	int limit = mk_cmd_limit(c), r;

	UNUSED;
	if (limit < 0)
		return limit;
	if (l.type != NULL && (r = type_arg(c, &l.type)) < 0)
		return r;
	mk_domain_each(list_domain, &l);
	if (l.n != 0)
		qsort(l.v, l.n, sizeof *l.v, by_name);
	for (size_t k = 0; k < l.n && k < (size_t)limit; k++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "domain", mk_jid_full(l.v[k]->jid));
		mk_cmd_str(c, "type", l.v[k]->type->name);
		mk_cmd_bool(c, "enabled", atomic_load(&l.v[k]->enabled));
		mk_cmd_bool(c, "static", l.v[k]->is_static);
	}
	if (l.n > (size_t)limit)
		mk_cmd_more(c, mk_jid_full(l.v[limit - 1]->jid));
	mk_free(l.v);
	return 0;
}
DOMAIN_COMMAND(MK_CMD_HERE, domain_info, "domain info", "GET /domains/{domain}",
	"Shows a domain: its host type, and whether it is enabled.", mk_args_domain,
	.result = "domain, type, enabled:bool, static:bool")
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "domain");
	const struct mk_domain *d = mk_domain_find_any(mk_jid_full(j), strlen(mk_jid_full(j)));

	UNUSED;
	if (d == NULL)
		return mk_cmd_no_domain(c, j);
	mk_cmd_str(c, "domain", mk_jid_full(d->jid));
	mk_cmd_str(c, "type", atomic_load(&d->type)->name);
	mk_cmd_bool(c, "enabled", atomic_load(&d->enabled));
	mk_cmd_bool(c, "static", atomic_load(&d->is_static));
	return 0;
}
COMMAND(domain_count, "domain count", "GET /domains/count", "Counts the domains.", NULL,
	.result = "count:int")
{
	UNUSED;
	mk_cmd_int(c, "count", mk_domain_count());
	return 0;
}

static int do_domain_types(struct mk_cmd *c, struct mk_diag *)
{
	MK_LIST_EACH(n, &mk_host_types) {
		const struct mk_host_type *t = MK_CONTAINER(n, struct mk_host_type, node);
		struct mk_buf plugins = { 0 }, sources = { 0 };

		MK_LIST_EACH(k, &t->insts) {
			const struct mk_inst *i = MK_CONTAINER(k, struct mk_inst, type_node);
			mk_buf_printf(&plugins, "%s%s", plugins.n != 0 ? "," : "", i->module->plugin->name);
		}
		for (uint32_t k = 0; k < t->auth.n; k++)
			mk_buf_printf(&sources, "%s%s", k != 0 ? "," : "", t->auth.v[k]);
		mk_cmd_row(c);
		mk_cmd_str(c, "type", t == mk_global_type ? "" : t->name);
		mk_cmd_str(c, "plugins", mk_buf_z(&plugins));
		mk_cmd_str(c, "sources", mk_buf_z(&sources));
		if (atomic_load(&t->emulates_mongooseim))
			mk_cmd_str(c, "compatibility", "mongooseim");
		mk_buf_free(&plugins);
		mk_buf_free(&sources);
	}
	return 0;
}
COMMAND(domain_types, "domain types", "GET /types",
	"Lists the host types: their plugins, and where their accounts come from. The row without a type has "
	"the plugins that run once for all.", NULL, .result = "[type, plugins, sources, compatibility]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_domain_types);
}

const struct mk_command *const mk_commands_domain[] = {
	&command_domain_add, &command_domain_import, &command_domain_certificate,
	&command_domain_enable,
	&command_domain_disable, &command_domain_remove, &command_domain_refresh, &command_domain_list,
	&command_domain_info, &command_domain_count, &command_domain_types, NULL
};
