/*
 * vcard/store.c - vCards in storage, and who is found by them
 *
 * A vCard with a picture is large. So what is needed more often is in a small row of its own: the
 * picture's hash at each login, and the words that others search for. Both are written together.
 */
#include "vcard.h"

#include <meerkat/words.h>
#include <meerkat/cursor.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/removal.h>
#include <meerkat/table_home.h>

static const struct mk_column vcard_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "name", MK_TEXT, MK_COL_SORT },
	{ "user", MK_TEXT, MK_COL_INDEX },     /* bare JID                              */
	{ "vcard", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table vcard_table = { .size = sizeof vcard_table, .version = 1, .name = "vcard",
	.columns = vcard_columns, .user = "user",
	.needs = MK_NEEDS(0), .feature = "vcard",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "name user", MK_ADDRESS_HOME, NULL },
		{ "vcard", MK_ADDRESS_KEPT, "another user's vCard" }) };

static const struct mk_column person_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "name", MK_TEXT, MK_COL_SORT },
	{ "user", MK_TEXT, MK_COL_INDEX },
	{ "photo", MK_TEXT, 0 },               /* its hash, or ""                       */
	{ "fields", MK_TEXT, MK_COL_SEARCH },  /* fields_join()                         */
	{ 0 }
};
const struct mk_table vcard_person_table = { .size = sizeof vcard_person_table, .version = 1,
	.name = "vcard_person", .columns = person_columns, .user = "user",
	.needs = MK_NEEDS(0), .feature = "vcard",
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "name user", MK_ADDRESS_HOME, NULL },
		{ "fields", MK_ADDRESS_KEPT, "another user's vCard" },
		{ "photo", MK_ADDRESS_NONE, NULL }) };
enum { C_DOMAIN, C_NAME, C_USER, C_VCARD, C_PHOTO = C_VCARD, C_FIELDS };

static void key_make(struct mk_value key[2], const struct mk_jid *user)
{
	key[C_DOMAIN] = mk_text(mk_jid_domain(user));
	key[C_NAME] = mk_text(mk_jid_local(user));
}

int store_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out)
{
	struct mk_value key[2];
	struct mk_row row;
	int r;

	(void)i;
	key_make(key, user);
	r = mk_store_code(mk_get(st, &vcard_table, key, &row));
	if (r == 0 && mk_elem_read(mk_store_arena(st), mk_value_str(&row.v[C_VCARD]), out) < 0)
		r = -MK_EIO;
	return r;
}

int store_photo(struct mk_store *st, const struct mk_jid *user, char out[41])
{
	struct mk_value key[2];
	struct mk_row row;
	int r;

	key_make(key, user);
	out[0] = '\0';
	r = mk_store_code(mk_get(st, &vcard_person_table, key, &row));
	if (r == 0) {
		struct mk_str photo = mk_value_str(&row.v[C_PHOTO]);
		if (photo.n == 40) {
			memcpy(out, photo.p, photo.n);
			out[photo.n] = '\0';
		}
	}
	return r == -MK_ENOENT ? 0 : r;
}

struct told { struct mk_store *st; struct mk_vcard_change change; };

static bool tell_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_vcard_watch_svc *w = fns;

	w->changed(giver, ((struct told *)arg)->st, &((struct told *)arg)->change);
	return true;
}

