/*
 * upload/copies.c - keeps each file on two nodes
 *
 * The node that takes a copy fetches it as for a download. An upload waits for that. One node's background
 * job finds the files that have only one copy. It never deletes one.
 *
 * No copies are made while an older node is up, because that would delete a file without its copy.
 */
#include "upload.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/async.h>
#include <meerkat/auth.h>
#include <meerkat/io.h>
#include <meerkat/svc/node-data.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/json-members/json_members.h"

enum {
	/* An upload waits so long for one node, and asks no other after twice that. */
	UPLOAD_WAIT_MS = 2500,
	FAST_BYTES_PER_MS = 50000,
	SLOW_BYTES_PER_MS = 1000,
	/* The background job's work for each UPLOAD_TICK_MS. */
	TICK_BYTES = 20 << 20,
	TICK_CHANGES = 100,
	TICK_FILES = 10000,
};
#define MINUTE_USEC INT64_C(60000000)
/* How long the job waits for a node that has stopped in order, and for one that was lost. */
#define RESTART_USEC (5 * MINUTE_USEC)
#define LOST_USEC MINUTE_USEC
#define RETRY_USEC (5 * MINUTE_USEC)
#define PASS_USEC (60 * MINUTE_USEC)

/* ---- fetching ---- */

struct next_source {
	int first, after, found;
};

static bool try_source(void *arg, int node)
{
	struct next_source *s = arg;

	if (node != s->first && node > s->after && (s->found == MK_CLUSTER_NONE || node < s->found))
		s->found = node;
	return true;
}

int upload_next_source(int first, int last)
{
	struct next_source s = { first, last == first ? MK_CLUSTER_NONE : last, MK_CLUSTER_NONE };

	mk_cluster_each(try_source, &s);
	return s.found;
}

/* The number of bytes, or an error. */
static int fetch_piece(struct mk_inst *i, const struct upload_file *f, int node, int64_t at, int fd)
{
	const size_t max = f->size - at < (int64_t)UPLOAD_PIECE ? (size_t)(f->size - at) : UPLOAD_PIECE;
	struct mk_arena *a = mk_arena_new();
	const struct mk_cluster_reply *reply;
	struct mk_cluster_msg m;
	struct mk_jid *owner = upload_read_request(a, f, node, at, max, &m);
	int r = -MK_ENOENT;

	if (owner != NULL && upload_ask(i, a, &m, UPLOAD_FAR_MS, &reply) == 1 && reply->err == 0 &&
		reply->bytes.n != 0 && reply->bytes.n <= max)
		r = mk_write_fully(fd, reply->bytes.p, reply->bytes.n, at) < 0
			? upload_io_error(i, "a copy of an upload can't be written", f->domain)
			: (int)reply->bytes.n;
	mk_jid_unref(&owner);
	mk_arena_free(&a);
	return r;
}

int upload_fetch(struct mk_inst *i, const struct upload_file *f, int first, int fd)
{
	int node = first >= 0 ? first : upload_next_source(first, first);

	for (int64_t at = 0; at < f->size;) {
		const int n = node != MK_CLUSTER_NONE ? fetch_piece(i, f, node, at, fd) : -MK_ENOENT;

		if (n > 0)
			at += n;
		else if (n == -MK_ENOENT && node != MK_CLUSTER_NONE)
			node = upload_next_source(first, node);
		else
			return n;
	}
	return 0;
}

/* ---- this node takes a copy ---- */

