/*
 * meerkat/sid.h - stanza ids (XEP-0359) that only this server may assign
 */
#ifndef MK_SID_H
#define MK_SID_H

#include <meerkat/xml.h>

MK_BEGIN_DECLS

/*
 * Whether e is a <stanza-id/> whose 'by', in any spelling, is the bare address of an account, a
 * domain, a room or a service of this server. A client can't have a genuine one in a message that it
 * sends. A plugin that stores or forwards what clients send, such as a room, removes these
 * elements before it adds its own id. Any thread.
 */
MK_API bool mk_stanza_id_is_local(const struct mk_elem *e);

MK_END_DECLS
#endif
