/*
 * account/account.c - authentication: asks a host type's credential sources in order
 *
 * All lookups run in jobs.
 */
#include "account/inner.h"

#include <meerkat/login.h>
#include <pthread.h>
#include <stdatomic.h>

#include "account/credential.h"
#include "account/person.h"
#include "base/assert.h"
#include "base/metric.h"
#include "jid/jid.h"
#include "base/ban.h"

/* ---- how many passwords are hashed ------------------------------------------------ */

static struct {
	pthread_mutex_t m;
	int64_t rate, milli;           /* per second; tokens left, thousandths  */
	mk_usec last;
} hashing = { .m = PTHREAD_MUTEX_INITIALIZER };

void mk_account_set_hash_rate(int64_t per_second)
{
	pthread_mutex_lock(&hashing.m);
	hashing.rate = per_second;
	hashing.milli = per_second * 1000;
	hashing.last = mk_now_usec();
	pthread_mutex_unlock(&hashing.m);
}

static void count(_Atomic uint32_t *id, const char *name, const char *help)
{
	if (atomic_load_explicit(id, memory_order_relaxed) == 0)
		atomic_store(id, mk_metric_id(name, help, MK_COUNTER, NULL));
	mk_metric_bump(atomic_load_explicit(id, memory_order_relaxed), 1);
}

static bool may_hash(void)
{
	static _Atomic uint32_t done, refused;
	bool ok = true;

	pthread_mutex_lock(&hashing.m);
	if (hashing.rate > 0) {
		mk_usec now = mk_now_usec(), most = 1000000;
		mk_usec passed = now - hashing.last < most ? now - hashing.last : most;
		/* If the interval earns less than one unit, it carries over to the next call. */
		int64_t more = passed * hashing.rate / 1000;
		if (more > 0) {
			hashing.last = now;
			hashing.milli += more;
			if (hashing.milli > hashing.rate * 1000)
				hashing.milli = hashing.rate * 1000;
		}
		ok = hashing.milli >= 1000;
		if (ok)
			hashing.milli -= 1000;
	}
	pthread_mutex_unlock(&hashing.m);
	if (ok)
		count(&done, "meerkat_auth_hashes_total", "Passwords hashed for a login.");
	else
		count(&refused, "meerkat_auth_hashes_refused_total",
			"Logins put off because too many passwords were to be hashed.");
	return ok;
}

static _Thread_local enum mk_auth_answer heard = MK_AUTH_YES;

void mk_account_hears(enum mk_auth_answer a) { heard = a; }

enum mk_auth_answer mk_account_heard(void)
{
	enum mk_auth_answer a = heard;

	heard = MK_AUTH_YES;
	return a;
}

static _Thread_local bool is_no_guess;

void mk_login_is_no_guess(void) { is_no_guess = true; }

bool mk_login_was_no_guess(void)
{
	const bool was = is_no_guess;

	is_no_guess = false;
	return was;
}

/* ---- asking the sources ------------------------------------------------------------ */

static _Thread_local int64_t remember_ms;

void mk_account_remember(int64_t ms) { remember_ms = ms > 0 ? ms : 0; }

/* How long the answer to the current question may be cached. */
static uint32_t remembered_seconds(void)
{
	return remember_ms / 1000 < MK_CACHE_SECONDS ? (uint32_t)(remember_ms / 1000) : MK_CACHE_SECONDS;
}

