/*
 * oidc/oidc.h - what the files of the plugin oidc share
 *
 * Functions run in jobs unless they say otherwise. Texts that they return are in the arena or store given.
 */
#ifndef OIDC_H
#define OIDC_H

#include <meerkat/backoff.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/svc/http.h>
#include <pthread.h>

#include "../../plugins/lib/credentials/claims.h"
#include "../../plugins/lib/jwt/key_cache.h"

#define CALLBACK_PATH "/oidc/callback"
#define SUBJECT_MAX 255 /* OpenID Connect Core 2 */
#define MINUTE_MS INT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define ROUND_MS (5 * MINUTE_MS)
/* Leaves time to wait for a round, and for the round itself, within an hour. */
#define REFRESH_MS (40 * MINUTE_MS)
/* Longer than a round, so that after a failure the next round begins with other people. */
#define RETRY_MS (9 * MINUTE_MS)
#define DELAY_MAX_MS (24 * HOUR_MS) /* between two tries of a refused token */
#define GRACE_MS (24 * HOUR_MS)     /* of STATE_LAPSED */
#define AUTO "auto"                 /* a setting that follows the provider's metadata */

enum { WORKSPACE_AUTO, WORKSPACE_YES, WORKSPACE_NO };

struct conf {
	const char *issuer, *client_id, *client_secret, *redirect_url, *label, *scope, *username_key;
	const char *groups_key, *ca_file;
	struct mk_conf_list groups, domains;
	int64_t login_lifetime, token_lifetime, timeout;
	int google_workspace;
	bool link_existing, parallel_tokens;
};

struct oidc {
	struct key_cache *keys; /* their metadata is a struct provider */
	struct mk_breaker *log_limit;
	int64_t started_ms, restored_ms;
	_Atomic mk_usec paused_until;   /* the provider has asked for fewer requests */
	_Atomic bool has_seen_userinfo; /* that names somebody */
	pthread_mutex_t lock;
	char *last_refusal; /* under the lock; NULL if the last login has succeeded */
};

enum { M_LOGINS, M_REFUSED, M_REFRESHES, M_FAILURES };

/* Why somebody can't log in. The pages have a text for each code; reason is for the operator. */
struct refusal {
	const char *code, *reason;
};
#define ACCEPTED ((struct refusal){ NULL, NULL })
#define INVALID(reason) ((struct refusal){ "invalid", reason })
#define UNAVAILABLE(reason) ((struct refusal){ "unavailable", reason })
#define NO_STORAGE UNAVAILABLE("storage does not answer")
#define NO_PROVIDER UNAVAILABLE("the provider's metadata and keys can't be read")
#define NOT_A_MEMBER "not-a-member"

/* ---- seal.c; any thread ---- */

/* Encrypts a text, so that only this server can read it, and only for the same purpose. "": it has failed. */
const char *seal(struct mk_arena *a, const char *purpose, struct mk_str text);
/* NULL: it is not ours. */
const char *unseal(struct mk_arena *a, const char *purpose, struct mk_str sealed);

/* ---- provider.c ---- */

struct provider {
	const char *authorization_url, *token_url;
	const char *userinfo_url; /* or NULL */
	const char *scope;        /* to ask for */
	bool is_google, lacks_username;
	bool is_workspace; /* google_workspace applies */
	bool wants_secret_in_body;
	bool names_issuer; /* RFC 9207 */
};

/* As mk_url_check, but only loopback and the host of an http:// issuer may do without TLS. issuer may be
 * NULL. Any thread. */
const char *url_fault(const char *url, const char *issuer);
key_cache_read_fn provider_read;
/* From the cache. NULL: the provider is down. */
const struct provider *provider_get(struct mk_inst *i, struct mk_arena *a);
struct mk_http_client_request *provider_token_request(struct mk_arena *a, const struct conf *c,
	const struct provider *p, const char *form);
/* Returns NULL after a success, or else the reason. *out is any JSON of the response, for mk_json_free. */
const char *provider_parse(struct mk_arena *a, const struct mk_http_client_response *res,
	struct mk_json **out);
