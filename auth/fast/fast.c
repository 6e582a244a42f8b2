/*
 * fast.c - tokens with which a client comes back in one round trip (XEP-0484)
 *
 * An authenticated client may ask for a token, and logs in by it from then on. Each client has a
 * row with two places: for the token that it uses, and for a newer one, which it may not have got.
 * The newer one moves to the first place when it is used.
 *
 * No token is stored. A row has a seed; the token is made of it each time, with a key that only
 * this server has (mk_server_key).
 *
 * Tokens are made and checked in jobs.
 */
#include "fast.h"

#include <meerkat/buf.h>
#include <meerkat/compatibility.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/person.h>
#include <meerkat/retention.h>
#include <meerkat/server.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/workaround.h>
#include <meerkat/update.h>

#include "../../plugins/lib/text/text.h"

#define HOUR_MS      INT64_C(3600000)
#define NOTE_CHAIN   "fast-chain"      /* REAL_LOGIN of the token that was used */

static struct mk_workaround wa_logins = MK_WORKAROUND("fast.logins", 0,
	"A login needs no `<fast/>`, a token also has the attribute `expire`, and failures have "
	"MongooseIM's conditions.");
static struct mk_workaround *const workarounds[] = { &wa_logins, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_MS(struct conf, lifetime, "21d", "1m..365d",
		"How long a token is valid. A client that stays away for longer has to log in with its "
		"password."),
	MK_CONF_MS(struct conf, rotation, "1d", "0..365d",
		"Age from which a token is replaced when it is used."),
	MK_CONF_MAX_LOGIN_AGE(struct conf),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

#define EXPIRE_MS (6 * 60 * 60 * 1000)

enum { M_ISSUED, M_LOGINS, M_FAILED, M_MALFORMED, M_EXPIRED, M_REPLAYED, M_REVOKED };
#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_issued, "issued_total", "Tokens given to clients.");
METRIC(m_logins, "logins_total", "Logins by a token.");
METRIC(m_failed, "failed_total", "Logins refused because there is no such token.");
METRIC(m_malformed, "malformed_total", "Requests that are not as XEP-0484 has them.");
METRIC(m_expired, "expired_total", "Logins refused because the token was too old.");
METRIC(m_replayed, "replayed_total", "Logins refused because their count was used before.");
METRIC(m_revoked, "revoked_total", "Clients whose tokens were revoked.");
static const struct mk_metric *const metrics[] = { &m_issued, &m_logins, &m_failed, &m_malformed,
	&m_expired, &m_replayed, &m_revoked, NULL };

#define TOKEN_COLUMNS(prefix)                                                 \
	{ prefix "seed", MK_BLOB, MK_COL_NULL },                                  \
	{ prefix "mechanism", MK_TEXT, MK_COL_NULL },                             \
	{ prefix "made", MK_INT, MK_COL_NULL },        /* ms since 1970, as all   */ \
	{ prefix "expires", MK_INT, MK_COL_NULL },                                \
	{ prefix "count", MK_INT, MK_COL_NULL }        /* the last one; -1: none  */
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "client", MK_TEXT, MK_COL_SORT },    /* client_name()                         */
	{ "software", MK_TEXT, MK_COL_NULL },  /* as the client calls itself            */
	{ "device", MK_TEXT, MK_COL_NULL },
	{ "used", MK_INT, 0 },                 /* about when                            */
	TOKEN_COLUMNS(""),
	TOKEN_COLUMNS("next_"),
	{ "generation", MK_INT, MK_COL_NULL }, /* meerkat/account.h; since version 2    */
	{ "credential", MK_INT, MK_COL_NULL }, /* meerkat/credential.h; since version 3 */
	{ "real_login", MK_INT, MK_COL_NULL }, /* MK_NOTE_REAL_LOGIN, or 0; likewise    */
	{ 0 }
};
const struct mk_table fast_tokens = { .size = sizeof fast_tokens, .version = 3,
	.name = "fast_token", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(CURRENT + SEED) | MK_SECRET_COLUMN(NEXT + SEED),
	.addresses = MK_ADDRESSES(
		{ "client software device seed mechanism next_seed next_mechanism",
		  MK_ADDRESS_NONE, NULL }) };
