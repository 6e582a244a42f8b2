/*
 * meerkat/auth.h - SASL mechanisms and credential sources
 *
 * A mechanism plugin calls mk_mech_add from start(); a source plugin calls
 * mk_source_add. The host type's `auth: [internal, ldap]` gives the order in
 * which sources are asked.
 */
#ifndef MK_AUTH_H
#define MK_AUTH_H

#include <meerkat/conf.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* ---- credential sources -------------------------------------------------------- */

enum mk_hash {
	MK_SHA1 = 1, MK_SHA224, MK_SHA256, MK_SHA384, MK_SHA512,
	MK_HASH_LAST_
};
MK_API const char *mk_hash_name(enum mk_hash h);        /* "SHA-256"        */
MK_API size_t mk_hash_len(enum mk_hash h);              /* bytes; <= 64     */
MK_API void mk_hash_digest(enum mk_hash h, const void *p, size_t n, void *out);
MK_API void mk_hmac(enum mk_hash h, const void *key, size_t key_n,
	const void *p, size_t n, void *out);
/* A key that only this server has, 32 bytes: the same after each start and on all nodes
 * of a cluster, and another one for each purpose. Not in load() or start(). Any thread. */
MK_API void mk_server_key(const char *purpose, uint8_t key_out[32]);
/* Slow on purpose: jobs only. */
MK_API void mk_pbkdf2(enum mk_hash h, struct mk_str password, const void *salt,
	size_t salt_n, unsigned iterations, void *out);

struct mk_scram_keys {
	uint8_t hash;                  /* enum mk_hash                          */
	uint8_t salt_n;
	uint8_t is_fake;               /* mk_scram_fake's: fits no password     */
	uint32_t iterations;
	uint8_t salt[32], stored_key[64], server_key[64];
};
/* Derives keys (RFC 5802 3); password prepared by SASLprep. Jobs only. */
MK_API void mk_scram_derive(enum mk_hash h, struct mk_str password,
	const void *salt, size_t salt_n, unsigned iterations, struct mk_scram_keys *out);

/* The second half of it: stored_key and server_key of SaltedPassword, which has as many
 * bytes as keys->hash. Any thread. */
MK_API void mk_scram_finish(const void *salted, struct mk_scram_keys *keys);

/* Keys of several hashes as one value, for a source's table. MK_SCRAM_HASHES: the
 * range of a setting that names hashes. */
#define MK_SCRAM_HASHES "SHA-1|SHA-224|SHA-256|SHA-384|SHA-512"
#define MK_SCRAM_KEYS_MAX (1 + 5 * (6 + 32 + 64 + 64))
/* Bits by enum mk_hash of the hashes named. Any thread. */
MK_API uint32_t mk_scram_hashes(const struct mk_conf_list *names);
/* Of a password (prepared by mk_saslprep) for each of the hashes, with salts of their
 * own: how many bytes of out, which is the caller's to wipe. Jobs only. */
MK_API size_t mk_scram_keys_make(uint32_t hashes, unsigned iterations,
	struct mk_str password, uint8_t out[MK_SCRAM_KEYS_MAX]);
/* A value with the keys of one more hash behind it; how many bytes of out, which is the
 * caller's to wipe. -MK_EINVAL: the value is damaged; -MK_EEXIST: it has keys of that hash. */
MK_API int mk_scram_keys_add(struct mk_str value, const struct mk_scram_keys *keys,
	uint8_t out[MK_SCRAM_KEYS_MAX]);
/* 1 found, 0 not among them, -MK_EINVAL: the value is damaged. Any thread. */
MK_API int mk_scram_keys_find(struct mk_str value, enum mk_hash want,
	struct mk_scram_keys *out);

/*
 * Keys that other servers have made may have a longer salt than fits into struct mk_scram_keys.
 * Functions without "long" say that there are no such keys.
 */
#define MK_SCRAM_SALT_MAX 128
struct mk_scram_long {
	struct mk_scram_keys keys;     /* salt_n counts the whole salt; salt has no more than its beginning */
	uint8_t salt[MK_SCRAM_SALT_MAX];
};
MK_API int mk_scram_keys_add_long(struct mk_str value, const struct mk_scram_long *keys,
	uint8_t out[MK_SCRAM_KEYS_MAX]);
