/*
 * portable/login.c - compares an account's password and suspension, as compare.c does its items
 */
#include "import.h"

#include <meerkat/hash.h>
#include <meerkat/password.h>
#include <meerkat/rights.h>

#include "../lib/kept-logins/kept_logins.h"

void key_digests(struct mk_str keys, struct key_digests *out)
{
	struct mk_scram_long k;

	*out = (struct key_digests){ { 0 } };
	for (int h = MK_SHA1; keys.n != 0 && h < MK_HASH_LAST_; h++)
		if (mk_scram_keys_find_long(keys, (enum mk_hash)h, &k) > 0)
			out->of[h] = mk_fnv64(MK_FNV64_INIT, (struct mk_str){ (const char *)k.keys.stored_key,
				mk_hash_len((enum mk_hash)h) });
	explicit_bzero(&k, sizeof k);
}

/* A login may have added keys of other hashes, so one in common is enough. */
static bool have_same_password(const struct key_digests *a, const struct key_digests *b)
{
	for (int h = MK_SHA1; h < MK_HASH_LAST_; h++)
		if (a->of[h] != 0 && a->of[h] == b->of[h])
			return true;
	return memcmp(a, b, sizeof *a) == 0;
}

static bool is_password(struct mk_str keys, const char *password)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_scram_long k;
	struct mk_str prepared;
	uint8_t salted[64], client[64], stored[64];
	bool is_same = false;

	for (int h = MK_SHA1; h < MK_HASH_LAST_; h++) {
		enum mk_hash hash = (enum mk_hash)h;
		size_t n = mk_hash_len(hash);
		if (mk_scram_keys_find_long(keys, hash, &k) <= 0 ||
		    mk_saslprep(a, mk_strz(password), &prepared) < 0)
			continue;
		mk_pbkdf2(hash, prepared, k.salt, k.keys.salt_n, k.keys.iterations, salted);
		mk_hmac(hash, salted, n, "Client Key", strlen("Client Key"), client);
		mk_hash_digest(hash, client, n, stored);
		is_same = memcmp(stored, k.keys.stored_key, n) == 0;
		break;
	}
	explicit_bzero(salted, sizeof salted);
	explicit_bzero(client, sizeof client);
	explicit_bzero(&k, sizeof k);
	mk_arena_wipe(a);
	mk_arena_free(&a);
	return is_same;
}

static int find_other_password(struct mk_store *st, struct account *a)
{
	struct key_digests here, there;
	struct mk_str keys;

	if (mk_account_keys(st, a->user, &keys) < 0)
		return -MK_EAGAIN;
	key_digests(keys, &here);
	key_digests((struct mk_str){ (const char *)a->keys, a->keys_n }, &there);
	a->has_other_password |= keys.n == 0 ||
		!(a->keys_n != 0 ? have_same_password(&here, &there) : is_password(keys, a->password));
	return 0;
}

static bool ask_for_kept_logins(struct mk_inst *i, const void *fns, void *are_kept)
{
	*(bool *)are_kept = ((const struct kept_logins_svc *)fns)->are_kept(i);
	return false;
}

/* The source's tokens have outlived the change there, as they would have here. */
static bool keeps_logins(const struct importing *x)
{
	bool are_kept = false;

	if (x->c->sync)
		mk_service_each_stored(MK_STR_NONE, KEPT_LOGINS, 1, ask_for_kept_logins, &are_kept);
	return are_kept;
}

/* Tokens end already now, because the repetition of an interrupted import would see no difference. */
int import_before_password(struct mk_store *st, const struct importing *x, struct account *a)
{
	int r = keeps_logins(x) ? 0 : find_other_password(st, a);

	if (r < 0 || !a->has_other_password)
		return r;
	return mk_rights_revoke(st, a->user, MK_CHANGE_CREDENTIALS) < 0 ? -MK_EAGAIN : 0;
}

/* --sync brings a change that the user has made at the source, and the push devices that he has there. */
static bool is_reset(const struct importing *x) { return !x->c->sync; }

int import_after_password(struct mk_store *st, const struct importing *x, const struct account *a)
{
	return a->has_other_password && mk_account_keys_changed(st, a->user, is_reset(x)) < 0
		? -MK_EAGAIN : 0;
}

int import_replace_password(struct mk_store *st, const struct importing *x, struct account *a)
{
	int r = find_other_password(st, a);

	if (r < 0 || !a->has_other_password)
		return r;
	if (is_reset(x))
		return mk_account_reset_password(st, a->user, mk_strz(a->password));
	if (keeps_logins(x))
		return mk_account_replace_password(st, a->user, mk_strz(a->password));
	r = mk_account_set_password(st, a->user, mk_strz(a->password), false);
	return r < 0 ? r : import_after_password(st, x, a);
}

static void sync_password(struct storing *t, const struct baseline *base,
	const struct key_digests *here, bool is_same)
{
	struct account *a = t->a;
	bool is_plain = a->keys_n == 0;

	if (is_same || (!is_plain && have_same_password(&a->baseline.keys, &base->keys))) {
		if (is_plain)
			a->baseline.keys = *here;
		a->may_differ |= !is_same;
	} else if (have_same_password(here, &base->keys)) {
		a->has_changes = true;
		tally_add(&t->x->tally, "passwords", t->x->c->is_trial ? "would be changed" : "changed", 1,
			a->user);
		return;
	} else {
		/* Nothing is kept that could tell whether a plain password has changed at the source. */
		tally_add(&t->x->tally, "passwords", is_plain ? "left out: they were changed here"
			: IMPORT_CONFLICT, 1, a->user);
		a->baseline.keys = base->keys;
	}
	a->keys_n = 0;
	a->password = NULL;
}

