/*
 * plugin/workaround.h - the core's side of meerkat/workaround.h
 *
 * The core's own workarounds have constant indexes, which it passes to mk_type_workaround,
 * mk_domain_workaround_at and mk_stream_workaround_at. All other functions here are for the main thread.
 */
#ifndef MK_PLUGIN_WORKAROUND_H
#define MK_PLUGIN_WORKAROUND_H

#include <meerkat/workaround.h>
#include "plugin/dispatch.h"

enum mk_core_workaround {
	MK_WA_ANONYMOUS_DOMAINS,
	MK_WA_BEFORE_PRESENCE,
	MK_WA_CHANNEL_BINDING,
	MK_WA_ERROR_CODES,
	MK_WA_ERROR_PAYLOAD,
	MK_WA_EXTRA_MECHANISMS,
	MK_WA_KICK_CONFLICT,
	MK_WA_LENIENT_STANZAS,
	MK_WA_LOGIN_RETRY,
	MK_WA_NFKC_RESOURCES,
	MK_WA_REMOTE_LIGHT_ROOMS,
	MK_WA_STREAM_ERRORS,
	MK_WA_STRICT_SASL2,
	MK_WA_STRICT_STREAMS,
	MK_WA_TRAFFIC_METRICS,
	MK_WA_UNDERSCORES,
	MK_WA_UNKNOWN_ELEMENTS,
	MK_WA_UNKNOWN_REQUESTS,
	MK_WA_COUNT
};
/* Their field `index` is not used. */
extern struct mk_workaround mk_core_workarounds[MK_WA_COUNT];

static inline bool mk_type_workaround(const struct mk_host_type *t, size_t index)
{
	return atomic_load(&t->workarounds[index]);
}

/* Checks the list of a plugin that is being loaded from path, and gives each entry its index. If it returns
 * false, d says why. */
bool mk_workarounds_register(const struct mk_plugin *p, const char *path, struct mk_diag *d);
/* Applies the settings of all host types to one registered plugin, or to the core and all modules. */
void mk_workarounds_update_plugin(const struct mk_plugin *p);
void mk_workarounds_update(void);
/* Calls fn for each one that the core or a loaded plugin declares. */
void mk_workarounds_each(void (*fn)(void *arg, const struct mk_workaround *w, size_t index), void *arg);
/* Whether the name is declared; if not, d says why. This loads its plugin from dirs without starting it, so
 * that a configuration stays valid when the plugin is turned off. */
bool mk_workaround_exists(const char *name, const struct mk_conf_list *dirs, struct mk_diag *d);

#endif