static const struct mk_table *const tables[] = { &fast_tokens, &fast_revocations, NULL };

/* ---- mechanisms ------------------------------------------------------------------------- */

/* HT-<hash>-<channel binding>. One with a binding, and the longer hash, is named first. */
static enum mk_sasl_result step(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	bool has_data);
static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st);
#define HT(hash_name, suffix, flag, type, points) { sizeof(struct mk_mech), \
	MK_MECH_INLINE | (flag), "HT-" hash_name "-" suffix, points, 0, 0, step, step_stored, type, NULL }
static const struct { struct mk_mech mech; enum ht_hash hash; } kinds[] = {
	{ HT("SHA-512", "EXPR", MK_MECH_BINDING, "tls-exporter", 60), HT_SHA512 },
	{ HT("SHA-256", "EXPR", MK_MECH_BINDING, "tls-exporter", 50), HT_SHA256 },
	{ HT("SHA-512", "ENDP", MK_MECH_BINDING, "tls-server-end-point", 40), HT_SHA512 },
	{ HT("SHA-256", "ENDP", MK_MECH_BINDING, "tls-server-end-point", 30), HT_SHA256 },
	{ HT("SHA-512", "NONE", 0, NULL, 20), HT_SHA512 },
	{ HT("SHA-256", "NONE", 0, NULL, 10), HT_SHA256 },
	/* As MongooseIM spells them. */
	{ HT("SHA-3-512", "EXPR", MK_MECH_MONGOOSEIM | MK_MECH_BINDING, "tls-exporter", 49), HT_SHA3_512 },
	{ HT("SHA-3-512", "NONE", MK_MECH_MONGOOSEIM, NULL, 9), HT_SHA3_512 },
	{ HT("SHA-3-384", "EXPR", MK_MECH_MONGOOSEIM | MK_MECH_BINDING, "tls-exporter", 48), HT_SHA3_384 },
	{ HT("SHA-3-384", "NONE", MK_MECH_MONGOOSEIM, NULL, 8), HT_SHA3_384 },
	{ HT("SHA-3-256", "EXPR", MK_MECH_MONGOOSEIM | MK_MECH_BINDING, "tls-exporter", 47), HT_SHA3_256 },
	{ HT("SHA-3-256", "NONE", MK_MECH_MONGOOSEIM, NULL, 7), HT_SHA3_256 },
	{ HT("SHA-384", "EXPR", MK_MECH_MONGOOSEIM | MK_MECH_BINDING, "tls-exporter", 46), HT_SHA384 },
	{ HT("SHA-384", "NONE", MK_MECH_MONGOOSEIM, NULL, 6), HT_SHA384 },
};
#define KINDS (sizeof kinds / sizeof *kinds)

static int kind_of(const char *mechanism)
{
	for (size_t k = 0; mechanism != NULL && k < KINDS; k++)
		if (strcmp(kinds[k].mech.name, mechanism) == 0)
			return (int)k;
	return -1;
}

/* ---- tokens ----------------------------------------------------------------------------- */

/* A client's name in rows and lists: a keyed hash of its id, which is secret (XEP-0388 2.3). */
void client_name(const char *id, char out[CLIENT_SIZE + 1])
{
	uint8_t key[32], mac[32];

	mk_server_key("fast client", key);
	mk_hmac(MK_SHA256, key, sizeof key, id, strlen(id), mac);
	mk_hex_encode(out, mac, CLIENT_SIZE / 2);
	explicit_bzero(key, sizeof key);
}

/* With one of the server's signing keys. Returns how many of them there are. A credential has keys of
 * its own, so that an older node, which would not check it, refuses the token. */
