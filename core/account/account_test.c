/*
 * account_test.c - sources asked in order, the cache, and what removal does
 *
 * Two sources and one domain, all in this file; what account.c needs of the rest of
 * the core is faked below, and so is the clock (--wrap).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>
#include "store/batched.h"
#include "account/activity.h"
#include "account/credential.h"
#include "account/missing_keys.h"
#include "session/walk.h"
#include "store/cursor.h"
#include <meerkat/credential.h>
#include <meerkat/full.h>
#include <meerkat/workaround.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "cache/cache.h"
#include "conf/node.h"
#include "domain/claim.h"
#include "jid/jid.h"
#include "account/account.h"
#include "account/erase.h"
#include "account/erasers.h"
#include "account/person.h"
#include "account/record.h"
#include "account/removal.h"
#include "session/erased.h"
#include "domain/region.h"
#include "account/rights.h"
#include "session/session.h"
#include "store/journal.h"
#include "store/store.h"

/* ---- the core around it --------------------------------------------------------- */

static mk_usec now_usec = 1000000;
mk_usec __wrap_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void) { return now_usec; }

/* By the kernel's clock it would take until the machine runs as long as the faked one says. */
bool __wrap_mk_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t until_usec);
bool __wrap_mk_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t until_usec)
{
	(void)cond;
	(void)lock;
	now_usec = until_usec;
	return false;
}

static struct mk_dispatch dispatch;
static struct mk_host_type type;
static struct mk_domain domain = { .type = &type };
static bool is_disabled;
static struct mk_arena *arena;
static char trail[512];                /* what happened, in order               */

static void note(const char *what)
{
	snprintf(trail + strlen(trail), sizeof trail - strlen(trail), "%s ", what);
}

struct mk_domain *mk_domain_find_any(const char *name, size_t n)
{
	return n == 11 && memcmp(name, "example.org", 11) == 0 ? &domain : NULL;
}

struct mk_domain *mk_domain_of(const struct mk_jid *j)
{
	struct mk_str d = mk_jid_domain(j);
	return is_disabled ? NULL : mk_domain_find_any(d.p, d.n);
}

bool mk_domain_workaround_at(const struct mk_jid *j, size_t index) { (void)j, (void)index; return false; }
struct mk_arena *mk_store_arena(struct mk_store *st) { (void)st; return arena; }
uint32_t mk_hashes_kept(struct mk_str name) { (void)name; return 0; }
int mk_credential_find(struct mk_store *st, const struct mk_jid *user, struct mk_credential_search *s)
{
	(void)st, (void)user, (void)s;
	return 0;
}

void mk_journal_forget_account(const struct mk_jid *user, int64_t until_ms) { (void)user, (void)until_ms; }

int mk_erasers_tell(struct mk_store *, const struct mk_jid *, enum mk_removal_reason) { return 0; }
int mk_region_reserve(struct mk_store *st, const struct mk_jid *user) { (void)st, (void)user; return 0; }
int mk_record_create(struct mk_store *st, const struct mk_jid *user) { (void)st, (void)user; return 0; }
void mk_activity_created(struct mk_store *st, const struct mk_source_account *a, uint32_t n, bool is_import)
{
	(void)st, (void)a, (void)n, (void)is_import;
}
void mk_person_found(const struct mk_dispatch *d, const struct mk_source *s, const struct mk_jid *user,
	uint64_t ticket)
{
	(void)d, (void)s, (void)user, (void)ticket;
}
enum mk_auth_answer mk_person_accepted(const struct mk_dispatch *d, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, uint64_t ticket)
{
	(void)d, (void)s, (void)st, (void)user, (void)ticket;
	return MK_AUTH_YES;
}
int mk_person_update(struct mk_store *st, const struct mk_jid *user, unsigned flags,
	struct mk_person_result *out)
{
	(void)st, (void)user, (void)flags;
	*out = (struct mk_person_result){ 0 };
	return 0;
}
int64_t mk_reported_stamp(void) { return 0; }
void mk_person_compare(const struct mk_source *s, struct mk_store *st, const struct mk_jid *user,
	int64_t stamp)
{
	(void)s, (void)st, (void)user, (void)stamp;
}
void mk_person_password_set(struct mk_store *st, const struct mk_jid *user) { (void)st, (void)user; }
enum mk_auth_answer mk_person_is_local(struct mk_store *st, const struct mk_jid *user)
{
	(void)st, (void)user;
	return MK_AUTH_UNKNOWN;
}
const struct mk_dispatch *mk_person_dispatch(const struct mk_jid *user) { (void)user; return NULL; }
bool mk_person_is_recorded(struct mk_store *st, const struct mk_jid *u) { (void)st, (void)u; return false; }
int mk_region_give_up_lost(struct mk_store *st, const struct mk_jid *u) { (void)st, (void)u; return 0; }
void mk_record_forget(const struct mk_jid *user) { (void)user; }
int mk_record_change(struct mk_store *st, const struct mk_jid *user, enum mk_record_change change)
{
	(void)st, (void)user, (void)change;
	return 0;
}
int mk_account_record(struct mk_store *st, const struct mk_jid *user, struct mk_account_record *out)
{
	(void)st, (void)user, (void)out;
	return 0;
}
int mk_record_end_clients(struct mk_store *st, const struct mk_jid *user, int64_t generation)
{
	(void)st, (void)user, (void)generation;
	return 0;
}
int mk_erased_mark(struct mk_store *st, const struct mk_jid *who) { (void)st, (void)who; return 0; }
_Thread_local bool mk_store_erases_domain;
int64_t mk_tombstone_now(void) { return mk_uid(); }
int64_t mk_fastest_clock_ms(void) { return mk_wall_ms(); }
static int begin_result, unfinished;
int mk_removal_begin(struct mk_store *st, const struct mk_jid *u) { (void)st, (void)u; return begin_result; }
int mk_import_abandon(struct mk_store *st, const struct mk_jid *user) { (void)st, (void)user; return 0; }
int mk_removal_end(struct mk_store *st, const struct mk_jid *user) { (void)st, (void)user; return 0; }
int mk_removal_is_unfinished(struct mk_store *st, const struct mk_jid *user)
{
	(void)st, (void)user;
	return unfinished;
}
void mk_reserve_begin(void) {}
void mk_reserve_end(void) {}
bool mk_storage_is_full(void) { return false; }
void mk_store_job_end(struct mk_store *st) { (void)st; }
void mk_rights_changed(const struct mk_jid *who, enum mk_change_reason reason) { (void)who, (void)reason; }
int mk_rights_revoke(struct mk_store *st, const struct mk_jid *who, enum mk_change_reason reason)
{
	(void)st, (void)who, (void)reason;
	return 0;
}

