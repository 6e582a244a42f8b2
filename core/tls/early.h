/*
 * tls/early.h - early data of TLS 1.3 (RFC 8446 2.3), for server sessions. Any thread.
 *
 * Early data is read only after the client's Finished message. Whoever replays a recorded ClientHello can't
 * send that message, so a replay has no effect, and no node needs to remember ClientHellos.
 */
#ifndef MK_TLS_EARLY_H
#define MK_TLS_EARLY_H

#include <gnutls/gnutls.h>

#include "base/buf.h"
#include "tls/hello.h"

#define MK_EARLY_DATA_MAX 8192

/* Before a session with GNUTLS_ENABLE_EARLY_DATA reads the ClientHello. Returns 0 or a GnuTLS error. */
int mk_early_data_accept(gnutls_session_t session, gnutls_priority_t priorities, struct mk_hello hello);
/* After the handshake: moves the session's early data, if any, to the empty buffer out. Returns the same. */
int mk_early_data_take(gnutls_session_t session, struct mk_buf *out);
/* Wipes and frees that buffer, which may hold a password. */
void mk_early_data_free(struct mk_buf *b);

#endif