static unsigned token_make(const struct mk_jid *user, const char *client, const uint8_t seed[SEED_LEN],
	int64_t credential, unsigned key, char out[TOKEN_SIZE])
{
	struct mk_str whose = mk_jid_bare(user);
	struct mk_arena *a = mk_arena_new();
	size_t n = SEED_LEN + CLIENT_SIZE + whose.n;
	char *of = mk_arena_alloc(a, n);
	uint8_t keys[MK_SIGNING_KEYS][32], mac[32];
	unsigned keys_n = mk_server_signing_keys(credential == 0 ? "fast token"
		: mk_arena_printf(a, "fast token %lld", (long long)credential), keys);

	memcpy(of, seed, SEED_LEN);
	memcpy(of + SEED_LEN, client, CLIENT_SIZE);
	memcpy(of + SEED_LEN + CLIENT_SIZE, whose.p, whose.n);
	mk_hmac(MK_SHA256, keys[key < keys_n ? key : 0], sizeof keys[0], of, n, mac);
	out[mk_base64_encode(out, mac, sizeof mac)] = '\0';
	explicit_bzero(keys, sizeof keys);
	explicit_bzero(mac, sizeof mac);
	mk_arena_free(&a);
	return keys_n;
}

/* Puts a new token into a slot, replacing the previous one. */
static void place_fill(struct mk_inst *i, struct mk_arena *a, struct mk_value *place, int kind)
{
	const struct conf *c = mk_inst_conf(i);
	uint8_t *seed = mk_arena_alloc(a, SEED_LEN);
	int64_t now = mk_wall_ms();

	mk_random(seed, SEED_LEN);
	place[SEED] = mk_blob(seed, SEED_LEN);
	place[MECHANISM] = mk_textz(kinds[kind].mech.name);
	place[MADE] = mk_int(now);
	place[EXPIRES] = mk_int(now + c->lifetime);
	place[COUNT] = mk_int(-1);
}

static void place_clear(struct mk_value *place)
{
	for (size_t k = 0; k < PLACE; k++)
		place[k] = mk_absent();
}

/* <token/> of what is in a place. */
static void token_tell(struct mk_inst *i, struct mk_elem *e, const struct mk_value *place,
	const struct mk_jid *user, const char *client, int64_t credential)
{
	char token[TOKEN_SIZE], stamp[32];

	token_make(user, client, place[SEED].as.b.p, credential, 0, token);
	mk_time_format(stamp, place[EXPIRES].as.i);
	mk_elem_set(e, "expiry", stamp);
	if (mk_workaround(i, &wa_logins))         /* its name, and whole seconds       */
		mk_elem_setf(e, "expire", "%.19sZ", stamp);
	mk_elem_set(e, "token", token);
	explicit_bzero(token, sizeof token);
	mk_metric_add(i, M_ISSUED, 1);
}

bool fast_has_ended(const struct mk_value *row, const struct mk_account_record *record)
{
	const struct mk_value *oldest = &row[row[CURRENT + SEED].type != 0 ? CURRENT : NEXT];

	return mk_generation_of(&row[GENERATION], oldest[MADE].as.i) < record->password;
}

/* The row of a client without the tokens that have ended, or an empty one with version MK_NEW. */
static enum mk_store_status row_read(struct mk_store *st, const struct mk_jid *user,
	const char *client, struct mk_value v[COLUMNS], uint64_t *version)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(client) };
	struct mk_account_record record = { .size = sizeof record };
	struct mk_row row;
	enum mk_store_status s = mk_account_record(st, user, &record) < 0 ? MK_STORE_RETRY
		: mk_get(st, &fast_tokens, key, &row);

	*version = MK_NEW;
	if (s == MK_STORE_OK) {
		memcpy(v, row.v, COLUMNS * sizeof *v);
		*version = row.version;
		if (fast_has_ended(v, &record)) {
			place_clear(&v[CURRENT]);
			place_clear(&v[NEXT]);
		}
	} else if (s == MK_STORE_NOTFOUND) {
		for (size_t k = 0; k < COLUMNS; k++)
			v[k] = k < 3 ? key[k] : mk_absent();
		v[USED] = mk_int(0);
		s = MK_STORE_OK;
	}
	if (s == MK_STORE_OK && (v[GENERATION].type == 0 || v[GENERATION].as.i < record.generation))
		v[GENERATION] = mk_int(record.generation);
	return s;
}

