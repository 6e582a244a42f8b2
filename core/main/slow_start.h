/*
 * main/slow_start.h - a start that takes long opens the control socket and the listeners for health checks
 *
 * A quick start opens nothing early, because scripts take an open socket for a server that is ready. All
 * functions are for the main thread.
 */
#ifndef MK_MAIN_SLOW_START_H
#define MK_MAIN_SLOW_START_H

/* Workers and the commands' pool run, and plugin files are loaded. Not in an upgrade. */
void mk_slow_start_begin(void);
/*
 * These enclose a step that may block in storage; what describes it. Meanwhile another thread stands in for
 * the main thread, so the step must not start or stop plugins or listeners.
 */
void mk_slow_start_enter(const char *what);
/* The step has failed for this reason, and will be repeated. */
void mk_slow_start_retry(const char *why);
void mk_slow_start_leave(void);
/* Those steps are over, and the plugins are about to start. */
void mk_slow_start_before_plugins(void);
/* For any later wait: call it often. It also runs the calls of other threads. */
void mk_slow_start_poll(void);
/* For a start that will not go on: opens them at once, and ends the other thread. */
void mk_slow_start_stay(void);
/* The start is complete, or has failed. */
void mk_slow_start_end(void);

/* ---- listeners.c ---- */

struct mk_config_listener;
struct mk_diag;
struct mk_tls_store;
/* Opens l without the listeners that share its port. mk_app_start_listeners replaces it. */
int mk_app_start_early_listener(const struct mk_config_listener *l, struct mk_tls_store *tls,
	struct mk_diag *d);
/* Fails if another process has the port of a configured listener. */
int mk_app_probe_listeners(struct mk_diag *d);

#endif
