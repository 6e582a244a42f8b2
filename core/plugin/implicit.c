/*
 * plugin/implicit.c - the list of the plugins that the server starts by itself
 */
#include "plugin/implicit.h"

#include "plugin/inst.h"
#include "base/ban.h"

const struct mk_implicit_plugin mk_implicit_plugins[] = {
	{ "portable", MK_IMPLICIT_ALWAYS, "the import and export of accounts" },
	{ "scram", MK_IMPLICIT_WITH_SOURCE, "logins with a password" },
	{ "plain", MK_IMPLICIT_WITH_SOURCE, "logins with a password" },
	{ "anonymous", MK_IMPLICIT_WITH_MECHANISM, "ANONYMOUS" },
	{ "http-client", MK_IMPLICIT_ON_DEMAND, "svc:http-client/1" },
	{ "probe", MK_IMPLICIT_ALWAYS, "checks of domains and of outside services" },
	{ "login-bans", MK_IMPLICIT_ALWAYS, "the limits on guessed passwords" },
	{ 0 }
};

bool mk_plugin_is_always_on(const char *name)
{
	for (const struct mk_implicit_plugin *p = mk_implicit_plugins; p->name != NULL; p++)
		if (p->when == MK_IMPLICIT_ALWAYS && strcmp(p->name, name) == 0)
			return true;
	return false;
}

const char *mk_plugin_on_demand(const char *need)
{
	for (const struct mk_implicit_plugin *p = mk_implicit_plugins; p->name != NULL; p++)
		if (p->when == MK_IMPLICIT_ON_DEMAND && strcmp(p->gives, need) == 0)
			return p->name;
	return NULL;
}
