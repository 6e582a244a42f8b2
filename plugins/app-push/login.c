/*
 * app-push/login.c - see login.h
 *
 * Apple takes a JWT that we sign (ES256). Google exchanges one (RS256) for an access token (RFC 7523).
 */
#include "login.h"

#include <pthread.h>
#include <stdatomic.h>

#include <gnutls/abstract.h>
#include <meerkat/svc/http-client.h>

#include "../lib/base64url/base64url.h"
#include "../lib/es256/es256.h"
#include "../lib/json-members/json_members.h"

#define SECOND INT64_C(1000)
#define APPLE_USE_MS (SECOND * 40 * 60)        /* Apple wants a new token every 20 to 60 minutes */
#define APPLE_PAUSE_MS (SECOND * 20 * 60)
#define GOOGLE_PAUSE_MS (SECOND * 60)
#define FAILURE_MS SECOND              /* so long, waiting jobs get the last failure without a request */
#define GOOGLE_SCOPE "https://www.googleapis.com/auth/firebase.messaging"

struct login {
	/* fixed */
	_Atomic unsigned refs;
	struct mk_arena *arena;        /* holds this struct, too                */
	enum way way;
	uint8_t digest[64];            /* of the key file, or the certificate   */
	gnutls_privkey_t key;
	const char *key_id, *issuer;   /* key_id may be NULL                    */
	const char *project, *token_url;       /* Google's                      */
	pthread_mutex_t renewal;       /* held while a token is made            */
	/* Times are of the wall clock, as the services judge by that. */
	pthread_mutex_t lock;          /* for all below                         */
	char *token, *failure;         /* may be NULL                           */
	int64_t made_ms, until_ms, failed_ms, refused_ms;
};

/* ---- keys ---------------------------------------------------------------------------------- */

static bool read_key(struct login *l, struct mk_str pem, gnutls_pk_algorithm_t kind)
{
	const gnutls_datum_t d = { (unsigned char *)pem.p, (unsigned)pem.n };
	unsigned bits = 0;

	return pem.n != 0 && gnutls_privkey_init(&l->key) == 0 &&
	       gnutls_privkey_import_x509_raw(l->key, &d, GNUTLS_X509_FMT_PEM, NULL, 0) == 0 &&
	       gnutls_privkey_get_pk_algorithm(l->key, &bits) == (int)kind &&
	       (kind == GNUTLS_PK_RSA || bits == 256);
}

static const char *read_apple(struct login *l, const struct app *app, struct mk_str file)
{
	l->key_id = mk_arena_strdup(l->arena, app->key_id);
	l->issuer = mk_arena_strdup(l->arena, app->team_id);
	return read_key(l, file, GNUTLS_PK_ECDSA) ? NULL : "is not a signing key of Apple (P-256, as PEM)";
}

static const char *member(struct login *l, const struct mk_json *o, const char *key)
{
	const char *text = json_optional_at(o, key);

	return text != NULL ? mk_arena_strdup(l->arena, text) : NULL;
}

static const char *read_google(struct login *l, struct mk_str file)
{
	struct mk_json *o = NULL;
	struct mk_url url;
	bool has_key;

	if (mk_json_read(file, NULL, &o) < 0)
		return "is not JSON";
	l->key_id = member(l, o, "private_key_id");
	l->issuer = member(l, o, "client_email");
	l->project = member(l, o, "project_id");
	l->token_url = member(l, o, "token_uri");
	has_key = read_key(l, mk_strz(json_optional_at(o, "private_key")), GNUTLS_PK_RSA);
	mk_json_free(&o);
	if (!has_key || l->issuer == NULL || l->project == NULL || l->token_url == NULL)
		return "is not the key of a service account: it needs project_id, client_email, token_uri "
			"and an RSA private_key";
	return mk_url_parse(l->token_url, &url) == 0 && url.is_https ? NULL
		: "has a token_uri that does not begin with https://";
}

/* libcurl reads them for each connection. This finds a mistake before the first notification. */
static const char *check_certificate(const struct app *app, struct mk_arena *a)
{
	gnutls_certificate_credentials_t c;
	int e = gnutls_certificate_allocate_credentials(&c);

	if (e == 0) {
		e = gnutls_certificate_set_x509_key_file(c, app->certificate_file,
			app->key_file != NULL ? app->key_file : app->certificate_file, GNUTLS_X509_FMT_PEM);
		gnutls_certificate_free_credentials(c);
	}
	return e >= 0 ? NULL : mk_arena_printf(a,
		"%s is not a certificate with its unencrypted key, as PEM: %s", app->certificate_file,
		gnutls_strerror(e));
}