static int erase_result;
int mk_erase_removed(struct mk_store *st, const struct mk_jid *user, mk_usec began, bool handlers_ok,
	uint64_t *rows_out)
{
	(void)st, (void)began, (void)handlers_ok;
	(void)user;
	*rows_out = 7;
	note("erase");
	return erase_result;
}

/* The one row of the table of ended sessions. */
static struct mk_value ended[5];
const void *mk_cursor_open(struct mk_store *st, struct mk_cursor *c, size_t size, bool by_pages)
{
	static const struct mk_row row = { ended, 5, 1 };
	static const struct mk_rows page = { &row, 1, false };

	(void)st, (void)size;
	assert_ptr_equal(c->table, &mk_ended_table);
	return c->after->as.i >= ended[1].as.i ? NULL : by_pages ? (const void *)&page : &row;
}
const void *mk_cursor_next(const void *item) { (void)item; return NULL; }
void mk_cursor_close(void *item) { (void)item; }
struct mk_store *mk_scratch_open(struct mk_store *st) { return st; }
void mk_scratch_close(struct mk_store **st) { (void)st; }
_Thread_local struct mk_cancel mk_cancel;
void mk_batched_reads_forget(void) {}
enum mk_store_status mk_delete_range(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *count_out)
{
	(void)st, (void)t, (void)partition, (void)r;
	*count_out = 0;
	return MK_STORE_OK;
}

/* The one row of the table of suspended accounts. */
static struct mk_value stored[4];
static bool is_stored;
enum mk_store_status mk_put(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *row, uint64_t expect)
{
	(void)st;
	if (t == &mk_ended_table) {
		memcpy(ended, row, sizeof ended);
		note("ended");
		return MK_STORE_OK;
	}
	assert_string_equal(t->name, "account_suspended");
	assert_true(expect == MK_ANY);
	memcpy(stored, row, sizeof stored);
	is_stored = true;
	note("put");
	return MK_STORE_OK;
}
enum mk_store_status mk_delete(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *key)
{
	(void)st;
	(void)t;
	(void)key;
	is_stored = false;
	return MK_STORE_OK;
}

/* Its copy in memory. test_cluster_caches.py has the real one. */
static struct mk_value cached[4];
static char cached_key[100];
void mk_cache_bypass(struct mk_store *st, bool is_on) { (void)st, (void)is_on; }
void mk_table_cache_put(struct mk_table_cache *c, struct mk_str key, const struct mk_value *row)
{
	(void)c;
	snprintf(cached_key, sizeof cached_key, "%.*s", row != NULL ? (int)key.n : 0, key.p);
	if (row != NULL)
		memcpy(cached, row, sizeof cached);
}
int mk_table_cache_get(struct mk_table_cache *c, struct mk_str key, mk_cached_row_fn *fn, void *arg)
{
	(void)c;
	if (*cached_key == '\0' || (key.n != 0 && !mk_str_eqz(key, cached_key)))
		return 0;
	fn(arg, cached);
	return 1;
}
int mk_table_cache_refresh(struct mk_table_cache *c, struct mk_store *st, struct mk_str key)
{
	(void)st;
	mk_table_cache_put(c, key, is_stored ? stored : NULL);
	return 0;
}
int mk_table_cache_load(const struct mk_table_cache_spec *spec, struct mk_table_cache **c, struct mk_store *st)
{
	(void)spec;
	return mk_table_cache_refresh(*c, st, MK_STR("romeo@example.org"));
}

void (*mk_account_ends)(const struct mk_jid *user);
int64_t mk_session_credential(const struct mk_session *s) { (void)s; return 0; }
void mk_service_each(struct mk_inst *i, struct mk_str domain, const char *name, unsigned version,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg)
{
	(void)i, (void)domain, (void)name, (void)version, (void)fn, (void)arg;
}
unsigned mk_worker_count = 1;
static struct mk_worker *const worker = (struct mk_worker *)&mk_worker_count;
static struct mk_session sessions[2];
void mk_workers_call(void (*fn)(struct mk_worker *w, void *arg), void *arg) { fn(worker, arg); }
struct mk_worker *mk_home_of(const struct mk_jid *j) { (void)j; return worker; }
struct mk_entity *mk_entity_find(const struct mk_jid *j)
{
	static struct mk_entity entity;

	(void)j;
	return &entity;
}
void mk_entity_keep(struct mk_entity *e) { (void)e; }
void mk_entity_unkeep(struct mk_entity *e) { (void)e; }
uint32_t *mk_call_cursor(void) { return NULL; }
bool mk_entities_slice(uint32_t *cursor, bool (*fn)(struct mk_entity *e, void *arg), void *arg)
{
	(void)cursor, (void)fn, (void)arg;
	return true;
}
struct mk_session *mk_entity_sessions(const struct mk_entity *e) { (void)e; return &sessions[0]; }
struct mk_session *mk_session_next(const struct mk_session *s)
{
	return s == &sessions[0] ? &sessions[1] : NULL;
}
bool mk_session_is_open(const struct mk_session *s) { (void)s; return true; }
void mk_session_deliver(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to)
{
	(void)s;
	(void)st;
	(void)to;
	note("deliver");
}
void mk_session_close(struct mk_session *s, enum mk_close_reason why, const char *condition,
	const char *text)
{
	(void)s;
	assert_int_equal(why, MK_CLOSE_KICKED);
	assert_string_equal(condition, text != NULL ? "policy-violation" : "not-authorized");
	note("close");
}

