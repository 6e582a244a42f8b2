/*
 * tls/peer.c - whether a peer's certificates prove that it is who it says (RFC 6125, 7590, 7673)
 *
 * Names are those of subjectAltName, compared as a whole: no common name, no pattern but a wildcard
 * in place of the first label (S-05). A chain belongs to its session; everything else may be used
 * on any thread.
 */
#include "tls/peer.h"

#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <gnutls/x509-ext.h>
#include <meerkat/svc/names.h>
#include <pthread.h>
#include <strings.h>
#include "tls/anchors.h"
#include "tls/client.h"
#include "tls/store.h"
#include "base/ban.h"

#define CHAIN_MAX 16
#define NAMES_MAX 1000
#define OID_SRV "1.3.6.1.5.5.7.8.7"    /* id-on-dnsSRV, RFC 4985            */
#define OID_XMPP "1.3.6.1.5.5.7.8.5"   /* id-on-xmppAddr, RFC 6120 13.7.1.4 */

struct mk_tls_chain {
	/* The cached result of the signature check, so that one stream can prove many domains cheaply. */
	const struct mk_link_tls *judge;       /* NULL: nobody has looked       */
	const char *doubt;             /* NULL: the signatures are valid        */
	gnutls_subject_alt_names_t names;      /* of the first, from then on; or NULL */
	size_t n;
	gnutls_datum_t der[];
};

struct mk_tls_chain *mk_tls_chain_new(const gnutls_datum_t *der, unsigned n)
{
	size_t bytes = 0, count = n < CHAIN_MAX ? n : CHAIN_MAX;
	struct mk_tls_chain *c;
	unsigned char *to;

	if (der == NULL || n == 0)
		return NULL;
	for (size_t i = 0; i < count; i++)
		bytes += der[i].size;
	c = mk_alloc(sizeof *c + count * sizeof *c->der + bytes);
	c->n = count;
	to = (unsigned char *)&c->der[count];
	for (size_t i = 0; i < count; i++) {
		c->der[i] = (gnutls_datum_t){ to, der[i].size };
		memcpy(to, der[i].data, der[i].size);
		to += der[i].size;
	}
	return c;
}

struct mk_tls_chain *mk_tls_chain_copy(const struct mk_tls_chain *c)
{
	return c != NULL ? mk_tls_chain_new(c->der, (unsigned)c->n) : NULL;
}

void mk_tls_chain_free(struct mk_tls_chain **c)
{
	if (*c != NULL && (*c)->names != NULL)
		gnutls_subject_alt_names_deinit((*c)->names);
	mk_free(*c);
	*c = NULL;
}

struct mk_str mk_tls_chain_at(const struct mk_tls_chain *c, unsigned at)
{
	return c != NULL && at < c->n ? (struct mk_str){ (const char *)c->der[at].data, c->der[at].size }
	                              : MK_STR_NONE;
}

void mk_tls_chain_pack(const struct mk_tls_chain *c, struct mk_pack *p)
{
	unsigned n = c != NULL ? (unsigned)c->n : 0;

	mk_pack_int(p, n);
	for (unsigned k = 0; k < n; k++)
		mk_pack_str(p, mk_tls_chain_at(c, k));
}

struct mk_tls_chain *mk_tls_chain_unpack(struct mk_unpack *u)
{
	gnutls_datum_t der[CHAIN_MAX] = { { NULL, 0 } };
	unsigned n = (unsigned)mk_unpack_int(u, 0, CHAIN_MAX);

	for (unsigned k = 0; k < n; k++) {
		struct mk_str s = mk_unpack_str(u);
		if (s.p == NULL) {
			mk_unpack_fail(u);
			return NULL;
		}
		der[k] = (gnutls_datum_t){ (unsigned char *)(uintptr_t)s.p, (unsigned)s.n };
	}
	return mk_tls_chain_new(der, n);
}

/* ---- names ----------------------------------------------------------------------- */

/* The names to look for, in the form that certificates use. */
struct wanted {
	char name[MK_TLS_NAME_MAX], host[MK_TLS_NAME_MAX];     /* "" = none     */
	const char *domain, *service;
};

static bool prepare(const struct mk_link_proof *p, struct wanted *w)
{
	*w = (struct wanted){ .domain = p->domain, .service = p->service };
	if (!mk_tls_name(p->domain, w->name) || w->name[0] == '*')
		return false;
	if (p->host != NULL && (!mk_tls_name(p->host, w->host) || w->host[0] == '*'))
		w->host[0] = '\0';
	return true;
}

