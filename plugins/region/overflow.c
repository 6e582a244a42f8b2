/*
 * overflow.c - moves durable stanzas from the journal and memory to the table, and reads them back
 *
 * While the link is up and keeps pace, nothing here runs. There is one job at a time.
 */
#include "chunk.h"

#include <stdlib.h>

#include <meerkat/array.h>

enum {
	STORE_AFTER_MS = 1000,         /* while the link is down                */
	JOB_CHUNKS = 256,
	JOB_BYTES = 2 << 20,
	JOB_DELETES = 1000,
	LIST_ROWS = 32,
	RETRY_MS = 1000,
};

struct job {
	struct peer *peer;
	region_id to;
	bool is_deleted, is_read, is_written;
	uint32_t deletes_n, reads_n, writes_n;
	struct spool_key deletes[JOB_DELETES];
	struct chunk *reads[JOB_CHUNKS], *writes[JOB_CHUNKS];
	struct mk_buf read[JOB_CHUNKS];
	struct spool_row rows[JOB_CHUNKS];
};

static void job_start(struct peer *p, void (*work)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data)
{
	p->out->is_busy = true;
	peer_ref(p);
	mk_job(region_inst, work, done, data);
}

static void job_end(struct peer *p, bool is_done)
{
	p->out->is_busy = false;
	p->out->next_job = is_done ? 0 : mk_now_usec() + RETRY_MS * INT64_C(1000);
	outbound_pump(p);
	peer_wake(p);
}

/* ---- what an earlier queue has left ------------------------------------------------------------ */

/* A record has the stanza's sequence number, then its entry. */
static void restore_now(struct outbound *o, struct mk_stanza *record)
{
	struct reader r = reader_of(record_bytes(mk_elem_first(mk_stanza_elem(record))));
	int64_t sequence = (int64_t)get_u64(&r);

	chunk_add(o, BATCH_DURABLE, sequence, get_bytes(&r, r.n), record);
}

void outbound_restore(struct peer *p, struct mk_stanza *record, const struct mk_elem *child)
{
	struct outbound *o = p->out;
	struct reader r = reader_of(record_bytes(child));
	int64_t sequence = (int64_t)get_u64(&r);
	struct entry e;

	if (!entry_get(&r, &e) || r.n != 0) {
		mk_log(region_inst, MK_ERROR, "a journal record for another region is damaged",
			"region=%u", p->id);
		return;
	}
	mk_uid_seen(sequence);
	record = mk_ev_keep(NULL, mk_stanza_ref(record));
	peer_wake(p);
	if (o->is_loaded) {
		restore_now(o, record);
		return;
	}
	MK_PUSH(o->restored, o->restored_n) = (struct restored){ sequence, record };
}

static int by_sequence(const void *a, const void *b)
{
	const struct restored *x = a, *y = b;

	return (x->sequence > y->sequence) - (x->sequence < y->sequence);
}

/* Merges rows and records, and puts them ahead of what has come since. */
static void finish_loading(struct outbound *o)
{
	struct mk_list newer;
	struct chunk *row;

	mk_list_init(&newer);
	mk_list_move(&newer, &o->waiting);
	if (o->restored_n != 0)
		qsort(o->restored, o->restored_n, sizeof *o->restored, by_sequence);
	for (uint32_t k = 0; k < o->restored_n; k++) {
		while ((row = chunk_first(&o->rows)) != NULL && row->key.sequence <= o->restored[k].sequence)
			mk_list_push(&o->waiting, mk_list_pop(&o->rows));
		restore_now(o, o->restored[k].record);
	}
	mk_list_move(&o->waiting, &o->rows);
	mk_list_move(&o->waiting, &newer);
	mk_free(o->restored);
	o->restored = NULL;
	o->restored_n = 0;
	o->is_loaded = true;
}

struct listing {
	struct peer *peer;
	region_id to;
	struct spool_key after;
	int n;
	struct spool_row rows[LIST_ROWS];
};

static void list_work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct listing *l = data;

	l->n = spool_list(st, l->to, l->after, l->rows, LIST_ROWS);
}

static void list_done(struct mk_inst *, void *data)
{
	struct listing *l = data;
	struct peer *p = l->peer;

	if (peer_unref(p)) {
		for (int k = 0; k < l->n; k++) {
			mk_uid_seen(l->rows[k].key.id);
			mk_list_push(&p->out->rows, &chunk_of_row(p->out, &l->rows[k])->node);
		}
		if (l->n == 0)
			finish_loading(p->out);
		job_end(p, l->n >= 0);
	}
	mk_free(l);
}

static void list_more(struct peer *p)
{
	struct listing *l = mk_alloc(sizeof *l);

	*l = (struct listing){ .peer = p, .to = p->id, .n = -1 };
	if (!mk_list_empty(&p->out->rows))
		l->after = chunk_last(&p->out->rows)->key;
	job_start(p, list_work, list_done, l);
}

/* ---- writing, reading and deleting ---------------------------------------------------------------- */

static void work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct job *j = data;

	j->is_deleted = spool_delete(st, j->to, j->deletes, j->deletes_n);
	j->is_written = spool_write(st, j->to, j->rows, j->writes_n);
	/* Rows that were sent and stay in the table must not outnumber the receiver's receipts. */
	j->is_read = j->is_deleted;
	for (uint32_t k = 0; k < j->reads_n && j->is_read; k++) {
		struct mk_str entries;

		j->is_read = spool_read(st, j->to, j->reads[k]->key, &entries);
		put_bytes(&j->read[k], entries);
	}
}