MK_API int mk_scram_keys_find_long(struct mk_str value, enum mk_hash want, struct mk_scram_long *out);

#define MK_PASSWORD_MAX 1024   /* bytes, before and after preparation     */
/* RFC 4013 for a password; *out is arena memory, or in itself where nothing
 * changes, and may be empty. -MK_EINVAL for what it prohibits, for what is no
 * UTF-8, and for what is longer than MK_PASSWORD_MAX. Any thread. */
MK_API int mk_saslprep(struct mk_arena *a, struct mk_str in, struct mk_str *out);

enum mk_auth_answer {
	MK_AUTH_YES = 1,
	MK_AUTH_NO,                    /* this source knows the user, and no    */
	MK_AUTH_UNKNOWN,               /* not mine: ask the next source         */
	MK_AUTH_LATER,                 /* away: temporary-auth-failure          */
	/* Of mk_account_plain, _scram, _token and _certificate in a step_stored, never of a
	 * source: to be asked on a source's own threads. Return MK_SASL_JOB, and
	 * step_stored is called there, with the same data. */
	MK_AUTH_ELSEWHERE,
};

/* An account that comes from another server. */
struct mk_source_account {
	const struct mk_jid *user;     /* bare                                  */
	/* As mk_scram_keys_make has them. Without any, nobody can log in yet. */
	struct mk_str keys;
	int result;                    /* 0, or -MK_EEXIST: it was here, and stays as it is */
};

struct mk_person;              /* meerkat/person.h                         */

/* All in jobs. user is a bare JID. A function that is NULL is not offered. */
struct mk_source {
	uint32_t size;
	const char *name;              /* as in `auth: [name]`                  */
	enum mk_auth_answer (*exists)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user);
	/* MK_AUTH_NO: there is the user, but no keys of this hash. */
	enum mk_auth_answer (*scram)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user, enum mk_hash h, struct mk_scram_keys *out);
	/* password is prepared by mk_saslprep, and not empty; as in set_password.
	 * A source without it has its scram keys used. */
	enum mk_auth_answer (*plain)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user, struct mk_str password);
	/* Creates (create) or changes; -MK_EEXIST, -MK_ENOENT, -MK_EIO. */
	int (*set_password)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user, struct mk_str password, bool create);
	/* It may return 1: the account may go, but this source stores nothing of it. Later sources
	 * are then asked too. */
	int (*remove)(struct mk_inst *, struct mk_store *, const struct mk_jid *user);
	/* Users of a domain after a name, in order; rows in the job's arena. */
	int (*list)(struct mk_inst *, struct mk_store *, struct mk_str domain,
		struct mk_str after, uint32_t limit, struct mk_str **users_out);
	int (*count)(struct mk_inst *, struct mk_store *, struct mk_str domain,
		uint64_t *count_out);
	/* Whether it holds SCRAM keys of this hash for its users, so that the
	 * mechanism may be offered. Any thread. */
	bool (*has_scram)(struct mk_inst *, enum mk_hash h);
	/* Iterations of the keys that a new user would get: those of users who do
	 * not exist look the same (S-08). Any thread; NULL = MK_SCRAM_ITERATIONS. */
	unsigned (*iterations)(struct mk_inst *, enum mk_hash h);
	/*
	 * For a source that waits for something other than storage: how many
	 * threads of its own it gets, asked once by mk_source_add; NULL or 0: none.
	 * Logins wait for these, and all jobs of the instance run there, so that no
	 * other thread stands still with it. From other jobs (does the user exist?)
	 * two calls at a time are let through, the rest gets MK_AUTH_LATER after a
	 * moment; that a user exists is remembered for some minutes. Each call must
	 * still end in bounded time.
	 */
	unsigned (*threads)(struct mk_inst *);
	/*
	 * For a source whose users' passwords may be kept as they were typed, as in a
	 * directory; it is called instead of plain. typed: as the client sent it, neither
	 * empty nor longer than MK_PASSWORD_MAX. prepared: by mk_saslprep, or empty if
	 * that prohibits it.
	 */
	enum mk_auth_answer (*plain_typed)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user, struct mk_str typed, struct mk_str prepared);
	/* Keeps keys of one more hash for a user who has none of it, beside those that there
	 * are (XEP-0480). -MK_ENOENT: no such user; -MK_EEXIST: there are some; -MK_EAGAIN, -MK_EIO. */
	int (*add_keys)(struct mk_inst *, struct mk_store *, const struct mk_jid *user,
		const struct mk_scram_keys *keys);
	/* With plain_typed: the longest password that it takes, for tokens; at most
	 * MK_TOKEN_MAX. 0: MK_PASSWORD_MAX. A user of another source has no such password. */
	uint32_t password_max;
	uint32_t flags;                /* enum mk_source_flag                   */
	/* Whose token this is, for mechanisms in which only the token tells that. The user is of
	 * domain; *user_out is the caller's reference. MK_AUTH_UNKNOWN: none of ours. */
	enum mk_auth_answer (*token)(struct mk_inst *, struct mk_store *, struct mk_str domain,
		struct mk_str token, struct mk_jid **user_out);
	/* Whether this is a certificate of the user (DER). Who shows it has its key. */
	enum mk_auth_answer (*certificate)(struct mk_inst *, struct mk_store *,
		const struct mk_jid *user, struct mk_str der);
	/* Called instead of scram: all keys of a user, as mk_scram_keys_make has them, in the job's
	 * arena. Only what a source tells in this way is exported with accounts. */
	enum mk_auth_answer (*keys)(struct mk_inst *, struct mk_store *, const struct mk_jid *user,
		struct mk_str *value_out);
	/* Creates n accounts (at most 1000) of one domain, all or none, and sets their results.
	 * replace: those that are here get the new keys. -MK_EAGAIN, -MK_EIO. */
	int (*add_accounts)(struct mk_inst *, struct mk_store *, struct mk_source_account *accounts,
		uint32_t n, bool replace);
	/* Fills in the present state of n people of one domain (meerkat/person.h). Returns 0, or
	 * -MK_EAGAIN during an outage. */
	int (*states)(struct mk_inst *, struct mk_store *, struct mk_person *const *people, uint32_t n);
};
enum mk_source_flag {
	/* To check a password takes no time worth speaking of, and as much for users who do not
	 * exist: no password is hashed to hide that, and limits.password_hashes does not count. */
	MK_SOURCE_LIGHT = 1,
	/* Its accounts change only through this server, so nobody leaves unnoticed. */
	MK_SOURCE_INTERNAL = 2,
};
/* Also a flag: its entries may be links to the accounts of other sources. Its `remove` is called
 * last, and only if no other source has refused or failed. */
