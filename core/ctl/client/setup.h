/*
 * ctl/client/setup.h - the parts of `meerkatctl setup` among themselves
 *
 * Functions that return an int return 0, or the exit status after a message.
 */
#ifndef MK_CTL_CLIENT_SETUP_H
#define MK_CTL_CLIENT_SETUP_H

#include <limits.h>
#include "ctl/client/tool.h"

/* The generated files of conf.d. Their names sort first, so the operator's files override them. */
enum setup_file {
	SETUP_KIND, SETUP_ACME, SETUP_TURN, SETUP_LOGINS, SETUP_ARCHIVE,
	/* The parts of a kind that widen access. One has a file of its own only if it is added later. */
	SETUP_FEDERATION, SETUP_CONTACTS, SETUP_SEARCH, SETUP_SELF_SERVICE, SETUP_UPLOADS, SETUP_ROOMS,
	SETUP_WEB,
	SETUP_FILES, SETUP_FIRST_PART = SETUP_FEDERATION
};

struct setup {
	const char *socket;
	const char *config;            /* NULL: the installed one               */
	json_t *args;                  /* the command line, and the answers     */
	json_t *outline;               /* key: [value, ...] (main/outline.h)    */
	bool is_running;
	bool is_served;                /* the server had the domain before      */
	bool needs_reload;
	bool is_new[SETUP_FILES];      /* this run has created the file         */
	char new_secret[PATH_MAX];     /* likewise, the file of a secret; or "" */
	unsigned opened;               /* the parts that --open names, as bits  */
	bool lacks_contacts;           /* a family's group was left out         */
};

/* An argument or an answer; NULL if there is none. */
static inline const char *setup_arg(const struct setup *s, const char *name)
{
	return json_string_value(json_object_get(s->args, name));
}

static inline bool setup_has_arg(const struct setup *s, const char *name)
{
	return json_object_get(s->args, name) != NULL;
}

/* ---- setup_options.c ---------------------------------------------------------------------- */

bool setup_has_options(const struct setup *s);
int setup_check_options(struct setup *s);
/* At a terminal, asks for an argument that was left out. An empty answer leaves it unset. */
void setup_ask(struct setup *s, const char *name, const char *question);
/* Asks for the kind of a new server, and for consent to ACME. */
int setup_ask_kind(struct setup *s);
/* Whether the plugin's file is there. */
bool setup_is_installed(const struct setup *s, const char *plugin);
/* Whether to download Converse. It asks only in a run that names a kind and has a running server. */
bool setup_wants_converse(const struct setup *s);
/* Likewise, whether to enable the timer for backups. */
bool setup_wants_backups(const struct setup *s);

/* ---- setup_files.c ------------------------------------------------------------------------ */

/* Reads the configuration, also again. */
int outline_read(struct setup *s);
/* Until the next outline_read, only the plugins that this configuration has too count as enabled. */
int outline_limit_plugins(struct setup *s, const char *config);
/* The i-th value of a key, or NULL. Valid until the next outline_read. */
const char *outline_at(const struct setup *s, const char *key, size_t i);
bool outline_has(const struct setup *s, const char *key, const char *value);
/* kind NULL and port 0 match any. */
bool outline_has_listener(const struct setup *s, const char *kind, int port);

/* open_memstream, which ends the program if there is no memory. */
FILE *setup_buffer(char **text, size_t *n);
/* The text of a file, or NULL. free() it. */
char *setup_read(const char *path);
/* Replaces a file that all may read, and creates its folder. */
int setup_write(const char *path, const char *text);
const char *setup_path(const struct setup *s, enum setup_file file, char path[PATH_MAX]);
bool setup_exists(const struct setup *s, enum setup_file file);
/* The option with which a file was made, or NULL. free() it. */
char *setup_recorded(const struct setup *s, enum setup_file file, const char *option);
/* Removes the files that this run has created. False if there are none. */
bool setup_undo(struct setup *s);

/* ---- setup_settings.c --------------------------------------------------------------------- */

/* Says so if the operator has enabled or turned off a plugin for which we have settings. */
bool setup_may_configure(const struct setup *s, const char *plugin, bool is_global);
/* Writes a setting of a plugin, unless value is NULL. */
void setup_put(FILE *f, const char *key, const char *value);
bool setup_is_kind(const char *name);
/* Whether this run or an earlier one has chosen the kind family. */
bool setup_is_family(const struct setup *s);
/* Writes the settings of the kind, of logins and of ACME, as far as they are asked for and missing. */
int setup_settings(struct setup *s);
/* As bits: the parts of the kind that the configuration lacks, and that --open does not name. */
unsigned setup_left_out(const struct setup *s);
/* Makes the settings of extdisco follow the package meerkat-turn, and a changed domain. */
int setup_calls(struct setup *s);

/* ---- setup_access.c ----------------------------------------------------------------------- */

/* As --open names it; NULL for other files. */
const char *access_name(enum setup_file part);
/* Reads --open. */
int access_parse(struct setup *s);
/* False only if the domain, or with NULL the whole server, is known to have none. */
bool access_has_accounts(const struct setup *s, const char *domain);
/* The parts that a new file of the kind may have, as bits. */
unsigned access_allowed(const struct setup *s);
/* Recorded in the file of a kind that was limited while the accounts could not be counted. */
#define ACCESS_UNCOUNTED "# Made while the server was stopped. If it has no accounts, setup adds the rest.\n"
/* If the kind has that line and the running server has no accounts, acts as --open all and returns true. */
bool access_open_rest(struct setup *s);
/* Prints what this run has left out, and how to ask for it. */
void access_summary(const struct setup *s);

/* ---- setup_logins.c ----------------------------------------------------------------------- */

/* The plugin that --logins asks for: "ldap", "oidc" or NULL. */
const char *logins_source(const struct setup *s);
/* Asks a company for its directory or provider, and fills in defaults. */
void logins_ask(struct setup *s);
/* Checks that the settings can be written, and stores their secret. */
int logins_prepare(struct setup *s);
int logins_put(FILE *f, const struct setup *s);
/* Lets the running server try the directory or provider, if there is one. */
int logins_try(const struct setup *s);
/* The last step of the summary. */
void logins_summary(const struct setup *s);

/* ---- setup_service.c ---------------------------------------------------------------------- */

/* Whether systemd runs the server of this configuration. */
bool service_is_managed(const struct setup *s);
/* Lets the hardened service write to the folders that the configuration names. */
int service_allow_folders(const struct setup *s);
int service_start(const struct setup *s);
/* Enables nightly backups if the operator wants them, and otherwise tells how. */
int service_offer_backups(const struct setup *s);
/* Makes the coturn of meerkat-turn, if it runs, read its secret and its settings again. */
void service_restart_turn(void);

/* ---- setup_summary.c ---------------------------------------------------------------------- */

/* Creates the group that makes a family's accounts each other's contacts. */
int setup_group(struct setup *s);
/* Prints what is left to do: DNS records, ports, and the first administrator's invitation. */
int setup_summary(const struct setup *s);

#endif
