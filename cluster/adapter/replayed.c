/*
 * adapter/replayed.c - the messages that a failover has replayed, which their own node must leave out
 *
 * The backup node stores their keys in the table cluster_node, since it may have restarted or be down when
 * the lost node returns. It also sends them to that node, which may be back before the rows are written.
 * Without either, the messages are replayed again, with the same ids.
 *
 * The rows are in a partition of the lost node, which deletes them at its start. Each has "PROCESS KEYS",
 * and counts only for the journal of that process: a later one may hold the same message again.
 */
#include "cluster/adapter/replicas.h"

#include <endian.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>

#include <meerkat/cursor.h>

#include "base/log.h"
#include "cluster/node/id.h"
#include "store/store.h"
#include "base/ban.h"

#define NOTICE "journal-replayed"      /* its bytes are keys                    */
enum { CHUNK_BYTES = 1024 * sizeof(uint64_t) };        /* of a row or a notice  */
enum { READ_FOR_USEC = 5000000, READ_PAUSE_MS = 100 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_buf unsent[MK_NODES_MAX];
static struct { struct mk_buf keys; bool is_sorted, is_over; } own;

static struct mk_str chunk_at(struct mk_str keys, size_t at)
{
	return (struct mk_str){ keys.p + at, keys.n - at < CHUNK_BYTES ? keys.n - at : CHUNK_BYTES };
}

static struct mk_value scope_of(const char *name, struct mk_buf *text)
{
	mk_buf_printf(text, MK_REPLAYED_SCOPE "%s", name);
	return mk_textz(mk_buf_z(text));
}

/* ---- on the backup node -------------------------------------------------------------------- */

void mk_replayed_send(int peer)
{
	struct mk_buf keys;

	pthread_mutex_lock(&lock);
	keys = unsent[peer];
	unsent[peer] = (struct mk_buf){ 0 };
	pthread_mutex_unlock(&lock);
	for (size_t at = 0; at < keys.n; at += CHUNK_BYTES)
		mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = NOTICE, .node = peer,
			.bytes = chunk_at((struct mk_str){ keys.p, keys.n }, at) });
	mk_buf_free(&keys);
}

void mk_replayed_add(const char *node, uint64_t process, struct mk_str keys)
{
	struct mk_buf name = { 0 }, text = { 0 };
	const struct mk_value scope = scope_of(node, &name);
	int peer = mk_node_named(mk_strz(node));
	char encoded[2 * CHUNK_BYTES];

	for (size_t at = 0; at < keys.n; at += CHUNK_BYTES) {
		mk_base64_encode(encoded, keys.p + at, chunk_at(keys, at).n);
		mk_buf_clear(&text);
		mk_buf_printf(&text, "%llu %s", (unsigned long long)process, encoded);
		/* Only the rows of node ids have positive numbers. */
		mk_append(NULL, NULL, &mk_node_id_table,
			(struct mk_value[]){ scope, mk_int(-mk_uid()), mk_textz(mk_buf_z(&text)) });
	}
	mk_buf_free(&name);
	mk_buf_free(&text);
	if (peer < 0)
		return;
	pthread_mutex_lock(&lock);
	mk_buf_add(&unsent[peer], keys.p, keys.n);
	pthread_mutex_unlock(&lock);
	if (mk_adapter_is_up(peer))
		mk_replayed_send(peer);
}

/* ---- on the node that returns ---------------------------------------------------------------- */

static void add_own(struct mk_str keys)
{
	pthread_mutex_lock(&lock);
	if (!own.is_over && keys.n != 0 && keys.n % sizeof(uint64_t) == 0)
		mk_buf_add(&own.keys, keys.p, keys.n);
	own.is_sorted = false;
	pthread_mutex_unlock(&lock);
}

static void on_notice(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	add_own(m->bytes);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

static void read_row(struct mk_arena *a, struct mk_str text)
{
	char *keys = mk_arena_alloc(a, text.n + 1), *rest;
	int n;

	if (strtoull(mk_arena_strndup(a, text.p, text.n), &rest, 10) == mk_node_previous_process() &&
	    *rest == ' ' && (n = mk_base64_decode(keys, rest + 1, strlen(rest + 1))) > 0)
		add_own((struct mk_str){ keys, (size_t)n });
}

static bool take_rows(struct mk_store *st, const struct mk_value *scope)
{
	struct mk_cursor c = { .table = &mk_node_id_table, .partition = scope };
	bool has_rows = false;

	MK_EACH_ROW(row, st, &c) {
		read_row(mk_store_arena(st), mk_value_str(&row->v[2]));
		has_rows = true;
	}
	/* If this fails, the next start deletes them. */
	if (has_rows && c.status == MK_STORE_OK)
		mk_delete_range(st, &mk_node_id_table, scope, NULL, &(uint64_t){ 0 });
	return c.status == MK_STORE_OK;
}

void mk_replayed_load(void)
{
	struct mk_buf name = { 0 };
	char node[MK_CLUSTER_NAME];
	struct mk_value scope;
	struct mk_store *st = mk_store_new();
	mk_usec until = mk_now_usec() + READ_FOR_USEC;
	bool is_read;

	mk_node_name(MK_NODE_HERE, node);
	scope = scope_of(node, &name);
	/* The main thread has to act on signals, and on the request to restart. */
	mk_store_ignore_pause(st);
	while (!(is_read = take_rows(st, &scope)) && mk_now_usec() < until)
		poll(NULL, 0, READ_PAUSE_MS);
	if (!is_read)
		mk_log(NULL, MK_WARN, "storage can't tell which messages a failover has replayed, "
			"so they may come again", NULL);
	mk_store_job_end(st);
	mk_store_free(&st);
	mk_buf_free(&name);
}

/* Any order will do. */
static int by_bytes(const void *a, const void *b) { return memcmp(a, b, sizeof(uint64_t)); }

bool mk_replayed_has(const struct mk_stanza *s)
{
	uint64_t key = htole64(mk_message_key(s));
	bool is_found;
	size_t n;

	pthread_mutex_lock(&lock);
	n = own.keys.n / sizeof key;
	if (n != 0 && !own.is_sorted)
		qsort(own.keys.p, n, sizeof key, by_bytes);
	own.is_sorted = true;
	is_found = n != 0 && bsearch(&key, own.keys.p, n, sizeof key, by_bytes) != NULL;
	pthread_mutex_unlock(&lock);
	return is_found;
}

void mk_replayed_free(void)
{
	pthread_mutex_lock(&lock);
	own.is_over = true;
	mk_buf_free(&own.keys);
	pthread_mutex_unlock(&lock);
}

void mk_replayed_init(void) { mk_cluster_handle(NULL, NOTICE, 1, on_notice); }
