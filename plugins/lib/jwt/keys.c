/*
 * jwt/keys.c - keys that sign tokens: a secret, PEM, or JSON Web Keys
 */
#include "keys.h"

#include <gnutls/x509.h>

#define RSA_BITS_MIN 2048              /* RFC 7518 3.3                      */
#define TOO_SHORT "has a key that is too short: HS256 needs 32 bytes, HS384 48, HS512 64 (RFC 7518 3.2). " \
	"If the issuer can't use a longer one, set unsafe_short_secret: yes"

struct keys *keys_new(void)
{
	struct mk_arena *a = mk_arena_new();
	struct keys *k = mk_arena_alloc(a, sizeof *k);

	k->arena = a;
	k->key = mk_arena_alloc(a, KEYS_MAX * sizeof *k->key);
	atomic_init(&k->refs, 1);
	return k;
}

struct keys *keys_ref(struct keys *k)
{
	atomic_fetch_add(&k->refs, 1);
	return k;
}

void keys_unref(struct keys **kp)
{
	struct keys *k = *kp;

	*kp = NULL;
	if (k == NULL || atomic_fetch_sub(&k->refs, 1) != 1)
		return;
	for (unsigned i = 0; i < k->n; i++) {
		if (k->key[i].pub != NULL)
			gnutls_pubkey_deinit(k->key[i].pub);
		if (k->key[i].secret.n != 0)
			explicit_bzero((char *)k->key[i].secret.p, k->key[i].secret.n);
	}
	struct mk_arena *a = k->arena;
	mk_arena_free(&a);
}

/* NULL: there is room for no more. */
static struct key *add(struct keys *k) { return k->n < KEYS_MAX ? &k->key[k->n++] : NULL; }

const char *keys_add_secret(struct keys *k, struct mk_str secret)
{
	struct key *to;

	if (secret.n < k->secret_min)
		return TOO_SHORT;
	to = add(k);
	if (to == NULL)
		return "has too many keys";
	to->secret = (struct mk_str){ mk_arena_strndup(k->arena, secret.p, secret.n), secret.n };
	return NULL;
}

/* Takes pub. false: it is weak, or signs no tokens. */
static bool add_public(struct keys *k, gnutls_pubkey_t pub, const char *id, const char *algorithm)
{
	gnutls_ecc_curve_t curve = GNUTLS_ECC_CURVE_INVALID;
	unsigned bits = 0;
	int kind = gnutls_pubkey_get_pk_algorithm(pub, &bits);
	bool is_rsa = kind == GNUTLS_PK_RSA || kind == GNUTLS_PK_RSA_PSS;
	struct key *to = NULL;

	if (is_rsa ? bits >= RSA_BITS_MIN
	           : gnutls_pubkey_export_ecc_raw2(pub, &curve, NULL, NULL, 0) == 0)
		to = add(k);
	if (to == NULL) {
		gnutls_pubkey_deinit(pub);
		return false;
	}
	*to = (struct key){ .id = id, .algorithm = algorithm, .pub = pub, .kind = (gnutls_pk_algorithm_t)kind,
		.curve = curve };
	return true;
}

/* ---- PEM ------------------------------------------------------------------------------ */

static int import_certificate(gnutls_pubkey_t pub, const gnutls_datum_t *pem)
{
	gnutls_x509_crt_t crt;
	int r = gnutls_x509_crt_init(&crt);

	if (r < 0)
		return r;
	r = gnutls_x509_crt_import(crt, pem, GNUTLS_X509_FMT_PEM);
	if (r >= 0)
		r = gnutls_pubkey_import_x509(pub, crt, 0);
	gnutls_x509_crt_deinit(crt);
	return r;
}

static const char *add_pem(struct keys *k, char *text)
{
	static const char begin[] = "-----BEGIN ", end[] = "-----END ";
	const char *why = "has no public key";

	for (char *at = text, *stop; (at = strstr(at, begin)) != NULL; at = stop) {
		stop = strstr(at, end);
		if (stop == NULL)
			return "ends within a key";
		stop += strcspn(stop, "\n");
		gnutls_datum_t pem = { (unsigned char *)at, (unsigned)(stop - at) };
		bool is_certificate = strncmp(at + sizeof begin - 1, "CERTIFICATE", 11) == 0;
		gnutls_pubkey_t pub;
		if (strstr(at, "PRIVATE KEY-----") != NULL && strstr(at, "PRIVATE KEY-----") < stop)
			return "has a private key, which nobody here needs: take the public one";
		if (gnutls_pubkey_init(&pub) < 0)
			return "can't be read now";
		if ((is_certificate ? import_certificate(pub, &pem)
		                    : gnutls_pubkey_import(pub, &pem, GNUTLS_X509_FMT_PEM)) < 0) {
			gnutls_pubkey_deinit(pub);
			return "has a key that can't be read";
		}
		if (add_public(k, pub, NULL, NULL))
			why = NULL;
		else
			return "has a key that is too weak, or of no use for tokens";
	}
	return why;
}