/* A DNS-ID (RFC 6125 6.4); the wildcard stands for one whole label, and not below a top-level
 * domain. */
static bool covers(const char *id, const char *name)
{
	const char *rest = strchr(name, '.');

	if (strcmp(id, name) == 0)
		return true;
	return id[0] == '*' && id[1] == '.' && rest != NULL && strchr(rest + 1, '.') != NULL &&
	       strcmp(id + 1, rest) == 0;
}

/* The text in a DER string (IA5String or UTF8String), or n 0. */
static struct mk_str der_text(const gnutls_datum_t *d)
{
	enum { UTF8 = 0x0c, IA5 = 0x16 };
	size_t at = 2, n;

	if (d->size < 2 || (d->data[0] != UTF8 && d->data[0] != IA5))
		return MK_STR_NONE;
	n = d->data[1];
	if (n == 0x81 && d->size > 2) {
		n = d->data[2];
		at = 3;
	} else if (n == 0x82 && d->size > 3) {
		n = (size_t)d->data[2] << 8 | d->data[3];
		at = 4;
	} else if (n > 127) {
		return MK_STR_NONE;
	}
	return at + n == d->size ? (struct mk_str){ (const char *)d->data + at, n } : MK_STR_NONE;
}

/* As text, if it fits and holds no NUL, which would end it early. */
static bool as_text(struct mk_str s, char out[2 * MK_TLS_NAME_MAX])
{
	if (s.n == 0 || s.n >= 2 * MK_TLS_NAME_MAX || memchr(s.p, '\0', s.n) != NULL)
		return false;
	memcpy(out, s.p, s.n);
	out[s.n] = '\0';
	return true;
}

static bool is_dns_id(const char *id, const struct wanted *w)
{
	char name[MK_TLS_NAME_MAX];

	return mk_tls_name(id, name) &&
	       (covers(name, w->name) || (w->host[0] != '\0' && covers(name, w->host)));
}

/* "_xmpp-server.example.org" (RFC 6125 6.5.1): for this service and no other. */
static bool is_srv_id(const char *id, const struct wanted *w)
{
	size_t n = w->service != NULL ? strlen(w->service) : 0;
	char name[MK_TLS_NAME_MAX];

	return n != 0 && strncasecmp(id, w->service, n) == 0 && id[n] == '.' &&
	       mk_tls_name(id + n + 1, name) && strcmp(name, w->name) == 0;
}

static bool is_xmpp_address(const char *id, const struct wanted *w)
{
	char name[MK_TLS_NAME_MAX];

	return w->service != NULL && strpbrk(id, "@/*") == NULL && mk_tls_name(id, name) &&
	       strcmp(name, w->name) == 0;
}

static bool is_wanted(unsigned type, const gnutls_datum_t *value, const gnutls_datum_t *oid,
	const struct wanted *w)
{
	struct mk_str raw = { (const char *)value->data, value->size };
	char text[2 * MK_TLS_NAME_MAX];

	if (type == GNUTLS_SAN_DNSNAME)
		return as_text(raw, text) && is_dns_id(text, w);
	if (type != GNUTLS_SAN_OTHERNAME || oid->data == NULL || !as_text(der_text(value), text))
		return false;
	if (strcmp((const char *)oid->data, OID_SRV) == 0)
		return is_srv_id(text, w);
	return strcmp((const char *)oid->data, OID_XMPP) == 0 && is_xmpp_address(text, w);
}

/* The subjectAltNames of leaf; NULL if they can't be read. */
static gnutls_subject_alt_names_t names_of(gnutls_x509_crt_t leaf)
{
	gnutls_subject_alt_names_t all;
	gnutls_datum_t ext = { NULL, 0 };

	if (gnutls_subject_alt_names_init(&all) < 0)
		return NULL;
	if (gnutls_x509_crt_get_extension_by_oid2(leaf, "2.5.29.17", 0, &ext, NULL) < 0 ||
	    gnutls_x509_ext_import_subject_alt_names(&ext, all, 0) < 0) {
		gnutls_subject_alt_names_deinit(all);
		all = NULL;
	}
	gnutls_free(ext.data);
	return all;
}

static bool has_name(gnutls_subject_alt_names_t all, const struct wanted *w)
{
	gnutls_datum_t value, oid;
	bool found = false;
	unsigned type;

	for (unsigned i = 0; all != NULL && i < NAMES_MAX && !found; i++) {
		oid = (gnutls_datum_t){ NULL, 0 };
		if (gnutls_subject_alt_names_get(all, i, &type, &value, &oid) < 0)
			break;
		found = is_wanted(type, &value, &oid, w);
	}
	return found;
}

