/*
 * tls/anchors.c - trusted CA certificates, kept unparsed
 */
#include "tls/anchors.h"

#include <meerkat/types.h>
#include <string.h>
#include "base/ban.h"

struct mk_tls_anchor {
	struct mk_tls_anchor *next;
	gnutls_datum_t der, subject;
};

/* pem begins with a certificate. */
static int add(const gnutls_datum_t *pem, struct mk_tls_anchor **list)
{
	struct mk_tls_anchor *a = mk_alloc(sizeof *a);
	gnutls_x509_crt_t crt = NULL;
	int r = gnutls_x509_crt_init(&crt);

	if (r >= 0)
		r = gnutls_x509_crt_import(crt, pem, GNUTLS_X509_FMT_PEM);
	if (r >= 0)
		r = gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_DER, &a->der);
	if (r >= 0)
		r = gnutls_x509_crt_get_raw_dn(crt, &a->subject);
	gnutls_x509_crt_deinit(crt);
	if (r < 0) {
		mk_tls_anchors_free(&a);
		return r;
	}
	/* Of two CAs with one name and no key identifier, GnuTLS tries only the first. */
	while (*list != NULL)
		list = &(*list)->next;
	*list = a;
	return 0;
}

static bool begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

int mk_tls_anchors_read(const char *file, struct mk_tls_anchor **list)
{
	static const char begin[] = "-----BEGIN ";
	gnutls_datum_t text = { NULL, 0 };     /* GnuTLS adds a NUL                     */
	int r = gnutls_load_file(file, &text), count = 0;
	char *at = r >= 0 ? strstr((char *)text.data, begin) : NULL;

	while (at != NULL && r >= 0) {
		char *label = at + strlen(begin), *next = strstr(label, begin);
		size_t n = next != NULL ? (size_t)(next - at) : strlen(at);

		if (begins_with(label, "CERTIFICATE-") || begins_with(label, "X509 CERTIFICATE-")) {
			r = add(&(gnutls_datum_t){ (unsigned char *)at, (unsigned)n }, list);
			count++;
		}
		at = next;
	}
	gnutls_free(text.data);
	return r < 0 ? r : count;
}

void mk_tls_anchors_free(struct mk_tls_anchor **list)
{
	while (*list != NULL) {
		struct mk_tls_anchor *a = *list;

		*list = a->next;
		gnutls_free(a->der.data);
		gnutls_free(a->subject.data);
		mk_free(a);
	}
}

/* Frees name. */
static void select_named(const struct mk_tls_anchor *a, gnutls_datum_t *name, gnutls_x509_trust_list_t to)
{
	for (; a != NULL && name->size != 0; a = a->next)
		if (a->subject.size == name->size && memcmp(a->subject.data, name->data, name->size) == 0)
			gnutls_x509_trust_list_add_trust_mem(to, &a->der, NULL, GNUTLS_X509_FMT_DER, 0, 0);
	gnutls_free(name->data);
}

void mk_tls_anchors_select(const struct mk_tls_anchor *list, gnutls_x509_crt_t *chain, unsigned n,
	gnutls_x509_trust_list_t to)
{
	gnutls_datum_t name;

	for (unsigned k = 0; k < n; k++) {
		if (gnutls_x509_crt_get_raw_dn(chain[k], &name) >= 0)
			select_named(list, &name, to);
		if (gnutls_x509_crt_get_raw_issuer_dn(chain[k], &name) >= 0)
			select_named(list, &name, to);
	}
}
