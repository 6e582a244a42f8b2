/*
 * meerkat/workaround.h - named differences for the clients of MongooseIM, and for some apps
 *
 * A workaround is on for a host type that has `compatibility: mongooseim`, unless its setting
 * `workarounds_off` has the name. A plugin lists its workarounds in mk_plugin.workarounds:
 *
 *	static struct mk_workaround wa_short = MK_WORKAROUND("greeter.short", 0, "Greetings have one line.");
 *	static struct mk_workaround *const workarounds[] = { &wa_short, NULL };
 *
 * A reload can change the answers, so ask each time. Any thread.
 */
#ifndef MK_WORKAROUND_H
#define MK_WORKAROUND_H

#include <meerkat/jid.h>
#include <meerkat/types.h>

MK_BEGIN_DECLS

enum mk_workaround_flag {
	MK_WEAKENS = 1u << 0,          /* it gives up a protection of users or their data */
	MK_FOR_APPS = 1u << 1,         /* it is on without `compatibility`, too */
};

struct mk_workaround {
	uint32_t size;
	uint32_t flags;                /* enum mk_workaround_flag               */
	const char *name;              /* the plugin's name, a dot, and [a-z0-9-]+ */
	const char *doc;               /* one sentence that says what differs   */
	/* The core writes these, so a declaration must not be const. */
	uint32_t index;
	bool is_on_for_any_type;
};

#define MK_WORKAROUND(name, flags, doc) { sizeof(struct mk_workaround), flags, name, doc, 0, false }
/* Reads a workaround that the core or another plugin declares. That plugin need not run. */
#define MK_WORKAROUND_REF(name) MK_WORKAROUND(name, 0, NULL)

/* For answers that are about no domain: whether w is on for at least one host type. */
static inline bool mk_any_type_workaround(const struct mk_workaround *w)
{
	return __atomic_load_n(&w->is_on_for_any_type, __ATOMIC_RELAXED);
}

/* For the instance's host type. False for a global instance. */
#define mk_workaround(i, w) (mk_any_type_workaround(w) && mk_inst_workaround_at(i, (w)->index))
/* For the domain of an address. False if that is no enabled domain of this server, as with a service. */
#define mk_domain_workaround(j, w) (mk_any_type_workaround(w) && mk_domain_workaround_at(j, (w)->index))
/* For the domain that a client's stream was opened to. The stream's worker. */
#define mk_stream_workaround(st, w) (mk_any_type_workaround(w) && mk_stream_workaround_at(st, (w)->index))

/* Only for the macros above, which save the call on a server without the workaround. */
MK_API bool mk_inst_workaround_at(const struct mk_inst *i, size_t index);
MK_API bool mk_domain_workaround_at(const struct mk_jid *j, size_t index);
MK_API bool mk_stream_workaround_at(const struct mk_stream *st, size_t index);

MK_END_DECLS
#endif
