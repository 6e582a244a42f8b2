/*
 * account/cache.c - the cache of login credentials
 *
 * Any thread may read it: buckets are short lists, with a mutex for each 64th of them. An entry holds
 * what one user needs for one kind of login, in about 100 bytes, and is wiped on eviction. Users
 * who do not exist have entries, too: otherwise their answers would take longer than others'
 * (S-08). Those entries have their own limit, so that they never evict real users.
 *
 * The SCRAM keys of a first login are cached only in an empty bucket, so that a crowd of clients who
 * stay connected takes little memory. Otherwise that login leaves a two-byte marker for the second.
 */
#include "account/inner.h"

#include <pthread.h>

#include "base/assert.h"
#include "jid/jid.h"
#include "store/batched.h"
#include "base/ban.h"

#define BUCKETS  4096u
#define WAYS     32u           /* 131,072 entries in all, then the oldest goes */
#define FAKES    8u            /* ways reserved for nonexistent users */
#define LOCKS    64u

struct entry {
	struct entry *older;
	uint32_t until;                /* seconds, monotonic                    */
	uint16_t tag : 15;             /* a part of the bare JID's hash         */
	uint16_t is_fake : 1;
	uint8_t data_n, kind;
	char bytes[];                  /* the data, then the bare JID and a NUL */
};
_Static_assert(sizeof(struct entry) <= 16, "an idle session needs more memory");
static struct entry *cache[BUCKETS];
static uint16_t seen[BUCKETS][WAYS];   /* parts of hashes, under the bucket's lock */
static struct {
	pthread_mutex_t m;
	/* Grows with each forget: what was read from a source before one is not
	 * put into the cache after it. */
	uint64_t forgets;
	char pad[64 - (sizeof(pthread_mutex_t) + sizeof(uint64_t)) % 64];
} lock[LOCKS] = { [0 ... LOCKS - 1] = { .m = PTHREAD_MUTEX_INITIALIZER } };

static inline unsigned bucket_of(const struct mk_jid *u) { return u->bare_hash % BUCKETS; }
static inline uint32_t seconds(void) { return (uint32_t)(mk_now_usec() / 1000000); }
static inline unsigned tag_of(const struct mk_jid *u) { return (unsigned)(u->bare_hash >> 49); }

/* A verifier is derived from the address too, so its entry need not store that. */
static bool has_jid(unsigned kind) { return kind != MK_CACHED_VERIFIER; }

/* The next older entry takes its place. */
static void entry_free(struct entry **at)
{
	struct entry *e = *at;

	*at = e->older;
	explicit_bzero(e, sizeof *e + e->data_n + (has_jid(e->kind) ? strlen(e->bytes + e->data_n) : 0));
	mk_free(e);
}

static bool entry_is(const struct entry *e, const struct mk_jid *u, unsigned kind)
{
	return e->tag == tag_of(u) && e->kind == kind &&
		(!has_jid(kind) || mk_str_eqz(mk_jid_bare(u), e->bytes + e->data_n));
}

/* Under the lock: the place of u's entry, or else the end of its bucket. Frees expired entries on the way. */
static struct entry **find(const struct mk_jid *u, unsigned kind)
{
	struct entry **at = &cache[bucket_of(u)];
	uint32_t now = seconds();

	while (*at != NULL)
		if ((int32_t)((*at)->until - now) <= 0)
			entry_free(at);
		else if (entry_is(*at, u, kind))
			break;
		else
			at = &(*at)->older;
	return at;
}

/* Copies at most `room` bytes of the entry to out. Returns their number, or 0 on a miss. */
size_t mk_login_cache_get(const struct mk_jid *u, unsigned kind, void *out, size_t room)
{
	unsigned b = bucket_of(u);
	const struct entry *e;
	size_t n = 0;

	pthread_mutex_lock(&lock[b % LOCKS].m);
	if ((e = *find(u, kind)) != NULL) {
		mk_assert(e->data_n <= room);
		memcpy(out, e->bytes, e->data_n);
		n = e->data_n;
	}
	pthread_mutex_unlock(&lock[b % LOCKS].m);
	return n;
}