enum mk_auth_answer mk_account_exists_in(const struct mk_dispatch *d, struct mk_store *st,
	const struct mk_jid *user)
{
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;
	uint64_t ticket = mk_login_cache_ticket(user);
	uint8_t yes;

	for (uint32_t i = 0; i < d->source_count && a == MK_AUTH_UNKNOWN; i++) {
		struct mk_inst *inst = d->sources[i].inst;
		if (inst->has_own_pool && mk_login_cache_get(user, MK_CACHED_EXISTS, &yes, sizeof yes) != 0)
			return MK_AUTH_YES;
		if (mk_source_enter(inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return MK_AUTH_LATER;
		a = d->sources[i].s->exists(inst, st, user);
		mk_source_leave(inst);
		if (a == MK_AUTH_YES)
			mk_person_found(d, d->sources[i].s, user, ticket);
		if (a == MK_AUTH_YES && inst->has_own_pool)
			mk_login_cache_put(user, MK_CACHED_EXISTS, false, "y", 1, ticket);
	}
	return a;
}

enum mk_auth_answer mk_account_exists(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);

	return d != NULL ? mk_account_exists_in(d, st, user) : MK_AUTH_UNKNOWN;
}

static bool tells_keys(const struct mk_source *s)
{
	return s->keys != NULL;
}

static bool has_keys(const struct mk_source *s)
{
	return s->scram != NULL || tells_keys(s);
}

static enum mk_auth_answer keys_of(struct mk_inst *i, const struct mk_source *s, struct mk_store *st,
	const struct mk_jid *user, enum mk_hash h, struct mk_scram_long *out)
{
	struct mk_str all = MK_STR_NONE;
	enum mk_auth_answer a;

	if (!tells_keys(s)) {
		a = s->scram(i, st, user, h, &out->keys);
		memcpy(out->salt, out->keys.salt, sizeof out->keys.salt);
		return a;
	}
	a = s->keys(i, st, user, &all);
	if (a != MK_AUTH_YES)
		return a;
	int r = mk_scram_keys_find_long(all, h, out);
	if (r < 0)
		out->keys.iterations = 0;
	return r != 0 ? MK_AUTH_YES : MK_AUTH_NO;
}

/* A source's answer is not taken on trust: its table may be damaged. */
static enum mk_auth_answer ask_scram(struct mk_inst *i, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, enum mk_hash h, struct mk_scram_long *out)
{
	enum mk_auth_answer a = keys_of(i, s, st, user, h, out);

	if (a != MK_AUTH_YES || (out->keys.iterations > 0 && out->keys.hash == h &&
	    out->keys.salt_n <= (tells_keys(s) ? sizeof out->salt : sizeof out->keys.salt)))
		return a;
	mk_log(i, MK_ERROR, "a credential source returned invalid keys", "user=%s", mk_jid_full(user));
	return MK_AUTH_LATER;
}

enum mk_auth_answer mk_account_scram_long(struct mk_store *st, const struct mk_jid *user,
	enum mk_hash h, struct mk_scram_long *out)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;
	uint64_t ticket = mk_login_cache_ticket(user);
	const struct mk_source *finder = NULL;
	struct mk_scram_long k = { 0 };
	int64_t stamp = 0;
	bool moved;

	if (d == NULL)
		return MK_AUTH_UNKNOWN;
	remember_ms = INT64_MAX;
	for (uint32_t i = mk_source_first(d, MK_ASKS_SCRAM, &moved);
	     i < d->source_count && a == MK_AUTH_UNKNOWN; i++) {
		if (!has_keys(d->sources[i].s))
			continue;
		a = mk_source_enter(d->sources[i].inst, MK_ASKS_SCRAM);
		if (a != MK_AUTH_YES)
			return a;
		mk_reported_stamp();
		a = ask_scram(d->sources[i].inst, d->sources[i].s, st, user, h, &k);
		stamp = mk_reported_stamp();
		mk_source_leave(d->sources[i].inst);
		if (a == MK_AUTH_YES)
			finder = d->sources[i].s;
	}
	if (a == MK_AUTH_YES) {
		k.keys.is_fake = 0;
	} else if (a == MK_AUTH_UNKNOWN || a == MK_AUTH_NO) {
		mk_scram_fake(user, h, &k.keys);
		memcpy(k.salt, k.keys.salt, sizeof k.keys.salt);
		k.keys.is_fake = (uint8_t)a;
		/* They keep their salts when the settings, the sources or the server's secret change. */
		if (mk_credentials_salt(st, user, &k) < 0)
			a = MK_AUTH_LATER;
	}
	mk_account_hears(a);
	if (a != MK_AUTH_LATER) {
		uint8_t packed[MK_PACKED_MAX];
		*out = k;
		mk_login_cache_put_keys(user, h, k.keys.is_fake, packed, mk_keys_pack(&k, packed), ticket,
			remembered_seconds());
		explicit_bzero(packed, sizeof packed);
	}
	if (finder != NULL) {
		mk_person_found(d, finder, user, ticket);
		mk_person_compare(finder, st, user, stamp);
	}
	explicit_bzero(&k, sizeof k);
	return a;
}

enum mk_auth_answer mk_account_scram(struct mk_store *st, const struct mk_jid *user,
	enum mk_hash h, struct mk_scram_keys *out)
{
	struct mk_scram_long l = { 0 };
	enum mk_auth_answer a = mk_account_scram_long(st, user, h, &l);

	if (a == MK_AUTH_YES && l.keys.salt_n > sizeof out->salt)
		a = MK_AUTH_NO;
	if (a == MK_AUTH_YES)
		*out = l.keys;
	explicit_bzero(&l, sizeof l);
	return a;
}

