/*
 * main/moving.c - hands accounts, rooms and client connections to the new process at an upgrade
 *
 * Each worker of the old server writes records into a file in memory, and the sockets are sent
 * along. Both sides work on all of their workers, which are paused. Until the new one serves, it
 * reads nothing from a socket and writes nothing to it, so the old one can go on with them.
 *
 * Each worker writes a second file with a single record: its own slots. In a cluster it writes a
 * third: the state that it shares with other nodes.
 *
 * Slots may have sockets, too (mk_xmlstream_pack). Their record does not count them, so that a version
 * which can't take them closes them.
 */
#include "main/inside.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <meerkat/array.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "loop/slices.h"
#include "loop/worker.h"
#include "main/handover.h"
#include "route/route.h"
#include "session/pack.h"
#include "store/journal.h"
#include "xml/moved.h"
#include "base/ban.h"

/* The header before an entity's bytes. */
struct head { uint32_t bytes_n, fds_n; };

/* ---- the old side ------------------------------------------------------------------------- */

/* One worker's packed state. */
struct load {
	enum mk_word word;             /* ENTITIES, SLOTS or FAR                */
	bool with_far;
	struct mk_pack *pack;
	int file;
	off_t end;                     /* of what is written there              */
	int64_t n, busy, left_out;
	int *fds;                      /* of all connections; borrowed          */
	size_t fds_n;
};

/* For all files. They can outgrow the process, because each queue gets a copy of a shared stanza. */
static _Atomic int64_t bytes_left;

static bool write_record(struct load *l)
{
	struct head h = { (uint32_t)l->pack->n, l->word != MK_WORD_SLOTS ? l->pack->fds_n : 0 };
	const struct iovec v[2] = { { &h, sizeof h }, { l->pack->p, l->pack->n } };
	ssize_t n = (ssize_t)(sizeof h + l->pack->n);

	if (atomic_fetch_sub(&bytes_left, n) < n || pwritev(l->file, v, 2, l->end) != n)
		return false;
	l->end += n;
	return true;
}

static void add_fds(struct load *l)
{
	MK_GROW(l->fds, l->fds_n + l->pack->fds_n);
	if (l->pack->fds_n > 0)
		memcpy(l->fds + l->fds_n, l->pack->fds, l->pack->fds_n * sizeof *l->fds);
	l->fds_n += l->pack->fds_n;
}

static bool pack_one(struct mk_entity *e, void *arg)
{
	struct load *l = arg;
	int r = mk_entity_pack(e, l->pack);

	mk_worker_note_progress();
	if (r == -MK_EAGAIN) {
		l->busy++;
		l->pack->is_forced = true;
		r = mk_entity_pack(e, l->pack);
		l->pack->is_forced = false;
	}
	if (r == 0 && write_record(l)) {
		add_fds(l);
		l->n++;
	} else if (r != -MK_ENOENT) {
		mk_entity_stays_here(e);
		l->left_out++;
	}
	return bytes_left >= 0;
}

static void pack_mine(struct mk_worker *w, void *arg)
{
	struct load *l = (struct load *)arg + w->index;

	l->file = memfd_create("entities", MFD_CLOEXEC);
	if (l->file < 0)
		return;
	l->pack = mk_pack_new(true);
	l->pack->with_far = l->with_far;
	if (l->word == MK_WORD_ENTITIES) {
		mk_entities_each(w, pack_one, l);
	} else {
		if (l->word == MK_WORD_FAR)
			mk_cluster->proxies_pack(l->pack);
		else
			mk_worker_slots_pack_of(NULL, l->pack);
		l->n = write_record(l);
		add_fds(l);
	}
	mk_pack_free(&l->pack);
}

static struct load *pack_all(enum mk_word word, bool with_far)
{
	struct load *loads = mk_alloc(mk_worker_count * sizeof *loads);

	for (unsigned i = 0; i < mk_worker_count; i++)
		loads[i] = (struct load){ .word = word, .with_far = with_far };
	mk_workers_call_together(pack_mine, loads);
	return loads;
}

static int give(const struct load *l, int to)
{
	int r = 0;

	/* Without this record, other nodes would close their proxy connections, while the proxied
	 * streams here stayed. */
	if (l->word == MK_WORD_FAR && l->n == 0)
		return -MK_EIO;
	for (size_t i = 0; r == 0 && i < l->fds_n; i += MK_WORD_FDS)
		r = mk_say(to, MK_WORD_SOCKETS, 0, NULL, l->fds + i,
			(unsigned)(l->fds_n - i < MK_WORD_FDS ? l->fds_n - i : MK_WORD_FDS));
	return r < 0 || l->file < 0 ? r : mk_say(to, l->word, l->n, NULL, &l->file, 1);
}

