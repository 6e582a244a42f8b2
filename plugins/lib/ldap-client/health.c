/*
 * ldap-client/health.c - the health check of a directory's servers
 */
#include "dir.h"

#define SETTINGS "servers, ca_file, bind_dn, bind_password, base, the filter"

/* Returns what is wrong, or NULL. */
static const char *try_server(struct mk_check *c, const struct dir *d, struct dir_conf conf, uint32_t server,
	const struct dir_search *users)
{
	static const char *const no_attributes[] = { NULL };
	static const struct dir_search root = { "", "(objectClass=*)", LDAP_SCOPE_BASE, no_attributes, 1 };
	struct dir *fresh = dir_fresh(d);
	struct dir_entry *entries;
	struct dir_call call;
	enum dir_answer answer;
	unsigned n = 0;

	conf.servers = (struct mk_conf_list){ &conf.servers.v[server], 1 };
	if (conf.timeout > mk_check_timeout_ms(c))
		conf.timeout = mk_check_timeout_ms(c);
	dir_begin(&call, fresh, &conf, mk_check_arena(c));
	answer = dir_search(&call, users != NULL ? users : &root, &entries, &n);
	dir_free(&fresh);
	if (answer != DIR_OK)
		return call.fault != NULL ? call.fault : "no answer in time";
	if (users != NULL && n == 0)
		return mk_arena_printf(mk_check_arena(c), "a search for %s below %s finds nobody",
			users->filter, users->base);
	return NULL;
}

bool dir_health(struct mk_check *c, const struct dir *d, const struct dir_conf *conf,
	const struct dir_search *users, const char *consequence)
{
	const char *faults[DIR_SERVERS_MAX];
	bool one_works = false;
	uint32_t n;

	for (n = 0; n < conf->servers.n && n < DIR_SERVERS_MAX; n++) {
		faults[n] = try_server(c, d, *conf, n, users);
		one_works |= faults[n] == NULL;
	}
	for (uint32_t k = 0; k < n; k++)
		if (faults[k] != NULL && one_works)
			mk_check_report(c, MK_CHECK_WARNING, mk_inst_plugin(dir_inst(d)), conf->servers.v[k],
				"repair it, or remove it from 'servers'",
				"fails, but another server works: %s", faults[k]);
		else
			mk_check_service(c, conf->servers.v[k], SETTINGS, consequence, faults[k]);
	return one_works;
}