void mk_scram_fake(const struct mk_jid *user, enum mk_hash h, struct mk_scram_keys *out)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	uint8_t mac[64];
	char b[16 + 2048];
	size_t name_n = strlen(mk_hash_name(h)), n = mk_jid_bare(user).n;

	memset(out, 0, sizeof *out);
	out->hash = (uint8_t)h;
	out->is_fake = 1;
	out->iterations = MK_SCRAM_ITERATIONS;
	if (d != NULL)
		MK_EACH_SOURCE(i, d) {
			const struct mk_source *s = d->sources[i].s;
			if (s->has_scram == NULL || !s->has_scram(d->sources[i].inst, h))
				continue;
			if (s->iterations != NULL)
				out->iterations = s->iterations(d->sources[i].inst, h);
			break;
		}
	mk_assert(1 + name_n + 1 + n <= sizeof b);
	memcpy(b + 1, mk_hash_name(h), name_n);
	b[1 + name_n] = '\0';
	memcpy(b + 2 + name_n, user->text, n);
	/* Three independent values of one key: told apart by their first byte. */
	b[0] = 's';
	mk_hmac(MK_SHA256, mk_account_secret(), MK_SECRET_LEN, b, 2 + name_n + n, mac);
	out->salt_n = 16;
	memcpy(out->salt, mac, 16);
	b[0] = 'k';
	mk_hmac(MK_SHA512, mk_account_secret(), MK_SECRET_LEN, b, 2 + name_n + n, mac);
	memcpy(out->stored_key, mac, mk_hash_len(h));
	b[0] = 'v';
	mk_hmac(MK_SHA512, mk_account_secret(), MK_SECRET_LEN, b, 2 + name_n + n, mac);
	memcpy(out->server_key, mac, mk_hash_len(h));
}

static bool is_right(struct mk_str password, const struct mk_scram_keys *k, const uint8_t *salt)
{
	struct mk_scram_keys tried = { .hash = k->hash };
	uint8_t salted[64];

	mk_pbkdf2(k->hash, password, salt, k->salt_n, k->iterations, salted);
	mk_scram_finish(salted, &tried);
	explicit_bzero(salted, sizeof salted);
	bool ok = mk_equal_ct(tried.stored_key, k->stored_key, mk_hash_len(k->hash));
	explicit_bzero(&tried, sizeof tried);
	return ok;
}

/* In this order a password is compared with stored keys. */
static const enum mk_hash by_preference[] = { MK_SHA256, MK_SHA512, MK_SHA1, MK_SHA384, MK_SHA224 };
#define HASHES (sizeof by_preference / sizeof *by_preference)

/* A password as its user typed it, and prepared (RFC 4013): empty if that prohibits it. */
struct password { struct mk_str typed, prepared; };

/* False if the password is empty after preparation: LDAP could take that for an unauthenticated bind
 * (RFC 4513 5.1.2). */
static bool password_read(struct mk_arena *a, struct mk_str typed, struct password *out)
{
	*out = (struct password){ typed, MK_STR_NONE };
	return mk_saslprep(a, typed, &out->prepared) < 0 || out->prepared.n != 0;
}

static void password_wipe(struct password *p)
{
	if (p->prepared.n != 0 && p->prepared.p != p->typed.p)
		explicit_bzero((char *)p->prepared.p, p->prepared.n);
}

/* First the hashes that the source has now, then those it may have had. */
static enum mk_auth_answer plain_by_keys(struct mk_inst *i, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, struct mk_str password, bool *hashed)
{
	struct mk_scram_long k = { 0 };
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;

	for (unsigned x = 0; x < 2 * HASHES; x++) {
		enum mk_hash h = by_preference[x % HASHES];
		bool has = s->has_scram == NULL || s->has_scram(i, h);
		if (has != (x < HASHES))
			continue;
		a = ask_scram(i, s, st, user, h, &k);
		if (a != MK_AUTH_NO)
			break;
	}
	if (a == MK_AUTH_YES) {
		*hashed = true;
		a = is_right(password, &k.keys, k.salt) ? MK_AUTH_YES : MK_AUTH_NO;
	}
	explicit_bzero(&k, sizeof k);
	return a;
}