/* The lock makes a second request for the file wait for the first. */
static int write_copy(struct mk_inst *i, struct mk_arena *a, const struct upload_file *f, const char *path,
	int source)
{
	static const char failed[] = "a copy of an upload can't be written";
	const char *part = mk_arena_printf(a, "%s.part", path);
	const int fd = upload_make_folders(i, a, f->domain, f->user)
		? open(part, O_RDWR | O_CREAT | O_CLOEXEC, 0640)
		: -1;
	struct stat own, named;
	int r = 0;

	if (fd < 0)
		return upload_io_error(i, failed, part);
	flock(fd, LOCK_EX);
	/* The first has renamed or deleted it meanwhile. */
	if (fstat(fd, &own) < 0 || stat(part, &named) < 0 || own.st_ino != named.st_ino) {
		close(fd);
		return upload_has_bytes(path, f->size) ? 0 : -MK_EAGAIN;
	}
	if (upload_has_bytes(path, f->size) || (r = upload_fetch(i, f, source, fd)) < 0) {
		unlink(part);
	} else if (ftruncate(fd, f->size) < 0 || fdatasync(fd) < 0 || rename(part, path) < 0) {
		r = upload_io_error(i, failed, part);
		unlink(part);
	} else if (mk_sync_name(path) < 0) {
		r = upload_io_error(i, failed, path);
	}
	close(fd);
	return r;
}

static int answer_copy(struct mk_inst *i, struct mk_store *st, const struct mk_json *request, struct mk_str *)
{
	struct mk_arena *a = mk_store_arena(st);
	struct upload_file f, now;
	int r = upload_find(st, a, json_text_at(request, "domain"), json_int_at(request, "id"), &f);

	if (r < 0 || !upload_is_served(&f))
		return r < 0 ? r : -MK_ENOENT;
	const char *path = upload_path(i, a, f.domain, f.user, f.id);

	if (upload_has_bytes(path, f.size))
		return 0;
	if (!upload_disk_has_room(i, a, f.size) ||
		(json_int_at(request, "late") != 0 && upload_disk_is_crowded(i, a, f.size)))
		return UPLOAD_NO_ROOM;
	if ((r = write_copy(i, a, &f, path, other_node_named(json_text_at(request, "from")))) < 0)
		return r;
	/* A deletion meanwhile has not found this copy. */
	r = upload_find(st, a, f.domain, f.id, &now);
	if (r == -MK_ENOENT || (r == 0 && upload_has_expired(&now)))
		unlink(path);
	return 0;
}

static void on_copy(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	upload_answer_in(i, &upload_peers(i)->copying, m, q, answer_copy);
}

/* ---- asking for one ---- */

/* All nodes try the targets of a file in the same order, which spreads the files evenly. */
struct targets {
	const char *domain;
	int64_t id;
	int holder;
	uint64_t below, best; /* ranks: of the last target, and of the next */
	int next;
};

static bool try_target(void *arg, int node)
{
	struct targets *t = arg;
	char name[MK_CLUSTER_NAME], text[MK_CLUSTER_NAME + 24];
	uint8_t digest[64];
	uint64_t rank;

	mk_cluster_name(node, name);
	mk_hash_digest(MK_SHA256, text,
		(size_t)snprintf(text, sizeof text, "%lld %s", (long long)t->id, name), digest);
	memcpy(&rank, digest, sizeof rank);
	if (node != t->holder && rank < t->below && rank >= t->best) {
		t->best = rank;
		t->next = node;
	}
	return true;
}

/* False if no node is left. */
static bool next_request(struct targets *t, struct mk_arena *a, bool is_late, struct mk_cluster_msg *out)
{
	char holder[MK_CLUSTER_NAME];

	t->next = MK_CLUSTER_NONE;
	t->best = 0;
	try_target(t, MK_CLUSTER_HERE);
	mk_cluster_each(try_target, t);
	if (t->next == MK_CLUSTER_NONE)
		return false;
	t->below = t->best;
	struct mk_json *o = mk_json_object();

	mk_cluster_name(t->holder, holder);
	json_put_text(o, "domain", t->domain);
	mk_json_put(o, "id", mk_json_new_int(t->id));
	json_put_text(o, "from", holder);
	mk_json_put(o, "late", mk_json_new_int(is_late));
	*out = (struct mk_cluster_msg){ .size = sizeof *out,
		.version = 1,
		.name = "copy",
		.node = t->next,
		.bytes = json_finish(a, &o) };
	return true;
}

