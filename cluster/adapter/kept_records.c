/*
 * adapter/kept_records.c - keeps retired journal records while this node may use a former primary
 *
 * Meanwhile the node raises a counter in the database each second. Each record has the last value, and the
 * host in use. If the database later has a lower value, it has lost what was stored since. On another host
 * that is a failover, so those records are replayed. On the same host it is a restore, and they are not.
 *
 * Tombstones are lost with the messages, so they are kept too, and stored again before the replay.
 */
#include "cluster/adapter/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/log.h"
#include "cluster/adapter/replicas.h"
#include "cluster/node/id.h"
#include "cluster/node/proof.h"
#include "cluster/wire/field.h"
#include "store/generation.h"
#include "store/inner.h"
#include "store/journal.h"
#include "store/tombstone.h"
#include "base/ban.h"

#define KIND "kept" /* the rest of the name is the file's number */
#define SCOPE "*counter"
#define WARN_USEC INT64_C(60000000)
enum {
	JOURNAL_SHARE = 8, /* all files may take this part of journal.max */
	FILES_MIN = 8,
	FILE_BYTES = 1 << 20,
	PENDING_BYTES = 16 << 20,
	BATCH_MS = 10,
	QUEUED_ROWS = 10000, /* with more, the replay waits */
};

/* These numbers are stored. */
enum type { COUNTER, MESSAGE, TOMBSTONE };

struct record {
	uint64_t type, counter, host;
	struct mk_str bytes;
};

static struct {
	size_t file_bytes, files_max;
	_Atomic uint64_t counter;               /* the last value that was stored; 0: unknown */
	const struct mk_store_backend *backend; /* of the counter */
	_Atomic bool is_loaded;
	_Atomic bool has_new;         /* records since the counter was last written to a file */
	_Atomic uint64_t first, next; /* the numbers of the files; the spool's thread changes them */
	_Atomic uint64_t replay_end;  /* files below it are being replayed; 0: none */
	_Atomic bool is_replaying;    /* some of them are with a worker */

	pthread_mutex_t lock;
	struct mk_buf pending, scratch;
	bool is_queued, wants_sync;

	/* the spool's thread */
	int fd; /* of file next - 1, or -1 */
	size_t written;
} here = { .first = 1, .next = 1, .lock = PTHREAD_MUTEX_INITIALIZER, .fd = -1 };

static struct mk_str text_of(const struct mk_buf *b)
{
	return (struct mk_str){ b->p, b->n };
}

static char *path_of(uint64_t number)
{
	char rest[24];

	snprintf(rest, sizeof rest, "%012llu", (unsigned long long)number);
	return mk_spool_path(KIND, rest);
}

static void warn_of_drop(const char *reason)
{
	static _Atomic mk_usec quiet_until;

	if (mk_now_usec() < quiet_until)
		return;
	quiet_until = mk_now_usec() + WARN_USEC;
	mk_log(NULL, MK_WARN,
		"copies of stored messages are dropped; these are lost if this node uses a former primary",
		"reason=%s limit_bytes=%zu", reason, here.file_bytes * here.files_max);
}

/* ---- the files, on the spool's thread ------------------------------------------------------ */

static void sync_file(void)
{
	if (here.fd >= 0 && fdatasync(here.fd) < 0)
		warn_of_drop(strerror(errno));
}

static void close_file(void)
{
	if (here.fd >= 0)
		close(here.fd);
	here.fd = -1;
}

static void remove_before(uint64_t end)
{
	if (end == here.next)
		close_file();
	for (; here.first < end; here.first++) {
		char *path = path_of(here.first);

		mk_spool_remove(path);
		mk_free(path);
	}
}

/* False with errno. */
static bool begin_file(void)
{
	sync_file();
	close_file();
	if (mk_spool_make_folder() < 0)
		return false;
	char *path = path_of(here.next);

	here.fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (here.fd >= 0 && mk_sync_name(path) < 0)
		close_file();
	mk_free(path);
	if (here.fd < 0)
		return false;
	here.written = 0;
	/* What is replayed may be kept again, and must not displace the rest of the replay. */
	size_t most = here.replay_end != 0 ? 2 * here.files_max : here.files_max;

	if (++here.next - here.first > most) {
		warn_of_drop("the limit is reached");
		remove_before(here.next - most);
	}
	return true;
}

/* After a failure, the next call overwrites the incomplete part. */
static bool append(struct mk_str records)
{
	if (mk_write_fully(here.fd, records.p, records.n, (int64_t)here.written) < 0)
		return false;
	here.written += records.n;
	return true;
}

