/*
 * caps/ask.c - resolves a capability hash, from storage or else by asking clients in turn
 *
 * Clients that advertise an unknown hash are queued, and the first one is asked, at its home. If
 * its answer matches the hash, it applies to the whole queue. If not, it counts for that client
 * alone, and the next one is asked. One lock guards all queues: they are short, and seldom needed.
 */
#include "caps.h"
#include "workarounds.h"

#include <stdatomic.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/svc/caps.h>
#include <meerkat/table_home.h>
#include <pthread.h>
#include <stdio.h>

#define LINE_MAX   10000               /* clients; more are not told            */
#define DAY_BYTES  (4 << 20)           /* of answers that are stored in a day   */
#define TEXT_MAX   16384               /* of an answer                          */
#define REST_USEC  (60 * 1000000)
#define DAY_MS     INT64_C(86400000)
#define KEEP_DAYS  180
#define FRESH_DAYS 30

/* Answers that fit their hash, so that a restart does not ask again. */
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "hash", MK_TEXT, MK_COL_SORT },
	{ "seen", MK_INT, 0 },         /* day since 1970                        */
	{ "hashed", MK_BLOB, 0 },
	{ 0 }
};
enum { C_DOMAIN, C_HASH, C_SEEN, C_HASHED, COLUMNS };
const struct mk_table caps_table = { .size = sizeof caps_table, .version = 1,
	.name = "caps", .columns = columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "hash hashed", MK_ADDRESS_NONE, NULL }) };

struct one {
	struct one *next;
	struct mk_jid *user, *client;  /* refs                                  */
	struct mk_stanza *presence;    /* ref, or NULL                          */
};
struct line {
	struct line *next;
	struct known *known;           /* ref                                   */
	struct one *first, **last;
	uint32_t n;
	bool is_asked;
	/* When no client is left to ask, the last one that failed is not asked again before this time. */
	mk_usec rests_until;
	struct mk_jid *failed;         /* ref, or NULL                          */
};
struct asking { pthread_mutex_t lock; struct line *lines; };

struct question {
	struct known *known;           /* ref                                   */
	struct mk_jid *domain;         /* ref: where storage has it             */
	struct one *one;               /* who is asked                          */
	bool only_storage;             /* no client                             */
	char *hashed;                  /* from storage, or to go there          */
	size_t hashed_n;
};

static void one_free(struct one **op)
{
	struct one *o = *op;

	*op = NULL;
	if (o == NULL)
		return;
	mk_jid_unref(&o->user);
	mk_jid_unref(&o->client);
	mk_stanza_unref(&o->presence);
	mk_free(o);
}

static struct one *one_new(const struct mk_jid *user, const struct mk_jid *client,
	struct mk_stanza *presence)
{
	struct one *o = mk_alloc(sizeof *o);

	o->user = mk_jid_ref(user);
	o->client = mk_jid_ref(client);
	o->presence = presence != NULL ? mk_stanza_ref(presence) : NULL;
	return o;
}

static void line_free(struct line *l)
{
	while (l->first != NULL) {
		struct one *o = l->first;
		l->first = o->next;
		one_free(&o);
	}
	known_unref(&l->known);
	mk_jid_unref(&l->failed);
	mk_free(l);
}

struct asking *asking_new(void)
{
	struct asking *a = mk_alloc(sizeof *a);

	pthread_mutex_init(&a->lock, NULL);
	return a;
}

void asking_free(struct asking **ap)
{
	struct asking *a = *ap;

	*ap = NULL;
	if (a == NULL)
		return;
	while (a->lines != NULL) {
		struct line *l = a->lines;
		a->lines = l->next;
		line_free(l);
	}
	pthread_mutex_destroy(&a->lock);
	mk_free(a);
}

/* ---- lines; all with the lock ------------------------------------------------------------ */

/* Also frees the queues whose last client failed a while ago. */
static struct line **line_find(struct asking *a, const struct known *k)
{
	mk_usec now = mk_now_usec();
	struct line **at = &a->lines, **found = NULL;

	while (*at != NULL) {
		struct line *l = *at;
		if (!l->is_asked && l->rests_until <= now) {
			*at = l->next;
			line_free(l);
			continue;
		}
		if (l->known == k)
			found = at;
		at = &l->next;
	}
	return found;
}

static struct line *line_make(struct asking *a, struct known *k)
{
	struct line *l = mk_alloc(sizeof *l);

	l->known = known_ref(k);
	l->last = &l->first;
	l->next = a->lines;
	a->lines = l;
	return l;
}

