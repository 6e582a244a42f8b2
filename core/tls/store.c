/*
 * tls/store.c - certificates: reading, checking, choosing, reloading
 *
 * A store holds one set of names and credentials at a time. The set is made
 * aside and swapped under the store's lock; lookups take a reference to the
 * credentials under the same lock (a handshake costs a thousand times more),
 * so that a session keeps what it began with. Reading runs on the main thread,
 * finding on any.
 */
#include <ctype.h>
#include <gnutls/crypto.h>
#include <gnutls/x509.h>
#include <pthread.h>
#include <sys/stat.h>
#include <meerkat/array.h>
#include <meerkat/buf.h>
#include <meerkat/conf.h>
#include <meerkat/log.h>
#include "base/assert.h"
#include "base/map.h"
#include "tls/installed.h"
#include "tls/store.h"
#include "base/ban.h"

#define DAY 86400

struct cert_name {
	struct mk_map_node node;
	const struct cert_entry *entry;
	char name[];
};
struct cert_entry {
	char *domain;                  /* normalised                            */
	char *from;                    /* what the configuration says of it     */
	struct mk_tls_cred *cred;      /* a reference                           */
	uint64_t files_hash;
	bool is_kept;                  /* from the set before, without reading  */
};
struct cert_set {
	struct mk_map names;           /* of cert_name                          */
	struct cert_entry *list;
	size_t n;
	unsigned warnings;
};
struct mk_tls_store {
	pthread_mutex_t lock;
	struct cert_set *set;          /* under lock                            */
	bool uses_installed, expects_more;
	_Atomic uint32_t refs;
};

/* ---- names ----------------------------------------------------------------- */

bool mk_tls_name(const char *name, char out[MK_TLS_NAME_MAX])
{
	bool is_wild = name[0] == '*' && name[1] == '.', is_ascii = true;
	gnutls_datum_t ace = { NULL, 0 };
	size_t n = strlen(name);

	for (size_t i = 0; i < n; i++)
		if ((unsigned char)name[i] >= 0x80)
			is_ascii = false;
	if (!is_ascii) {
		const char *bare = name + (is_wild ? 2 : 0);

		if (n > 4 * MK_TLS_NAME_MAX ||
		    gnutls_idna_map(bare, (unsigned)strlen(bare), &ace, 0) < 0)
			return false;
		name = (const char *)ace.data;
		n = strlen(name);
	} else {
		is_wild = false;       /* is in name                            */
	}
	if (n > 0 && name[n - 1] == '.')
		n--;
	if (n == 0 || n + 3 > MK_TLS_NAME_MAX) {
		gnutls_free(ace.data);
		return false;
	}
	if (is_wild) {
		*out++ = '*';
		*out++ = '.';
	}
	for (size_t i = 0; i < n; i++)
		out[i] = (char)tolower((unsigned char)name[i]);
	out[n] = '\0';
	gnutls_free(ace.data);
	return true;
}

static bool name_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct cert_name *c = MK_CONTAINER(n, struct cert_name, node);

	return strlen(c->name) == key_n && memcmp(c->name, key, key_n) == 0;
}

static const struct cert_entry *set_find(const struct cert_set *s, const char *name)
{
	size_t n = strlen(name);
	struct mk_map_node *node = mk_map_find(&s->names, mk_hash_bytes(name, n), name, n);

	return node != NULL ? MK_CONTAINER(node, struct cert_name, node)->entry : NULL;
}

static struct mk_tls_cred *set_get(const struct cert_set *s, const char *name)
{
	const struct cert_entry *e = set_find(s, name);

	return e != NULL ? e->cred : NULL;
}

/* Not that of another domain whose certificate has this name too. */
static const struct cert_entry *own_entry(const struct cert_set *s, const char *domain)
{
	const struct cert_entry *e = set_find(s, domain);

	return e != NULL && mk_streq(e->domain, domain) ? e : NULL;
}

