/*
 * ldap/captured.c - SCRAM keys of passwords that were right once
 */
#include "captured.h"
#include <meerkat/auth.h>
#include <meerkat/credential.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/retention.h>

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "type", MK_TEXT, 0 },        /* host type                             */
	{ "captured", MK_INT, 0 },     /* ms since 1970                         */
	{ "checked", MK_INT, 0 },      /* likewise                              */
	{ "stamp", MK_TEXT, 0 },       /* of the entry (who.h)                  */
	{ "keys", MK_BLOB, 0 },        /* mk_scram_keys_make                        */
	{ 0 }
};
enum { C_DOMAIN, C_USER, C_TYPE, C_CAPTURED, C_CHECKED, C_STAMP, C_KEYS, C_COUNT };

const struct mk_table ldap_keys = {
	.size = sizeof ldap_keys, .version = 1, .name = "ldap_keys", .columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_STAMP) | MK_SECRET_COLUMN(C_KEYS),
	.addresses = MK_ADDRESSES({ "type stamp keys", MK_ADDRESS_NONE, NULL }),
};

static struct captured row_read(const struct mk_row *r)
{
	return (struct captured){ .captured = r->v[C_CAPTURED].as.i,
		.checked = r->v[C_CHECKED].as.i, .type = mk_value_str(&r->v[C_TYPE]),
		.stamp = mk_value_str(&r->v[C_STAMP]), .keys = mk_value_str(&r->v[C_KEYS]) };
}

enum mk_store_status captured_get(struct mk_store *st, const struct mk_jid *user,
	struct captured *out)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &ldap_keys, key, &row);

	if (s == MK_STORE_OK)
		*out = row_read(&row);
	return s;
}

static enum mk_store_status put(struct mk_store *st, const struct mk_jid *user,
	const struct captured *c)
{
	struct mk_value v[C_COUNT] = {
		[C_DOMAIN] = mk_text(mk_jid_domain(user)), [C_USER] = mk_text(mk_jid_local(user)),
		[C_TYPE] = mk_text(c->type), [C_CAPTURED] = mk_int(c->captured),
		[C_CHECKED] = mk_int(c->checked), [C_STAMP] = mk_text(c->stamp),
		[C_KEYS] = mk_blob(c->keys.p, c->keys.n),
	};

	return mk_put(st, &ldap_keys, v, MK_ANY);
}

static void drop(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };

	/* If it can't be, it is not fresh either and will be looked at again. */
	mk_delete(st, &ldap_keys, key);
}

bool captured_is_fresh(const struct captured *row, int64_t max_ms)
{
	int64_t age = mk_wall_ms() - row->checked;

	return age >= 0 && age < max_ms;
}

/* Whether the row has keys of just these hashes, and they are the password's. */
static bool fits(const struct conf *s, const struct captured *row, struct mk_str password)
{
	uint32_t wanted = mk_scram_hashes(&s->hashes);
	struct mk_scram_keys kept, tried;
	bool ok = wanted != 0;

	for (unsigned h = MK_SHA1; h < MK_HASH_LAST_ && ok; h++)
		ok = mk_scram_keys_find(row->keys, (enum mk_hash)h, &kept) == (int)(wanted >> h & 1);
	for (unsigned h = MK_SHA1; h < MK_HASH_LAST_ && ok; h++) {
		if (mk_scram_keys_find(row->keys, (enum mk_hash)h, &kept) != 1)
			continue;
		mk_scram_derive((enum mk_hash)h, password, kept.salt, kept.salt_n, kept.iterations,
			&tried);
		ok = kept.iterations == s->iterations &&
			mk_equal_ct(kept.stored_key, tried.stored_key, mk_hash_len((enum mk_hash)h));
		break;
	}
	explicit_bzero(&kept, sizeof kept);
	explicit_bzero(&tried, sizeof tried);
	return ok;
}

bool captured_learn(struct mk_inst *i, struct mk_store *st, const struct conf *s,
	const struct mk_jid *user, struct mk_str password, struct mk_str stamp)
{
	uint8_t keys[MK_SCRAM_KEYS_MAX];
	struct captured row = { 0 };
	enum mk_store_status r = captured_get(st, user, &row);
	bool is_new = r != MK_STORE_OK || !fits(s, &row, password);

	if (r != MK_STORE_OK && r != MK_STORE_NOTFOUND)
		return false;
	if (is_new) {
		int n = mk_scram_keys_make_for(st, user, mk_scram_hashes(&s->hashes), (unsigned)s->iterations,
			password, keys);
		if (n < 0)
			return false;
		row.keys = (struct mk_str){ (char *)keys, (size_t)n };
	}
	row.captured = row.checked = mk_wall_ms();
	row.type = mk_strz(mk_inst_type(i));
	row.stamp = stamp;
	r = put(st, user, &row);
	explicit_bzero(keys, sizeof keys);
	if (r != MK_STORE_OK)
		mk_log(i, MK_WARN, "the keys of a password could not be stored", "user=%s",
			mk_jid_full(user));
	return is_new && r == MK_STORE_OK;
}

enum mk_auth_answer captured_judge(struct mk_store *st, const struct conf *s,
	const struct mk_jid *user, const struct captured *row, enum mk_auth_answer found,
	struct mk_str stamp)
{
	struct captured checked = *row;
	int64_t now = mk_wall_ms();

	switch (found) {
	case MK_AUTH_YES:
		if (!mk_str_eq(row->stamp, stamp) ||
		    (stamp.n == 0 && mk_retention_ms() - row->captured >= s->keys_max_age)) {
			found = MK_AUTH_NO;
			break;
		}
		if (stamp.n == 0 && (now < row->captured || now - row->captured >= s->keys_max_age))
			return MK_AUTH_NO;
		checked.checked = now;
		put(st, user, &checked);
		return MK_AUTH_YES;
	case MK_AUTH_LATER:
		return captured_is_fresh(row, s->keys_max_age) ? MK_AUTH_YES : MK_AUTH_LATER;
	default:
		break;
	}
	drop(st, user);
	return found;
}

void captured_each_stale(struct mk_inst *i, struct mk_store *st, int64_t age_ms,
	bool (*fn)(void *arg, const struct mk_jid *user, const struct captured *row), void *arg)
{
	struct mk_cursor c = { .table = &ldap_keys };

	MK_EACH_ROW(r, st, &c) {
		const struct captured found = row_read(r);
		const struct mk_str name = mk_value_str(&r->v[C_USER]);
		struct mk_jid *user;

		if (!mk_str_eqz(found.type, mk_inst_type(i)) || captured_is_fresh(&found, age_ms) ||
		    mk_jid_make(name, mk_value_str(&r->v[C_DOMAIN]), MK_STR_NONE, &user) < 0)
			continue;
		bool goes_on = fn(arg, user, &found);
		mk_jid_unref(&user);
		if (!goes_on)
			break;
	}
}
