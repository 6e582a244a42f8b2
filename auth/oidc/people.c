/*
 * oidc/people.c - the table of the provider's people, and the credential source that answers from it
 *
 * Nothing here asks the provider, so its outage does not disturb chat.
 */
#include "oidc.h"

#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/move.h>
#include <meerkat/person.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>

#include "../../plugins/lib/credentials/device-guard.h"
#include "../../plugins/lib/json-members/json_members.h"

#define STATES_BATCH 100

/* Times are in ms since 1970. */
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_SORT },
	[C_ISSUER] = { "issuer", MK_TEXT, 0 },
	[C_SUBJECT] = { "subject", MK_TEXT, MK_COL_INDEX },
	[C_STATE] = { "state", MK_INT, 0 },
	[C_TOKEN] = { "token", MK_TEXT, MK_COL_NULL }, /* the sealed refresh token */
	[C_ISSUED] = { "issued", MK_INT, 0 },          /* the last login, by the provider's clock */
	[C_CONFIRMED] = { "confirmed", MK_INT, 0 },    /* the last login or successful refresh */
	[C_DUE] = { "due", MK_INT, 0 },                /* the next refresh */
	/* Since version 2. */
	[C_FACTS] = { "facts", MK_INT, MK_COL_NULL }, /* bits of enum fact */
	/* The rest counts while this equals `confirmed`, because an older node does not reset it. */
	[C_NOTED] = { "noted", MK_INT, MK_COL_NULL },
	[C_LAPSED] = { "lapsed", MK_INT, MK_COL_NULL },
	[C_DOUBT] = { "doubt", MK_INT, MK_COL_NULL },
	[C_REFUSALS] = { "refusals", MK_INT, MK_COL_NULL },
	[C_ENDS] = { "token_ends", MK_INT, MK_COL_NULL }, /* as the provider has announced */
	{ 0 },
};
/* Not OWNED, so that erasing a user's data leaves her account. */
const struct mk_table people = {
	.size = sizeof people,
	.version = 2,
	.name = "oidc_person",
	.columns = columns,
	.flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_NO_SWEEP | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_TOKEN),
	.addresses = MK_ADDRESSES({ "user", MK_ADDRESS_HOME, NULL },
		{ "issuer subject token", MK_ADDRESS_NONE, NULL }),
};

struct person person_of(const struct mk_row *row)
{
	const int64_t state = row->v[C_STATE].as.i;
	struct person p = { .version = row->version,
		.state = (uint64_t)state < STATE_LAPSED ? (enum state)state : STATE_REVOKED };

	memcpy(p.v, row->v, sizeof p.v);
	if (p.v[C_NOTED].as.i != p.v[C_CONFIRMED].as.i)
		p.v[C_LAPSED] = p.v[C_DOUBT] = p.v[C_REFUSALS] = p.v[C_ENDS] = mk_int(0);
	if (p.state == STATE_ACTIVE && p.v[C_LAPSED].as.i != 0)
		p.state = STATE_LAPSED;
	return p;
}

enum mk_store_status person_put(struct mk_store *st, struct person *p)
{
	p->v[C_STATE] = mk_int(p->state == STATE_LAPSED ? STATE_ACTIVE : p->state);
	p->v[C_NOTED] = p->v[C_CONFIRMED];
	if (p->state != STATE_LAPSED)
		p->v[C_LAPSED] = mk_int(0);
	return mk_put(st, &people, p->v, p->version);
}

enum mk_store_status person_reread(struct mk_store *st, struct person *p)
{
	struct mk_row row;
	const enum mk_store_status s = mk_get(st, &people, p->v, &row);

	if (s != MK_STORE_OK)
		return s;
	if (!mk_str_eq(mk_value_str(&row.v[C_TOKEN]), mk_value_str(&p->v[C_TOKEN])))
		return MK_STORE_CONFLICT;
	*p = person_of(&row);
	return MK_STORE_OK;
}

static const struct mk_value *key_of(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value *key = mk_arena_alloc(mk_store_arena(st), 2 * sizeof *key);

	key[C_DOMAIN] = mk_text(mk_jid_domain(user));
	key[C_USER] = mk_text(mk_jid_local(user));
	return key;
}

enum mk_store_status person_get(struct mk_store *st, const struct mk_jid *user, struct mk_row *row_out)
{
	return mk_get(st, &people, key_of(st, user), row_out);
}

struct mk_jid *person_account(const struct mk_value *row)
{
	struct mk_jid *user = NULL;

	mk_jid_make(mk_value_str(&row[C_USER]), mk_value_str(&row[C_DOMAIN]), MK_STR_NONE, &user);
	return user;
}

int person_find(struct mk_store *st, const struct conf *c, struct mk_str domain, const char *subject,
	struct mk_jid **user_out)
{
	const struct mk_value partition = mk_text(domain),
			      equals[COLUMNS] = { [C_SUBJECT] = mk_textz(subject) };
	struct mk_cursor found = { .table = &people, .partition = &partition, .equals = equals };

	MK_EACH_ROW(row, st, &found) {
		if (mk_str_eqz(mk_value_str(&row->v[C_ISSUER]), c->issuer)) {
			*user_out = person_account(row->v);
			return *user_out != NULL ? 0 : -MK_EIO;
		}
	}
	return found.status == MK_STORE_OK ? -MK_ENOENT : -MK_EAGAIN;
}

