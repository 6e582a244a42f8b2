/*
 * conf/secret.h - secrets that settings take from files; the core's side of meerkat/secret.h
 */
#ifndef MK_CONF_SECRET_H
#define MK_CONF_SECRET_H

#include <meerkat/secret.h>

/* Returns the first line of the file `from`, until the process ends, or NULL with errno. mk_secret_reread
 * will read `path`, which differs only while a restore stages files. */
const char *mk_secret_read(const char *path, const char *from);

#endif