/* The first to claim a name has it. */
static void set_name(struct cert_set *s, const char *name, const struct cert_entry *entry)
{
	size_t n = strlen(name);
	struct cert_name *c;

	if (set_get(s, name) != NULL)
		return;
	c = mk_alloc(sizeof *c + n + 1);
	c->entry = entry;
	memcpy(c->name, name, n);
	mk_map_insert(&s->names, &c->node, mk_hash_bytes(name, n));
}

/* Whether the installed certificate is shown. Either may be NULL. */
static bool prefers_installed(const struct mk_tls_cred *installed, const struct mk_tls_cred *file)
{
	return installed != NULL && (file == NULL || installed->not_after_s >= file->not_after_s ||
		installed->not_after_s > mk_wall_ms() / 1000);
}

/* A reference, or NULL. Under the lock. */
static struct mk_tls_cred *store_get(const struct mk_tls_store *s, const char *name)
{
	struct mk_tls_cred *file = set_get(s->set, name);
	struct mk_tls_cred *installed = s->uses_installed ? mk_installed_find(name) : NULL;

	if (prefers_installed(installed, file))
		return installed;
	mk_tls_cred_unref(&installed);
	return mk_tls_cred_ref(file);
}

/* The same for name, or the wildcard one level up (RFC 6125 6.4.3). */
static struct mk_tls_cred *store_match(const struct mk_tls_store *s, const char *wish)
{
	char name[MK_TLS_NAME_MAX];
	struct mk_tls_cred *c;
	char *dot;

	if (!mk_tls_name(wish, name))
		return NULL;
	c = store_get(s, name);
	if (c != NULL)
		return c;
	dot = strchr(name, '.');
	if (dot == NULL || dot == name)
		return NULL;
	dot[-1] = '*';
	return store_get(s, dot - 1);
}

/* Whether an installed certificate is shown in the place of e's. */
static bool is_replaced(const struct cert_entry *e)
{
	struct mk_tls_cred *installed = mk_installed_find(e->domain);
	bool replaces = prefers_installed(installed, e->cred);

	mk_tls_cred_unref(&installed);
	return replaces;
}

/* ---- credentials ------------------------------------------------------------ */

static void cred_free(struct mk_tls_cred *c)
{
	if (c->x509 != NULL)
		gnutls_certificate_free_credentials(c->x509);
	if (c->ticket_key.data != NULL) {
		gnutls_memset(c->ticket_key.data, 0, c->ticket_key.size);
		gnutls_free(c->ticket_key.data);
	}
	for (size_t i = 0; i < c->name_n; i++)
		mk_free(c->names[i]);
	mk_free(c->names);
	mk_free(c);
}

struct mk_tls_cred *mk_tls_cred_ref(struct mk_tls_cred *c)
{
	if (c != NULL)
		atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
	return c;
}

void mk_tls_cred_unref(struct mk_tls_cred **cp)
{
	struct mk_tls_cred *c = *cp;

	*cp = NULL;
	if (c != NULL && atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) == 1)
		cred_free(c);
}

/* RFC 5929 4.1: the certificate's own hash, but SHA-256 for MD5 and SHA-1;
 * undefined for signatures without a single hash (EdDSA). */
