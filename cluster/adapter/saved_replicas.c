/*
 * adapter/saved_replicas.c - the replica of a peer's journal is on disk while it may be the only copy
 *
 * It is saved when its owner falls silent or is lost, and when this process ends without an answer from the
 * owner. The file goes when the owner is heard again, or when the failover has journaled its messages.
 *
 * A later process replays the files that it finds, unless their owner still serves, or has declared them
 * obsolete. For that, each node has a note in the table cluster_node with a list of numbers: its process P,
 * when the next process has found the journal of P; and P xor H, when P has lost the process H and has
 * another backup node. A missing number can only cause repeats.
 */
#include "cluster/adapter/spool.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/log.h"
#include "cluster/adapter/replicas.h"
#include "cluster/node/id.h"
#include "loop/pause.h"
#include "route/nodes.h"
#include "store/journal.h"
#include "base/ban.h"

#define KIND "replica" /* the rest of the name: "OWNER-HOLDER-NODE+TIME" */
#define SCOPE "*obsolete"
#define NUMBER "%016llx-"
#define ANSWER_USEC mk_nodes_timeout(200000)
/* After so long without silence, a node has replicated its journal again. */
#define SETTLE_USEC mk_nodes_timeout(1000000)
enum { NUMBER_BYTES = 17, NOTE_BYTES = 64 * NUMBER_BYTES };

struct file {
	struct file *next;
	uint64_t owner, holder; /* processes */
	char node[MK_NODE_NAME_MAX + 1];
	char *path;
};

static struct {
	_Atomic uint64_t process; /* 0: it is down */
	_Atomic bool is_silent;
	_Atomic uint64_t outlived; /* a lost process that the note does not list yet */
} peers[MK_NODES_MAX];

static struct {
	struct file *written;       /* by this process; the spool's thread */
	struct file *found;         /* at the start; reviews */
	bool has_journal;           /* of the previous process, which the note does not list yet */
	_Atomic mk_usec changed_at; /* the state of any peer */
	_Atomic bool is_ending;
} here;

static void file_free(struct file *f)
{
	mk_free(f->path);
	mk_free(f);
}

/* ---- saving and removing, on the spool's thread -------------------------------------------- */

struct change {
	struct mk_job job;
	int peer;
	uint64_t owner;
};

static void submit(void (*run)(struct mk_job *j, void *thread_data), int peer, uint64_t owner)
{
	struct change *c = mk_alloc(sizeof *c);

	*c = (struct change){ .job.run = run, .peer = peer, .owner = owner };
	mk_spool_submit(&c->job);
}

static struct file **find_written(uint64_t owner)
{
	struct file **at = &here.written;

	while (*at != NULL && (*at)->owner != owner)
		at = &(*at)->next;
	return at;
}

static struct file *file_new(const struct change *c)
{
	struct file *f = mk_alloc(sizeof *f);
	struct mk_buf rest = { 0 };

	f->owner = c->owner;
	mk_node_name(c->peer, f->node);
	/* An upgrade keeps the number of the process, so the time tells its files apart. */
	mk_buf_printf(&rest, NUMBER NUMBER "%s+%llx", (unsigned long long)f->owner,
		(unsigned long long)mk_node_process(), f->node, (unsigned long long)mk_now_usec());
	f->path = mk_spool_path(KIND, mk_buf_z(&rest));
	mk_buf_free(&rest);
	return f;
}

static void add_replica(void *records, const struct mk_jid *, struct mk_buf *bytes)
{
	if (bytes->n != 0)
		mk_spool_add_record(records, (struct mk_str){ bytes->p, bytes->n });
}

static void write_file(const struct change *c, struct file **at, const struct mk_buf *records)
{
	struct file *f = *at != NULL ? *at : file_new(c);

	if (mk_spool_make_folder() == 0 && mk_file_replace(f->path, records->p, records->n) == 0) {
		*at = f;
		return;
	}
	mk_log(NULL, MK_ERROR, "the replica of a node's journal can't be saved, so it is only in memory",
		"node=%s reason=%s", f->node, strerror(errno));
	if (*at == NULL)
		file_free(f);
}

static void save(struct mk_job *j, void *)
{
	struct change *c = MK_CONTAINER(j, struct change, job);
	struct file **at = find_written(c->owner);
	struct mk_buf records = { 0 };

	mk_message_failover_each(c->peer, add_replica, &records);
	/* Once the owner is down, the failover takes replicas away, so an earlier file may have more. */
	if (records.n != 0 && (*at == NULL || peers[c->peer].process == c->owner))
		write_file(c, at, &records);
	mk_buf_free(&records);
	mk_free(c);
}

static void remove_written(struct mk_job *j, void *)
{
	struct change *c = MK_CONTAINER(j, struct change, job);
	struct file **at = find_written(c->owner), *f = *at;

	if (f != NULL) {
		*at = f->next;
		mk_spool_remove(f->path);
		file_free(f);
	}
	mk_free(c);
}

/* ---- events -------------------------------------------------------------------------------- */

void mk_saved_replicas_release(uint64_t process)
{
	submit(remove_written, MK_NODE_NONE, process);
}

void mk_saved_replicas_peer_heard(int peer, bool is_heard)
{
	uint64_t owner = mk_node_peer_epoch(peer);
	bool was_silent = atomic_exchange(&peers[peer].is_silent, !is_heard);

	here.changed_at = mk_now_usec();
	peers[peer].process = owner;
	if (!is_heard)
		submit(save, peer, owner);
	else if (was_silent && !here.is_ending)
		mk_saved_replicas_release(owner);
}

