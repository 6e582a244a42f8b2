/*
 * api-token.h - what the files of the plugin share
 */
#ifndef API_TOKEN_H
#define API_TOKEN_H

#include <meerkat/account.h>
#include <meerkat/maker.h>
#include <meerkat/rights.h>

#define HASH 32                        /* bytes of SHA-256                      */
#define ID   (2 * 8)                   /* hex digits of the hash's first bytes  */

/* The table's columns. A token of an administrator of the whole server has the domain "". */
enum { DOMAIN, TOKEN_ID, DIGEST, USER, NAME, COMMANDS, ONLY_READS, MADE, EXPIRES, USED, GENERATION,
	MAKER_GENERATION, COLUMNS };
extern const struct mk_table tokens;

/* The stored form of a token. */
struct token { struct mk_str domain; uint8_t hash[HASH]; char id[ID + 1]; };

/* Creates a token, and returns its secret text, allocated in a. The caller must wipe that text. */
char *token_make(struct mk_arena *a, struct mk_str domain, struct token *out);

/* ---- check.c: in jobs. A token is its row. ---- */
/* For a new token: the value of GENERATION. 0 or -MK_EAGAIN. */
int token_generation(struct mk_store *st, const struct mk_value *token, struct mk_value *out);
/* Checks its owner and its maker, and returns as mk_maker_check. */
int token_check(struct mk_store *st, const struct mk_value *token, struct mk_maker *maker_out);
/* Whether it has expired or ended. It is then deleted, unless only the system clock says so. */
bool token_is_over(struct mk_store *st, const struct mk_value *token);
/* For mk_cluster_every: deletes the tokens that have expired. */
void tokens_expire(struct mk_inst *i, struct mk_store *st);

/* ---- maker.c: in jobs; 0 or -MK_E... A token is its row, or the key of that. ---- */
extern const struct mk_table makers;
int maker_put(struct mk_store *st, const struct mk_value *token, const char *maker);
/* token: the whole row. -MK_ENOENT: its maker was erased. */
int maker_get(struct mk_store *st, const struct mk_value *token, struct mk_maker *out);
/* Whether a row of makers is about a token of this account; as mk_move_table.is_own. */
int maker_is_for(struct mk_store *st, const struct mk_value *row, const struct mk_jid *user);
int token_delete(struct mk_store *st, const struct mk_value *token);
/* mk_rights_watcher.revoke: deletes the tokens that are for c->who, or that c->who has made. */
int tokens_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c);

/* ---- commands.c ---- */
extern const struct mk_command *const token_commands[];

#endif