static int end_point(struct mk_tls_end_point *e, gnutls_x509_crt_t leaf)
{
	int sign = gnutls_x509_crt_get_signature_algorithm(leaf);
	gnutls_digest_algorithm_t hash;
	gnutls_datum_t der;
	int r = gnutls_x509_crt_export2(leaf, GNUTLS_X509_FMT_DER, &der);

	if (r < 0)
		return r;
	e->pk = gnutls_x509_crt_get_pk_algorithm(leaf, NULL);
	r = gnutls_hash_fast(GNUTLS_DIG_SHA256, der.data, der.size, e->id);
	if (sign >= 0 && sign != GNUTLS_SIGN_EDDSA_ED25519 && sign != GNUTLS_SIGN_EDDSA_ED448) {
		hash = gnutls_sign_get_hash_algorithm(sign);
		if (hash == GNUTLS_DIG_MD5 || hash == GNUTLS_DIG_SHA1)
			hash = GNUTLS_DIG_SHA256;
		if (hash != GNUTLS_DIG_UNKNOWN && hash != GNUTLS_DIG_NULL &&
		    gnutls_hash_get_len(hash) <= sizeof e->hash &&
		    gnutls_hash_fast(hash, der.data, der.size, e->hash) == 0)
			e->hash_n = gnutls_hash_get_len(hash);
	}
	gnutls_free(der.data);
	return r;
}

static void alt_names(struct mk_tls_cred *c, gnutls_x509_crt_t leaf)
{
	enum { NAMES_MAX = 1000 };
	char raw[MK_TLS_NAME_MAX], name[MK_TLS_NAME_MAX];

	for (unsigned i = 0; i < NAMES_MAX; i++) {
		size_t n = sizeof raw - 1;
		int r = gnutls_x509_crt_get_subject_alt_name(leaf, i, raw, &n, NULL);

		if (r == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE)
			return;
		if (r != GNUTLS_SAN_DNSNAME)
			continue;
		raw[n] = '\0';
		if (!mk_tls_name(raw, name))
			continue;
		MK_PUSH(c->names, c->name_n) = mk_strdup(name);
	}
}

static void serial(struct mk_tls_cred *c, gnutls_x509_crt_t leaf)
{
	unsigned char raw[31];
	size_t n = sizeof raw;

	if (gnutls_x509_crt_get_serial(leaf, raw, &n) < 0)
		n = 0;
	mk_hex_encode(c->serial, raw, n);
}

/* What lets people connect for now, or lets only some. */
static void warn_of_pair(const char *domain, const struct mk_tls_pair *p)
{
	struct stat st;

	if (stat(p->path, &st) == 0 && (st.st_mode & 0004))
		mk_log(NULL, MK_WARN, "a private key can be read by everybody", "path=%s", p->path);
	if (!gnutls_x509_crt_check_hostname(p->chain[0], domain))
		mk_log(NULL, MK_WARN, "a certificate does not name the domain it is for",
			"domain=%s key=%s", domain, p->path);
	if (gnutls_x509_crt_get_activation_time(p->chain[0]) > mk_wall_ms() / 1000)
		mk_log(NULL, MK_WARN, "a certificate is not valid yet", "domain=%s key=%s", domain,
			p->path);
	if (p->lacks_issuer)
		mk_log(NULL, MK_WARN, "the certificate of a certificate's issuer is missing: many "
			"clients will refuse it (use fullchain.pem)", "domain=%s key=%s", domain, p->path);
}

static int cred_add(struct mk_tls_cred *c, struct mk_tls_pair *p)
{
	gnutls_x509_crt_t leaf = p->chain[0];
	int64_t not_after = gnutls_x509_crt_get_expiration_time(leaf);
	int r = gnutls_certificate_set_x509_key(c->x509, p->chain, (int)p->chain_n, p->key);

	if (r < 0)
		return r;
	if (c->end_point_n == 0 || not_after < c->not_after_s) {
		c->not_after_s = not_after;
		serial(c, leaf);
	}
	alt_names(c, leaf);
	return end_point(&c->end_point[c->end_point_n++], leaf);
}

static int cred_init(struct mk_tls_cred *c)
{
	int r = gnutls_certificate_allocate_credentials(&c->x509);

	c->refs = 1;
	return r < 0 ? r : gnutls_session_ticket_key_generate(&c->ticket_key);
}