/* ---- a login by a token ------------------------------------------------------------------- */

struct login {
	struct mk_inst *i;
	struct mk_sasl *x;
	bool invalidates;
	bool lacks_agent;              /* the request has no user-agent id      */
	bool wants_token;              /* it asks for a new one: see issue      */
	int kind;
	struct mk_str local, proof;
	struct mk_str binding;         /* n 0: none                             */
	int64_t count;                 /* -1: none                              */
	char client[CLIENT_SIZE + 1];
	struct mk_jid *user;
};

/* initiator-msg = authcid NUL initiator-hashed-token (draft-schmaus-kitten-sasl-ht-09 3.1), and what
 * stands beside it in <authenticate/>. */
static bool login_read(struct login *l, struct mk_str data)
{
	const struct mk_elem *request = mk_sasl_request(l->x), *agent, *fast;
	const char *nul = data.n != 0 ? memchr(data.p, '\0', data.n) : NULL, *id, *count;
	const struct mk_mech *m;

	if (request == NULL || nul == NULL || (l->kind = kind_of(mk_elem_attr(request, "mechanism"))) < 0)
		return false;
	m = &kinds[l->kind].mech;
	l->local = (struct mk_str){ data.p, (size_t)(nul - data.p) };
	l->proof = (struct mk_str){ nul + 1, data.n - l->local.n - 1 };
	fast = mk_elem_child(request, "fast", NS_FAST);
	l->invalidates = fast != NULL && attr_is_true(mk_elem_attr(fast, "invalidate"));
	l->wants_token = mk_elem_child(request, "request-token", NS_FAST) != NULL;
	agent = mk_elem_child(request, "user-agent", "urn:xmpp:sasl:2");
	id = agent != NULL ? mk_elem_attr(agent, "id") : NULL;
	l->lacks_agent = id == NULL;
	if ((fast == NULL && !mk_workaround(l->i, &wa_logins)) || id == NULL ||
	    l->proof.n != ht_mac_len(kinds[l->kind].hash) ||
	    (m->binding != NULL && mk_sasl_binding(l->x, m->binding, &l->binding) < 0))
		return false;
	client_name(id, l->client);
	count = fast != NULL ? mk_elem_attr(fast, "count") : NULL;
	l->count = -1;
	return count == NULL || mk_parse_int(mk_strz(count), 0, INT64_MAX, &l->count) == 0;
}

/* HMAC(token, word || cb-data) */
static bool sign(const struct login *l, const char *token, struct mk_str word, uint8_t out[64])
{
	char *said = mk_arena_alloc(mk_sasl_arena(l->x), word.n + l->binding.n);

	memcpy(said, word.p, word.n);
	if (l->binding.n != 0)
		memcpy(said + word.n, l->binding.p, l->binding.n);
	return ht_mac(kinds[l->kind].hash, mk_strz(token), (struct mk_str){ said, word.n + l->binding.n },
		out);
}