void mk_saved_replicas_peer_down(int peer)
{
	uint64_t owner = atomic_exchange(&peers[peer].process, 0);

	here.changed_at = mk_now_usec();
	peers[peer].is_silent = false;
	peers[peer].outlived = owner;
	submit(save, peer, owner);
}

static void save_if_up(int peer)
{
	uint64_t owner = peers[peer].process;

	if (owner != 0)
		submit(save, peer, owner);
}

void mk_saved_replicas_save_all(void)
{
	here.is_ending = true;
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		save_if_up(peer);
}

static void note_replica(void *has_any, const struct mk_jid *, struct mk_buf *)
{
	*(bool *)has_any = true;
}

void mk_saved_replicas_save_unanswered(void)
{
	for (int peer = 0; peer < MK_NODES_MAX; peer++) {
		bool has_any = false;

		if (peers[peer].process != 0)
			mk_message_failover_each(peer, note_replica, &has_any);
		if (has_any && (peers[peer].is_silent || !mk_replicas_ping(peer, ANSWER_USEC)))
			save_if_up(peer);
	}
}

/* ---- this node's note ------------------------------------------------------------------------ */

static bool declare_obsolete(struct mk_store *st, uint64_t number)
{
	char node[MK_NODE_NAME_MAX + 1];

	mk_node_name(MK_NODE_HERE, node);
	const char *note = mk_node_note_get(st, SCOPE, node, NULL);

	if (note == NULL)
		return false;
	note = mk_arena_printf(mk_store_arena(st), NUMBER "%.*s", (unsigned long long)number, NOTE_BYTES,
		note);
	return mk_node_note_put(st, SCOPE, node, note, MK_ANY);
}

/* True if there are peers, and all have been answering for a while. */
static bool is_settled(void)
{
	bool has_peer = false;

	for (int peer = 0; peer < MK_NODES_MAX; peer++) {
		if (peers[peer].is_silent)
			return false;
		has_peer |= peers[peer].process != 0;
	}
	return has_peer && mk_now_usec() - here.changed_at >= SETTLE_USEC;
}

static void update_note(struct mk_store *st)
{
	if (here.has_journal)
		here.has_journal = mk_node_previous_process() != 0 &&
			!declare_obsolete(st, mk_node_previous_process());
	for (int peer = 0; peer < MK_NODES_MAX; peer++) {
		uint64_t holder = peers[peer].outlived;

		if (holder != 0 && is_settled() && declare_obsolete(st, mk_node_process() ^ holder))
			atomic_compare_exchange_strong(&peers[peer].outlived, &holder, 0);
	}
}

/* ---- the files of earlier processes ---------------------------------------------------------- */

void mk_saved_replicas_open(const char *data_dir)
{
	struct mk_buf journal = { 0 };

	mk_buf_printf(&journal, "%s/journal", data_dir);
	here.has_journal = mk_journal_written(mk_buf_z(&journal)) != 0;
	mk_buf_free(&journal);
}

/* A file that a crash has left incomplete counts too. */
static void add_found(const char *rest)
{
	size_t n = strcspn(rest, "+"), numbers = 2 * (size_t)NUMBER_BYTES;

	if (n <= numbers) {
		mk_log(NULL, MK_WARN, "a file in the folder spool has an unknown name", "ending=%s", rest);
		return;
	}
	struct file *f = mk_alloc(sizeof *f);

	f->owner = strtoull(rest, NULL, 16);
	f->holder = strtoull(rest + NUMBER_BYTES, NULL, 16);
	snprintf(f->node, sizeof f->node, "%.*s", (int)(n - numbers), rest + numbers);
	f->path = mk_spool_path(KIND, rest);
	f->next = here.found;
	here.found = f;
}

void mk_saved_replicas_load(void)
{
	mk_spool_each(KIND, add_found);
}

static bool lists(const char *note, uint64_t number)
{
	char text[NUMBER_BYTES + 1];

	snprintf(text, sizeof text, NUMBER, (unsigned long long)number);
	return strstr(note, text) != NULL;
}

/* Otherwise the file stays for the next start. */
static void remove_if_journaled(void *path, bool is_journaled)
{
	if (is_journaled)
		mk_spool_remove(path);
	mk_free(path);
}

/* False: it has to be reviewed again. */
static bool review_file(struct mk_store *st, const struct file *f)
{
	int peer = mk_node_named(mk_strz(f->node));
	const char *note = mk_node_note_get(st, SCOPE, f->node, NULL);
	bool is_up = peer >= 0 && peers[peer].process == f->owner;
	struct mk_buf records = { 0 };

	if (note == NULL || mk_server_is_paused())
		return false;
	if (lists(note, f->owner) || lists(note, f->owner ^ f->holder) || (is_up && is_settled())) {
		mk_spool_remove(f->path);
		return true;
	}
	bool is_read = !is_up && mk_spool_read(f->path, &records);

	if (is_read)
		mk_message_failover_replay((struct mk_str){ records.p, records.n }, f->node, f->owner,
			remove_if_journaled, mk_strdup(f->path));
	mk_buf_free(&records);
	return is_read;
}

bool mk_saved_replicas_need_review(void)
{
	bool has_outlived = false;

	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		has_outlived |= peers[peer].outlived != 0;
	return here.found != NULL || here.has_journal || (has_outlived && is_settled());
}

void mk_saved_replicas_review(struct mk_store *st)
{
	update_note(st);
	for (struct file **at = &here.found, *f; (f = *at) != NULL;) {
		if (review_file(st, f)) {
			*at = f->next;
			file_free(f);
		} else {
			at = &f->next;
		}
	}
}
