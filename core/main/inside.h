/*
 * main/inside.h - declarations private to main/
 *
 * Main thread only, unless stated otherwise.
 */
#ifndef MK_MAIN_INSIDE_H
#define MK_MAIN_INSIDE_H

#include <pwd.h>
#include <sys/types.h>
#include "main/app.h"

struct mk_app {
	_Atomic(struct mk_config *) config;    /* jobs read it, too             */
	struct mk_tls_store *tls;
	mk_usec started;
	bool workers, stores, journal, ctl;
	bool is_forced;                /* meerkatd --force                      */
	_Atomic bool serves;           /* between start and stop                */
};
extern struct mk_app mk_app;

/* ---- app.c: steps of a start that a reload takes, too ----------------------------- */

int  mk_app_open_log(const struct mk_config *c, struct mk_diag *d);
void mk_app_set_limits(const struct mk_config *c);
int  mk_app_start_workers(unsigned count, struct mk_diag *d);
/* Waits until closed streams have sent their remaining output, for at most limit_ms. */
void mk_app_wait_for_streams(int64_t limit_ms);

/* ---- certificates.c ----------------------------------------------------------------- */

/* The certificates of c's domains, and of those that were added at run time; mk_free. */
struct mk_tls_cert_conf *mk_app_certificates(const struct mk_config *c, size_t *n_out);
/* Call this once newly read certificates are in use. A cluster node offers them to its peers. */
void mk_app_share_certificates(void);
/* Validates all certificates without installing them. An expired one is an error. */
int  mk_app_check_certificates(const struct mk_config *c, struct mk_diag *d);
/* Logs the domains of c whose clients will get a certificate that is not for them. */
void mk_app_warn_of_names(const struct mk_config *c, struct mk_tls_store *s);
/* Whether c has a loaded plugin with MK_GIVES_CERTIFICATES. */
bool mk_app_has_certificate_plugin(const struct mk_config *c);
/* Notes whether c has such a plugin. */
void mk_app_expect_certificates(const struct mk_config *c);
int  mk_app_change_certificates(const struct mk_config *c, struct mk_diag *d,
	struct mk_tls_change **out);

/* ---- calls.c ------------------------------------------------------------------------ */

void mk_calls_begin(void);             /* marks the calling thread as the main thread */
int  mk_calls_fd(void);                /* readable: mk_calls_run is due     */
void mk_calls_run(void);
void mk_calls_refuse(void);            /* refuses calls from now on         */
void mk_calls_accept(void);            /* accepts them again                */
bool mk_calls_quit(void);              /* mk_app_quit was called            */

/* ---- restart.c ---------------------------------------------------------------------- */

/* Reads the restore request, if the program was re-executed with one. Call before anything is opened. */
void mk_restore_find_order(void);
bool mk_restore_is_due(void);          /* this process is stopping for a restore */
/* mk_config_read for a start, which first completes any restore that is ordered, running or interrupted.
 * Before this process has a second thread. -MK_ECLOSED: a stop was asked for. */
int  mk_restore_read_config(const char *path, struct mk_diag *d, struct mk_config **out);
/* Re-executes the program for a restore. Returns 0 if none is due, or 1 after printing an error. */
int  mk_restore_begin_anew(char **argv);
/* Before anything but storage is open. -MK_E... after a line in d: nobody may use storage. */
int  mk_restore_fill(struct mk_diag *d);
/* Answers the client that requested the restore before the restart. why_not is set if the start has
 * failed. */
void mk_restore_answer(const char *why_not);

/* ---- program.c ---------------------------------------------------------------------- */

void mk_program_see(void);             /* first of all                      */
const char *mk_program_path(void);     /* from which this program was started */
bool mk_program_is_replaced(void);     /* the file at that path has been replaced */

/* ---- upgrade.c: the old server's side ------------------------------------------------- */