/* Checks the client's proof against this token slot. An empty slot takes the same time (S-08). */
static bool fits(const struct login *l, const struct mk_value *place, int64_t credential,
	char token[TOKEN_SIZE])
{
	static const uint8_t none[SEED_LEN];
	bool is_there = place[SEED].as.b.n == SEED_LEN && place[SEED].type == MK_BLOB;
	uint8_t proof[64];

	if (place[SEED].type == MK_BLOB && place[SEED].as.b.n > SEED_LEN)
		return imported_token(l->user, mk_value_str(&place[SEED]), token) &&
			sign(l, token, MK_STR("Initiator"), proof) &&
			mk_equal_ct(proof, l->proof.p, l->proof.n);
	for (unsigned k = 0, keys_n = 1; k < keys_n; k++) {
		keys_n = token_make(l->user, l->client, is_there ? place[SEED].as.b.p : none, credential, k,
			token);
		if (sign(l, token, MK_STR("Initiator"), proof) && mk_equal_ct(proof, l->proof.p, l->proof.n))
			return is_there;
	}
	return false;
}

static enum mk_sasl_result refused(const struct login *l, uint32_t metric, const char *condition)
{
	mk_metric_add(l->i, metric, 1);
	return mk_sasl_fail(l->x, condition);
}

/* Updates a row after its token was used. *told is set if the client must be sent a new token. */
static enum mk_store_status row_use(const struct login *l, struct mk_store *st,
	struct mk_value v[COLUMNS], uint64_t version, bool is_next, bool *told)
{
	const struct conf *c = mk_inst_conf(l->i);
	int64_t now = mk_wall_ms();

	*told = false;
	if (l->invalidates) {
		mk_metric_add(l->i, M_REVOKED, 1);
		enum mk_store_status s = revocation_note(st, l->user);
		if (s == MK_STORE_OK)
			s = mk_delete(st, &fast_tokens, v);
		return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
	}
	if (is_next) {
		memcpy(&v[CURRENT], &v[NEXT], PLACE * sizeof *v);
		place_clear(&v[NEXT]);
	}
	if (l->count >= 0)
		v[CURRENT + COUNT] = mk_int(l->count);
	if (!l->wants_token && now - v[CURRENT + MADE].as.i >= c->rotation) {
		place_fill(l->i, mk_store_arena(st), &v[NEXT], l->kind);
		*told = true;
	}
	if (!is_next && l->count < 0 && !*told && now - v[USED].as.i < HOUR_MS)
		return MK_STORE_OK;
	v[USED] = mk_int(now);
	return mk_put(st, &fast_tokens, v, version);
}

static enum mk_sasl_result let_in(const struct login *l, const struct mk_value v[COLUMNS],
	const char *token, bool told)
{
	uint8_t proof[64];

	if (!sign(l, token, MK_STR("Responder"), proof) || mk_sasl_user(l->x, l->user) < 0)
		return refused(l, M_FAILED, "not-authorized");
	if (l->wants_token)
		mk_sasl_note(l->x, NOTE_CHAIN,
			mk_arena_printf(mk_sasl_arena(l->x), "%lld", (long long)v[REAL_LOGIN].as.i));
	mk_sasl_say(l->x, (struct mk_str){ (char *)proof, l->proof.n });
	if (told)
		token_tell(l->i, mk_sasl_answer(l->x, "token", NS_FAST), &v[NEXT], l->user, l->client,
			v[CREDENTIAL].as.i);
	mk_metric_add(l->i, M_LOGINS, 1);
	return MK_SASL_OK;
}

/* Whether the chain of tokens has outlived the login that began it (meerkat/person.h). For a row of an older
 * version, that time begins now; row_use stores it. */
static bool chain_has_ended(const struct login *l, struct mk_store *st, struct mk_value v[COLUMNS])
{
	const struct conf *c = mk_inst_conf(l->i);

	if (v[REAL_LOGIN].type != MK_INT) {
		v[REAL_LOGIN] = mk_int(mk_person_last_login(st, l->user));
		v[USED] = mk_int(0);
	}
	return mk_login_is_too_old(v[REAL_LOGIN].as.i, c->max_login_age);
}

