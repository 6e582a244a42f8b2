/*
 * tls/files_test.c - certificates and keys as people and their programs lay them out
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>
#include <gnutls/pkcs12.h>
#include "base/buf.h"
#include "base/log.h"
#include "conf/node.h"
#include "tls/files.h"
#include "tls/test_certs.h"

/* ---- a small authority ------------------------------------------------------------ */

struct made { gnutls_x509_crt_t crt; gnutls_x509_privkey_t key; char *cert, *secret; };
static struct made root, middle, ec, rsa, other;

static char *text_of(gnutls_datum_t d)
{
	char *z = mk_strndup((char *)d.data, d.size);

	gnutls_free(d.data);
	return z;
}

static struct made issue(const struct made *by, const char *name, unsigned char serial,
	gnutls_pk_algorithm_t pk)
{
	struct made m = { 0 };
	bool is_ca = strchr(name, '.') == NULL;
	const char *place = "http://ca.example/issuer.cer";
	gnutls_datum_t d;

	CERTS_CHECK(gnutls_x509_privkey_init(&m.key));
	CERTS_CHECK(gnutls_x509_privkey_generate(m.key, pk, pk == GNUTLS_PK_RSA ? 2048 :
		GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0));
	CERTS_CHECK(gnutls_x509_crt_init(&m.crt));
	CERTS_CHECK(gnutls_x509_crt_set_version(m.crt, 3));
	CERTS_CHECK(gnutls_x509_crt_set_serial(m.crt, &serial, 1));
	CERTS_CHECK(gnutls_x509_crt_set_activation_time(m.crt, time(NULL) - 3600));
	CERTS_CHECK(gnutls_x509_crt_set_expiration_time(m.crt, time(NULL) + 86400 + serial));
	CERTS_CHECK(gnutls_x509_crt_set_key(m.crt, m.key));
	CERTS_CHECK(gnutls_x509_crt_set_dn_by_oid(m.crt, GNUTLS_OID_X520_COMMON_NAME, 0, name,
		(unsigned)strlen(name)));
	if (is_ca)
		CERTS_CHECK(gnutls_x509_crt_set_basic_constraints(m.crt, 1, -1));
	else
		CERTS_CHECK(gnutls_x509_crt_set_subject_alt_name(m.crt, GNUTLS_SAN_DNSNAME, name,
			(unsigned)strlen(name), GNUTLS_FSAN_SET));
	d = (gnutls_datum_t){ (unsigned char *)place, (unsigned)strlen(place) };
	if (!is_ca)
		CERTS_CHECK(gnutls_x509_crt_set_authority_info_access(m.crt,
			GNUTLS_IA_CAISSUERS_URI, &d));
	CERTS_CHECK(gnutls_x509_crt_sign2(m.crt, by != NULL ? by->crt : m.crt,
		by != NULL ? by->key : m.key, GNUTLS_DIG_SHA256, 0));
	CERTS_CHECK(gnutls_x509_crt_export2(m.crt, GNUTLS_X509_FMT_PEM, &d));
	m.cert = text_of(d);
	CERTS_CHECK(gnutls_x509_privkey_export2(m.key, GNUTLS_X509_FMT_PEM, &d));
	m.secret = text_of(d);
	return m;
}

static void made_free(struct made *m)
{
	gnutls_x509_crt_deinit(m->crt);
	gnutls_x509_privkey_deinit(m->key);
	mk_free(m->cert);
	mk_free(m->secret);
}

/* ---- a folder for each test ---------------------------------------------------------- */

static char dir[32];
static char *files[16];

static const char *put_bytes(const char *name, const void *p, size_t n)
{
	struct mk_buf path = { 0 };
	size_t i = 0;
	gnutls_datum_t d = { (unsigned char *)p, (unsigned)n };

	mk_buf_printf(&path, "%s/%s", dir, name);
	certs_write(mk_buf_z(&path), &d);
	while (files[i] != NULL)
		i++;
	return files[i] = path.p;
}

/* The parts that are no NULL, one after the other. */
static const char *put(const char *name, const char *a, const char *b, const char *c, const char *d)
{
	const char *const parts[] = { a, b, c, d };
	struct mk_buf text = { 0 };
	const char *path;

	for (size_t i = 0; i < 4; i++)
		if (parts[i] != NULL)
			mk_buf_addz(&text, parts[i]);
	path = put_bytes(name, mk_buf_z(&text), text.n);
	mk_buf_free(&text);
	return path;
}