struct mk_tls_cred *mk_tls_cred_from_pem(const char *chain, const char *key, const char **why_out)
{
	const gnutls_datum_t chain_pem = { (unsigned char *)chain, (unsigned)strlen(chain) };
	const gnutls_datum_t key_pem = { (unsigned char *)key, (unsigned)strlen(key) };
	struct mk_tls_cred *c = mk_alloc(sizeof *c);
	struct mk_tls_pair p = { 0 };
	int r = gnutls_x509_crt_list_import(p.chain, &(unsigned){ MK_TLS_CHAIN_MAX }, &chain_pem,
		GNUTLS_X509_FMT_PEM, GNUTLS_X509_CRT_LIST_IMPORT_FAIL_IF_EXCEED);

	p.chain_n = r > 0 ? (unsigned)r : 0;
	if (r > 0 && (r = gnutls_x509_privkey_init(&p.key)) == 0 &&
	    (r = gnutls_x509_privkey_import2(p.key, &key_pem, GNUTLS_X509_FMT_PEM, NULL, 0)) == 0 &&
	    (r = cred_init(c)) == 0)
		r = cred_add(c, &p);
	for (unsigned i = 0; i < p.chain_n; i++)
		gnutls_x509_crt_deinit(p.chain[i]);
	gnutls_x509_privkey_deinit(p.key);
	if (r >= 0 && c->name_n > 0)
		return c;
	*why_out = r < 0 ? gnutls_strerror(r) : "it names no host";
	cred_free(c);
	return NULL;
}

static int cred_read(const struct mk_tls_cert_conf *conf, struct mk_diag *d,
                     struct mk_tls_cred **out)
{
	struct mk_tls_files files;
	struct mk_tls_cred *c;
	int r = mk_tls_files_read(conf, d, &files);

	if (r < 0)
		return r;
	c = mk_alloc(sizeof *c);
	c->is_of_domain = files.is_of_domain;
	r = cred_init(c);
	for (unsigned i = 0; i < files.n && r >= 0; i++) {
		r = cred_add(c, &files.pair[i]);
		warn_of_pair(conf->domain, &files.pair[i]);
	}
	mk_tls_files_free(&files);
	if (r < 0) {
		cred_free(c);
		return mk_tls_complain(conf, d, conf->certificate, gnutls_strerror(r));
	}
	*out = c;
	return 0;
}

/* The very same certificates, whatever leads to their issuers. */
static bool cred_eq(const struct mk_tls_cred *a, const struct mk_tls_cred *b)
{
	if (a->end_point_n != b->end_point_n)
		return false;
	for (unsigned i = 0; i < a->end_point_n; i++)
		if (memcmp(a->end_point[i].id, b->end_point[i].id, sizeof a->end_point[i].id) != 0)
			return false;
	return true;
}

/* ---- sets ------------------------------------------------------------------- */

static bool name_free(struct mk_map_node *n, void *arg)
{
	(void)arg;
	mk_free(MK_CONTAINER(n, struct cert_name, node));
	return true;
}

static void set_free(struct cert_set *s)
{
	if (s == NULL)
		return;
	mk_map_each(&s->names, name_free, NULL);
	mk_map_fini(&s->names);
	for (size_t i = 0; i < s->n; i++) {
		mk_tls_cred_unref(&s->list[i].cred);
		mk_free(s->list[i].domain);
		mk_free(s->list[i].from);
	}
	mk_free(s->list);
	mk_free(s);
}

/* Files that serve many domains are read once. */
struct path_seen { struct mk_map_node node; struct mk_tls_cred *cred; const char *from; };

static bool path_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct path_seen *p = MK_CONTAINER(n, struct path_seen, node);

	return strlen(p->from) == key_n && memcmp(p->from, key, key_n) == 0;
}

static bool path_free(struct mk_map_node *n, void *arg)
{
	(void)arg;
	mk_free(MK_CONTAINER(n, struct path_seen, node));
	return true;
}

