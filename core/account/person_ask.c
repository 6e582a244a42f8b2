/*
 * account/person_ask.c - asks the credential sources about the owners of accounts. Runs in jobs.
 *
 * Sources that tell states come first, because others, such as jwt, may claim every name. A person stays with
 * the source that told her state, so that a namesake in another source can't hide that she has left. Only a
 * local account that an administrator has confirmed is exempt. Its record names its internal source.
 */
#include <meerkat/password.h>
#include <pthread.h>

#include "account/inner.h"
#include "account/person.h"
#include "base/thread.h"
#include "loop/job.h"
#include "store/cursor.h"
#include "base/ban.h"

#define FAILURES_MAX 3 /* in a row; then the source counts as unavailable for this batch */
#define HURRIED_USEC 1000000

_Thread_local bool mk_people_may_wait;

static _Thread_local int64_t reported_stamp;

static int64_t digest_of(const uint8_t key[32], struct mk_str text, unsigned bits)
{
	uint8_t mac[32];
	uint64_t n = 0;

	mk_hmac(MK_SHA256, key, 32, text.n != 0 ? text.p : "", text.n, mac);
	for (size_t k = 0; k < sizeof n; k++)
		n = n << 8 | mac[k];
	return (int64_t)(n >> (64 - bits));
}

/* Another key of the server changes the origin's digest too, so it ends nothing. */
void mk_account_report_password(struct mk_str origin, struct mk_str stored)
{
	uint8_t key[32];

	mk_server_key("password stamps", key);
	reported_stamp = MK_STAMP_IS_DIGEST |
		digest_of(key, origin, 62 - MK_STAMP_PASSWORD_BITS) << MK_STAMP_PASSWORD_BITS |
		digest_of(key, stored, MK_STAMP_PASSWORD_BITS);
	explicit_bzero(key, sizeof key);
}

int64_t mk_reported_stamp(void)
{
	const int64_t stamp = reported_stamp;

	reported_stamp = 0;
	return stamp;
}

struct mk_inst *mk_outside_source(const struct mk_dispatch *d)
{
	struct mk_inst *found = NULL;

	for (uint32_t k = 0; d != NULL && k < d->source_count; k++)
		if (!mk_source_is_internal(d->sources[k].s) && (found == NULL || !found->has_own_pool))
			found = d->sources[k].inst;
	return found;
}

const struct mk_source *mk_source_named(const struct mk_dispatch *d, struct mk_str name)
{
	for (uint32_t k = 0; d != NULL && k < d->source_count; k++)
		if (mk_str_eqz(name, d->sources[k].s->name))
			return d->sources[k].s;
	return NULL;
}

static bool enter(struct mk_inst *i)
{
	if (mk_is_cancelled())
		return false;
	return mk_people_may_wait ? mk_inst_enter(i) : mk_source_enter(i, MK_ASKS_OTHER) == MK_AUTH_YES;
}

static void leave(struct mk_inst *i)
{
	if (mk_people_may_wait)
		mk_inst_leave(i);
	else
		mk_source_leave(i);
}

enum mk_auth_answer mk_person_is_local(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;

	for (uint32_t k = 0; d != NULL && k < d->source_count && a == MK_AUTH_UNKNOWN; k++) {
		if (!mk_source_is_internal(d->sources[k].s))
			break;
		if (!enter(d->sources[k].inst))
			return MK_AUTH_LATER;
		a = d->sources[k].s->exists(d->sources[k].inst, st, user);
		leave(d->sources[k].inst);
	}
	return a;
}

/* A question that runs on the source's threads, so that its asker can stop waiting. The last of the two
 * frees it. */
struct question {
	struct mk_job job;
	struct mk_inst *inst;
	const struct mk_source *source;
	struct mk_jid *user;
	struct mk_arena *arena; /* for the id */
	struct mk_person person;
	int result;
	bool is_answered, is_abandoned; /* under question_lock */
};

static pthread_mutex_t question_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t question_answered = PTHREAD_COND_INITIALIZER;

static void question_free(struct question *q)
{
	mk_jid_unref(&q->user);
	mk_arena_free(&q->arena);
	mk_free(q);
}

static void question_run(struct mk_job *j, void *st)
{
	struct question *q = MK_CONTAINER(j, struct question, job);
	struct mk_person *p = &q->person;

	q->result = q->source->states(q->inst, st, &p, 1);
	if (p->id.n != 0)
		p->id = mk_str_copy(q->arena, p->id);
	mk_store_job_end(st);
	mk_source_leave_as_guest(q->inst);
	pthread_mutex_lock(&question_lock);
	const bool is_last = q->is_abandoned;

	q->is_answered = true;
	pthread_cond_broadcast(&question_answered);
	pthread_mutex_unlock(&question_lock);
	if (is_last)
		question_free(q);
}

/* For a guest of the source. An abandoned question keeps the guest's place, so while a directory hangs, only
 * the first few askers wait at all. */
