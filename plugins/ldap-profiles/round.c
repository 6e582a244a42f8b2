/*
 * ldap-profiles/round.c - compares the directory with our copies, and updates those that differ
 *
 * A round scans our table once, and the directory twice: for those who have a photo, and for all fields. In
 * between it keeps a few hashes of each person. Only a changed entry costs further requests and writes.
 * Some changes show in no entry, such as a nested group, so each round also compares a few people in full.
 * Two nodes may run a round at once: they write the same.
 */
#include "round.h"

#include <stdlib.h>

#include <meerkat/array.h>
#include <meerkat/async.h>
#include <meerkat/auth.h>
#include <meerkat/cursor.h>
#include <meerkat/hash.h>
#include <meerkat/region.h>

#include "copy.h"

#define FULL_EVERY 128                 /* rounds, for each person               */
#define VALUE_MAX  1024                /* bytes                                 */

struct known { uint64_t key, digest; enum standing standing; bool is_seen; };
struct index { struct known *v; size_t n; };

struct round {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct conf *conf;
	struct mk_str domain;
	struct dir_call call;
	struct attributes attributes, photo_attributes;
	struct index copies;           /* by user                               */
	struct index photos;           /* by DN; the digest is of the entry's version */
	uint64_t number;
	bool is_thorough;
	const char *fault;
	struct round_counts *counts;
};

static uint64_t mix(uint64_t h, struct mk_str s) { return mk_fnv64_step(mk_fnv64(h, s), 256); }

/* Servers return values in any order. */
static uint64_t mix_values(uint64_t h, const struct dir_values *values)
{
	uint64_t sum = 0;

	for (unsigned k = 0; k < values->n; k++)
		sum += mix(MK_FNV64_INIT, values->v[k]);
	return mk_fnv64_step(h, sum);
}

static void index_add(struct index *x, struct mk_str key, uint64_t digest, enum standing standing)
{
	MK_PUSH(x->v, x->n) = (struct known){ mk_hash_str(key), digest, standing, false };
}

static int by_key(const void *a, const void *b)
{
	uint64_t x = ((const struct known *)a)->key, y = ((const struct known *)b)->key;

	return (x > y) - (x < y);
}

static void index_sort(struct index *x)
{
	if (x->n != 0)
		qsort(x->v, x->n, sizeof *x->v, by_key);
}

static struct known *index_find(const struct index *x, struct mk_str key)
{
	const struct known wanted = { .key = mk_hash_str(key) };

	return x->n != 0 ? bsearch(&wanted, x->v, x->n, sizeof wanted, by_key) : NULL;
}

static void give_up(struct round *r, const char *fault)
{
	if (r->fault == NULL)
		r->fault = fault;
	r->call.is_cancelled = true;
}

static bool goes_on(struct round *r)
{
	if (mk_inst_deadline(r->inst) != 0)
		give_up(r, "the plugin is stopping");
	return r->fault == NULL;
}

/* An outage ends the round, but one person's damaged data does not. */
static void note_result(struct round *r, const struct mk_jid *user, int err)
{
	if (err == -MK_EAGAIN)
		give_up(r, "storage or the directory does not answer");
	else if (err < 0 && r->counts->failed++ == 0)
		mk_log(r->inst, MK_WARN, "a profile could not be stored", "user=%s", mk_jid_full(user));
}

static bool is_due(const struct round *r, const struct known *k, struct mk_str user)
{
	return (r->is_thorough && k->standing == NO_ACCOUNT) ||
		(mix(MK_FNV64_INIT, user) >> 16) % FULL_EVERY == r->number % FULL_EVERY;
}

/* ---- one person ------------------------------------------------------------------------------ */

static void skip(struct round *r, const char *dn, const char *attribute, size_t bytes)
{
	mk_log(r->inst, r->counts->skipped++ == 0 ? MK_WARN : MK_INFO,
		"a value is too large or of an unknown format, and is skipped",
		"dn=%s attribute=%s bytes=%zu", dn, attribute, bytes);
}

static int fetch_photo(struct round *r, const char *dn, const struct mk_elem **out)
{
	const struct dir_search one = { dn, "(objectClass=*)", LDAP_SCOPE_BASE, r->photo_attributes.v, 1 };
	struct dir_entry *e;
	struct dir_call call;
	unsigned n;

	dir_begin(&call, r->call.dir, r->call.conf, mk_store_arena(r->st));
	if (dir_search(&call, &one, &e, &n) != DIR_OK)
		return -MK_EAGAIN;
	for (unsigned k = 0; n == 1 && *out == NULL && k < r->photo_attributes.n; k++) {
		if (e->values[k].n == 0)
			continue;
		struct mk_str bytes = e->values[k].v[0];

		*out = bytes.n <= (size_t)r->conf->max_photo ? photo_new(call.arena, bytes) : NULL;
		if (*out == NULL)
			skip(r, dn, r->photo_attributes.v[k], bytes.n);
	}
	return 0;
}