static int compare_password(struct storing *t, const struct baseline *base)
{
	struct account *a = t->a;
	struct key_digests here;
	struct mk_str keys;
	int r = -MK_EAGAIN;

	if (a->keys_n == 0 && a->password == NULL) {
		a->baseline.keys = base->keys;
		return 0;
	}
	for (int k = 0; import_retries(r, k); k++)
		r = mk_account_keys(t->st, a->user, &keys);
	if (r < 0)
		return r;
	key_digests(keys, &here);
	bool is_same = keys.n != 0 &&
		(a->keys_n != 0 ? have_same_password(&a->baseline.keys, &here)
			: is_password(keys, a->password));
	if (keys.n == 0) {
		tally_add(&t->x->tally, "passwords", "not compared: the credential source tells no keys",
			1, a->user);
		a->keys_n = 0;
		a->password = NULL;
	} else if (t->x->c->sync) {
		sync_password(t, base, &here, is_same);
	} else {
		tally_add(&t->x->tally, "passwords", "compared", 1, NULL);
		if (!is_same)
			compare_report(t->x, a->user, "passwords", NULL, "different");
	}
	mk_store_job_end(t->st);
	return 0;
}

static uint64_t reason_digest(const char *reason) { return mk_fnv64(MK_FNV64_INIT, mk_strz(reason)); }

static uint64_t suspension_here(const struct mk_jid *user)
{
	char *reason = mk_suspended_reason(user);
	const uint64_t digest = mk_account_is_suspended(user) ? reason_digest(reason) : 0;

	mk_free(reason);
	return digest;
}

/* It stays if it has another reason here, or if the source can't tell, as most exported files can't. */
static int end_suspension(struct storing *t, uint64_t *digest)
{
	struct importing *x = t->x;
	int r = x->c->is_trial ? 0 : -MK_EAGAIN;

	if (digest[HERE] != digest[BASE] || !x->has_named_source || source_lacks(x, "suspended") ||
	    t->a->is_damaged) {
		tally_add(&x->tally, "suspensions", IMPORT_GONE, 1, t->a->user);
		t->a->baseline.is_suspended = true;
		digest[SOURCE] = digest[BASE];
		return 0;
	}
	for (int k = 0; import_retries(r, k); k++) {
		r = mk_account_resume(t->st, t->a->user);
		mk_store_job_end(t->st);
	}
	tally_add(&x->tally, "suspensions", x->c->is_trial ? "would be removed" : "removed", r == 0,
		t->a->user);
	t->a->has_changes = true;
	return r == -MK_ENOENT ? 0 : r;
}

/* The source has the account again. If it is suspended there, that reason replaces ours. */
static int end_absence(struct storing *t)
{
	int r = t->x->c->is_trial || t->a->suspended != NULL ? 0 : -MK_EAGAIN;

	for (int k = 0; import_retries(r, k); k++) {
		r = mk_account_resume(t->st, t->a->user);
		mk_store_job_end(t->st);
	}
	tally_add(&t->x->tally, "suspensions", t->x->c->is_trial ? "would be removed" : "removed",
		r == 0 && t->a->suspended == NULL, t->a->user);
	t->a->has_changes = true;
	return r == -MK_ENOENT ? 0 : r;
}

/* No sync renews a suspension that was ended here. */
static int compare_suspension(struct storing *t, const struct baseline *base)
{
	struct account *a = t->a;
	uint64_t *digest = compare_digests(a, SUSPENSION);
	const bool is_there = a->suspended != NULL, was_there = base->is_suspended || digest[BASE] != 0;
	const bool is_here = (digest[HERE] = suspension_here(a->user)) != 0;

	if (digest[HERE] == reason_digest(IMPORT_GONE_SUSPENSION) && !a->must_exist && t->x->c->sync)
		return end_absence(t);
	if (is_here && !is_there && digest[OTHER] != 0)
		return 0;
	if (!t->x->c->sync) {
		if (is_here != is_there && (is_there || was_there || !a->must_exist))
			compare_report(t->x, a->user, "suspensions", NULL,
				is_here ? "only here" : "missing");
		return 0;
	}
	a->may_differ |= is_here != is_there && (is_there || was_there || !a->must_exist);
	if (!is_there)
		return is_here && was_there ? end_suspension(t, digest) : 0;
	const bool has_new_reason = digest[HERE] == digest[BASE] && digest[HERE] != digest[SOURCE];

	/* One that was made here does not become the source's. */
	if (is_here && !was_there) {
		digest[SOURCE] = 0;
		a->baseline.is_suspended = false;
	}
	if (is_here ? !has_new_reason : was_there) {
		mk_free(a->suspended);
		a->suspended = NULL;
	}
	a->has_changes |= a->suspended != NULL;
	return 0;
}

int compare_login(struct storing *t, const struct baseline *base)
{
	struct account *a = t->a;

	if (a->suspended != NULL)
		compare_digests(a, SUSPENSION)[SOURCE] = reason_digest(a->suspended);
	if (!import_compares(t->x, a))
		return 0;
	const int r = compare_suspension(t, base);

	return r < 0 || a->must_exist ? r : compare_password(t, base);
}
