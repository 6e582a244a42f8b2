/*
 * chunk.c - the elements of the queue, and its counts
 */
#include <meerkat/array.h>

#include "chunk.h"

#include <meerkat/memory.h>

enum { CHUNK_BYTES = 128 << 10, RECORD_BYTES_HIGH = 8 << 20 };

/* A record takes an arena, with the entry in base64. */
static int64_t record_memory(uint32_t stanzas, uint32_t bytes)
{
	return stanzas * INT64_C(1024) + bytes * INT64_C(3);
}

int64_t record_bytes_high(void)
{
	const int64_t share = mk_memory_limit() / 16;

	return share < RECORD_BYTES_HIGH ? share : RECORD_BYTES_HIGH;
}

struct chunk *chunk_new(struct outbound *o, enum batch_kind kind, int64_t sequence, int64_t time_ms)
{
	struct chunk *c = mk_alloc(sizeof *c);

	*c = (struct chunk){ .kind = (uint8_t)kind, .key.sequence = sequence, .time_ms = time_ms,
		.made = mk_now_usec() };
	mk_list_push(&o->waiting, &c->node);
	if (kind == BATCH_DURABLE)
		mk_list_push(&o->unstored, &c->unstored);
	else
		o->volatile_bytes += (int64_t)sizeof *c;
	return c;
}

void chunk_add(struct outbound *o, enum batch_kind kind, int64_t sequence, struct mk_str entry,
	struct mk_stanza *record)
{
	struct chunk *c = chunk_last(&o->waiting);
	struct reader r = reader_of(entry);
	struct entry e = { 0 };

	if (mk_list_empty(&o->waiting) || c->kind != kind || c->is_sealed ||
	    c->stanzas == BATCH_STANZAS_MAX || c->bytes + entry.n > CHUNK_BYTES) {
		(void)entry_get(&r, &e);
		c = chunk_new(o, kind, sequence, e.time_ms);
	}
	if (kind == BATCH_DURABLE) {
		MK_GROW(c->records, c->stanzas + 1);
		c->records[c->stanzas] = record;
		o->durable_bytes += (int64_t)entry.n;
		o->record_bytes += record_memory(1, (uint32_t)entry.n);
	} else {
		o->volatile_bytes += (int64_t)entry.n;
	}
	put_bytes(&c->entries, entry);
	c->stanzas++;
	c->bytes += (uint32_t)entry.n;
	o->stanzas++;
}

struct chunk *chunk_of_row(struct outbound *o, const struct spool_row *row)
{
	struct chunk *c = mk_alloc(sizeof *c);

	*c = (struct chunk){ .kind = BATCH_DURABLE, .is_sealed = true, .key = row->key,
		.time_ms = row->time_ms, .stanzas = row->stanzas, .bytes = (uint32_t)row->entries.n };
	o->stanzas += c->stanzas;
	o->durable_bytes += c->bytes;
	return c;
}

static void drop_records(struct outbound *o, struct chunk *c)
{
	if (c->records == NULL)
		return;
	for (uint32_t k = 0; k < c->stanzas; k++)
		mk_stanza_unref(&c->records[k]);
	mk_free(c->records);
	c->records = NULL;
	mk_list_remove(&c->unstored);
	o->record_bytes -= record_memory(c->stanzas, c->bytes);
}

void chunk_is_stored(struct outbound *o, struct chunk *c)
{
	drop_records(o, c);
	mk_buf_free(&c->entries);
}

void chunk_delete_row(struct outbound *o, struct spool_key key)
{
	MK_PUSH(o->obsolete, o->obsolete_n) = key;
}

void chunk_free(struct chunk *c)
{
	mk_buf_free(&c->entries);
	mk_free(c);
}

void chunk_end(struct outbound *o, struct chunk *c, int err)
{
	mk_list_remove(&c->node);
	drop_records(o, c);
	o->stanzas -= c->stanzas;
	if (c->kind == BATCH_DURABLE)
		o->durable_bytes -= c->bytes;
	else
		o->volatile_bytes -= (int64_t)sizeof *c + c->bytes;
	if (c->question != NULL)
		mk_cluster_answer(&c->question, err, MK_STR_NONE);
	/* Jobs run one at a time, so this comes after a write that is under way. */
	if (c->key.id != 0)
		chunk_delete_row(o, c->key);
	if (!c->is_in_job)
		chunk_free(c);
}
