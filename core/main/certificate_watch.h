/*
 * main/certificate_watch.h - reloads certificates whose files have changed. Main thread.
 */
#ifndef MK_MAIN_CERTIFICATE_WATCH_H
#define MK_MAIN_CERTIFICATE_WATCH_H

#include "tls/tls.h"

/* Changes with the paths in conf, and with their files. */
uint64_t mk_certificate_files_hash(const struct mk_tls_cert_conf *conf);
/* Notes the state of the files. Call it before they are first read, so that no change is missed. */
void mk_certificate_watch_start(void);
/* Checks the files if that is due. Returns the time until the next check, or most_ms if that is shorter. */
int mk_certificate_watch_tick(int most_ms);

#endif
