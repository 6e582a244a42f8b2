/*
 * tls/hello.h - what a ClientHello asks for, before there is a TLS session. Any thread.
 */
#ifndef MK_TLS_HELLO_H
#define MK_TLS_HELLO_H

#include <meerkat/types.h>

/* All point into the message, and are empty if it lacks the extension. */
struct mk_hello {
	struct mk_str server_name;     /* RFC 6066 3                            */
	struct mk_str protocols;       /* RFC 7301 3.1; for mk_hello_next_protocol */
	struct mk_str key_shares;      /* RFC 8446 4.2.8                        */
};

/*
 * Finds the ClientHello in the first n bytes of a connection. It joins the records in place, so p changes.
 * Returns 0, -MK_EAGAIN if more bytes are needed, or -MK_EINVAL if they are something else.
 */
int mk_hello_from_records(char *p, size_t n, struct mk_hello *out);
/* body: the message without its handshake header. Malformed parts count as absent. */
struct mk_hello mk_hello_parse(struct mk_str body);
/* Takes the first protocol off the list. Empty at the end. */
struct mk_str mk_hello_next_protocol(struct mk_hello *h);
/* group: a NamedGroup of RFC 8446 4.2.7. */
bool mk_hello_has_key_share(struct mk_hello h, unsigned group);

#endif
