/*
 * muc/export.h - rooms and their service as elements of an export. In jobs, unless noted.
 */
#ifndef MUC_EXPORT_H
#define MUC_EXPORT_H

#include <meerkat/svc/portable.h>

/* On the form: the key of the room's occupant ids, in Base64. */
#define ATTR_OCCUPANT_KEY "meerkat-occupant-key"
/* On the form: the archive has messages from when the room hid addresses. */
#define ATTR_WAS_ANONYMOUS "meerkat-was-anonymous"
/* On an affiliation: the room's password has changed since the user last had it. */
#define ATTR_LACKS_PASSWORD "meerkat-lacks-password"

/* The form with the values of c. */
struct config;
struct mk_elem *export_settings(struct mk_inst *i, struct mk_arena *a, const struct config *c);
int export_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p);
int export_addresses(struct mk_inst *i, struct mk_store *st, struct mk_str domain, mk_portable_address_fn *fn,
	void *arg);

/* portable.c, at the room's home: ends an unused room, for the imported one of its name. */
struct room;
enum mk_verdict discard_iq(struct room *r, struct mk_iq_req *q);

#endif
