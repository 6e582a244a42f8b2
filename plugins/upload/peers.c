/*
 * upload/peers.c - asks the other nodes which files they have, and has them delete their copies
 *
 * No row says where the copies are. Each answer comes from a node's disk, so it also holds after a lost disk
 * or a restore, and with a shared folder every node has every file.
 *
 * Jobs that wait for other nodes would block each other. So the answers come from threads of their own, which
 * never ask.
 */
#include "upload.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/async.h>
#include <meerkat/io.h>
#include <meerkat/svc/node-data.h>
#include <meerkat/table_home.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/json-members/json_members.h"

enum {
	ANSWER_MS = 5000,
	QUESTION_FILES = 250,
	WRITE_BACK_MS = 120000, /* the kernel has written older changes by itself */
	OLDER_MS = 60000,       /* for which one sighting of an older node counts */
};

struct upload_peers *upload_peers(struct mk_inst *i)
{
	return &((struct upload_own *)mk_inst_data(i))->peers;
}

/* ---- a job asks ---- */

/* The job may give up first, so the last of the job and the worker frees it. */
struct question {
	struct mk_arena *arena;
	struct mk_cluster_msg message;
	struct mk_jid *about;
	int64_t limit_ms;
	pthread_mutex_t lock;
	pthread_cond_t answered;
	bool has_one_left;
	struct mk_cluster_reply *replies;
	size_t n;
};

/* Called with the lock. */
static void leave(struct question *q)
{
	struct mk_arena *a = q->arena;
	const bool is_last = q->has_one_left;

	q->has_one_left = true;
	pthread_cond_signal(&q->answered);
	pthread_mutex_unlock(&q->lock);
	if (!is_last)
		return;
	pthread_cond_destroy(&q->answered);
	pthread_mutex_destroy(&q->lock);
	mk_jid_unref(&q->about);
	mk_arena_free(&a);
}

static struct mk_str copy_bytes(struct mk_arena *a, struct mk_str s)
{
	char *p = mk_arena_alloc(a, s.n + 1);

	return (struct mk_str){ s.n != 0 ? memcpy(p, s.p, s.n) : p, s.n };
}

static struct mk_cluster_reply *copy_replies(struct mk_arena *a, const struct mk_cluster_reply *v, size_t n)
{
	struct mk_cluster_reply *out = mk_arena_alloc(a, (n + 1) * sizeof *out);

	for (size_t k = 0; k < n; k++)
		out[k] = (struct mk_cluster_reply){ v[k].node, v[k].err, copy_bytes(a, v[k].bytes) };
	return out;
}

static void on_replies(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;

	pthread_mutex_lock(&q->lock);
	q->n = replies != NULL ? n : 0;
	q->replies = copy_replies(q->arena, replies, q->n);
	leave(q);
}

static void on_dropped(void *q)
{
	on_replies(NULL, NULL, 0, q);
}

static void ask_on_worker(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct question *q = data;

	mk_cluster_ask(i, &q->message, q->limit_ms, on_replies, q);
}

size_t upload_ask(struct mk_inst *i, struct mk_arena *out, const struct mk_cluster_msg *m, int64_t limit_ms,
	const struct mk_cluster_reply **replies_out)
{
	struct mk_arena *a = mk_arena_new();
	struct question *q = mk_arena_alloc(a, sizeof *q);

	*q = (struct question){ .arena = a, .message = *m, .limit_ms = limit_ms };
	q->message.bytes = copy_bytes(a, m->bytes);
	q->message.about = q->about = m->about != NULL ? mk_jid_ref(m->about) : NULL;
	pthread_mutex_init(&q->lock, NULL);
	pthread_cond_init(&q->answered, NULL);
	mk_entity_post(i, upload_peers(i)->nobody, ask_on_worker, q, on_dropped);
	pthread_mutex_lock(&q->lock);
	while (!q->has_one_left && mk_inst_deadline(i) == 0) {
		const mk_usec until = mk_now_usec() + 100000;

		pthread_cond_clockwait(&q->answered, &q->lock, CLOCK_MONOTONIC,
			&(struct timespec){ until / 1000000, until % 1000000 * 1000 });
	}
	const size_t n = q->n;

	*replies_out = copy_replies(out, q->replies, n);
	leave(q);
	return n;
}

static void add_file(struct mk_json *list, const struct upload_found *f, int64_t size)
{
	struct mk_json *o = mk_json_object();

	json_put_text(o, "domain", f->domain);
	json_put_text(o, "user", f->user_hash);
	mk_json_put(o, "id", mk_json_new_int(f->id));
	mk_json_put(o, "size", mk_json_new_int(size));
	mk_json_put(list, NULL, o);
}