/* ---- JSON Web Keys ------------------------------------------------------------------------ */

static gnutls_datum_t member(struct mk_arena *a, const struct mk_json *j, const char *name)
{
	struct mk_str s = unbase64url(a, mk_strz(mk_json_text(mk_json_get(j, name), "")));

	return (gnutls_datum_t){ (unsigned char *)s.p, (unsigned)s.n };
}

static gnutls_ecc_curve_t curve_of(const struct mk_json *j)
{
	static const struct { const char *name; gnutls_ecc_curve_t curve; } curves[] = {
		{ "P-256", GNUTLS_ECC_CURVE_SECP256R1 }, { "P-384", GNUTLS_ECC_CURVE_SECP384R1 },
		{ "P-521", GNUTLS_ECC_CURVE_SECP521R1 }, { "Ed25519", GNUTLS_ECC_CURVE_ED25519 },
		{ "Ed448", GNUTLS_ECC_CURVE_ED448 } };
	const char *name = mk_json_text(mk_json_get(j, "crv"), NULL);

	for (size_t i = 0; i < sizeof curves / sizeof *curves; i++)
		if (mk_streq(curves[i].name, name))
			return curves[i].curve;
	return GNUTLS_ECC_CURVE_INVALID;
}

/* Returns a GnuTLS code. */
static int import_jwk(struct mk_arena *a, gnutls_pubkey_t pub, const struct mk_json *j, const char *kty)
{
	gnutls_datum_t n = member(a, j, "n"), e = member(a, j, "e"), x = member(a, j, "x"),
		y = member(a, j, "y");
	gnutls_ecc_curve_t curve = curve_of(j);

	if (mk_streq(kty, "RSA") && n.size != 0 && e.size != 0)
		return gnutls_pubkey_import_rsa_raw(pub, &n, &e);
	if (curve == GNUTLS_ECC_CURVE_INVALID || x.size == 0)
		return GNUTLS_E_INVALID_REQUEST;
	if (mk_streq(kty, "EC") && y.size != 0)
		return gnutls_pubkey_import_ecc_raw(pub, curve, &x, &y);
	return mk_streq(kty, "OKP") ? gnutls_pubkey_import_ecc_raw(pub, curve, &x, NULL)
	                            : GNUTLS_E_INVALID_REQUEST;
}

static const char *copied(struct keys *k, const struct mk_json *j, const char *name)
{
	const char *text = mk_json_text(mk_json_get(j, name), NULL);

	return text != NULL ? mk_arena_strdup(k->arena, text) : NULL;
}

/* A key of no use is left out. Sets *is_short if that is a secret. */
static void add_jwk(struct keys *k, const struct mk_json *j, bool *is_short)
{
	const char *kty = mk_json_text(mk_json_get(j, "kty"), "");
	const char *use = mk_json_text(mk_json_get(j, "use"), "sig");
	const char *id = copied(k, j, "kid"), *algorithm = copied(k, j, "alg");
	gnutls_pubkey_t pub;

	if (!mk_streq(use, "sig"))
		return;
	if (mk_streq(kty, "oct")) {
		gnutls_datum_t secret = member(k->arena, j, "k");
		struct key *to = secret.size != 0 && secret.size >= k->secret_min ? add(k) : NULL;
		*is_short |= secret.size < k->secret_min;
		if (to != NULL)
			*to = (struct key){ .id = id, .algorithm = algorithm,
				.secret = { (char *)secret.data, secret.size } };
		return;
	}
	if (gnutls_pubkey_init(&pub) < 0)
		return;
	if (import_jwk(k->arena, pub, j, kty) < 0)
		gnutls_pubkey_deinit(pub);
	else
		add_public(k, pub, id, algorithm);
}

static const char *add_json(struct keys *k, struct mk_str text)
{
	const struct mk_json *list;
	unsigned before = k->n;
	bool is_short = false;
	struct mk_json *j;

	if (mk_json_read(text, NULL, &j) < 0)
		return "is neither PEM nor JSON";
	list = mk_json_get(j, "keys");
	if (list == NULL)
		add_jwk(k, j, &is_short);
	for (size_t i = 0; i < mk_json_count(list); i++)
		add_jwk(k, mk_json_at(list, i), &is_short);
	mk_json_free(&j);
	return is_short ? TOO_SHORT : k->n != before ? NULL : "has no key that could sign tokens";
}

const char *keys_add(struct keys *k, struct mk_str text)
{
	char *copy = mk_arena_strndup(k->arena, text.p != NULL ? text.p : "", text.n);

	return strstr(copy, "-----BEGIN ") != NULL ? add_pem(k, copy) : add_json(k, text);
}