static void skip_unusable(struct round *r, const char *dn, int field, struct mk_str *value)
{
	if (value->n > VALUE_MAX || !mk_utf8_valid(value->p, value->n)) {
		skip(r, dn, r->conf->field[field], value->n);
		*value = MK_STR_NONE;
	}
}

static int publish(struct round *r, const struct mk_jid *user, const char *dn, const struct copy *old,
	struct copy *now)
{
	struct mk_arena *a = mk_store_arena(r->st);
	const struct known *version = index_find(&r->photos, mk_strz(dn));
	const struct mk_elem *photo = NULL;
	struct mk_elem *vcard = NULL;
	int err = 0;

	for (int f = 0; f < FIELDS; f++)
		skip_unusable(r, dn, f, &now->profile.field[f]);
	skip_unusable(r, dn, F_EMAIL, &now->profile.emails);
	/* As it will be read back: XML can't hold all characters. */
	now->profile = profile_read(a, profile_write(a, &now->profile));
	if (version != NULL && version->digest != 0 && old->digest == now->digest && old->standing == CURRENT)
		err = copy_vcard(r->inst, r->st, user, &vcard);
	if (vcard != NULL && photo_digest(photo_of(vcard)) == old->profile.photo)
		photo = photo_of(vcard);
	else if (err == 0 && version != NULL)
		err = fetch_photo(r, dn, &photo);
	now->profile.photo = photo_digest(photo);
	if (err == 0)
		err = copy_publish(r->inst, r->st, user, &old->profile, &now->profile, photo);
	r->counts->changed += err > 0;
	return err;
}

/* Our row is written last, so the next round completes what an interrupted one has begun. */
static int update(struct round *r, const struct mk_jid *user, const char *dn, struct copy *now)
{
	struct copy old = { 0 };
	int err = copy_get(r->st, user, &old);
	enum mk_auth_answer exists = now->standing == CURRENT ? mk_account_exists(r->st, user) : MK_AUTH_YES;

	if (err < 0 && err != -MK_ENOENT)
		return err;
	if (exists == MK_AUTH_LATER)
		return -MK_EAGAIN;
	if (exists != MK_AUTH_YES)
		now->standing = NO_ACCOUNT;
	if (now->standing != CURRENT)
		now->profile = old.profile;
	else if ((err = publish(r, user, dn, &old, now)) < 0)
		return err;
	if (old.digest == now->digest && old.standing == now->standing &&
	    old.profile.photo == now->profile.photo)
		return 0;
	return copy_put(r->st, user, now);
}

static void compare(struct round *r, const struct mk_jid *user, const struct dir_entry *e)
{
	struct known *known = index_find(&r->copies, mk_jid_local(user));
	const struct known *version = index_find(&r->photos, mk_strz(e->dn));
	struct copy now = { .standing = lock_is_set(e->values + A_LOCK) ? LOCKED : CURRENT };
	/* Her groups may decide whether she has an account. */
	uint64_t h = mix_values(MK_FNV64_INIT + now.standing, &e->values[A_GROUPS]);

	/* Two entries with one name would overwrite each other in each round. */
	if (known != NULL && known->is_seen)
		return;
	for (int f = 0; f < FIELDS; f++) {
		now.profile.field[f] = pattern_fill(mk_store_arena(r->st), r->conf->field[f], &r->attributes,
			e->values, user);
		h = mix(h, now.profile.field[f]);
	}
	now.profile.emails = pattern_list(mk_store_arena(r->st), r->conf->field[F_EMAIL], &r->attributes,
		e->values);
	if (now.profile.emails.n != 0)
		h = mix(h, now.profile.emails);
	if (version != NULL)
		h = mix(h + version->digest + (uint64_t)r->conf->max_photo, mk_strz(r->conf->photo));
	now.digest = h;
	r->counts->people++;
	if (known != NULL)
		known->is_seen = true;
	if (known == NULL || known->digest != h || is_due(r, known, mk_jid_local(user)))
		note_result(r, user, update(r, user, e->dn, &now));
}

static void on_person(void *arg, const struct dir_entry *e)
{
	struct round *r = arg;
	MK_SCRATCH(r->st);
	struct dir_values names = names_of_entry(mk_store_arena(r->st), r->conf->filter, r->domain,
		r->attributes.v + A_NAMES, e->values + A_NAMES);

	for (unsigned k = 0; k < names.n && goes_on(r); k++) {
		struct mk_jid *user = NULL;

		if (name_to_jid(names.v[k], r->domain, &user) == 0 && !mk_region_is_remote(user))
			compare(r, user, e);
		mk_jid_unref(&user);
	}
}