/* ---- the certificate that was read last -------------------------------------------- */

/* A server with thousands of domains proves them one after the other, and reading takes a hundred times
 * as long as comparing names. One for each thread. */
struct leaf {
	gnutls_datum_t der;
	gnutls_x509_crt_t crt;
};
static pthread_key_t last_leaf;
static pthread_once_t once = PTHREAD_ONCE_INIT;

static void leaf_free(void *data)
{
	struct leaf *l = data;

	gnutls_x509_crt_deinit(l->crt);
	mk_free(l->der.data);
	mk_free(l);
}

static void make_key(void) { mk_assert(pthread_key_create(&last_leaf, leaf_free) == 0); }

/* NULL: it can't be read. */
static const struct leaf *leaf_of(const gnutls_datum_t *der)
{
	struct leaf *l;

	pthread_once(&once, make_key);
	l = pthread_getspecific(last_leaf);
	if (l != NULL && l->der.size == der->size && memcmp(l->der.data, der->data, der->size) == 0)
		return l;
	if (l != NULL)
		leaf_free(l);
	pthread_setspecific(last_leaf, NULL);
	l = mk_alloc(sizeof *l);
	if (gnutls_x509_crt_init(&l->crt) < 0) {
		mk_free(l);
		return NULL;
	}
	if (gnutls_x509_crt_import(l->crt, der, GNUTLS_X509_FMT_DER) < 0) {
		leaf_free(l);
		return NULL;
	}
	l->der = (gnutls_datum_t){ mk_alloc(der->size), der->size };
	memcpy(l->der.data, der->data, der->size);
	pthread_setspecific(last_leaf, l);
	return l;
}

/* ---- signatures ------------------------------------------------------------------ */

/* Accepts the purpose of either TLS side, since CAs no longer issue clientAuth. */
static bool is_for_tls(gnutls_x509_crt_t leaf)
{
	char oid[64];

	for (unsigned i = 0; i < 32; i++) {
		size_t n = sizeof oid;
		int r = gnutls_x509_crt_get_key_purpose_oid(leaf, i, oid, &n, NULL);
		if (r == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE)
			return i == 0;
		if (r >= 0 && (strcmp(oid, GNUTLS_KP_TLS_WWW_SERVER) == 0 ||
		               strcmp(oid, GNUTLS_KP_TLS_WWW_CLIENT) == 0 || strcmp(oid, GNUTLS_KP_ANY) == 0))
			return true;
	}
	return false;
}

/* Returns NULL if the chain leads to a trusted CA, or else the reason. */
static const char *doubt_of(gnutls_x509_trust_list_t trusted, gnutls_x509_crt_t *crt, unsigned n)
{
	unsigned status = GNUTLS_CERT_INVALID;

	if (gnutls_x509_trust_list_verify_crt2(trusted, crt, n, NULL, 0,
	                                       GNUTLS_PROFILE_TO_VFLAGS(GNUTLS_PROFILE_MEDIUM),
	                                       &status, NULL) < 0)
		status = GNUTLS_CERT_INVALID;
	if ((status & GNUTLS_CERT_SIGNER_NOT_FOUND) && gnutls_x509_crt_check_issuer(crt[0], crt[0]))
		return "the certificate is self-signed";
	if (status != 0)
		return mk_tls_doubt(status);
	return is_for_tls(crt[0]) ? NULL : "the certificate is not made for TLS";
}

/* ---- DANE (RFC 6698, 7671) ------------------------------------------------------- */

enum { PKIX_TA, PKIX_EE, DANE_TA, DANE_EE };

static bool matches(gnutls_x509_crt_t crt, const struct mk_names_tlsa *t)
{
	enum { CERTIFICATE, KEY };
	gnutls_digest_algorithm_t hash = t->matching == 1 ? GNUTLS_DIG_SHA256 : GNUTLS_DIG_SHA512;
	gnutls_datum_t d = { NULL, 0 };
	unsigned char digest[64];
	gnutls_pubkey_t key;
	bool is;
	int r;

	if (t->selector == CERTIFICATE) {
		r = gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_DER, &d);
	} else if (t->selector == KEY && gnutls_pubkey_init(&key) == 0) {
		r = gnutls_pubkey_import_x509(key, crt, 0);
		if (r == 0)
			r = gnutls_pubkey_export2(key, GNUTLS_X509_FMT_DER, &d);
		gnutls_pubkey_deinit(key);
	} else {
		return false;
	}
	if (r < 0)
		return false;
	if (t->matching == 0)
		is = mk_str_eq(t->data, (struct mk_str){ (char *)d.data, d.size });
	else
		is = t->matching <= 2 && t->data.n == gnutls_hash_get_len(hash) &&
			gnutls_hash_fast(hash, d.data, d.size, digest) == 0 &&
			memcmp(t->data.p, digest, t->data.n) == 0;
	gnutls_free(d.data);
	return is;
}