/* access_token may be NULL. */
struct mk_http_client_request *provider_get_request(struct mk_arena *a, const struct conf *c, const char *url,
	const char *access_token);
/* Tries the provider and our credentials, past the cache. Returns NULL, or what is wrong. */
const char *provider_try(struct mk_inst *i, struct mk_arena *a, const struct conf *c, struct mk_str domain,
	bool *is_google_out);

/* ---- identity.c ---- */

struct identity {
	struct mk_json *tokens;   /* the response of the token endpoint */
	struct mk_json *claims;   /* of its ID token */
	struct mk_json *userinfo; /* NULL until it is needed */
	const char *subject;
	struct refusal no_userinfo; /* why the request for it has failed */
};

enum userinfo { USERINFO_FAILED, USERINFO_NAMED, USERINFO_DENIED /* refused, or without any name */ };

/* Reads a response of the userinfo endpoint into id. */
enum userinfo identity_take_userinfo(struct mk_arena *a, const struct conf *c, struct identity *id,
	const struct mk_http_client_response *res);
/* Whether that endpoint names her. It is asked only once. */
bool identity_is_named(struct mk_inst *i, struct mk_arena *a, struct identity *id);
/* Checks the ID token in id->tokens. After a refresh, id->subject is set, and nonce is NULL. */
struct refusal identity_verify(struct mk_inst *i, struct mk_arena *a, struct identity *id, const char *nonce);
/* *claims_out: those of the ID token if they have key, or else those of the userinfo endpoint. */
struct refusal identity_find(struct mk_inst *i, struct mk_arena *a, struct identity *id, const char *key,
	const struct mk_json **claims_out);
struct refusal identity_check_groups(struct mk_inst *i, struct mk_arena *a, struct identity *id);
/* A claim of the ID token that is a time, in ms by the provider's clock; 0: there is none. */
int64_t identity_time(const struct identity *id, const char *key);
void identity_fini(struct identity *id);

/* ---- people.c ---- */

enum {
	C_DOMAIN,
	C_USER,
	C_ISSUER,
	C_SUBJECT,
	C_STATE,
	C_TOKEN,
	C_ISSUED,
	C_CONFIRMED,
	C_DUE,
	C_FACTS,
	C_NOTED,
	C_LAPSED,
	C_DOUBT,
	C_REFUSALS,
	C_ENDS,
	COLUMNS
};
/* These numbers are stored. */
enum state {
	STATE_LINKED, /* has not logged in yet */
	STATE_ACTIVE,
	STATE_REVOKED, /* the provider has refused her */
	STATE_EXPIRED, /* she has to log in again */
	STATE_NOT_A_MEMBER,
	STATE_LAPSED, /* stored as STATE_ACTIVE with C_LAPSED, because 0.2.0 would suspend her */
	STATES,
};
/* What may be wrong with the stored token. */
enum doubt {
	DOUBT_NONE,
	DOUBT_OUTAGE,  /* its renewal has failed, or this server was down */
	DOUBT_USED,    /* the provider may have replaced it */
	DOUBT_USELESS, /* it has lapsed. It stays, or 0.2.0 would give her login_lifetime. */
};
/* What the provider has sent. */
enum fact { FACT_LOGIN = 1, FACT_USERINFO = 2, FACT_NO_AUTH_TIME = 4 };

/* A copy of a row, which borrows its texts. */
struct person {
	struct mk_value v[COLUMNS];
	uint64_t version;
	enum state state; /* counts in the place of C_STATE */
};
extern const struct mk_table people;

int people_start(struct mk_inst *i);
struct person person_of(const struct mk_row *row);
/* Only if the row is unchanged. Another write needs person_reread first. */
enum mk_store_status person_put(struct mk_store *st, struct person *p);
/* MK_STORE_CONFLICT: somebody has replaced the token meanwhile. */
enum mk_store_status person_reread(struct mk_store *st, struct person *p);
enum mk_store_status person_get(struct mk_store *st, const struct mk_jid *user, struct mk_row *row_out);
/* The account of a subject of c->issuer, as a reference. 0, -MK_ENOENT, or an error of storage. */
int person_find(struct mk_store *st, const struct conf *c, struct mk_str domain, const char *subject,
	struct mk_jid **user_out);
