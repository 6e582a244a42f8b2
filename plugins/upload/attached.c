/*
 * upload/attached.c - deletes a file with the only message in which its owner has used it
 *
 * The file's row names that message. So its edits, and a repeated send or deletion, change nothing. A use
 * that can't be written into the row becomes a note, which the journal covers and which keeps the file.
 */
#include "upload.h"

#include <meerkat/array.h>
#include <meerkat/chat.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <stdlib.h>

#include "../lib/json-members/json_members.h"
#include "../lib/text/text.h"

#define FILES_MAX 100 /* of one message; further ones are kept */

enum { C_DOMAIN, C_ID, C_AUTHOR };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_INT, MK_COL_SORT },
	[C_AUTHOR] = { "author", MK_INT, MK_COL_SORT }, /* a hash; only the owner's note counts */
	{ 0 },
};
const struct mk_table upload_kept_table = {
	.size = sizeof upload_kept_table,
	.version = 1,
	.name = "upload_kept",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.duplicates = MK_DUPLICATES_OVERWRITE,
	.traits = MK_HOME_REGION,
};

static bool has_files(const struct mk_elem *message)
{
	return mk_elem_child(message, "x", MK_NS_FILE_LINK) != NULL ||
		mk_elem_child(message, "file-sharing", MK_NS_FILE_SHARING) != NULL;
}

static int64_t number_of(struct mk_arena *a, const char *text)
{
	return 1 + strtoll(mk_arena_strndup(a, upload_hash(a, text), 15), NULL, 16);
}

static int64_t hash_of(struct mk_arena *a, struct mk_str chat, const struct mk_elem *message)
{
	const struct mk_elem *edit = mk_elem_child(message, "replace", MK_NS_CORRECTION);
	const char *id = mk_elem_attr_nonempty(edit != NULL ? edit : message, "id");

	if (id == NULL)
		return UPLOAD_KEPT;
	return number_of(a, mk_arena_printf(a, "%.*s %s", (int)chat.n, chat.p, id));
}

/* ---- a message is sent ---- */

/* The files of the author's domain to which a message links. */
struct uses {
	struct mk_arena *arena;
	const char *domain, *user;
	struct upload_found *files;
	uint32_t n;
	bool is_settled[FILES_MAX]; /* the file needs no note */
};

static bool may_have_links(const struct mk_elem *message)
{
	for (const struct mk_elem *e = mk_elem_first(message); e != NULL; e = mk_elem_next(e)) {
		struct mk_str text = mk_elem_is(e, "body", NULL) ? mk_elem_text(e) : MK_STR_NONE;

		if (upload_link_next(&text).n != 0)
			return true;
	}
	return has_files(message);
}

static bool read_link(const struct uses *u, struct mk_str link, struct upload_found *out)
{
	const char *path = upload_unescape(u->arena, link, '+'), *name;

	if (strncmp(path, UPLOAD_DIRECT, strlen(UPLOAD_DIRECT)) == 0)
		return upload_parse_object(u->arena, path, out) &&
			mk_streq(out->user_hash, upload_hash(u->arena, u->user));
	return upload_path_read(u->arena, upload_secret(), path + strlen(UPLOAD_PATH), &out->domain, &out->id,
		       &name) == 0;
}

static void find_links(struct uses *u, struct mk_str text)
{
	for (struct mk_str link; (link = upload_link_next(&text)).n != 0;) {
		struct upload_found f;
		uint32_t k = 0;

		if (!read_link(u, link, &f) || !mk_streq(f.domain, u->domain))
			continue;
		while (k < u->n && k < FILES_MAX && u->files[k].id != f.id)
			k++;
		if (k == u->n || k == FILES_MAX)
			MK_PUSH(u->files, u->n) = f;
	}
}

/* False if the row can't record the use. The end of an upload writes it anew. */
static bool attach(struct mk_store *st, const struct uses *u, const struct upload_file *f, int64_t message)
{
	if (f != NULL && (!mk_streq(f->user, u->user) || f->message == UPLOAD_KEPT || f->message == message))
		return true;
	return f != NULL && (f->is_whole || f->object != NULL) &&
		upload_attach(st, f->domain, f->id, message) == 0;
}

static void attach_all(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const int64_t message = hash_of(mk_store_arena(st), mk_jid_bare(ev->to), mk_stanza_elem(ev->stanza));
	struct upload_file *rows[FILES_MAX];
	struct uses *u = data;
	const uint32_t n = u->n < FILES_MAX ? u->n : FILES_MAX;

	if (upload_find_many(st, u->files, n, rows) == 0)
		for (uint32_t k = 0; k < n; k++)
			u->is_settled[k] = attach(st, u, rows[k], message);
}

