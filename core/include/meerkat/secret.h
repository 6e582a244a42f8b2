/*
 * meerkat/secret.h - passwords of databases and brokers that change while the server runs
 *
 * A plugin logs in with mk_secret, and calls mk_secret_reread if the login is refused. So it does not matter
 * whether the operator changes the file first, or the database.
 *
 * `setting` is the very pointer from a field of type MK_CONF_SECRET, not a copy, and may be NULL. Since 1.73.
 */
#ifndef MK_SECRET_H
#define MK_SECRET_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* What the setting's file had when it was last read, which stays valid until the process ends. For a secret
 * that is not from a file, returns setting. Any thread. */
MK_API const char *mk_secret(const char *setting);
/* Whether the secret is from a file. Then the setting, too, stays valid until the process ends. */
MK_API bool mk_secret_has_file(const char *setting);
/* Reads the setting's file again. True if it has another secret. A file that is empty or can't be read
 * changes nothing. Blocks. */
MK_API bool mk_secret_reread(const char *setting);

MK_END_DECLS
#endif
