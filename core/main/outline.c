/*
 * main/outline.c - meerkatd --outline
 *
 * Reads the configuration and the descriptors of its plugins, and prints no secret. Main thread.
 */
#include "main/outline.h"

#include <libgen.h>
#include <pwd.h>
#include <stdio.h>
#include <meerkat/jid.h>
#include "main/inside.h"
#include "check/report.h"
#include "conf/fill.h"
#include "jid/prep.h"
#include "backup/paths.h"
#include "base/ban.h"

static void print_folder(const char *key, const char *path, bool is_file)
{
	char *absolute = mk_path_absolute(path);

	printf("%s %s\n", key, is_file ? dirname(absolute) : absolute);
	mk_free(absolute);
}

static void print_ascii(const char *key, const char *domain)
{
	char ascii[254];

	printf("%s %s\n", key, mk_domain_ascii(mk_strz(domain), ascii) > 0 ? ascii : domain);
}

static void print_setting(const struct mk_config *c, const struct mk_outline_item *item,
	const struct mk_node *setting, bool is_own_type)
{
	const char *text = item->kind == MK_OUTLINE_KEY ? item->key : setting->text;

	if (text == NULL || (item->kind == MK_OUTLINE_ABSOLUTE_PATH && *text != '/'))
		return;
	if (item->kind == MK_OUTLINE_PATH || item->kind == MK_OUTLINE_ABSOLUTE_PATH)
		print_folder(item->label, mk_conf_path(setting, text, c->arena), false);
	else if (is_own_type)
		printf("%s %s\n", item->label, text);
}

static void print_settings(const struct mk_config *c, const struct mk_config_plugin *p, bool is_own_type)
{
	const struct mk_module *m = mk_module_find(p->name);
	const struct mk_checks *checks = m != NULL ? mk_plugin_checks(m->plugin) : NULL;

	if (checks == NULL || checks->outline == NULL)
		return;
	for (const struct mk_outline_item *item = checks->outline; item->key != NULL; item++) {
		const struct mk_node *setting = mk_node_get(p->node, item->key);

		if (setting != NULL)
			print_setting(c, item, setting, is_own_type);
	}
}

static void print_keys(const struct mk_config_plugin *p)
{
	for (const struct mk_node *e = p->node != NULL ? p->node->first : NULL; e != NULL; e = e->next)
		if (e->key != NULL)
			printf("written %s.%s\n", p->name, e->key);
}

static void print_type(const struct mk_config_type *t)
{
	const struct mk_node *named = mk_node_get(t->node, "plugins");

	for (uint32_t i = 0; i < t->auth.n; i++)
		printf("source %s\n", t->auth.v[i]);
	printf("type %s\n", t->name);
	for (const struct mk_node *e = named != NULL ? named->first : NULL; e != NULL; e = e->next)
		if (mk_conf_is_off(e))
			printf("off %s\n", e->key);
}

static void print_plugins(const struct mk_config *c, const struct mk_config_domain *dom)
{
	for (size_t i = 0; i < c->type_count; i++) {
		const struct mk_config_type *t = &c->types[i];
		bool is_own = dom != NULL ? mk_streq(t->name, dom->type) : i == 0;

		if (is_own)
			print_type(t);
		for (size_t k = 0; k < t->plugin_count; k++) {
			printf("%s %s\n", is_own ? "plugin" : "elsewhere", t->plugins[k].name);
			print_settings(c, &t->plugins[k], is_own);
			if (is_own)
				print_keys(&t->plugins[k]);
		}
	}
}

static bool is_unrestricted(const struct mk_config_listener *l)
{
	return (*l->address == '\0' || mk_streq(l->address, "0.0.0.0") || mk_streq(l->address, "::")) &&
		l->client_ca == NULL && !l->proxy_protocol && mk_node_get(l->node, "routes") == NULL;
}

static void print_all(const struct mk_config *c, const char *domain)
{
	print_folder("folder", c->path, true);
	print_folder("data", c->data_dir, false);
	for (uint32_t i = 0; i < mk_plugin_dirs(c)->n; i++)
		print_folder("plugin_dir", mk_plugin_dirs(c)->v[i], false);
	print_folder("writes", c->data_dir, false);
	if (c->log.file != NULL)
		print_folder("writes", c->log.file, true);
	for (size_t i = 0; i < c->backend_count; i++)
		printf("backend %s\n", c->backends[i].plugin);
	for (size_t i = 0; i < c->listener_count; i++) {
		const struct mk_config_listener *l = &c->listeners[i];

		printf("listener %d %s\n", (int)l->port, l->kind);
		if (strncmp(l->address, "127.", 4) != 0 && !mk_streq(l->address, "::1"))
			printf("public %d\n", (int)l->port);
		if (is_unrestricted(l))
			printf("unrestricted %s\n", l->kind);
	}
	for (size_t i = 0; i < c->domain_count; i++)
		print_ascii("serves", c->domains[i].name);
	if (c->domain_count > 0) {
		print_ascii("first", c->domains[0].name);
		domain = domain != NULL ? domain : c->domains[0].name;
	}
	if (domain != NULL) {
		printf("domain %s\n", domain);
		print_ascii("host", domain);
	}
	print_plugins(c, domain != NULL ? mk_config_domain(c, domain) : NULL);
}

int mk_outline_print(const char *conf_path, const char *domain)
{
	char name[MK_JID_PART_MAX + 1];
	struct mk_config *c = NULL;
	const struct passwd *user;
	struct mk_diag d = { 0 };
	int r = domain != NULL ? mk_app_setup_name(domain, &d, name) : 0;

	if (r == 0)
		r = mk_config_read(conf_path, &d, &c);
	if (r == 0 && (user = mk_app_user(c)) != NULL)
		printf("group %u\n", (unsigned)user->pw_gid);
	if (r == 0)
		r = mk_app_open_plugins(c, &d);
	if (r == 0)
		print_all(c, domain != NULL ? name : NULL);
	else
		fputs(mk_diag_text(&d), stderr);
	if (c != NULL)
		mk_config_free(&c);
	mk_diag_fini(&d);
	return r < 0;
}
