/*
 * ldap-client/health.c - the health check of a directory's servers
 */
#include "dir.h"

#define SETTINGS "servers, ca_file, bind_dn, bind_password, base, the filter"
#define WALK_USEC 1000000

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

struct timed_walk {
	struct dir_call call;
	mk_usec until;
};

static void stop_if_late(void *arg, const struct dir_entry *)
{
	struct timed_walk *w = arg;

	w->call.is_cancelled = mk_now_usec() > w->until;
}

void dir_walk_health(struct mk_check *c, const struct dir *d, const struct dir_conf *conf,
	const struct dir_search *users, const char *consequence)
{
	if (!dir_health(c, d, conf, users, consequence))
		return;
	struct dir_conf quick = *conf;
	struct dir *fresh = dir_fresh(d);
	struct timed_walk w = { .until = mk_now_usec() + WALK_USEC };

	if (quick.timeout > mk_check_timeout_ms(c))
		quick.timeout = mk_check_timeout_ms(c);
	dir_begin(&w.call, fresh, &quick, mk_check_arena(c));
	dir_walk(&w.call, users, stop_if_late, &w);
	dir_free(&fresh);
	if (mk_streq(w.call.fault, ldap_err2string(LDAP_SIZELIMIT_EXCEEDED)) ||
	    mk_streq(w.call.fault, ldap_err2string(LDAP_ADMINLIMIT_EXCEEDED)))
		mk_check_report(c, MK_CHECK_WARNING, mk_inst_plugin(dir_inst(d)), users->base,
			"raise the limit for bind_dn; in OpenLDAP, give it size.prtotal=unlimited",
			"has more people than the directory's size limit allows, so %s", consequence);
}