/* The other nodes' replies to a list of files. One without an error has '1' or '0' for each file. */
struct answers {
	const struct mk_cluster_reply *v;
	size_t n;
	bool are_all; /* each node that is up has answered */
};

static struct answers ask_all(struct mk_inst *i, struct mk_store *st, const char *name, struct mk_json **list)
{
	const size_t files = mk_json_count(*list);
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = name,
		.node = MK_CLUSTER_ALL,
		.bytes = json_finish(mk_store_arena(st), list) };
	struct answers x = { 0 };

	if ((x.n = upload_ask(i, mk_store_arena(st), &m, ANSWER_MS, &x.v)) == 0)
		return x;
	x = (struct answers){ x.v + 1, x.n - 1, true };
	for (size_t k = 0; k < x.n; k++)
		x.are_all &= x.v[k].err == 0 && x.v[k].bytes.n == files;
	return x;
}

static bool says_yes(const struct mk_cluster_reply *r, size_t file)
{
	return r->err == 0 && file < r->bytes.n && r->bytes.p[file] == '1';
}

/* ---- this node answers ---- */

bool upload_has_bytes(const char *path, int64_t size)
{
	struct stat file;

	/* A copy that an operator is still writing is shorter. */
	if (stat(path, &file) < 0 || file.st_size != size)
		return false;
	if (!is_in_cluster() || (int64_t)file.st_ctime * 1000 < mk_wall_ms() - WRITE_BACK_MS)
		return true;
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	const bool is_synced = fd >= 0 && fdatasync(fd) == 0 && mk_sync_name(path) == 0;

	if (fd >= 0)
		close(fd);
	return is_synced;
}

struct request {
	struct mk_cluster_question *question;
	struct mk_json *json;
	upload_answer_fn *fn;
	_Atomic unsigned *pending;
};

static void run_request(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct request *r = data;
	struct mk_str answer = MK_STR_NONE;
	const int err = r->fn(i, st, r->json, &answer);

	mk_cluster_answer(&r->question, err, answer);
}

static void end_request(struct mk_inst *, void *data)
{
	struct request *r = data;

	if (r->question != NULL)
		mk_cluster_answer(&r->question, -MK_ECLOSED, MK_STR_NONE);
	--*r->pending;
	mk_json_free(&r->json);
	mk_free(r);
}

void upload_answer_in(struct mk_inst *i, struct upload_threads *t, const struct mk_cluster_msg *m,
	struct mk_cluster_question *q, upload_answer_fn *fn)
{
	enum { PENDING_MAX = 256 };
	struct mk_json *json = NULL;

	if (q == NULL)
		return;
	if (t->pending >= PENDING_MAX || mk_json_read(m->bytes, NULL, &json) < 0) {
		mk_cluster_answer(&q, t->pending >= PENDING_MAX ? -MK_ELIMIT : -MK_EINVAL, MK_STR_NONE);
		return;
	}
	struct request *r = mk_alloc(sizeof *r);

	*r = (struct request){ q, json, fn, &t->pending };
	t->pending++;
	mk_job_in(i, t->pool, run_request, end_request, r);
}

static bool is_name(const char *s)
{
	return *s != '\0' && *s != '.' && strchr(s, '/') == NULL;
}

/* NULL if it would not be that of an upload. */
static const char *path_of(struct mk_inst *i, struct mk_arena *a, const struct mk_json *file)
{
	const char *domain = json_text_at(file, "domain"), *user = json_text_at(file, "user");

	return is_name(domain) && is_name(user)
		? mk_arena_printf(a, "%s/%s/%s/%016llx", upload_root(i, a), domain, user,
			  (unsigned long long)json_int_at(file, "id"))
		: NULL;
}

static int answer_have(struct mk_inst *i, struct mk_store *st, const struct mk_json *list, struct mk_str *out)
{
	const size_t n = mk_json_count(list);
	char *has = mk_arena_alloc(mk_store_arena(st), n + 1);

	for (size_t k = 0; k < n; k++) {
		const char *path = path_of(i, mk_store_arena(st), mk_json_at(list, k));

		if (path == NULL)
			return -MK_EINVAL;
		has[k] = upload_has_bytes(path, json_int_at(mk_json_at(list, k), "size")) ? '1' : '0';
	}
	*out = (struct mk_str){ has, n };
	return 0;
}