const char *login_new(enum way way, const struct app *app, struct mk_arena *a, struct login **out)
{
	const char *path = app->certificate_file != NULL ? app->certificate_file : app->key_file;
	struct mk_arena *own;
	gnutls_datum_t file;
	struct mk_str text;
	const char *fault = NULL;
	struct login *l;

	*out = NULL;
	if (app->certificate_file != NULL && (fault = check_certificate(app, a)) != NULL)
		return fault;
	if (way == WAY_MONGOOSEPUSH)
		return NULL;
	if (gnutls_load_file(path, &file) < 0)
		return mk_arena_printf(a, "%s can't be read", path);
	own = mk_arena_new();
	l = mk_arena_alloc(own, sizeof *l);
	l->arena = own;
	l->way = way;
	atomic_init(&l->refs, 1);
	pthread_mutex_init(&l->renewal, NULL);
	pthread_mutex_init(&l->lock, NULL);
	text = (struct mk_str){ (const char *)file.data, file.size };
	mk_hash_digest(MK_SHA256, text.p, text.n, l->digest);
	if (app->certificate_file == NULL)
		fault = way == WAY_APNS ? read_apple(l, app, text) : read_google(l, text);
	gnutls_memset(file.data, 0, file.size);
	gnutls_free(file.data);
	if (fault != NULL)
		login_unref(&l);
	*out = l;
	return fault != NULL ? mk_arena_printf(a, "%s %s", app->key_file, fault) : NULL;
}

struct login *login_ref(struct login *l)
{
	atomic_fetch_add(&l->refs, 1);
	return l;
}

void login_unref(struct login **lp)
{
	struct login *l = *lp;
	struct mk_arena *a;

	*lp = NULL;
	if (l == NULL || atomic_fetch_sub(&l->refs, 1) != 1)
		return;
	if (l->key != NULL)
		gnutls_privkey_deinit(l->key);
	pthread_mutex_destroy(&l->renewal);
	pthread_mutex_destroy(&l->lock);
	mk_free(l->token);
	mk_free(l->failure);
	a = l->arena;
	mk_arena_free(&a);
}

bool login_eq(const struct login *a, const struct login *b)
{
	return memcmp(a->digest, b->digest, sizeof a->digest) == 0 && mk_streq(a->key_id, b->key_id) &&
	       mk_streq(a->issuer, b->issuer);
}

const char *login_fingerprint(const struct login *l, struct mk_arena *a)
{
	const char *digest = base64url(a, l->digest, 32);

	return l->key_id != NULL ? mk_arena_printf(a, "%s %s %s", digest, l->key_id, l->issuer) : digest;
}

const char *login_project(const struct login *l) { return l->project; }

/* ---- JWT (RFC 7515) ------------------------------------------------------------------------ */

/* Takes o. */
static const char *encode(struct mk_arena *a, struct mk_json *o)
{
	struct mk_str text = json_finish(a, &o);

	return base64url(a, text.p, text.n);
}

/* As es256_sign, with an RSA key. */
static const char *rs256_sign(struct mk_arena *a, gnutls_privkey_t key, const char *text)
{
	const gnutls_datum_t data = { (unsigned char *)text, (unsigned)strlen(text) };
	gnutls_datum_t signature;
	const char *encoded;

	if (gnutls_privkey_sign_data(key, GNUTLS_DIG_SHA256, 0, &data, &signature) < 0)
		return NULL;
	encoded = base64url(a, signature.data, signature.size);
	gnutls_free(signature.data);
	return encoded;
}

/* NULL: GnuTLS has failed. */
static const char *sign(const struct login *l, int64_t now_s, struct mk_arena *a)
{
	struct mk_json *head = mk_json_object(), *claims = mk_json_object();
	const char *text, *encoded;

	json_put_text(head, "alg", l->way == WAY_APNS ? "ES256" : "RS256");
	json_put_optional(head, "kid", l->key_id);
	json_put_text(claims, "iss", l->issuer);
	mk_json_put(claims, "iat", mk_json_new_int(now_s));
	if (l->way == WAY_FCM) {
		json_put_text(head, "typ", "JWT");
		json_put_text(claims, "scope", GOOGLE_SCOPE);
		json_put_text(claims, "aud", l->token_url);
		mk_json_put(claims, "exp", mk_json_new_int(now_s + 3600));
	}
	text = mk_arena_printf(a, "%s.%s", encode(a, head), encode(a, claims));
	encoded = l->way == WAY_APNS ? es256_sign(a, l->key, 0, text) : rs256_sign(a, l->key, text);
	return encoded != NULL ? mk_arena_printf(a, "%s.%s", text, encoded) : NULL;
}

