/*
 * tls/early.c - early data of TLS 1.3
 */
#include "tls/early.h"

#include <limits.h>
#include <pthread.h>

#include "base/ban.h"

/* GnuTLS rejects early data without this object. Its window never ends, so threads only read it. */
static gnutls_anti_replay_t anti_replay;

static int accept_hello(void *, time_t, const gnutls_datum_t *, const gnutls_datum_t *)
{
	return 0;
}

static void anti_replay_init(void)
{
	if (gnutls_anti_replay_init(&anti_replay) < 0)
		return;
	gnutls_anti_replay_set_window(anti_replay, UINT_MAX);
	gnutls_anti_replay_set_add_function(anti_replay, accept_hello);
}

/* GnuTLS 3.7 accepts early data before it knows whether it must ask for another key share. If it then asks,
 * the handshake fails. */
static bool has_preferred_key_share(gnutls_priority_t priorities, struct mk_hello hello)
{
	static const struct { unsigned group, id; } ids[] = { { GNUTLS_GROUP_X25519, 29 },
		{ GNUTLS_GROUP_X448, 30 }, { GNUTLS_GROUP_SECP256R1, 23 }, { GNUTLS_GROUP_SECP384R1, 24 },
		{ GNUTLS_GROUP_SECP521R1, 25 } };
	const unsigned *groups;
	int n = gnutls_priority_group_list(priorities, &groups);

	for (size_t k = 0; n > 0 && k < sizeof ids / sizeof *ids; k++)
		if (ids[k].group == groups[0])
			return mk_hello_has_key_share(hello, ids[k].id);
	return false;
}

int mk_early_data_accept(gnutls_session_t session, gnutls_priority_t priorities, struct mk_hello hello)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, anti_replay_init);
	if (anti_replay == NULL)
		return GNUTLS_E_MEMORY_ERROR;
	if (has_preferred_key_share(priorities, hello))
		gnutls_anti_replay_enable(session, anti_replay);
	return gnutls_record_set_max_early_data_size(session, MK_EARLY_DATA_MAX);
}

int mk_early_data_take(gnutls_session_t session, struct mk_buf *out)
{
	char data[MK_EARLY_DATA_MAX];
	size_t n = 0;
	ssize_t r;

	while ((r = gnutls_record_recv_early_data(session, data + n, sizeof data - n)) > 0)
		n += (size_t)r;
	if (n > 0)
		mk_buf_add(out, data, n);
	explicit_bzero(data, n);
	/* GnuTLS can't read past an empty record, so the data behind it would be lost. */
	return r == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE ? 0 : GNUTLS_E_UNEXPECTED_PACKET_LENGTH;
}

void mk_early_data_free(struct mk_buf *b)
{
	if (b->n > 0)
		explicit_bzero(b->p, b->n);
	mk_buf_free(b);
}
