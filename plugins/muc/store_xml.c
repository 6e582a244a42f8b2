/*
 * muc/store_xml.c - a room's rows as XML, for another node
 */
#include "tables.h"

static void row_pack(struct mk_elem *e, const struct mk_column *columns, const struct mk_value *v)
{
	for (; columns->name != NULL; columns++, v++) {
		if (v->type == MK_INT) {
			mk_elem_set_int(e, columns->name, v->as.i);
		} else if (v->type == MK_TEXT) {
			mk_elem_set_str(e, columns->name, mk_value_str(v));
		} else if (v->type == MK_BLOB) {
			char *text = mk_alloc(4 * (v->as.b.n / 3 + 1) + 1);
			mk_base64_encode(text, v->as.b.p, v->as.b.n);
			mk_elem_set(e, columns->name, text);
			mk_free(text);
		}
	}
}

/* Values that are missing, or wrong, are absent, or 0. */
static void row_unpack(struct mk_arena *a, const struct mk_elem *e, const struct mk_column *columns,
	struct mk_value *v)
{
	for (; columns->name != NULL; columns++, v++) {
		struct mk_str text = mk_strz(mk_elem_attr(e, columns->name));
		int64_t n = 0;
		int bytes;

		*v = mk_absent();
		if (columns->type == MK_INT) {
			int err = mk_parse_int(text, INT64_MIN, INT64_MAX, &n);
			if (err == 0 || !(columns->flags & MK_COL_NULL))
				*v = mk_int(n);
		} else if (columns->type == MK_TEXT && text.p != NULL) {
			*v = mk_text(text);
		} else if (columns->type == MK_BLOB) {
			char *to = mk_arena_alloc(a, text.n / 4 * 3 + 1);
			bytes = text.p != NULL ? mk_base64_decode(to, text.p, text.n) : 0;
			*v = mk_blob(to, bytes > 0 ? (size_t)bytes : 0);
		}
	}
}

struct mk_str store_pack(struct mk_arena *a, const struct room *r)
{
	struct mk_elem *e = mk_elem_new(a, "room", NULL);
	struct mk_value v[R_COLUMNS], affil[A_COLUMNS];

	room_row(a, v, r, &r->conf);
	row_pack(e, room_table.columns, v);
	mk_elem_set_int(e, "locked", r->is_locked);
	mk_elem_set_int(e, "persistent", r->conf.is_persistent);
	if (r->conf.has_temporary_archive)
		mk_elem_set(e, "temporary_archive", "1");
	mk_elem_set(e, "vcard", r->vcard);
	mk_elem_set(e, "avatar", r->avatar);
	EACH_AFFIL(f, r) {
		affil_row(affil, r, f->jid, f->affil, f->nick, f->reason, f->password_id);
		row_pack(mk_elem_add(e, "affiliation", NULL), affil_table.columns, affil);
	}
	return mk_elem_write(a, e);
}

struct loaded *store_unpack(struct mk_inst *i, const struct mk_jid *room, const char *packed)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_value v[R_COLUMNS], affil[A_COLUMNS];
	struct loaded *l;
	struct mk_elem *e;

	if (packed == NULL || *packed == '\0' || mk_elem_read(a, mk_strz(packed), &e) < 0)
		return NULL;
	l = mk_alloc(sizeof *l);
	l->jid = mk_jid_ref(room);
	row_unpack(a, e, room_table.columns, v);
	loaded_set_row(l, v);
	l->conf.is_persistent = mk_streq(mk_elem_attr(e, "persistent"), "1");
	l->conf.has_temporary_archive = mk_elem_attr(e, "temporary_archive") != NULL;
	l->is_locked = mk_streq(mk_elem_attr(e, "locked"), "1");
	l->vcard = mk_elem_attr(e, "vcard") != NULL ? mk_strdup(mk_elem_attr(e, "vcard")) : NULL;
	l->avatar = mk_elem_attr(e, "avatar") != NULL ? mk_strdup(mk_elem_attr(e, "avatar")) : NULL;
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		row_unpack(a, c, affil_table.columns, affil);
		loaded_add_affil(l, i, affil);
	}
	return l;
}
