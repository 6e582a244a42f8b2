/*
 * scram.c - SCRAM and SCRAM-PLUS with SHA-1 to SHA-512 (RFC 5802, RFC 7677)
 *
 * One exchange is a struct exchange in the stream's SASL state. Its two steps run
 * on the stream's worker; only keys that are not in the core's cache are fetched
 * in a job. A user who does not exist, or has no keys of this hash, is led through
 * the same steps with made-up keys and fails at the end (S-08).
 * A proof that does not fit the account's own keys is tried against its further passwords, in a job.
 */
#include <meerkat/auth.h>
#include <meerkat/credential.h>
#include <meerkat/login.h>
#include <meerkat/plugin.h>
#include <meerkat/workaround.h>

#include "../../plugins/lib/credentials/authzid.h"
#include "../../plugins/lib/text/encode.h"
#include "settings.h"

#define MESSAGE_MAX 4096       /* bytes of a client's message               */

enum { M_LOGINS, M_BOUND, M_FAILED, M_MALFORMED, M_DOWNGRADED };

static struct mk_workaround wa_unknown_name = MK_WORKAROUND("scram.unknown-name", MK_WEAKENS,
	"An unknown name is refused at once, so anybody can learn which accounts exist.");
static struct mk_workaround wa_bad_proof = MK_WORKAROUND("scram.bad-proof", 0,
	"A proof that can't be decoded gets `not-authorized` instead of `malformed-request`.");
