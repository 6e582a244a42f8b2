/*
 * store/login.c - the rows that plugins read at a login, fetched in one round trip (mk_read_at_login)
 *
 * Each plugin reads in a job of its own, so the rows are kept here for a short time. The first job fetches
 * them, and jobs that come meanwhile wait for it. A login that is not in the table costs only round trips.
 *
 * Any thread. The housekeeper of the default backend's connections frees expired entries.
 */
#include "store/inner.h"

#include <meerkat/hash.h>
#include <meerkat/map.h>

#include "base/ban.h"

#define TABLES_MAX 16
#define LOGINS_MAX 4096
#define ROWS_MAX   1000                /* of one table                          */
#define KEEP_USEC  (2 * 1000 * 1000)
#define BYTES_MAX  (32 << 20)          /* of all rows that are kept             */

struct login {
	struct mk_map_node node;
	struct mk_list by_age;         /* not linked: it was dropped            */
	unsigned users;                /* jobs that fetch it or wait for it     */
	mk_usec until;
	bool is_fetching;
	uint32_t n;                    /* of read; 0: not fetched               */
	struct mk_read *read;
	struct mk_arena *arena;        /* of read and its rows, or NULL         */
	size_t bytes;
	struct mk_value key[2];
	char text[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t fetched = PTHREAD_COND_INITIALIZER;
static struct mk_store_backend *backend;       /* NULL: logins are not noted    */
static _Atomic(const struct mk_table *) tables[TABLES_MAX];
static struct mk_map logins;
static struct mk_list by_age = { &by_age, &by_age };
static size_t bytes;

static bool has_key(const struct mk_map_node *n, const void *key, size_t)
{
	return mk_values_equal(MK_CONTAINER(n, struct login, node)->key, key, 2);
}

static uint64_t key_hash(const struct mk_value *key)
{
	return mk_fnv64_step(mk_hash_str(mk_value_str(&key[0])), mk_hash_str(mk_value_str(&key[1])));
}

/* The functions down to mk_login_reads_open need the lock. */
static struct login *find(const struct mk_value *key)
{
	struct mk_map_node *n = logins.count != 0 ? mk_map_find(&logins, key_hash(key), key, 2) : NULL;

	return n != NULL ? MK_CONTAINER(n, struct login, node) : NULL;
}

static void free_if_unused(struct login *l)
{
	if (l->users != 0 || mk_list_linked(&l->by_age))
		return;
	bytes -= l->bytes;
	if (l->arena != NULL)
		mk_arena_free(&l->arena);
	mk_free(l);
}

static void drop(struct login *l)
{
	if (l == NULL || !mk_list_linked(&l->by_age))
		return;
	mk_map_remove(&logins, &l->node);
	mk_list_remove(&l->by_age);
	free_if_unused(l);
}

static struct login *oldest(void)
{
	struct mk_list *n = mk_list_first(&by_age);

	return n != NULL ? MK_CONTAINER(n, struct login, by_age) : NULL;
}

void mk_login_reads_open(struct mk_store_backend *b)
{
	mk_map_init(&logins, has_key);
	backend = b->conns != NULL && mk_backend_reads_many(b->be) ? b : NULL;
}

void mk_login_reads_close(void)
{
	mk_login_reads_forget(NULL);
	pthread_mutex_lock(&lock);
	mk_map_fini(&logins);
	pthread_mutex_unlock(&lock);
	backend = NULL;
}

int mk_read_at_login(const struct mk_table *t)
{
	struct mk_table_info i;
	int r = -MK_ELIMIT;

	mk_table_measure(t, &i);
	if ((i.keys != 2 && i.parts != 2) || t->columns[1].type != MK_TEXT)
		return -MK_EINVAL;
	pthread_mutex_lock(&lock);
	/* A new version of a plugin brings a new declaration. */
	for (int k = 0; k < TABLES_MAX && r < 0; k++)
		if (tables[k] == NULL || strcmp(atomic_load(&tables[k])->name, t->name) == 0) {
			tables[k] = t;
			r = 0;
		}
	pthread_mutex_unlock(&lock);
	return r;
}

static bool is_read_at_login(const struct mk_table_info *i)
{
	const struct mk_table *t;

	for (int k = 0; i->backend == backend && k < TABLES_MAX && (t = tables[k]) != NULL; k++)
		if (t == i->table)
			return true;
	return false;
}

/* ---- beginning and end ----------------------------------------------------------------------- */

void mk_login_reads_begin(const struct mk_jid *account)
{
	struct mk_str domain, user;
	struct login *l;
	bool is_first;

	if (backend == NULL)
		return;
	domain = mk_jid_domain(account);
	user = mk_jid_local(account);
	l = mk_alloc(sizeof *l + domain.n + user.n);
	l->key[0] = mk_text((struct mk_str){ memcpy(l->text, domain.p, domain.n), domain.n });
	l->key[1] = mk_text((struct mk_str){ l->text + domain.n, user.n });
	if (user.n != 0)
		memcpy(l->text + domain.n, user.p, user.n);
	l->until = mk_now_usec() + KEEP_USEC;
	pthread_mutex_lock(&lock);
	drop(find(l->key));
	if (logins.count >= LOGINS_MAX)
		drop(oldest());
	is_first = logins.count == 0;
	mk_map_insert(&logins, &l->node, key_hash(l->key));
	mk_list_push(&by_age, &l->by_age);
	pthread_mutex_unlock(&lock);
	if (is_first)
		mk_conns_expire_logins(backend->conns);
}

mk_usec mk_login_reads_expire(void)
{
	mk_usec now = mk_now_usec(), next;
	struct login *l;

	pthread_mutex_lock(&lock);
	while ((l = oldest()) != NULL && l->until <= now)
		drop(l);
	next = l != NULL ? now + KEEP_USEC : 0;
	pthread_mutex_unlock(&lock);
	return next;
}

void mk_login_reads_forget(const struct mk_jid *account)
{
	if (backend == NULL)
		return;
	pthread_mutex_lock(&lock);
	if (account != NULL)
		drop(find((struct mk_value[]){ mk_text(mk_jid_domain(account)),
			mk_text(mk_jid_local(account)) }));
	while (account == NULL && !mk_list_empty(&by_age))
		drop(oldest());
	pthread_mutex_unlock(&lock);
}

void mk_login_reads_written(const struct mk_table_info *i, const struct mk_value *key, uint32_t columns)
{
	if (!is_read_at_login(i))
		return;
	if (columns < 2) {
		mk_login_reads_forget(NULL);
		return;
	}
	pthread_mutex_lock(&lock);
	drop(find(key));
	pthread_mutex_unlock(&lock);
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Under the lock, which it releases during the round trip. */
static enum mk_store_status fetch(struct mk_store *st, struct login *l)
{
	static const struct mk_range all = { .size = sizeof all, .limit = ROWS_MAX };
	struct mk_arena *a = mk_arena_new();
	struct mk_read *read = mk_arena_alloc(a, TABLES_MAX * sizeof *read);
	enum mk_store_status s;
	uint32_t n = 0;

	for (int k = 0; k < TABLES_MAX && tables[k] != NULL; k++) {
		const struct mk_table_info *i = mk_table_find(tables[k]);

		if (i != NULL && i->backend == backend)
			read[n++] = (struct mk_read){ .op = i->keys == 2 ? MK_READ_GET : MK_READ_QUERY,
				.table = i->table, .key = l->key, .range = &all };
	}
	l->is_fetching = true;
	pthread_mutex_unlock(&lock);
	s = n != 0 ? mk_reads_send(st, backend, read, n, a) : MK_STORE_OK;
	pthread_mutex_lock(&lock);
	l->is_fetching = false;
	l->arena = a;
	l->read = read;
	l->n = n;
	l->bytes = mk_arena_bytes(a);
	bytes += l->bytes;
	if (s != MK_STORE_OK)
		drop(l);
	while (bytes > BYTES_MAX && !mk_list_empty(&by_age))
		drop(oldest());
	pthread_cond_broadcast(&fetched);
	return s;
}

/* Copies what r asks for to the job's arena. False: it asks for more than was fetched. */
static bool answer(struct mk_store *st, const struct login *l, struct mk_read *r)
{
	const struct mk_rows *kept = NULL;
	struct mk_row *row;
	uint32_t limit, n;

	for (uint32_t k = 0; k < l->n; k++)
		if (l->read[k].table == r->table)
			kept = &l->read[k].rows;
	limit = r->op == MK_READ_GET ? 1 : r->range->limit;
	if (kept == NULL || (kept->more && limit > kept->n))
		return false;
	n = kept->n < limit ? kept->n : limit;
	row = mk_arena_alloc(st->arena, n * sizeof *row + 1);
	for (uint32_t k = 0; k < n; k++) {
		row[k] = kept->row[k];
		row[k].v = mk_values_copy(st->arena, row[k].v, row[k].n);
	}
	r->rows = (struct mk_rows){ row, n, kept->more || n < kept->n };
	return true;
}

static bool reads_all_rows(const struct mk_table_info *i, const struct mk_read *r)
{
	const struct mk_range *g = r->range;

	if (i->keys == 2)
		return r->op == MK_READ_GET;
	return r->op == MK_READ_QUERY && g->after == NULL && g->before == NULL && g->equals == NULL &&
		g->search == NULL && !g->backward;
}

bool mk_login_read(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r,
	enum mk_store_status *status_out)
{
	bool is_answered = false;
	struct login *l;

	if (!is_read_at_login(i) || !reads_all_rows(i, r))
		return false;
	*status_out = MK_STORE_OK;
	pthread_mutex_lock(&lock);
	l = find(r->key);
	if (l != NULL && mk_now_usec() < l->until) {
		l->users++;
		while (l->is_fetching)
			pthread_cond_wait(&fetched, &lock);
		if (l->read == NULL)
			*status_out = fetch(st, l);
		/* If it was dropped meanwhile, the rows may have changed. */
		is_answered = *status_out != MK_STORE_OK || (mk_list_linked(&l->by_age) && answer(st, l, r));
		l->users--;
		free_if_unused(l);
	}
	pthread_mutex_unlock(&lock);
	return is_answered;
}
