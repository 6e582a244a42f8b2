/*
 * stream/scram_keys.c - SASL upgrade tasks (XEP-0480): SCRAM keys that an account does not have yet
 *
 * An account that is older than a hash function has no keys for it, and only the password could
 * make some. So a client that has proved to know it makes them, between the mechanism's last step
 * and <success/>. The keys can't be verified, so a login with a token is not enough.
 *
 * Runs at home, where the stream stays. A job may outlive the stream.
 */
#include <meerkat/auth.h>
#include "stream/stream.h"

#include <stdlib.h>

#include "account/account.h"
#include "account/credential.h"
#include "base/log.h"
#include "loop/worker.h"
#include "base/ban.h"

#define NS_UPGRADE "urn:xmpp:sasl:upgrade:0"
#define NS_SCRAM   "urn:xmpp:scram-upgrade:0"
#define TASK       "UPGR-SCRAM-"

struct mk_upgrade {
	struct mk_stream *stream;      /* NULL: gone                            */
	struct mk_inst *inst;          /* whose jobs these are                  */
	struct mk_jid *user;           /* ref                                   */
	uint32_t wanted;               /* bits by enum mk_hash, not seen to yet */
	enum { IN_JOB, OFFERS, WAITS_FOR_KEYS } state;
	struct mk_scram_keys keys;     /* of the task; hash 0: there is none    */
	struct mk_scram_keys made;     /* to be stored, likewise                */
};

static bool can_upgrade(const struct mk_dispatch *d, enum mk_hash h, struct mk_inst **inst)
{
	for (uint32_t i = 0; i < d->source_count; i++) {
		const struct mk_source *s = d->sources[i].s;
		if (s->add_keys != NULL && s->has_scram != NULL && s->has_scram(d->sources[i].inst, h)) {
			*inst = d->sources[i].inst;
			return true;
		}
	}
	return false;
}

void mk_upgrade_features(const struct mk_stream *st, struct mk_buf *b)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	struct mk_inst *inst;

	for (int h = MK_SHA1; h < MK_HASH_LAST_; h++)
		if (can_upgrade(d, (enum mk_hash)h, &inst)) {
			MK_BUF_LIT(b, "<upgrade xmlns='" NS_UPGRADE "'>" TASK);
			mk_buf_addz(b, mk_hash_name((enum mk_hash)h));
			MK_BUF_LIT(b, "</upgrade>");
		}
}

/* ---- looking for what is missing --------------------------------------------------------- */

static void upgrade_free(struct mk_upgrade *u)
{
	mk_jid_unref(&u->user);
	explicit_bzero(u, sizeof *u);
	mk_free(u);
}

void mk_upgrade_drop(struct mk_stream *st)
{
	struct mk_upgrade *u = st->login->upgrade;

	if (u == NULL)
		return;
	st->login->upgrade = NULL;
	u->stream = NULL;
	if (u->state != IN_JOB)
		upgrade_free(u);
}

static void choose_salt(struct mk_store *store, struct mk_upgrade *u, enum mk_hash h)
{
	struct mk_scram_long k = { 0 };

	/* As many iterations as a new password of this source gets. */
	mk_scram_fake(u->user, h, &k.keys);
	k.keys.is_fake = 0;
	mk_random(k.keys.salt, k.keys.salt_n);
	if (mk_credentials_salt(store, u->user, &k) >= 0 && k.keys.salt_n <= sizeof k.keys.salt)
		u->keys = k.keys;
}

static void job_run(struct mk_inst *i, struct mk_store *store, void *data)
{
	struct mk_upgrade *u = data;
	struct mk_scram_keys has;
	int r = u->made.hash != 0 ? mk_account_add_keys(store, u->user, &u->made) : 0;

	if (r < 0)                     /* the next login tries again            */
		mk_log(i, MK_WARN, "new keys of an account could not be stored", "user=%s reason=%s",
			mk_jid_full(u->user), mk_strerror(-r));
	u->made = (struct mk_scram_keys){ 0 };
	/* Pick the next hash, strongest first. */
	for (int h = MK_HASH_LAST_ - 1; h >= MK_SHA1 && u->keys.hash == 0; h--) {
		if (!(u->wanted >> h & 1))
			continue;
		u->wanted &= ~(1u << h);
		if (mk_account_scram(store, u->user, (enum mk_hash)h, &has) == MK_AUTH_NO)
			choose_salt(store, u, (enum mk_hash)h);
	}
	explicit_bzero(&has, sizeof has);
}

static const char *task_name(const struct mk_upgrade *u)
{
	return mk_arena_printf(&mk_self->turn, TASK "%s", mk_hash_name(u->keys.hash));
}