/* Of one file. The database decides, because the file may have been imported again meanwhile. */
static int answer_drop(struct mk_inst *i, struct mk_store *st, const struct mk_json *list, struct mk_str *out)
{
	const struct mk_json *file = mk_json_at(list, 0);
	const char *path = file != NULL ? path_of(i, mk_store_arena(st), file) : NULL;
	struct upload_file f;

	if (path == NULL)
		return -MK_EINVAL;
	const int r = upload_find(st, mk_store_arena(st), json_text_at(file, "domain"),
		json_int_at(file, "id"), &f);

	if (r != -MK_ENOENT && (r < 0 || !upload_has_expired(&f)))
		return r < 0 ? r : -MK_ECONFLICT;
	if (unlink(path) == 0 && mk_sync_name(path) == 0)
		*out = MK_STR("1");
	else if (errno == ENOENT)
		*out = MK_STR("0");
	else
		return upload_io_error(i, "uploads can't be removed", path);
	return 0;
}

static void on_question(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (m->node != MK_CLUSTER_HERE)
		upload_answer_in(i, &upload_peers(i)->answering, m, q,
			mk_streq(m->name, "have") ? answer_have : answer_drop);
	else if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE); /* the job sees to its own folder */
}

/* ---- deleting ---- */

bool upload_drop_copies(struct mk_inst *i, struct mk_store *st, const struct upload_found *f,
	bool *has_deleted)
{
	if (!is_in_cluster())
		return true;
	struct mk_json *list = mk_json_array();

	add_file(list, f, 0);
	const struct answers x = ask_all(i, st, "drop", &list);

	for (size_t k = 0; k < x.n; k++)
		*has_deleted |= says_yes(&x.v[k], 0);
	return x.are_all && mk_cluster_count_members(st) == (int)x.n + 1;
}

/* ---- counting ---- */

static bool is_other_instance(struct mk_inst *giver, const void *, void *arg)
{
	struct mk_inst **sought = arg;

	if (giver == *sought)
		*sought = NULL;
	return *sought != NULL;
}

/* Unlike upload_has_domain, this also holds for a disabled domain. */
static bool keeps_domain(struct mk_inst *i, const char *domain)
{
	mk_service_each_stored(mk_strz(domain), MK_NODE_DATA, 1, is_other_instance, (void *)&i);
	return i == NULL;
}

static void count_copies(struct mk_inst *i, struct mk_store *st, struct upload_held *files, size_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct answers x = { .are_all = true };

	if (is_in_cluster()) {
		struct mk_json *list = mk_json_array();

		for (const struct upload_held *h = files; h < files + n; h++)
			add_file(list,
				&(struct upload_found){ .domain = h->file.domain,
					.user_hash = upload_hash(a, h->file.user),
					.id = h->file.id },
				h->file.size);
		x = ask_all(i, st, "have", &list);
	}
	for (size_t k = 0; k < n; k++) {
		struct upload_held *h = &files[k];
		const struct upload_file *f = &h->file;
		const int named = other_node_named(f->node);

		h->is_here = upload_has_bytes(upload_path(i, a, f->domain, f->user, f->id), f->size);
		h->copies = h->is_here;
		h->holder = h->is_here ? MK_CLUSTER_HERE : MK_CLUSTER_NONE;
		h->nodes = (int)x.n + 1;
		h->is_certain = x.are_all;
		for (const struct mk_cluster_reply *r = x.v; x.n != 0 && r < x.v + x.n; r++) {
			if (says_yes(r, k) && (h->copies++ == 0 || r->node == named))
				h->holder = r->node;
		}
	}
}

static int survey_rows(struct mk_inst *i, struct mk_store *st, const struct mk_row *rows, size_t n,
	upload_held_fn *fn, void *arg)
{
	MK_SCRATCH(st);
	struct upload_held *files = mk_arena_alloc(mk_store_arena(st), n * sizeof *files);
	size_t served = 0;
	int r = 0;

	for (size_t k = 0; k < n; k++) {
		struct upload_held *h = &files[served];

		h->row = &rows[k];
		upload_read_row(mk_store_arena(st), rows[k].v, &h->file);
		served += upload_is_served(&h->file) &&
			((served != 0 && mk_streq(h[-1].file.domain, h->file.domain)) ||
				keeps_domain(i, h->file.domain));
	}
	if (served != 0)
		count_copies(i, st, files, served);
	for (size_t k = 0; r == 0 && k < served; k++)
		r = fn(i, st, &files[k], arg);
	return r;
}