static int ask_briefly(struct mk_inst *i, const struct mk_source *s, struct mk_store *st, struct mk_person *p)
{
	const mk_usec until = mk_now_usec() + HURRIED_USEC;
	struct question *q = mk_alloc(sizeof *q);
	bool in_time = true;

	*q = (struct question){ .job.run = question_run, .inst = i, .source = s, .person = *p };
	q->person.user = q->user = mk_jid_ref(p->user);
	q->arena = mk_arena_new();
	mk_pool_submit(i->pool, &q->job);
	pthread_mutex_lock(&question_lock);
	while (in_time && !q->is_answered)
		in_time = mk_cond_wait(&question_answered, &question_lock, until);
	const bool is_answered = q->is_answered;

	q->is_abandoned = !is_answered;
	pthread_mutex_unlock(&question_lock);
	if (!is_answered)
		return -MK_EAGAIN;
	const int r = q->result;

	q->person.user = p->user;
	*p = q->person;
	if (p->id.n != 0)
		p->id = mk_str_copy(mk_store_arena(st), p->id);
	question_free(q);
	return r;
}

struct batch {
	const struct mk_dispatch *d;
	struct mk_store *st;
	struct mk_lookup *all;
	uint32_t n;
};

static bool is_open(const struct mk_lookup *l)
{
	return l->source == NULL && !l->is_missing && !l->has_failed;
}

static void take_state(struct mk_lookup *l, const struct mk_source *s, const struct mk_person *p)
{
	l->is_locked |= p->state == MK_PERSON_LOCKED;
	if (!is_open(l) && (l->source == NULL || !mk_source_is_internal(l->source)))
		return;
	if (p->state == MK_PERSON_GONE) {
		l->is_missing = mk_str_eqz(l->record.source, s->name);
	} else {
		l->source = s;
		l->person = *p;
	}
}

static void ask_states(const struct batch *b, struct mk_inst *i, const struct mk_source *s)
{
	struct mk_person *people = mk_arena_alloc(mk_store_arena(b->st), b->n * sizeof *people);
	struct mk_person **asked = mk_arena_alloc(mk_store_arena(b->st), b->n * sizeof *asked);
	uint32_t n = 0;
	int r = -MK_EAGAIN;

	for (uint32_t k = 0; k < b->n; k++) {
		if (b->all[k].is_exempt)
			continue;
		people[k] = (struct mk_person){ .size = sizeof *people, .user = b->all[k].person.user };
		asked[n++] = &people[k];
	}
	if (n == 1 && b->all[asked[0] - people].is_hurried && i->has_own_pool && !mk_in_pool(i->pool)) {
		if (!mk_is_cancelled() && mk_source_enter(i, MK_ASKS_OTHER) == MK_AUTH_YES)
			r = ask_briefly(i, s, b->st, asked[0]);
	} else if (n != 0 && enter(i)) {
		r = s->states(i, b->st, asked, n);
		leave(i);
	}
	for (uint32_t k = 0; k < n; k++) {
		struct mk_lookup *l = &b->all[asked[k] - people];

		if (r < 0)
			l->has_failed = true;
		else
			take_state(l, s, asked[k]);
	}
}

static void ask_existence(const struct batch *b, struct mk_inst *i, const struct mk_source *s)
{
	unsigned failures = 0;

	for (struct mk_lookup *l = b->all; l < b->all + b->n; l++) {
		MK_SCRATCH(b->st);
		enum mk_auth_answer a = MK_AUTH_LATER;

		if (!is_open(l) || mk_source_has_states(mk_source_named(b->d, l->record.source)))
			continue;
		if (l->has_logged_in && mk_str_eqz(l->record.source, s->name)) {
			a = MK_AUTH_YES;
		} else if (failures < FAILURES_MAX && enter(i)) {
			mk_reported_stamp();
			a = s->exists(i, b->st, l->person.user);
			l->person.stamp = mk_reported_stamp();
			leave(i);
		}
		l->has_failed = a == MK_AUTH_LATER;
		failures = l->has_failed ? failures + 1 : 0;
		if (a == MK_AUTH_YES || a == MK_AUTH_NO) {
			l->source = s;
			l->person.state = mk_source_is_internal(s) ? MK_PERSON_ACTIVE : MK_PERSON_UNKNOWN;
		}
	}
}

void mk_people_ask(const struct mk_dispatch *d, struct mk_store *st, struct mk_lookup *all, uint32_t n)
{
	const struct batch b = { d, st, all, n };
	uint32_t first = 0;

	for (; first < d->source_count && mk_source_is_internal(d->sources[first].s); first++)
		ask_existence(&b, d->sources[first].inst, d->sources[first].s);
	for (struct mk_lookup *l = all; l < all + n; l++) {
		const struct mk_source *recorded = mk_source_named(d, l->record.source);

		l->is_exempt |= recorded != NULL && mk_source_is_internal(recorded);
		l->is_exempt &= !is_open(l);
		l->is_hurried &= !is_open(l);
	}
	for (uint32_t k = first; k < d->source_count; k++)
		if (mk_source_has_states(d->sources[k].s))
			ask_states(&b, d->sources[k].inst, d->sources[k].s);
	for (uint32_t k = first; k < d->source_count; k++)
		if (!mk_source_has_states(d->sources[k].s))
			ask_existence(&b, d->sources[k].inst, d->sources[k].s);
	for (struct mk_lookup *l = all; l < all + n; l++) {
		if (l->record.source.n == 0)
			continue;
		l->lacks_source = mk_source_named(d, l->record.source) == NULL;
		l->is_missing |= is_open(l) && !l->lacks_source;
	}
}
