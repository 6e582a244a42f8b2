/*
 * tls/priorities.c - the TLS versions and ciphers that are used if the settings name none
 */
#include "tls/client.h"

#include <string.h>
#include "base/ban.h"

/* BCP 195 (RFC 9325): TLS 1.2 and 1.3, forward secrecy and AEAD only. */
#define RESTRICTIONS "-VERS-SSL3.0:-VERS-TLS1.0:-VERS-TLS1.1:-RSA:-DHE-RSA:-AES-256-CBC:-AES-128-CBC" \
	":-MAC-ALL:+AEAD:%SERVER_PRECEDENCE"
/* The server's order, as it knows which cipher its processor is good at: SHA-256, which comes with AES-128,
 * has instructions of its own, SHA-384 has none. Nearly every client sends a key share for X25519; if the
 * server wanted another group, the client would have to say hello again. This enables ciphers and groups,
 * so it is not added to a policy of the system. */
#define ORDER "-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-CIPHER-ALL:+AES-128-GCM:+CIPHER-ALL" \
	":-GROUP-ALL:+GROUP-X25519:+GROUP-ALL"

static bool are_equal(gnutls_priority_t a, gnutls_priority_t b)
{
	static int (*const lists[])(gnutls_priority_t, const unsigned **) = {
		gnutls_priority_protocol_list, gnutls_priority_cipher_list, gnutls_priority_group_list,
		gnutls_priority_kx_list, gnutls_priority_sign_list };
	const unsigned *x, *y;

	for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
		int n = lists[i](a, &x);
		if (n != lists[i](b, &y) || (n > 0 && memcmp(x, y, (size_t)n * sizeof *x) != 0))
			return false;
	}
	return true;
}

/* Whether default-priority-string of GnuTLS's configuration, or its build, has changed the default. */
static bool has_other_default(void)
{
	gnutls_priority_t usual, normal;
	bool has = false;

	if (gnutls_priority_init(&usual, NULL, NULL) < 0)
		return false;
	if (gnutls_priority_init(&normal, "NORMAL", NULL) == 0) {
		has = !are_equal(usual, normal);
		gnutls_priority_deinit(normal);
	}
	gnutls_priority_deinit(usual);
	return has;
}

int mk_tls_default_priorities(gnutls_priority_t *out)
{
	/* The crypto policies of Fedora and RHEL define SYSTEM. */
	if (gnutls_priority_init(out, "@SYSTEM:" RESTRICTIONS, NULL) == 0)
		return 0;
	if (has_other_default())
		return gnutls_priority_init2(out, RESTRICTIONS, NULL, GNUTLS_PRIORITY_INIT_DEF_APPEND);
	return gnutls_priority_init(out, "NORMAL:" ORDER ":" RESTRICTIONS, NULL);
}
