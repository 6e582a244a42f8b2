/*
 * vcard/store.c - vCards in storage, and who is found by them
 *
 * A vCard with a picture is large. So what is needed more often is in a small row of its own: the
 * picture's hash at each login, and the words that others search for. Both are written together.
 */
#include "vcard.h"

#include <meerkat/account.h>
#include <meerkat/words.h>
#include <meerkat/cursor.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/removal.h>
#include <meerkat/table_home.h>
#include <pthread.h>

#include "../lib/elements/vcard_names.h"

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

int store_get(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out)
{
	struct mk_value key[2];
	struct mk_row row;
	int r;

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

static int write_rows(struct mk_store *st, const struct mk_vcard_change *c, struct mk_str words)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value v[C_VCARD + 1], p[C_FIELDS + 1];
	struct mk_write w[2] = { { MK_WRITE_DELETE, &vcard_table, v, MK_ANY },
		{ MK_WRITE_DELETE, &vcard_person_table, p, MK_ANY } };

	key_make(v, c->user);
	key_make(p, c->user);
	if (c->vcard != NULL) {
		struct mk_str fields = fields_join(a, c->user, c->vcard);

		/* What follows the fields is indexed, but never shown. */
		if (words.n != 0) {
			words = mk_words_to_store(a, words);
			fields = mk_strz(mk_arena_printf(a, "%.*s %.*s", (int)fields.n, fields.p,
				(int)words.n, words.p));
		}
		v[C_USER] = p[C_USER] = mk_text(mk_jid_bare(c->user));
		v[C_VCARD] = mk_text(mk_elem_write(a, c->vcard));
		p[C_PHOTO] = mk_textz(c->photo);
		p[C_FIELDS] = mk_text(fields);
		w[0].op = w[1].op = MK_WRITE_PUT;
	}
	return mk_store_code(mk_write_each(st, w, mk_jid_local(c->user).n != 0 ? 2 : 1, NULL));
}

struct wish {
	const struct mk_elem *vcard;   /* NULL: it is removed                   */
	const char *name, *picture;    /* if one of them is set, in place of vcard: see store_update */
	bool by_user, by_plugin;
	const struct mk_inst *source;  /* that makes this change, or NULL       */
	struct mk_str words;
};

static void replace_field(struct mk_elem *vcard, const char *outer, const char *inner, const char *text)
{
	struct mk_elem *e;

	if (text == NULL)
		return;
	while ((e = mk_elem_child(vcard, outer, NS_VCARD)) != NULL)
		mk_elem_remove(vcard, e);
	if (*text == '\0')
		return;
	e = mk_elem_add(vcard, outer, NULL);
	mk_elem_text_add(inner != NULL ? mk_elem_add(e, inner, NULL) : e, mk_strz(text));
}

static bool is_partial(const struct wish *w) { return w->name != NULL || w->picture != NULL; }

static const struct mk_elem *wanted(struct mk_inst *i, struct mk_arena *a, const struct wish *w,
	const struct mk_elem *previous)
{
	struct mk_elem *made = mk_elem_new(a, "vCard", NS_VCARD);

	if (is_partial(w)) {
		made = previous != NULL ? mk_elem_copy(a, previous) : made;
		replace_field(made, "FN", NULL, w->name);
		replace_field(made, "PHOTO", "EXTVAL", w->picture);
		return made;
	}
	if (!w->by_user || !has_fixed_names(i))
		return w->vcard;
	const struct mk_elem *kept = with_names_of(a, w->vcard != NULL ? w->vcard : made, previous);

	return kept != made ? kept : NULL;
}

/* Fills in c, whose two hashes are photo and before. *si_out: the source, or NULL. */
static int replace(struct mk_inst *i, struct mk_store *st, const struct wish *w, struct mk_vcard_change *c,
	char photo[41], char before[41], struct mk_inst **si_out)
{
	const struct mk_vcard_source_svc *source = mk_service_get(i, "vcard-source", 1, si_out);
	struct mk_elem *previous = NULL;
	struct mk_str words = w->words;
	int r = store_photo(st, c->user, before);

	if (r < 0)
		return r;
	r = store_get(i, st, c->user, &previous);
	/* A stored vCard that can't be parsed must not keep the user from replacing all of it. */
	if (r == -MK_EAGAIN || (r == -MK_EIO && (is_partial(w) || (w->by_user && has_fixed_names(i)))))
		return r;
	c->before = previous;
	c->vcard = wanted(i, mk_store_arena(st), w, previous);
	if (source != NULL && *si_out != w->source && mk_jid_local(c->user).n != 0 &&
	    (r = source->merge(*si_out, st, c->user, previous, &c->vcard, &words)) < 0)
		return r;
	if (c->vcard != NULL)
		fields_photo(c->vcard, photo);
	return write_rows(st, c, words);
}

/* Requests and commands run on the account's home node, and not every backend has conditional writes. */
enum { LOCKS = 256 };
static pthread_mutex_t locks[LOCKS] = { [0 ... LOCKS - 1] = PTHREAD_MUTEX_INITIALIZER };

