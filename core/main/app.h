/*
 * main/app.h - the running server: what main, the control socket and signals do
 *
 * The main thread owns configuration, modules and instances. Others ask for
 * its work by mk_main_call.
 */
#ifndef MK_MAIN_APP_H
#define MK_MAIN_APP_H

#include "conf/config.h"
#include "plugin/dispatch.h"
#include "tls/tls.h"

/* Reads the configuration and starts everything, or says in d why not (and
 * leaves nothing running). 0, -MK_E..., or 1: while it waited for storage a stop
 * was asked for, and nothing runs. */
int  mk_app_start(const char *conf_path, struct mk_diag *d);
/* Checks a configuration with its plugins' schemas and check()s, starting
 * nothing: all problems in d. */
int  mk_app_check(const char *conf_path, struct mk_diag *d);
/* Makes what is missing for a domain: its place in the configuration, and a self-signed
 * certificate. Prints what it did. What an operator wrote stays as it is. 0, or -MK_E... after
 * a line in d. */
int  mk_app_setup(const char *conf_path, const char *domain, struct mk_diag *d);
/* Normalises a domain for it, or refuses it. name has MK_JID_PART_MAX + 1 bytes. */
int  mk_app_setup_name(const char *domain, struct mk_diag *d, char *name);
/* Answers what can be answered without a server: requests on standard input, as of the
 * control socket. conf_path: for its plugin_dirs, if it can be read. Returns at the end of
 * the input, with the program's status. */
int  mk_app_describe(const char *conf_path);
/* Prints the core's settings, a line each; or, of a plugin's file, its summary and its
 * settings. The program's status. */
int  mk_app_print_settings(const char *plugin_file);
/* Signals and calls, until an orderly stop is asked for. */
void mk_app_run(void);
void mk_app_stop(void);

/* Asks the main thread to end mk_app_run. Any thread, signal handlers too. */
void mk_app_quit(void);
/* fn(arg) on the main thread; waits for it. From jobs and ctl threads. false:
 * the server is stopping, fn did not run. */
bool mk_main_call(void (*fn)(void *arg), void *arg);

/*
 * Stops in an orderly way, and begins anew with what a backup (file, which was checked) holds.
 * If that fails, or file is -1, with all that there was. answer_to: a connection of the control socket, or
 * -1, which gets the answer when the server serves again. From jobs. 0: it took both.
 * -MK_ECLOSED (the server is stopping already): nothing happens, and d has a line.
 */
int mk_app_restore(int file, int answer_to, struct mk_diag *d);

/*
 * Starts the program anew beside this one, which hands over to it when it is ready, within wait_ms. If it
 * can't start, this one goes on. answer_to: a connection of the control socket, or -1, which gets
 * the answer. From jobs. 0: it took that, and the new program starts. -MK_E...: nothing happens, and d has
 * a line. is_strict: this one also goes on if a client or a room would be lost.
 */
int mk_app_upgrade(int answer_to, int64_t wait_ms, bool is_strict, struct mk_diag *d);
/* What an upgrade would lose now; out->reasons points into reasons. Changes nothing. -MK_E...: none could
 * begin, and d has a line. Main thread. */
struct mk_upgrade_losses;
int mk_app_upgrade_forecast(struct mk_upgrade_losses *out, struct mk_buf *reasons, struct mk_diag *d);
/* How many workers a server with this configuration has. */
unsigned mk_app_workers(const struct mk_config *c);

/* ---- main thread ------------------------------------------------------------- */

/* What would change, and without MK_RELOAD_DRY_RUN (ctl/server.h), the change. Lines as
 * in mk_config_diff. -MK_E..., told in d: with lines, the change was made but for
 * what failed (a plugin that did not start, a port in use); without, nothing
 * has changed. */
int  mk_app_reload(unsigned how, struct mk_diag *d,
	void (*line)(void *arg, const char *setting, const char *from, const char *to,
	             const char *need), void *arg);
/* Settings that were changed by a reload and wait for a restart. */
void mk_app_later(void (*fn)(void *arg, const char *setting), void *arg);
/* The module of that name, loaded if it isn't. */
int  mk_app_module(const char *name, struct mk_module **out, struct mk_diag *d);
/* One plugin on one host type (NULL: every type that names it). */
int  mk_app_plugin_start(const char *name, const char *type, struct mk_diag *d);
int  mk_app_plugin_stop(const char *name, const char *type, struct mk_diag *d);
/* Stop, load the file anew, start. */
int  mk_app_plugin_reload(const char *name, struct mk_diag *d);
/* The certificate of one domain that was added at run time, from now on; certificate NULL:
 * none. is_trial: only reads and checks the files. */
int  mk_app_certificate(const char *domain, const char *certificate, const char *key,
	bool is_trial, struct mk_diag *d);
/* Reads the certificates again that the settings in force name. fn gets those that changed, as
 * in mk_tls_change_each. What is wrong with one, told in d, changes none. */
int  mk_app_renew(void (*fn)(void *arg, const char *domain, int64_t from_not_after_s,
	int64_t to_not_after_s), void *arg, struct mk_diag *d);
/* The same, but it reads only those whose paths or files have changed. */
int  mk_app_renew_changed(struct mk_diag *d);
/* Likewise, for the domains that were added at run time. Their faults are logged, with a warning in d. */
int  mk_app_renew_stored(struct mk_diag *d);
/* Also from jobs, until they return. */
const struct mk_config *mk_app_config(void);
struct mk_tls_store *mk_app_tls(void);
mk_usec mk_app_started(void);          /* monotonic                         */
void mk_app_reopen_log(void);
/* Closes the listeners for clients while the node drains (loop/waiting.h), or opens them after that. */
void mk_app_turn_away(void);

#endif