#define MK_SOURCE_LINKS 4
#define MK_TOKEN_MAX 65536     /* bytes; limits.preauth_stanza is lower by default */
#define MK_SCRAM_ITERATIONS 10000
MK_API int mk_source_add(struct mk_inst *i, const struct mk_source *s);

/*
 * Users of an enabled or disabled domain by name, after a name, of all sources that can list;
 * in the order of bytes, each once. How many; names in the job's arena. -MK_ENOENT: no such domain;
 * -MK_EPERM: no source can; -MK_EAGAIN, -MK_EIO. Jobs only.
 */
MK_API int mk_account_list(struct mk_store *st, struct mk_str domain, struct mk_str after, uint32_t limit,
	struct mk_str **users_out);
/* Of all sources that can count, added up. Errors as above. */
MK_API int mk_account_count(struct mk_store *st, struct mk_str domain, uint64_t *count_out);

/* The host type's sources in their order. Jobs only. */
MK_API enum mk_auth_answer mk_account_exists(struct mk_store *st,
	const struct mk_jid *user);
MK_API enum mk_auth_answer mk_account_scram(struct mk_store *st,
	const struct mk_jid *user, enum mk_hash h, struct mk_scram_keys *out);
/* After MK_AUTH_NO or _UNKNOWN, *out has fake keys with the salt that the challenge needs. */
MK_API enum mk_auth_answer mk_account_scram_long(struct mk_store *st,
	const struct mk_jid *user, enum mk_hash h, struct mk_scram_long *out);
/* Returning users are checked against a verifier in memory first. Users who do
 * not exist cost what others do; MK_AUTH_LATER also when the node hashes as
 * many passwords as it may (limits.password_hashes). password: as the client sent it,
 * or prepared by mk_saslprep. */
