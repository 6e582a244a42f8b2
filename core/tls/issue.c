/*
 * tls/issue.c - makes keys and certificates
 */
#include "tls/issue.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <meerkat/types.h>
#include "base/ban.h"

#define YEARS ((time_t)10 * 365 * MK_ISSUE_DAY)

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

int mk_issue(enum mk_issue_kind kind, const char *name, gnutls_x509_crt_t by_crt,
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
		gnutls_x509_crt_set_expiration_time(crt, now + YEARS) < 0 ||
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

/* Other programs don't date a certificate back by a day on top of ten years. */
bool mk_issue_is_placeholder(gnutls_x509_crt_t crt)
{
	return gnutls_x509_crt_check_issuer(crt, crt) != 0 &&
		gnutls_x509_crt_get_expiration_time(crt) - gnutls_x509_crt_get_activation_time(crt) ==
		YEARS + MK_ISSUE_DAY;
}
