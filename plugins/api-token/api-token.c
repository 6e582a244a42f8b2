/*
 * api-token - tokens for programs that administer the server, or use an account, over HTTP
 *
 * A token is 256 random bits and, behind "_", the domain that it is for. Storage has the SHA-256 of
 * the bits, so nobody can read a token there. A presented token is looked up in a job, and cached
 * for a minute for all workers. A change to a token invalidates it on all nodes at once.
 */
#include "api-token.h"

#include <meerkat/activity.h>
#include <meerkat/buf.h>
#include <meerkat/escape.h>
#include <meerkat/export.h>
#include <meerkat/move.h>
#include <meerkat/cache.h>
#include <meerkat/svc/event-stream.h>
#include <meerkat/svc/logins.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/table_home.h>
#include <stdio.h>

#define BYTES    32
#define CACHE    "tokens"              /* struct known, by the token's hash     */
#define PREFIX   "token "              /* of an asker's name; the id follows    */
#define EXPIRE_MS (60 * 60 * 1000)
#define USED_MS  (60 * 60 * 1000)      /* between two notes of its use          */

static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[TOKEN_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[DIGEST] = { "hash", MK_BLOB, 0 },
	[USER] = { "user", MK_TEXT, MK_COL_INDEX },            /* a bare JID, or ""     */
	[NAME] = { "name", MK_TEXT, 0 },
	[COMMANDS] = { "commands", MK_TEXT, MK_COL_NULL },
	[ONLY_READS] = { "only_reads", MK_INT, 0 },
	[MADE] = { "made", MK_INT, 0 },                        /* ms since 1970         */
	[EXPIRES] = { "expires", MK_INT, 0 },                  /* likewise; 0: never    */
	[USED] = { "used", MK_INT, 0 },                        /* about when; 0: never  */
	/* Since version 2 (meerkat/account.h). The second is set only if there is a row in makers. */
	[GENERATION] = { "generation", MK_INT, MK_COL_NULL },
	[MAKER_GENERATION] = { "maker_generation", MK_INT, MK_COL_NULL },
	{ 0 }
};
const struct mk_table tokens = { .size = sizeof tokens, .version = 2, .name = "api_token",
	.columns = columns, .flags = MK_TABLE_SECRET, .user = "user",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(DIGEST),
	.addresses = MK_ADDRESSES(
		{ "user", MK_ADDRESS_HOME, NULL },
		{ "id hash name commands", MK_ADDRESS_NONE, NULL }) };
static const struct mk_table *const tables[] = { &tokens, &makers, NULL };

/* ---- as people see it ------------------------------------------------------------------ */

static void digest(struct mk_str secret, struct token *t)
{
	mk_hash_digest(MK_SHA256, secret.p, secret.n, t->hash);
	mk_hex_encode(t->id, t->hash, ID / 2);
}

static bool is_plain(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-';
}

/* Only what RFC 6750 2.1 lets a token have: other bytes of a domain become ~XX. */
char *token_make(struct mk_arena *a, struct mk_str domain, struct token *out)
{
	size_t room = 8 * BYTES / 5 + 3 + 3 * domain.n;
	char *text = mk_arena_alloc(a, room), *to;

	mk_token(text, room, BYTES);
	out->domain = domain;
	digest(mk_strz(text), out);
	to = text + strlen(text);
	if (domain.n != 0)
		*to++ = '_';
	for (size_t k = 0; k < domain.n; k++)
		if (is_plain(domain.p[k]))
			*to++ = domain.p[k];
		else
			to += snprintf(to, 4, "~%02x", (unsigned char)domain.p[k]);
	*to = '\0';
	return text;
}

static bool token_read(struct mk_arena *a, struct mk_str text, struct token *out)
{
	const char *bar = memchr(text.p, '_', text.n), *end = text.p + text.n;
	size_t secret = bar != NULL ? (size_t)(bar - text.p) : text.n, n = 0;
	char *domain = mk_arena_alloc(a, text.n + 1);

	if (secret < 8 * BYTES / 5)
		return false;
	/* Other tokens, such as those for logins, are left to their own plugins. */
	for (size_t k = 0; k < secret; k++)
		if (!is_plain(text.p[k]))
			return false;
	for (const char *p = bar != NULL ? bar + 1 : end; p < end; p++) {
		if (*p != '~') {
			domain[n++] = *p;
			continue;
		}
		if (end - p < 3 || mk_hex_number(p + 1, 2) < 0)
			return false;
		domain[n++] = (char)mk_hex_number(p + 1, 2);
		p += 2;
	}
	if (!mk_utf8_valid(domain, n) || memchr(domain, '\0', n) != NULL)
		return false;
	out->domain = (struct mk_str){ domain, n };
	digest((struct mk_str){ text.p, secret }, out);
	return true;
}

/* ---- what is remembered ------------------------------------------------------------------ */