int  mk_upgrade_fd(void);              /* readable: mk_upgrade_look is due; or -1 */
/* Milliseconds until mk_upgrade_look must be called even without input, capped at most. */
int  mk_upgrade_wait_ms(int most);
/* Advances the upgrade. True: the new process has taken over, and this one must leave. */
bool mk_upgrade_look(void);
bool mk_upgrade_is_over(void);         /* what mk_upgrade_look said         */
int  mk_upgrade_leave(char **argv);    /* instead of a stop; doesn't return */
void mk_upgrade_cancel(void);          /* this server stops                 */

/* ---- takeover.c: the new server's side ------------------------------------------------ */

#define MK_TAKEOVER_ORDER "MEERKAT_TAKEOVER"   /* "<descriptor> <pid of the first process>" */
void mk_takeover_find_order(void);     /* before anything is open           */
bool mk_takeover_is_due(void);         /* another server still runs         */
/* Call this once everything is started that two processes can hold at once. Takes over the rest, and
 * leaves the workers paused. On failure, returns -MK_E... with a line in d. */
int  mk_takeover_begin(struct mk_diag *d);
/* -MK_EVERSION if the old server is too old to hand over. Call it before anything is changed. */
int  mk_takeover_check_version(const struct mk_config *c, struct mk_diag *d);
/* Call this once the start can no longer fail. The old process then exits. */
void mk_takeover_end(bool as_node);    /* returns once the old process has stopped being a node */
/* Reports a failed start. If an old server still runs, sends it the reason and does not return. */
void mk_takeover_fail(const char *why);
/* The pid of the originally started process: this one, or the one that follows the server (follow.c). */
pid_t mk_takeover_first(void);
void mk_takeover_set_first(pid_t pid);  /* for a program that was executed again */
int  mk_takeover_first_fd(void);       /* readable: it has ended; -1: it is this one */

/* ---- moving.c: accounts and rooms, with their clients' connections --------------------- */

struct mk_said;
/* In the old process, when no work is in progress: serialises all entities without changing them.
 * with_far: also clients who are shared with other nodes (cluster/proxy). Returns how many entities
 * were busy, and so are not packed as a whole; or -MK_ELIMIT if the state exceeds max_bytes. */
int64_t mk_moving_pack(bool with_far, int64_t max_bytes);
/* Sends the packed state to the new process. Returns the number of entities, or -MK_E... if it did not
 * get them. */
int64_t mk_moving_give(int to);
void mk_moving_take_back(void);        /* after a failed upgrade                */
/* In the new process: takes the state that this file handles from a message of the old one. */
void mk_moving_hear(const struct mk_said *said);
/* Call this once the journal is open. Its stanzas are held for the restored queues that contain them. */
void mk_moving_begin(void);
void mk_moving_take(void);             /* once the listeners exist          */
/* Starts serving the restored entities, and routes the journal's remaining stanzas. Returns the number
 * of those stanzas. */
uint64_t mk_moving_end(void);

/* ---- plugin_pause.c ------------------------------------------------------------------- */

struct mk_reload;
/* Pauses the workers, drains the plugin, and packs its slots. -MK_EAGAIN with a line in d: not now. */
int  mk_plugin_pause(struct mk_reload *r, struct mk_diag *d);
/* Unpacks them, and serves again. d gets a warning if sessions or rooms had to end. */
void mk_plugin_resume(struct mk_reload *r, struct mk_diag *d);

/* ---- follow.c ------------------------------------------------------------------------- */

/* Tells the first process which one serves now. It believes only the server that it knows, so this must
 * be called before the new server can be replaced in its turn. */
void mk_follow_announce(pid_t server);
/* Turns this process from the server into its follower. Doesn't return. */
int  mk_follow_begin(char **argv, pid_t server);
/* If this process is a follower, follows the server and returns the exit status. Otherwise returns -1. */
int  mk_follow(void);

/* ---- later.c ------------------------------------------------------------------------ */

/* A setting that was changed from one value to another by a reload and needs a restart. */
void mk_later_add(const char *setting, const char *from, const char *to);
/* Clears the pending settings with the prefix `where`, which have now taken effect. */
void mk_later_done(const char *where);

/* ---- wanted.c ----------------------------------------------------------------------- */

struct mk_wanted { const char *name; const struct mk_node *node; };
/* The plugins of a host type (mk_free); how many. Some are enabled without being named:
 * credential sources of `auth`, those of plugin/implicit.h, and the kinds of
 * listeners, which are there for all types. */