static _Atomic unsigned entered;
static const struct mk_inst *stopping;
bool mk_inst_enter(struct mk_inst *i)
{
	if (i == stopping)
		return false;
	entered++;
	return true;
}
void mk_inst_leave(struct mk_inst *i) { (void)i; entered--; }

static const struct mk_pool *pool_here;        /* of the only thread         */
bool mk_in_pool(const struct mk_pool *p) { return p == pool_here; }

/* Some plugin's (mk_claim_open). */
bool mk_claim_any(const struct mk_jid *j, struct mk_claim_at *out)
{
	(void)out;
	return mk_str_eqz(mk_jid_local(j), "claimed");
}

/* ---- two sources ------------------------------------------------------------------- */

static struct source {
	struct mk_inst inst;
	struct { char user[32], password[32]; } users[4];
	bool is_away;
	_Atomic unsigned asked;
	void (*meanwhile)(void);       /* runs while the source is at work      */
} one, two;

static struct source *of(struct mk_inst *i)
{
	return (struct source *)((char *)i - offsetof(struct source, inst));
}

static int find(const struct source *s, const struct mk_jid *user)
{
	for (int i = 0; i < 4; i++)
		if (mk_str_eqz(mk_jid_local(user), s->users[i].user))
			return i;
	return -1;
}

static enum mk_auth_answer exists(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	(void)st;
	return of(i)->is_away ? MK_AUTH_LATER : find(of(i), user) >= 0 ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static enum mk_auth_answer scram(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	enum mk_hash h, struct mk_scram_keys *out)
{
	struct source *s = of(i);
	int at = find(s, user);

	(void)st;
	s->asked++;
	if (s->is_away)
		return MK_AUTH_LATER;
	if (at < 0)
		return MK_AUTH_UNKNOWN;
	if (h != MK_SHA1)
		return MK_AUTH_NO;
	mk_scram_derive(h, mk_strz(s->users[at].password), "0123456789abcdef", 16, 10, out);
	if (s->meanwhile != NULL)
		s->meanwhile();
	return MK_AUTH_YES;
}

static enum mk_auth_answer plain(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password)
{
	struct source *s = of(i);
	int at = find(s, user);

	(void)st;
	s->asked++;
	if (s->is_away)
		return MK_AUTH_LATER;
	if (at < 0)
		return MK_AUTH_UNKNOWN;
	return mk_str_eqz(password, s->users[at].password) ? MK_AUTH_YES : MK_AUTH_NO;
}

static int set_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	struct source *s = of(i);
	int at = find(s, user);

	(void)st;
	if (create && at >= 0)
		return -MK_EEXIST;
	if (!create && at < 0)
		return -MK_ENOENT;
	for (at = at >= 0 ? at : 0; create && s->users[at].user[0] != '\0'; at++)
		;
	snprintf(s->users[at].user, 32, "%.*s", (int)mk_jid_local(user).n, mk_jid_local(user).p);
	snprintf(s->users[at].password, 32, "%.*s", (int)password.n, password.p);
	return 0;
}

static int remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int at = find(of(i), user);

	(void)st;
	if (at < 0)
		return -MK_ENOENT;
	of(i)->users[at].user[0] = '\0';
	note("source");
	return 0;
}

static int list(struct mk_inst *i, struct mk_store *st, struct mk_str dom, struct mk_str after,
	uint32_t limit, struct mk_str **users_out)
{
	struct source *s = of(i);
	uint32_t n = 0;

	(void)st;
	(void)dom;
	*users_out = mk_arena_alloc(arena, 4 * sizeof **users_out);
	for (int at = 0; at < 4 && n < limit; at++)
		if (s->users[at].user[0] != '\0' &&
		    (after.n == 0 || strcmp(s->users[at].user, after.p) > 0))
			(*users_out)[n++] = mk_strz(s->users[at].user);
	return (int)n;
}

static int count_users(struct mk_inst *i, struct mk_store *st, struct mk_str dom, uint64_t *count_out)
{
	(void)st;
	(void)dom;
	*count_out = 0;
	for (int at = 0; at < 4; at++)
		*count_out += of(i)->users[at].user[0] != '\0';
	return 0;
}

static bool has_scram(struct mk_inst *i, enum mk_hash h) { (void)i; return h == MK_SHA1; }
static unsigned iterations(struct mk_inst *i, enum mk_hash h) { (void)i; (void)h; return 10; }

/* Knows passwords only, and lets nobody change them: a directory. */
static const struct mk_source asks_plain = { .size = sizeof asks_plain, .name = "one",
	.exists = exists, .plain = plain };
static const struct mk_source keeps_keys = { .size = sizeof keeps_keys, .name = "two",
	.exists = exists, .scram = scram, .set_password = set_password, .remove = remove_user,
	.list = list, .count = count_users, .has_scram = has_scram, .iterations = iterations };

static void account_removed(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	(void)i;
	(void)st;
	note(mk_jid_full(ev->jid));
}

/* ---- tests --------------------------------------------------------------------------- */

static struct mk_jid *juliet, *romeo, *nobody;
#define STORE ((struct mk_store *)NULL)

static int setup(void **state)
{
	static __typeof__(*dispatch.sources) sources[2];
	static struct mk_inst hook_inst;
	static struct mk_handler handler = { &hook_inst, (mk_any_fn *)account_removed, "hook", 0,
		MK_STORED };

	(void)state;
	sources[0].inst = &one.inst;
	sources[0].s = &asks_plain;
	sources[1].inst = &two.inst;
	sources[1].s = &keeps_keys;
	dispatch.sources = sources;
	dispatch.chain[MK_HOOK_account_removed][0] = (struct mk_chain){ &handler, 1 };
	atomic_init(&type.dispatch, &dispatch);
	mk_jid_parsez("juliet@example.org", &juliet);
	mk_jid_parsez("romeo@example.org", &romeo);
	mk_jid_parsez("nobody@example.org", &nobody);
	return 0;
}

