/*
 * proxy65/socks5.c - see socks5.h
 */
#include "socks5.h"

enum { SOCKS_VERSION = 5, NO_AUTHENTICATION = 0, CONNECT = 1, DOMAIN_NAME = 3 };
/* Offsets in a request. A reply has its code in the place of the command. */
enum { COMMAND = 1, RESERVED, ADDRESS_TYPE, LENGTH, ADDRESS, PORT = ADDRESS + SOCKS5_HASH, END = PORT + 2 };

#define REFUSAL(code)    MK_STR("\5" code "\0\1\0\0\0\0\0\0")
#define NOT_ALLOWED      REFUSAL("\x02")
#define BAD_COMMAND      REFUSAL("\x07")
#define BAD_ADDRESS_TYPE REFUSAL("\x08")
#define NO_METHOD        MK_STR("\5\xff")

static struct mk_str fail(struct socks5 *s, struct mk_str reply)
{
	s->state = SOCKS5_FAILED;
	return reply;
}

static struct mk_str read_greeting(struct socks5 *s)
{
	if (s->message[0] != SOCKS_VERSION)
		return fail(s, NO_METHOD);
	if (s->n < 2 + s->message[1])
		return MK_STR_NONE;
	if (memchr(s->message + 2, NO_AUTHENTICATION, s->message[1]) == NULL)
		return fail(s, NO_METHOD);
	s->state = SOCKS5_REQUEST;
	s->n = 0;
	return MK_STR("\5\0");
}

static struct mk_str read_request(struct socks5 *s)
{
	if (s->n < ADDRESS)
		return MK_STR_NONE;
	if (s->message[0] != SOCKS_VERSION || s->message[COMMAND] != CONNECT)
		return fail(s, BAD_COMMAND);
	if (s->message[ADDRESS_TYPE] != DOMAIN_NAME)
		return fail(s, BAD_ADDRESS_TYPE);
	if (s->message[LENGTH] != SOCKS5_HASH)
		return fail(s, NOT_ALLOWED);
	if (s->n < END)
		return MK_STR_NONE;
	for (int k = 0; k < SOCKS5_HASH; k++) {
		uint8_t c = s->message[ADDRESS + k];

		if (c == 0 || strchr("0123456789abcdefABCDEF", c) == NULL)
			return fail(s, NOT_ALLOWED);
		s->hash[k] = (char)(c | 0x20);
	}
	s->state = SOCKS5_DONE;
	return MK_STR_NONE;
}

struct mk_str socks5_feed(struct socks5 *s, uint8_t byte)
{
	s->message[s->n++] = byte;
	return s->state == SOCKS5_GREETING ? read_greeting(s) : read_request(s);
}

struct mk_str socks5_reply(struct socks5 *s, bool is_granted)
{
	if (!is_granted)
		return NOT_ALLOWED;
	s->message[COMMAND] = s->message[RESERVED] = 0;
	return (struct mk_str){ (const char *)s->message, END };
}