MK_API MK_MUST_USE enum mk_auth_answer mk_account_plain(struct mk_store *st,
	const struct mk_jid *user, struct mk_str password);
/* Of a source within plain or plain_typed: a right password is remembered for so many ms, 0 for
 * not at all, and ten minutes at most. Also within scram or keys, for any answer. */
MK_API void mk_account_remember(int64_t ms);
/* Whose token this is, by the first source that knows it. *user_out is the caller's
 * reference, with MK_AUTH_YES alone. Nothing is remembered. */
MK_API MK_MUST_USE enum mk_auth_answer mk_account_token(struct mk_store *st, struct mk_str domain,
	struct mk_str token, struct mk_jid **user_out);
/* Whether some source says that the user has this certificate (DER). */
MK_API MK_MUST_USE enum mk_auth_answer mk_account_certificate(struct mk_store *st, const struct mk_jid *user,
	struct mk_str der);
/* By the first source that can; what was cached is forgotten. password is
 * prepared here. -MK_EINVAL: an empty or prohibited one; -MK_EEXIST (create):
 * some source has the user; -MK_ENOENT: no such user, or no such domain that
 * is enabled; -MK_EPERM: no source can; -MK_EAGAIN, -MK_EIO. */
MK_API int mk_account_set_password(struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create);
/* 0 if that could create the account now, or else its error. It writes nothing, so it does not
 * learn of a name that another region has reserved. */
MK_API int mk_account_could_create(struct mk_store *st, const struct mk_jid *user, struct mk_str password);
/* Login ends first, then the account's sessions; then account_removed runs (its
 * rows are still there to read), then its tables are erased. The latter also
 * for a user whom no source knows (-MK_ENOENT then), so that it can be repeated
 * after -MK_EIO. -MK_EPERM: the source that has the user can't remove. */
MK_API int mk_account_remove(struct mk_store *st, const struct mk_jid *user);
/* The same; of the sessions, the one that last (a stanza of the caller's own; open
 * or sealed, borrowed) is to gets it before it ends: the answer to who asked for
 * this. Not sent if login could not be ended. */
MK_API int mk_account_remove_saying(struct mk_store *st, const struct mk_jid *user,
	struct mk_stanza *last);
/*
 * Suspending: the user can't log in (<account-disabled/>, with reason, which
 * may be NULL), and the sessions end. All that is stored stays, and messages are kept as
 * for anybody who is offline. -MK_ENOENT: no such account, or, to resume, it is not
 * suspended; -MK_EAGAIN, -MK_EIO. Jobs only.
 */
MK_API int mk_account_suspend(struct mk_store *st, const struct mk_jid *user,
	const char *reason);
MK_API int mk_account_resume(struct mk_store *st, const struct mk_jid *user);
/* Any thread. */
MK_API MK_MUST_USE bool mk_account_is_suspended(const struct mk_jid *user);
/* Without storage, from what is cached; false if it isn't. Any worker. For a
 * user whom mk_account_scram did not find it gives mk_scram_fake's, so that
 * the next attempt tells no more than the first. */
MK_API bool mk_account_scram_long_cached(const struct mk_jid *user, enum mk_hash h,
	struct mk_scram_long *out);
/* 1 yes, 0 unknown (ask in a job). password as above. Any thread. */
MK_API MK_MUST_USE int mk_account_plain_cached(const struct mk_jid *user, struct mk_str password);
/* Keys that look like a user's and are the same each time, for users who do
 * not exist (S-08). Any thread. */
MK_API void mk_scram_fake(const struct mk_jid *user, enum mk_hash h,
	struct mk_scram_keys *out);

/* ---- mechanisms ---------------------------------------------------------------- */

struct mk_sasl;                /* one exchange on one stream               */

