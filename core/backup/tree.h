/*
 * backup/tree.h - files and folders in a backup (`backup --all`)
 *
 * Each one is a piece MK_PIECE_ENTRY. The contents of a file follow in pieces MK_PIECE_DATA.
 */
#ifndef MK_BACKUP_TREE_H
#define MK_BACKUP_TREE_H

#include "backup/backup.h"
#include "backup/file.h"

struct mk_backup_entry {
	struct mk_str path, user, group;
	uint32_t mode;                 /* S_IFREG or S_IFDIR, and the nine permission bits */
	uint64_t modified_s;
};
/* False if the piece is no entry, or its path is not absolute and normalized. Texts are borrowed. */
bool mk_backup_take_entry(struct mk_str piece, struct mk_backup_entry *out);

/* Writes the data folder's own entry, the files of c->ask_plugins, and then all of c->belong with what lies
 * below. Follows symbolic links. `lost` gets the plugins' lines.
 * 0; -MK_EIO or -MK_ECLOSED after a line in d. */
int mk_backup_put_tree(struct mk_backup_out *o, const struct mk_backup_conf *c, struct mk_backup_sum *sum,
	struct mk_buf *lost, struct mk_diag *d);

/* Writes the files of each folder whose path ends with "/" and `tail` into the folder `to`. 0, or an error
 * after a line in d. */
int mk_backup_extract(int fd, const char *tail, const char *to, struct mk_diag *d);

#endif