/* XEP-0480 2.2. The mechanism's last word comes now, and not with <success/>. */
static void offer(struct mk_stream *st, struct mk_upgrade *u)
{
	struct mk_elem *e = mk_elem_new(&mk_self->turn, "continue", MK_NS_SASL2);
	struct mk_str more = mk_sasl_additional(st);

	if (more.n != 0)
		mk_elem_add_text(e, "additional-data", NULL, more);
	mk_sasl_said(st);
	mk_elem_add_text(mk_elem_add(e, "tasks", NULL), "task", NULL, mk_strz(task_name(u)));
	u->state = OFFERS;
	mk_stream_write(st, e);
	mk_stream_unblock(st);
}

static void job_done(struct mk_inst *, void *data)
{
	struct mk_upgrade *u = data;
	struct mk_stream *st = u->stream;

	if (st == NULL) {
		upgrade_free(u);
		return;
	}
	st->busy++;
	if (u->keys.hash != 0) {
		offer(st, u);
	} else {
		st->login->upgrade = NULL;
		upgrade_free(u);
		mk_sasl2_finish(st);
	}
	mk_stream_leave(st);
}

/* ---- the tasks ----------------------------------------------------------------------------- */

static uint32_t wanted_by(const struct mk_stream *st, struct mk_inst **inst)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	const size_t skip = sizeof TASK - 1;
	uint32_t bits = 0;

	for (const struct mk_elem *c = mk_elem_first(st->login->sasl2); c != NULL; c = mk_elem_next(c)) {
		struct mk_str t = mk_elem_text(c);
		if (!mk_elem_is(c, "upgrade", NS_UPGRADE) || t.n <= skip || memcmp(t.p, TASK, skip) != 0)
			continue;
		struct mk_str hash = { t.p + skip, t.n - skip };
		for (int h = MK_SHA1; h < MK_HASH_LAST_; h++)
			if (mk_str_eqz(hash, mk_hash_name((enum mk_hash)h)) &&
			    can_upgrade(d, (enum mk_hash)h, inst))
				bits |= 1u << h;
	}
	return bits;
}

bool mk_upgrade_begin(struct mk_stream *st)
{
	struct mk_inst *inst = NULL;
	uint32_t wanted = wanted_by(st, &inst);

	if (wanted == 0)
		return false;
	struct mk_upgrade *u = mk_alloc(sizeof *u);
	u->stream = st;
	u->inst = inst;
	u->user = mk_jid_ref(st->jid);
	u->wanted = wanted;
	st->login->upgrade = u;
	mk_stream_block(st);
	mk_job(inst, job_run, job_done, u);
	return true;
}

static void say_salt(struct mk_stream *st, struct mk_upgrade *u)
{
	struct mk_elem *e = mk_elem_new(&mk_self->turn, "task-data", MK_NS_SASL2), *salt;
	char text[48];

	size_t n = mk_base64_encode(text, u->keys.salt, u->keys.salt_n);
	salt = mk_elem_add_text(e, "salt", NS_SCRAM, (struct mk_str){ text, n });
	mk_elem_set_int(salt, "iterations", u->keys.iterations);
	u->state = WAITS_FOR_KEYS;
	mk_stream_write(st, e);
}

/* SaltedPassword, of which keys are made as RFC 5802 3 has it. */
static bool read_hash(struct mk_upgrade *u, const struct mk_elem *e)
{
	struct mk_str text = mk_elem_child_text(e, "hash", NS_SCRAM);
	uint8_t salted[3 * 32];
	bool ok = text.n != 0 && text.n <= 4 * sizeof salted / 3 &&
		mk_base64_decode(salted, text.p, text.n) == (int)mk_hash_len(u->keys.hash);

	if (ok) {
		mk_scram_finish(salted, &u->keys);
		u->made = u->keys;
		u->keys = (struct mk_scram_keys){ 0 };
	}
	explicit_bzero(salted, sizeof salted);
	return ok;
}

void mk_upgrade_element(struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_upgrade *u = st->login->upgrade;

	if (u->state == OFFERS && strcmp(e->name, "next") == 0 &&
	    mk_streq(mk_elem_attr(e, "task"), task_name(u))) {
		say_salt(st, u);
	} else if (u->state == WAITS_FOR_KEYS && strcmp(e->name, "task-data") == 0 && read_hash(u, e)) {
		u->state = IN_JOB;
		mk_stream_block(st);
		mk_job(u->inst, job_run, job_done, u);
	} else {
		/* An authenticated client can't get a SASL failure (RFC 6120 6.3.3), so end the stream. */
		mk_stream_fail(st, "policy-violation", "this is not what the upgrade task expects");
	}
}