static struct mk_workaround *const workarounds[] = { &wa_unknown_name, &wa_bad_proof, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct settings, downgrade_protection, "yes",
		"The server signs its list of mechanisms (XEP-0474). Some old clients, as those with "
		"Strophe.js 1.6, can't log in by SCRAM then."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

enum phase { WANTS_FIRST, WANTS_KEYS, WANTS_FINAL };
struct exchange {
	uint8_t phase, hash;
	bool is_plus;
	const char *user;              /* bare JID                              */
	struct mk_str bare;            /* client-first-message-bare             */
	struct mk_str nonce;           /* the client's, then both               */
	struct mk_str binding;         /* c= as it has to be                    */
	struct mk_str offer;           /* h= of XEP-0474, or n 0                */
	struct mk_str said;            /* client-first-bare,server-first,       */
	struct mk_scram_long known;
};

static enum mk_sasl_result malformed(struct mk_inst *i, struct mk_sasl *x)
{
	mk_metric_add(i, M_MALFORMED, 1);
	return mk_sasl_fail(x, "malformed-request");
}

static enum mk_sasl_result refused(struct mk_inst *i, struct mk_sasl *x, const char *condition)
{
	mk_metric_add(i, M_FAILED, 1);
	return mk_sasl_fail(x, condition);
}

/* For the log and the hook login_failed: the failure says nothing about the password. */
static void protocol_error(struct mk_sasl *x, const char *reason)
{
	mk_sasl_note(x, "protocol-error", reason);
}

/* ---- reading messages (RFC 5802 7) ---------------------------------------------- */

/* What is left of a message; p NULL after its last attribute. */
struct reader { const char *p, *end; };

static bool is_alpha(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }

/* attr-val = ALPHA "=" value, up to the next comma. */
static bool next_attr(struct reader *r, char *name, struct mk_str *value)
{
	const char *p = r->p, *comma;

	if (p == NULL)
		return false;
	comma = memchr(p, ',', (size_t)(r->end - p));
	const char *end = comma != NULL ? comma : r->end;
	if (end - p < 3 || !is_alpha(p[0]) || p[1] != '=')
		return false;
	*name = p[0];
	*value = (struct mk_str){ p + 2, (size_t)(end - p - 2) };
	r->p = comma != NULL ? comma + 1 : NULL;
	return true;
}

/* Attributes with a meaning may not stand where extensions do; "m" is one that we
 * would have to understand. */
static bool is_extension(char name) { return strchr("aceimnprsv", name) == NULL; }

static bool text_ok(struct mk_str s)
{
	return s.n > 0 && s.n <= MESSAGE_MAX && memchr(s.p, '\0', s.n) == NULL &&
		mk_utf8_valid(s.p, s.n);
}

/* saslname: "=2C" and "=3D" only. */
static bool name_decode(struct mk_arena *a, struct mk_str in, struct mk_str *out)
{
	char *b = mk_arena_alloc(a, in.n + 1);
	size_t n = 0;

	for (size_t i = 0; i < in.n; i++) {
		if (in.p[i] != '=') {
			b[n++] = in.p[i];
			continue;
		}
		if (in.n - i < 3)
			return false;
		if (memcmp(in.p + i, "=2C", 3) == 0)
			b[n++] = ',';
		else if (memcmp(in.p + i, "=3D", 3) == 0)
			b[n++] = '=';
		else
			return false;
		i += 2;
	}
	*out = (struct mk_str){ b, n };
	return true;
}

struct first {
	char flag;                     /* 'n', 'y' or 'p'                       */
	const char *cb_type;           /* with 'p'                              */
	struct mk_str authzid;         /* n 0 = none                            */
	struct mk_str header;          /* gs2-header                            */
	struct mk_str bare, user, nonce;
};

static bool is_cb_char(char c)
{
	return is_alpha(c) || (c >= '0' && c <= '9') || c == '.' || c == '-';
}

/* gs2-header = gs2-cbind-flag "," [ "a=" saslname ] "," */
static bool header_read(struct mk_arena *a, struct reader *r, struct first *f)
{
	const char *start = r->p, *p = start, *end = r->end, *from;
	struct mk_str name;

	f->flag = *p++;
	if (f->flag == 'p') {
		if (p == end || *p++ != '=')
			return false;
		for (from = p; p < end && is_cb_char(*p); )
			p++;
		if (p == from)
			return false;
		f->cb_type = mk_arena_strndup(a, from, (size_t)(p - from));
	} else if (f->flag != 'n' && f->flag != 'y') {
		return false;
	}
	if (p == end || *p++ != ',')
		return false;
	if (end - p >= 2 && p[0] == 'a' && p[1] == '=') {
		for (from = p += 2; p < end && *p != ','; )
			p++;
		name = (struct mk_str){ from, (size_t)(p - from) };
		if (name.n == 0 || !name_decode(a, name, &f->authzid))
			return false;
	}
	if (p == end || *p++ != ',')
		return false;
	f->header = (struct mk_str){ start, (size_t)(p - start) };
	r->p = p;
	return true;
}

/* client-first-message = gs2-header username "," nonce ["," extensions] */
static bool first_read(struct mk_arena *a, struct mk_str data, struct first *f)
{
	struct reader r = { data.p, data.p + data.n };
	struct mk_str value;
	char name;

	if (!text_ok(data) || !header_read(a, &r, f))
		return false;
	f->bare = (struct mk_str){ r.p, (size_t)(r.end - r.p) };
	if (!next_attr(&r, &name, &value) || name != 'n' || !name_decode(a, value, &f->user))
		return false;
	if (!next_attr(&r, &name, &f->nonce) || name != 'r')
		return false;
	for (size_t i = 0; i < f->nonce.n; i++)
		if (f->nonce.p[i] < 0x21 || f->nonce.p[i] > 0x7e)
			return false;
	while (r.p != NULL)
		if (!next_attr(&r, &name, &value) || !is_extension(name))
			return false;
	return true;
}

struct final {
	struct mk_str binding, nonce, proof;   /* as base64: binding and proof  */
	struct mk_str without_proof;
};

/* client-final-message = "c=" base64 "," nonce ["," extensions] ",p=" base64 */
static bool final_read(struct mk_str data, struct final *f)
{
	struct reader r = { data.p, data.p + data.n };
	char name;

	if (!text_ok(data) || !next_attr(&r, &name, &f->binding) || name != 'c' ||
	    !next_attr(&r, &name, &f->nonce) || name != 'r')
		return false;
	for (;;) {
		if (!next_attr(&r, &name, &f->proof))
			return false;
		if (name == 'p')
			break;
		if (!is_extension(name))
			return false;
	}
	f->without_proof = (struct mk_str){ data.p, (size_t)(f->proof.p - 3 - data.p) };
	return r.p == NULL;
}

static char *put(char *at, struct mk_str s)
{
	memcpy(at, s.p, s.n);
	return at + s.n;
}

static char *put_number(char *at, uint32_t v)
{
	char digits[10];
	size_t from = sizeof digits;

	do {
		digits[--from] = (char)('0' + v % 10);
		v /= 10;
	} while (v > 0);
	return put(at, (struct mk_str){ digits + from, sizeof digits - from });
}

/* ---- the first step ----------------------------------------------------------------- */

/* server-first-message: both nonces, salt, iterations, and XEP-0474's hash. */
static enum mk_sasl_result challenge(struct mk_sasl *x, struct exchange *e)
{
	struct mk_arena *a = mk_sasl_arena(x);
	char own[8 * 24 / 5 + 2], *text, *at;
	struct mk_str salt = base64_str(a, e->known.salt, e->known.keys.salt_n), client = e->nonce;

