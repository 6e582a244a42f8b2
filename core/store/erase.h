/*
 * store/erase.h - erasure in single tables (admin.c, sweep.c)
 *
 * In jobs. The functions return 0 or -MK_EIO, and leave the job's arena as it is.
 */
#ifndef MK_STORE_ERASE_H
#define MK_STORE_ERASE_H

#include <meerkat/store.h>

/* The numbers are stored. */
enum mk_erasure {
	MK_ERASURE_REMOVAL = 1,
	MK_ERASURE_DATA,               /* `storage erase`                       */
	MK_ERASURE_DOMAIN,
};

/* Repeats an erasure of the time `until` (mk_uid) in one table. An account's newer rows in a TIME table stay.
 * -MK_ENOENT: no table of this name is declared. */
int mk_store_erase_in(struct mk_store *st, const char *table, const struct mk_jid *who, enum mk_erasure kind,
	int64_t until);
/* Deletes a whole row, after the row that leads to it has taken over what it needs. */
int mk_store_erase_row(struct mk_store *st, const struct mk_table *t, const struct mk_row *row);
/*
 * Deletes the rows that have the address in a column which is declared as erased, and by which
 * mk_store_erase_user can't find rows. If there is such a column, it reads the whole table. in_texts: the
 * address may also be part of a longer text. Adds to *rows.
 */
int mk_store_sweep(struct mk_store *st, const struct mk_table *t, const struct mk_jid *user, bool in_texts,
	uint64_t *rows);

/* Tells for each table how many rows such an erasure would find under the address itself. */
int mk_store_count_erasure(struct mk_store *st, const struct mk_jid *who, enum mk_erasure kind,
	void (*fn)(void *arg, const char *table, uint64_t rows), void *arg);

/* mk_stores_forgotten for all backends, but it reports errors. fn must not use storage. */
int mk_store_each_undeclared(struct mk_store *st, void (*fn)(void *arg, const char *table), void *arg);
/* It only grows. Any thread. */
unsigned mk_stores_table_count(void);

/* A trait of the core's own: the rows are the domain itself, and stay when its data is dropped. */
#define MK_TRAIT_SURVIVES_DROP (UINT64_C(1) << 63)

/* Set while this thread erases all accounts of a domain. Their rows then hand nothing over to each other. */
extern _Thread_local bool mk_store_erases_domain;

#endif