/* Another issuer must not get the token. Another client would be refused, as if the person had left. */
static const char *token_purpose(struct mk_arena *a, const struct conf *c, const struct mk_value *row)
{
	const struct mk_str subject = mk_value_str(&row[C_SUBJECT]);

	return mk_arena_printf(a, "token\n%s\n%s\n%.*s", c->issuer, c->client_id, (int)subject.n, subject.p);
}

const char *person_token(struct mk_arena *a, const struct conf *c, const struct mk_value *row)
{
	return unseal(a, token_purpose(a, c, row), mk_value_str(&row[C_TOKEN]));
}

void person_confirm(struct mk_arena *a, const struct conf *c, struct person *p, const struct mk_json *tokens)
{
	const char *token = json_optional_at(tokens, "refresh_token");
	const int64_t seconds = mk_json_int(mk_json_get(tokens, "refresh_expires_in"), 0); /* Keycloak */

	if (token != NULL) {
		p->v[C_TOKEN] = mk_textz(seal(a, token_purpose(a, c, p->v), mk_strz(token)));
		p->v[C_ENDS] = mk_int(seconds > 0 && seconds < INT32_MAX ? mk_wall_ms() + 1000 * seconds : 0);
	}
	p->v[C_CONFIRMED] = mk_int(mk_retention_start_ms());
	p->v[C_DUE] = mk_int(mk_wall_ms() + REFRESH_MS);
	p->v[C_DOUBT] = p->v[C_REFUSALS] = mk_int(0);
}

/* ---- the credential source ---- */

static enum mk_auth_answer exists(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_row row;
	const enum mk_store_status s = person_get(st, user, &row);

	return s == MK_STORE_OK ? MK_AUTH_YES : s == MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
}

static enum mk_person_state state_of(const struct mk_value *row)
{
	if (row == NULL)
		return MK_PERSON_GONE;
	if (row[C_STATE].as.i == STATE_LINKED)
		return MK_PERSON_UNKNOWN;
	return row[C_STATE].as.i == STATE_ACTIVE ? MK_PERSON_ACTIVE : MK_PERSON_LOCKED;
}

/* It reports no id, because a name gets another subject only with the operator's consent. */
static int states(struct mk_inst *, struct mk_store *st, struct mk_person *const *asked, uint32_t n)
{
	for (uint32_t first = 0; first < n; first += STATES_BATCH) {
		MK_SCRATCH(st);
		const uint32_t count = n - first < STATES_BATCH ? n - first : STATES_BATCH;
		const struct mk_value *keys[STATES_BATCH];
		struct mk_row rows[STATES_BATCH] = { 0 };

		for (uint32_t k = 0; k < count; k++)
			keys[k] = key_of(st, asked[first + k]->user);
		if (mk_get_many(st, &people, keys, count, rows) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		for (uint32_t k = 0; k < count; k++)
			asked[first + k]->state = state_of(rows[k].v);
	}
	return 0;
}

static int remove_person(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	return mk_store_code(mk_delete(st, &people, key_of(st, user)));
}

/* The removal may have left the sources alone, or this plugin may have been off. */
static int on_removed(struct mk_inst *, struct mk_store *st, const struct mk_removal *r)
{
	return mk_store_failure(mk_delete(st, &people, key_of(st, r->user)));
}

static int list(struct mk_inst *, struct mk_store *st, struct mk_str domain, struct mk_str after,
	uint32_t limit, struct mk_str **users_out)
{
	const struct mk_value partition = mk_text(domain), from = mk_text(after);
	struct mk_cursor all = { .table = &people,
		.partition = &partition,
		.after = after.n != 0 ? &from : NULL };
	struct mk_arena *a = mk_store_arena(st);
	uint32_t n = 0, room = 64;
	struct mk_str *users = mk_arena_alloc(a, room * sizeof *users);

	MK_EACH_ROW(row, st, &all) {
		if (n == limit)
			break;
		if (n == room) {
			room *= 2;
			users = memcpy(mk_arena_alloc(a, room * sizeof *users), users, n * sizeof *users);
		}
		users[n++] = mk_str_copy(a, mk_value_str(&row->v[C_USER]));
	}
	*users_out = users;
	return all.status == MK_STORE_OK ? (int)n : mk_store_code(all.status);
}

static int count(struct mk_inst *, struct mk_store *st, struct mk_str domain, uint64_t *count_out)
{
	const struct mk_value partition = mk_text(domain);
	const struct mk_range all = { .size = sizeof all };

	*count_out = 0;
	return mk_store_failure(mk_count_rows(st, &people, &partition, &all, count_out));
}

static bool has_scram(struct mk_inst *, enum mk_hash)
{
	return false;
}

static int check_new_device(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_row row;
	const enum mk_store_status s = person_get(st, user, &row);

	if (s > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	return s == MK_STORE_OK && person_of(&row).state == STATE_LAPSED ? -MK_EPERM : 0;
}

int people_start(struct mk_inst *i)
{
	static const struct mk_source source = { .size = sizeof source,
		.name = "oidc",
		.flags = MK_SOURCE_LINKS,
		.exists = exists,
		.states = states,
		.remove = remove_person,
		.list = list,
		.count = count,
		.has_scram = has_scram };
	static const struct mk_move_table own = { sizeof own, &people, "user", true, NULL };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT, .erase = on_removed };
	static const struct device_guard_svc guard = { sizeof guard, check_new_device };
	int r = mk_move_table_add(&own);

	if (r == 0)
		r = mk_service_offer(i, DEVICE_GUARD, 1, &guard);
	if (r == 0)
		r = mk_removal_handle(i, &removal);
	return r < 0 ? r : mk_source_add(i, &source);
}