static int before(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	memset(&one, 0, sizeof one);
	memset(&two, 0, sizeof two);
	snprintf(one.users[0].user, 32, "juliet");
	snprintf(one.users[0].password, 32, "rose");
	snprintf(two.users[0].user, 32, "romeo");
	snprintf(two.users[0].password, 32, "night");
	dispatch.source_count = 2;
	is_disabled = false;
	stopping = NULL;
	pool_here = NULL;
	erase_result = 0;
	trail[0] = '\0';
	arena = mk_arena_new();
	mk_account_set_hash_rate(0);
	/* All have been here before, so that their keys are kept. */
	mk_account_scram(STORE, romeo, MK_SHA1, &k);
	mk_account_scram(STORE, juliet, MK_SHA1, &k);
	mk_account_scram(STORE, nobody, MK_SHA1, &k);
	mk_account_forget_all();
	mk_account_heard();
	one.asked = two.asked = 0;
	return 0;
}

static int after(void **state)
{
	(void)state;
	assert_int_equal(entered, 0);
	mk_account_forget_all();
	mk_arena_free(&arena);
	return 0;
}

static enum mk_auth_answer log_in(const struct mk_jid *u, const char *password)
{
	return mk_account_plain(STORE, u, mk_strz(password));
}

static struct { char typed[64], prepared[64]; } got;
static enum mk_auth_answer plain_typed(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *user, struct mk_str typed, struct mk_str prepared)
{
	(void)i, (void)st, (void)user;
	snprintf(got.typed, sizeof got.typed, "%.*s", (int)typed.n, typed.p);
	snprintf(got.prepared, sizeof got.prepared, "%.*s", (int)prepared.n,
		prepared.n != 0 ? prepared.p : "");
	return MK_AUTH_YES;
}

static void test_a_source_may_get_passwords_as_they_were_typed(void **state)
{
	static const struct mk_source typed = { .size = sizeof typed, .name = "one",
		.exists = exists, .plain_typed = plain_typed };
	static const struct { const char *typed, *prepared; } cases[] = {
		{ "night", "night" }, { "10\xc2\xb5m", "10\xce\xbcm" },
		{ "a\xd7\xa9" "1", "" },         /* RFC 4013 2.4: prohibited        */
	};
	const struct mk_source *before = dispatch.sources[0].s;

	(void)state;
	dispatch.sources[0].s = &typed;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(log_in(juliet, cases[i].typed), MK_AUTH_YES);
		assert_string_equal(got.typed, cases[i].typed);
		assert_string_equal(got.prepared, cases[i].prepared);
		assert_int_equal(mk_account_plain_cached(juliet, mk_strz(cases[i].typed)), 1);
	}
	/* Prepared to nothing: a directory could take it for no password. */
	got.typed[0] = '\0';
	assert_int_equal(log_in(juliet, "\xc2\xad"), MK_AUTH_UNKNOWN);
	assert_string_equal(got.typed, "");
	dispatch.sources[0].s = before;
	/* The others get it prepared, or a user of theirs is refused. */
	assert_int_equal(log_in(romeo, "ni\xc2\xadght"), MK_AUTH_YES);
	assert_int_equal(log_in(romeo, "a\xd7\xa9" "1"), MK_AUTH_NO);
}

static int64_t remember_ms;
static enum mk_auth_answer token_typed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str typed, struct mk_str prepared)
{
	(void)i, (void)st, (void)user, (void)prepared;
	mk_account_remember(remember_ms);
	return typed.p[0] == 't' ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static enum mk_auth_answer token_of(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct mk_str token, struct mk_jid **user_out)
{
	(void)i, (void)st;
	return token.p[0] == 't' && mk_jid_make(MK_STR("juliet"), domain, MK_STR_NONE, user_out) == 0
		? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

static void test_tokens_in_the_place_of_passwords(void **state)
{
	static const struct mk_source tokens = { .size = sizeof tokens, .name = "one", .exists = exists,
		.plain_typed = token_typed, .password_max = 5000, .flags = MK_SOURCE_LIGHT, .token = token_of };
	const struct mk_source *before = dispatch.sources[0].s;
	static char token[5002];
	struct mk_jid *user = NULL;

	(void)state;
	memset(token, 't', 5001);
	atomic_store(&domain.enabled, true);
	dispatch.sources[0].s = &tokens;
	mk_account_set_hash_rate(1);
	/* Longer than passwords, remembered for as long as the source says, and none is hashed. */
	assert_int_equal(log_in(juliet, token), MK_AUTH_UNKNOWN);
	token[5000] = '\0';
	for (remember_ms = 0; remember_ms <= 60000; remember_ms += 30000) {
		assert_int_equal(log_in(juliet, token), MK_AUTH_YES);
		assert_int_equal(mk_account_plain_cached(juliet, mk_strz(token)), remember_ms != 0);
		now_usec += 1000 * remember_ms;
		assert_int_equal(mk_account_plain_cached(juliet, mk_strz(token)), 0);
	}
	/* A user of another source has no such password. */
	token[0] = 'x';
	assert_int_equal(log_in(romeo, token), MK_AUTH_NO);
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_LATER);
	assert_int_equal(mk_account_token(STORE, MK_STR("example.org"), MK_STR("x"), &user), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_token(STORE, MK_STR("example.org"), MK_STR("t"), &user), MK_AUTH_YES);
	assert_true(mk_jid_bare_eq(user, juliet));
	mk_jid_unref(&user);
	dispatch.sources[0].s = before;
}

static void test_sources_are_asked_in_order(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	assert_int_equal(log_in(juliet, "rose"), MK_AUTH_YES);
	assert_int_equal(two.asked, 0);
	assert_int_equal(log_in(juliet, "thorn"), MK_AUTH_NO);
	assert_int_equal(two.asked, 0);
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	assert_int_equal(one.asked, 3);
	assert_int_equal(log_in(romeo, "day"), MK_AUTH_NO);
	assert_int_equal(log_in(nobody, "day"), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_exists(STORE, romeo), MK_AUTH_YES);
	assert_int_equal(mk_account_exists(STORE, nobody), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &k), MK_AUTH_YES);
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA256, &k), MK_AUTH_NO);
	assert_int_equal(mk_account_scram(STORE, juliet, MK_SHA1, &k), MK_AUTH_UNKNOWN);
}

static bool scram_cached(const struct mk_jid *user, enum mk_hash h, struct mk_scram_keys *out)
{
	struct mk_scram_long l;

	if (!mk_account_scram_long_cached(user, h, &l))
		return false;
	*out = l.keys;
	return true;
}