/* The next client to ask after a failure. NULL if none is left; the queue then pauses. */
static struct one *line_next(struct asking *a, const struct known *k, const struct mk_jid *failed)
{
	struct line **at, *l;
	struct one *o = NULL;

	pthread_mutex_lock(&a->lock);
	at = line_find(a, k);
	l = at != NULL ? *at : NULL;
	if (l != NULL && l->first != NULL) {
		o = l->first;
		l->first = o->next;
		l->n--;
		if (l->first == NULL)
			l->last = &l->first;
	} else if (l != NULL) {
		l->is_asked = false;
		l->rests_until = mk_now_usec() + REST_USEC;
		mk_jid_unref(&l->failed);
		l->failed = mk_jid_ref(failed);
	}
	pthread_mutex_unlock(&a->lock);
	return o;
}

/* Removes the queue for k, and returns its remaining clients. */
static struct one *line_end(struct asking *a, const struct known *k)
{
	struct line **at, *l;
	struct one *all = NULL;

	pthread_mutex_lock(&a->lock);
	at = line_find(a, k);
	if (at != NULL) {
		l = *at;
		all = l->first;
		l->first = NULL;
		*at = l->next;
		line_free(l);
	}
	pthread_mutex_unlock(&a->lock);
	return all;
}

/* ---- telling others ------------------------------------------------------------------------ */

static bool tell_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_caps_watch_svc *w = fns;
	const struct one *o = arg;

	w->known(giver, o->user, o->presence);
	return true;
}

static void tell_now(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *data)
{
	struct one *o = data;

	mk_service_each(i, mk_jid_domain(user), "caps-watch", 1, tell_watcher, o);
	one_free(&o);
}

static void drop_one(void *data)
{
	struct one *o = data;
	one_free(&o);
}

static void tell(struct mk_inst *i, struct one *o)
{
	if (o->presence != NULL)
		mk_entity_post(i, o->user, tell_now, o, drop_one);
	else
		one_free(&o);
}

void ask_tell_watchers(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence)
{
	tell(i, one_new(user, mk_stanza_from(presence), presence));
}

/* ---- a client's answer ---------------------------------------------------------------------- */

static void question_free(struct question **qp)
{
	struct question *q = *qp;

	*qp = NULL;
	known_unref(&q->known);
	mk_jid_unref(&q->domain);
	one_free(&q->one);
	mk_free(q->hashed);
	mk_free(q);
}

static void drop_question(void *data)
{
	struct question *q = data;
	question_free(&q);
}

static struct mk_str algo_of(struct mk_str key)
{
	return (struct mk_str){ key.p + 1, strcspn(key.p + 1, " ") };
}

/* Whether text has the hash that the key tells. */
static bool fits(struct mk_str key, struct mk_str text)
{
	struct mk_str algo = algo_of(key);
	const char *hash = algo.p + algo.n + 1;
	char digest[CAPS_DIGEST];

	return hash_digest(algo, text, digest) == 0 && strncmp(hash, digest, strlen(digest)) == 0 &&
	       (hash[strlen(digest)] == ' ' || hash[strlen(digest)] == '\0');
}

/* Finds the text that matches the hash, with or without the inherited xml:lang. */
static bool read_answer(struct mk_str key, const struct mk_elem *query, const char *lang,
	struct mk_str *text)
{
	int version = key.p[0] == '2' ? 2 : 1;

	for (int k = 0; k < 2; k++)
		if (hash_text(mk_turn_arena(), version, query, k == 0 ? lang : NULL, text) == 0 &&
		    text->n <= TEXT_MAX && fits(key, *text))
			return true;
	return false;
}

/* XEP-0390 warns that a client can make up any number of hashes. */
static bool may_store(struct mk_inst *i, size_t bytes)
{
	static _Atomic int64_t day;
	static _Atomic uint64_t used;
	const int64_t today = mk_wall_ms() / DAY_MS;

	if (atomic_exchange(&day, today) != today)
		used = 0;
	const uint64_t before = atomic_fetch_add(&used, bytes);

	if (before < DAY_BYTES && before + bytes >= DAY_BYTES)
		mk_log(i, MK_NOTICE, "clients have announced too many capabilities; no more are stored today",
			NULL);
	return before < DAY_BYTES;
}

static void keep(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct question *q = data;
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(q->domain)),
		mk_text(known_key(q->known)), mk_int(mk_wall_ms() / DAY_MS),
		mk_blob(q->hashed, q->hashed_n) };

	/* If this fails, somebody will be asked again one day. */
	if (may_store(i, known_key(q->known).n + q->hashed_n))
		(void)mk_put(st, &caps_table, row, MK_ANY);
}