/* What the configuration says of one, as a text. */
static char *places(const struct mk_tls_cert_conf *conf)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s|%s", conf->certificate, conf->key != NULL ? conf->key : "");
	for (const char *const *more = conf->more; more != NULL && *more != NULL; more++)
		mk_buf_printf(&b, "|%s", *more);
	return mk_buf_z(&b);           /* mk_free, as the buffer is the text    */
}

static void entry_keep(struct cert_set *s, const struct cert_entry *e)
{
	if (e != NULL)
		s->list[s->n++] = (struct cert_entry){ .domain = mk_strdup(e->domain), .is_kept = true,
			.cred = mk_tls_cred_ref(e->cred), .files_hash = e->files_hash };
}

/* One certificate into s->list. False if it is bad (told in d). */
static bool entry_add(struct cert_set *s, const struct mk_tls_cert_conf *conf,
                      const struct cert_set *old, struct mk_map *seen, struct mk_diag *d)
{
	struct cert_entry *e = &s->list[s->n];
	char domain[MK_TLS_NAME_MAX];
	struct mk_map_node *node;
	uint64_t hash;

	if (!mk_tls_name(conf->domain, domain)) {
		mk_tls_complain(conf, d, conf->certificate, "the domain can't be used as a TLS "
			"name");
		return conf->may_fail;
	}
	if (conf->is_unchanged && old != NULL) {
		entry_keep(s, own_entry(old, domain));
		return true;
	}
	e->files_hash = conf->files_hash;
	e->from = places(conf);
	hash = mk_hash_bytes(e->from, strlen(e->from));
	node = mk_map_find(seen, hash, e->from, strlen(e->from));
	if (node != NULL) {
		e->cred = mk_tls_cred_ref(MK_CONTAINER(node, struct path_seen, node)->cred);
	} else if (cred_read(conf, d, &e->cred) < 0) {
		struct mk_tls_cred *had = old != NULL ? set_get(old, domain) : NULL;
		/* A few, so that d keeps room for errors. */
		if (old != NULL && conf->may_fail && !conf->is_awaited && s->warnings++ < 5)
			mk_diag_add(d, "warning: the certificate files of %s can't be used; the log lists "
				"all such domains, with the reasons", conf->domain);
		if (!conf->may_fail || had == NULL) {
			mk_free(e->from);
			*e = (struct cert_entry){ 0 };
			return conf->may_fail;
		}
		e->cred = mk_tls_cred_ref(had);
		e->files_hash = 0;
	} else if (!e->cred->is_of_domain) {
		struct path_seen *p = mk_alloc(sizeof *p);
		p->from = e->from;
		p->cred = e->cred;
		mk_map_insert(seen, &p->node, hash);
	}
	e->domain = mk_strdup(domain);
	s->n++;
	return true;
}

/* Clients may resume with the certificate that they know, and with no other. */
static void take_ticket_key(const struct cert_entry *e, const struct cert_set *old)
{
	const struct mk_tls_cred *had = set_get(old, e->domain);

	if (had != NULL && had != e->cred && cred_eq(had, e->cred))
		memcpy(e->cred->ticket_key.data, had->ticket_key.data, had->ticket_key.size);
}

/* Domains come first, then the names in their certificates. Many entries may share one of those. */
static void set_finish(struct cert_set *s, const struct cert_set *old)
{
	for (const struct cert_entry *e = s->list; e < s->list + s->n; e++) {
		set_name(s, e->domain, e);
		e->cred->is_listed = false;
	}
	for (const struct cert_entry *e = s->list; e < s->list + s->n; e++) {
		if (e->cred->is_listed)
			continue;
		e->cred->is_listed = true;
		if (old != NULL && !e->is_kept)
			take_ticket_key(e, old);
		for (size_t k = 0; k < e->cred->name_n; k++)
			set_name(s, e->cred->names[k], e);
	}
}