/* To be taken before a source is asked. */
uint64_t mk_login_cache_ticket(const struct mk_jid *u)
{
	unsigned l = bucket_of(u) % LOCKS;
	uint64_t t;

	pthread_mutex_lock(&lock[l].m);
	t = lock[l].forgets;
	pthread_mutex_unlock(&lock[l].m);
	return t;
}

/* Whether u was seen before, or its bucket is empty. Hash collisions give false positives. */
static bool admits_keys(const struct mk_jid *u, unsigned kind, bool fake)
{
	unsigned b = bucket_of(u), first = fake ? 0 : FAKES, places = fake ? FAKES : WAYS - FAKES;
	uint16_t *at = &seen[b][first + ((u->bare_hash >> 32) + kind) % places];
	uint16_t mark = (uint16_t)((u->bare_hash >> 48) + kind);
	bool admits;

	pthread_mutex_lock(&lock[b % LOCKS].m);
	admits = *at == mark || find(u, kind) == &cache[b];
	if (!admits)
		*at = mark;
	pthread_mutex_unlock(&lock[b % LOCKS].m);
	return admits;
}

/* Under the lock: evicts the oldest entry of a real user, or of a nonexistent one, if there are too many. */
static void trim(struct entry **at, bool fake)
{
	unsigned left = fake ? FAKES : WAYS - FAKES;

	for (; *at != NULL; at = &(*at)->older)
		if ((*at)->is_fake == fake && left-- == 0) {
			entry_free(at);
			return;
		}
}

static void put(const struct mk_jid *u, unsigned kind, bool fake, const void *data, size_t n,
	uint64_t ticket, uint32_t seconds_left)
{
	unsigned b = bucket_of(u);

	if (n > UINT8_MAX)             /* keys of SHA-512 with a long salt are read each time */
		return;
	struct entry *e = mk_alloc(sizeof *e + n + (has_jid(kind) ? u->bare_n + 1u : 0));
	*e = (struct entry){ .until = seconds() + seconds_left, .tag = tag_of(u) & 0x7fff, .is_fake = fake,
		.data_n = (uint8_t)n, .kind = (uint8_t)kind };
	memcpy(e->bytes, data, n);
	if (has_jid(kind))
		memcpy(e->bytes + n, u->text, u->bare_n);
	pthread_mutex_lock(&lock[b % LOCKS].m);
	if (lock[b % LOCKS].forgets == ticket) {
		struct entry **former = find(u, kind);

		if (*former != NULL)
			entry_free(former);
		e->older = cache[b];
		cache[b] = e;
		trim(&cache[b], fake);
	} else {
		entry_free(&e);
	}
	pthread_mutex_unlock(&lock[b % LOCKS].m);
}

void mk_login_cache_put(const struct mk_jid *u, unsigned kind, bool fake, const void *data,
	size_t n, uint64_t ticket)
{
	put(u, kind, fake, data, n, ticket, MK_CACHE_SECONDS);
}

void mk_login_cache_put_for(const struct mk_jid *u, unsigned kind, const void *data, size_t n,
	uint64_t ticket, uint32_t seconds_left)
{
	put(u, kind, false, data, n, ticket, seconds_left);
}

void mk_login_cache_put_keys(const struct mk_jid *u, unsigned kind, bool fake, const void *data,
	size_t n, uint64_t ticket, uint32_t seconds_left)
{
	if (seconds_left != 0 && admits_keys(u, kind, fake))
		put(u, kind, fake, data, n, ticket, seconds_left);
}

/* Under the lock. */
static void free_entries_of(const struct mk_jid *u, bool keeps_verifier)
{
	for (struct entry **at = &cache[bucket_of(u)]; *at != NULL;)
		if (entry_is(*at, u, (*at)->kind) && !(keeps_verifier && (*at)->kind == MK_CACHED_VERIFIER))
			entry_free(at);
		else
			at = &(*at)->older;
}

void mk_account_forget(const struct mk_jid *u)
{
	unsigned b = bucket_of(u);

	mk_batched_reads_forget();
	pthread_mutex_lock(&lock[b % LOCKS].m);
	lock[b % LOCKS].forgets++;
	free_entries_of(u, false);
	pthread_mutex_unlock(&lock[b % LOCKS].m);
}