/* After a right password: the keys that the source would make of it today, if the account lacks them. */
static void add_missing_keys(struct mk_inst *i, const struct mk_source *s, struct mk_store *st,
	const struct mk_jid *user, struct mk_str password)
{
	struct mk_str value = MK_STR_NONE;
	struct mk_scram_long k;

	if (!tells_keys(s) || s->add_keys == NULL || s->has_scram == NULL ||
	    s->keys(i, st, user, &value) != MK_AUTH_YES)
		return;
	for (size_t x = 0; x < HASHES; x++) {
		enum mk_hash h = by_preference[x];
		uint8_t made[MK_SCRAM_KEYS_MAX];

		if (!s->has_scram(i, h) || mk_scram_keys_find_long(value, h, &k) != 0)
			continue;
		int r = mk_scram_keys_make_for(st, user, 1u << h,
			s->iterations != NULL ? s->iterations(i, h) : MK_SCRAM_ITERATIONS, password, made);
		if (r > 0)
			r = mk_scram_keys_find((struct mk_str){ (char *)made, (size_t)r }, h, &k.keys) == 1
				? s->add_keys(i, st, user, &k.keys) : -MK_EINVAL;
		explicit_bzero(made, sizeof made);
		if (r == 0)
			mk_account_changed(user);
		else if (r != -MK_EEXIST)      /* the next login tries again */
			mk_log(i, MK_WARN, "new keys of an account could not be stored", "user=%s reason=%s",
				mk_jid_full(user), mk_strerror(-r));
	}
	explicit_bzero(&k, sizeof k);
}

static bool takes_typed(const struct mk_source *s)
{
	return s->plain_typed != NULL;
}

static size_t password_max(const struct mk_source *s)
{
	uint32_t most = takes_typed(s) ? s->password_max : 0;

	return most <= MK_PASSWORD_MAX ? MK_PASSWORD_MAX : most < MK_TOKEN_MAX ? most : MK_TOKEN_MAX;
}

static enum mk_auth_answer ask_plain(struct mk_inst *i, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, const struct password *p, bool *hashed)
{
	if (takes_typed(s) && p->typed.n <= password_max(s))
		return s->plain_typed(i, st, user, p->typed, p->prepared);
	/* Such a password can't have been set here. */
	if (p->prepared.n == 0 || (s->plain == NULL && !has_keys(s))) {
		enum mk_auth_answer a = s->exists(i, st, user);
		return a == MK_AUTH_YES ? MK_AUTH_NO : a;
	}
	return s->plain != NULL ? s->plain(i, st, user, p->prepared)
	                        : plain_by_keys(i, s, st, user, p->prepared, hashed);
}

/* ---- passwords ---------------------------------------------------------------------- */

static bool is_light(const struct mk_source *s)
{
	return s->flags & MK_SOURCE_LIGHT;
}

/* Whether it could be somebody's password at all. */
static bool has_right_size(const struct mk_dispatch *d, struct mk_str password)
{
	size_t most = MK_PASSWORD_MAX;

	MK_EACH_SOURCE(i, d)
		if (password_max(d->sources[i].s) > most)
			most = password_max(d->sources[i].s);
	return password.n != 0 && password.n <= most;
}

static void remember(const struct mk_jid *user, struct mk_str password, uint64_t ticket)
{
	const uint32_t seconds = remembered_seconds();
	uint8_t verifier[32];

	if (seconds == 0 || !mk_verifier_make(user, password, verifier))
		return;
	mk_login_cache_put_for(user, MK_CACHED_VERIFIER, verifier, MK_VERIFIER_LEN, ticket, seconds);
	explicit_bzero(verifier, sizeof verifier);
}

/* Hashes against fake keys, so that an unknown user takes as long as a known one. */
static void hash_for_nothing(const struct mk_dispatch *d, const struct mk_jid *user,
	struct mk_str password)
{
	enum mk_hash h = MK_SHA256;
	struct mk_scram_keys k;

	for (unsigned x = HASHES; x-- > 0; )
		MK_EACH_SOURCE(i, d)
			if (d->sources[i].s->has_scram != NULL &&
			    d->sources[i].s->has_scram(d->sources[i].inst, by_preference[x]))
				h = by_preference[x];
	mk_scram_fake(user, h, &k);
	(void)is_right(password, &k, k.salt);
}

