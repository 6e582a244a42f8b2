/*
 * jwt/token.c - whether a JSON Web Token is signed by one of our keys
 *
 * The token's header says which algorithm and which key it has, and is not trusted: the settings say which
 * algorithms there are, and a public key is never taken for a secret (RFC 8725 3.1). There is no "none".
 */
#include <gnutls/crypto.h>
#include <meerkat/auth.h>

#include "../text/text.h"
#include "token.h"

static const struct algorithm {
	const char *name;
	enum mk_hash mac;              /* 0: a signature                        */
	gnutls_pk_algorithm_t kind;
	gnutls_ecc_curve_t curve;      /* of ECDSA                              */
	gnutls_sign_algorithm_t sign;
} algorithms[] = {
	{ .name = "HS256", .mac = MK_SHA256 },
	{ .name = "HS384", .mac = MK_SHA384 },
	{ .name = "HS512", .mac = MK_SHA512 },
	{ "RS256", 0, GNUTLS_PK_RSA, 0, GNUTLS_SIGN_RSA_SHA256 },
	{ "RS384", 0, GNUTLS_PK_RSA, 0, GNUTLS_SIGN_RSA_SHA384 },
	{ "RS512", 0, GNUTLS_PK_RSA, 0, GNUTLS_SIGN_RSA_SHA512 },
	{ "PS256", 0, GNUTLS_PK_RSA_PSS, 0, GNUTLS_SIGN_RSA_PSS_SHA256 },
	{ "PS384", 0, GNUTLS_PK_RSA_PSS, 0, GNUTLS_SIGN_RSA_PSS_SHA384 },
	{ "PS512", 0, GNUTLS_PK_RSA_PSS, 0, GNUTLS_SIGN_RSA_PSS_SHA512 },
	{ "ES256", 0, GNUTLS_PK_ECDSA, GNUTLS_ECC_CURVE_SECP256R1, GNUTLS_SIGN_ECDSA_SHA256 },
	{ "ES384", 0, GNUTLS_PK_ECDSA, GNUTLS_ECC_CURVE_SECP384R1, GNUTLS_SIGN_ECDSA_SHA384 },
	{ "ES512", 0, GNUTLS_PK_ECDSA, GNUTLS_ECC_CURVE_SECP521R1, GNUTLS_SIGN_ECDSA_SHA512 },
	{ .name = "EdDSA" },           /* RFC 8037: the key tells which         */
};
#define ALGORITHMS (sizeof algorithms / sizeof *algorithms)

uint32_t token_algorithms(const struct mk_conf_list *names)
{
	uint32_t bits = 0;

	for (uint32_t i = 0; i < names->n; i++)
		for (size_t x = 0; x < ALGORITHMS; x++)
			if (mk_streq(names->v[i], algorithms[x].name))
				bits |= 1u << x;
	return bits;
}

size_t token_secret_min(uint32_t allowed)
{
	size_t most = 0;

	for (size_t i = 0; i < ALGORITHMS; i++)
		if (allowed >> i & 1 && algorithms[i].mac != 0 && mk_hash_len(algorithms[i].mac) > most)
			most = mk_hash_len(algorithms[i].mac);
	return most;
}

struct parts { struct mk_str header, claims, signature, signed_text; };

static bool split(struct mk_str text, struct parts *p)
{
	p->signature = text;
	if (!take_until(&p->signature, '.', &p->header) || !take_until(&p->signature, '.', &p->claims))
		return false;
	p->signed_text = (struct mk_str){ text.p, p->header.n + 1 + p->claims.n };
	return p->header.n != 0 && p->claims.n != 0;
}

bool token_is_one(struct mk_str text)
{
	unsigned dots = 0;

	for (size_t i = 0; i < text.n; i++) {
		char c = text.p[i];
		if (c == '.')
			dots++;
		else if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
		           c == '-' || c == '_'))
			return false;
	}
	/* Every token begins with "ey", the base64 of its header's {" */
	return dots == 2 && text.n > 3 && memcmp(text.p, "ey", 2) == 0;
}

/* ---- signatures -------------------------------------------------------------------------- */

/* The algorithm of a signature by this key, or 0: they don't belong together. */
static gnutls_sign_algorithm_t sign_of(const struct algorithm *g, const struct key *k)
{
	if (mk_streq(g->name, "EdDSA"))
		return k->kind == GNUTLS_PK_EDDSA_ED25519 ? GNUTLS_SIGN_EDDSA_ED25519
			: k->kind == GNUTLS_PK_EDDSA_ED448 ? GNUTLS_SIGN_EDDSA_ED448 : 0;
	if (g->kind == GNUTLS_PK_ECDSA)
		return k->kind == GNUTLS_PK_ECDSA && k->curve == g->curve ? g->sign : 0;
	/* A plain RSA key serves both RS and PS algorithms. */
	return k->kind == GNUTLS_PK_RSA || k->kind == g->kind ? g->sign : 0;
}

