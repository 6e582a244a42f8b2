/*
 * meerkat/running.h - which plugins run for a domain, and at which address
 *
 * A reload can change the answers, so ask each time. Workers and jobs.
 */
#ifndef MK_RUNNING_H
#define MK_RUNNING_H

#include <meerkat/jid.h>
#include <meerkat/types.h>

MK_BEGIN_DECLS

/* Whether the plugin runs for the domain of j, also as a global one. False if that is no enabled domain. */
MK_API bool mk_plugin_runs_for(const char *plugin, const struct mk_jid *j);
/* The address that the plugin claims below the domain of j (mk_claim_add), such as conference.example.org;
 * a reference. -MK_ENOENT: there is none. */
MK_API int mk_plugin_service(const char *plugin, const struct mk_jid *j, struct mk_jid **out);
/* Calls fn for each listener of the plugin's kind (meerkat/transport.h). conf is the struct of
 * its settings, valid during the call. fn runs under a lock, and must not use links or listeners. */
MK_API void mk_transport_listeners_each(const struct mk_inst *i,
	void (*fn)(void *arg, uint16_t port, bool has_tls, const void *conf), void *arg);

MK_END_DECLS
#endif