enum mk_auth_answer mk_account_plain(struct mk_store *st, const struct mk_jid *user,
	struct mk_str password)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;
	uint64_t ticket = mk_login_cache_ticket(user);
	bool hashed = false, counted;
	struct password p;

	is_no_guess = false;
	if (d == NULL || !has_right_size(d, password) || mk_credential_is_password(password))
		return MK_AUTH_UNKNOWN;
	if (mk_account_plain_cached(user, password))
		return MK_AUTH_YES;
	/* A step that has moved to another pool was already counted. */
	uint32_t first = mk_source_first(d, MK_ASKS_PLAIN, &counted);
	if (!password_read(mk_store_arena(st), password, &p))
		return MK_AUTH_UNKNOWN;
	remember_ms = INT64_MAX;
	for (uint32_t i = first; i < d->source_count && a == MK_AUTH_UNKNOWN; i++) {
		const struct mk_source *s = d->sources[i].s;
		struct mk_inst *inst = d->sources[i].inst;
		if (s->plain == NULL && !has_keys(s) && !takes_typed(s))
			continue;
		if (!counted && !is_light(s)) {
			counted = true;
			if (!may_hash()) {
				a = MK_AUTH_LATER;
				break;
			}
		}
		a = mk_source_enter(inst, MK_ASKS_PLAIN);
		if (a != MK_AUTH_YES)
			break;
		mk_reported_stamp();
		a = ask_plain(inst, s, st, user, &p, &hashed);
		const int64_t stamp = mk_reported_stamp();
		if (a == MK_AUTH_YES && hashed)
			add_missing_keys(inst, s, st, user, p.prepared);
		mk_source_leave(inst);
		if (a == MK_AUTH_YES && (s->plain != NULL || takes_typed(s)) && has_keys(s))
			mk_login_cache_forget_keys(user, &ticket);
		if (a == MK_AUTH_YES) {
			mk_person_compare(s, st, user, stamp);
			a = mk_person_accepted(d, s, st, user, ticket);
		}
	}
	password_wipe(&p);
	if ((a == MK_AUTH_UNKNOWN || a == MK_AUTH_NO) && !hashed && counted)
		hash_for_nothing(d, user, password);
	if (a == MK_AUTH_YES)
		remember(user, password, ticket);
	mk_account_hears(a);
	return a;
}

/* ---- tokens and certificates ---------------------------------------------------------- */

/* What a question is about. */
struct about {
	struct mk_store *st;
	const struct mk_jid *user;
	struct mk_str domain, token, der;
	struct mk_jid **user_out;
};

static bool has_token(const struct mk_source *s) { return s->token != NULL; }
static enum mk_auth_answer ask_token(struct mk_inst *i, const struct mk_source *s, const struct about *q)
{
	return s->token(i, q->st, q->domain, q->token, q->user_out);
}

static bool has_certificate(const struct mk_source *s) { return s->certificate != NULL; }
static enum mk_auth_answer ask_certificate(struct mk_inst *i, const struct mk_source *s,
	const struct about *q)
{
	return s->certificate(i, q->st, q->user, q->der);
}

/* The first answer that is not MK_AUTH_UNKNOWN. */
static enum mk_auth_answer ask_in_turn(const struct mk_dispatch *d, enum mk_question question,
	bool (*has)(const struct mk_source *s),
	enum mk_auth_answer (*ask)(struct mk_inst *, const struct mk_source *, const struct about *),
	const struct about *q)
{
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;
	bool moved;

	for (uint32_t i = mk_source_first(d, question, &moved);
	     i < d->source_count && a == MK_AUTH_UNKNOWN; i++) {
		if (!has(d->sources[i].s))
			continue;
		a = mk_source_enter(d->sources[i].inst, question);
		if (a != MK_AUTH_YES)
			break;
		a = ask(d->sources[i].inst, d->sources[i].s, q);
		mk_source_leave(d->sources[i].inst);
	}
	mk_account_hears(a);
	return a;
}

enum mk_auth_answer mk_account_token(struct mk_store *st, struct mk_str domain, struct mk_str token,
	struct mk_jid **user_out)
{
	const struct mk_domain *d = mk_domain_find_any(domain.p, domain.n);
	const struct about q = { .st = st, .domain = domain, .token = token, .user_out = user_out };

	if (d == NULL || !atomic_load(&d->enabled) || token.n == 0 || token.n > MK_TOKEN_MAX)
		return MK_AUTH_UNKNOWN;
	return ask_in_turn(mk_dispatch(d->type), MK_ASKS_TOKEN, has_token, ask_token, &q);
}

enum mk_auth_answer mk_account_certificate(struct mk_store *st, const struct mk_jid *user,
	struct mk_str der)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	const struct about q = { .st = st, .user = user, .der = der };

	return d == NULL ? MK_AUTH_UNKNOWN
		: ask_in_turn(d, MK_ASKS_CERTIFICATE, has_certificate, ask_certificate, &q);
}