static void test_a_source_that_is_away_ends_the_question(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	one.is_away = true;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_LATER);
	assert_int_equal(mk_account_exists(STORE, romeo), MK_AUTH_LATER);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("x"), true), -MK_EAGAIN);
	one.is_away = false;
	stopping = &two.inst;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_LATER);
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &k), MK_AUTH_LATER);
	assert_false(scram_cached(romeo, MK_SHA1, &k));
	assert_int_equal(mk_account_remove(STORE, romeo), -MK_EAGAIN);
	assert_string_equal(trail, "");
}

static void test_nobody_is_known_where_no_domain_is(void **state)
{
	struct mk_scram_keys k;
	struct mk_jid *j;

	(void)state;
	mk_jid_parsez("romeo@example.com", &j);
	assert_int_equal(log_in(j, "night"), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_scram(STORE, j, MK_SHA1, &k), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_set_password(STORE, j, MK_STR("x"), true), -MK_ENOENT);
	assert_int_equal(mk_account_remove(STORE, j), -MK_ENOENT);
	mk_jid_unref(&j);
	/* The address belongs to a plugin. */
	mk_jid_parsez("claimed@example.org", &j);
	assert_int_equal(mk_account_set_password(STORE, j, MK_STR("x"), true), -MK_EEXIST);
	mk_jid_unref(&j);
	mk_jid_parsez("example.org", &j);
	assert_int_equal(log_in(j, "night"), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_remove(STORE, j), -MK_ENOENT);
	mk_jid_unref(&j);
	is_disabled = true;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_UNKNOWN);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("x"), true), -MK_ENOENT);
	/* But what is there can be removed. */
	assert_int_equal(mk_account_remove(STORE, romeo), 0);
}

static void test_returning_users_need_no_source(void **state)
{
	(void)state;
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 0);
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 1);
	unsigned asked = two.asked;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	assert_int_equal(two.asked, asked);
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("nigh")), 0);
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("")), 0);
	assert_int_equal(mk_account_plain_cached(juliet, MK_STR("night")), 0);
	/* A wrong password leaves nothing behind. */
	assert_int_equal(log_in(romeo, "day"), MK_AUTH_NO);
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("day")), 0);
}

/* The first call leaves the right verifier on the stack, where the second must not find it. */
static void test_an_empty_password_fails_directly_after_the_right_one(void **state)
{
	int right, empty;

	(void)state;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	right = mk_account_plain_cached(romeo, MK_STR("night"));
	empty = mk_account_plain_cached(romeo, MK_STR(""));
	assert_int_equal(right, 1);
	assert_int_equal(empty, 0);
}

static void test_keys_are_cached_as_they_are(void **state)
{
	struct mk_scram_keys asked, cached;

	(void)state;
	assert_false(scram_cached(romeo, MK_SHA1, &cached));
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &asked), MK_AUTH_YES);
	assert_true(scram_cached(romeo, MK_SHA1, &cached));
	assert_memory_equal(&asked, &cached, sizeof asked);
	assert_false(scram_cached(romeo, MK_SHA512, &cached));
}

static void test_keys_are_kept_for_who_comes_back(void **state)
{
	struct mk_scram_keys k;
	struct mk_jid *paris = NULL;

	(void)state;
	snprintf(two.users[1].user, 32, "paris");
	snprintf(two.users[1].password, 32, "count");
	assert_int_equal(mk_jid_parsez("paris@example.org", &paris), 0);
	/* This entry occupies his bucket. */
	assert_int_equal(log_in(paris, "count"), MK_AUTH_YES);
	assert_int_equal(mk_account_scram(STORE, paris, MK_SHA1, &k), MK_AUTH_YES);
	assert_false(scram_cached(paris, MK_SHA1, &k));
	assert_int_equal(mk_account_scram(STORE, paris, MK_SHA1, &k), MK_AUTH_YES);
	assert_true(scram_cached(paris, MK_SHA1, &k));
	mk_jid_unref(&paris);
}

static void test_entries_end_after_ten_minutes(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	mk_account_scram(STORE, romeo, MK_SHA1, &k);
	log_in(romeo, "night");
	now_usec += INT64_C(599000000);
	assert_true(scram_cached(romeo, MK_SHA1, &k));
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 1);
	now_usec += INT64_C(1000000);
	assert_false(scram_cached(romeo, MK_SHA1, &k));
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 0);
}

static void test_a_changed_password_is_effective_at_once(void **state)
{
	struct mk_scram_keys old, k;

	(void)state;
	mk_account_scram(STORE, romeo, MK_SHA1, &old);
	log_in(romeo, "night");
	assert_int_equal(mk_account_set_password(STORE, romeo, MK_STR("day"), false), 0);
	assert_false(scram_cached(romeo, MK_SHA1, &k));
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 0);
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_NO);
	assert_int_equal(log_in(romeo, "day"), MK_AUTH_YES);
	mk_account_scram(STORE, romeo, MK_SHA1, &k);
	assert_memory_not_equal(old.stored_key, k.stored_key, 20);
}

static void change_meanwhile(void)
{
	two.meanwhile = NULL;
	mk_account_set_password(STORE, romeo, MK_STR("day"), false);
}

/* A login that read the old keys must not bring them into the cache after the
 * change. */
static void test_a_change_during_a_login_wins(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	two.meanwhile = change_meanwhile;
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &k), MK_AUTH_YES);
	assert_false(scram_cached(romeo, MK_SHA1, &k));
	mk_account_forget_all();
	snprintf(two.users[0].password, 32, "night");
	two.meanwhile = change_meanwhile;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 0);
}