static int make_dir(void **)
{
	snprintf(dir, sizeof dir, "/tmp/mk_files_testXXXXXX");
	return mkdtemp(dir) == NULL ? -1 : 0;
}

static int remove_dir(void **)
{
	for (size_t i = 0; files[i] != NULL; i++) {
		unlink(files[i]);
		mk_free(files[i]);
		files[i] = NULL;
	}
	return rmdir(dir);
}

/* ---- checks --------------------------------------------------------------------------- */

static struct mk_diag said;

static int read_for(struct mk_tls_cert_conf conf, struct mk_tls_files *out)
{
	mk_diag_fini(&said);
	if (conf.domain == NULL)
		conf.domain = "x.example";
	return mk_tls_files_read(&conf, &said, out);
}

static unsigned serial_of(gnutls_x509_crt_t crt)
{
	unsigned char serial[20];
	size_t n = sizeof serial;

	CERTS_CHECK(gnutls_x509_crt_get_serial(crt, serial, &n));
	return serial[n - 1];
}

/* One pair, whose chain has these serials (0 ends it). */
static void gives(struct mk_tls_cert_conf conf, unsigned a, unsigned b, unsigned c)
{
	const unsigned want[] = { a, b, c, 0 };
	struct mk_tls_files f;

	if (read_for(conf, &f) < 0)
		fail_msg("%s", mk_diag_text(&said));
	assert_int_equal(f.n, 1);
	for (unsigned i = 0; i < f.pair[0].chain_n; i++)
		assert_int_equal(serial_of(f.pair[0].chain[i]), want[i]);
	assert_int_equal(want[f.pair[0].chain_n], 0);
	assert_false(f.pair[0].lacks_issuer);
	mk_tls_files_free(&f);
}

static void refuses(struct mk_tls_cert_conf conf, const char *why)
{
	struct mk_tls_files f;

	assert_int_equal(read_for(conf, &f), -MK_EINVAL);
	if (strstr(mk_diag_text(&said), why) == NULL)
		fail_msg("%s: %s", why, mk_diag_text(&said));
	assert_int_equal(said.count, 1);
}

#define FROM(...) (struct mk_tls_cert_conf){ __VA_ARGS__ }

/* ---- tests ---------------------------------------------------------------------------- */

static void test_one_file_in_any_order(void **)
{
	const char *const own = ec.cert, *const ca = middle.cert, *const key = ec.secret;

	gives(FROM(.certificate = put("1", own, ca, key, NULL)), 3, 2, 0);
	gives(FROM(.certificate = put("2", key, own, ca, NULL)), 3, 2, 0);
	gives(FROM(.certificate = put("3", ca, key, own, NULL)), 3, 2, 0);
	gives(FROM(.certificate = put("4", root.cert, ca, own, key)), 3, 2, 1);
	gives(FROM(.certificate = put("5", other.cert, own, key, ca)), 3, 2, 0);
	gives(FROM(.certificate = put("6", "\xef\xbb\xbf", own, ca, key)), 3, 2, 0);
}

static void test_blocks_need_no_line_between_them(void **)
{
	char *own = mk_strdup(ec.cert), *ca = mk_strdup(middle.cert);

	own[strlen(own) - 1] = ca[strlen(ca) - 1] = '\0';
	gives(FROM(.certificate = put("1", own, ca, ec.secret, NULL)), 3, 2, 0);
	mk_free(own);
	mk_free(ca);
}

static void test_certificate_and_key_in_files_of_their_own(void **)
{
	const char *own = put("own.pem", middle.cert, ec.cert, NULL, NULL);
	const char *key = put("own.key", ec.secret, NULL, NULL, NULL);

	gives(FROM(.certificate = own, .key = key), 3, 2, 0);
	gives(FROM(.certificate = key, .key = own), 3, 2, 0);  /* mixed up          */
	gives(FROM(.certificate = own), 3, 2, 0);              /* it lies beside    */
}