struct known {
	_Atomic uint32_t refs;
	int64_t expires;
	struct mk_jid *domain, *user;          /* refs; one of them, or none            */
	struct mk_jid *maker;                  /* ref, or NULL (maker.c)                */
	enum mk_rights user_rights, maker_rights;      /* when it was checked   */
	bool only_reads;
	char *name, *commands;
};

static void *known_ref(void *value)
{
	((struct known *)value)->refs++;
	return value;
}

static void known_unref(void *value)
{
	struct known *k = value;

	if (--k->refs != 0)
		return;
	mk_jid_unref(&k->domain);
	mk_jid_unref(&k->user);
	mk_jid_unref(&k->maker);
	mk_free(k->name);
	mk_free(k->commands);
	mk_free(k);
}

static struct mk_str key_of(const struct token *t) { return (struct mk_str){ (const char *)t->hash, HASH }; }

static enum mk_rights rights_of(const struct mk_jid *j)
{
	return j != NULL && mk_account_is_active(j) ? mk_account_rights(j) : MK_RIGHTS_NONE;
}

/* Changes of credentials empty the cache. Rights can change without a report. */
static bool is_current(const struct known *k)
{
	return k->user_rights == rights_of(k->user) && k->maker_rights == rights_of(k->maker);
}

/* Whether the one that it is for can still do something here. */
static bool is_good(const struct known *k)
{
	return (k->expires == 0 || k->expires > mk_wall_ms()) &&
		(k->domain == NULL || mk_domain_type(k->domain) != NULL) &&
		(k->user == NULL || mk_account_is_active(k->user));
}

static void tell(const struct known *k, struct mk_arena *a, struct mk_cmd_asker *out)
{
	/* The token would end with either account. */
	mk_account_used(k->user);
	mk_account_used(k->maker);
	*out = (struct mk_cmd_asker){ .size = sizeof *out, .is_token = true, .only_reads = k->only_reads,
		.domain = k->domain != NULL ? mk_jid_ref(k->domain) : NULL,
		.account = k->user != NULL ? mk_jid_ref(k->user) : NULL,
		.name = mk_arena_strdup(a, k->name),
		.commands = k->commands != NULL ? mk_arena_strdup(a, k->commands) : NULL };
}

static enum mk_auth_answer on_known(struct mk_inst *i, struct mk_arena *a, struct mk_str text,
	struct mk_cmd_asker *out)
{
	enum mk_auth_answer answer;
	struct token t;
	void *k;

	if (!token_read(a, text, &t))
		return MK_AUTH_UNKNOWN;
	if (!mk_cache_get(i, CACHE, key_of(&t), &k))
		return MK_AUTH_ELSEWHERE;
	answer = !is_good(k) ? MK_AUTH_NO : is_current(k) ? MK_AUTH_YES : MK_AUTH_ELSEWHERE;
	if (answer == MK_AUTH_YES)
		tell(k, a, out);
	known_unref(k);
	return answer;
}

static int64_t end_ms(struct mk_inst *i, struct mk_str text)
{
	struct token t;
	int64_t expires;
	void *k;

	if (!token_read(mk_turn_arena(), text, &t) || !mk_cache_get(i, CACHE, key_of(&t), &k))
		return 0;
	expires = ((const struct known *)k)->expires;
	known_unref(k);
	return expires != 0 ? expires : INT64_MAX;
}

/* ---- in storage ----------------------------------------------------------------------------- */

static char *text_of(const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return s.n != 0 ? mk_strndup(s.p, s.n) : NULL;
}

static struct known *known_new(const struct mk_value *v)
{
	struct known *k = mk_alloc(sizeof *k);
	struct mk_str user = mk_value_str(&v[USER]), domain = mk_value_str(&v[DOMAIN]), name =
		mk_value_str(&v[NAME]);
	char about[ID + 1];
	int r = 0;

	k->refs = 1;
	k->expires = v[EXPIRES].as.i;
	k->only_reads = v[ONLY_READS].as.i != 0;
	k->commands = text_of(&v[COMMANDS]);
	snprintf(about, sizeof about, "%.*s", ID, (const char *)v[TOKEN_ID].as.b.p);
	k->name = mk_alloc(name.n + sizeof about + 10);
	snprintf(k->name, name.n + sizeof about + 10, PREFIX "%s %.*s", about, (int)name.n, name.p);
	if (user.n != 0)
		r = mk_jid_parse(user, &k->user);
	else if (domain.n != 0)
		r = mk_jid_parse(domain, &k->domain);
	if (r >= 0)
		return k;
	known_unref(k);
	return NULL;
}

static void note_use(struct mk_store *st, const struct mk_row *row)
{
	struct mk_value v[COLUMNS];

	if (mk_wall_ms() - row->v[USED].as.i < USED_MS)
		return;
	memcpy(v, row->v, sizeof v);
	v[USED] = mk_int(mk_wall_ms());
	/* A concurrent change of the row wins. */
	mk_cache_bypass(st, true);
	mk_put(st, &tokens, v, row->version);
	mk_cache_bypass(st, false);
}