static void test_who_does_not_exist_has_lasting_keys(void **state)
{
	struct mk_scram_keys a, b, c;

	(void)state;
	mk_scram_fake(nobody, MK_SHA1, &a);
	mk_scram_fake(nobody, MK_SHA1, &b);
	assert_memory_equal(&a, &b, sizeof a);
	assert_int_equal(a.salt_n, 16);
	assert_int_equal(a.iterations, 10);            /* as the source's       */
	assert_true(a.is_fake);
	mk_scram_fake(romeo, MK_SHA1, &b);
	assert_memory_not_equal(a.salt, b.salt, 16);
	mk_scram_fake(nobody, MK_SHA256, &c);
	assert_memory_not_equal(a.salt, c.salt, 16);
	assert_int_equal(c.iterations, MK_SCRAM_ITERATIONS);
	/* The second attempt is answered as fast as a returning user's ... */
	assert_int_equal(mk_account_scram(STORE, nobody, MK_SHA1, &b), MK_AUTH_UNKNOWN);
	assert_true(scram_cached(nobody, MK_SHA1, &b));
	assert_memory_equal(&a, &b, sizeof a);
	/* ... until there is such a user. */
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("x"), true), 0);
	assert_false(scram_cached(nobody, MK_SHA1, &b));
	assert_int_equal(mk_account_scram(STORE, nobody, MK_SHA1, &b), MK_AUTH_YES);
	assert_false(b.is_fake);
}

/* A flood of names that don't exist pushes out nobody who does. */
static void test_fakes_have_places_of_their_own(void **state)
{
	struct mk_scram_keys k;
	char name[64];
	struct mk_jid *j;

	(void)state;
	mk_account_scram(STORE, romeo, MK_SHA1, &k);
	for (int i = 0; i < 200000; i++) {
		snprintf(name, sizeof name, "x%d@example.org", i);
		mk_jid_parsez(name, &j);
		mk_account_scram(STORE, j, MK_SHA1, &k);
		mk_jid_unref(&j);
	}
	assert_true(scram_cached(romeo, MK_SHA1, &k));
	assert_false(k.is_fake);
}

static void test_hashing_is_bounded(void **state)
{
	unsigned yes = 0;

	(void)state;
	mk_account_set_hash_rate(5);
	for (int i = 0; i < 20; i++)
		yes += log_in(nobody, "x") != MK_AUTH_LATER;
	assert_int_equal(yes, 5);
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_LATER);
	now_usec += 200000;
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	assert_int_equal(log_in(nobody, "x"), MK_AUTH_LATER);
	/* Who returns isn't concerned. */
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
	/* Asking often doesn't lose what is being saved up. */
	for (int i = 0; i < 2000; i++) {
		now_usec += 101;
		if (log_in(nobody, "x") != MK_AUTH_LATER)
			break;
		assert_true(i < 1999);
	}
	now_usec += INT64_C(3600000000);
	for (yes = 0; log_in(nobody, "x") != MK_AUTH_LATER; yes++)
		;
	assert_int_equal(yes, 5);
}

/* A directory that has threads of its own. */
static struct mk_pool *const directory_pool = (struct mk_pool *)&one;
static void directory(void)
{
	one.inst.has_own_pool = true;
	one.inst.pool = directory_pool;
}

static void test_logins_move_to_a_sources_own_threads(void **state)
{
	static __typeof__(*dispatch.sources) swapped[2];
	__typeof__(dispatch.sources) usual = dispatch.sources;
	struct mk_move none = { NULL, 0 }, move;
	struct mk_scram_keys k;

	(void)state;
	directory();
	swapped[0] = usual[1];
	swapped[1] = usual[0];
	dispatch.sources = swapped;
	mk_account_set_hash_rate(1);
	mk_account_step_begin(none);
	assert_int_equal(log_in(juliet, "rose"), MK_AUTH_ELSEWHERE);
	move = mk_account_step_end();
	assert_ptr_equal(move.inst, &one.inst);
	assert_int_equal(entered, 1);
	assert_int_equal(one.asked, 0);
	unsigned before = two.asked;
	/* There it goes on where it was, and does not count again. */
	pool_here = directory_pool;
	mk_account_step_begin(move);
	assert_int_equal(log_in(juliet, "rose"), MK_AUTH_YES);
	assert_null(mk_account_step_end().inst);
	mk_inst_leave(move.inst);
	assert_int_equal(one.asked, 1);
	assert_int_equal(two.asked, before);
	/* What another source knows does not move. */
	pool_here = NULL;
	mk_account_step_begin(none);
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &k), MK_AUTH_YES);
	assert_null(mk_account_step_end().inst);
	dispatch.sources = usual;
}

static void test_a_step_that_asks_two_things_is_resumed_by_the_right_one(void **state)
{
	struct mk_move none = { NULL, 0 }, move;
	struct mk_scram_keys k;

	(void)state;
	directory();
	mk_account_step_begin(none);
	assert_int_equal(log_in(nobody, "x"), MK_AUTH_ELSEWHERE);
	move = mk_account_step_end();
	pool_here = directory_pool;
	mk_account_step_begin(move);
	assert_int_equal(mk_account_scram(STORE, romeo, MK_SHA1, &k), MK_AUTH_YES);
	assert_int_equal(log_in(nobody, "x"), MK_AUTH_UNKNOWN);
	assert_null(mk_account_step_end().inst);
	mk_inst_leave(move.inst);
}

static void test_others_are_guests_a_few_at_a_time(void **state)
{
	(void)state;
	directory();
	one.inst.guests = 1;
	assert_int_equal(mk_account_exists(STORE, juliet), MK_AUTH_YES);
	assert_int_equal(log_in(juliet, "thorn"), MK_AUTH_NO);
	assert_int_equal(one.inst.guests, 1);
	one.inst.guests = 2;
	assert_int_equal(log_in(juliet, "rose"), MK_AUTH_LATER);
	assert_true(one.inst.guests_wait_in_vain);
	assert_int_equal(mk_account_exists(STORE, nobody), MK_AUTH_LATER);
	/* That there is such a user is remembered for a while. */
	assert_int_equal(mk_account_exists(STORE, juliet), MK_AUTH_YES);
	now_usec += INT64_C(600000000);
	assert_int_equal(mk_account_exists(STORE, juliet), MK_AUTH_LATER);
	/* A thread of its own is no guest. */
	pool_here = directory_pool;
	assert_int_equal(mk_account_exists(STORE, juliet), MK_AUTH_YES);
	assert_int_equal(one.inst.guests, 2);
}