/* ---- for an upload ---- */

struct second_copy {
	struct targets targets;
	int64_t wait_ms;
	mk_usec until;
	void (*done)(struct mk_inst *i, void *data);
	void *data;
};

static void ask_next(struct mk_inst *i, struct second_copy *c);

static void end_second_copy(struct mk_inst *i, struct second_copy *c)
{
	c->done(i, c->data);
	mk_free(c);
}

static void on_copied(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *c)
{
	if (reply == NULL || (n == 1 && reply->err == 0))
		end_second_copy(i, c);
	else
		ask_next(i, c);
}

static void ask_next(struct mk_inst *i, struct second_copy *c)
{
	struct mk_cluster_msg m;

	if (mk_now_usec() < c->until && !upload_peers(i)->has_older &&
		next_request(&c->targets, mk_turn_arena(), false, &m)) {
		mk_cluster_ask(i, &m, c->wait_ms, on_copied, c);
		return;
	}
	upload_note_one_copy(i);
	end_second_copy(i, c);
}

static bool makes_copies(struct mk_inst *i)
{
	struct mk_inst *giver;

	return is_in_cluster() && upload_bucket(i, &giver) == NULL;
}

void upload_copy_new(struct mk_inst *i, const struct upload_slot *s,
	void (*done)(struct mk_inst *i, void *data), void *data)
{
	if (!makes_copies(i)) {
		done(i, data);
		return;
	}
	const int64_t wait_ms = UPLOAD_WAIT_MS + s->size / FAST_BYTES_PER_MS;
	struct second_copy *c = mk_alloc(sizeof *c);

	*c = (struct second_copy){ { s->domain, s->id, MK_CLUSTER_HERE, .below = UINT64_MAX }, wait_ms,
		mk_now_usec() + 2 * wait_ms * 1000, done, data };
	ask_next(i, c);
}

void upload_note_one_copy(struct mk_inst *i)
{
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = "one-copy",
		.node = MK_CLUSTER_ALL };

	if (makes_copies(i))
		mk_cluster_tell(i, &m);
}