enum mk_sasl_result {
	MK_SASL_CONTINUE = 1,          /* challenge set by mk_sasl_say          */
	MK_SASL_OK,                    /* mk_sasl_user was set                  */
	MK_SASL_FAIL,                  /* mk_sasl_fail was called               */
	MK_SASL_JOB,                   /* call step_stored with the same data   */
};
enum mk_mech_flag {
	MK_MECH_PLAINTEXT = 1,         /* sends the password: only under TLS    */
	MK_MECH_BINDING = 2,           /* needs a channel binding (-PLUS)       */
	MK_MECH_ANONYMOUS = 4,         /* only where the host type asks for it  */
	MK_MECH_SCRAM = 8,             /* offered if a source has keys of hash  */
	/* Of SASL2 alone. It is announced within the plugin's MK_INLINE_MECHANISMS
	 * (session.h), not among the mechanisms. */
	MK_MECH_INLINE = 16,
	/* Offered on streams whose client has shown a certificate. */
	MK_MECH_CERTIFICATE = 32,
};
struct mk_mech {
	uint32_t size, flags;
	const char *name;              /* "SCRAM-SHA-256-PLUS"                  */
	int strength;                  /* higher is offered first               */
	uint8_t hash;                  /* with MK_MECH_SCRAM                    */
	uint32_t state_bytes;          /* of the exchange, zeroed               */
	/* At the stream's worker. first: initial-response, or data of the first
	 * response; has_data is false for a missing initial response. data lives until
	 * a step says MK_SASL_OK or MK_SASL_FAIL; it is wiped then. */
	enum mk_sasl_result (*step)(struct mk_inst *, struct mk_sasl *,
		struct mk_str data, bool has_data);
	/* In a job. MK_SASL_JOB: after MK_AUTH_ELSEWHERE only. */
	enum mk_sasl_result (*step_stored)(struct mk_inst *, struct mk_sasl *,
		struct mk_str data, struct mk_store *st);
	/* With MK_MECH_INLINE and MK_MECH_BINDING: the type of its binding, without
	 * which it is not announced. */
	const char *binding;
	/* The state (mk_sasl_state) is about to go, however the exchange has ended. May be NULL.
	 * Any worker. */
	void (*end)(struct mk_inst *, void *state);
};
MK_API int mk_mech_add(struct mk_inst *i, const struct mk_mech *m);

MK_API void *mk_sasl_state(struct mk_sasl *x);
/* Wiped when the exchange ends, as is mk_sasl_state. */
MK_API struct mk_arena *mk_sasl_arena(struct mk_sasl *x);
MK_API struct mk_str mk_sasl_domain(const struct mk_sasl *x);
/* The challenge, or additional data with success; copied. */
MK_API void mk_sasl_say(struct mk_sasl *x, struct mk_str data);
/* Sets who it is; -MK_EJID if local can't be a localpart. */
MK_API int mk_sasl_user(struct mk_sasl *x, const struct mk_jid *bare);
/* Whom a client says it is, before that is known to be true: for the log of logins that fail. */
MK_API void mk_sasl_claim(struct mk_sasl *x, const struct mk_jid *bare);
/* Condition of RFC 6120 6.5: "not-authorized", "malformed-request" ... */
MK_API enum mk_sasl_result mk_sasl_fail(struct mk_sasl *x, const char *condition);
/*
 * Channel binding data of a type ("tls-exporter", "tls-server-end-point"), in
 * the exchange's arena; -MK_ENOENT if this stream has none of that type.
 */
MK_API int mk_sasl_binding(struct mk_sasl *x, const char *type, struct mk_str *out);
/* The client's certificate (DER) with at 0, then those of its issuers; borrowed from the
 * exchange. Nobody has looked at them yet, but the client has the key. -MK_ENOENT: no more. */
MK_API int mk_sasl_certificate(const struct mk_sasl *x, unsigned at, struct mk_str *der_out);
/* Whether a -PLUS mechanism was offered on this stream. */
MK_API bool mk_sasl_binding_offered(const struct mk_sasl *x);
/* What XEP-0474 hashes: mechanisms and channel bindings as offered, sorted and
 * joined as it demands. */
MK_API struct mk_str mk_sasl_offer_string(struct mk_sasl *x);
/* If the exchange succeeds, the stream has this text (mk_stream_noted in session.h) until it
 * has a session, and still in the hook session_open. Copied. */
MK_API void mk_sasl_note(struct mk_sasl *x, const char *name, const char *text);
/* The client's <authenticate/>; NULL if this is not SASL2. Lives as long as x. */
MK_API const struct mk_elem *mk_sasl_request(const struct mk_sasl *x);
/* An element that SASL2's <success/> will have, to be filled before the step returns. */
MK_API struct mk_elem *mk_sasl_answer(struct mk_sasl *x, const char *name, const char *xmlns);

MK_END_DECLS
#endif