static void test_what_is_missing_lies_beside(void **)
{
	const char *own = put("cert.pem", ec.cert, NULL, NULL, NULL);

	put("chain.pem", middle.cert, NULL, NULL, NULL);
	put("privkey.pem", ec.secret, NULL, NULL, NULL);
	put("README", "This directory contains your keys and certificates.", NULL, NULL, NULL);
	gives(FROM(.certificate = own), 3, 2, 0);
	gives(FROM(.certificate = dir), 3, 2, 0);
	put("fullchain.pem", ec.cert, middle.cert, NULL, NULL);
	gives(FROM(.certificate = dir), 3, 2, 0);
}

/* acme.sh, with other files of the same folder */
static void test_a_folder_without_usual_names(void **)
{
	put("x.example.cer", ec.cert, NULL, NULL, NULL);
	put("ca.cer", middle.cert, NULL, NULL, NULL);
	put("fullchain.cer", ec.cert, middle.cert, NULL, NULL);
	put("x.example.key", ec.secret, NULL, NULL, NULL);
	put("x.example.conf", "Le_Domain='x.example'\n", NULL, NULL, NULL);
	gives(FROM(.certificate = dir), 3, 2, 0);
}

static void test_a_folder_of_many_domains(void **)
{
	put("1.pem", ec.cert, middle.cert, ec.secret, NULL);
	put("2.pem", other.cert, middle.cert, other.secret, NULL);
	gives(FROM(.certificate = dir), 3, 2, 0);
	gives(FROM(.certificate = dir, .domain = "y.example"), 5, 2, 0);
	refuses(FROM(.certificate = dir, .domain = "z.example"), "none of the certificates there");
}

static void test_ecdsa_and_rsa_side_by_side(void **)
{
	const char *const both = put("both.pem", ec.cert, rsa.cert, rsa.secret, ec.secret);
	const char *const more[] = { put("rsa.pem", rsa.cert, rsa.secret, middle.cert, NULL), NULL };
	const struct mk_tls_cert_conf conf[] = {
		{ .certificate = both }, { .certificate = dir },
		{ .certificate = put("ec.pem", ec.cert, ec.secret, NULL, NULL), .more = more },
	};

	for (size_t i = 0; i < sizeof conf / sizeof *conf; i++) {
		struct mk_tls_files f;
		if (read_for(conf[i], &f) < 0)
			fail_msg("%s", mk_diag_text(&said));
		assert_int_equal(f.n, 2);
		assert_int_equal(serial_of(f.pair[0].chain[0]) + serial_of(f.pair[1].chain[0]), 3 + 4);
		assert_int_equal(f.pair[0].chain_n, 2);
		assert_int_equal(f.pair[1].chain_n, 2);
		mk_tls_files_free(&f);
	}
}

static void test_binary_files(void **)
{
	gnutls_datum_t d;

	CERTS_CHECK(gnutls_x509_crt_export2(ec.crt, GNUTLS_X509_FMT_DER, &d));
	const char *cert = put_bytes("own.cer", d.data, d.size);
	gnutls_free(d.data);
	CERTS_CHECK(gnutls_x509_privkey_export2(ec.key, GNUTLS_X509_FMT_DER, &d));
	const char *key = put_bytes("own.der", d.data, d.size);
	gnutls_free(d.data);
	put("bundle", middle.cert, NULL, NULL, NULL);
	gives(FROM(.certificate = cert, .key = key), 3, 2, 0);
}