/* A reference, or NULL if the row is damaged. */
struct mk_jid *person_account(const struct mk_value *row);
/* The refresh token, or NULL if there is none that c->issuer may get. */
const char *person_token(struct mk_arena *a, const struct conf *c, const struct mk_value *row);
/* Notes a success of the token endpoint. If tokens is NULL or has no refresh token, the stored one stays. */
void person_confirm(struct mk_arena *a, const struct conf *c, struct person *p, const struct mk_json *tokens);

/* ---- states.c ---- */

enum event {
	EVENT_NO_ANSWER,
	EVENT_CONFIRMED,
	EVENT_NO_GROUP,
	EVENT_LAPSE,    /* the token is refused for its age */
	EVENT_OUTDATED, /* it is refused, and the fault may be ours */
	EVENT_REFUSAL,
	EVENT_TIME_IS_UP,
	EVENTS,
};

const char *state_name(enum state state);
enum state state_after(enum state state, enum event event);
bool state_time_is_up(const struct conf *c, const struct person *p, bool has_token);
/* Stores p in its next state, and acts on that, unless its row has changed. 0 or -MK_EAGAIN. */
int state_change(struct mk_inst *i, struct mk_store *st, struct person *p, enum event event, const char *why);

/* ---- renewal.c ---- */

/* What the provider says of a refusal. */
enum cause { CAUSE_UNKNOWN, CAUSE_PERSON, CAUSE_LOGOUT /* or a token that was used before */, CAUSE_AGE };

struct renewal {
	struct person person;
	const char *token;
	enum doubt doubt; /* before the request */
	/* of the answer */
	enum event event;
	enum cause cause;
	const char *why;
	struct identity id; /* has tokens after a success */
};

enum doubt renewal_doubt(struct mk_inst *i, const struct person *p);
/* Whether an outage has kept the token unused for long enough to explain a lapse. */
bool renewal_was_prevented(const struct renewal *r);
/* Claims the row, because a provider may accept a token only once. NULL: it has changed, or storage fails. */
struct mk_http_client_request *renewal_begin(struct mk_inst *i, struct mk_store *st, const struct conf *c,
	const struct provider *provider, struct renewal *r);
void renewal_read(struct mk_arena *a, const struct conf *c, struct renewal *r,
	const struct mk_http_client_response *res);
/* Puts the new token, or the time of the next try, into p. */
void renewal_note(struct mk_arena *a, const struct conf *c, const struct renewal *r, struct person *p);

/* ---- name.c ---- */

struct refusal name_check_workspace(const struct conf *c, const struct identity *id, struct mk_str domain);
/* *user_out is a reference. *may_link_out: she may get an existing account of that name. */
struct refusal name_find(struct mk_inst *i, struct mk_arena *a, struct identity *id, struct mk_str domain,
	struct mk_jid **user_out, bool *may_link_out);

/* ---- account.c ---- */

/* Gives an account, which it creates if necessary, to a subject. expect: as for mk_put. 0 or -MK_E... */
int account_link(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *subject,
	uint64_t expect);

struct login {
	struct identity id;
	bool must_be_fresh, lacks_auth_time;
	bool is_fresh;       /* she has authenticated for this login; account_log_in may clear it */
	struct mk_jid *user; /* a reference; may be set even after a refusal */
};
/* Finds or creates the account, and records the login. */
struct refusal account_log_in(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct login *l);

/* ---- profile.c, refresh.c, login.c, health.c, commands.c ---- */

void profile_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct identity *id);
void refresh_round(struct mk_inst *i, struct mk_store *st);
int login_start(struct mk_inst *i);
const char *login_finish_url(struct mk_arena *a, const struct conf *c, const struct mk_jid *domain);
const char *login_start_url(struct mk_arena *a, const struct conf *c, const struct mk_jid *domain);
/* reason: why a person whom the provider has authenticated is refused, or NULL. */
void health_note_login(struct mk_inst *i, const char *reason);
extern const struct mk_checks oidc_checks;
extern const struct mk_command *const oidc_commands[];

#endif
