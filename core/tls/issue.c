/*
 * tls/issue.c - makes keys and certificates
 */
#include "tls/issue.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <meerkat/transport.h>
#include "base/ban.h"

#define YEARS ((time_t)10 * 365 * MK_ISSUE_DAY)
#define NEVER ((time_t)-1)             /* RFC 5280 4.1.2.5 */

static int add_host(gnutls_x509_crt_t crt, const char *name)
{
	return gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_DNSNAME, name,
		(unsigned)strlen(name), GNUTLS_FSAN_APPEND);
}

static int set_hosts(gnutls_x509_crt_t crt, const char *name, bool has_subdomains)
{
	char below[300];

	snprintf(below, sizeof below, "*.%s", name);
	return add_host(crt, name) < 0 || (has_subdomains && add_host(crt, below) < 0) ||
		gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_SERVER, 0) < 0 ||
		gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_CLIENT, 0) < 0 ? -1 : 0;
}

static int issue(enum mk_issue_kind kind, bool expires, const char *name, gnutls_x509_crt_t by_crt,
	gnutls_x509_privkey_t by_key, gnutls_x509_crt_t crt, gnutls_x509_privkey_t key)
{
	uint8_t serial[16], id[20];
	size_t id_n = sizeof id;
	time_t now = time(NULL);
	bool is_ca = kind == MK_ISSUE_CA;

	mk_random(serial, sizeof serial);
	serial[0] = (serial[0] & 0x7f) | 1;    /* a positive number             */
	return gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
			GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) < 0 ||
		gnutls_x509_crt_set_version(crt, 3) < 0 ||
		gnutls_x509_crt_set_serial(crt, serial, sizeof serial) < 0 ||
		/* Clocks of other machines may differ. Nodes of a cluster accept each other even in 1970. */
		gnutls_x509_crt_set_activation_time(crt,
			kind == MK_ISSUE_DOMAIN ? now - MK_ISSUE_DAY : 1) < 0 ||
		gnutls_x509_crt_set_expiration_time(crt, expires ? now + YEARS : NEVER) < 0 ||
		gnutls_x509_crt_set_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0, name,
			(unsigned)strlen(name)) < 0 ||
		gnutls_x509_crt_set_key(crt, key) < 0 ||
		gnutls_x509_crt_get_key_id(crt, 0, id, &id_n) < 0 ||
		gnutls_x509_crt_set_subject_key_id(crt, id, id_n) < 0 ||
		gnutls_x509_crt_set_basic_constraints(crt, is_ca, -1) < 0 ||
		gnutls_x509_crt_set_key_usage(crt,
			is_ca ? GNUTLS_KEY_KEY_CERT_SIGN : GNUTLS_KEY_DIGITAL_SIGNATURE) < 0 ||
		(!is_ca && set_hosts(crt, name, kind == MK_ISSUE_DOMAIN) < 0) ||
		gnutls_x509_crt_sign2(crt, by_crt, by_key, GNUTLS_DIG_SHA256, 0) < 0
		? -MK_EIO : 0;
}

int mk_issue(enum mk_issue_kind kind, const char *name, gnutls_x509_crt_t by_crt,
	gnutls_x509_privkey_t by_key, gnutls_x509_crt_t crt, gnutls_x509_privkey_t key)
{
	return issue(kind, true, name, by_crt, by_key, crt, key);
}

struct pair { gnutls_x509_crt_t crt; gnutls_x509_privkey_t key; };

static bool pair_init(struct pair *p)
{
	return gnutls_x509_crt_init(&p->crt) == 0 && gnutls_x509_privkey_init(&p->key) == 0;
}

static void pair_free(const struct pair *p)
{
	if (p->crt != NULL)
		gnutls_x509_crt_deinit(p->crt);
	if (p->key != NULL)
		gnutls_x509_privkey_deinit(p->key);
}

static bool pair_read(struct pair *p, const struct mk_certificate *c)
{
	const gnutls_datum_t crt = { (unsigned char *)(uintptr_t)c->certificate,
		(unsigned)strlen(c->certificate) };
	const gnutls_datum_t key = { (unsigned char *)(uintptr_t)c->key, (unsigned)strlen(c->key) };

	return pair_init(p) && gnutls_x509_crt_import(p->crt, &crt, GNUTLS_X509_FMT_PEM) == 0 &&
		gnutls_x509_privkey_import2(p->key, &key, GNUTLS_X509_FMT_PEM, NULL, 0) == 0;
}

static bool pair_write(const struct pair *p, struct mk_arena *a, struct mk_certificate *out)
{
	gnutls_datum_t crt = { 0 }, key = { 0 };
	bool ok = gnutls_x509_crt_export2(p->crt, GNUTLS_X509_FMT_PEM, &crt) == 0 &&
		gnutls_x509_privkey_export2_pkcs8(p->key, GNUTLS_X509_FMT_PEM, NULL, 0, &key) == 0;

	if (ok) {
		out->certificate = mk_arena_strndup(a, (const char *)crt.data, crt.size);
		out->key = mk_arena_strndup(a, (const char *)key.data, key.size);
		explicit_bzero(key.data, key.size);
	}
	gnutls_free(crt.data);
	gnutls_free(key.data);
	return ok;
}

int mk_certificate_issue(struct mk_arena *a, const char *name, const struct mk_certificate *ca,
	struct mk_certificate *out)
{
	struct pair made = { 0 }, signer = { 0 };
	const struct pair *by = ca != NULL ? &signer : &made;
	bool ok = pair_init(&made) && (ca == NULL || pair_read(&signer, ca)) &&
		issue(ca != NULL ? MK_ISSUE_HOST : MK_ISSUE_CA, false, name, by->crt, by->key, made.crt,
			made.key) == 0 && pair_write(&made, a, out);

	pair_free(&made);
	pair_free(&signer);
	return ok ? 0 : -MK_EIO;
}

/* Other programs don't date a certificate back by a day on top of ten years. */
bool mk_issue_is_placeholder(gnutls_x509_crt_t crt)
{
	return gnutls_x509_crt_check_issuer(crt, crt) != 0 &&
		gnutls_x509_crt_get_expiration_time(crt) - gnutls_x509_crt_get_activation_time(crt) ==
		YEARS + MK_ISSUE_DAY;
}
