/*
 * tls/peer_test.c - which certificates prove which domain, and which look as if they did
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <meerkat/svc/names.h>
#include "tls/client.h"
#include "tls/peer.h"
#include "tls/test_certs.h"

#define SRV_ID "1.3.6.1.5.5.7.8.7"
#define XMPP_ID "1.3.6.1.5.5.7.8.5"

struct kind { const char *names; const char *purpose; long days; };
struct made { gnutls_x509_crt_t crt; gnutls_x509_privkey_t key; };

static struct made issuer, stranger;
static struct mk_link_tls *trust;

/* "dns:a.test srv:_xmpp-server.a.test xmpp:a.test cn:a.test" */
static void add_names(gnutls_x509_crt_t crt, const char *names)
{
	char *list = strdup(names), *rest = list, *name;

	while ((name = strsep(&rest, " ")) != NULL) {
		char *value = strchr(name, ':');
		unsigned n;
		if (value == NULL)
			continue;
		*value++ = '\0';
		n = (unsigned)strlen(value);
		if (strcmp(name, "dns") == 0)
			CERTS_CHECK(gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_DNSNAME, value, n,
				GNUTLS_FSAN_APPEND));
		else if (strcmp(name, "nul") == 0)
			CERTS_CHECK(gnutls_x509_crt_set_extension_by_oid(crt, "2.5.29.17",
				"\x30\x13\x82\x11" "a.test\0.evil.test", 21, 0));
		else if (strcmp(name, "cn") == 0)
			CERTS_CHECK(gnutls_x509_crt_set_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0, value,
				n));
		else
			CERTS_CHECK(gnutls_x509_crt_set_subject_alt_othername(crt,
				strcmp(name, "srv") == 0 ? SRV_ID : XMPP_ID, value, n,
				GNUTLS_FSAN_APPEND | GNUTLS_FSAN_ENCODE_UTF8_STRING));
	}
	free(list);
}

static struct made make(const struct kind *k, const struct made *by)
{
	static unsigned char serial;
	struct made m;

	serial++;
	CERTS_CHECK(gnutls_x509_privkey_init(&m.key));
	CERTS_CHECK(gnutls_x509_privkey_generate(m.key, GNUTLS_PK_ECDSA,
		GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0));
	CERTS_CHECK(gnutls_x509_crt_init(&m.crt));
	CERTS_CHECK(gnutls_x509_crt_set_version(m.crt, 3));
	CERTS_CHECK(gnutls_x509_crt_set_serial(m.crt, &serial, 1));
	CERTS_CHECK(gnutls_x509_crt_set_activation_time(m.crt, time(NULL) - 86400 * 30));
	CERTS_CHECK(gnutls_x509_crt_set_expiration_time(m.crt, time(NULL) + 86400 * k->days));
	CERTS_CHECK(gnutls_x509_crt_set_key(m.crt, m.key));
	add_names(m.crt, k->names);
	if (k->purpose != NULL)
		CERTS_CHECK(gnutls_x509_crt_set_key_purpose_oid(m.crt, k->purpose, 0));
	unsigned char id[20];
	size_t id_n = sizeof id;
	CERTS_CHECK(gnutls_x509_crt_get_key_id(by != NULL ? by->crt : m.crt, 0, id, &id_n));
	CERTS_CHECK(gnutls_x509_crt_set_authority_key_id(m.crt, id, id_n));
	if (by == NULL) {
		CERTS_CHECK(gnutls_x509_crt_set_subject_key_id(m.crt, id, id_n));
		CERTS_CHECK(gnutls_x509_crt_set_ca_status(m.crt, 1));
		CERTS_CHECK(gnutls_x509_crt_set_key_usage(m.crt, GNUTLS_KEY_KEY_CERT_SIGN));
	}
	CERTS_CHECK(gnutls_x509_crt_sign2(m.crt, by != NULL ? by->crt : m.crt,
		by != NULL ? by->key : m.key, GNUTLS_DIG_SHA256, 0));
	return m;
}