/* ---- tokens -------------------------------------------------------------------------------- */

struct made { const char *token, *failure; int64_t use_ms; };  /* one of the texts is NULL */

static struct made read_access_token(const struct mk_http_client_response *res, struct mk_arena *a)
{
	struct mk_json *o = NULL;
	struct made m = { 0 };
	const char *token;
	int64_t life_s;

	if (res->error != 0)
		return (struct made){ .failure = mk_arena_printf(a, "no access token: %s", res->reason) };
	mk_json_read(res->body, NULL, &o);
	token = json_text_at(o, "access_token");
	life_s = mk_json_int(mk_json_get(o, "expires_in"), 3600);
	if (res->status == 200 && *token != '\0' && strpbrk(token, " \r\n") == NULL && life_s > 0)
		m = (struct made){ mk_arena_strdup(a, token), NULL, (life_s < 3600 ? life_s : 3600) * 900 };
	else
		m.failure = mk_arena_printf(a, "no access token: status %d %.60s %.200s", res->status,
			json_text_at(o, "error"),
			json_text_at(o, "error_description"));
	mk_json_free(&o);
	return m;
}

static struct made make(struct mk_inst *i, const struct login *l, const struct mk_http_client_request *via,
	struct mk_arena *a)
{
	/* During a reload, the settings may still name a key that a certificate has replaced. */
	const char *jwt = l->key != NULL ? sign(l, mk_wall_ms() / 1000, a) : NULL;
	struct mk_http_client_request q = *via;

	if (jwt == NULL)
		return (struct made){ .failure = "the key can't sign" };
	if (l->way == WAY_APNS)
		return (struct made){ jwt, NULL, APPLE_USE_MS };
	q.url = l->token_url;
	q.content_type = "application/x-www-form-urlencoded";
	q.body = mk_strz(mk_arena_printf(a,
		"grant_type=urn%%3Aietf%%3Aparams%%3Aoauth%%3Agrant-type%%3Ajwt-bearer&assertion=%s", jwt));
	return read_access_token(mk_http_client_call(i, &q, a), a);
}

static struct made current(struct login *l, struct mk_arena *a)
{
	struct made m = { 0 };
	int64_t now;

	pthread_mutex_lock(&l->lock);
	now = mk_wall_ms();
	if (l->token != NULL && now >= l->made_ms && now < l->until_ms)
		m.token = mk_arena_strdup(a, l->token);
	else if (l->failure != NULL && now >= l->failed_ms && now < l->failed_ms + FAILURE_MS)
		m.failure = mk_arena_strdup(a, l->failure);
	pthread_mutex_unlock(&l->lock);
	return m;
}

static void keep(struct login *l, const struct made *m)
{
	pthread_mutex_lock(&l->lock);
	mk_free(l->token);
	mk_free(l->failure);
	l->token = m->token != NULL ? mk_strdup(m->token) : NULL;
	l->failure = m->failure != NULL ? mk_strdup(m->failure) : NULL;
	l->made_ms = l->failed_ms = mk_wall_ms();
	l->until_ms = l->made_ms + m->use_ms;
	pthread_mutex_unlock(&l->lock);
}

const char *login_token(struct login *l, struct mk_arena *a)
{
	const char *token = current(l, a).token;

	/* Signing takes less than a millisecond, and a job could be queued behind a silent Google. */
	if (token == NULL && l->way == WAY_APNS)
		token = login_renew(NULL, l, &(struct mk_http_client_request){ 0 }, a,
			&(const char *){ NULL });
	return token;
}

const char *login_renew(struct mk_inst *i, struct login *l, const struct mk_http_client_request *via,
	struct mk_arena *a, const char **why_out)
{
	struct made m;

	pthread_mutex_lock(&l->renewal);
	m = current(l, a);
	if (m.token == NULL && m.failure == NULL) {
		m = make(i, l, via, a);
		keep(l, &m);
	}
	pthread_mutex_unlock(&l->renewal);
	*why_out = m.failure;
	return m.token;
}

/* If the new token is refused as well, the clock or the key is wrong, and more tokens would not help. */
void login_refused(struct login *l, const char *token)
{
	const int64_t now = mk_wall_ms(), pause_ms = l->way == WAY_APNS ? APPLE_PAUSE_MS : GOOGLE_PAUSE_MS;

	pthread_mutex_lock(&l->lock);
	if (mk_streq(l->token, token) && (now < l->refused_ms || now >= l->refused_ms + pause_ms)) {
		l->refused_ms = now;
		l->until_ms = 0;
	}
	pthread_mutex_unlock(&l->lock);
}
