/*
 * node/ca.c - see ca.h
 */
#include "cluster/node/ca.h"

#include <gnutls/crypto.h>
#include <stdlib.h>
#include <unistd.h>
#include "cluster/node/heartbeat.h"
#include "cluster/node/inner.h"
#include "tls/issue.h"
#include "base/ban.h"

#define SECRET 32                      /* random bytes */
#define SHA256 32

/* ---- certificates with their keys ---------------------------------------------------- */

void mk_ca_pair_free(struct mk_ca_pair *p)
{
	if (p->key != NULL)
		gnutls_x509_privkey_deinit(p->key);
	if (p->crt != NULL)
		gnutls_x509_crt_deinit(p->crt);
	*p = (struct mk_ca_pair){ 0 };
}

int mk_ca_pair_init(struct mk_ca_pair *p)
{
	*p = (struct mk_ca_pair){ 0 };
	return gnutls_x509_privkey_init(&p->key) == 0 && gnutls_x509_crt_init(&p->crt) == 0 ? 0 : -MK_EIO;
}

int mk_ca_pair_write(const char *data_dir, const char *name, const struct mk_ca_pair *p, bool has_key,
	struct mk_diag *d)
{
	gnutls_datum_t crt = { 0 }, key = { 0 };
	struct mk_buf b = { 0 };
	int r = -MK_EIO;

	if (gnutls_x509_crt_export2(p->crt, GNUTLS_X509_FMT_PEM, &crt) == 0 &&
	    (!has_key ||
	     gnutls_x509_privkey_export2_pkcs8(p->key, GNUTLS_X509_FMT_PEM, NULL, 0, &key) == 0)) {
		mk_buf_add(&b, crt.data, crt.size);
		if (has_key)
			mk_buf_add(&b, key.data, key.size);
		r = mk_node_write_file(data_dir, name, b.p, b.n, d);
		explicit_bzero(b.p, b.n);
	} else {
		mk_diag_add(d, "GnuTLS can't write a certificate");
	}
	if (key.data != NULL)
		explicit_bzero(key.data, key.size);
	gnutls_free(key.data);
	gnutls_free(crt.data);
	mk_buf_free(&b);
	return r;
}

int mk_ca_pair_issue(struct mk_ca_pair *out, const char *name, const struct mk_ca_pair *by)
{
	if (mk_ca_pair_init(out) == 0 &&
	    mk_issue(by == out ? MK_ISSUE_CA : MK_ISSUE_HOST, name, by->crt, by->key, out->crt,
	             out->key) == 0)
		return 0;
	mk_ca_pair_free(out);
	return -MK_EIO;
}

static bool pair_parse(struct mk_str text, bool has_key, struct mk_ca_pair *out)
{
	const gnutls_datum_t pem = { (unsigned char *)text.p, (unsigned)text.n };

	if (mk_ca_pair_init(out) == 0 && gnutls_x509_crt_import(out->crt, &pem, GNUTLS_X509_FMT_PEM) == 0 &&
	    (!has_key || gnutls_x509_privkey_import2(out->key, &pem, GNUTLS_X509_FMT_PEM, NULL, 0) == 0))
		return true;
	mk_ca_pair_free(out);
	return false;
}

/* name: MK_NODE_CA or MK_NODE_CA_KEY. -MK_ENOENT without a line if the file is missing. */
static int pair_read(const char *data_dir, const char *name, struct mk_ca_pair *out, struct mk_diag *d)
{
	char *text = NULL;
	size_t n = 0;
	int r = mk_node_read_file(data_dir, name, &text, &n, d);

	if (r < 0)
		return r;
	if (!pair_parse((struct mk_str){ text, n }, mk_streq(name, MK_NODE_CA_KEY), out)) {
		mk_diag_add(d, "%s/cluster/%s is damaged", data_dir, name);
		r = -MK_EIO;
	}
	explicit_bzero(text, n);
	free(text);
	return r;
}

/* ---- the record in storage ------------------------------------------------------------ */

