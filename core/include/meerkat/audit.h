/*
 * meerkat/audit.h - recording what administrators do, and keeping secrets from observers
 *
 * The core does both for commands. These functions are for plugins that act or show stanzas without a
 * command. Any thread.
 */
#ifndef MK_AUDIT_H
#define MK_AUDIT_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* As mk_log with MK_NOTICE, but no level of the log suppresses the line. */
MK_API void mk_audit(const struct mk_inst *i, const char *msg, const char *fields_fmt, ...)
	__attribute__((format(printf, 3, 4)));

/*
 * An XML element without its passwords, secrets and tokens. They are recognised by the names of elements,
 * attributes and form fields; free text is not searched. Returns xml itself if it has none or is not XML, and
 * otherwise a text in a.
 */
MK_API struct mk_str mk_xml_redact(struct mk_arena *a, struct mk_str xml);

MK_END_DECLS
#endif