size_t mk_wanted_of(const struct mk_config *c, const struct mk_config_type *t,
	struct mk_wanted **out);
bool mk_wanted_has(const struct mk_wanted *w, size_t n, const char *name);
/* Whether c enables the plugin on that host type, or on any if type is NULL. */
bool mk_plugin_is_wanted(const struct mk_config *c, const char *type, const char *name);
/* The settings of m on a host type, or NULL. A global plugin uses those of the first type that
 * configures it, which is returned in *type_out. */
const struct mk_node *mk_plugin_settings(const struct mk_config *c, const struct mk_module *m,
	const char *type, const char **type_out);
char *mk_plugin_where(const char *type, const char *plugin);   /* as messages name it; mk_free */
const struct mk_conf_list *mk_plugin_dirs(const struct mk_config *c);
/* Whether it is loaded, or one of those folders has its file. */
bool mk_plugin_is_installed(const struct mk_config *c, const char *name);
/* What c says of the host type, or NULL. */
const struct mk_config_type *mk_type_conf(const struct mk_config *c, const char *name);
/* The tables of the core, of running plugins, and of loaded plugins that c names. mk_free the result. */
const struct mk_table **mk_app_tables(const struct mk_config *c);
/* The tables of the core (plugin "") and of all loaded plugins, in use or not. */
void mk_app_tables_each(void (*fn)(void *arg, const struct mk_table *t, const char *plugin), void *arg);

/* ---- check.c ------------------------------------------------------------------------ */

/* Opens every module a configuration names and checks its settings; all
 * problems in d. */
int  mk_app_check_plugins(const struct mk_config *c, struct mk_diag *d);
/* For root: returns the server's user, which is the owner of its data or, before the first start, the
 * installation's user. NULL if there is no such other user, or the caller is not root. Valid until the
 * next call. */
const struct passwd *mk_app_user(const struct mk_config *c);
/* Root becomes that user. Returns the name, which the caller frees, or NULL if nothing has changed. */
char *mk_app_become_user(const struct mk_config *c);
/* For a process that only reads descriptors. Becomes the server's user, and loads those plugins of the host
 * types that are installed. */
int mk_app_open_plugins(const struct mk_config *c, struct mk_diag *d);

/* describe.c: loads every plugin in these folders, in a process that starts none. */
void mk_app_load_installed(const struct mk_conf_list *folders);

/* ---- setup_storage.c ---------------------------------------------------------------- */

/* Reads the configuration and opens storage, unless that is done. 0, or -MK_E... with a line in d. */
int  mk_offline_open(const char *conf_path, struct mk_diag *d);
int  mk_offline_open_config(struct mk_config *c, struct mk_diag *d);   /* takes c */
int  mk_offline_make_data_dir(const struct mk_config *c, struct mk_diag *d);
/* After mk_offline_open: starts as much of the plugin upload as tells a backup which files are missing. */
int  mk_offline_start_uploads(struct mk_store *st, struct mk_diag *d);
void mk_offline_close(void);

/* ---- plugins.c ---------------------------------------------------------------------- */

struct mk_running {                    /* an instance and where it came from */
	struct mk_list node;           /* in mk_all_running                 */
	struct mk_inst *inst;
	struct mk_module *module;
	struct mk_host_type *type;
	bool by_hand;                  /* the configuration does not name it    */
	const char *lacks;             /* why a reload ends it; mk_by_hand_look */
};
extern struct mk_list mk_all_running;  /* in the order of start             */
struct mk_running *mk_running_add(struct mk_module *m, struct mk_host_type *t,
	struct mk_inst *i);
/* t NULL: on any host type. */
struct mk_running *mk_running_find(const char *name, const struct mk_host_type *t);
/* Whether plugins on host type t can use this instance. */
bool mk_running_serves(const struct mk_running *x, const struct mk_host_type *t);
/* Starts m on t with the settings of c, if its dependencies are running. Returns 1, or 0 if it already
 * runs there. */
