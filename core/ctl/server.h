/*
 * ctl/server.h - what commands ask of the running server
 *
 * main/ has these functions and hands them over with mk_commands_start, so that ctl/
 * includes nothing of it. main/app.h says what each of them promises.
 */
#ifndef MK_CTL_SERVER_H
#define MK_CTL_SERVER_H

#include "conf/config.h"
#include "plugin/dispatch.h"
#include "tls/tls.h"

/* How to reload: MK_RELOAD_DRY_RUN only says what would change; MK_RELOAD_FORCED also accepts changes
 * that would end the service. */
enum { MK_RELOAD_DRY_RUN = 1, MK_RELOAD_FORCED = 2 };

struct mk_check;
struct mk_upgrade_losses;
struct mk_server {
	/* Nothing runs: plugins are loaded only to tell about them (main/describe.c). */
	bool is_description;
	/* ---- any thread but a worker ---- */
	/* Runs fn(arg) on the main thread and waits for it. false: the server is
	 * stopping, fn did not run. */
	bool (*call)(void (*fn)(void *arg), void *arg);
	void (*quit)(void);
	int (*restore)(int file, int answer_to, struct mk_diag *d);    /* mk_app_restore */
	int (*upgrade)(int answer_to, int64_t wait_ms, bool is_strict, struct mk_diag *d);
	bool (*is_replaced)(void);     /* the program's file is another one now */
	const struct mk_config *(*config)(void);       /* for jobs, until they return */
	mk_usec (*started)(void);
	/* ---- main thread, by call() ---- */
	int  (*reload)(unsigned how, struct mk_diag *d,
		void (*line)(void *arg, const char *setting, const char *from, const char *to,
		             const char *need), void *arg);
	int  (*upgrade_forecast)(struct mk_upgrade_losses *out, struct mk_buf *reasons, struct mk_diag *d);
	void (*tables)(void (*fn)(void *arg, const struct mk_table *t, const char *plugin), void *arg);
	void (*requirements)(const struct mk_config *c, struct mk_check *report);
	void (*later)(void (*fn)(void *arg, const char *setting), void *arg);
	int  (*module)(const char *name, struct mk_module **out, struct mk_diag *d);
	int  (*plugin_start)(const char *name, const char *type, struct mk_diag *d);
	int  (*plugin_stop)(const char *name, const char *type, struct mk_diag *d);
	int  (*plugin_reload)(const char *name, struct mk_diag *d);
	struct mk_tls_store *(*tls)(void);             /* NULL: no certificate  */
	int  (*certificate)(const char *domain, const char *certificate, const char *key,
		bool is_trial, struct mk_diag *d);
	int  (*renew_stored)(struct mk_diag *d);
	int  (*renew)(void (*fn)(void *arg, const char *domain, int64_t from_not_after_s,
		int64_t to_not_after_s), void *arg, struct mk_diag *d);
	void (*reopen_log)(void);
	void (*turn_away)(void);                       /* mk_app_turn_away      */
};
/* Set while commands can run. */
extern const struct mk_server *mk_server;

#endif