static enum mk_sasl_result login(const struct login *l, struct mk_store *st)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	char next[TOKEN_SIZE], current[TOKEN_SIZE];
	struct mk_value v[COLUMNS];
	uint64_t version;

	/* Another login of the same client may change the row: then its count is looked at again. */
	MK_UPDATE(&fast_tokens, mk_jid_bare(l->user), mk_strz(l->client), s == MK_STORE_CONFLICT) {
		bool told;
		s = row_read(st, l->user, l->client, v, &version);
		if (s != MK_STORE_OK)
			break;
		bool is_next = fits(l, &v[NEXT], v[CREDENTIAL].as.i, next);
		bool is_current = fits(l, &v[CURRENT], v[CREDENTIAL].as.i, current);
		const struct mk_value *place = &v[is_next ? NEXT : CURRENT];
		if ((!is_next && !is_current) ||
		    !mk_str_eqz(mk_value_str(&place[MECHANISM]), kinds[l->kind].mech.name))
			return refused(l, M_FAILED, "not-authorized");
		if (place[EXPIRES].as.i <= mk_wall_ms())
			return refused(l, M_EXPIRED,
				mk_workaround(l->i, &wa_logins) ? "not-authorized" : "credentials-expired");
		if (l->count >= 0 && l->count <= place[COUNT].as.i) {
			mk_sasl_note(l->x, "failure-reason", "the token's counter was used before");
			return refused(l, M_REPLAYED, "not-authorized");
		}
		/* An external directory does not notify us of removed users. */
		enum mk_auth_answer exists = mk_account_exists(st, l->user);
		if (exists == MK_AUTH_YES)
			exists = mk_sasl_credential_grant(l->x, st, l->user, v[CREDENTIAL].as.i);
		if (exists != MK_AUTH_YES)
			return refused(l, M_FAILED, exists == MK_AUTH_LATER ? "temporary-auth-failure"
			                                                    : "not-authorized");
		if (chain_has_ended(l, st, v)) {
			mk_sasl_note(l->x, "failure-reason", "the last real login was too long ago");
			return refused(l, M_EXPIRED,
				mk_workaround(l->i, &wa_logins) ? "not-authorized" : "credentials-expired");
		}
		s = row_use(l, st, v, version, is_next, &told);
		if (s == MK_STORE_OK)
			return let_in(l, v, is_next ? next : current, told);
	}
	return refused(l, M_FAILED, "temporary-auth-failure");
}

static enum mk_sasl_result step(struct mk_inst *i, struct mk_sasl *x, struct mk_str,
	bool has_data)
{
	if (has_data)
		return MK_SASL_JOB;
	mk_metric_add(i, M_MALFORMED, 1);
	return mk_sasl_fail(x, "malformed-request");
}

static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	struct login l = { .i = i, .x = x };
	enum mk_sasl_result r;

	if (!login_read(&l, data))
		return refused(&l, M_MALFORMED,
			l.lacks_agent && mk_workaround(i, &wa_logins) ? "no-user-agent"
				: "malformed-request");
	if (mk_jid_make(l.local, mk_sasl_domain(x), MK_STR_NONE, &l.user) < 0 ||
	    mk_jid_local(l.user).n == 0) {
		mk_sasl_note(x, "invalid-name", mk_utf8_valid(l.local.p, l.local.n)
			? mk_arena_strndup(mk_sasl_arena(x), l.local.p, l.local.n) : "(not UTF-8)");
		r = refused(&l, M_FAILED, "not-authorized");
	} else {
		mk_sasl_claim(x, l.user);
		r = login(&l, st);
	}
	mk_jid_unref(&l.user);
	return r;
}

/* ---- <request-token/> --------------------------------------------------------------------- */

struct issue {
	struct mk_arena *arena;        /* holds this struct                     */
	struct mk_jid *user;
	char client[CLIENT_SIZE + 1];
	int kind;
	const char *software, *device; /* or NULL                               */
	int64_t credential, real_login;
	struct mk_value place[PLACE];
	bool is_made;
};