int store_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, bool by_plugin)
{
	char photo[41] = "", before[41];
	struct told t = { st, { .size = sizeof t.change, .user = user, .vcard = vcard, .photo = photo,
		.photo_before = before, .by_plugin = by_plugin } };
	struct mk_value v[C_VCARD + 1], p[C_FIELDS + 1];
	bool is_account = mk_jid_local(user).n != 0;
	struct mk_write w[2] = { { MK_WRITE_DELETE, &vcard_table, v, MK_ANY },
		{ MK_WRITE_DELETE, &vcard_person_table, p, MK_ANY } };
	struct mk_elem *previous = NULL;
	int r = store_photo(st, user, before);

	if (r < 0)
		return r;
	/* A stored vCard that can't be parsed must not keep the user from replacing it. */
	if (store_get(i, st, user, &previous) == -MK_EAGAIN)
		return -MK_EAGAIN;
	t.change.before = previous;
	key_make(v, user);
	key_make(p, user);
	if (vcard != NULL) {
		fields_photo(vcard, photo);
		v[C_USER] = p[C_USER] = mk_text(mk_jid_bare(user));
		v[C_VCARD] = mk_text(mk_elem_write(mk_store_arena(st), vcard));
		p[C_PHOTO] = mk_textz(photo);
		p[C_FIELDS] = mk_text(fields_join(mk_store_arena(st), user, vcard));
		w[0].op = w[1].op = MK_WRITE_PUT;
	}
	r = mk_store_code(mk_write_each(st, w, is_account ? 2 : 1, NULL));
	if (r < 0)
		return r;
	mk_metric_add(i, STORED, 1);
	if (!is_account)                       /* a domain is not searched for, and has no presence */
		return 0;
	mk_service_each(i, mk_jid_domain(user), "vcard-watch", 1, tell_watcher, &t);
	return 0;
}

/* ---- searching ------------------------------------------------------------------------------- */

/* All words of all fields; NULL: there are none. */
static const char *words(struct mk_arena *a, const struct mk_vcard_search *s)
{
	const char *all = "";
	bool any = false;

	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++) {
		all = mk_arena_printf(a, "%s %.*s", all, (int)s->field[f].n,
			s->field[f].n != 0 ? s->field[f].p : "");
		any |= !fields_match(MK_STR_NONE, s->field[f]);
	}
	return any ? mk_words_to_find(a, mk_strz(all)).p : NULL;
}

static bool matches(const struct mk_vcard_person *p, const struct mk_vcard_search *s)
{
	for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
		if (!fields_match(p->field[f], s->field[f]))
			return false;
	return true;
}

/* A person is found only by those who could read the vCard with a request: 1, 0, or -MK_E... */
static int may_find(struct mk_inst *i, struct mk_store *st, const struct mk_vcard_search *s,
	struct mk_str person)
{
	struct mk_jid *user;
	int r;

	if (s->size <= offsetof(struct mk_vcard_search, asker) || s->asker == NULL ||
	    mk_jid_parse(person, &user) < 0)
		return 1;
	r = mk_blocking_check(i, st, user, s->asker, MK_BLOCKING_IQ_IN);
	mk_jid_unref(&user);
	return r;
}

int store_search(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	const struct mk_vcard_search *s, void (*fn)(void *arg, const struct mk_vcard_person *p), void *arg,
	bool *more_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value partition[] = { mk_text(domain) };
	struct mk_value after = mk_text(s->after), before = mk_text(s->before);
	struct mk_cursor c = { .table = &vcard_person_table, .partition = partition,
		.after = s->after.n != 0 ? &after : NULL, .before = s->before.n != 0 ? &before : NULL,
		.search = words(a, s), .backward = s->backward, .first_page = 200,
		.until = mk_now_usec() + MK_SEARCH_USEC };
	struct match { struct match *next; struct mk_vcard_person p; } *first = NULL, **end = &first;
	uint32_t found = 0;

	if (c.search == NULL)
		return -MK_EINVAL;
	*more_out = false;
	MK_EACH_ROW(row, st, &c) {
		struct mk_str user = mk_value_str(&row->v[C_USER]), fields = mk_value_str(&row->v[C_FIELDS]);
		struct mk_vcard_person p = { .jid = mk_str_copy(mk_store_arena(st), user).p };

		fields_split(fields, p.field);
		int r = matches(&p, s) ? may_find(i, st, s, user) : 0;
		if (r < 0)
			return r;
		if (r == 0)
			continue;
		*more_out = found++ == s->limit;
		if (*more_out)
			break;
		*end = mk_arena_alloc(a, sizeof **end);
		(*end)->p.jid = mk_str_copy(a, user).p;
		fields_split(mk_str_copy(a, fields), (*end)->p.field);
		end = &(*end)->next;
	}
	/* After the walk, because what fn allocates has to last. */
	for (; c.status == MK_STORE_OK && first != NULL; first = first->next)
		fn(arg, &first->p);
	return c.has_timed_out ? -MK_ELIMIT : mk_store_code(c.status);
}
