/*
 * upload/export.c - writes an account's files as the chunks that import.c reads
 *
 * Runs in the job of the export, with one block of a file in memory.
 */
#include "upload.h"

#include <meerkat/auth.h>
#include <meerkat/export.h>

enum { FILES = 16, CHUNK_BYTES = 96 << 10, BLOCK_BYTES = 16 * CHUNK_BYTES };

struct position {
	int64_t last_id; /* 0: the first call */
	bool is_open;
};

static struct mk_elem *describe(struct mk_arena *a, const char *name, const struct upload_file *f,
	struct mk_portable *p)
{
	struct position *at = mk_portable_state(p, sizeof *at);
	struct mk_elem *e = mk_elem_new(a, name, NS_FILES);
	char key[UPLOAD_KEY];

	if (!at->is_open)
		mk_portable_open(p, mk_elem_new(a, "files", NS_FILES));
	at->is_open = true;
	upload_key_write(upload_secret(), f->domain, f->id, key);
	mk_elem_setf(e, "path", "%s/%s/%s", f->domain, key, f->name);
	if (f->id < 0)
		mk_elem_set_int(e, "id", f->id);
	mk_elem_set(e, "type", f->type);
	mk_elem_set_int(e, "size", f->size);
	mk_elem_set_int(e, "expires", f->expires_ms);
	return e;
}

static void put_chunk(const struct upload_file *f, int64_t offset, struct mk_str bytes, struct mk_portable *p)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e = describe(a, "chunk", f, p);
	char *text = mk_arena_alloc(a, bytes.n / 3 * 4 + 5);

	mk_elem_set_int(e, "offset", offset);
	mk_elem_text_add(e, (struct mk_str){ text, mk_base64_encode(text, bytes.p, bytes.n) });
	mk_portable_put(p, e);
	mk_arena_free(&a);
}

/* The importing server may find the content in its bucket. */
static void put_reference(const struct upload_file *f, struct mk_portable *p)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e = describe(a, "reference", f, p);

	if (f->object != NULL)
		mk_elem_set(e, "direct", "true");
	mk_portable_put(p, e);
	mk_arena_free(&a);
}

/* A damaged file does not end the export, but an outage of the external store does. */
static int put_file(struct mk_inst *i, struct mk_store *st, const struct upload_file *f,
	struct mk_portable *p)
{
	const size_t most = f->size < BLOCK_BYTES ? (size_t)f->size : BLOCK_BYTES;
	struct upload_bytes bytes;
	int r = upload_open(i, mk_store_arena(st), f->domain, f->user, f->id, &bytes);
	const bool is_outside = bytes.outside != NULL;
	char *block = r == 0 ? mk_alloc(most + 1) : NULL;
	size_t n = 0;

	for (int64_t offset = 0; r == 0 && offset < f->size; offset += (int64_t)n) {
		const size_t rest = (size_t)(f->size - offset);

		r = upload_read(i, &bytes, block, rest < most ? rest : most, offset, &n);
		for (size_t k = 0; r == 0 && k < n; k += CHUNK_BYTES)
			put_chunk(f, offset + (int64_t)k,
				(struct mk_str){ block + k, n - k < CHUNK_BYTES ? n - k : CHUNK_BYTES }, p);
	}
	mk_free(block);
	upload_close(&bytes);
	if (r == -MK_ENOENT && !is_outside)
		put_reference(f, p);
	mk_portable_left(p, r < 0, r == -MK_ENOENT ? "this node does not have them" : "they can't be read");
	return is_outside && r != -MK_ENOENT ? r : 0;
}

int upload_export(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct position *at = mk_portable_state(p, sizeof *at);
	struct upload_file *files;
	const int n = upload_list(st, mk_str_copy(mk_store_arena(st), mk_jid_domain(user)).p,
		mk_jid_full(user), at->last_id != 0 ? at->last_id : INT64_MAX, FILES, &files);
	int r = n < 0 ? n : 0;

	for (int k = 0; r == 0 && k < n; k++) {
		const struct upload_file *f = &files[k];

		at->last_id = f->id;
		if (f->expires_ms != 0 && f->expires_ms <= mk_wall_ms())
			continue;
		if (f->object != NULL) {
			put_reference(f, p);
			mk_portable_left(p, 1, MK_EXPORT_IN_BUCKET);
		} else if (f->is_whole) {
			r = put_file(i, st, f, p);
		}
	}
	if (n < FILES && at->is_open)
		mk_portable_close(p);
	return r < 0 ? r : n == FILES;
}
