/*
 * upload/attached.c - deletes a file with the only message to which its owner has attached it
 *
 * The file's row names that message. So its edits, and a repeated send or deletion, change nothing.
 */
#include "upload.h"

#include <meerkat/chat.h>
#include <meerkat/hash.h>
#include <stdlib.h>

#include "../lib/json-members/json_members.h"

#define FILES_MAX 100 /* of one message */
#define DOUBTS 4096

/* By the hash of their URLs: files that were attached while storage was away. */
static atomic_bool is_in_doubt[DOUBTS];

struct attaching {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *author;
	int64_t message; /* as in upload_file */
};

typedef int file_fn(const struct attaching *x, const struct upload_file *f, atomic_bool *doubt);

static bool has_files(const struct mk_elem *message)
{
	return mk_elem_child(message, "x", MK_NS_FILE_LINK) != NULL ||
		mk_elem_child(message, "file-sharing", MK_NS_FILE_SHARING) != NULL;
}

static int64_t hash_of(struct mk_arena *a, struct mk_str chat, const struct mk_elem *message)
{
	const struct mk_elem *edit = mk_elem_child(message, "replace", MK_NS_CORRECTION);
	const char *id = mk_elem_attr_nonempty(edit != NULL ? edit : message, "id");

	if (id == NULL)
		return UPLOAD_KEPT;
	const char *hex = upload_hash(a, mk_arena_printf(a, "%.*s %s", (int)chat.n, chat.p, id));

	return 1 + strtoll(mk_arena_strndup(a, hex, 15), NULL, 16);
}

/* Calls fn for the author's own files in the message. 0, or the last error. */
static int each_file(struct attaching x, struct mk_str chat, const struct mk_elem *message, file_fn *fn)
{
	struct mk_json *form = mk_chat_json(message, mk_jid_bare(x.author), 0);
	const struct mk_json *files = mk_json_get(form, "files");
	int result = 0;

	x.message = hash_of(mk_store_arena(x.st), chat, message);
	for (size_t k = 0; k < mk_json_count(files) && k < FILES_MAX; k++) {
		const char *url = json_text_at(mk_json_at(files, k), "url");
		atomic_bool *doubt = &is_in_doubt[mk_hash_str(mk_strz(url)) % DOUBTS];
		struct upload_file f;
		int r = upload_find_by_url(x.st, url, &f);

		if (r == 0 && f.message != UPLOAD_KEPT && mk_str_eqz(mk_jid_local(x.author), f.user) &&
			mk_str_eqz(mk_jid_domain(x.author), f.domain))
			r = fn(&x, &f, doubt);
		if (r < 0 && r != -MK_ENOENT && r != -MK_EINVAL) {
			result = r;
			if (x.inst == NULL)
				*doubt = true;
		}
	}
	mk_json_free(&form);
	return result;
}

/* ---- a message is sent ---- */

static int attach(const struct attaching *x, const struct upload_file *f, atomic_bool *)
{
	return f->message == x->message ? 0 : upload_attach(x->st, f->domain, f->id, x->message);
}

static void attach_all(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st, void *)
{
	each_file((struct attaching){ .st = st, .author = ev->from }, mk_jid_bare(ev->to),
		mk_stanza_elem(ev->stanza), attach);
}

static enum mk_verdict go_on(struct mk_inst *, struct mk_ev_stanza *, void *)
{
	return MK_NEXT;
}

/* The message waits, so that a deletion which follows it finds the rows up to date. */
enum mk_verdict upload_on_message(struct mk_inst *, struct mk_ev_stanza *ev)
{
	return has_files(mk_stanza_elem(ev->stanza)) && ev->from != NULL && ev->to != NULL
		? mk_ev_job_then(ev, attach_all, go_on, NULL)
		: MK_NEXT;
}

/* ---- it is deleted ---- */

static int delete_if_only_there(const struct attaching *x, const struct upload_file *f, atomic_bool *doubt)
{
	if (f->message != x->message || *doubt || (!f->is_whole && f->object == NULL))
		return 0;
	const int r = upload_remove(x->inst, x->st, f->domain, f->id, false);

	return r < 0 ? r : upload_note_deleted(x->st, x->author, f->id, f->size);
}

int upload_message_deleted(struct mk_inst *i, struct mk_store *st, const struct mk_jid *author,
	struct mk_str chat, const struct mk_elem *message)
{
	return has_files(message)
		? each_file((struct attaching){ i, st, author, 0 }, chat, message, delete_if_only_there)
		: 0;
}