	mk_token(own, sizeof own, 24);
	text = mk_arena_alloc(a, e->bare.n + client.n + sizeof own + salt.n + e->offer.n + 32);
	at = put(put(put(text, e->bare), MK_STR(",r=")), client);
	at = put(put(put(at, mk_strz(own)), MK_STR(",s=")), salt);
	at = put_number(put(at, MK_STR(",i=")), e->known.keys.iterations);
	if (e->offer.n != 0)
		at = put(put(at, MK_STR(",h=")), e->offer);
	*at++ = ',';
	e->said = (struct mk_str){ text, (size_t)(at - text) };
	struct mk_str say = { text + e->bare.n + 1, e->said.n - e->bare.n - 2 };
	e->nonce = (struct mk_str){ say.p + 2, client.n + strlen(own) };
	e->phase = WANTS_FINAL;
	mk_sasl_say(x, say);
	return MK_SASL_CONTINUE;
}

/* What c= must be: the header, and with -PLUS the binding after it. */
static int expect_binding(struct mk_sasl *x, struct exchange *e, const struct first *f)
{
	struct mk_arena *a = mk_sasl_arena(x);
	struct mk_str cb = { "", 0 };

	if (e->is_plus && mk_sasl_binding(x, f->cb_type, &cb) < 0)
		return -MK_ENOENT;
	char *b = mk_arena_alloc(a, f->header.n + cb.n);
	put(put(b, f->header), cb);
	e->binding = base64_str(a, b, f->header.n + cb.n);
	return 0;
}

/* Tells the core whom the client has named. A reference, or NULL if that can't be a user. */
static struct mk_jid *claim(struct mk_sasl *x, struct mk_str name)
{
	struct mk_jid *user = NULL;

	if (name.n == 0)
		return NULL;
	if (mk_jid_make(name, mk_sasl_domain(x), MK_STR_NONE, &user) == 0 && mk_jid_local(user).n != 0) {
		mk_sasl_claim(x, user);
		return user;
	}
	mk_jid_unref(&user);
	mk_sasl_note(x, "invalid-name", mk_arena_strndup(mk_sasl_arena(x), name.p, name.n));
	return NULL;
}

/* user: NULL if the name is invalid. */
static enum mk_sasl_result answer_first(struct mk_inst *i, struct mk_sasl *x, struct exchange *e,
	const struct first *f, const struct mk_jid *user)
{
	const struct settings *settings = mk_inst_conf(i);
	struct mk_arena *a = mk_sasl_arena(x);
	struct mk_str offer;
	uint8_t digest[64];

	if ((f->flag == 'p') != e->is_plus) {
		protocol_error(x, "the channel binding flag does not match the mechanism");
		return malformed(i, x);
	}
	/* "I would have, but you can't": we could, so somebody in between took our
	 * offer away (RFC 5802 6). */
	if (f->flag == 'y' && mk_sasl_binding_offered(x)) {
		mk_metric_add(i, M_DOWNGRADED, 1);
		protocol_error(x, "the client claims that channel binding was not offered");
		return refused(i, x, "not-authorized");
	}
	if (expect_binding(x, e, f) < 0) {
		protocol_error(x, "unsupported channel binding type");
		return malformed(i, x);
	}
	/* A name that can't be one is nobody's; that is no secret. */
	if (user == NULL)
		return refused(i, x, "not-authorized");
	if (!authzid_ok(f->authzid, user))
		return refused(i, x, "invalid-authzid");
	e->user = mk_arena_strdup(a, mk_jid_full(user));
	e->bare = f->bare;
	e->nonce = f->nonce;
	offer = settings->downgrade_protection ? mk_sasl_offer_string(x) : MK_STR_NONE;
	if (offer.n != 0) {
		mk_hash_digest(e->hash, offer.p, offer.n, digest);
		e->offer = base64_str(a, digest, mk_hash_len(e->hash));
	}
	e->phase = WANTS_KEYS;
	return mk_account_scram_long_cached(user, e->hash, &e->known) ? challenge(x, e) : MK_SASL_JOB;
}

static enum mk_sasl_result first(struct mk_inst *i, struct mk_sasl *x, struct exchange *e,
	struct mk_str data)
{
	struct first f = { 0 };
	bool is_well_formed = first_read(mk_sasl_arena(x), data, &f);
	/* Before any refusal: a message may be malformed after the name. */
	struct mk_jid *user = claim(x, f.user);
	enum mk_sasl_result r = is_well_formed ? answer_first(i, x, e, &f, user) : malformed(i, x);