static void test_a_right_password_forgets_the_keys_of_another(void **state)
{
	static const struct mk_source captures = { .size = sizeof captures, .name = "one",
		.exists = exists, .plain = plain, .scram = scram, .has_scram = has_scram };
	const struct mk_source *usual = dispatch.sources[0].s;
	struct mk_scram_keys k;

	(void)state;
	dispatch.sources[0].s = &captures;
	mk_account_scram(STORE, juliet, MK_SHA1, &k);
	assert_int_equal(mk_account_scram(STORE, juliet, MK_SHA1, &k), MK_AUTH_YES);
	assert_true(scram_cached(juliet, MK_SHA1, &k));
	snprintf(one.users[0].password, 32, "thorn");
	assert_int_equal(log_in(juliet, "thorn"), MK_AUTH_YES);
	assert_false(scram_cached(juliet, MK_SHA1, &k));
	assert_int_equal(mk_account_plain_cached(juliet, MK_STR("thorn")), 1);
	dispatch.sources[0].s = usual;
}

static void test_setting_passwords(void **state)
{
	(void)state;
	assert_int_equal(mk_account_set_password(STORE, romeo, MK_STR("x"), true), -MK_EEXIST);
	/* Another source has her. */
	assert_int_equal(mk_account_set_password(STORE, juliet, MK_STR("x"), true), -MK_EEXIST);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("x"), false), -MK_ENOENT);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR(""), true), -MK_EINVAL);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("\a"), true), -MK_EINVAL);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("\xc2\xad"), true), -MK_EINVAL);
	assert_int_equal(mk_account_set_password(STORE, nobody, MK_STR("I\xc2\xadX"), true), 0);
	assert_string_equal(two.users[1].password, "IX");
	dispatch.source_count = 1;
	assert_int_equal(mk_account_set_password(STORE, juliet, MK_STR("x"), false), -MK_EPERM);
}

/* Without the note, a failed erasure would leave data to the name's next owner. */
static void test_a_removal_that_can_not_be_noted_does_not_begin(void **state)
{
	(void)state;
	unfinished = -MK_EAGAIN;
	assert_int_equal(mk_account_remove(STORE, romeo), -MK_EAGAIN);
	unfinished = 0;
	begin_result = -MK_EAGAIN;
	assert_int_equal(mk_account_remove(STORE, romeo), -MK_EAGAIN);
	begin_result = 0;
	assert_string_equal(trail, "");
	assert_int_equal(log_in(romeo, "night"), MK_AUTH_YES);
}

static void test_removal_goes_in_order(void **state)
{
	struct mk_scram_keys k;

	(void)state;
	log_in(romeo, "night");
	mk_account_scram(STORE, romeo, MK_SHA1, &k);
	assert_int_equal(mk_account_remove(STORE, romeo), 0);
	assert_string_equal(trail, "source close close romeo@example.org erase ");
	assert_false(scram_cached(romeo, MK_SHA1, &k));
	assert_int_equal(mk_account_plain_cached(romeo, MK_STR("night")), 0);
	/* What could not be erased can be tried again. */
	trail[0] = '\0';
	erase_result = -MK_EIO;
	assert_int_equal(mk_account_remove(STORE, romeo), -MK_EIO);
	erase_result = 0;
	assert_int_equal(mk_account_remove(STORE, romeo), -MK_ENOENT);
	assert_string_equal(trail, "close close romeo@example.org erase "
		"close close romeo@example.org erase ");
	/* A directory's user stays, with all that is his. */
	trail[0] = '\0';
	assert_int_equal(mk_account_remove(STORE, juliet), -MK_EPERM);
	assert_string_equal(trail, "");
}

static void count_one(void *arg, const struct mk_jid *user, int64_t since_ms, const char *reason)
{
	(void)since_ms;
	assert_true(mk_jid_eq(user, romeo));
	assert_string_equal(reason, "a reason");
	++*(int *)arg;
}
static void tell_nobody(const struct mk_account_change *n) { (void)n; }

/* In a cluster: this node reads it when it is back. */
static void test_only_sessions_that_began_before_end_later(void **state)
{
	struct mk_jid *who;

	(void)state;
	mk_jid_parsez("romeo@example.org/orchard", &who);
	assert_int_equal(mk_ended_note(STORE, who, "policy-violation", "a reason"), 0);
	assert_string_equal(trail, "");        /* there are no other nodes      */
	mk_cluster = &(const struct mk_cluster_ops){ .broadcast_account = tell_nobody };
	sessions[0].since_ms = mk_wall_ms() - 60000;
	sessions[1].since_ms = mk_wall_ms() + 60000;
	sessions[0].jid = sessions[1].jid = who;
	assert_int_equal(mk_ended_note(STORE, who, "policy-violation", "a reason"), 0);
	assert_int_equal(mk_ended_read(STORE), 0);
	mk_cluster = NULL;
	assert_string_equal(trail, "ended close ");
	sessions[0].jid = sessions[1].jid = NULL;
	mk_jid_unref(&who);
}

static void test_suspended_accounts_are_remembered(void **state)
{
	int n = 0;
	char *why;

	(void)state;
	assert_int_equal(mk_account_suspend(STORE, nobody, NULL), -MK_ENOENT);
	assert_int_equal(mk_account_suspend(STORE, romeo, "a reason"), 0);
	assert_string_equal(trail, "put close close ");
	assert_true(mk_account_is_suspended(romeo));
	assert_false(mk_account_is_suspended(juliet));
	/* As after a restart: the table says it again. */
	assert_int_equal(mk_suspended_load(STORE), 0);
	mk_suspended_each(count_one, &n);
	assert_int_equal(n, 1);
	why = mk_suspended_reason(romeo);
	assert_string_equal(why, "a reason");
	mk_free(why);
	assert_int_equal(mk_account_resume(STORE, romeo), 0);
	assert_false(is_stored || mk_account_is_suspended(romeo));
	assert_int_equal(mk_account_resume(STORE, romeo), -MK_ENOENT);
	/* It ends with the account. */
	assert_int_equal(mk_account_suspend(STORE, romeo, NULL), 0);
	assert_int_equal(mk_account_remove(STORE, romeo), 0);
	assert_false(mk_account_is_suspended(romeo));
}

