/*
 * config/defaults.c - what the old servers assume for options that their files don't have
 *
 * The defaults are added to the source before it is read, so they are converted as if they were written
 * there. They are those of ejabberd 23.01, MongooseIM 6 and Prosody 0.12, in those servers' terms.
 * Only what differs from Meerkat's default, or what a reader needs, has to be here. Access rules that
 * default to all or none are given where they are read.
 */
#include "result.h"
#include "base/ban.h"

static const char of_ejabberd[] =
	"registration_timeout: 600\n"
	"acme: { auto: true, ca_url: 'https://acme-v02.api.letsencrypt.org/directory' }\n";

static const char of_ejabberd_modules[] =
	"mod_http_upload: { access: local }\n"
	"mod_http_upload_quota: { access_hard_quota: hard_upload_quota,\n"
	"  access_soft_quota: soft_upload_quota }\n"
	"mod_muc: { max_users: 200, history_size: 20, max_room_name: infinity, max_room_desc: infinity,\n"
	"  max_password: infinity, default_room_options: { allow_change_subj: true, max_users: 200,\n"
	"  moderated: true, members_by_default: true } }\n"
	"mod_muc_rtbl: { rtbl_server: xmppbl.org, rtbl_node: muc_bans_sha256 }\n"
	"mod_offline: { access_max_user_messages: max_user_offline_messages }\n"
	"mod_ping: { ping_interval: 60 }\n"
	"mod_pubsub: { plugins: [ flat ], max_items_node: 1000 }\n"
	"mod_push_keepalive: { resume_timeout: 72 hours }\n"
	"mod_roster: { versioning: false }\n"
	"mod_version: { show_os: true }\n";

static const char of_mongooseim_modules[] =
	"mod_muc: { max_users: 200, history_size: 20 }\n"
	"mod_ping: { ping_interval: 60, ping_req_timeout: 32 }\n"
	"mod_roster: { versioning: false }\n"
	"mod_stream_management: { resume_timeout: 600 }\n";

/* Without push_max_devices: Prosody drops the oldest device for a sixth, but Meerkat would refuse that. */
static const char of_prosody[] =
	"archive_expires_after: 1w\n"
	"max_archive_query_results: 50\n"
	"bosh_max_inactivity: 60\n"
	"bosh_max_wait: 120\n"
	"hide_os_type: false\n"
	"http_file_share_expires_after: 604800\n"
	"max_history_messages: infinity\n"
	"muc_log_by_default: true\n"
	"muc_log_expires_after: 1w\n"
	"muc_rtbl_node: muc_bans_sha256\n"
	"muc_tombstone_expiry: 2678400\n"
	"push_max_errors: 16\n"
	"smacks_hibernation_time: 600\n"
	"smacks_max_queue_size: 500\n"
	"block_registrations_users: [ abuse, admin, administrator, hostmaster, info, news, noc, operator,\n"
	"  owner, postmaster, register, registration, root, security, service, signup, support, sysadmin,\n"
	"  sysop, system, test, trouble, webmaster, www, xmpp ]\n";

/* What is added counts as taken, so that the report does not name it. */
static void complete(struct node *options, const struct node *defaults)
{
	if (options == NULL || defaults == NULL || options->kind == TEXT || options->kind == UNKNOWN)
		return;
	for (const struct node *d = defaults->first; d != NULL; d = d->next) {
		struct node *written = peek(options, d->key);

		if (written == NULL)
			add_copy(options, d->key, d)->is_taken = true;
		else if (d->kind == MAP)
			complete(written, d);
	}
}

/* A module that is not there stays off. */
static void complete_modules(struct node *options, const char *source)
{
	const struct node *modules = yaml_read("the defaults", source);

	EACH(module, peek(options, "modules")) {
		const struct node *defaults = peek(modules, module->key);

		if (defaults != NULL && module->kind == TEXT && take(module))
			module->kind = MAP;
		complete(module, defaults);
	}
}

void add_ejabberd_defaults(struct node *options)
{
	complete(options, yaml_read("the defaults", of_ejabberd));
	complete_modules(options, of_ejabberd_modules);
}

void add_mongooseim_defaults(struct node *options)
{
	complete_modules(options, of_mongooseim_modules);
}

void add_prosody_defaults(struct node *root)
{
	complete(root, yaml_read("the defaults", of_prosody));
}

void take_common_defaults(struct host *h)
{
	struct node *reg = peek(h->plugins, "register"), *upload = peek(h->plugins, "upload");

	set(h->type, "max_resources", "10000");
	set(plugin(h, "message"), "bare_chat", "highest");
	if (reg != NULL) {
		child(reg, "reserved", LIST);
		set(reg, "per_address", "0");
		set(reg, "password_min", "1");
		note(CHANGED, "register: passwords may have any length, as before; consider raising "
			"`password_min`");
		if (peek(reg, "reserve_removed") == NULL)
			note(CHANGED, "register: users can't register the name of a removed account, unless "
				"you write `reserve_removed: 0s`");
	}
	if (upload != NULL) {
		set(upload, "per_day", "0");
		set(upload, "quota", "0");
	}
	note(CHANGED, "Meerkat has limits that the old server lacked, such as 1000 contacts for each user; "
		"see meerkat.yml(5)");
}