/* All of certs; or, if changed is not NULL, what old has, and certs in place of that domain's. */
static int set_new(const struct mk_tls_cert_conf *certs, size_t n, const char *changed,
                   const struct cert_set *old, struct mk_diag *d, struct cert_set **out)
{
	struct cert_set *s = mk_alloc(sizeof *s);
	struct mk_map seen;
	int r = 0;

	mk_map_init(&s->names, name_eq);
	mk_map_init(&seen, path_eq);
	s->list = mk_alloc((n + (changed != NULL ? old->n : 0) + 1) * sizeof *s->list);
	for (size_t i = 0; changed != NULL && i < old->n; i++)
		if (!mk_streq(old->list[i].domain, changed))
			entry_keep(s, &old->list[i]);
	for (size_t i = 0; i < n; i++)
		if (!entry_add(s, &certs[i], old, &seen, d))
			r = -MK_EINVAL;
	mk_map_each(&seen, path_free, NULL);
	mk_map_fini(&seen);
	set_finish(s, old);
	if (r < 0)
		set_free(s);
	else
		*out = s;
	return r;
}

static void warn_each(const struct cert_set *s, bool skips_kept)
{
	static const int steps[] = { 1, 7, 21 };
	int64_t now = mk_wall_ms() / 1000;

	for (size_t i = 0; i < s->n; i++) {
		const struct cert_entry *e = &s->list[i];
		int64_t left = e->cred->not_after_s - now;
		int step = 0;

		if ((skips_kept && e->is_kept) || is_replaced(e))
			continue;
		for (size_t k = sizeof steps / sizeof *steps; k-- > 0;)
			if (left < (int64_t)steps[k] * DAY)
				step = steps[k];
		if (left < 0)
			mk_log(NULL, MK_ERROR, "a certificate has expired",
				"domain=%s serial=%s days=%d", e->domain,
				e->cred->serial, (int)(-left / DAY));
		else if (step > 0)
			mk_log(NULL, step == 1 ? MK_ERROR : MK_WARN,
				"a certificate expires soon", "domain=%s serial=%s days=%d",
				e->domain, e->cred->serial, (int)(left / DAY));
	}
}

/* ---- the store -------------------------------------------------------------- */

int mk_tls_store_new(const struct mk_tls_cert_conf *certs, size_t n,
                     struct mk_diag *d, struct mk_tls_store **out)
{
	struct mk_tls_store *s;
	struct cert_set *set;
	int r = set_new(certs, n, NULL, NULL, d, &set);

	if (r < 0)
		return r;
	s = mk_alloc(sizeof *s);
	pthread_mutex_init(&s->lock, NULL);
	s->set = set;
	s->refs = 1;
	*out = s;
	return 0;
}

struct mk_tls_change { struct mk_tls_store *store; struct cert_set *set; };

static int change_new(struct mk_tls_store *s, const struct mk_tls_cert_conf *certs, size_t n,
                      const char *changed, struct mk_diag *d, struct mk_tls_change **out)
{
	struct mk_tls_change *c;
	struct cert_set *set;
	/* Only this thread changes s->set, so it may read it without the lock. */
	int r = set_new(certs, n, changed, s->set, d, &set);

	if (r < 0)
		return r;
	c = mk_alloc(sizeof *c);
	c->store = mk_tls_store_ref(s);
	c->set = set;
	*out = c;
	return 0;
}

int mk_tls_change_new(struct mk_tls_store *s, const struct mk_tls_cert_conf *certs,
                      size_t n, struct mk_diag *d, struct mk_tls_change **out)
{
	return change_new(s, certs, n, NULL, d, out);
}

static bool cred_names(const struct mk_tls_cred *c, const char *domain)
{
	const char *parent = strchr(domain, '.');

	for (size_t i = 0; i < c->name_n; i++)
		if (mk_streq(c->names[i], domain) ||
		    (c->names[i][0] == '*' && mk_streq(c->names[i] + 1, parent)))
			return true;
	return false;
}

