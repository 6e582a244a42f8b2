/*
 * account/inner.h - what the files of this folder share
 */
#ifndef MK_ACCOUNT_INNER_H
#define MK_ACCOUNT_INNER_H

#include "account/account.h"
#include "domain/domain.h"

/* account/secret.c. Any thread. */
const uint8_t *mk_secret_of_verifiers(void);   /* of this process           */

/*
 * account/cache.c. Any thread. The kinds of entries are the values of enum mk_hash (SCRAM
 * keys) and these.
 */
#define MK_CACHED_VERIFIER 0
#define MK_CACHED_PERSON   240         /* her source still has her (person_login.c) */
#define MK_CACHED_OUTSIDE_PASSWORD 241 /* an outside source has opened this internal account */
#define MK_CACHED_EXISTS   255         /* only that there is such a user    */
/* Copies at most `room` bytes of the entry to out. Returns their number, or 0 on a miss. */
size_t mk_login_cache_get(const struct mk_jid *u, unsigned kind, void *out, size_t room);
/* Take a ticket before asking a source. mk_login_cache_put drops a result whose ticket is older than
 * the last mk_account_forget. */
uint64_t mk_login_cache_ticket(const struct mk_jid *u);
void mk_login_cache_put(const struct mk_jid *u, unsigned kind, bool fake, const void *data,
	size_t n, uint64_t ticket);
/* The same for less than ten minutes. */
void mk_login_cache_put_for(const struct mk_jid *u, unsigned kind, const void *data, size_t n,
	uint64_t ticket, uint32_t seconds);
#define MK_CACHE_SECONDS 600u
/* Like mk_login_cache_put_for, for keys. A busy cache takes them only if u was seen before. */
void mk_login_cache_put_keys(const struct mk_jid *u, unsigned kind, bool fake, const void *data,
	size_t n, uint64_t ticket, uint32_t seconds);
/* Drops the cached keys after an uncached password was accepted, since the source may now have new
 * keys. The caller's result is newer, so its ticket stays valid. */
void mk_login_cache_forget_keys(const struct mk_jid *u, uint64_t *ticket);
/* Packs SCRAM keys into p for a cache entry, and returns the size. For fake keys, is_fake may hold the
 * answer that caused them. */
#define MK_PACKED_HEAD 6
#define MK_PACKED_MAX (MK_PACKED_HEAD + MK_SCRAM_SALT_MAX + 64 + 64)
size_t mk_keys_pack(const struct mk_scram_long *k, uint8_t *p);
/* Derives a verifier from an accepted password. It is valid only in this process. False if the password
 * is too long. */
bool mk_verifier_make(const struct mk_jid *u, struct mk_str password, uint8_t out[32]);
#define MK_VERIFIER_LEN 24             /* so much of it is kept (RFC 2104 5) */

/* account/source.c. The dispatch of the host type of user's enabled domain, or of a domain
 * that may be disabled. NULL: there is no such domain. */
const struct mk_dispatch *mk_dispatch_of_user(const struct mk_jid *user);
const struct mk_dispatch *mk_dispatch_of_domain(struct mk_str domain);
#define MK_EACH_SOURCE(i, d) for (uint32_t i = 0; i < (d)->source_count; i++)
enum mk_question { MK_ASKS_OTHER, MK_ASKS_PLAIN, MK_ASKS_SCRAM, MK_ASKS_TOKEN, MK_ASKS_CERTIFICATE };
/* The index of the first source to ask: 0 or, for the first question after a move, the source that the
 * step has moved to. */
uint32_t mk_source_first(const struct mk_dispatch *d, enum mk_question q, bool *moved);
/* MK_AUTH_YES: the source may be asked, and mk_source_leave follows. MK_AUTH_LATER,
 * MK_AUTH_ELSEWHERE: it may not. */
enum mk_auth_answer mk_source_enter(struct mk_inst *i, enum mk_question q);
void mk_source_leave(struct mk_inst *i);
/* Instead of that, on the source's own thread, for a job of another pool that has entered it. */
void mk_source_leave_as_guest(struct mk_inst *i);


/* account/account.c. Sets what mk_account_heard returns on this thread. */
void mk_account_hears(enum mk_auth_answer a);
/* As mk_account_exists, by the sources of d. */
enum mk_auth_answer mk_account_exists_in(const struct mk_dispatch *d, struct mk_store *st,
	const struct mk_jid *user);

/* account/admin.c. Runs the stored handlers of a hook whose event is a struct mk_ev_account. Jobs only. */
void mk_account_notify(const struct mk_dispatch *d, enum mk_hook hook, struct mk_store *st,
	const struct mk_jid *user);

/* ---- invalidate.c: on all nodes --------------------------------------------------- */

/* Reports that the account's credentials were changed or removed. */
void mk_account_changed(const struct mk_jid *user);
/* Ends its sessions and logins; see struct mk_account_change. Any thread but a worker. */
void mk_account_end_all(const struct mk_jid *user, const char *condition, const char *text,
	struct mk_stanza *last);
/* The same of n users, on this node only. */
void mk_account_end_here(struct mk_jid *const *user, size_t n, const char *condition, const char *text,
	struct mk_stanza *last);
/* Whether the session outlasts an ending with this text, which may be NULL. On its worker. */
struct mk_session;
bool mk_ending_spares(const char *text, const struct mk_session *s);
/* Has plugins forget what is in memory: here before it returns, and soon on other nodes. Jobs only. */
void mk_account_removed(const struct mk_jid *user);
/* suspend.c: lifts a suspension in the memory of all nodes. */
void mk_suspended_end(const struct mk_jid *user);
/* On the account's worker: a time by which the ending with this id had happened, or INT64_MAX. */
int64_t mk_account_end_heard_ms(const struct mk_jid *user, int64_t id);
/* Add and lift a suspension in this node's memory. */
void mk_suspended_add(const struct mk_jid *user, int64_t since_ms, struct mk_str reason);
void mk_suspended_forget(const struct mk_jid *user);
/* Adds or lifts the user's suspension in memory to match storage. 0 or -MK_EAGAIN. */
int mk_suspended_reload(struct mk_store *st, const struct mk_jid *user);

#endif
