/*
 * carbons/carbons.h - what the files of this plugin share
 */
#ifndef CARBONS_H
#define CARBONS_H

#include <meerkat/plugin.h>

enum { SENT, RECEIVED, REFUSED };      /* metrics; the first two are also the ways of a message */

/* carbons.c */
bool carbons_wants(const struct mk_session *s);
/* The carbon copy of the message of ev, or NULL if such a message is not copied. */
struct mk_stanza *carbons_copy(struct mk_inst *i, const struct mk_ev_stanza *ev, int way);

/* reconcile.c */
int reconcile_load(struct mk_module *m);
int reconcile_start(struct mk_inst *i);

#endif