static const char *pkcs12(const char *name, const char *password)
{
	gnutls_pkcs12_bag_t bag;
	gnutls_pkcs12_t p;
	gnutls_datum_t d;
	const char *path;

	CERTS_CHECK(gnutls_pkcs12_init(&p));
	CERTS_CHECK(gnutls_pkcs12_bag_init(&bag));
	CERTS_CHECK(gnutls_pkcs12_bag_set_crt(bag, middle.crt));
	CERTS_CHECK(gnutls_pkcs12_bag_set_crt(bag, ec.crt));
	CERTS_CHECK(gnutls_pkcs12_bag_encrypt(bag, password, GNUTLS_PKCS_PBES2_AES_256));
	CERTS_CHECK(gnutls_pkcs12_set_bag(p, bag));
	gnutls_pkcs12_bag_deinit(bag);
	char key[2000];
	size_t n = sizeof key;
	CERTS_CHECK(gnutls_x509_privkey_export_pkcs8(ec.key, GNUTLS_X509_FMT_DER, password,
		GNUTLS_PKCS_PBES2_AES_256, key, &n));
	d = (gnutls_datum_t){ (unsigned char *)key, (unsigned)n };
	CERTS_CHECK(gnutls_pkcs12_bag_init(&bag));
	CERTS_CHECK(gnutls_pkcs12_bag_set_data(bag, GNUTLS_BAG_PKCS8_ENCRYPTED_KEY, &d));
	CERTS_CHECK(gnutls_pkcs12_set_bag(p, bag));
	gnutls_pkcs12_bag_deinit(bag);
	CERTS_CHECK(gnutls_pkcs12_generate_mac(p, password));
	CERTS_CHECK(gnutls_pkcs12_export2(p, GNUTLS_X509_FMT_DER, &d));
	gnutls_pkcs12_deinit(p);
	path = put_bytes(name, d.data, d.size);
	gnutls_free(d.data);
	return path;
}

static void test_pkcs12(void **)
{
	gives(FROM(.certificate = pkcs12("open.pfx", "")), 3, 2, 0);
	refuses(FROM(.certificate = pkcs12("locked.pfx", "geheim")), "protected by a password");
}

static void test_what_is_wrong_is_said(void **)
{
	const char *own = put("own", ec.cert, middle.cert, NULL, NULL);
	char locked[2000];
	size_t n = sizeof locked;

	refuses(FROM(.certificate = own), "no private key in it or beside it");
	refuses(FROM(.certificate = own, .key = put("k", other.secret, NULL, NULL, NULL)),
		"does not belong to the certificate");
	refuses(FROM(.certificate = put("none", "hello\n", NULL, NULL, NULL)),
		"neither a certificate nor a key");
	refuses(FROM(.certificate = "/nowhere/x"), "No such file");
	CERTS_CHECK(gnutls_x509_privkey_export_pkcs8(ec.key, GNUTLS_X509_FMT_PEM, "geheim",
		GNUTLS_PKCS_PBES2_AES_256, locked, &n));
	refuses(FROM(.certificate = own, .key = put("locked", locked, NULL, NULL, NULL)),
		"protected by a password");
}

static void test_an_issuer_that_is_missing_is_noticed(void **)
{
	struct mk_tls_files f;

	assert_int_equal(read_for(FROM(.certificate = put("own", ec.cert, ec.secret, NULL, NULL)),
		&f), 0);
	assert_true(f.pair[0].lacks_issuer);
	mk_tls_files_free(&f);
}

static int begin(void **)
{
	root = issue(NULL, "root", 1, GNUTLS_PK_ECDSA);
	middle = issue(&root, "middle", 2, GNUTLS_PK_ECDSA);
	ec = issue(&middle, "x.example", 3, GNUTLS_PK_ECDSA);
	rsa = issue(&middle, "x.example", 4, GNUTLS_PK_RSA);
	other = issue(&middle, "y.example", 5, GNUTLS_PK_ECDSA);
	return mk_log_open("/dev/null", MK_LOG_LOGFMT, MK_DEBUG);
}

static int end(void **)
{
	made_free(&root);
	made_free(&middle);
	made_free(&ec);
	made_free(&rsa);
	made_free(&other);
	mk_diag_fini(&said);
	return 0;
}

int main(void)
{
#define IN_DIR(test) cmocka_unit_test_setup_teardown(test, make_dir, remove_dir)
	const struct CMUnitTest tests[] = {
		IN_DIR(test_one_file_in_any_order),
		IN_DIR(test_blocks_need_no_line_between_them),
		IN_DIR(test_certificate_and_key_in_files_of_their_own),
		IN_DIR(test_what_is_missing_lies_beside),
		IN_DIR(test_a_folder_without_usual_names),
		IN_DIR(test_a_folder_of_many_domains),
		IN_DIR(test_ecdsa_and_rsa_side_by_side),
		IN_DIR(test_binary_files),
		IN_DIR(test_pkcs12),
		IN_DIR(test_what_is_wrong_is_said),
		IN_DIR(test_an_issuer_that_is_missing_is_noticed),
	};

	return cmocka_run_group_tests_name("files", tests, begin, end);
}
