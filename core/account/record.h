/*
 * account/record.h - the core's side of meerkat/account.h
 *
 * Functions that take a store run in jobs, and return 0 or -MK_EAGAIN. The others run on any thread.
 */
#ifndef MK_ACCOUNT_RECORD_H
#define MK_ACCOUNT_RECORD_H

#include <meerkat/account.h>

/* The changes that begin a generation. These numbers are stored. */
enum mk_record_change {
	MK_RECORD_REMOVED,             /* only mk_removal_mark stores this one  */
	MK_RECORD_RESET,
	MK_RECORD_CREDENTIALS,
	MK_RECORD_PASSWORD,
	MK_RECORD_SUSPENDED,
	MK_RECORD_CREATED,             /* ends no grant                         */
	MK_RECORD_DEMOTED,             /* mk_maker_end                          */
	MK_RECORD_CLIENTS,             /* also see mk_record_end_clients        */
	MK_RECORD_FACTOR,              /* mk_account_end_second_factor          */
	MK_RECORD_CHANGES
};
extern const struct mk_table mk_generation_table;

/* Begins a generation. The caller tells the other nodes, by mk_rights_changed. */
int mk_record_change(struct mk_store *st, const struct mk_jid *account, enum mk_record_change change);
/* Ends the grants of clients that are older than this generation, which has begun already. */
int mk_record_end_clients(struct mk_store *st, const struct mk_jid *account, int64_t generation);
/* An id above all stored generations of the account. */
int mk_record_next_generation(struct mk_store *st, const struct mk_jid *account, int64_t *generation_out);
/* Before an account is created. */
int mk_record_create(struct mk_store *st, const struct mk_jid *account);

/* Reads all records into memory, unless they are too many. */
int mk_records_load(struct mk_store *st);
/* From now on, a write to their tables invalidates a record. Main thread. */
void mk_records_start(void);
/* The record in memory may be out of date; with NULL, any record may be. */
void mk_record_forget(const struct mk_jid *account);
/* After this process may have missed changes. */
int mk_records_refresh(struct mk_store *st);

/* account/ranks.c */
extern const struct mk_table mk_rank_table;
int mk_ranks_load(struct mk_store *st);
/* Handles the lists that other nodes send. Main thread, before there are other nodes. */
void mk_ranks_cluster_start(void);

#endif