static void kept(struct mk_inst *, void *data)
{
	drop_question(data);
}

static void found(struct mk_inst *i, struct question *q, struct mk_str text)
{
	const struct caps *c = mk_inst_data(i);
	struct one *asked = q->one;

	known_set(q->known, known_key(q->known).p[0] == '2' ? 2 : 1, text);
	for (struct one *o = line_end(c->asking, q->known), *next; o != NULL; o = next) {
		next = o->next;
		tell(i, o);
	}
	q->one = NULL;
	tell(i, asked);
}

struct known *ask_alone(struct mk_inst *i, const struct mk_jid *client, struct mk_str key, bool make)
{
	const struct caps *c = mk_inst_data(i);
	char own[KNOWN_KEY + 1];
	int n = snprintf(own, sizeof own, "c%s %.*s", mk_jid_full(client), (int)key.n, key.p);

	return n > 0 && n < (int)sizeof own ? cache_get(c->cache, (struct mk_str){ own, (size_t)n }, make)
	                                    : NULL;
}

/* The answer does not fit the hash: it counts for this client alone. */
static void found_alone(struct mk_inst *i, struct question *q, struct mk_str text)
{
	struct known *alone = ask_alone(i, q->one->client, known_key(q->known), true);

	if (alone == NULL)
		return;
	known_set(alone, 1, text);
	caps_alone(i, q->one->client, q->known, alone);
	known_unref(&alone);
	if (q->one->presence != NULL)
		tell(i, one_new(q->one->user, q->one->client, q->one->presence));
}

/* MongooseIM asks its own clients with every presence, until an answer fits the hash. */
static bool asks_each_time(struct mk_inst *i, const struct one *o)
{
	return mk_workaround(i, &wa_hashes) && mk_jid_bare_eq(o->user, o->client);
}

static void ask_next(struct mk_inst *i, struct question *q);

static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct question *q = data;
	struct mk_str key = known_key(q->known), text;
	const struct mk_elem *query = answer != NULL && mk_stanza_type(answer) == MK_TYPE_RESULT
		? mk_elem_child(mk_stanza_elem(answer), "query", NS_INFO) : NULL;

	if (query == NULL) {
		mk_metric_add(i, UNANSWERED, 1);
	} else if (key.p[0] == '0') {
		if (hash_text(mk_turn_arena(), 1, query, NULL, &text) == 0 && text.n <= TEXT_MAX) {
			found(i, q, text);
			question_free(&q);
			return;
		}
	} else if (read_answer(key, query, mk_stanza_lang(answer), &text)) {
		mk_metric_add(i, VERIFIED, 1);
		found(i, q, text);
		q->hashed = mk_alloc(text.n + 1);
		q->hashed_n = text.n;
		memcpy(q->hashed, text.p, text.n);
		mk_job(i, keep, kept, q);
		return;
	} else {
		mk_metric_add(i, WRONG, 1);
		if (!asks_each_time(i, q->one) && hash_text(mk_turn_arena(), 1, query, NULL, &text) == 0 &&
		    text.n <= TEXT_MAX)
			found_alone(i, q, text);
	}
	if (asks_each_time(i, q->one))
		caps_alone(i, q->one->client, q->known, NULL);
	ask_next(i, q);
}

/* ---- asking ------------------------------------------------------------------------------------ */

/* The disco node for this hash. Without a hash it is NULL, which asks for the client's current features. */
static const char *node_of(struct mk_str key, const struct mk_stanza *presence)
{
	struct mk_str algo = algo_of(key);
	const char *hash = algo.p + algo.n + 1;
	size_t n = strcspn(hash, " ");

	if (key.p[0] == '1') {
		const struct mk_elem *c = presence != NULL
			? mk_elem_child(mk_stanza_elem(presence), "c", NS_CAPS_1) : NULL;
		const char *node = hash + n + 1;

		if (*node == '\0')
			node = c != NULL ? mk_elem_attr(c, "node") : NULL;
		return node != NULL ? mk_arena_printf(mk_turn_arena(), "%s#%.*s", node, (int)n, hash) : NULL;
	}
	return key.p[0] == '2' ? mk_arena_printf(mk_turn_arena(), NS_CAPS_2 "#%.*s.%s", (int)algo.n,
		algo.p, hash) : NULL;
}

/* Runs at the home of the client's account, where the answer arrives. */
static void put_question(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	const struct caps_conf *conf = mk_inst_conf(i);
	struct question *q = data;
	struct mk_jid *host = mk_jid_to_domain(q->one->user);
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "get", host, q->one->client);

	mk_elem_set(mk_elem_add(mk_stanza_root(s), "query", NS_INFO), "node",
		node_of(known_key(q->known), q->one->presence));
	mk_metric_add(i, ASKED, 1);
	mk_iq_ask(i, &s, conf->timeout, on_answer, q);
	mk_jid_unref(&host);
}