/* These are no errors: POSH can delegate to another name, and a start loads expired files too. */
static void warn_caller(const struct mk_tls_cred *c, const char *domain, struct mk_diag *d)
{
	if (!cred_names(c, domain))
		mk_diag_add(d, "warning: the certificate does not name %s, so apps will refuse it", domain);
	if (c->not_after_s < mk_wall_ms() / 1000)
		mk_diag_add(d, "warning: the certificate has expired, so apps will refuse it");
}

int mk_tls_change_one(struct mk_tls_store *s, const struct mk_tls_cert_conf *conf,
                      struct mk_diag *d, struct mk_tls_change **out)
{
	char domain[MK_TLS_NAME_MAX];

	if (!mk_tls_name(conf->domain, domain))
		return mk_tls_complain(conf, d, conf->domain, "the domain can't be used as a TLS "
			"name");
	int r = change_new(s, conf, conf->certificate != NULL, domain, d, out);
	const struct mk_tls_cred *c = r == 0 ? set_get((*out)->set, domain) : NULL;

	if (c != NULL && conf->certificate != NULL)
		warn_caller(c, domain, d);
	return r;
}

void mk_tls_change_each(const struct mk_tls_change *c, void (*fn)(void *arg,
	const char *domain, int64_t from_not_after_s, int64_t to_not_after_s), void *arg)
{
	const struct cert_set *old = c->store->set, *now = c->set;

	for (size_t i = 0; i < now->n; i++) {
		const struct mk_tls_cred *was = set_get(old, now->list[i].domain);
		if (was == NULL || !cred_eq(was, now->list[i].cred))
			fn(arg, now->list[i].domain, was != NULL ? was->not_after_s : 0,
			   now->list[i].cred->not_after_s);
	}
	for (size_t i = 0; i < old->n; i++)
		if (set_get(now, old->list[i].domain) == NULL)
			fn(arg, old->list[i].domain, old->list[i].cred->not_after_s, 0);
}

static void log_one(void *arg, const char *domain, int64_t from_s, int64_t to_s)
{
	char when[32];

	(void)arg;
	(void)from_s;
	mk_time_format(when, to_s * 1000);
	if (to_s != 0)
		mk_log(NULL, MK_NOTICE, "new certificate", "domain=%s not_after=%s", domain, when);
}

void mk_tls_change_make(struct mk_tls_change **cp)
{
	struct mk_tls_change *c = *cp;
	struct cert_set *old = c->store->set;

	mk_tls_change_each(c, log_one, NULL);
	warn_each(c->set, true);
	pthread_mutex_lock(&c->store->lock);
	c->store->set = c->set;
	pthread_mutex_unlock(&c->store->lock);
	c->set = old;
	mk_tls_change_free(cp);
}

void mk_tls_change_free(struct mk_tls_change **cp)
{
	struct mk_tls_change *c = *cp;

	*cp = NULL;
	if (c == NULL)
		return;
	set_free(c->set);
	mk_tls_store_unref(&c->store);
	mk_free(c);
}

bool mk_tls_store_has_read(const struct mk_tls_store *s, const struct mk_tls_cert_conf *conf)
{
	char domain[MK_TLS_NAME_MAX];
	const struct cert_entry *e = mk_tls_name(conf->domain, domain) ? own_entry(s->set, domain) : NULL;

	return e != NULL && e->files_hash != 0 && e->files_hash == conf->files_hash;
}

void mk_tls_store_warn(struct mk_tls_store *s)
{
	warn_each(s->set, false);      /* main thread, see above                */
}

void mk_tls_store_log(struct mk_tls_store *s)
{
	for (size_t i = 0; i < s->set->n; i++) {
		const struct cert_entry *e = &s->set->list[i];
		char when[32];

		mk_time_format(when, e->cred->not_after_s * 1000);
		mk_log(NULL, MK_INFO, "certificate", "domain=%s serial=%s not_after=%s",
			e->domain, e->cred->serial, when);
	}
	warn_each(s->set, false);
}

