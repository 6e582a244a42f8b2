/*
 * node/auth.c - see auth.h
 *
 * The proof is a MAC over a key exported from this TLS session (RFC 8446 7.5), so it can't be replayed on
 * another. It holds two MACs, with the current secret and with the previous one, so that the secret can be
 * rotated node by node.
 *
 * A struct mk_peer_auth is immutable, except for its link to the one that it replaced. Any thread.
 */
#include <gnutls/crypto.h>
#include <gnutls/x509.h>
#include <meerkat/conf.h>
#include "base/buf.h"
#include "cluster/node/auth.h"
#include "base/ban.h"

#define MAC        32
#define SECRET_MIN 16
/* Only TLS 1.3, which encrypts certificates and has no renegotiation. */
#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3"
/* A certificate of a few KB is enough for a node. */
#define MESSAGE_MAX 4096

struct mk_peer_auth {
	gnutls_certificate_credentials_t credentials;
	gnutls_priority_t priorities;
	char *secret[2];               /* the second one may be NULL            */
	uint8_t sum[MAC];              /* hash of the files and secrets, to detect a change */
	struct mk_peer_auth *before;   /* the replaced one, which existing sessions still use */
};

_Static_assert(MK_PEER_PROOF == 1 + 2 * MAC, "a kind and two MACs");

/* ---- certificates ------------------------------------------------------------------ */

static bool names(gnutls_x509_crt_t crt, struct mk_str node)
{
	char name[256];

	for (unsigned k = 0;; k++) {
		size_t n = sizeof(name);
		int r = gnutls_x509_crt_get_subject_alt_name(crt, k, name, &n, NULL);

		if (r == GNUTLS_E_SHORT_MEMORY_BUFFER)
			continue;
		if (r < 0)
			return false;
		if (r == GNUTLS_SAN_DNSNAME && mk_str_eq((struct mk_str){ name, n }, node))
			return true;
	}
}

bool mk_peer_auth_names(gnutls_session_t tls, struct mk_str node)
{
	unsigned count = 0;
	const gnutls_datum_t *chain = gnutls_certificate_get_peers(tls, &count);
	gnutls_x509_crt_t crt;
	bool is_named;

	if (count == 0 || gnutls_x509_crt_init(&crt) < 0)
		return false;
	is_named = gnutls_x509_crt_import(crt, &chain[0], GNUTLS_X509_FMT_DER) == 0 && names(crt, node);
	gnutls_x509_crt_deinit(crt);
	return is_named;
}

static int check_own(const struct mk_peer_auth *p, const struct mk_peer_auth_conf *c, struct mk_diag *d)
{
	gnutls_x509_crt_t *chain = NULL;
	unsigned count = 0;
	int r = gnutls_certificate_get_x509_crt(p->credentials, 0, &chain, &count);

	if (r < 0 || count == 0 || !names(chain[0], mk_strz(c->name))) {
		mk_diag_add(d, "%s is no certificate of the node '%s': it needs that as a DNS name "
			"(subjectAltName)", c->certificate, c->name);
		r = -MK_EINVAL;
	}
	for (unsigned k = 0; k < count; k++)
		gnutls_x509_crt_deinit(chain[k]);
	gnutls_free(chain);
	return r;
}

static int read_files(struct mk_peer_auth *p, const struct mk_peer_auth_conf *c, struct mk_diag *d)
{
	const char *key = c->key != NULL ? c->key : c->certificate;
	int r = gnutls_certificate_set_x509_trust_file(p->credentials, c->ca, GNUTLS_X509_FMT_PEM);

	if (r <= 0) {
		mk_diag_add(d, "%s has no certificate of the cluster's CA: %s", c->ca,
			r < 0 ? gnutls_strerror(r) : "it is empty");
		return -MK_EINVAL;
	}
	r = gnutls_certificate_set_x509_key_file(p->credentials, c->certificate, key, GNUTLS_X509_FMT_PEM);
	if (r < 0) {
		mk_diag_add(d, "the node's certificate %s and key %s can't be used: %s", c->certificate, key,
			gnutls_strerror(r));
		return -MK_EINVAL;
	}
	return check_own(p, c, d);
}

static void add_file(gnutls_hash_hd_t sum, const char *path)
{
	gnutls_datum_t text = { 0 };

	if (gnutls_load_file(path, &text) < 0)
		return;
	gnutls_hash(sum, text.data, text.size);
	explicit_bzero(text.data, text.size);
	gnutls_free(text.data);
}

/* Absent texts are hashed too, so that moving a value to another field changes the hash. */
static void add_text(gnutls_hash_hd_t sum, const char *text)
{
	gnutls_hash(sum, text != NULL ? text : "", text != NULL ? strlen(text) + 1 : 0);
	gnutls_hash(sum, "", 1);
}

static int sum_up(struct mk_peer_auth *p, const struct mk_peer_auth_conf *c)
{
	gnutls_hash_hd_t sum;

	if (gnutls_hash_init(&sum, GNUTLS_DIG_SHA256) < 0)
		return -MK_EINVAL;
	add_text(sum, c->secret);
	add_text(sum, c->secret_before);
	add_file(sum, c->ca);
	add_file(sum, c->certificate);
	if (c->key != NULL)
		add_file(sum, c->key);
	gnutls_hash_deinit(sum, p->sum);
	return 0;
}

bool mk_peer_auth_replace(struct mk_peer_auth **p, struct mk_peer_auth **by)
{
	if (memcmp((*p)->sum, (*by)->sum, MAC) == 0) {
		mk_peer_auth_free(by);
		return false;
	}
	(*by)->before = *p;
	*p = *by;
	*by = NULL;
	return true;
}