/* Whether an issuer that t names has signed them. */
static bool leads_to(const struct mk_names_tlsa *t, gnutls_x509_crt_t *crt, unsigned n)
{
	gnutls_x509_trust_list_t anchor;
	bool ok = false;

	for (unsigned i = 1; i < n && !ok; i++) {
		if (!matches(crt[i], t) || gnutls_x509_trust_list_init(&anchor, 0) < 0)
			continue;
		ok = gnutls_x509_trust_list_add_cas(anchor, &crt[i], 1, 0) == 1 &&
		     doubt_of(anchor, crt, i) == NULL;
		gnutls_x509_trust_list_deinit(anchor, 0);
	}
	return ok;
}

static bool is_of_record(const struct mk_names_tlsa *t, gnutls_x509_crt_t *crt, unsigned n,
	bool is_named, bool is_trusted)
{
	bool is_issuers = false;

	switch (t->usage) {
	case DANE_EE:                  /* neither names nor dates count (7671 5.1) */
		return matches(crt[0], t);
	case DANE_TA:
		return is_named && leads_to(t, crt, n);
	case PKIX_EE:
		return is_named && is_trusted && matches(crt[0], t);
	case PKIX_TA:
		for (unsigned i = 1; i < n; i++)
			is_issuers |= matches(crt[i], t);
		return is_named && is_trusted && is_issuers;
	}
	return false;
}

/* NULL: it is valid now. */
static const char *doubt_of_time(gnutls_x509_crt_t leaf)
{
	time_t now = time(NULL);

	if (gnutls_x509_crt_get_expiration_time(leaf) < now)
		return mk_tls_doubt(GNUTLS_CERT_EXPIRED);
	return gnutls_x509_crt_get_activation_time(leaf) > now
		? mk_tls_doubt(GNUTLS_CERT_NOT_ACTIVATED) : NULL;
}

/* ---- all of it ------------------------------------------------------------------- */

static void forget_all(gnutls_x509_crt_t *crt, unsigned n)
{
	while (n > 1)
		gnutls_x509_crt_deinit(crt[--n]);
}

/* Parses c into crt, which has room for all. Returns the count, or 0 if one is unreadable. The first is
 * borrowed. */
static unsigned read_all(const struct mk_tls_chain *c, gnutls_x509_crt_t *crt)
{
	const struct leaf *l = leaf_of(&c->der[0]);
	unsigned n = 1;
	int r = l != NULL ? 0 : -1;

	for (; n < c->n && r >= 0; n++) {
		r = gnutls_x509_crt_init(&crt[n]);
		if (r < 0)
			break;
		r = gnutls_x509_crt_import(crt[n], &c->der[n], GNUTLS_X509_FMT_DER);
	}
	if (r < 0) {
		forget_all(crt, n);
		return 0;
	}
	crt[0] = l->crt;
	return n;
}

static void study(struct mk_tls_chain *c, const struct mk_link_tls *tls, gnutls_x509_crt_t *crt, unsigned n)
{
	gnutls_x509_trust_list_t trusted;

	if (c->judge == tls)
		return;
	if (c->names == NULL)
		c->names = names_of(crt[0]);
	if (tls->anchors == NULL) {
		gnutls_certificate_get_trust_list(tls->trusted, &trusted);
		c->doubt = doubt_of(trusted, crt, n);
	} else if (gnutls_x509_trust_list_init(&trusted, 0) < 0) {
		c->doubt = mk_tls_doubt(GNUTLS_CERT_INVALID);
	} else {
		mk_tls_anchors_select(tls->anchors, crt, n, trusted);
		c->doubt = doubt_of(trusted, crt, n);
		gnutls_x509_trust_list_deinit(trusted, 1);
	}
	c->judge = tls;
}

void mk_tls_chain_study(struct mk_tls_chain *c, const struct mk_link_tls *tls)
{
	gnutls_x509_crt_t crt[CHAIN_MAX] = { NULL };
	unsigned n = c != NULL ? read_all(c, crt) : 0;

	if (n != 0)
		study(c, tls, crt, n);
	forget_all(crt, n);
}