static struct mk_value text_or_absent(const char *z)
{
	return z != NULL ? mk_textz(z) : mk_absent();
}

static bool has_expired(const struct mk_value *row)
{
	/* Absent columns read as 0. */
	return row[CURRENT + EXPIRES].as.i <= mk_retention_ms() &&
	       row[NEXT + EXPIRES].as.i <= mk_retention_ms();
}

/* For accounts that never log in again. */
static void expire(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor all = { .table = &fast_tokens };

	MK_EACH_ROW(row, st, &all)
		if (has_expired(row->v))
			mk_delete(st, &fast_tokens, row->v);
}

/* Deletes expired rows, and surplus ones if the account has too many clients. */
static void rows_prune(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_range range = { .size = sizeof range, .limit = CLIENTS_MAX + 10 };
	struct mk_rows rows;
	const struct mk_value *oldest = NULL;
	uint32_t left = 0;

	if (mk_query(st, &fast_tokens, partition, &range, &rows) != MK_STORE_OK)
		return;
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		if (has_expired(v)) {
			mk_delete(st, &fast_tokens, v);
			continue;
		}
		left++;
		if (oldest == NULL || v[USED].as.i < oldest[USED].as.i)
			oldest = v;
	}
	if (left > CLIENTS_MAX)
		mk_delete(st, &fast_tokens, oldest);
}

static void issue_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct issue *q = data;
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_value v[COLUMNS];
	uint64_t version;

	MK_UPDATE(&fast_tokens, mk_jid_bare(q->user), mk_strz(q->client), s == MK_STORE_CONFLICT) {
		s = row_read(st, q->user, q->client, v, &version);
		if (s != MK_STORE_OK)
			break;
		if (v[CREDENTIAL].as.i != q->credential)
			place_clear(&v[CURRENT]);
		v[CREDENTIAL] = mk_credential_value(q->credential);
		v[REAL_LOGIN] = mk_int(q->real_login);
		v[SOFTWARE] = text_or_absent(q->software);
		v[DEVICE] = text_or_absent(q->device);
		v[USED] = mk_int(mk_wall_ms());
		place_fill(i, q->arena, &v[NEXT], q->kind);
		s = mk_put(st, &fast_tokens, v, version);
	}
	q->is_made = s == MK_STORE_OK;
	if (!q->is_made)
		return;
	memcpy(q->place, &v[NEXT], sizeof q->place);
	if (version == MK_NEW)
		rows_prune(st, q->user);
}

static void issue_done(struct mk_inst *i, struct mk_elem *reply, void *data)
{
	struct issue *q = data;
	struct mk_arena *a = q->arena;

	if (reply != NULL && q->is_made)
		token_tell(i, mk_elem_add(reply, "token", NS_FAST), q->place, q->user, q->client,
			q->credential);
	mk_jid_unref(&q->user);
	mk_arena_free(&a);
}

/* A field of the client's user agent; NULL if it is empty or too long. */
static const char *named(struct mk_arena *a, const struct mk_elem *agent, const char *name)
{
	struct mk_str s = mk_elem_child_text(agent, name, "urn:xmpp:sasl:2");

	return s.n != 0 && s.n <= 256 ? mk_arena_strndup(a, s.p, s.n) : NULL;
}

/* A token that was obtained with a token continues its chain. */
static int64_t real_login_of(const struct mk_stream *st)
{
	const char *note = mk_stream_noted(st, NOTE_CHAIN);
	int64_t ms;

	if (note == NULL)
		note = mk_stream_noted(st, MK_NOTE_REAL_LOGIN);
	return note != NULL && mk_parse_int(mk_strz(note), 0, INT64_MAX, &ms) == 0 ? ms : 0;
}

