/*
 * fast.h - what the files of this plugin share
 */
#ifndef AUTH_FAST_H
#define AUTH_FAST_H

#include <stdio.h>

#include <meerkat/account.h>
#include <meerkat/credential.h>
#include <meerkat/plugin.h>

#define NS_FAST     "urn:xmpp:fast:0"
#define SEED_LEN    16
#define CLIENT_SIZE 32                 /* characters of a client's name in rows */
#define TOKEN_SIZE  48                 /* base64 of 32 bytes, and its end       */
#define CLIENTS_MAX 100                /* rows per account; the oldest is evicted */

struct conf { int64_t lifetime, rotation, max_login_age; };

extern const struct mk_table fast_tokens;
/* The columns of one token. A row has two such groups, starting at CURRENT and at NEXT. */
enum { SEED, MECHANISM, MADE, EXPIRES, COUNT, PLACE };
enum { CLIENT = 2, SOFTWARE, DEVICE, USED, CURRENT, NEXT = CURRENT + PLACE, GENERATION = NEXT + PLACE,
	CREDENTIAL, REAL_LOGIN, COLUMNS };

/* Whether the tokens of a row have ended with a password, or with the account. */
bool fast_has_ended(const struct mk_value *row, const struct mk_account_record *record);

/* Revokes all tokens of an account. *n gets the number of clients. In a job. */
enum mk_store_status fast_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	uint64_t *n);

void client_name(const char *id, char out[CLIENT_SIZE + 1]);

/* imported.c */
extern const struct mk_table fast_revocations;
/* Decrypts a seed that is longer than SEED_LEN. False: it was made with a key that has ended. */
bool imported_token(const struct mk_jid *user, struct mk_str seed, char out[TOKEN_SIZE]);
/* Before a revocation, so that no later import undoes it. In a job. */
enum mk_store_status revocation_note(struct mk_store *st, const struct mk_jid *user);
int imported_start(struct mk_inst *i);

/* mac.c */
enum ht_hash { HT_SHA256, HT_SHA384, HT_SHA512, HT_SHA3_256, HT_SHA3_384, HT_SHA3_512 };
size_t ht_mac_len(enum ht_hash h);
/* HMAC with a token of at most 64 bytes as its key. False: GnuTLS lacks the hash. */
bool ht_mac(enum ht_hash h, struct mk_str token, struct mk_str text, uint8_t out[64]);

/* commands.c */
extern const struct mk_command *const fast_commands[];

#endif