/* One load for each worker, or NULL; in the order in which they are given. */
enum { FAR, ENTITIES, SLOTS, KINDS };
static struct load *packed[KINDS];

int64_t mk_moving_pack(bool with_far, int64_t max_bytes)
{
	int64_t busy = 0;

	bytes_left = max_bytes;
	packed[ENTITIES] = pack_all(MK_WORD_ENTITIES, with_far);
	packed[SLOTS] = pack_all(MK_WORD_SLOTS, false);
	/* This is packed last, since packing a proxied stream may still send frames. */
	packed[FAR] = with_far ? pack_all(MK_WORD_FAR, true) : NULL;
	for (unsigned i = 0; i < mk_worker_count; i++)
		busy += packed[ENTITIES][i].busy;
	return bytes_left < 0 ? -MK_ELIMIT : busy;
}

static void free_packed(void)
{
	for (int kind = 0; kind < KINDS; kind++) {
		for (unsigned i = 0; packed[kind] != NULL && i < mk_worker_count; i++) {
			mk_free(packed[kind][i].fds);
			if (packed[kind][i].file >= 0)
				close(packed[kind][i].file);
		}
		mk_free(packed[kind]);
		packed[kind] = NULL;
	}
}

int64_t mk_moving_give(int to)
{
	struct load all = { 0 };
	int r = 0;

	for (int kind = 0; kind < KINDS; kind++)
		for (unsigned i = 0; r == 0 && packed[kind] != NULL && i < mk_worker_count; i++) {
			const struct load *l = &packed[kind][i];
			r = give(l, to);
			all.n += kind == ENTITIES ? l->n : 0;
			all.fds_n += l->fds_n;
			all.busy += l->busy;
			all.left_out += l->left_out;
		}
	free_packed();
	mk_log(NULL, MK_NOTICE, "accounts and rooms go to the new program", "entities=%lld "
		"connections=%zu busy=%lld left_out=%lld", (long long)all.n, all.fds_n, (long long)all.busy,
		(long long)all.left_out);
	return r < 0 ? r : all.n;
}

static bool keep_one(struct mk_entity *e, void *)
{
	mk_worker_note_progress();
	mk_entity_stays_here(e);
	return true;
}

static void keep_mine(struct mk_worker *w, void *arg)
{
	mk_entities_each(w, keep_one, arg);
	if (mk_cluster != NULL)
		mk_cluster->proxies_cancel_pack();
}

void mk_moving_take_back(void)
{
	free_packed();
	mk_workers_call(keep_mine, NULL);
}

/* ---- the new side ------------------------------------------------------------------------- */

struct record { struct mk_str bytes; int *fds; uint32_t fds_n; struct mk_worker *home; };
/* What one worker of the old side had. */
struct part {
	int file;                      /* -1: only sockets have come so far     */
	enum mk_word word;             /* FAR comes first, by its workers       */
	int64_t n;                     /* records                               */
	int *fds;
	size_t fds_n;
	char *p;                       /* the file                              */
	size_t bytes;
	struct record *records;
};
static struct {
	struct part *parts;
	unsigned n;
	_Atomic int64_t damaged;
} came;

static struct part *coming(void)
{
	if (came.n == 0 || came.parts[came.n - 1].file >= 0) {
		MK_PUSH(came.parts, came.n) = (struct part){ .file = -1 };
	}
	return &came.parts[came.n - 1];
}

void mk_moving_hear(const struct mk_said *said)
{
	struct part *part;

	if ((said->word == MK_WORD_ENTITIES || said->word == MK_WORD_FAR || said->word == MK_WORD_SLOTS) &&
	    said->fds_n == 1) {
		part = coming();
		part->word = said->word;
		part->file = said->fds[0];
		part->n = said->number;
	} else if (said->word == MK_WORD_SOCKETS) {
		part = coming();
		MK_GROW(part->fds, part->fds_n + said->fds_n);
		memcpy(part->fds + part->fds_n, said->fds, said->fds_n * sizeof *part->fds);
		part->fds_n += said->fds_n;
	}
}