/* Her vCard stays. If she turns out to have an account from elsewhere, it is her own again. */
static int follow_missing(struct round *r, const struct mk_jid *user, const struct known *known)
{
	struct mk_elem *vcard;
	struct copy c;
	int err;

	if (known->standing == NO_ENTRY)
		return is_due(r, known, mk_jid_local(user)) && mk_account_exists(r->st, user) == MK_AUTH_YES
			? copy_delete(r->st, user) : 0;
	err = copy_get(r->st, user, &c);
	if (err < 0)
		return err == -MK_ENOENT ? 0 : err;
	/* Nothing was copied, or it was erased: not even her name has to stay. */
	if (copy_vcard(r->inst, r->st, user, &vcard) == 0 && mk_elem_first(vcard) == NULL)
		return copy_delete(r->st, user);
	c.digest = 0;
	c.standing = NO_ENTRY;
	return copy_put(r->st, user, &c);
}

/* ---- all people ------------------------------------------------------------------------------ */

static void walk(struct round *r, const struct dir_search *s, void (*each)(void *, const struct dir_entry *))
{
	if (!goes_on(r))
		return;
	dir_begin(&r->call, r->call.dir, r->call.conf, r->call.arena);
	if (dir_walk(&r->call, s, each, r) != DIR_OK)
		give_up(r, r->call.fault != NULL ? r->call.fault : "the directory does not answer");
}

static void read_copies(struct round *r)
{
	struct mk_cursor c = { .table = &copy_table, .domain = r->domain };

	MK_EACH_ROW(row, r->st, &c)
		index_add(&r->copies, mk_value_str(&row->v[C_USER]), (uint64_t)row->v[C_DIGEST].as.i,
			(enum standing)row->v[C_STANDING].as.i);
	index_sort(&r->copies);
	if (c.status != MK_STORE_OK)
		give_up(r, "storage does not answer");
}

/* The first two are finer than a second. */
static const char *const versions[] = { "entryCSN", "uSNChanged", "modifyTimestamp", NULL };

static void on_photo(void *arg, const struct dir_entry *e)
{
	struct round *r = arg;
	uint64_t h = 0;                /* stays 0 if the entry shows no version */

	for (int k = 0; versions[k] != NULL; k++)
		h = mix_values(h, &e->values[k]);
	if (goes_on(r))
		index_add(&r->photos, mk_strz(e->dn), h, CURRENT);
}

static void find_photos(struct round *r, struct dir_search people)
{
	struct mk_arena *a = r->call.arena;
	const char *any = "";

	pattern_attributes(a, r->conf->photo, &r->photo_attributes);
	for (unsigned k = 0; k < r->photo_attributes.n; k++)
		any = mk_arena_printf(a, "%s(%s=*)", any, r->photo_attributes.v[k]);
	people.filter = mk_arena_printf(a, "(&%s(|%s))", people.filter, any);
	people.attrs = versions;
	if (*any != '\0')
		walk(r, &people, on_photo);
	index_sort(&r->photos);
}

static void find_missing(struct round *r)
{
	struct mk_cursor c = { .table = &copy_table, .domain = r->domain };
	size_t seen = 0;

	for (size_t k = 0; k < r->copies.n; k++)
		seen += r->copies.v[k].is_seen;
	/* More likely a wrong base, or lost rights, than a company without people. */
	if (r->counts->people == 0 && r->copies.n != 0)
		give_up(r, "the directory shows nobody");
	if (r->fault != NULL || seen == r->copies.n)
		return;
	MK_EACH_ROW(row, r->st, &c) {
		struct mk_str name = mk_value_str(&row->v[C_USER]);
		const struct known *known = index_find(&r->copies, name);
		struct mk_jid *user = NULL;

		if (known != NULL && !known->is_seen && goes_on(r) &&
		    mk_jid_make(name, r->domain, MK_STR_NONE, &user) == 0 && !mk_region_is_remote(user))
			note_result(r, user, follow_missing(r, user, known));
		mk_jid_unref(&user);
	}
	if (c.status != MK_STORE_OK)
		give_up(r, "storage does not answer");
}

const char *round_run(struct mk_inst *i, struct mk_store *st, struct dir *d, struct mk_str domain,
	bool is_thorough, struct round_counts *out)
{
	const struct conf *c = mk_inst_conf(i);
	const struct dir_conf of_dir = conf_dir(c);
	struct mk_arena *a = mk_store_arena(st);
	struct round r = { .inst = i, .st = st, .conf = c, .domain = domain, .is_thorough = is_thorough,
		.attributes = conf_attributes(a, c), .number = (uint64_t)(mk_wall_ms() / c->refresh),
		.call = { .dir = d, .conf = &of_dir, .arena = a }, .counts = out };
	struct dir_search people = conf_people(a, c, domain);

	people.attrs = r.attributes.v;
	read_copies(&r);
	find_photos(&r, people);
	walk(&r, &people, on_person);
	find_missing(&r);
	mk_free(r.copies.v);
	mk_free(r.photos.v);
	return r.fault;
}