int upload_survey(struct mk_inst *i, struct mk_store *st, struct mk_cursor *c, upload_held_fn *fn, void *arg)
{
	c->table = &upload_table;
	c->first_page = QUESTION_FILES;
	MK_EACH_PAGE(page, st, c) {
		for (uint32_t k = 0; k < page->n; k += QUESTION_FILES) {
			if (k != 0 && c->until != 0 && mk_now_usec() > c->until) {
				c->has_timed_out = true;
				return -MK_EAGAIN;
			}
			const uint32_t n = page->n - k < QUESTION_FILES ? page->n - k : QUESTION_FILES;
			const int r = survey_rows(i, st, page->row + k, n, fn, arg);

			if (r != 0)
				return r;
		}
	}
	return c->status == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* ---- nodes of version 0.4.0 and older ---- */

enum { C_SCOPE, C_UNTIL };
static const struct mk_column columns[] = {
	[C_SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[C_UNTIL] = { "last_file", MK_INT, 0 },             /* mk_uid; such a node may have run until then */
	{ 0 },
};
const struct mk_table upload_mixed_table = {
	.size = sizeof upload_mixed_table,
	.version = 1,
	.name = "upload_mixed",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
};

static int note_older_node(struct upload_peers *p, struct mk_store *st)
{
	const int64_t now = mk_wall_ms();
	const struct mk_value row[] = { mk_textz("*"), mk_int(mk_uid_at(now + OLDER_MS)) };

	p->has_older = true;
	if (llabs(now - p->older_noted_ms) < OLDER_MS / 2)
		return 0;
	const int r = mk_store_code(mk_put(st, &upload_mixed_table, row, MK_ANY));

	if (r == 0)
		p->older_noted_ms = now;
	return r;
}

static int error_of(struct mk_inst *i, struct mk_store *st, int node, const char *name)
{
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = name,
		.node = node,
		.bytes = MK_STR("[]") };
	const struct mk_cluster_reply *reply;

	return upload_ask(i, mk_store_arena(st), &m, ANSWER_MS, &reply) == 1 ? reply->err : -MK_ECLOSED;
}

int upload_greet(struct mk_inst *i, struct mk_store *st)
{
	struct upload_peers *p = upload_peers(i);
	const unsigned changes = p->changes;
	bool has_older = false, has_silent = false;

	if (changes == p->greeted && !p->has_older)
		return 0;
	struct mk_json *none = mk_json_array();
	const struct answers x = ask_all(i, st, "have", &none);

	for (size_t k = 0; k < x.n; k++) {
		/* A plugin that starts or stops gives that error for all questions, also for an old one. */
		has_older |= x.v[k].err == -MK_EVERSION && error_of(i, st, x.v[k].node, "forget") == 0 &&
			error_of(i, st, x.v[k].node, "have") == -MK_EVERSION;
		has_silent |= x.v[k].err == -MK_ETIMEOUT;
	}
	if ((has_older && note_older_node(p, st) < 0) || has_silent || (x.n == 0 && !x.are_all))
		return -MK_EAGAIN;
	p->has_older = has_older;
	if (x.are_all)
		p->greeted = changes;
	return 0;
}

int upload_has_met_older_node(struct mk_inst *i, struct mk_store *st, int64_t id)
{
	const struct mk_value key = mk_textz("*");
	struct mk_row row;
	int r = upload_greet(i, st);

	if (r == 0 && (r = mk_store_code(mk_get(st, &upload_mixed_table, &key, &row))) == 0)
		return id <= row.v[C_UNTIL].as.i;
	return r == -MK_ENOENT ? 0 : r;
}

static void greet(struct mk_inst *i, struct mk_store *st)
{
	upload_greet(i, st);
}

static void on_change(struct mk_inst *i, enum mk_cluster_event what, int)
{
	struct upload_peers *p = upload_peers(i);

	if (what == MK_CLUSTER_LOST)
		p->lost_at = mk_now_usec();
	if (what == MK_CLUSTER_UP)
		p->changes++;
	if (what == MK_CLUSTER_UP || what == MK_CLUSTER_LOST)
		p->is_pass_due = true;
}

int upload_peers_start(struct mk_inst *i)
{
	int r;

	if (!is_in_cluster())
		return 0;
	if ((r = mk_cluster_handle_read_only(i, "have", 1, on_question)) < 0 ||
		(r = mk_cluster_handle_read_only(i, "drop", 1, on_question)) < 0 ||
		(r = mk_cluster_watch(i, on_change)) < 0 || (r = upload_copies_start(i)) < 0)
		return r;
	return mk_every(i, UPLOAD_TICK_MS, greet);
}

void upload_peers_init(struct upload_peers *p)
{
	if (!is_in_cluster())
		return;
	mk_jid_parsez("upload.invalid", &p->nobody);
	p->answering.pool = mk_job_pool_new("upload-answers", 4);
	p->copying.pool = mk_job_pool_new("upload-copies", 4);
	p->changes = 1;
	p->lost_at = mk_now_usec();
}

void upload_peers_fini(struct upload_peers *p)
{
	mk_job_pool_free(&p->copying.pool);
	mk_job_pool_free(&p->answering.pool);
	mk_jid_unref(&p->nobody);
	mk_free(p->pass.domain);
}