static bool write_records(struct mk_str rest)
{
	while (rest.n != 0) {
		struct mk_str part = { rest.p, 0 }, record;

		if ((here.fd < 0 || here.written >= here.file_bytes) && !begin_file())
			return false;
		while (here.written + part.n < here.file_bytes && mk_spool_next_record(&rest, &record))
			part.n = (size_t)(rest.p - part.p);
		if (!append(part))
			return false;
	}
	return true;
}

static void write_pending(struct mk_job *j, void *)
{
	pthread_mutex_lock(&here.lock);
	struct mk_buf records = here.pending;
	bool syncs = here.wants_sync;

	here.pending = (struct mk_buf){ 0 };
	here.is_queued = here.wants_sync = false;
	pthread_mutex_unlock(&here.lock);
	if (!write_records(text_of(&records)))
		warn_of_drop(strerror(errno));
	if (syncs)
		sync_file();
	mk_buf_free(&records);
	mk_free(j);
	/* Under load, the next records then share a write. */
	poll(NULL, 0, BATCH_MS);
}

static void submit(void (*run)(struct mk_job *j, void *thread_data))
{
	struct mk_job *j = mk_alloc(sizeof *j);

	j->run = run;
	mk_spool_submit(j);
}

static void remove_all(struct mk_job *j, void *)
{
	if (!mk_proof_doubts_host())
		remove_before(here.next);
	mk_free(j);
}

static void seal_for_replay(struct mk_job *j, void *)
{
	sync_file();
	close_file();
	here.replay_end = here.next;
	here.is_replaying = false;
	mk_free(j);
}

/* ---- keeping ------------------------------------------------------------------------------- */

static void keep(enum type type, struct mk_str bytes, struct mk_str more)
{
	pthread_mutex_lock(&here.lock);
	bool has_room = here.pending.n < PENDING_BYTES || type != MESSAGE, is_first = !here.is_queued;

	mk_buf_clear(&here.scratch);
	mk_field_add_int(&here.scratch, type);
	mk_field_add_int(&here.scratch, here.counter);
	mk_field_add_u64(&here.scratch, mk_generation_host(here.backend));
	mk_buf_add(&here.scratch, bytes.p, bytes.n);
	mk_buf_add(&here.scratch, more.p, more.n);
	if (has_room)
		mk_spool_add_record(&here.pending, text_of(&here.scratch));
	here.is_queued = true;
	here.wants_sync |= type == COUNTER;
	here.has_new = type != COUNTER;
	pthread_mutex_unlock(&here.lock);
	if (is_first)
		submit(write_pending);
	if (!has_room)
		warn_of_drop("the disk is too slow");
}

void mk_kept_records_add(struct mk_str replica, uint8_t stage)
{
	/* In an upgrade, the files are still those of the old process. */
	if (here.is_loaded)
		keep(MESSAGE, replica, (struct mk_str){ (const char *)&stage, 1 });
}

static void keep_tombstone(struct mk_str copy)
{
	if (mk_proof_doubts_host() || here.first != here.next)
		keep(TOMBSTONE, copy, MK_STR(""));
}

void mk_kept_records_sync(void)
{
	if (here.has_new)
		keep(COUNTER, MK_STR(""), MK_STR(""));
}

/* ---- reading ------------------------------------------------------------------------------- */

/* False if the file can't be read, or if fn returns false. */
static bool each_record(uint64_t file, bool (*fn)(void *arg, const struct record *r), void *arg)
{
	char *path = path_of(file);
	struct mk_buf records = { 0 };
	bool is_good = mk_spool_read(path, &records);

	for (struct mk_str rest = text_of(&records), bytes; is_good && mk_spool_next_record(&rest, &bytes);) {
		struct mk_fields f = mk_fields_of(bytes);
		struct record r = { .type = mk_field_int(&f, UINT8_MAX) };

		r.counter = mk_field_int(&f, INT64_MAX);
		r.host = mk_field_u64(&f);
		r.bytes = mk_field_bytes(&f, (size_t)(f.end - f.p));
		is_good = fn(arg, &r);
	}
	mk_buf_free(&records);
	mk_free(path);
	return is_good;
}

static void add_found(const char *rest)
{
	uint64_t number = strtoull(rest, NULL, 10);

	if (number < here.next)
		return;
	if (here.first == here.next)
		here.first = number;
	here.next = number + 1;
}

static bool note_counter(void *, const struct record *r)
{
	here.counter = r->counter;
	return true;
}