static void find_records(struct part *part)
{
	const char *p = part->p, *end = p + part->bytes;
	int *fds = part->fds, *fds_end = fds + part->fds_n;
	int64_t k = 0;

	part->records = mk_alloc(((size_t)part->n + 1) * sizeof *part->records);
	for (struct head h; k < part->n && (size_t)(end - p) >= sizeof h; k++) {
		struct record *r = &part->records[k];
		mk_worker_note_progress();
		memcpy(&h, p, sizeof h);
		p += sizeof h;
		if (h.bytes_n > (size_t)(end - p) || h.fds_n > (size_t)(fds_end - fds))
			break;
		if (part->word == MK_WORD_SLOTS)
			h.fds_n = (uint32_t)(fds_end - fds);
		*r = (struct record){ { p, h.bytes_n }, fds, h.fds_n, NULL };
		r->home = part->word != MK_WORD_ENTITIES ? mk_self : mk_packed_home(r->bytes);
		if (r->home == NULL)   /* it will find out why                  */
			r->home = mk_worker(0);
		p += h.bytes_n;
		fds += h.fds_n;
	}
	came.damaged += part->n - k;
	part->n = k;
	for (; fds < fds_end; fds++)
		close(*fds);
}

static void open_parts(struct mk_worker *w, void *)
{
	struct stat st;

	for (unsigned k = w->index; k < came.n; k += mk_worker_count) {
		struct part *part = &came.parts[k];
		void *p = MAP_FAILED;
		if (fstat(part->file, &st) == 0 && st.st_size > 0)
			p = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_SHARED, part->file, 0);
		if (p != MAP_FAILED) {
			part->p = p;
			part->bytes = (size_t)st.st_size;
		}
		find_records(part);
	}
}

static int unpack(const struct part *part, const struct record *r)
{
	if (part->word != MK_WORD_FAR)
		return mk_entity_unpack(r->bytes, r->fds, r->fds_n);
	return mk_cluster != NULL ? mk_cluster->proxies_unpack(r->bytes, r->fds, r->fds_n) : -MK_EINVAL;
}

/* With another number of workers, the accounts of any old worker may be here. */
static void unpack_slots(const struct mk_worker *w)
{
	unsigned first = 0;

	while (first < came.n && came.parts[first].word != MK_WORD_SLOTS)
		first++;
	for (unsigned k = first; k < came.n; k++) {
		const struct record *r = came.parts[k].records;
		if (came.parts[k].n == 1 && (came.n - first != mk_worker_count || k - first == w->index))
			mk_worker_slots_unpack(&(struct mk_unpack){ .p = r->bytes.p,
				.end = r->bytes.p + r->bytes.n, .fds = r->fds, .fds_n = r->fds_n });
	}
}

static void unpack_mine(struct mk_worker *w, void *)
{
	unpack_slots(w);
	for (unsigned k = 0; k < came.n && came.parts[k].word != MK_WORD_SLOTS; k++)
		for (int64_t i = 0; i < came.parts[k].n; i++) {
			struct record *r = &came.parts[k].records[i];
			mk_worker_note_progress();
			if (r->home == w && unpack(&came.parts[k], r) < 0)
				came.damaged++;
		}
}

static void keep_for_queues(void *, struct mk_stanza *s)
{
	mk_moved_kept(s);
	/* The backup node discards the replicas of the old process when it meets this one. */
	if (mk_cluster != NULL)
		mk_cluster->message_journaled(s, 0);
}

void mk_moving_begin(void)
{
	mk_moved_begin();
	mk_journal_replay(keep_for_queues, NULL);
}

void mk_moving_take(void)
{
	mk_workers_call_together(open_parts, NULL);
	mk_workers_call_together(unpack_mine, NULL);
	mk_moved_settle();
	if (came.damaged > 0)
		mk_log(NULL, MK_ERROR, "accounts or rooms of the old program can't go on in this one",
			"entities=%lld", (long long)came.damaged);
	for (unsigned k = 0; k < came.n; k++) {
		struct part *part = &came.parts[k];
		if (part->word == MK_WORD_SLOTS && part->n == 1)
			mk_unpack_close(&(struct mk_unpack){ .fds = part->records->fds,
				.fds_n = part->records->fds_n });
		if (part->p != NULL)
			munmap(part->p, part->bytes);
		if (part->file >= 0)
			close(part->file);
		mk_free(part->records);
		mk_free(part->fds);
	}
	mk_free(came.parts);
	came.parts = NULL;
	came.n = 0;
}

static void serve(struct mk_worker *, void *)
{
	if (mk_cluster != NULL)
		mk_cluster->proxies_resume();
	mk_entities_go_on();
}

static void recover(void *arg, struct mk_stanza *s)
{
	++*(uint64_t *)arg;
	mk_stanza_seal(s);
	mk_recover(s);
}

uint64_t mk_moving_end(void)
{
	uint64_t n = 0;

	mk_workers_call_together(serve, NULL);
	mk_moved_end(recover, &n);
	return n;
}
