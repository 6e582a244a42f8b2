/*
 * domain/running.c - which plugins run for a domain (meerkat/running.h)
 *
 * Reads the dispatch of the domain's host type. It also counts the types that emulate MongooseIM.
 */
#include <meerkat/running.h>

#include <meerkat/claim.h>
#include <meerkat/compatibility.h>
#include "domain/domain.h"
#include "domain/traffic.h"
#include "plugin/dispatch.h"
#include "plugin/workaround.h"
#include "base/ban.h"

static const struct mk_dispatch *dispatch_of(const struct mk_jid *j)
{
	const struct mk_domain *d = mk_domain_of(j);

	return d != NULL ? mk_dispatch(d->type) : NULL;
}

bool mk_plugin_runs_for(const char *plugin, const struct mk_jid *j)
{
	const struct mk_dispatch *d = dispatch_of(j);

	for (uint32_t k = 0; d != NULL && k < d->inst_count; k++)
		if (strcmp(mk_inst_plugin(d->insts[k]), plugin) == 0)
			return true;
	return false;
}

int mk_plugin_service(const char *plugin, const struct mk_jid *j, struct mk_jid **out)
{
	const struct mk_dispatch *d = dispatch_of(j);

	for (uint32_t k = 0; d != NULL && k < d->claim_count; k++)
		if (strcmp(mk_inst_plugin(d->claims[k].inst), plugin) == 0)
			return mk_claim_address(d->claims[k].r->claim.host, mk_jid_domain(j), out);
	return -MK_ENOENT;
}

void mk_type_set_emulation(struct mk_host_type *t, bool emulates)
{
	const char *counting = mk_core_workarounds[MK_WA_TRAFFIC_METRICS].name;

	/* The counters must exist before a worker sees the workaround. */
	if (emulates && !mk_config_list_has(&t->workarounds_off, counting))
		mk_traffic_add_type(t->name);
	atomic_store(&t->emulates_mongooseim, emulates);
	mk_workarounds_update();
}
