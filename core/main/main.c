/*
 * main/main.c - meerkatd
 */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/tree.h"
#include "base/crash.h"
#include "base/log.h"
#include "base/version.h"
#include "main/app.h"
#include "main/descriptors.h"
#include "main/diagnose.h"
#include "main/inside.h"
#include "main/installed_tables.h"
#include "main/notify.h"
#include "main/outline.h"
#include "main/reclaim.h"
#include "main/rejoin.h"
#include "main/restore.h"
#include "main/site_settings.h"
#include "base/ban.h"

static void usage(FILE *f)
{
	fputs("usage: meerkatd [-c FILE] [-f] [--force] [--check | --control-socket | --describe |\n"
	      "                 --diagnose | --outline [DOMAIN] | --setup DOMAIN | --unpack BACKUP]\n"
	      "       meerkatd [-c FILE] --restore BACKUP [--force] [--rows-only] [--dry-run]\n"
	      "                 [--socket PATH]\n"
	      "       meerkatd [-c FILE] --site-settings get|put\n"
	      "       meerkatd --extract PATH FOLDER <BACKUP\n"
	      "       meerkatd --settings [PLUGIN.so] | --tables FOLDER... | --version | --help\n"
	      "  -c, --config FILE   configuration (" MK_SYSCONF_DIR "/meerkat.yml)\n"
	      "  -f, --foreground    accepted; it never goes to the background\n"
	      "      --force         start without a section 'cluster' although nodes use the database,\n"
	      "                      or with a storage copy that can't be completed\n"
	      "      --check         check the configuration and its plugins, start nothing\n"
	      "      --control-socket  print where meerkatctl finds a server of this configuration\n"
	      "      --describe      answer meerkatctl about commands and settings, start nothing\n"
	      "      --diagnose      print why no server runs, for meerkatctl check\n"
	      "      --outline [DOMAIN]  print folders, ports and plugins, for meerkatctl setup\n"
	      "      --setup DOMAIN  make what a domain lacks: settings, a certificate\n"
	      "      --site-settings get|put  read or store the generated settings of containers\n"
	      "      --unpack BACKUP  put the files of a backup in their places\n"
	      "      --extract PATH  copy one folder of a backup, for meerkat-restore-account\n"
	      "      --restore BACKUP  restore files and rows, for meerkatctl restore\n"
	      "      --settings      print the settings of the core or of a plugin, for the manual\n"
	      "      --tables        pass the tables of all plugins to a server, for its backup\n"
	      "      --version       print the version\n", f);
}

/* Signals come by a descriptor, so no thread may take them. */
static void block_signals(void)
{
	sigset_t s;

	sigemptyset(&s);
	sigaddset(&s, SIGTERM);
	sigaddset(&s, SIGINT);
	sigaddset(&s, SIGHUP);
	sigaddset(&s, SIGUSR1);
	sigaddset(&s, SIGRTMIN);       /* waits until this process follows: follow.c */
	sigprocmask(SIG_BLOCK, &s, NULL);
	signal(SIGPIPE, SIG_IGN);
	signal(SIGXFSZ, SIG_IGN);      /* a limit for files is an error of write() */
}

/* No memory image with passwords in it (S-21). */
static void keep_secrets(void)
{
	struct rlimit none = { 0, 0 };

	if (getenv("MEERKAT_ALLOW_CORE") != NULL)
		return;
	setrlimit(RLIMIT_CORE, &none);
	prctl(PR_SET_DUMPABLE, 0);
}

static int print_socket(const char *path)
{
	struct mk_config *c = NULL;
	struct mk_diag d = { 0 };
	int r = mk_config_read(path, &d, &c);

	if (r < 0)
		fprintf(stderr, "%s", mk_buf_z(&d.text));
	else
		puts(c->control_socket);
	mk_diag_fini(&d);
	if (c != NULL)
		mk_config_free(&c);
	return r < 0 ? 1 : 0;
}

static int extract(const char *tail, const char *to)
{
	struct mk_diag d = { 0 };

	if (to == NULL) {
		usage(stderr);
		return 2;
	}
	const int r = mk_backup_extract(STDIN_FILENO, tail, to, &d);

	fputs(mk_diag_text(&d), stderr);
	mk_diag_fini(&d);
	return r < 0;
}

/* A start that has failed has freed its configuration. */
static void save_start_error(const char *path, const char *why)
{
	struct mk_config *c = NULL;
	struct mk_diag d = { 0 };

	if (mk_config_read(path, &d, &c) == 0) {
		mk_start_error_save(c->data_dir, why);
		mk_config_free(&c);
	}
	mk_diag_fini(&d);
}