static void test_lists_of_several_sources_are_merged(void **state)
{
	static __typeof__(*dispatch.sources) both[2];
	__typeof__(dispatch.sources) usual = dispatch.sources;
	struct mk_str *users;
	uint64_t n;

	(void)state;
	both[0].inst = &one.inst;
	both[1].inst = &two.inst;
	both[0].s = both[1].s = &keeps_keys;
	dispatch.sources = both;
	snprintf(one.users[1].user, 32, "romeo");
	snprintf(two.users[1].user, 32, "tybalt");
	assert_int_equal(mk_account_list(STORE, MK_STR("example.org"), MK_STR_NONE, 10, &users), 3);
	assert_true(mk_str_eqz(users[0], "juliet") && mk_str_eqz(users[1], "romeo") &&
		mk_str_eqz(users[2], "tybalt"));
	assert_int_equal(mk_account_list(STORE, MK_STR("example.org"), MK_STR_NONE, 2, &users), 2);
	assert_int_equal(mk_account_list(STORE, MK_STR("example.org"), users[0], 2, &users), 2);
	assert_true(mk_str_eqz(users[0], "romeo"));
	assert_int_equal(mk_account_count(STORE, MK_STR("example.org"), &n), 0);
	assert_int_equal(n, 4);
	dispatch.sources = usual;
	assert_int_equal(mk_account_list(STORE, MK_STR("example.com"), MK_STR_NONE, 2, &users),
		-MK_ENOENT);
	dispatch.source_count = 1;
	assert_int_equal(mk_account_list(STORE, MK_STR("example.org"), MK_STR_NONE, 2, &users),
		-MK_EPERM);
	assert_int_equal(mk_account_count(STORE, MK_STR("example.org"), &n), -MK_EPERM);
}

static void test_the_secret_is_kept_over_restarts(void **state)
{
	char dir[] = "/tmp/account_test.XXXXXX", path[64];
	struct mk_diag d = { 0 };
	struct mk_scram_keys a, b;
	struct stat s;

	(void)state;
	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof path, "%s/secret.key", dir);
	assert_int_equal(mk_account_init(dir, &d), 0);
	assert_int_equal(stat(path, &s), 0);
	assert_int_equal(s.st_mode & 07777, 0600);
	assert_int_equal(s.st_size, 32);
	mk_scram_fake(nobody, MK_SHA1, &a);
	assert_int_equal(mk_account_init(dir, &d), 0);
	mk_scram_fake(nobody, MK_SHA1, &b);
	assert_memory_equal(&a, &b, sizeof a);
	assert_int_equal(d.count, 0);
	/* Others could read it: say so rather than go on. */
	chmod(path, 0640);
	assert_int_equal(mk_account_init(dir, &d), -MK_EPERM);
	assert_int_equal(d.count, 1);
	chmod(path, 0600);
	assert_int_equal(truncate(path, 31), 0);
	assert_int_equal(mk_account_init(dir, &d), -MK_EIO);
	unlink(path);
	assert_int_equal(mk_account_init(dir, &d), 0);
	mk_scram_fake(nobody, MK_SHA1, &b);
	assert_memory_not_equal(a.salt, b.salt, 16);
	unlink(path);
	rmdir(dir);
	assert_int_equal(mk_account_init(dir, &d), -MK_EIO);
	mk_diag_fini(&d);
}

static void *hammer(void *arg)
{
	struct mk_scram_keys k;

	for (int i = 0; i < 300; i++) {
		mk_account_scram(STORE, romeo, MK_SHA1, &k);
		if (scram_cached(romeo, MK_SHA1, &k) && k.iterations != 10)
			return arg;
		log_in(romeo, "night");
		if (mk_account_plain_cached(romeo, MK_STR("day")))
			return arg;
		mk_account_scram(STORE, nobody, MK_SHA1, &k);
		mk_account_forget(romeo);
		if (i % 100 == 0)
			mk_account_forget_all();
	}
	return NULL;
}

/* For ThreadSanitizer, mostly. */
static void test_the_cache_may_be_used_by_many_threads(void **state)
{
	pthread_t t[4];
	void *bad;

	(void)state;
	for (int i = 0; i < 4; i++)
		assert_int_equal(pthread_create(&t[i], NULL, hammer, t), 0);
	for (int i = 0; i < 4; i++) {
		pthread_join(t[i], &bad);
		assert_null(bad);
	}
}

static void quiet(const char *line, size_t n)
{
	(void)line;
	(void)n;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, before, after)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_sources_are_asked_in_order),
		TEST(test_a_source_may_get_passwords_as_they_were_typed),
		TEST(test_tokens_in_the_place_of_passwords),
		TEST(test_a_source_that_is_away_ends_the_question),
		TEST(test_nobody_is_known_where_no_domain_is),
		TEST(test_returning_users_need_no_source),
		TEST(test_an_empty_password_fails_directly_after_the_right_one),
		TEST(test_keys_are_cached_as_they_are),
		TEST(test_keys_are_kept_for_who_comes_back),
		TEST(test_entries_end_after_ten_minutes),
		TEST(test_a_changed_password_is_effective_at_once),
		TEST(test_a_change_during_a_login_wins),
		TEST(test_who_does_not_exist_has_lasting_keys),
		TEST(test_fakes_have_places_of_their_own),
		TEST(test_the_cache_may_be_used_by_many_threads),
		TEST(test_hashing_is_bounded),
		TEST(test_logins_move_to_a_sources_own_threads),
		TEST(test_a_step_that_asks_two_things_is_resumed_by_the_right_one),
		TEST(test_others_are_guests_a_few_at_a_time),
		TEST(test_a_right_password_forgets_the_keys_of_another),
		TEST(test_setting_passwords),
		TEST(test_a_removal_that_can_not_be_noted_does_not_begin),
		TEST(test_removal_goes_in_order),
		TEST(test_suspended_accounts_are_remembered),
		TEST(test_only_sessions_that_began_before_end_later),
		TEST(test_lists_of_several_sources_are_merged),
		TEST(test_the_secret_is_kept_over_restarts),
	};
	mk_log_capture(quiet);
	return cmocka_run_group_tests_name("account", tests, setup, NULL);
}