static void on_one_copy(struct mk_inst *i, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	upload_peers(i)->is_pass_due = true;
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* ---- the background job ---- */

struct tick {
	struct upload_pass *pass;
	unsigned files, changes;
	mk_usec lost_at;
};

static bool copy_late(struct mk_inst *i, struct mk_arena *a, const struct upload_held *h)
{
	struct targets t = { h->file.domain, h->file.id, h->holder, .below = UINT64_MAX };
	const int64_t wait_ms = UPLOAD_FAR_MS + h->file.size / SLOW_BYTES_PER_MS;
	const struct mk_cluster_reply *reply;
	struct mk_cluster_msg m;

	while (next_request(&t, a, true, &m))
		if (upload_ask(i, a, &m, wait_ms, &reply) == 1 && reply->err == 0)
			return true;
	return false;
}

/* 1 ends the tick before this file. */
static int repair(struct mk_inst *i, struct mk_store *st, const struct upload_held *h, void *arg)
{
	char here[MK_CLUSTER_NAME], holder[MK_CLUSTER_NAME];
	struct tick *t = arg;
	struct upload_pass *pass = t->pass;

	if (!h->is_certain || t->lost_at != upload_peers(i)->lost_at || mk_inst_deadline(i) != 0 ||
		pass->debt >= TICK_BYTES || t->changes >= TICK_CHANGES || t->files++ >= TICK_FILES)
		return 1;
	if (h->copies == 1) {
		const bool is_copied = copy_late(i, mk_store_arena(st), h);

		pass->debt += is_copied ? h->file.size : 0;
		pass->copied += is_copied;
		pass->left += !is_copied;
		t->changes++;
	}
	/* Downloads ask the node in the row first. */
	mk_cluster_name(MK_CLUSTER_HERE, here);
	mk_cluster_name(h->holder, holder);
	if (h->copies != 0 && !mk_streq(h->file.node, holder) &&
		!(h->is_here && mk_streq(h->file.node, here))) {
		upload_set_node(st, h->row, holder);
		t->changes++;
	}
	if (!mk_streq(pass->domain, h->file.domain)) {
		mk_free(pass->domain);
		pass->domain = mk_strdup(h->file.domain);
	}
	pass->id = h->file.id;
	return 0;
}

static bool count_node(void *n, int)
{
	++*(int *)n;
	return true;
}

/* A node that restarts comes back with its files. */
static bool waits_for_nodes(const struct tick *t, struct mk_store *st)
{
	const mk_usec waited = mk_now_usec() - t->lost_at;
	int up = 1;

	mk_cluster_each(count_node, &up);
	if (up == 1)
		return true;
	if (waited >= RESTART_USEC || mk_cluster_count_members(st) == up)
		return false;
	return waited < LOST_USEC || !mk_cluster_has_lost_node();
}

static void end_pass(struct mk_inst *i, struct upload_pass *pass)
{
	if (pass->copied != 0)
		mk_log(i, MK_NOTICE, "uploaded files were copied to a second node", "files=%ju",
			(uintmax_t)pass->copied);
	if (pass->left != 0)
		mk_log(i, MK_WARN, "no second node takes some uploaded files; their disks may be 80% full",
			"files=%ju", (uintmax_t)pass->left);
	upload_peers(i)->uncopied = pass->left;
	upload_peers(i)->passed_at = mk_now_usec();
	mk_free(pass->domain);
	*pass = (struct upload_pass){ .debt = pass->debt,
		.next = mk_now_usec() + (pass->left != 0 ? RETRY_USEC : PASS_USEC) };
}

/* An older result may be from before the job moved to another node. */
void upload_check_copying(struct mk_inst *i, struct mk_check *c)
{
	const struct upload_peers *p = upload_peers(i);
	const uint64_t uncopied = p->uncopied;

	if (uncopied != 0 && mk_now_usec() < p->passed_at + 2 * RETRY_USEC)
		mk_check_report(c, MK_CHECK_WARNING, "upload", mk_inst_type(i),
			"remove no node yet, and make room: late copies fill no disk beyond 80%",
			"no second node has taken %ju of the files at the last attempt", (uintmax_t)uncopied);
}

static void make_missing_copies(struct mk_inst *i, struct mk_store *st)
{
	struct upload_peers *p = upload_peers(i);
	struct upload_pass *pass = &p->pass;
	struct tick t = { .pass = pass, .lost_at = p->lost_at };

	pass->debt = pass->debt > TICK_BYTES ? pass->debt - TICK_BYTES : 0;
	if ((!pass->has_begun && !p->is_pass_due && mk_now_usec() < pass->next) || !makes_copies(i) ||
		p->has_older || waits_for_nodes(&t, st))
		return;
	if (!pass->has_begun)
		p->is_pass_due = false;
	pass->has_begun = true;
	const struct mk_value after[] = { mk_text(mk_str_copy(mk_store_arena(st), mk_strz(pass->domain))),
		mk_int(pass->id) };
	struct mk_cursor c = { .after = pass->domain != NULL ? after : NULL };

	if (upload_survey(i, st, &c, repair, &t) == 0)
		end_pass(i, pass);
}

int upload_copies_start(struct mk_inst *i)
{
	int r;

	if ((r = mk_cluster_handle_read_only(i, "copy", 1, on_copy)) < 0 ||
		(r = mk_cluster_handle_read_only(i, "one-copy", 1, on_one_copy)) < 0)
		return r;
	return mk_cluster_every(i, UPLOAD_TICK_MS, make_missing_copies);
}