static void unmake(struct made *m)
{
	gnutls_x509_crt_deinit(m->crt);
	gnutls_x509_privkey_deinit(m->key);
}

static gnutls_datum_t der_of(const struct made *m)
{
	gnutls_datum_t d;

	CERTS_CHECK(gnutls_x509_crt_export2(m->crt, GNUTLS_X509_FMT_DER, &d));
	return d;
}

/* NULL: proved. */
static const char *doubt(const struct made *leaf, const struct made *by, struct mk_link_proof p)
{
	gnutls_datum_t der[2] = { der_of(leaf), der_of(by) };
	struct mk_tls_chain *c = mk_tls_chain_new(der, 2);
	const char *why = NULL;
	int r;

	p.size = sizeof p;
	p.tls = trust;
	r = mk_tls_chain_proves(c, &p, &why);
	assert_int_equal(r, why != NULL ? -MK_EAUTH : 0);
	mk_tls_chain_free(&c);
	gnutls_free(der[0].data);
	gnutls_free(der[1].data);
	return why;
}

static int set_up(void **)
{
	static const struct kind ca = { "cn:issuer", NULL, 30 }, other = { "cn:stranger", NULL, 30 };

	issuer = make(&ca, NULL);
	stranger = make(&other, NULL);
	trust = mk_alloc(sizeof *trust);
	atomic_init(&trust->refs, 1);
	CERTS_CHECK(gnutls_certificate_allocate_credentials(&trust->trusted));
	CERTS_CHECK(gnutls_certificate_set_x509_trust(trust->trusted, &issuer.crt, 1));
	return 0;
}

static int tear_down(void **)
{
	mk_link_tls_free(&trust);
	unmake(&issuer);
	unmake(&stranger);
	return 0;
}

/* Both CAs have one name, as after a change of key. The forger has that name, too. */
static void test_a_bundle_is_searched_by_name(void **)
{
	static const struct kind ca = { "cn:issuer", NULL, 30 }, host = { "dns:a.test", NULL, 30 };
	struct made twin = make(&ca, NULL), forger = make(&ca, NULL);
	const struct made *signers[] = { &issuer, &twin, &forger, &stranger };
	struct mk_link_tls *usual = trust;
	char path[] = "/tmp/mk-bundle-XXXXXX";
	const struct mk_link_tls_conf conf = { .size = sizeof conf, .trusted = path, .judges_later = true };
	FILE *f = fdopen(mkstemp(path), "w");

	assert_int_equal(mk_link_tls_new(NULL, &conf, &trust), -MK_EINVAL);
	for (int k = 0; k < 2; k++) {
		gnutls_datum_t pem;

		CERTS_CHECK(gnutls_x509_crt_export2(signers[k]->crt, GNUTLS_X509_FMT_PEM, &pem));
		fprintf(f, "# a comment\n%.*s", (int)pem.size, pem.data);
		gnutls_free(pem.data);
	}
	fclose(f);
	assert_int_equal(mk_link_tls_new(NULL, &conf, &trust), 0);
	remove(path);
	for (int k = 0; k < 4; k++) {
		struct made leaf = make(&host, signers[k]);

		assert_int_equal(doubt(&leaf, signers[k], (struct mk_link_proof){ .domain = "a.test" }) == NULL, k < 2);
		unmake(&leaf);
	}
	mk_link_tls_free(&trust);
	trust = usual;
	unmake(&twin);
	unmake(&forger);
}