static bool is_signed(const struct algorithm *g, const struct key *k, const struct parts *p,
	struct mk_str signature)
{
	gnutls_datum_t data = { (unsigned char *)p->signed_text.p, (unsigned)p->signed_text.n };
	gnutls_datum_t value = { (unsigned char *)signature.p, (unsigned)signature.n }, der = { NULL, 0 };
	gnutls_sign_algorithm_t sign = sign_of(g, k);
	int r;

	if (sign == 0)
		return false;
	/* Two numbers of equal length (RFC 7518 3.4), where GnuTLS wants DER. */
	if (g->kind == GNUTLS_PK_ECDSA) {
		unsigned half = ((unsigned)gnutls_ecc_curve_get_size(g->curve));
		gnutls_datum_t a = { value.data, half }, b = { value.data + half, half };
		if (value.size != 2 * half || gnutls_encode_rs_value(&der, &a, &b) < 0)
			return false;
		value = der;
	}
	r = gnutls_pubkey_verify_data2(k->pub, sign, 0, &data, &value);
	gnutls_free(der.data);
	return r >= 0;
}

static bool is_right(const struct algorithm *g, const struct key *k, const struct parts *p,
	struct mk_str signature)
{
	uint8_t mac[64];

	if ((g->mac != 0) != (k->secret.n != 0) || (k->algorithm != NULL && !mk_streq(k->algorithm, g->name)))
		return false;
	if (g->mac == 0)
		return is_signed(g, k, p, signature);
	mk_hmac(g->mac, k->secret.p, k->secret.n, p->signed_text.p, p->signed_text.n, mac);
	return signature.n == mk_hash_len(g->mac) && mk_equal_ct(mac, signature.p, signature.n);
}

/* Returns NULL if one of the keys has signed the token. id: the key that it names, or NULL. */
static const char *check_signature(const struct algorithm *g, const struct keys *k, const char *id,
	const struct parts *p, struct mk_str signature, bool *is_unknown_out)
{
	bool was_tried = false, is_named = false;

	for (unsigned i = 0; i < k->n; i++) {
		if (id != NULL && k->key[i].id != NULL && !mk_streq(id, k->key[i].id))
			continue;
		was_tried = true;
		is_named |= k->key[i].id != NULL;
		if (is_right(g, &k->key[i], p, signature))
			return NULL;
	}
	/* A key without an id is tried for every token, and does not make the token's id a known one. */
	*is_unknown_out = !was_tried || (id != NULL && !is_named);
	return was_tried ? "the signature is wrong" : "it is signed by a key that is not known";
}

static const struct algorithm *find_algorithm(const char *name, uint32_t allowed)
{
	for (size_t i = 0; i < ALGORITHMS; i++)
		if (allowed >> i & 1 && mk_streq(name, algorithms[i].name))
			return &algorithms[i];
	return NULL;
}

static const char *check_header(struct mk_arena *a, const struct mk_json *header, const struct parts *p,
	const struct keys *k, uint32_t allowed, bool *is_unknown_out)
{
	const struct algorithm *g = find_algorithm(mk_json_text(mk_json_get(header, "alg"), ""), allowed);

	if (g == NULL)
		return "it has another algorithm than the settings allow";
	/* RFC 7515 4.1.11: what must be understood, and we know no such thing. */
	if (mk_json_get(header, "crit") != NULL)
		return "it demands an extension";
	return check_signature(g, k, mk_json_text(mk_json_get(header, "kid"), NULL), p,
		unbase64url(a, p->signature), is_unknown_out);
}

const char *token_check(struct mk_arena *a, struct mk_str text, const struct keys *k, uint32_t allowed,
	struct mk_json **claims_out, bool *is_unknown_out)
{
	struct mk_json *header = NULL;
	struct parts p;
	const char *why = "it is no token";

	*is_unknown_out = false;
	if (!token_is_one(text) || !split(text, &p) ||
	    mk_json_read(unbase64url(a, p.header), NULL, &header) < 0)
		return why;
	why = check_header(a, header, &p, k, allowed, is_unknown_out);
	mk_json_free(&header);
	if (why == NULL && mk_json_read(unbase64url(a, p.claims), NULL, claims_out) < 0)
		why = "its claims are no JSON";
	return why;
}

struct mk_json *token_unchecked_claims(struct mk_arena *a, struct mk_str text)
{
	struct mk_json *claims = NULL;
	struct parts p;

	if (token_is_one(text) && split(text, &p))
		mk_json_read(unbase64url(a, p.claims), NULL, &claims);
	return claims;
}
