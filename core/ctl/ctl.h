/*
 * ctl/ctl.h - the control socket and the table of commands
 */
#ifndef MK_CTL_CTL_H
#define MK_CTL_CTL_H

#include <meerkat/command.h>
#include <meerkat/conf.h>

struct mk_module;
struct mk_server;
struct mk_backup_sum;

/*
 * Commands, for the control socket and for plugins (mk_command_run), run on a pool of their
 * own, whose threads have a struct mk_store. They use server (ctl/server.h), which must stay.
 * Main thread; start: before instances, stop: after workers.
 */
void mk_commands_start(const struct mk_server *server);
/* After that: the domains in memory also follow the writes that no `domain` command makes. */
void mk_domains_follow(void);
void mk_commands_stop(void);
/* Runs the commands of other nodes too. After the cluster is opened. */
void mk_commands_serve_nodes(void);
/* Until this call, `status` fails while the server starts, since scripts repeat it to wait for the start. */
void mk_commands_allow_status(void);
/*
 * Listens on a unix socket (mode 0600; peers of uid 0 or our own, by SO_PEERCRED) with a
 * thread of its own. A socket that nobody answers at is replaced. 0, or after a line in d
 * -MK_EINVAL (path too long), -MK_ECONFLICT (another server, or a file, is there), -MK_EIO.
 * Main thread, after mk_commands_start.
 */
int  mk_ctl_start(const char *socket_path, struct mk_diag *d);
/* While it is paused, new connections wait. Main thread; also before mk_ctl_start. */
void mk_ctl_pause(bool is_paused);
/* What was asked for is finished and answered. Main thread, which then serves no
 * mk_main_call; before mk_commands_stop. */
void mk_ctl_stop(void);
/* Whether mk_ctl_stop waits for the running commands, or has returned. Any thread. */
bool mk_ctl_is_stopping(void);

/* Adds the process and the certificates to the metrics. Once, as mk_server is set. */
void mk_ctl_metrics(void);
int64_t mk_resident_bytes(void);

/* Calls fn for every command: the core's, for which m is NULL, then those of modules that
 * have an instance (without a server, of all). The one list that front ends are made from.
 * Main thread. */
void mk_commands_each(bool (*fn)(void *arg, const struct mk_command *c,
	const struct mk_module *m), void *arg);

/* The answer to the command restore, which somebody gives when the server serves again: a line
 * of JSON; mk_free. s: what was restored, with lines to warn of; NULL: nothing, and the lines tell why. */
char *mk_ctl_restored(const struct mk_backup_sum *s, const char *lines);
struct mk_upgrade_losses {
	int64_t disconnected, can_resume, rooms;
	const char *reasons;           /* "" if there is no loss                */
};
/* The answer to the command upgrade. version: of the new program; NULL: the old one goes on, because of
 * why_not. */
char *mk_ctl_upgraded(const char *version, const struct mk_upgrade_losses *losses, const char *why_not);

#endif