static void on_request(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *request,
	struct mk_elem *reply)
{
	const struct mk_elem *login = mk_stream_authenticate(st);
	const struct mk_elem *agent = mk_elem_child(login, "user-agent", "urn:xmpp:sasl:2");
	int kind = kind_of(mk_elem_attr(request, "mechanism"));
	const char *id = mk_stream_user_agent(st);

	/* A token replaces the one before. Monal asks for one of each mechanism, and expects the last. */
	for (const struct mk_elem *e = mk_elem_next(request); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "request-token", NS_FAST))
			return;
	/* Without a token the client logs in as it did before. */
	if (mk_stream_noted(st, MK_NOTE_NO_TOKEN) != NULL)
		return;
	if (kind < 0 || id == NULL || agent == NULL) {
		mk_metric_add(i, M_MALFORMED, 1);
		return;
	}
	struct mk_arena *a = mk_arena_new();
	struct issue *q = mk_arena_alloc(a, sizeof *q);
	q->arena = a;
	q->user = mk_jid_ref(mk_stream_jid(st));
	q->kind = kind;
	q->credential = mk_stream_credential(st);
	q->real_login = real_login_of(st);
	q->software = named(a, agent, "software");
	q->device = named(a, agent, "device");
	client_name(id, q->client);
	mk_inline_job(i, st, reply, issue_work, issue_done, q);
}

/* Nothing is left to do for a token login after step_stored. */
static void on_fast(struct mk_inst *, struct mk_stream *, const struct mk_elem *,
	struct mk_elem *)
{
}

/* ---- revoking ------------------------------------------------------------------------------ */

enum mk_store_status fast_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	uint64_t *n)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	enum mk_store_status s = mk_delete_range(st, &fast_tokens, partition, NULL, n);

	if (s == MK_STORE_NOTFOUND)
		s = MK_STORE_OK;
	if (s == MK_STORE_OK)
		mk_metric_add(i, M_REVOKED, (int64_t)*n);
	return s;
}

/* A password change revokes the tokens that were obtained with the old password. */
static void on_password(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	uint64_t n = 0;

	if (fast_revoke(i, st, ev->jid, &n) != MK_STORE_OK)
		mk_log(i, MK_WARN, "the tokens of an account could not be deleted after a new password",
			"user=%s", mk_jid_full(ev->jid));
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static int start(struct mk_inst *i)
{
	static const struct mk_inline_request fast = { .size = sizeof fast,
		.where = MK_INLINE_SASL2 | MK_INLINE_MECHANISMS, .xmlns = NS_FAST, .name = "fast",
		.fn = on_fast };
	static const struct mk_inline_request request = { .size = sizeof request,
		.where = MK_INLINE_SASL2 | MK_INLINE_SILENT, .xmlns = NS_FAST, .name = "request-token",
		.fn = on_request };
	static const struct mk_credential_grants grants = { sizeof grants, CREDENTIAL, &fast_tokens };
	int r = mk_service_offer(i, "credential-grants", 1, &grants);

	for (size_t k = 0; k < KINDS && r == 0; k++)
		r = mk_mech_add(i, &kinds[k].mech);
	if (r == 0)
		r = mk_inline_handle(i, &fast);
	if (r == 0)
		r = mk_inline_handle(i, &request);
	if (r == 0)
		r = imported_start(i);
	if (r == 0)
		r = mk_cluster_every(i, EXPIRE_MS, expire);
	return r < 0 ? r : mk_on_password_changed_stored(i, MK_PRIO_ROUTE, on_password);
}

static const char *const gives[] = { MK_GIVES_ACCOUNT_FEATURE("fast"), NULL };

MK_PLUGIN(fast, "fast",
	.version = "1.0",
	.summary = "Logins by tokens instead of passwords, in one round trip",
	.license = "BSD-2-Clause",
	.gives = gives,
	.flags = MK_PLUGIN_PER_TYPE,
	.conf = &schema,
	.tables = tables,
	.metrics = metrics,
	.commands = fast_commands,
	.workarounds = workarounds,
	.start = start)
