/*
 * tls/hello.c - what a ClientHello asks for (RFC 8446 4.1.2)
 *
 * This only chooses who handles the connection. GnuTLS validates the message afterwards.
 */
#include "tls/hello.h"

#include "base/ban.h"

enum { RECORD_HEADER = 5, HANDSHAKE_RECORD = 22, CLIENT_HELLO = 1, SERVER_NAME = 0, ALPN = 16,
	KEY_SHARE = 51 };

/* If fewer than n bytes are left, the result's p is NULL and the input ends. */
static struct mk_str take(struct mk_str *in, size_t n)
{
	struct mk_str part = { in->p, n };

	if (in->p == NULL || n > in->n)
		return *in = MK_STR_NONE;
	*in = (struct mk_str){ in->p + n, in->n - n };
	return part;
}

static size_t take_number(struct mk_str *in, size_t bytes)
{
	struct mk_str digits = take(in, bytes);
	size_t value = 0;

	for (size_t k = 0; k < digits.n; k++)
		value = value << 8 | (unsigned char)digits.p[k];
	return value;
}

static struct mk_str take_vector(struct mk_str *in, size_t length_bytes)
{
	return take(in, take_number(in, length_bytes));
}

struct mk_hello mk_hello_parse(struct mk_str body)
{
	struct mk_hello h = { 0 };
	struct mk_str extensions;

	take(&body, 2 + 32);           /* version, random                       */
	take_vector(&body, 1);         /* session id                            */
	take_vector(&body, 2);         /* cipher suites                         */
	take_vector(&body, 1);         /* compression methods                   */
	extensions = take_vector(&body, 2);
	while (extensions.n > 0) {
		size_t type = take_number(&extensions, 2);
		struct mk_str data = take_vector(&extensions, 2);
		struct mk_str list = take_vector(&data, 2);

		if (type == ALPN)
			h.protocols = list;
		else if (type == KEY_SHARE)
			h.key_shares = list;
		else if (type == SERVER_NAME && take_number(&list, 1) == 0)
			h.server_name = take_vector(&list, 2);
	}
	return h;
}

struct mk_str mk_hello_next_protocol(struct mk_hello *h) { return take_vector(&h->protocols, 1); }

bool mk_hello_has_key_share(struct mk_hello h, unsigned group)
{
	while (h.key_shares.n > 0) {
		size_t id = take_number(&h.key_shares, 2);

		if (take_vector(&h.key_shares, 2).n > 0 && id == group)
			return true;
	}
	return false;
}

int mk_hello_from_records(char *p, size_t n, struct mk_hello *out)
{
	struct mk_str in = { p, n };
	size_t joined = 0;

	while (in.n > 0) {
		struct mk_str fragment, message, body;

		if (in.p[0] != HANDSHAKE_RECORD)
			return -MK_EINVAL;
		take(&in, RECORD_HEADER - 2);
		fragment = take_vector(&in, 2);
		if (fragment.p == NULL)
			break;
		memmove(p + joined, fragment.p, fragment.n);
		joined += fragment.n;
		message = (struct mk_str){ p, joined };
		if (take_number(&message, 1) != CLIENT_HELLO)
			return -MK_EINVAL;
		body = take_vector(&message, 3);
		if (body.p != NULL) {
			*out = mk_hello_parse(body);
			return 0;
		}
	}
	return -MK_EAGAIN;
}
