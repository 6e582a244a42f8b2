/*
 * config/result.h - the meerkat.yml that the readers fill, and what they share to do so
 */
#ifndef MK_CONVERT_CONFIG_RESULT_H
#define MK_CONVERT_CONFIG_RESULT_H

#include "report.h"

#define SECOND INT64_C(1000)
#define HOUR   (3600 * SECOND)
#define DAY    (24 * HOUR)
#define ANY    (INT64_C(1) << 50)      /* as a maximum                          */

/* ---- result.c ---- */

/* A domain with all its settings. The writer gives equal ones a common host type. */
struct host {
	const char *name;
	bool is_domain;                /* else only a host type of MongooseIM   */
	bool is_apart;                 /* shares its host type with no other    */
	const char *type_name;         /* NULL: the writer chooses one          */
	struct node *type;             /* settings of the host type             */
	struct node *plugins;
	struct node *federation;       /* its entry in host_types of s2s        */
	struct node *domain;           /* certificate, key                      */
	struct node *source;           /* the reader's: the old settings that hold for it */
	struct host *next;
};
struct result {
	const char *folder;            /* of the source; relative paths begin there */
	struct host *hosts;
	struct node *log, *tls, *limits, *storage, *shapers, *listeners;
	struct node *plugins;          /* those that serve all host types       */
	struct node *demanding;        /* the ports whose clients must show a certificate */
	struct node *modules;          /* views of those that may be unknown    */
	struct node *files;            /* the texts of those that were read     */
};
extern struct result result;
#define EACH_HOST(h) for (struct host *(h) = result.hosts; (h) != NULL; (h) = (h)->next)