int mk_peer_auth_new(const struct mk_peer_auth_conf *c, struct mk_diag *d, struct mk_peer_auth **out)
{
	struct mk_peer_auth *p = mk_alloc(sizeof(*p));
	int r = 0;

	if (strlen(c->secret) < SECRET_MIN) {
		mk_diag_add(d, "the cluster's secret needs %d characters or more", SECRET_MIN);
		r = -MK_EINVAL;
	} else if (gnutls_certificate_allocate_credentials(&p->credentials) < 0 ||
	           gnutls_priority_init(&p->priorities, PRIORITIES, NULL) < 0) {
		mk_diag_add(d, "GnuTLS offers no TLS 1.3");
		r = -MK_EINVAL;
	}
	if (r == 0)
		r = read_files(p, c, d);
	if (r == 0)
		r = sum_up(p, c);
	if (r < 0) {
		mk_peer_auth_free(&p);
		return r;
	}
	p->secret[0] = mk_strdup(c->secret);
	p->secret[1] = c->secret_before != NULL ? mk_strdup(c->secret_before) : NULL;
	*out = p;
	return 0;
}

void mk_peer_auth_free(struct mk_peer_auth **p)
{
	if (*p == NULL)
		return;
	mk_peer_auth_free(&(*p)->before);
	for (int k = 0; k < 2; k++) {
		if ((*p)->secret[k] != NULL)
			explicit_bzero((*p)->secret[k], strlen((*p)->secret[k]));
		mk_free((*p)->secret[k]);
	}
	if ((*p)->credentials != NULL)
		gnutls_certificate_free_credentials((*p)->credentials);
	if ((*p)->priorities != NULL)
		gnutls_priority_deinit((*p)->priorities);
	mk_free(*p);
	*p = NULL;
}

gnutls_session_t mk_peer_auth_session(const struct mk_peer_auth *p, int fd, bool is_dialled)
{
	/* The certificate's key purpose must fit its end of the connection. GnuTLS keeps the pointer. */
	static unsigned char listens[] = GNUTLS_KP_TLS_WWW_SERVER, dials[] = GNUTLS_KP_TLS_WWW_CLIENT;
	static gnutls_typed_vdata_st purpose[2] = {
		{ GNUTLS_DT_KEY_PURPOSE_OID, dials, 0 }, { GNUTLS_DT_KEY_PURPOSE_OID, listens, 0 } };
	gnutls_session_t tls;

	if (gnutls_init(&tls, (is_dialled ? GNUTLS_CLIENT : GNUTLS_SERVER) | GNUTLS_NONBLOCK |
	                GNUTLS_NO_TICKETS | GNUTLS_NO_SIGNAL) < 0)
		return NULL;
	if (gnutls_priority_set(tls, p->priorities) < 0 ||
	    gnutls_credentials_set(tls, GNUTLS_CRD_CERTIFICATE, p->credentials) < 0) {
		gnutls_deinit(tls);
		return NULL;
	}
	gnutls_certificate_server_set_request(tls, GNUTLS_CERT_REQUIRE);
	gnutls_session_set_verify_cert2(tls, &purpose[is_dialled], 1, 0);
	gnutls_handshake_set_max_packet_length(tls, MESSAGE_MAX);
	gnutls_handshake_set_timeout(tls, GNUTLS_INDEFINITE_TIMEOUT);
	gnutls_transport_set_int(tls, fd);
	return tls;
}

/* ---- the secret -------------------------------------------------------------------- */

static void mac(const char *secret, gnutls_session_t tls, uint8_t kind, bool is_dialled,
                uint8_t out[MAC])
{
	static const char label[] = "EXPORTER-meerkat-cluster";
	struct { uint8_t channel[32], kind, is_dialled; } what = { .kind = kind, .is_dialled = is_dialled };

	if (gnutls_prf_rfc5705(tls, sizeof(label) - 1, label, 0, NULL, sizeof(what.channel),
	                       (char *)what.channel) < 0 ||
	    gnutls_hmac_fast(GNUTLS_MAC_SHA256, secret, strlen(secret), &what, sizeof(what), out) < 0)
		mk_random(out, MAC);           /* makes the check fail */
}

void mk_peer_auth_prove(const struct mk_peer_auth *p, gnutls_session_t tls, enum mk_peer_auth_kind kind,
                   bool is_dialled, uint8_t out[MK_PEER_PROOF])
{
	out[0] = (uint8_t)kind;
	mac(p->secret[0], tls, out[0], is_dialled, out + 1);
	if (p->secret[1] != NULL)
		mac(p->secret[1], tls, out[0], is_dialled, out + 1 + MAC);
	else
		mk_random(out + 1 + MAC, MAC);
}

int mk_peer_auth_check(const struct mk_peer_auth *p, gnutls_session_t tls, bool is_dialled,
                  const uint8_t in[MK_PEER_PROOF])
{
	bool is_good = false;
	uint8_t own[MAC];

	for (int k = 0; k < 2 && p->secret[k] != NULL; k++) {
		mac(p->secret[k], tls, in[0], is_dialled, own);
		/* Compare both MACs, so that the time does not depend on which one matches. */
		is_good |= mk_equal_ct(own, in + 1, MAC);
		is_good |= mk_equal_ct(own, in + 1 + MAC, MAC);
	}
	return is_good && in[0] < MK_PEER_KINDS ? in[0] : -MK_EPERM;
}
