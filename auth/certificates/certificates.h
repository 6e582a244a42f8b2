/*
 * certificates/certificates.h - what the files of this plugin share
 */
#ifndef CERTIFICATES_H
#define CERTIFICATES_H

#include "x509.h"

#define NS_SASLCERT "urn:xmpp:saslcert:1"

/* ---- own.c: certificates that users have added (XEP-0257) -------------------------------- */

enum own { OWN_NONE, OWN_FULL, OWN_NO_MANAGEMENT, OWN_REVOKED };
extern const struct mk_table own_table;

/* Looks up whether the user has added or revoked this certificate. 0, or -MK_EAGAIN. */
int own_find(struct mk_store *st, const struct mk_jid *user, struct mk_str der, enum own *out);
/* In load(), and in start(). */
int own_load(struct mk_module *m);
int own_start(struct mk_inst *i);
/* In start(), also without `additions`: each session remembers the certificate of its login. */
int own_mark_sessions(struct mk_inst *i);
/* What the session of this login may do: a text for mk_sasl_note, in a. */
#define OWN_NOTE "certificate"
const char *own_note(struct mk_arena *a, struct mk_str der, enum own what);

#endif