int main(int argc, char **argv)
{
	static const struct option options[] = {
		{ "config", required_argument, NULL, 'c' },
		{ "foreground", no_argument, NULL, 'f' },
		{ "force", no_argument, NULL, 'F' },
		{ "check", no_argument, NULL, 'k' },
		{ "control-socket", no_argument, NULL, 'S' },
		{ "describe", no_argument, NULL, 'd' },
		{ "diagnose", no_argument, NULL, 'g' },
		{ "outline", no_argument, NULL, 'o' },
		{ "settings", no_argument, NULL, 's' },
		{ "tables", no_argument, NULL, 't' },
		{ "setup", required_argument, NULL, 'u' },
		{ "site-settings", required_argument, NULL, 'i' },
		{ "unpack", required_argument, NULL, 'n' },
		{ "extract", required_argument, NULL, 'x' },
		{ "restore", required_argument, NULL, 'r' },
		{ "rows-only", no_argument, NULL, 'R' },
		{ "dry-run", no_argument, NULL, 'D' },
		{ "socket", required_argument, NULL, 'K' },
		{ "version", no_argument, NULL, 'V' },
		{ "help", no_argument, NULL, 'h' },
		{ NULL, 0, NULL, 0 }
	};
	const char *path = MK_SYSCONF_DIR "/meerkat.yml", *domain = NULL, *site_settings = NULL;
	struct mk_restore_options restore = { 0 };
	struct mk_diag d = { 0 };
	bool check = false, socket_only = false, describe = false, outline = false, diagnose = false;
	int c, r;

	if ((r = mk_follow()) >= 0)
		return r;
	mk_program_see();
	mk_installed_tables_hook = mk_installed_tables_read;
	while ((c = getopt_long(argc, argv, "c:fh", options, NULL)) != -1)
		switch (c) {
		case 'c': path = restore.config = optarg; break;
		case 'f': break;
		case 'F': mk_app.is_forced = restore.is_forced = true; break;
		case 'k': check = true; break;
		case 'S': socket_only = true; break;
		case 'd': describe = true; break;
		case 'g': diagnose = true; break;
		case 'o': outline = true; break;
		case 's': return mk_app_print_settings(argv[optind]);
		case 't':
			return mk_installed_tables_print(&(struct mk_conf_list){
				(const char *const *)argv + optind, (uint32_t)(argc - optind) });
		case 'u': domain = optarg; break;
		case 'i': site_settings = optarg; break;
		case 'n': restore.file = optarg; restore.files_only = true; break;
		case 'x': return extract(optarg, argv[optind]);
		case 'r': restore.file = optarg; break;
		case 'R': restore.rows_only = true; break;
		case 'D': restore.is_dry_run = true; break;
		case 'K': restore.socket = optarg; break;
		case 'V': printf("meerkatd %s\n", mk_version); return 0;
		case 'h': usage(stdout); return 0;
		default: usage(stderr); return 2;
		}
	if (outline && argc - optind <= 1)
		return mk_outline_print(path, argv[optind]);
	if (optind != argc ||
	    (restore.file == NULL && (restore.rows_only || restore.is_dry_run || restore.socket != NULL))) {
		usage(stderr);
		return 2;
	}
	if (socket_only)
		return print_socket(path);
	if (diagnose)
		return mk_diagnose_print(path);
	if (describe)
		return mk_app_describe(path);
	if (site_settings != NULL) {
		keep_secrets();
		return mk_site_settings_run(path, site_settings);
	}
	if (restore.file != NULL) {
		/* Without a server's configuration, --unpack restores the rows too. */
		restore.files_only &= restore.config != NULL && access(restore.config, F_OK) == 0;
		keep_secrets();
		return mk_restore_run(&restore);
	}
	if (domain != NULL) {
		r = mk_app_setup(path, domain, &d);
		fprintf(stderr, "%s", mk_diag_text(&d));
		mk_diag_fini(&d);
		return r < 0;
	}
	umask(0027);
	mk_restore_find_order();
	mk_takeover_find_order();
	mk_rejoin_find_order(argv);
	mk_descriptors_close_leaked(mk_takeover_is_due());
	block_signals();
	keep_secrets();
	mk_crash_watch();
	if (check)
		mk_log_set_level(MK_WARN);     /* what is fine needs no lines           */
	mk_reclaim_start();
	r = check ? mk_app_check(path, &d) : mk_app_start(path, &d);
	if (!check && r < 0)
		save_start_error(path, mk_diag_text(&d));
	if (r != 0)
		mk_takeover_fail(mk_diag_text(&d));
	if (d.text.n != 0)
		fprintf(stderr, "%s", mk_buf_z(&d.text));
	mk_restore_answer(r == 0 ? NULL : mk_diag_text(&d));
	bool has_warnings = d.count != 0;
	mk_diag_fini(&d);
	if (r != 0)
		return r < 0;
	if (check) {
		puts(has_warnings ? "the configuration is valid, but has warnings"
			: "the configuration is fine");
		return 0;
	}
	mk_start_error_clear(mk_app_config()->data_dir);
	mk_app_run();
	mk_start_error_clear(mk_app_config()->data_dir);       /* of a second start meanwhile */
	if (mk_upgrade_is_over())
		return mk_upgrade_leave(argv);
	mk_app_stop();
	return mk_restore_begin_anew(argv);
}