void result_begin(const char *folder);
/* NULL: the name is there already, or it is no domain, which is reported. */
struct host *host_add(const char *name, bool is_domain);
bool host_is(const struct host *h, const char *name);
bool any_host_federates(void);
/* Enables a plugin and gives its settings. h may be NULL for one that serves all host types. */
struct node *plugin(struct host *h, const char *name);
/* Makes a comment of a listener or a plugin, and reports why. */
void shut(struct node *n, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* An address as the server writes it; NULL, with a line in the report, if it is no bare one. */
const char *bare_address(const char *address);
/* Whether a service at this address, which may be NULL for the default, belongs to h. */
bool is_service_of(const struct host *h, const char *address);
void set_service_address(const struct host *h, struct node *settings, const char *address);
void set_log_level(struct node *level);

/* ---- options.c: settings that only change their name or unit ---- */

enum option_type { AS_TEXT, AS_LIST, AS_FILE, AS_FLAG, AS_OPPOSITE, AS_WORD, AS_NUMBER, AS_MILLISECONDS,
	AS_SECONDS, AS_DAYS, AS_PERIOD /* seconds, but "1m" is a month */ };
struct option {
	const char *theirs, *ours;     /* theirs may be a path with dots        */
	enum option_type type;
	int64_t min, max;              /* times: in ms. A value beyond is cut, and reported */
	const char *words;             /* AS_WORD: the valid ones. Else ours for "infinity", or NULL */
};
#define OPTIONS(...) ((const struct option[]){ __VA_ARGS__, { 0 } })
#define OPTION(from, to, how) { .theirs = (from), .ours = (to), .type = (how) }
#define RANGE(from, to, how, low, high, unlimited) { from, to, how, low, high, unlimited }
/* A value that does not fit, or differs from one that `to` has, is not taken. */
void take_option(struct node *to, const struct option *o, struct node *value);
/* The milliseconds of a duration that take_option has written. */
int64_t written_ms(const char *duration);
void take_options(struct node *to, const struct option *all, struct node *from);

struct module {
	const char *theirs;            /* names, with spaces between them       */
	const char *ours;              /* the plugins; the options go to the first */
	const struct option *options;
	/* In place of `ours`, if there is more to decide. */
	void (*read)(struct host *h, struct node *module);
};
/* Enables the plugins of ours, and gives the settings of the first. */
struct node *plugins_enable(struct host *h, const char *ours);
/* Takes those children of modules that the table knows. */
void take_modules(struct host *h, const struct module *table, struct node *modules);

/* ---- defaults.c ---- */

/* Add what the file does not have. options: those of a host. */
void add_ejabberd_defaults(struct node *options);
void add_mongooseim_defaults(struct node *options);
void add_prosody_defaults(struct node *root);
/* After all else of h: how all three servers behave where they have no option, or it is not set. */
void take_common_defaults(struct host *h);

/* ---- listeners.c ---- */

/* tls: as in meerkat.yml. address NULL: all. One that Meerkat can't open is closed and reported. */
struct node *listener_add(const char *kind, const char *port, const char *address, const char *tls);
const char *listener_name(const struct node *listener);
/* Whether only this machine reaches it. */
bool listener_is_local(const struct node *listener);
void listener_allow_plain(struct node *listener);
void listener_behind_proxy(struct node *listener);
/* Bytes per second; less than 1: no limit, or no burst. */
void listener_set_rate(struct node *listener, int64_t rate, int64_t burst);
void listener_take_stanza_size(struct node *listener, struct node *size);
/* Clients must show a certificate. ca_file may be NULL. */
void listener_demand_certificate(struct node *listener, const char *ca_file);
/* Lets an HTTP listener serve a route. */
void listener_route(struct node *listener, const char *route);
/* With a slash at its beginning, and none at its end. */
const char *route_path(const char *path);
/* Serves the plugin bosh, websocket or webchat there. path may be NULL. */
void listener_serve_clients(struct node *listener, const char *name, const char *path);
/* So that the addresses of imported files stay valid. url may be only a path, or NULL. */
void keep_old_path(struct node *upload, const char *url);
/* Sets where clients reach the plugin upload, from a URL of the old server. */
void set_upload_url(struct node *upload, const char *url);
/* Decides what depends on all listeners together. */
void listeners_finish(void);

/* ---- files.c ---- */

/* NULL with errno, which is EILSEQ if it is no text. */
const char *file_text(const char *path);
/* The path as an absolute one. NULL stays NULL. */
const char *file_path(const char *path);
/* The files that a pattern names, as a list; a path without wildcards even if it is missing. */
struct node *files_matching(const char *pattern);
/* Sets a path, and reports it if it can't be read. path may be NULL. */
void set_file(struct node *map, const char *key, const char *path);
include_fn files_included;
/* If h has none yet. key may be NULL. */
void set_certificate(struct host *h, const char *certificate, const char *key);
/* The same from a list of files with certificates and keys, chosen by their content. */
void choose_certificate(struct host *h, const struct node *files);
/* False if that of h is missing, has expired, or is for other names. */
bool has_own_certificate(const struct host *h);

/* ---- logins.c ---- */

/* A source of credentials; gives the settings of its plugin. */
struct node *source_add(struct host *h, const char *name);
void source_refuse(struct host *h, const char *theirs);
void source_external(struct host *h, const char *program);
/* protocol: as ejabberd and MongooseIM name it, or NULL. */
void allow_anonymous(struct host *h, const char *protocol);
/* Names in any case, with '_' or '-', with or without a '-' after SHA. */
void mechanism_allow(struct host *h, const char *name);
void mechanism_forbid(struct host *h, const char *name);
struct directory {
	struct node *servers;          /* names or URLs                         */
	const char *port, *dn, *password, *base, *ca_file;
	bool is_ldaps, uses_starttls, verifies;
	struct node *names;            /* attribute: pattern with %u. Empty: filter has it, or uid */
	const char *filter;
};
/* The filter for one user; NULL: the default. */
const char *ldap_filter(const struct directory *d);
/* Whether our plugins take that filter. */
bool is_user_filter(const char *filter);
/* Sets how a plugin reaches the directory, and its base. */
void set_directory(struct node *ldap, const struct directory *d);
/* Gives the settings of the plugin ldap, or NULL if it had to be left out. */
struct node *source_ldap(struct host *h, const struct directory *d);
void logins_finish(struct host *h);

/* ---- profiles.c ---- */

/* Gives the settings of the plugin ldap-profiles, or NULL if it had to be left out. */
struct node *add_profiles(struct host *h, const struct directory *d);
/* One entry of a vCard map. name and pattern may be NULL. */
void take_profile_field(struct node *to, const char *name, const char *pattern, struct node *attributes);
/* A map replaces all defaults, so the fields that it lacks are turned off. */
void profiles_finish(struct node *to, bool has_map);

/* ---- shared_roster.c ---- */

/* module: mod_shared_roster_ldap. prefix: of the names of its options. */
void take_shared_roster(struct host *h, struct node *module, const char *prefix, const struct directory *d);

/* ---- services.c ---- */

/* name NULL: the secret for any component. Gives its settings, or NULL if it is left out. */
struct node *add_component(const char *name, struct node *secret);
/* A map with type, host, port, transport and secret, or username and password. Gives ours, or NULL. */
struct node *take_external_service(struct host *h, struct node *theirs);
/* field: "abuse" or "abuse-addresses" (XEP-0157). false: there is no such field. */
bool take_contacts(struct host *h, const char *field, struct node *uris);
/* A folder for the plugin static. host NULL: under all names. Takes the first of indexes. Gives the site. */
struct node *add_site(const char *host, const char *path, const char *folder, struct node *indexes);
/* Keeps those on the block list at this PubSub node out of the rooms of h. service may be NULL. */
void add_room_block_list(struct host *h, const char *service, const char *node);
/* Reports what becomes of the archives of temporary rooms. After the defaults for new rooms. */
void report_temporary_archives(const struct node *muc);
/* Enables the plugin webchat, and gives its settings. */
struct node *add_webchat(void);
/* Enables the plugin proxy65 for these domains and accounts, too. NULL if the list is empty. */
struct node *add_proxy(const struct host *h, struct node *allowed);

/* ---- databases.c ---- */

struct sql {
	const char *driver, *host, *port, *database, *user, *password, *ca_file, *certificate, *key;
	bool has_tls, verifies, is_tls_optional;
};
/* Whether Meerkat has a backend for this driver, and has none chosen yet. */
bool sql_is_wanted(const char *driver);
void set_sql(const struct sql *s);

/* ---- write.c ---- */

void result_write(const char *source);

/* ---- the readers ---- */

void read_ejabberd(struct node *root, const char *file);
void read_mongooseim(struct node *root);
void read_prosody(struct node *root);

#endif
