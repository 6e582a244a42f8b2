/*
 * chat/repeats.c - remembers the sends that are under way, and those of the last minutes
 *
 * So most sends need no look at the archive. They do if an earlier one may be missing here: after a start,
 * when memory has run out, and in a cluster, where an account's home can change at any time.
 */
#include "chat.h"

#include <meerkat/map.h>
#include <pthread.h>

#include "../lib/cluster-nodes/cluster_nodes.h"

#define BYTES_MAX (16u << 20)

struct send {
	struct mk_map_item item;
	/* While it is under way: */
	void *data;
	struct mk_list waiters;
	bool is_refused;
	/* Once it is sent: */
	struct mk_list link;
	char *answer;
	mk_usec sent;
	char key[];
};

struct waiter {
	struct mk_list link;
	struct mk_cluster_question *question;
};

struct repeats {
	pthread_mutex_t lock;
	struct mk_map by_key;
	struct mk_list sent;    /* the oldest first */
	size_t bytes;           /* of those */
	mk_usec complete_since; /* no later send has been forgotten */
};

struct repeats *repeats_new(void)
{
	struct repeats *r = mk_alloc(sizeof *r);

	pthread_mutex_init(&r->lock, NULL);
	mk_list_init(&r->sent);
	r->complete_since = mk_now_usec();
	return r;
}

const char *repeats_key(const struct mk_jid *user, const struct mk_jid *with, const char *client_id)
{
	const struct mk_str chat = mk_jid_bare(with);

	return mk_arena_printf(mk_turn_arena(), "%s %.*s %s", mk_jid_full(user), (int)chat.n, chat.p,
		client_id);
}

static size_t bytes_of(const struct send *s)
{
	return sizeof *s + s->item.key.n + strlen(s->answer);
}

static void forget(struct repeats *r, struct send *s)
{
	r->bytes -= bytes_of(s);
	mk_list_remove(&s->link);
	mk_map_remove(&r->by_key, &s->item.node);
	mk_free(s->answer);
	mk_free(s);
}

static void forget_until(struct repeats *r, mk_usec until)
{
	MK_LIST_EACH(n, &r->sent) {
		struct send *s = MK_CONTAINER(n, struct send, link);

		if (s->sent > until && r->bytes <= BYTES_MAX)
			return;
		if (s->sent > r->complete_since)
			r->complete_since = s->sent;
		forget(r, s);
	}
}

void repeats_free(struct repeats **r)
{
	forget_until(*r, INT64_MAX);
	mk_map_fini(&(*r)->by_key);
	pthread_mutex_destroy(&(*r)->lock);
	mk_free(*r);
	*r = NULL;
}

enum novelty repeats_begin(struct repeats *r, const char *key, int64_t window_ms, void *data,
	struct mk_cluster_question **q)
{
	const mk_usec window_start = mk_now_usec() - window_ms * 1000;
	const size_t n = strlen(key);
	enum novelty result = IS_REPEAT;
	struct send *s;

	pthread_mutex_lock(&r->lock);
	forget_until(r, window_start);
	s = MK_MAP_GET(&r->by_key, mk_strz(key), struct send, item);
	if (s == NULL) {
		s = mk_alloc(sizeof *s + n + 1);
		memcpy(s->key, key, n + 1);
		s->data = data;
		mk_list_init(&s->waiters);
		mk_map_add(&r->by_key, &s->item, (struct mk_str){ s->key, n });
		result = r->complete_since > window_start || is_in_cluster() ? MAY_BE_ARCHIVED : IS_NEW;
	} else if (s->answer != NULL) {
		mk_cluster_answer(q, 0, mk_strz(s->answer));
	} else {
		struct waiter *w = mk_alloc(sizeof *w);

		w->question = *q;
		*q = NULL;
		mk_list_push(&s->waiters, &w->link);
	}
	pthread_mutex_unlock(&r->lock);
	return result;
}

void repeats_doubt(struct repeats *r)
{
	pthread_mutex_lock(&r->lock);
	r->complete_since = mk_now_usec();
	pthread_mutex_unlock(&r->lock);
}

void repeats_refuse(struct repeats *r, const char *key)
{
	pthread_mutex_lock(&r->lock);
	struct send *s = MK_MAP_GET(&r->by_key, mk_strz(key), struct send, item);

	if (s != NULL && s->answer != NULL)
		forget(r, s);
	else if (s != NULL)
		s->is_refused = true;
	pthread_mutex_unlock(&r->lock);
}

void *repeats_find(struct repeats *r, const char *key)
{
	pthread_mutex_lock(&r->lock);
	const struct send *s = MK_MAP_GET(&r->by_key, mk_strz(key), struct send, item);
	void *data = s != NULL ? s->data : NULL;

	pthread_mutex_unlock(&r->lock);
	return data;
}

void repeats_end(struct repeats *r, const char *key, struct mk_str answer, bool is_sent)
{
	pthread_mutex_lock(&r->lock);
	struct send *s = MK_MAP_GET(&r->by_key, mk_strz(key), struct send, item);

	MK_LIST_EACH(n, &s->waiters) {
		struct waiter *w = MK_CONTAINER(n, struct waiter, link);

		mk_cluster_answer(&w->question, 0, answer);
		mk_free(w);
	}
	if (is_sent && !s->is_refused) {
		s->data = NULL;
		s->answer = mk_strndup(answer.p, answer.n);
		s->sent = mk_now_usec();
		r->bytes += bytes_of(s);
		mk_list_push(&r->sent, &s->link);
	} else {
		mk_map_remove(&r->by_key, &s->item.node);
		mk_free(s);
	}
	pthread_mutex_unlock(&r->lock);
}