static void test_names(void **)
{
	static const struct { const char *names, *domain; bool ok; } cases[] = {
		{ "dns:a.test", "a.test", true },
		{ "dns:b.test dns:A.Test", "a.test", true },
		{ "dns:xn--bcher-kva.test", "bücher.test", true },
		{ "dns:*.a.test", "b.a.test", true },
		{ "srv:_xmpp-server.a.test", "a.test", true },
		{ "srv:_XMPP-Server.a.test", "a.test", true },
		{ "xmpp:a.test", "a.test", true },
		{ "xmpp:bücher.test", "bücher.test", true },
		{ "dns:b.test", "a.test", false },
		{ "cn:a.test", "a.test", false },
		{ "cn:a.test dns:b.test", "a.test", false },
		{ "dns:*.a.test", "a.test", false },
		{ "dns:*.a.test", "c.b.a.test", false },
		{ "dns:*.test", "a.test", false },
		{ "dns:*", "a.test", false },
		{ "dns:*.*.test", "b.a.test", false },
		{ "dns:b*.a.test", "bc.a.test", false },
		{ "dns:a.test.evil.test", "a.test", false },
		{ "dns:evila.test", "a.test", false },
		{ "nul:", "a.test", false },
		{ "srv:_xmpp-client.a.test", "a.test", false },
		{ "srv:_xmpp-server.*.test", "a.test", false },
		{ "srv:_xmpp-server.b.test", "a.test", false },
		{ "xmpp:u@a.test", "a.test", false },
		{ "xmpp:*.a.test", "b.a.test", false },
		{ "dns:a.test", "*.test", false },
		{ "dns:a.test", "а.test", false },     /* a Cyrillic а              */
		{ "dns:a.test", "", false },
	};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		const struct kind k = { cases[i].names, NULL, 30 };
		const struct mk_link_proof p = { .domain = cases[i].domain, .service = "_xmpp-server" };
		struct made m = make(&k, &issuer);
		const char *why = doubt(&m, &issuer, p);
		if ((why == NULL) != cases[i].ok)
			fail_msg("%s for %s: %s", cases[i].names, cases[i].domain, why != NULL ? why : "proved");
		unmake(&m);
	}
}

static void test_without_a_service_only_hosts_count(void **)
{
	static const struct kind k = { "xmpp:a.test srv:_xmpp-server.a.test", NULL, 30 };
	const struct mk_link_proof p = { .domain = "a.test" };
	struct made m = make(&k, &issuer);

	assert_string_equal(doubt(&m, &issuer, p), "the certificate is for another name");
	unmake(&m);
}

static void test_signatures_dates_and_purposes(void **)
{
	static const struct { struct kind k; bool by_stranger; const char *why; } cases[] = {
		{ { "dns:a.test", GNUTLS_KP_TLS_WWW_SERVER, 30 }, false, NULL },
		{ { "dns:a.test", GNUTLS_KP_TLS_WWW_CLIENT, 30 }, false, NULL },
		{ { "dns:a.test", GNUTLS_KP_EMAIL_PROTECTION, 30 }, false,
		  "the certificate is not made for TLS" },
		{ { "dns:a.test", NULL, -1 }, false, "the certificate has expired" },
		{ { "dns:a.test", NULL, 30 }, true, "no trusted authority has signed the certificate" },
	};
	const struct mk_link_proof p = { .domain = "a.test" };

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		const struct made *by = cases[i].by_stranger ? &stranger : &issuer;
		struct made m = make(&cases[i].k, by);
		const char *why = doubt(&m, by, p);
		if (cases[i].why == NULL)
			assert_null(why);
		else
			assert_string_equal(why, cases[i].why);
		unmake(&m);
	}
}

static void test_nothing_shown(void **)
{
	const struct mk_link_proof p = { .size = sizeof p, .tls = trust, .domain = "a.test" };
	const gnutls_datum_t junk = { (unsigned char *)"junk", 4 };
	struct mk_tls_chain *c = mk_tls_chain_new(&junk, 1);
	const char *why;

	assert_null(mk_tls_chain_new(NULL, 0));
	assert_int_equal(mk_tls_chain_proves(NULL, &p, &why), -MK_ENOENT);
	assert_string_equal(why, "it has shown no certificate");
	assert_int_equal(mk_tls_chain_proves(c, &p, &why), -MK_EAUTH);
	assert_string_equal(why, "its certificate can't be read");
	mk_tls_chain_free(&c);
}

