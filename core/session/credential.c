/*
 * session/credential.c - remembers the credentials of sessions, and ends those whose credential has ended
 *
 * The ids are in a map, so that other sessions need no memory for them. A worker checks one batch at a time,
 * and pauses between batches, so that a reload on a large site does not flood storage.
 */
#include "session/credential.h"

#include <meerkat/person.h>

#include "loop/worker.h"
#include "session/session.h"
#include "base/ban.h"

#define BATCH    32
#define PAUSE_MS 100
#define RETRY_MS 2000

void (*mk_credential_logins)(mk_credential_login_fn *fn, const void *arg);

struct holder { struct mk_map_item item; const struct mk_session *session; int64_t id; };
struct question { struct mk_map_item item; struct mk_list node; struct mk_jid *user; int64_t id; };
struct batch { unsigned n, answered; struct question *question[BATCH]; bool is_valid[BATCH]; };

static _Thread_local struct {
	struct mk_map holders;         /* by the address of the session         */
	struct mk_map questions;       /* by id; those in queue                 */
	struct mk_list queue;
	struct mk_wtimer timer;
	bool is_in_job;
} here;

#define KEY(value) ((struct mk_str){ (const char *)&(value), sizeof(value) })

static struct holder *holder_of(const void *session)
{
	return here.holders.count != 0 ? MK_MAP_GET(&here.holders, KEY(session), struct holder, item) : NULL;
}

int64_t mk_session_credential(const struct mk_session *s)
{
	const struct holder *h = holder_of(s);

	return h != NULL ? h->id : 0;
}

bool mk_session_is_encrypted(const struct mk_session *s) { return s->was_encrypted; }

bool mk_session_gets_no_token(const struct mk_session *s) { return s->gets_no_token; }

void mk_session_set_credential(const struct mk_session *s, int64_t id)
{
	struct holder *h = holder_of(s);

	if (h != NULL) {
		mk_map_remove(&here.holders, &h->item.node);
		mk_free(h);
	}
	if (id == 0)
		return;
	h = mk_alloc(sizeof *h);
	h->session = s;
	h->id = id;
	mk_map_add(&here.holders, &h->item, KEY(h->session));
}

/* ---- the queue of questions ------------------------------------------------------------------ */

static void enqueue(const struct mk_jid *user, int64_t id, bool is_urgent)
{
	struct question *q = MK_MAP_GET(&here.questions, KEY(id), struct question, item);

	if (!mk_credential_is_listed(id))
		return;
	if (here.questions.count == 0)
		mk_list_init(&here.queue);
	if (q == NULL) {
		q = mk_alloc(sizeof *q);
		q->user = mk_jid_to_bare(user);
		q->id = id;
		mk_map_add(&here.questions, &q->item, KEY(q->id));
		mk_list_push(&here.queue, &q->node);
	}
	if (is_urgent) {
		mk_list_remove(&q->node);
		mk_list_unshift(&here.queue, &q->node);
	}
}

static struct question *dequeue(void)
{
	struct question *q = MK_CONTAINER(here.queue.next, struct question, node);

	mk_list_remove(&q->node);
	mk_map_remove(&here.questions, &q->item.node);
	return q;
}

static void question_free(struct question *q)
{
	mk_jid_unref(&q->user);
	mk_free(q);
}

static void on_timer(struct mk_wtimer *t);

static void schedule(int64_t delay_ms)
{
	if (here.questions.count != 0 && !here.is_in_job && !mk_wtimer_is_running(&here.timer))
		mk_wtimer_start(&here.timer, delay_ms, on_timer);
}

/* ---- answering them -------------------------------------------------------------------------- */

static bool has_other_credential(const struct mk_jid *user, int64_t id, const void *question)
{
	const struct question *q = question;

	return id != q->id || !mk_jid_bare_eq(user, q->user);
}

static void end_sessions(const struct question *q)
{
	struct mk_entity *e;

	if (mk_credential_logins != NULL)
		mk_credential_logins(has_other_credential, q);
	if ((e = mk_entity_find(q->user)) == NULL)
		return;
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		if (mk_session_credential(s) == q->id)
			mk_session_close(s, MK_CLOSE_KICKED, "not-authorized", MK_CREDENTIAL_ENDED);
	}
	mk_entity_unkeep(e);
}

static void batch_run(struct mk_inst *, struct mk_store *st, void *batch)
{
	for (struct batch *b = batch; b->answered < b->n; b->answered++) {
		int r = mk_credential_check(st, b->question[b->answered]->user, b->question[b->answered]->id);

		if (r < 0)
			break;
		b->is_valid[b->answered] = r == 1;
	}
}

/* The question that has failed goes last, so that it does not block the others. */
static void batch_done(struct mk_inst *, void *batch)
{
	struct batch *b = batch;

	for (unsigned k = 0; k < b->n; k++) {
		if (k >= b->answered)
			enqueue(b->question[k]->user, b->question[k]->id, k > b->answered);
		else if (!b->is_valid[k])
			end_sessions(b->question[k]);
		question_free(b->question[k]);
	}
	here.is_in_job = false;
	schedule(b->answered < b->n ? RETRY_MS : PAUSE_MS);
	mk_free(b);
}

static bool take_first(struct mk_inst *i, const void *, void *inst_out)
{
	*(struct mk_inst **)inst_out = i;
	return false;
}

static void on_timer(struct mk_wtimer *)
{
	struct batch *b = mk_alloc(sizeof *b);
	struct mk_inst *i = NULL;

	while (b->n < BATCH && here.questions.count != 0) {
		struct question *q = b->question[b->n++] = dequeue();

		if (i == NULL)
			mk_service_each(NULL, mk_jid_domain(q->user), "credentials", 1, take_first, &i);
	}
	here.is_in_job = true;
	if (i != NULL) {
		mk_job(i, batch_run, batch_done, b);
		return;
	}
	b->answered = b->n;            /* no plugin lists them                  */
	batch_done(NULL, b);
}

/* ---- asking them ----------------------------------------------------------------------------- */

void mk_credential_recheck(const struct mk_jid *user, int64_t id)
{
	if (id == 0)
		return;
	enqueue(user, id, false);
	schedule(0);
}

static bool enqueue_if_of(const struct mk_jid *user, int64_t id, const void *only)
{
	if (id != 0 && (only == NULL || mk_jid_bare_eq(user, only)))
		enqueue(user, id, only != NULL);
	return true;
}

void mk_credentials_recheck(const struct mk_jid *user)
{
	const struct mk_entity *e = user != NULL && here.holders.count != 0 ? mk_entity_find(user) : NULL;

	if (user == NULL)
		MK_MAP_EACH(n, &here.holders) {
			const struct holder *h = MK_CONTAINER(n, struct holder, item.node);

			enqueue(h->session->jid, h->id, false);
		}
	for (const struct mk_session *s = e != NULL ? e->sessions : NULL; s != NULL; s = s->next)
		enqueue_if_of(user, mk_session_credential(s), user);
	if (mk_credential_logins != NULL)
		mk_credential_logins(enqueue_if_of, user);
	schedule(0);
}

void mk_credentials_worker_fini(void)
{
	mk_wtimer_stop(&here.timer);
	while (here.questions.count != 0)
		question_free(dequeue());
	mk_map_fini(&here.questions);
	MK_MAP_EACH(n, &here.holders)
		mk_free(MK_CONTAINER(n, struct holder, item.node));
	mk_map_fini(&here.holders);
}