int  mk_running_start(const struct mk_config *c, struct mk_module *m, struct mk_host_type *t,
	struct mk_diag *d);
/* Returns the number of sessions that lose state, if the server goes on serving. */
unsigned mk_running_stop(struct mk_running *x);
bool mk_module_needs(const struct mk_module *m, const struct mk_module *other);
void mk_type_settings(struct mk_host_type *t, const struct mk_config_type *c);
/* Starts the host type's configured plugins that are not running yet, in dependency order. */
int  mk_type_start(const struct mk_config *c, const struct mk_config_type *ct,
	struct mk_diag *d);
int  mk_type_reload(const struct mk_config *c, const struct mk_config_type *ct,
	struct mk_diag *d);
/* Global plugins, once all types and listeners are as c says. */
int  mk_globals_reload(const struct mk_config *c, struct mk_diag *d);
/* Ends a host type that is no longer configured. Its struct stays valid for remaining readers. */
void mk_type_end(struct mk_host_type *t);
/* All but backends, in reverse order of start; then backends, which started first. */
void mk_app_stop_plugins(void);
void mk_app_stop_backends(void);

/* ---- by_hand.c ---------------------------------------------------------------------- */

/* Reports where c overrides an operator's manual plugin changes; fn is as in mk_config_diff. Sets
 * `lacks` on manually started instances that can't stay. */
void mk_by_hand_look(const struct mk_config *c, void (*fn)(void *arg, const char *setting,
	const char *from, const char *to, const char *need), void *arg);

/* ---- storage.c ---------------------------------------------------------------------- */

/* Reloads the node's certificate and secret, if this is a cluster node. Defined in app.c. */
int  mk_app_renew_node(const struct mk_config *c, struct mk_diag *d);

struct mk_patience {
	mk_usec since, until;
	int64_t delay_ms;              /* until the next attempt, about         */
	bool is_asked_to_stop;
};
int  mk_app_open_stores(const struct mk_config *c, struct mk_patience *p, struct mk_diag *d);
/* Completes what a restore or a copy has left, before anything else uses storage. */
int  mk_app_settle_storage(struct mk_patience *p, struct mk_diag *d);
/* At a stop, when only storage is open. */
void mk_app_complete_copies(void);
/* Domains that were added at run time. */
int  mk_app_load_domains(struct mk_patience *p, struct mk_diag *d);

/* ---- drain.c (meerkat/drain.h) ------------------------------------------------------- */

bool mk_drain_is_offered(const struct mk_inst *i);
/* Before workers are paused; mk_drain_cancel if the upgrade fails. */
void mk_drain_for_upgrade(void);
void mk_drain_cancel(void);
/* While workers are paused: waits for the plugins that are busy. */
void mk_drain_busy(void);
/* Waits while there is input that would be lost with its stream (mk_settle_hurry). */
void mk_drain_input(bool is_stop, mk_usec until);
/* Right before the journal is lent or frozen. */
void mk_drain_sessions(void);
/* Before i stops while the server goes on. */
void mk_drain_plugin(const struct mk_inst *i);
bool mk_drain_plugin_at_once(const struct mk_inst *i); /* its first round; true: that was enough */
/* The steps of a stop: flush comes first, save right before the journal is frozen, and close after the
 * sessions have ended. */
void mk_drain_flush(int64_t limit_ms);
void mk_drain_save(void);
void mk_drain_close(int64_t limit_ms);

/* ---- listeners.c -------------------------------------------------------------------- */

int  mk_app_start_listeners(const struct mk_config *c, struct mk_diag *d);
int  mk_app_reload_listeners(const struct mk_config *c, struct mk_diag *d);
/* keeps_draining: leave the listeners of draining plugins open, since their peers may still have to
 * connect. */
void mk_app_stop_listeners(bool keeps_draining);
/* Pauses or resumes the listeners of i or, with NULL, of all plugins that drain. New connections wait
 * in the kernel. */
void mk_app_pause_listeners(const struct mk_inst *i, bool pauses);
/* Directs the connections that m's listeners accept to i, or to nobody if i is NULL. */
void mk_app_point_listeners(const struct mk_module *m, struct mk_inst *i);

#endif