static void fingerprint(gnutls_x509_crt_t crt, char out[MK_CA_FINGERPRINT + 1])
{
	uint8_t sum[SHA256] = { 0 };

	gnutls_x509_crt_get_fingerprint(crt, GNUTLS_DIG_SHA256, sum, &(size_t){ sizeof(sum) });
	mk_base64_encode(out, sum, sizeof(sum));
}

static int unavailable(struct mk_diag *d)
{
	mk_diag_add(d, "storage can't tell which CA the cluster has");
	return -MK_EAGAIN;
}

static int second_ca(struct mk_diag *d, const char *whose)
{
	mk_diag_add(d, "the cluster on this database already has a CA, and %s would be a second one. "
		"Get a token with 'meerkatctl cluster ca' on one of its nodes. If they are all lost, or to "
		"replace the CA on purpose, stop all nodes and use 'meerkatctl cluster ca --replace'", whose);
	return -MK_ECONFLICT;
}

/* Records ca unless storage has one. is_new: it was created just now, so no node can have used it.
 * -MK_ECONFLICT if the cluster has another one, or -MK_EAGAIN; both without a line. */
static int record(struct mk_store *st, gnutls_x509_crt_t ca, bool is_new)
{
	char own[MK_CA_FINGERPRINT + 1];
	struct mk_node_ca known;
	int r;

	fingerprint(ca, own);
	do {
		if ((r = mk_node_ca_get(st, &known)) < 0)
			return r;
		if (known.fingerprint[0] != '\0' || (known.is_unknown && is_new))
			return mk_streq(known.fingerprint, own) ? 0 : -MK_ECONFLICT;
	} while ((r = mk_node_ca_put(st, own, known.version)) == -MK_ECONFLICT);
	return r;
}

static int explain(int r, struct mk_diag *d, const char *whose)
{
	return r == 0 ? 0 : r == -MK_ECONFLICT ? second_ca(d, whose) : unavailable(d);
}

int mk_ca_check(struct mk_store *st, gnutls_x509_crt_t ca, bool is_recorded, struct mk_diag *d)
{
	char own[MK_CA_FINGERPRINT + 1];
	struct mk_node_ca known;

	fingerprint(ca, own);
	if (mk_node_ca_get(st, &known) < 0)
		return unavailable(d);
	if (is_recorded && known.version == MK_NEW) {
		mk_diag_add(d, "this server's storage is not the database of the token's cluster: give it "
			"the same section 'storage' as the other nodes");
		return -MK_ECONFLICT;
	}
	if (known.fingerprint[0] != '\0' && !mk_streq(known.fingerprint, own))
		return second_ca(d, "the token's");
	return 0;
}

int mk_ca_register(const struct mk_config *c, struct mk_store *st, struct mk_diag *d)
{
	struct mk_ca_pair ca = { 0 };
	int r;

	/* An operator who brings a CA also replaces it, with both in one file for a while. */
	if (c->cluster.ca != NULL)
		return 0;
	if ((r = pair_read(c->data_dir, MK_NODE_CA, &ca, d)) == 0)
		r = explain(record(st, ca.crt, false), d, "this node's");
	mk_ca_pair_free(&ca);
	return r;
}

/* ---- creating and loading -------------------------------------------------------------- */

static int write_new(const char *data_dir, const struct mk_ca_pair *ca, struct mk_diag *d)
{
	char secret[8 * SECRET / 5 + 2];
	int r;

	mk_token(secret, sizeof(secret), SECRET);
	r = mk_node_write_file(data_dir, MK_NODE_SECRET, secret, strlen(secret), d);
	explicit_bzero(secret, sizeof(secret));
	if (r == 0)
		r = mk_ca_install(data_dir, ca, d);
	/* The key comes last: with it, the CA is complete. */
	return r == 0 ? mk_ca_pair_write(data_dir, MK_NODE_CA_KEY, ca, true, d) : r;
}

static int create(const struct mk_config *c, struct mk_store *st, bool replaces, struct mk_ca_pair *ca,
	struct mk_diag *d)
{
	char own[MK_CA_FINGERPRINT + 1];
	int r = replaces ? mk_node_check_alone(c, d) : 0;

