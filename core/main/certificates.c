/*
 * main/certificates.c - the certificates of all domains
 *
 * The configuration names those of its domains; storage, those of domains that were
 * added at run time. Plugins install others, from any thread. The rest runs on the main thread.
 */
#include "main/inside.h"

#include <meerkat/array.h>

#include "base/cluster_ops.h"
#include "domain/domain.h"
#include "loop/waiting.h"
#include "main/certificate_watch.h"
#include "tls/installed.h"
#include "base/ban.h"

struct certificates { const struct mk_config *c; struct mk_tls_cert_conf *v; size_t n; };
static void add_certificate(struct certificates *all, struct mk_tls_cert_conf conf)
{
	MK_PUSH(all->v, all->n) = conf;
}
/* Tolerates missing files of a domain added at run time, since no operator is at hand to fix that. */
static bool add_stored_certificate(struct mk_domain *d, void *arg)
{
	struct certificates *all = arg;

	if (d->stored_type != NULL && d->certificate != NULL &&
	    mk_config_domain(all->c, mk_domain_name_today(d)) == NULL)
		add_certificate(all, (struct mk_tls_cert_conf){ .domain = mk_domain_name_today(d),
			.certificate = d->certificate, .key = d->key, .may_fail = true });
	return true;
}

enum reading { READ_ALL, READ_CHANGED, READ_CHANGED_STORED };

static struct mk_tls_cert_conf *list_certificates(const struct mk_config *c, enum reading what, size_t *n_out)
{
	struct certificates all = { .c = c };

	for (size_t i = 0; i < c->domain_count; i++) {
		const struct mk_config_domain *d = &c->domains[i];
		if (d->certificate != NULL)
			add_certificate(&all, (struct mk_tls_cert_conf){ .domain = d->name,
				.certificate = d->certificate, .key = d->key,
				.more = d->more_certificates,
				.file = d->node != NULL ? d->node->file : c->path,
				.line = d->node != NULL ? d->node->line : 0 });
	}
	const size_t configured = all.n;

	mk_domain_each(add_stored_certificate, &all);
	for (size_t i = 0; i < all.n; i++) {
		all.v[i].files_hash = mk_certificate_files_hash(&all.v[i]);
		all.v[i].is_unchanged = (what == READ_CHANGED_STORED && i < configured) ||
			(what != READ_ALL && mk_tls_store_has_read(mk_app.tls, &all.v[i]));
	}
	if (mk_cluster != NULL)
		mk_cluster->certificates_choose(c, all.v, all.n, true);
	*n_out = all.n;
	return all.v;
}

struct mk_tls_cert_conf *mk_app_certificates(const struct mk_config *c, size_t *n_out)
{
	return list_certificates(c, READ_ALL, n_out);
}

static bool has_tls_listener(const struct mk_config *c)
{
	for (size_t i = 0; i < c->listener_count; i++)
		if (c->listeners[i].tls != MK_TLS_NONE)
			return true;
	return false;
}

bool mk_app_has_certificate_plugin(const struct mk_config *c)
{
	MK_LIST_EACH(n, &mk_modules) {
		const struct mk_plugin *p = MK_CONTAINER(n, struct mk_module, node)->plugin;

		if (mk_plugin_gives(p, MK_GIVES_CERTIFICATES) && mk_plugin_is_wanted(c, NULL, p->name))
			return true;
	}
	return false;
}

static int install(struct mk_inst *i, const char *protocol, const char *host, const struct mk_certificate *c)
{
	int r;

	mk_inst_ends(MK_ENDS_CERTIFICATES, mk_installed_remove_all);
	r = mk_installed_set(i, mk_inst_plugin(i), protocol, host, c);
	if (atomic_load(&i->state) <= MK_INST_RUNNING)
		return r;
	/* A job can get here after the instance's certificates were removed. */
	mk_installed_remove_all(i);
	return -MK_ECLOSED;
}

int mk_certificate_install(struct mk_inst *i, const char *domain, const struct mk_certificate *c)
{
	return install(i, NULL, domain, c);
}

int mk_certificate_install_challenge(struct mk_inst *i, const char *protocol, const char *host,
	const struct mk_certificate *c)
{
	return install(i, protocol, host, c);
}

void mk_app_expect_certificates(const struct mk_config *c)
{
	mk_tls_store_expect_more(mk_app.tls, mk_app_has_certificate_plugin(c));
}

void mk_app_share_certificates(void)
{
	if (mk_cluster == NULL)
		return;
	mk_cluster->certificates_commit();
	/* A load balancer would not pass a CA's challenges to a node that is not ready. */
	bool lacks_one = has_tls_listener(mk_app.config) && mk_tls_store_is_empty(mk_app.tls) &&
		!mk_tls_store_expects_more(mk_app.tls);
	mk_waiting_set(MK_WAITING_CERTIFICATE, lacks_one ? "" : NULL);
}

/* Checks that TLS listeners have a certificate; n certificates exist. */
static int check_listeners(const struct mk_config *c, size_t n, struct mk_diag *d)
{
	int r = 0;

	if (mk_app_has_certificate_plugin(c))
		return 0;
	for (size_t i = 0; i < c->listener_count && n == 0; i++)
		if (c->listeners[i].tls != MK_TLS_NONE) {
			mk_diag_at(d, c->listeners[i].node, "the listener on port %d has TLS, but no "
				"domain has a certificate", (int)c->listeners[i].port);
			r = -MK_EINVAL;
		}
	return r;
}

