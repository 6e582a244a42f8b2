/*
 * restore/lock.h - keeps a server and a restore from using one data folder at the same time
 *
 * Servers hold a shared lock on the folder. Errors come with a line in d.
 */
#ifndef MK_RESTORE_LOCK_H
#define MK_RESTORE_LOCK_H

#include "conf/node.h"

/* For a server: no restore gets the folder until this program ends. */
int mk_data_share(const char *data_dir, struct mk_diag *d);
/* Returns a descriptor that holds the lock. Waits wait_ms, or until `server` answers if it is not -1. */
int mk_data_lock(const char *data_dir, int server, int64_t wait_ms, struct mk_diag *d);
/* Asks the server at that control socket to restart; it then waits for the caller's plan. Returns the
 * connection, or -1 if no server is there. */
int mk_server_pause(const char *socket_path);
/* Waits until it serves again, and closes the connection. */
int mk_server_await(int server, struct mk_diag *d);
/* Sends a command with a short name and no arguments. Returns the connection for its answer, or -1. */
int mk_server_request(const char *socket_path, const char *command);

#endif