struct mk_tls_store *mk_tls_store_ref(struct mk_tls_store *s)
{
	atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
	return s;
}

void mk_tls_store_unref(struct mk_tls_store **sp)
{
	struct mk_tls_store *s = *sp;

	*sp = NULL;
	if (s == NULL || atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) != 1)
		return;
	set_free(s->set);
	pthread_mutex_destroy(&s->lock);
	mk_free(s);
}

void mk_tls_store_free(struct mk_tls_store **s)
{
	mk_tls_store_unref(s);
}

struct mk_tls_cred *mk_tls_store_find(struct mk_tls_store *s, const char *sni,
                                      const char *fallback)
{
	struct mk_tls_cred *c = NULL;

	pthread_mutex_lock(&s->lock);
	if (sni != NULL)
		c = store_match(s, sni);
	if (c == NULL && fallback != NULL)
		c = store_match(s, fallback);
	if (c == NULL && s->set->n > 0)
		c = store_get(s, s->set->list[0].domain);
	if (c == NULL && s->uses_installed)
		c = mk_installed_find(NULL);
	pthread_mutex_unlock(&s->lock);
	return c;
}

void mk_tls_store_use_installed(struct mk_tls_store *s) { s->uses_installed = true; }
void mk_tls_store_expect_more(struct mk_tls_store *s, bool expects) { s->expects_more = expects; }
bool mk_tls_store_expects_more(const struct mk_tls_store *s) { return s->expects_more; }

struct listing {
	const struct cert_set *files;
	void (*fn)(void *arg, const struct mk_tls_listed *c);
	void *arg;
};

static void list_one(const struct listing *l, const char *domain, const char *source,
	const struct mk_tls_cred *c)
{
	l->fn(l->arg, &(struct mk_tls_listed){ domain, c->serial, source, c->not_after_s, c->names,
		c->name_n });
}

static void list_installed(void *arg, const char *name, const char *plugin, const struct mk_tls_cred *c)
{
	const struct listing *l = arg;

	if (prefers_installed(c, set_get(l->files, name)))
		list_one(l, name, plugin, c);
}

void mk_tls_store_list(struct mk_tls_store *s, void (*fn)(void *arg, const struct mk_tls_listed *c),
	void *arg)
{
	struct listing l = { .fn = fn, .arg = arg };

	pthread_mutex_lock(&s->lock);
	l.files = s->set;
	for (size_t i = 0; i < s->set->n; i++)
		if (!s->uses_installed || !is_replaced(&s->set->list[i]))
			list_one(&l, s->set->list[i].domain, "file", s->set->list[i].cred);
	if (s->uses_installed)
		mk_installed_each(list_installed, &l);
	pthread_mutex_unlock(&s->lock);
}

struct each {
	void (*fn)(void *arg, const char *domain, const char *serial, int64_t not_after_s);
	void *arg;
};

static void each_one(void *arg, const struct mk_tls_listed *c)
{
	const struct each *e = arg;

	e->fn(e->arg, c->domain, c->serial, c->not_after_s);
}

void mk_tls_store_each(struct mk_tls_store *s, void (*fn)(void *arg, const char *domain,
	const char *serial, int64_t not_after_s), void *arg)
{
	mk_tls_store_list(s, each_one, &(struct each){ fn, arg });
}

bool mk_tls_store_is_empty(struct mk_tls_store *s)
{
	bool is_empty;

	pthread_mutex_lock(&s->lock);
	is_empty = s->set->n == 0;
	pthread_mutex_unlock(&s->lock);
	return is_empty;
}

bool mk_tls_store_names(struct mk_tls_store *s, const char *domain)
{
	struct mk_tls_cred *c;
	bool names;

	pthread_mutex_lock(&s->lock);
	c = store_match(s, domain);
	pthread_mutex_unlock(&s->lock);
	names = c != NULL;
	mk_tls_cred_unref(&c);
	return names;
}