static int change(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct wish *w)
{
	char photo[41] = "", before[41];
	struct told t = { st, { .size = sizeof t.change, .user = user, .photo = photo,
		.photo_before = before, .by_plugin = w->by_plugin,
		.source = w->source != NULL ? mk_inst_plugin(w->source) : NULL } };
	pthread_mutex_t *lock = &locks[mk_jid_hash(user) % LOCKS];
	struct mk_inst *si = NULL;

	pthread_mutex_lock(lock);
	const int r = replace(i, st, w, &t.change, photo, before, &si);

	pthread_mutex_unlock(lock);
	if (r < 0)
		return r;
	mk_metric_add(i, STORED, 1);
	if (mk_jid_local(user).n == 0)         /* a domain is not searched for, and has no presence */
		return 0;
	mk_service_each(i, mk_jid_domain(user), "vcard-watch", 1, tell_watcher, &t);
	/* The place from which it was copied still has what the source has overruled. */
	if (t.change.vcard != w->vcard && mk_vcard_change_is_copy(&t.change)) {
		if (w->vcard == NULL || !fields_photo(w->vcard, before))
			before[0] = '\0';
		t.change.before = w->vcard;
		t.change.source = mk_inst_plugin(si);
		mk_service_each(i, mk_jid_domain(user), "vcard-watch", 1, tell_watcher, &t);
	}
	if (!w->by_user && !w->by_plugin)
		nickname_correct(i, st, user);
	return 0;
}

int store_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, bool by_plugin)
{
	return change(i, st, user, &(struct wish){ .vcard = vcard, .by_plugin = by_plugin });
}

int store_set_own(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard)
{
	return change(i, st, user, &(struct wish){ .vcard = vcard, .by_user = true });
}

int store_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *name,
	const char *picture)
{
	return change(i, st, user, &(struct wish){ .name = name, .picture = picture });
}

int store_set_from(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, const struct mk_inst *source, struct mk_str words)
{
	return change(i, st, user,
		&(struct wish){ .vcard = vcard, .by_plugin = true, .source = source, .words = words });
}

/* ---- profiles -------------------------------------------------------------------------------- */

/* A vCard that has the bytes of a picture is large, and is not read: its small row has the name. */
int store_profiles(struct mk_store *st, struct mk_profile *const *profiles, uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value values[MK_PROFILES_BATCH][2];
	const struct mk_value *keys[MK_PROFILES_BATCH];
	struct mk_profile *small[MK_PROFILES_BATCH];
	struct mk_row rows[MK_PROFILES_BATCH];
	uint32_t small_n = 0;
	MK_SCRATCH(st);

	for (uint32_t k = 0; k < n; k++) {
		key_make(values[k], profiles[k]->jid);
		keys[k] = values[k];
	}
	int r = n != 0 ? mk_store_code(mk_get_many(st, &vcard_person_table, keys, n, rows)) : 0;

	for (uint32_t k = 0; r == 0 && k < n; k++) {
		struct mk_str fields[MK_VCARD_FIELD_COUNT];

		if (rows[k].v == NULL)
			continue;
		fields_split(mk_value_str(&rows[k].v[C_FIELDS]), fields);
		profiles[k]->name = fields_name(a, fields[MK_VCARD_FN]);
		if (mk_value_str(&rows[k].v[C_PHOTO]).n == 0) {
			keys[small_n] = values[k];
			small[small_n++] = profiles[k];
		}
	}
	if (r == 0 && small_n != 0)
		r = mk_store_code(mk_get_many(st, &vcard_table, keys, small_n, rows));
	for (uint32_t k = 0; r == 0 && k < small_n; k++) {
		struct mk_elem *vcard;

		if (rows[k].v != NULL &&
		    mk_elem_read(mk_store_arena(st), mk_value_str(&rows[k].v[C_VCARD]), &vcard) == 0)
			fields_profile(a, vcard, small[k]);
	}
	return r;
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

/* A person is found only by those who could read the vCard with a request, and not while she is suspended:
 * 1, 0, or -MK_E... */
static int is_found(struct mk_inst *i, struct mk_store *st, const struct mk_vcard_search *s,
	struct mk_vcard_person *p, struct mk_str fields)
{
	const struct mk_jid *asker = s->asker;
	struct mk_inst *si;
	const struct mk_vcard_source_svc *source = mk_service_get(i, "vcard-source", 1, &si);
	struct mk_account_record record = { .size = sizeof record };
	struct mk_jid *user;
	int r;

	if (mk_jid_parsez(p->jid, &user) < 0)
		return matches(p, s);
	r = source != NULL ? source->found(si, st, user, asker, p) : 1;
	p->field[MK_VCARD_EMAIL] = fields_email(p->field[MK_VCARD_EMAIL], fields, s->field[MK_VCARD_EMAIL]);
	if (r > 0)
		r = matches(p, s);
	if (r > 0)
		r = mk_account_record(st, user, &record) < 0 ? -MK_EAGAIN : !record.is_suspended;
	if (r > 0 && asker != NULL)
		r = mk_blocking_check(i, st, user, asker, MK_BLOCKING_IQ_IN);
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
		int r = is_found(i, st, s, &p, fields);
		if (r < 0)
			return r;
		if (r == 0)
			continue;
		*more_out = found++ == s->limit;
		if (*more_out)
			break;
		*end = mk_arena_alloc(a, sizeof **end);
		(*end)->p.jid = mk_str_copy(a, user).p;
		for (int f = 0; f < MK_VCARD_FIELD_COUNT; f++)
			(*end)->p.field[f] = mk_str_copy(a, p.field[f]);
		end = &(*end)->next;
	}
	/* After the walk, because what fn allocates has to last. */
	for (; c.status == MK_STORE_OK && first != NULL; first = first->next)
		fn(arg, &first->p);
	return c.has_timed_out ? -MK_ELIMIT : mk_store_code(c.status);
}