void mk_account_forget_all(void)
{
	mk_batched_reads_forget();
	for (unsigned l = 0; l < LOCKS; l++) {
		pthread_mutex_lock(&lock[l].m);
		lock[l].forgets++;
		for (unsigned b = l; b < BUCKETS; b += LOCKS)
			while (cache[b] != NULL)
				entry_free(&cache[b]);
		pthread_mutex_unlock(&lock[l].m);
	}
}

/* A password was right that wasn't in the cache: a source that keeps keys of it may
 * have new ones. What the caller knows is newer than that. */
void mk_login_cache_forget_keys(const struct mk_jid *u, uint64_t *ticket)
{
	unsigned b = bucket_of(u);

	pthread_mutex_lock(&lock[b % LOCKS].m);
	if (lock[b % LOCKS].forgets++ == *ticket)
		++*ticket;
	free_entries_of(u, true);
	pthread_mutex_unlock(&lock[b % LOCKS].m);
}

/* iterations, is_fake, salt_n, salt, stored key, server key. */
#define PACKED_HEAD MK_PACKED_HEAD

size_t mk_keys_pack(const struct mk_scram_long *l, uint8_t *p)
{
	const struct mk_scram_keys *k = &l->keys;
	size_t n = mk_hash_len(k->hash);

	memcpy(p, &k->iterations, 4);
	p[4] = k->is_fake;
	p[5] = k->salt_n;
	p += PACKED_HEAD;
	memcpy(p, l->salt, k->salt_n);
	memcpy(p + k->salt_n, k->stored_key, n);
	memcpy(p + k->salt_n + n, k->server_key, n);
	return PACKED_HEAD + k->salt_n + 2 * n;
}

bool mk_account_scram_long_cached(const struct mk_jid *user, enum mk_hash h, struct mk_scram_long *l)
{
	uint8_t packed[MK_PACKED_MAX], *p = packed + PACKED_HEAD;
	struct mk_scram_keys *out = &l->keys;
	size_t n = mk_hash_len(h);

	if (mk_login_cache_get(user, h, packed, sizeof packed) == 0)
		return false;
	memset(l, 0, sizeof *l);
	out->hash = (uint8_t)h;
	memcpy(&out->iterations, packed, 4);
	out->is_fake = packed[4] != 0;
	mk_account_hears(out->is_fake ? (enum mk_auth_answer)packed[4] : MK_AUTH_YES);
	out->salt_n = packed[5];
	memcpy(l->salt, p, out->salt_n);
	memcpy(out->salt, p, out->salt_n < sizeof out->salt ? out->salt_n : sizeof out->salt);
	memcpy(out->stored_key, p + out->salt_n, n);
	memcpy(out->server_key, p + out->salt_n + n, n);
	explicit_bzero(packed, sizeof packed);
	return true;
}

/* The verifier is valid only in this process. Returns false if the password is too long. */
bool mk_verifier_make(const struct mk_jid *u, struct mk_str password, uint8_t out[32])
{
	char b[2048 + 1 + MK_PASSWORD_MAX];
	size_t n = u->bare_n;

	if (n > 2048 || password.n > MK_TOKEN_MAX || password.n == 0)
		return false;
	memcpy(b, u->text, n);
	b[n++] = '\0';
	if (password.n > MK_PASSWORD_MAX) {
		/* The digested form contains a NUL, so it can't equal any password. */
		b[n++] = '\0';
		mk_hash_digest(MK_SHA512, password.p, password.n, b + n);
		n += mk_hash_len(MK_SHA512);
	} else {
		memcpy(b + n, password.p, password.n);
		n += password.n;
	}
	mk_hmac(MK_SHA256, mk_secret_of_verifiers(), MK_SECRET_LEN, b, n, out);
	explicit_bzero(b, n);
	return true;
}

int mk_account_plain_cached(const struct mk_jid *user, struct mk_str password)
{
	uint8_t tried[32], known[MK_VERIFIER_LEN];

	/* Hash first, so that timing does not reveal who is cached. */
	if (!mk_verifier_make(user, password, tried))
		return 0;
	return mk_login_cache_get(user, MK_CACHED_VERIFIER, known, sizeof known) == sizeof known &&
		mk_equal_ct(tried, known, sizeof known);
}