void mk_app_warn_of_names(const struct mk_config *c, struct mk_tls_store *s)
{
	bool has_tls = has_tls_listener(c);

	if (mk_app_has_certificate_plugin(c))
		return;
	for (size_t i = 0; i < c->domain_count && has_tls; i++)
		if (!mk_tls_store_names(s, c->domains[i].name))
			mk_log(NULL, MK_WARN, "a domain has no certificate, and no other "
				"certificate names it: clients will refuse the connection", "domain=%s",
				c->domains[i].name);
}

struct expiry { const struct mk_config *c; struct mk_diag *d; int r; };

static void look_at_expiry(void *arg, const char *domain, const char *serial, int64_t not_after_s)
{
	enum { SOON_S = 7 * 86400 };
	struct expiry *e = arg;
	int64_t left = not_after_s - mk_wall_ms() / 1000;
	const struct mk_config_domain *dom = mk_config_domain(e->c, domain);
	char when[32];

	mk_time_format(when, not_after_s * 1000);
	if (left < 0 && mk_app_has_certificate_plugin(e->c)) {
		/* The plugin's certificates are in storage, which is not open. */
		mk_diag_at(e->d, dom != NULL ? dom->node : NULL,
			"warning: the certificate file of %s has expired on %.10s (renew it, or remove the "
			"setting if 'meerkatctl certificate list' shows another source)", domain, when);
	} else if (left < 0) {
		mk_diag_at(e->d, dom != NULL ? dom->node : NULL,
			"the certificate of %s has expired on %.10s", domain, when);
		e->r = -MK_EINVAL;
	} else if (left < SOON_S) {
		mk_log(NULL, MK_WARN, "a certificate expires soon", "domain=%s serial=%s not_after=%s",
			domain, serial, when);
	}
}

int mk_app_check_certificates(const struct mk_config *c, struct mk_diag *d)
{
	size_t n;
	struct mk_tls_cert_conf *certs = mk_app_certificates(c, &n);
	struct mk_tls_store *tried = NULL;
	struct expiry e = { c, d, 0 };

	if (c->cluster.name != NULL)
		mk_cluster_linked->certificates_choose(c, certs, n, true);
	e.r = mk_tls_store_new(certs, n, d, &tried);
	if (tried != NULL) {
		mk_tls_store_each(tried, look_at_expiry, &e);
		if (!mk_tls_store_is_empty(tried))
			mk_app_warn_of_names(c, tried);
		mk_tls_store_free(&tried);
	}
	/* If all domains are in storage, so are their certificates, and this check does not read
	 * storage. */
	if (c->domain_count != 0 && check_listeners(c, n, d) < 0)
		e.r = -MK_EINVAL;
	mk_free(certs);
	return e.r;
}

int mk_app_change_certificates(const struct mk_config *c, struct mk_diag *d,
	struct mk_tls_change **out)
{
	size_t n;
	struct mk_tls_cert_conf *certs = mk_app_certificates(c, &n);
	int r = check_listeners(c, n, d);

	if (r == 0)
		r = mk_tls_change_new(mk_app.tls, certs, n, d, out);
	mk_free(certs);
	return r;
}

int mk_app_renew(void (*fn)(void *arg, const char *domain, int64_t from_not_after_s,
	int64_t to_not_after_s), void *arg, struct mk_diag *d)
{
	struct mk_tls_change *change = NULL;
	int r = mk_app_change_certificates(mk_app.config, d, &change);

	if (r != 0)
		return r;
	mk_tls_change_each(change, fn, arg);
	mk_tls_change_make(&change);
	mk_app_share_certificates();
	return mk_app_renew_node(mk_app.config, d);
}

static int renew_some(enum reading what, struct mk_diag *d)
{
	size_t n;
	struct mk_tls_cert_conf *certs = list_certificates(mk_app.config, what, &n);
	struct mk_tls_change *change = NULL;
	int r = mk_tls_change_new(mk_app.tls, certs, n, d, &change);

	mk_free(certs);
	if (r != 0)
		return r;
	mk_tls_change_make(&change);
	mk_app_share_certificates();
	return 0;
}

int mk_app_renew_changed(struct mk_diag *d)
{
	int r = renew_some(READ_CHANGED, d);

	return r != 0 ? r : mk_app_renew_node(mk_app.config, d);
}

int mk_app_renew_stored(struct mk_diag *d) { return renew_some(READ_CHANGED_STORED, d); }

int mk_app_certificate(const char *domain, const char *certificate, const char *key, bool is_trial,
	struct mk_diag *d)
{
	struct mk_tls_cert_conf conf = { .domain = domain, .certificate = certificate, .key = key };
	const struct mk_domain *dom = mk_domain_find_any(domain, strlen(domain));
	struct mk_tls_change *change = NULL;
	int r;

	if (certificate == NULL && (dom == NULL || dom->certificate == NULL))
		return 0;
	conf.files_hash = mk_certificate_files_hash(&conf);
	if (mk_cluster != NULL && !is_trial)
		mk_cluster->certificates_choose(mk_app.config, &conf, 1, false);
	if ((r = mk_tls_change_one(mk_app.tls, &conf, d, &change)) < 0)
		return r;
	if (is_trial) {
		mk_tls_change_free(&change);
		return 0;
	}
	mk_tls_change_make(&change);
	mk_app_share_certificates();
	mk_domain_set_certificate(mk_strz(domain), certificate, key);
	return 0;
}
