/*
 * convert/prosody_upload.c - files that were uploaded to Prosody
 *
 * The module http_file_share has one list of all slots, in the store "uploads" of its own domain. They are
 * sorted by their owners in the temporary database first. The older http_upload has a list for each user.
 */
#include "prosody.h"

#include "base/ban.h"

static bool has_data_folder;
static char *older_folder;             /* of http_upload, or NULL               */

static void note_slot(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *request = store_item_elem(a, t, "");
	const char *slot = lua_text(t, "key"), *owner = lua_text(t, "with"), *name, *type, *file;

	lua_skip(t);                   /* its time                              */
	if (request == NULL)
		return;
	name = mk_elem_attr(request, "filename");
	type = mk_elem_attr(request, "content-type");
	file = slot != NULL ? store_file(a, "http_file_share", slot, "bin") : NULL;
	if (!has_data_folder)
		out_left("uploaded files: name Prosody's data folder by --uploads");
	else if (file == NULL || owner == NULL || name == NULL)
		out_left("upload slots without a file");
	else
		DB_RUN("INSERT INTO temp.uploads VALUES (?, ?, ?, ?)", owner, file,
			mk_arena_printf(a, "%s/%s", slot, name),
			type != NULL ? type : "application/octet-stream");
}

static void note_slots(struct mk_arena *, const char *)
{
	store_list("uploads", NULL, note_slot, NULL);
}

void prosody_uploads_begin(const char *data, const char *other)
{
	struct mk_buf path = { 0 };

	has_data_folder = data != NULL;
	if (data != NULL) {
		mk_buf_printf(&path, "%s/http_upload", data);
		older_folder = mk_strdup(other != NULL ? other : mk_buf_z(&path));
		uploads_expect(older_folder);
		mk_buf_free(&path);
	}
	DB_RUN("CREATE TABLE temp.uploads (owner, file, path, type)", NULL);
	DB_RUN("CREATE INDEX temp.uploads_owner ON uploads (owner)", NULL);
	store_each_domain(note_slots);
}

static void add_older(struct mk_arena *a, struct lua *t, void *)
{
	const char *slot = lua_text(t, "dir"), *name = lua_text(t, "filename");

	lua_skip(t);                   /* its size and time                     */
	/* The first versions note the whole path. */
	if (slot == NULL && name != NULL && strchr(name, '/') != NULL) {
		char *whole = mk_arena_strdup(a, name), *slash = strrchr(whole, '/');

		*slash = '\0';
		name = slash + 1;
		slot = strrchr(whole, '/') != NULL ? strrchr(whole, '/') + 1 : whole;
	}
	if (slot == NULL || name == NULL || !uploads_put_below(older_folder, slot, name))
		out_left("upload slots without a file");
}

void prosody_uploads(struct mk_arena *a, const char *user, const char *domain)
{
	const char *owner = mk_arena_printf(a, "%s@%s", user, domain);
	sqlite3_stmt *s = DB_RUN("SELECT file, path, type FROM temp.uploads WHERE owner = ?", owner);

	if (s != NULL) {
		for (; s != NULL; s = db_next(s))
			uploads_put(db_text(s, 0), db_text(s, 1), db_text(s, 2));
		DB_RUN("DELETE FROM temp.uploads WHERE owner = ?", owner);
	}
	store_list("http_upload", user, add_older, NULL);
	uploads_close();
}

void prosody_uploads_end(void)
{
	sqlite3_stmt *s = DB_RUN("SELECT count(*) FROM temp.uploads", NULL);

	out_left_many((unsigned long)sqlite3_column_int64(s, 0), "uploaded files whose owner has no account");
	sqlite3_reset(s);
	mk_free(older_folder);
	older_folder = NULL;
}