static void post_question(struct mk_inst *i, struct question *q)
{
	struct mk_jid *at = mk_jid_to_bare(q->one->client);

	mk_entity_post(i, at, put_question, q, drop_question);
	mk_jid_unref(&at);
}

static void ask_next(struct mk_inst *i, struct question *q)
{
	const struct caps *c = mk_inst_data(i);
	struct one *failed = q->one;

	q->one = line_next(c->asking, q->known, failed->client);
	one_free(&failed);
	if (q->one != NULL)
		post_question(i, q);
	else
		question_free(&q);
}

/* ---- storage ------------------------------------------------------------------------------------- */

static void look(struct mk_inst *, struct mk_store *st, void *data)
{
	struct question *q = data;
	const struct mk_value key[] = { mk_text(mk_jid_domain(q->domain)), mk_text(known_key(q->known)) };
	struct mk_value row[COLUMNS];
	struct mk_row old;
	struct mk_str text;

	if (known_key(q->known).p[0] == '0' || mk_get(st, &caps_table, key, &old) != MK_STORE_OK)
		return;
	text = mk_value_str(&old.v[C_HASHED]);
	if (!fits(known_key(q->known), text))
		return;
	q->hashed = mk_alloc(text.n + 1);
	q->hashed_n = text.n;
	memcpy(q->hashed, text.p, text.n);
	if (old.v[C_SEEN].as.i + FRESH_DAYS > mk_wall_ms() / DAY_MS)
		return;
	memcpy(row, old.v, sizeof row);
	row[C_SEEN] = mk_int(mk_wall_ms() / DAY_MS);
	(void)mk_put(st, &caps_table, row, MK_ANY);
}

static void postpone_one(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct one *o = data;

	caps_ask_later(i, o->client);
	one_free(&o);
}

static void postpone_all(struct mk_inst *i, const struct question *q)
{
	const struct caps *c = mk_inst_data(i);

	for (struct one *o = line_end(c->asking, q->known), *next; o != NULL; o = next) {
		next = o->next;
		mk_entity_post(i, o->user, postpone_one, o, drop_one);
	}
	caps_ask_later(i, q->one->client);
}

static void looked(struct mk_inst *i, void *data)
{
	struct question *q = data;

	if (q->hashed == NULL && q->only_storage) {
		postpone_all(i, q);
		question_free(&q);
		return;
	}
	if (q->hashed == NULL) {
		post_question(i, q);
		return;
	}
	mk_metric_add(i, STORED, 1);
	found(i, q, (struct mk_str){ q->hashed, q->hashed_n });
	question_free(&q);
}

void ask_forget_old(struct mk_inst *, struct mk_store *st)
{
	const int64_t before = mk_retention_ms() / DAY_MS - KEEP_DAYS;
	struct mk_cursor c = { .table = &caps_table };

	MK_EACH_ROW(row, st, &c)
		if (row->v[C_SEEN].as.i < before)
			(void)mk_delete(st, &caps_table, row->v);
}

/* ---- the way in ------------------------------------------------------------------------------------ */

void ask(struct mk_inst *i, struct known *k, const struct mk_jid *user, const struct mk_jid *client,
	struct mk_stanza *presence, bool only_storage)
{
	const struct caps *c = mk_inst_data(i);
	struct one *o = one_new(user, client, presence);
	struct question *q = NULL;
	struct line **at, *l;

	pthread_mutex_lock(&c->asking->lock);
	at = line_find(c->asking, k);
	l = at != NULL ? *at : line_make(c->asking, k);
	if (l->is_asked && l->n < LINE_MAX) {
		*l->last = o;
		l->last = &o->next;
		l->n++;
		o = NULL;
	} else if (!l->is_asked &&
	           (l->failed == NULL || !mk_jid_eq(l->failed, client) || asks_each_time(i, o))) {
		l->is_asked = true;
		q = mk_alloc(sizeof *q);
		q->known = known_ref(k);
		q->domain = mk_jid_to_domain(user);
		q->only_storage = only_storage;
		q->one = o;
		o = NULL;
	}
	pthread_mutex_unlock(&c->asking->lock);
	one_free(&o);
	/* MongooseIM's clients expect the question before the echo of their presence. */
	if (q != NULL && !only_storage && asks_each_time(i, q->one))
		post_question(i, q);
	else if (q != NULL)
		mk_job(i, look, looked, q);
}