/* c has been through mk_tls_chain_study. crt is needed only for the validity period and TLSA records. */
static const char *judge(const struct mk_tls_chain *c, const struct mk_link_proof *p,
	gnutls_x509_crt_t *crt, unsigned n)
{
	struct wanted w;
	bool is_named = prepare(p, &w) && has_name(c->names, &w);
	const char *doubt = p->in_time ? doubt_of_time(crt[0]) : NULL;

	if (doubt != NULL)
		return doubt;
	doubt = c->doubt;
	for (uint32_t i = 0; i < p->tlsa_n; i++)
		if (is_of_record(&p->tlsa[i], crt, n, is_named, doubt == NULL))
			return NULL;
	if (p->tlsa_n != 0)
		return "the certificate is none of those that the domain names by DNS (TLSA)";
	return doubt != NULL || is_named ? doubt : "the certificate is for another name";
}

int mk_tls_chain_proves(struct mk_tls_chain *c, const struct mk_link_proof *p,
	const char **why_out)
{
	gnutls_x509_crt_t crt[CHAIN_MAX] = { NULL };
	const char *why;
	unsigned n = 0;

	if (c == NULL) {
		why = "it has shown no certificate";
	} else if (c->judge == p->tls && p->tlsa_n == 0 && !p->in_time) {
		why = judge(c, p, crt, 0);
	} else if ((n = read_all(c, crt)) == 0) {
		why = "its certificate can't be read";
	} else {
		study(c, p->tls, crt, n);
		why = judge(c, p, crt, n);
	}
	forget_all(crt, n);
	if (why == NULL)
		return 0;
	if (why_out != NULL)
		*why_out = why;
	return c == NULL ? -MK_ENOENT : -MK_EAUTH;
}

int mk_tls_chain_name(struct mk_tls_chain *c, const struct mk_link_tls *tls, char name_out[MK_LINK_NAME],
	const char **why_out)
{
	const struct mk_link_proof proof = { .size = sizeof proof, .tls = tls, .domain = name_out };
	char text[2 * MK_TLS_NAME_MAX];
	gnutls_datum_t value, oid;
	unsigned type;

	if (c != NULL && c->judge != tls)
		mk_tls_chain_study(c, tls);
	if (c == NULL || c->names == NULL ||
	    gnutls_subject_alt_names_get(c->names, 0, &type, &value, &oid) < 0 ||
	    type != GNUTLS_SAN_DNSNAME ||
	    !as_text((struct mk_str){ (const char *)value.data, value.size }, text) ||
	    !mk_tls_name(text, name_out))
		name_out[0] = '\0';
	return mk_tls_chain_proves(c, &proof, why_out);
}

/* ---- for health checks ----------------------------------------------------------- */

bool mk_tls_chain_facts(struct mk_tls_chain *c, const char *name, struct mk_tls_facts *out)
{
	const struct mk_link_proof proof = { .domain = name, .service = "_xmpp-server" };
	const struct leaf *l = c != NULL ? leaf_of(&c->der[0]) : NULL;
	bool is_address = strchr(name, ':') != NULL || name[strspn(name, "0123456789.")] == '\0';
	struct wanted w;

	if (l == NULL)
		return false;
	if (c->names == NULL)
		c->names = names_of(l->crt);
	out->not_before_s = gnutls_x509_crt_get_activation_time(l->crt);
	out->not_after_s = gnutls_x509_crt_get_expiration_time(l->crt);
	out->has_name = (prepare(&proof, &w) && has_name(c->names, &w)) ||
		(is_address && gnutls_x509_crt_check_hostname(l->crt, name));
	out->is_self_signed = gnutls_x509_crt_check_issuer(l->crt, l->crt);
	out->is_trusted = c->judge != NULL && c->doubt == NULL;
	return true;
}

struct mk_tls_chain *mk_tls_store_chain(struct mk_tls_store *s, const char *name, unsigned index)
{
	struct mk_tls_cred *cred = s != NULL ? mk_tls_store_find(s, name, NULL) : NULL;
	gnutls_datum_t der[CHAIN_MAX] = { { NULL, 0 } };
	struct mk_tls_chain *chain;
	unsigned n = 0;

	while (cred != NULL && n < CHAIN_MAX &&
	       gnutls_certificate_get_crt_raw(cred->x509, index, n, &der[n]) == 0)
		n++;
	chain = mk_tls_chain_new(der, n);
	mk_tls_cred_unref(&cred);
	return chain;
}