	mk_jid_unref(&user);
	return r;
}

/* Whom the first message named. mk_jid_parse would keep the address for the next time, but there
 * is none. */
static int user_of(const struct mk_sasl *x, const struct exchange *e, struct mk_jid **out)
{
	const char *at = strchr(e->user, '@');

	return at == NULL ? -MK_EJID : mk_jid_make((struct mk_str){ e->user, (size_t)(at - e->user) },
		mk_sasl_domain(x), MK_STR_NONE, out);
}

static enum mk_sasl_result fetch_keys(struct mk_inst *i, struct mk_sasl *x, struct mk_store *st)
{
	struct exchange *e = mk_sasl_state(x);
	struct mk_jid *user = NULL;

	if (e->phase != WANTS_KEYS || user_of(x, e, &user) < 0)
		return malformed(i, x);
	enum mk_auth_answer answer = mk_account_scram_long(st, user, e->hash, &e->known);
	bool is_unknown = e->known.keys.is_fake && mk_workaround(i, &wa_unknown_name) &&
		!mk_credentials_exist(st, user);
	mk_jid_unref(&user);
	if (answer == MK_AUTH_ELSEWHERE)
		return MK_SASL_JOB;
	if (answer == MK_AUTH_LATER)
		return refused(i, x, "temporary-auth-failure");
	if (is_unknown)
		return refused(i, x, "not-authorized");
	return challenge(x, e);
}

/* ---- the last step --------------------------------------------------------------------- */

struct proof { enum mk_hash hash; struct mk_str said; const uint8_t *client; uint8_t server[64]; };

/* Whether the proof fits, and what we prove in turn (RFC 5802 3). */
static bool verify(void *proof, const struct mk_scram_keys *k)
{
	struct proof *p = proof;
	size_t n = mk_hash_len(p->hash);
	uint8_t key[64], stored[64];

	mk_hmac(p->hash, k->stored_key, n, p->said.p, p->said.n, key);
	for (size_t b = 0; b < n; b++)
		key[b] ^= p->client[b];
	mk_hash_digest(p->hash, key, n, stored);
	explicit_bzero(key, sizeof key);
	if (!mk_equal_ct(stored, k->stored_key, n) || k->is_fake)
		return false;
	mk_hmac(p->hash, k->server_key, n, p->said.p, p->said.n, p->server);
	return true;
}

/* st NULL: with the account's own keys; otherwise with those of its further passwords. */
static enum mk_sasl_result final(struct mk_inst *i, struct mk_sasl *x, struct exchange *e,
	struct mk_str data, struct mk_store *st)
{
	struct mk_arena *a = mk_sasl_arena(x);
	size_t n = mk_hash_len(e->hash);
	struct mk_jid *user = NULL;
	struct final f;

	if (!final_read(data, &f))
		return malformed(i, x);
	uint8_t *proof = mk_arena_alloc(a, 3 * (f.proof.n / 4) + 1);
	void *binding = mk_arena_alloc(a, 3 * (f.binding.n / 4) + 1);
	if (mk_base64_decode(proof, f.proof.p, f.proof.n) != (int)n ||
	    mk_base64_decode(binding, f.binding.p, f.binding.n) < 0)
		return mk_workaround(i, &wa_bad_proof) ? refused(i, x, "not-authorized") : malformed(i, x);
	char *said = mk_arena_alloc(a, e->said.n + f.without_proof.n);
	struct proof p = { e->hash, { said, e->said.n + f.without_proof.n }, proof, { 0 } };
	put(put(said, e->said), f.without_proof);
	/* Otherwise the time of a refusal would tell whether the guess was right. */
	bool ok = st == NULL && !mk_sasl_takes_only_saved(x) && verify(&p, &e->known.keys);
	explicit_bzero(&e->known.keys, sizeof e->known.keys);
	const char *mismatch = !mk_str_eq(f.nonce, e->nonce) ? "wrong nonce"
	                     : !mk_str_eq(f.binding, e->binding) ? "wrong channel binding" : NULL;
	if (mismatch != NULL) {
		protocol_error(x, mismatch);
		return refused(i, x, "not-authorized");
	}
	if (!ok && st == NULL)
		return mk_credentials_are_enabled(mk_sasl_domain(x)) ? MK_SASL_JOB
			: refused(i, x, "not-authorized");
	if (user_of(x, e, &user) < 0)
		return refused(i, x, "not-authorized");
	enum mk_auth_answer r = ok ? MK_AUTH_YES : mk_sasl_credential_scram(x, st, user, e->hash, verify, &p);
	ok = r == MK_AUTH_YES && mk_sasl_user(x, user) == 0;
	mk_jid_unref(&user);
	if (!ok)
		return refused(i, x, r == MK_AUTH_LATER ? "temporary-auth-failure" : "not-authorized");
	struct mk_str v = base64_str(a, p.server, n);
	char *say = mk_arena_alloc(a, 2 + v.n);
	put(put(say, MK_STR("v=")), v);
	mk_sasl_say(x, (struct mk_str){ say, 2 + v.n });
	mk_metric_add(i, M_LOGINS, 1);
	if (e->is_plus)
		mk_metric_add(i, M_BOUND, 1);
	return MK_SASL_OK;
}

static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	struct exchange *e = mk_sasl_state(x);