/* A record's data of m: its certificate or its key, whole or as a hash. */
static struct mk_names_tlsa record(const struct made *m, int usage, int selector, int matching,
	unsigned char out[4096])
{
	gnutls_datum_t d = { NULL, 0 };
	gnutls_pubkey_t key;
	size_t n;

	CERTS_CHECK(gnutls_pubkey_init(&key));
	CERTS_CHECK(gnutls_pubkey_import_x509(key, m->crt, 0));
	CERTS_CHECK(selector == 1 ? gnutls_pubkey_export2(key, GNUTLS_X509_FMT_DER, &d)
		: gnutls_x509_crt_export2(m->crt, GNUTLS_X509_FMT_DER, &d));
	gnutls_pubkey_deinit(key);
	n = matching == 0 ? d.size : matching == 1 ? 32 : 64;
	if (matching == 0)
		memcpy(out, d.data, d.size);
	else
		CERTS_CHECK(gnutls_hash_fast(matching == 1 ? GNUTLS_DIG_SHA256 : GNUTLS_DIG_SHA512, d.data,
			d.size, out));
	gnutls_free(d.data);
	return (struct mk_names_tlsa){ (uint8_t)usage, (uint8_t)selector, (uint8_t)matching,
		{ (char *)out, n } };
}

static void test_records_of_dns_name_the_certificate(void **)
{
	static const struct kind good = { "dns:a.test", NULL, 30 }, other = { "dns:b.test", NULL, -1 },
		host = { "dns:xmpp.host.test", NULL, 30 };
	struct made a = make(&good, &stranger), b = make(&other, &stranger), c = make(&good, &issuer),
		h = make(&host, &stranger);
	const struct { const struct made *shown, *by, *named; int usage; bool ok; } cases[] = {
		{ &a, &stranger, &a, 3, true },
		{ &b, &stranger, &b, 3, true },        /* name and dates don't matter */
		{ &a, &stranger, &b, 3, false },
		{ &a, &stranger, &stranger, 2, true },
		{ &h, &stranger, &stranger, 2, true }, /* DNSSEC leads to that host */
		{ &b, &stranger, &stranger, 2, false },
		{ &a, &stranger, &issuer, 2, false },
		{ &c, &stranger, &stranger, 2, false },        /* it has not signed c */
		{ &a, &stranger, &a, 1, false },
		{ &c, &issuer, &c, 1, true },
		{ &c, &issuer, &issuer, 0, true },
		{ &a, &stranger, &stranger, 0, false },
		{ &c, &issuer, &a, 3, false },         /* trusted, but not that one */
		{ &a, &stranger, &a, 4, false },
	};
	unsigned char data[4096];

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
		for (int kind = 0; kind < 6; kind++) {
			const struct mk_names_tlsa t = record(cases[i].named, cases[i].usage, kind % 2, kind / 2,
				data);
			const struct mk_link_proof p = { .domain = "a.test", .host = "xmpp.host.test",
				.tlsa = &t, .tlsa_n = 1 };
			const char *why = doubt(cases[i].shown, cases[i].by, p);
			if ((why == NULL) != cases[i].ok)
				fail_msg("case %zu, kind %d: %s", i, kind, why != NULL ? why : "proved");
		}
	unmake(&a);
	unmake(&b);
	unmake(&c);
	unmake(&h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_bundle_is_searched_by_name),
		cmocka_unit_test(test_names),
		cmocka_unit_test(test_without_a_service_only_hosts_count),
		cmocka_unit_test(test_signatures_dates_and_purposes),
		cmocka_unit_test(test_nothing_shown),
		cmocka_unit_test(test_records_of_dns_name_the_certificate),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