/* MK_AUTH_UNKNOWN: the token has ended for good. */
static enum mk_auth_answer check_row(struct mk_store *st, const struct mk_value *v, struct known *k)
{
	struct mk_maker maker;
	int r;

	k->user_rights = rights_of(k->user);
	r = k->expires != 0 && k->expires <= mk_wall_ms() ? -MK_ENOENT : token_check(st, v, &maker);
	if (r < 0)
		return r == -MK_ENOENT ? MK_AUTH_UNKNOWN : r == -MK_EPERM ? MK_AUTH_NO : MK_AUTH_LATER;
	if (mk_jid_parsez(maker.name, &k->maker) == 0)
		k->maker_rights = rights_of(k->maker);
	return is_good(k) ? MK_AUTH_YES : MK_AUTH_NO;
}

static enum mk_auth_answer on_check(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
	struct mk_str text, struct mk_cmd_asker *out)
{
	enum mk_auth_answer answer;
	enum mk_store_status s;
	uint64_t ticket;
	struct known *k;
	struct mk_row row;
	struct token t;

	if (!token_read(a, text, &t))
		return MK_AUTH_UNKNOWN;
	ticket = mk_cache_ticket(i, CACHE, key_of(&t));
	struct mk_value key[] = { mk_text(t.domain), mk_textz(t.id) };
	s = mk_get(st, &tokens, key, &row);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
	if (row.v[DIGEST].as.b.n != HASH || !mk_equal_ct(row.v[DIGEST].as.b.p, t.hash, HASH) ||
	    (k = known_new(row.v)) == NULL)
		return MK_AUTH_UNKNOWN;
	answer = check_row(st, row.v, k);
	if (answer != MK_AUTH_YES) {
		known_unref(k);
		return answer == MK_AUTH_UNKNOWN ? MK_AUTH_NO : answer;
	}
	tell(k, a, out);
	note_use(st, &row);
	if (!mk_cache_put(i, CACHE, key_of(&t), k,
	                  sizeof *k + strlen(k->name) + mk_strz(k->commands).n, ticket))
		known_unref(k);
	return answer;
}

static enum mk_auth_answer on_check_name(struct mk_inst *, struct mk_store *st, struct mk_str domain,
	const char *name)
{
	enum mk_auth_answer answer;
	enum mk_store_status s;
	struct known *k;
	struct mk_row row;

	if (strncmp(name, PREFIX, strlen(PREFIX)) != 0 || strlen(name) < strlen(PREFIX) + ID)
		return MK_AUTH_UNKNOWN;
	struct mk_value key[] = { mk_text(domain), mk_text((struct mk_str){ name + strlen(PREFIX), ID }) };
	s = mk_get(st, &tokens, key, &row);
	if (s == MK_STORE_NOTFOUND) {
		key[DOMAIN] = mk_textz("");
		s = mk_get(st, &tokens, key, &row);
	}
	if (s != MK_STORE_OK || (k = known_new(row.v)) == NULL)
		return s <= MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : MK_AUTH_LATER;
	answer = check_row(st, row.v, k);
	known_unref(k);
	return answer;
}

/* ---- the plugin ------------------------------------------------------------------------------- */

/* An entry also depends on the records of its user and its maker. */
static void on_changed(struct mk_inst *i, const struct mk_rights_change *)
{
	mk_cache_remove(i, CACHE, MK_STR_NONE);
}

static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, tokens_revoke };
static const struct mk_bearer_svc bearer = { sizeof bearer, on_known, on_check, on_check_name };

static int start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &tokens, NULL };
	/* A row's key is the token's id, and not its hash. */
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.flags = MK_CACHE_SHARED | MK_CACHE_FORGET_ALL, .max_bytes = 1 << 20, .max_age_ms = 60 * 1000,
		.free = known_unref, .copy = known_ref, .tables = cached };
	/* Makers come first, because they are found by their tokens. */
	static const struct mk_move_table own[] = { { sizeof *own, &makers, NULL, false, maker_is_for },
		{ sizeof *own, &tokens, "user", false, NULL } };
	static const struct mk_token_ends_svc ends = { sizeof ends, end_ms };
	int r = mk_service_offer(i, "bearer", 1, &bearer);

	if (r == 0)
		r = mk_service_offer(i, MK_TOKEN_ENDS, 1, &ends);
	for (int k = 0; r == 0 && k < 2; k++)
		r = mk_move_table_add(&own[k]);
	if (r == 0)
		r = mk_cache_add(i, &cache);
	if (r == 0)
		r = mk_cluster_every(i, EXPIRE_MS, tokens_expire);
	return r < 0 ? r : mk_rights_watch(i, &watcher);
}

static const char *const gives[] = { MK_GIVES_ACCOUNT_FEATURE("api_tokens"), NULL };

MK_PLUGIN(api_token, "api-token", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Tokens for programs that use the server over HTTP.", .license = "BSD-2-Clause",
	.gives = gives,
	.tables = tables, .commands = token_commands, .start = start)