static enum mk_verdict note_the_rest(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct uses *u = data;
	struct mk_arena *a = u->arena;

	for (uint32_t k = 0; k < u->n; k++)
		if (k >= FILES_MAX || !u->is_settled[k])
			mk_append(i, ev, &upload_kept_table,
				(const struct mk_value[]){ mk_textz(u->domain), mk_int(u->files[k].id),
					mk_int(number_of(a, u->user)) });
	mk_free(u->files);
	mk_arena_free(&a);
	return MK_NEXT;
}

/* The message waits, so that a deletion which follows it finds the rows up to date. */
enum mk_verdict upload_on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *message = mk_stanza_elem(ev->stanza);

	if (!may_have_links(message) || ev->from == NULL || mk_jid_local(ev->from).n == 0)
		return MK_NEXT;
	struct mk_arena *a = mk_arena_new();
	struct uses *u = mk_arena_alloc(a, sizeof *u);

	u->arena = a;
	u->domain = mk_str_copy(a, mk_jid_domain(ev->from)).p;
	u->user = mk_str_copy(a, mk_jid_local(ev->from)).p;
	find_links(u, mk_elem_write(a, message));
	return u->n != 0 ? mk_ev_job_then(ev, attach_all, note_the_rest, u) : note_the_rest(i, ev, u);
}

/* ---- it is deleted ---- */

/* Whether the file may have a use that its row does not show: 1, 0 or an error. */
static int may_have_other_use(struct mk_inst *i, struct mk_store *st, const struct upload_file *f)
{
	const struct mk_value key[] = { mk_textz(f->domain), mk_int(f->id),
		mk_int(number_of(mk_store_arena(st), f->user)) };
	struct mk_row note;

	if (mk_append_flush_all(NULL) != MK_STORE_OK)
		return -MK_EAGAIN;
	const int r = mk_store_code(mk_get(st, &upload_kept_table, key, &note));

	return r == -MK_ENOENT ? upload_has_met_older_node(i, st, f->id) : r < 0 ? r : 1;
}

/* message is UPLOAD_KEPT if it has no id, and UPLOAD_UNATTACHED if other uses do not count. */
static int delete_if_only_there(struct mk_inst *i, struct mk_store *st, const struct mk_jid *author,
	int64_t message, const char *url)
{
	struct upload_file f;
	int r = upload_find_by_url(st, url, &f);

	if (r < 0 || (!f.is_whole && f.object == NULL) || !mk_str_eqz(mk_jid_local(author), f.user) ||
		!mk_str_eqz(mk_jid_domain(author), f.domain))
		return r;
	if (message != UPLOAD_UNATTACHED &&
		(f.message == UPLOAD_KEPT || f.message != message ||
			(r = may_have_other_use(i, st, &f)) != 0))
		return r;
	r = upload_remove(i, st, f.domain, f.id, false);
	return r < 0 ? r : upload_note_deleted(st, author, f.id, f.size);
}

int upload_message_deleted(struct mk_inst *i, struct mk_store *st, const struct mk_jid *author,
	struct mk_str chat, const struct mk_elem *message)
{
	if (!has_files(message))
		return 0;
	struct mk_json *form = mk_chat_json(message, mk_jid_bare(author), 0);
	const struct mk_json *files = mk_json_get(form, "files");
	const int64_t hash = chat.n != 0 ? hash_of(mk_store_arena(st), chat, message) : UPLOAD_UNATTACHED;
	int result = 0;

	for (size_t k = 0; k < mk_json_count(files) && k < FILES_MAX; k++) {
		const int r = delete_if_only_there(i, st, author, hash,
			json_text_at(mk_json_at(files, k), "url"));

		if (r < 0 && r != -MK_ENOENT && r != -MK_EINVAL)
			result = r;
	}
	mk_json_free(&form);
	return result;
}

/* ---- the notes end with their files ---- */

void upload_expire_notes(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor c = { .table = &upload_kept_table };
	/* A younger file may be yet to come. */
	const int64_t before = mk_retention_uid(UPLOAD_SLOT_MAX_MS);

	MK_EACH_PAGE(page, st, &c) {
		for (uint32_t first = 0; first < page->n; first += FILES_MAX) {
			const uint32_t n = page->n - first < FILES_MAX ? page->n - first : FILES_MAX;
			const struct mk_row *notes = page->row + first;
			struct upload_file *rows[FILES_MAX];
			struct upload_found files[FILES_MAX];

			for (uint32_t k = 0; k < n; k++)
				files[k] = (struct upload_found){ .id = notes[k].v[C_ID].as.i,
					.domain = value_text(mk_store_arena(st), &notes[k].v[C_DOMAIN]) };
			if (upload_find_many(st, files, n, rows) < 0)
				return;
			for (uint32_t k = 0; k < n; k++)
				if (rows[k] == NULL && files[k].id < before)
					mk_delete(st, &upload_kept_table, notes[k].v);
		}
	}
}