	if (r == -MK_ECONFLICT)
		mk_diag_add(d, "stop all other nodes before you replace the CA");
	if (r == 0 && (r = mk_ca_pair_issue(ca, "Meerkat cluster", ca)) < 0)
		mk_diag_add(d, "GnuTLS can't make a certificate");
	if (r < 0)
		return r;
	fingerprint(ca->crt, own);
	if (st != NULL)
		r = explain(replaces ? mk_node_ca_put(st, own, MK_ANY) : record(st, ca->crt, true), d,
			"a new one");
	if (r == 0 && (r = write_new(c->data_dir, ca, d)) < 0 && st != NULL && !replaces)
		mk_node_ca_put(st, "", MK_ANY);
	return r;
}

int mk_ca_open(const struct mk_config *c, struct mk_store *st, bool replaces, struct mk_ca_pair *out,
	struct mk_diag *d)
{
	int r = replaces ? -MK_ENOENT : pair_read(c->data_dir, MK_NODE_CA_KEY, out, d);

	if (r == 0 && st != NULL) {
		r = explain(record(st, out->crt, false), d, "this server's");
	} else if (r == -MK_ENOENT && !replaces && pair_read(c->data_dir, MK_NODE_CA, out, d) == 0) {
		mk_diag_add(d, "this server has not received the CA's key. A node gets it when it is "
			"linked to one that has it; until then, ask there. If the key is lost, stop all "
			"other nodes and add --replace");
	} else if (r == -MK_ENOENT) {
		r = create(c, st, replaces, out, d);
	}
	if (r < 0)
		mk_ca_pair_free(out);
	return r;
}

static bool is_same_ca(const char *data_dir, const char *name, gnutls_x509_crt_t ca)
{
	struct mk_ca_pair had = { 0 };
	struct mk_diag ignored = { 0 };
	bool is_same = pair_read(data_dir, name, &had, &ignored) == 0 && gnutls_x509_crt_equals(had.crt, ca);

	mk_ca_pair_free(&had);
	mk_diag_fini(&ignored);
	return is_same;
}

int mk_ca_install(const char *data_dir, const struct mk_ca_pair *ca, struct mk_diag *d)
{
	int r = mk_ca_pair_write(data_dir, MK_NODE_CA, ca, false, d);

	if (r == 0 && !is_same_ca(data_dir, MK_NODE_CA_KEY, ca->crt)) {
		mk_node_remove_file(data_dir, MK_NODE_CA_KEY);
		mk_node_remove_file(data_dir, MK_NODE_ISSUED);
	}
	return r;
}

/* ---- the key on other nodes -------------------------------------------------------------- */

bool mk_ca_has_key(const char *data_dir)
{
	char *path = mk_node_path(data_dir, MK_NODE_CA_KEY);
	bool exists = access(path, F_OK) == 0;

	mk_free(path);
	return exists;
}

int mk_ca_export_key(const char *data_dir, struct mk_buf *pem_out)
{
	struct mk_diag ignored = { 0 };
	char *text = NULL;
	size_t n = 0;
	int r = mk_node_read_file(data_dir, MK_NODE_CA_KEY, &text, &n, &ignored);

	if (r == 0) {
		mk_buf_add(pem_out, text, n);
		explicit_bzero(text, n);
		free(text);
	}
	mk_diag_fini(&ignored);
	return r;
}

int mk_ca_import_key(const char *data_dir, struct mk_str pem, struct mk_diag *d)
{
	struct mk_ca_pair ca = { 0 };
	int r = -MK_EINVAL;

	if (pair_parse(pem, true, &ca) && is_same_ca(data_dir, MK_NODE_CA, ca.crt))
		r = mk_ca_pair_write(data_dir, MK_NODE_CA_KEY, &ca, true, d);
	else
		mk_diag_add(d, "it is not the key of the CA that this node trusts");
	mk_ca_pair_free(&ca);
	return r;
}
