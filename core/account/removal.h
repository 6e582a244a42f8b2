/*
 * account/removal.h - the core's side of meerkat/removal.h
 */
#ifndef MK_ACCOUNT_REMOVAL_H
#define MK_ACCOUNT_REMOVAL_H

#include <meerkat/removal.h>

/* The names that were removed, as hashes, for mk_account_removed_since. mk_removal_mark: 0 or -MK_EAGAIN. */
extern const struct mk_table mk_removed_table;
int mk_removal_mark(struct mk_store *st, const struct mk_jid *user);
/* When the name was last removed; INT64_MIN: never. 0 or -MK_EAGAIN. */
int mk_removal_time(struct mk_store *st, const struct mk_jid *account, int64_t *uid_out);
/* A row of that table: the SHA-256 of the name, and its time. False if the row is malformed. */
bool mk_removal_parse(const struct mk_row *row, uint8_t hash_out[32], int64_t *uid_out);

/* Removals that have begun and may have left data, also as hashes. These return -MK_EAGAIN if storage
 * fails. */
extern const struct mk_table mk_removing_table;
int mk_removal_begin(struct mk_store *st, const struct mk_jid *user);
int mk_removal_end(struct mk_store *st, const struct mk_jid *user);
/* Before a free name is registered: begins its removal if an import has left data. -MK_EEXIST: the import may
 * still run. */
int mk_import_abandon(struct mk_store *st, const struct mk_jid *user);

#endif
