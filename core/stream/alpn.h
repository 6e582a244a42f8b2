/*
 * stream/alpn.h - a port that serves XMPP beside its own protocol (the listener setting `xmpp`)
 *
 * Workers only.
 */
#ifndef MK_STREAM_ALPN_H
#define MK_STREAM_ALPN_H

#include "stream/stream.h"

/* Takes fd, and gives it to c or to one of c's siblings when its ClientHello has arrived. */
void mk_alpn_dispatch(struct mk_acceptor *c, int fd, const struct mk_addr *peer);
/* Logs advice if p, the first bytes of a connection without ALPN, open another server's stream. */
void mk_alpn_report_server(const struct mk_link *l, const char *p, size_t n);
/* Closes the connections that still wait on this worker. */
void mk_alpn_close_all(void);

#endif