void mk_kept_records_open(int64_t journal_max)
{
	size_t limit = (size_t)(journal_max / JOURNAL_SHARE);

	here.backend = mk_table_find(&mk_node_id_table)->backend;
	here.file_bytes = limit / FILES_MIN < FILE_BYTES ? limit / FILES_MIN : FILE_BYTES;
	here.files_max = limit / here.file_bytes;
}

void mk_kept_records_load(void)
{
	mk_spool_each(KIND, add_found);
	for (uint64_t file = here.next; here.counter == 0 && file > here.first;)
		each_record(--file, note_counter, NULL);
	here.is_loaded = true;
	mk_tombstones_watch(keep_tombstone);
}

/* ---- replaying ----------------------------------------------------------------------------- */

struct loss {
	struct mk_store *store;
	uint64_t counter, host; /* of the database now */
	struct mk_buf messages;
	size_t n;
};

static bool is_lost(const struct loss *l, const struct record *r)
{
	return r->host != l->host && (r->counter == 0 || r->counter >= l->counter);
}

static bool store_tombstone(void *loss, const struct record *r)
{
	const struct loss *l = loss;

	return r->type != TOMBSTONE || !is_lost(l, r) || mk_tombstone_put_copy(l->store, r->bytes) == 0;
}

static bool collect_message(void *loss, const struct record *r)
{
	struct loss *l = loss;

	if (r->type == MESSAGE && is_lost(l, r)) {
		mk_spool_add_record(&l->messages, r->bytes);
		l->n++;
	}
	return true;
}

struct replayed {
	struct mk_job job;
	uint64_t end; /* of the files that can go */
};

static void remove_replayed(struct mk_job *j, void *)
{
	struct replayed *r = MK_CONTAINER(j, struct replayed, job);

	remove_before(r->end);
	here.is_replaying = false;
	mk_free(r);
}

static void on_replayed(void *replayed, bool is_journaled)
{
	struct replayed *r = replayed;

	if (!is_journaled)
		r->end = 0;
	r->job.run = remove_replayed;
	mk_spool_submit(&r->job);
}

/* About one file in each review, so that the replay takes little memory. */
static void replay_next(struct loss *l)
{
	struct replayed *r = mk_alloc(sizeof *r);

	for (r->end = here.first; r->end < here.replay_end && l->messages.n < here.file_bytes / 2 &&
		each_record(r->end, collect_message, l);)
		r->end++;
	if (l->n != 0)
		mk_log(NULL, MK_NOTICE, "replaying messages that were stored on a former primary",
			"messages=%zu files_left=%llu", l->n, (unsigned long long)(here.replay_end - r->end));
	here.is_replaying = true;
	mk_message_failover_replay(text_of(&l->messages), "", 0, on_replayed, r);
	mk_buf_free(&l->messages);
}

/* The counter stays as it is until the end, so a restart continues the replay. */
static void repair(struct loss *l)
{
	static uint64_t restored; /* the tombstones of the files below it */

	if (here.replay_end == 0 && !atomic_exchange(&here.is_replaying, true)) {
		submit(seal_for_replay);
		mk_spool_wait();
	}
	if (here.is_replaying)
		return;
	for (restored = restored > here.first ? restored : here.first; restored < here.replay_end; restored++)
		if (!each_record(restored, store_tombstone, l))
			return;
	if (here.first >= here.replay_end) {
		here.counter = l->counter;
		here.replay_end = 0;
	} else if (!mk_journal_full() && mk_append_queued() < QUEUED_ROWS) {
		replay_next(l);
	}
}

bool mk_kept_records_need_review(void)
{
	return mk_proof_doubts_host() || here.first != here.next || here.replay_end != 0;
}

void mk_kept_records_review(struct mk_store *st)
{
	/* Before the read, because the doubt may end by a change to another host. */
	bool is_in_doubt = mk_proof_doubts_host();
	char node[MK_NODE_NAME_MAX + 1];
	uint64_t version;

	mk_node_name(MK_NODE_HERE, node);
	const char *note = mk_node_note_get(st, SCOPE, node, &version);

	if (note == NULL)
		return;
	unsigned long long stored = strtoull(note, NULL, 10);

	if (stored < here.counter || here.replay_end != 0) {
		repair(&(struct loss){ .store = st,
			.counter = stored,
			.host = mk_generation_host(here.backend) });
	} else if (!is_in_doubt) {
		submit(remove_all);
	} else {
		/* The version keeps the write from hiding a change of host since the read. */
		note = mk_arena_printf(mk_store_arena(st), "%llu", stored + 1);
		if (mk_node_note_put(st, SCOPE, node, note, version))
			here.counter = stored + 1;
		mk_kept_records_sync();
		mk_proof_count_nodes(st);
	}
}