/* False: it has left the queue meanwhile, and is freed. */
static bool take_back(struct chunk *c)
{
	c->is_in_job = false;
	if (mk_list_linked(&c->node))
		return true;
	chunk_free(c);
	return false;
}

static void done(struct mk_inst *, void *data)
{
	struct job *j = data;
	struct peer *p = j->peer;
	struct outbound *o = peer_unref(p) ? p->out : NULL;

	for (uint32_t k = 0; k < j->writes_n; k++)
		if (take_back(j->writes[k]) && o != NULL && j->is_written)
			chunk_is_stored(o, j->writes[k]);
	for (uint32_t k = 0; k < j->reads_n; k++) {
		if (!take_back(j->reads[k]) || o == NULL || !j->is_read) {
			mk_buf_free(&j->read[k]);
		} else if (j->read[k].n != 0) {
			j->reads[k]->entries = j->read[k];
		} else {
			/* The other side of a split cluster has sent it. */
			mk_buf_free(&j->read[k]);
			chunk_end(o, j->reads[k], 0);
		}
	}
	for (uint32_t k = 0; o != NULL && !j->is_deleted && k < j->deletes_n; k++)
		chunk_delete_row(o, j->deletes[k]);
	if (o != NULL)
		job_end(p, j->is_deleted && j->is_written && j->is_read);
	mk_free(j);
}

static bool is_to_store(const struct peer *p, const struct chunk *c)
{
	const struct outbound *o = p->out;

	if (p->is_stopping)
		return true;
	if (o->is_up)
		return o->record_bytes > record_bytes_high() && !c->is_sent;
	return o->record_bytes > record_bytes_high() ||
	       mk_now_usec() - c->made >= STORE_AFTER_MS * INT64_C(1000);
}

static void choose_writes(struct peer *p, struct job *j)
{
	size_t bytes = 0;

	MK_LIST_EACH(n, &p->out->unstored) {
		struct chunk *c = MK_CONTAINER(n, struct chunk, unstored);

		if (j->writes_n == JOB_CHUNKS || bytes >= JOB_BYTES)
			break;
		if (!is_to_store(p, c))
			continue;
		if (c->key.id == 0)
			c->key.id = mk_uid();
		c->is_sealed = c->is_in_job = true;
		bytes += c->bytes;
		j->rows[j->writes_n] = (struct spool_row){ c->key, c->time_ms, c->stanzas,
			writer_str(&c->entries) };
		j->writes[j->writes_n++] = c;
	}
}

static bool lacks_entries(const struct chunk *c) { return c != NULL && c->bytes != 0 && c->entries.n == 0; }

static bool needs_reads(struct outbound *o)
{
	return (o->is_up || o->is_removed) && lacks_entries(chunk_first(&o->waiting));
}

static void choose_reads(struct outbound *o, struct job *j)
{
	size_t bytes = 0;

	if (!needs_reads(o))
		return;
	MK_LIST_EACH(n, &o->waiting) {
		struct chunk *c = MK_CONTAINER(n, struct chunk, node);

		if (j->reads_n == JOB_CHUNKS || bytes >= JOB_BYTES)
			break;
		bytes += c->bytes;
		if (!lacks_entries(c))
			continue;
		c->is_in_job = true;
		j->reads[j->reads_n++] = c;
	}
}

static bool may_have_work(const struct peer *p)
{
	struct outbound *o = p->out;

	if (o->obsolete_n != 0 || needs_reads(o))
		return true;
	return !mk_list_empty(&o->unstored) &&
	       (p->is_stopping || !o->is_up || o->record_bytes > record_bytes_high());
}

bool overflow_run(struct peer *p)
{
	struct outbound *o = p->out;
	struct job *j;

	if (o->is_loaded && !may_have_work(p))
		return false;
	if (o->is_busy || !p->is_settled || mk_now_usec() < o->next_job)
		return true;
	if (!o->is_loaded) {
		list_more(p);
		return true;
	}
	j = mk_alloc(sizeof *j);
	j->peer = p;
	j->to = p->id;
	while (o->obsolete_n != 0 && j->deletes_n < JOB_DELETES)
		j->deletes[j->deletes_n++] = o->obsolete[--o->obsolete_n];
	choose_reads(o, j);
	choose_writes(p, j);
	if (j->deletes_n + j->reads_n + j->writes_n != 0) {
		job_start(p, work, done, j);
		return true;
	}
	/* Until the next tick, so that not each stanza leads to a search. */
	o->next_job = o->is_up ? 0 : mk_now_usec() + 90 * INT64_C(1000);
	mk_free(j);
	return true;
}

bool outbound_is_stored(const struct peer *p)
{
	const struct outbound *o = p->out;

	return mk_list_empty(&o->unstored) && o->restored_n == 0 && o->obsolete_n == 0 && !o->is_busy;
}

static void close_chunks(struct peer *p, struct mk_list *chunks)
{
	MK_LIST_EACH(n, chunks) {
		struct chunk *c = MK_CONTAINER(n, struct chunk, node);

		for (uint32_t k = 0; c->records != NULL && k < c->stanzas; k++)
			peer_hand_on(p, &c->records[k]);
		chunk_end(p->out, c, -MK_EAGAIN);
	}
}

/* Rows stay in the table. */
void overflow_close(struct peer *p)
{
	struct outbound *o = p->out;

	for (uint32_t k = 0; k < o->restored_n; k++)
		peer_hand_on(p, &o->restored[k].record);
	close_chunks(p, &o->rows);
	close_chunks(p, &o->waiting);
	mk_free(o->restored);
	mk_free(o->obsolete);
}