	return e->phase == WANTS_FINAL ? final(i, x, e, data, st) : fetch_keys(i, x, st);
}

static enum mk_sasl_result step(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	bool has_data, enum mk_hash h, bool plus)
{
	struct exchange *e = mk_sasl_state(x);

	e->hash = (uint8_t)h;
	e->is_plus = plus;
	if (e->phase == WANTS_FINAL)
		return final(i, x, e, data, NULL);
	if (e->phase == WANTS_FIRST && has_data)
		return first(i, x, e, data);
	if (e->phase == WANTS_FIRST) {
		/* Asked for by an empty challenge (RFC 4422 5.1). */
		mk_sasl_say(x, MK_STR(""));
		return MK_SASL_CONTINUE;
	}
	return malformed(i, x);
}

/* ---- the mechanisms ----------------------------------------------------------------------- */

/* A binding counts for more than the best hash. */
#define SCRAMS(X) \
	X(MK_SHA1, "SCRAM-SHA-1", 20) X(MK_SHA224, "SCRAM-SHA-224", 30) \
	X(MK_SHA256, "SCRAM-SHA-256", 40) X(MK_SHA384, "SCRAM-SHA-384", 50) \
	X(MK_SHA512, "SCRAM-SHA-512", 60)

#define STEPS(h, name, strength) \
	static enum mk_sasl_result step_##h(struct mk_inst *i, struct mk_sasl *x, \
		struct mk_str data, bool has_data) \
	{ return step(i, x, data, has_data, h, false); } \
	static enum mk_sasl_result step_plus_##h(struct mk_inst *i, struct mk_sasl *x, \
		struct mk_str data, bool has_data) \
	{ return step(i, x, data, has_data, h, true); }
SCRAMS(STEPS)

#define MECH(h, mech_name, mech_strength, plus_flag, fn) \
	{ .size = sizeof(struct mk_mech), .flags = MK_MECH_SCRAM | (plus_flag), \
	  .name = mech_name, .strength = mech_strength, .hash = h, \
	  .state_bytes = sizeof(struct exchange), .step = fn, .step_stored = step_stored },
#define MECHS(h, name, strength) \
	MECH(h, name, strength, 0, step_##h) \
	MECH(h, name "-PLUS", 100 + strength, MK_MECH_BINDING, step_plus_##h)
static const struct mk_mech mechs[] = { SCRAMS(MECHS) };

static const struct mk_metric
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Logins by SCRAM." },
	bound = { sizeof(struct mk_metric), MK_COUNTER, "bound_total",
		"Logins by SCRAM with channel binding." },
	failed = { sizeof(struct mk_metric), MK_COUNTER, "failed_total", "Logins refused." },
	malformed_ones = { sizeof(struct mk_metric), MK_COUNTER, "malformed_total",
		"Messages that break RFC 5802." },
	downgraded = { sizeof(struct mk_metric), MK_COUNTER, "downgraded_total",
		"Logins refused because the client did not see all channel bindings that the "
		"server offered." };
static const struct mk_metric *const metrics[] = {
	[M_LOGINS] = &logins, [M_BOUND] = &bound, [M_FAILED] = &failed,
	[M_MALFORMED] = &malformed_ones, [M_DOWNGRADED] = &downgraded, NULL
};

static int start(struct mk_inst *i)
{
	int r = 0;

	for (size_t m = 0; m < sizeof mechs / sizeof *mechs && r == 0; m++)
		r = mk_mech_add(i, &mechs[m]);
	return r;
}

MK_PLUGIN(scram, "scram",
	.version = "1.0",
	.summary = "SCRAM-SHA-1 to -512, with and without channel binding (RFC 5802, RFC 7677)",
	.license = "BSD-2-Clause",
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.metrics = metrics,
	.workarounds = workarounds,
	.start = start)
