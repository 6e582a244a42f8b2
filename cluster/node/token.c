/*
 * node/token.c - see token.h
 *
 * A token is "meerkat1." and then, in base64, fields as in the frames between nodes (wire/field.h): name,
 * address, the CA's certificate, the node's, its key, the secret, and the addresses of other nodes. Tagged
 * fields follow, which older versions skip.
 */
#include "cluster/node/token.h"

#include <pthread.h>
#include <stdlib.h>
#include "cluster/node/ca.h"
#include "cluster/node/inner.h"
#include "cluster/wire/field.h"
#include "store/replicated.h"
#include "store/shared.h"
#include "base/ban.h"

#define MARK      "meerkat1."
#define TOKEN_MAX 49152
#define TAG_IS_RECORDED 1              /* the issuer has recorded the CA in its database */
#define TAG_DATABASE    2              /* mk_replicated_identity of the issuer */

/* ---- issuing ------------------------------------------------------------------------- */

struct seeds { struct mk_buf fields; size_t n; };

static void add_seed(struct seeds *s, const struct mk_join_request *q, struct mk_str name,
	struct mk_str address)
{
	struct mk_fields known = mk_fields_of((struct mk_str){ mk_buf_z(&s->fields), s->fields.n });

	if (address.n == 0 || mk_str_eqz(name, q->name) || mk_str_eqz(address, q->address) ||
	    s->n == MK_NODES_MAX)
		return;
	for (size_t k = 0; k < s->n; k++)
		if (mk_str_eq(mk_field_str(&known, SIZE_MAX), address))
			return;
	mk_field_add_str(&s->fields, address);
	s->n++;
}

/* This node, and the peers that it knows. */
static void add_members(struct seeds *s, const struct mk_config *c, const struct mk_join_request *q)
{
	struct mk_node_view v = { 0 };

	if (c->cluster.name != NULL)
		add_seed(s, q, mk_strz(c->cluster.name), mk_strz(c->cluster.address));
	mk_node_look(&v);
	for (size_t k = 0; k < v.n; k++)
		if (v.node[k].state != MK_MEMBER_LEFT)
			add_seed(s, q, mk_strz(v.node[k].name), mk_strz(v.node[k].address));
	mk_free(v.node);
}

/* The nodes that got a token here, which may not have started yet. Adds the new one to their file. */
static int add_issued(struct seeds *s, const char *data_dir, const struct mk_join_request *q,
	struct mk_diag *d)
{
	struct mk_buf b = { 0 };
	char *text = NULL;
	size_t n = 0;
	int r = mk_node_read_file(data_dir, MK_NODE_ISSUED, &text, &n, d);

	for (const char *at = text; at != NULL && *at != '\0'; at += *at == '\n') {
		size_t line_n = strcspn(at, "\n");
		struct mk_str name = { at, strcspn(at, " \n") };

		if (!mk_str_eqz(name, q->name) && line_n > name.n + 1) {
			mk_buf_printf(&b, "%.*s\n", (int)line_n, at);
			add_seed(s, q, name, (struct mk_str){ at + name.n + 1, line_n - name.n - 1 });
		}
		at += line_n;
	}
	free(text);
	if (r == 0 || r == -MK_ENOENT) {
		mk_buf_printf(&b, "%s %s\n", q->name, q->address);
		r = mk_node_write_file(data_dir, MK_NODE_ISSUED, b.p, b.n, d);
	}
	mk_buf_free(&b);
	return r;
}

static int add_crt(struct mk_buf *b, gnutls_x509_crt_t crt)
{
	gnutls_datum_t der = { 0 };

	if (gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_DER, &der) < 0)
		return -MK_EIO;
	mk_field_add_str(b, (struct mk_str){ (const char *)der.data, der.size });
	gnutls_free(der.data);
	return 0;
}

static int add_key(struct mk_buf *b, gnutls_x509_privkey_t key)
{
	gnutls_datum_t der = { 0 };

	if (gnutls_x509_privkey_export2_pkcs8(key, GNUTLS_X509_FMT_DER, NULL, 0, &der) < 0)
		return -MK_EIO;
	mk_field_add_str(b, (struct mk_str){ (const char *)der.data, der.size });
	explicit_bzero(der.data, der.size);
	gnutls_free(der.data);
	return 0;
}

static int add_identity(struct mk_buf *b, const struct mk_join_request *q, const struct mk_ca_pair *ca,
	struct mk_diag *d)
{
	struct mk_ca_pair own = { 0 };
	int r = 0;

	mk_field_add_str(b, mk_strz(q->name));
	mk_field_add_str(b, mk_strz(q->address));
	if (mk_ca_pair_issue(&own, q->name, ca) < 0 || add_crt(b, ca->crt) < 0 || add_crt(b, own.crt) < 0 ||
	    add_key(b, own.key) < 0) {
		mk_diag_add(d, "GnuTLS can't make a certificate");
		r = -MK_EIO;
	}
	mk_ca_pair_free(&own);
	return r;
}

/* The secret in the settings overrides the file, as it does for this node's own links. */
static int add_secret(struct mk_buf *b, const struct mk_config *c, struct mk_diag *d)
{
	char *secret = NULL;
	size_t n = 0;
	int r;

	if (c->cluster.secret != NULL) {
		mk_field_add_str(b, mk_strz(c->cluster.secret));
		return 0;
	}
	r = mk_node_read_file(c->data_dir, MK_NODE_SECRET, &secret, &n, d);
	if (r == -MK_ENOENT)
		mk_diag_add(d, "%s/cluster/%s is missing", c->data_dir, MK_NODE_SECRET);
	if (r < 0)
		return r;
	mk_field_add_str(b, (struct mk_str){ secret, n });
	explicit_bzero(secret, n);
	free(secret);
	return 0;
}

/* Commands run side by side, and these read and write the same files. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

int mk_join_token_issue(const struct mk_config *c, struct mk_store *st, const struct mk_join_request *q,
	struct mk_buf *out, struct mk_diag *d)
{
	bool is_shared = mk_stores_are_shared(NULL);
	struct mk_ca_pair ca = { 0 };
	struct seeds seeds = { 0 };
	struct mk_buf b = { 0 };
	int r = is_shared ? mk_node_table_declare(d) : 0;

	add_members(&seeds, c, q);
	pthread_mutex_lock(&lock);
	if (r == 0 && (r = mk_ca_open(c, is_shared ? st : NULL, q->replaces_ca, &ca, d)) == 0 &&
	    (r = add_identity(&b, q, &ca, d)) == 0 && (r = add_secret(&b, c, d)) == 0)
		r = add_issued(&seeds, c->data_dir, q, d);
	pthread_mutex_unlock(&lock);
	if (r == 0) {
		mk_field_add_int(&b, seeds.n);
		mk_buf_add(&b, mk_buf_z(&seeds.fields), seeds.fields.n);
		mk_field_add_tagged(&b, TAG_IS_RECORDED, is_shared);
		mk_field_add_tagged(&b, TAG_DATABASE, mk_replicated_identity());
		mk_buf_addz(out, MARK);
		mk_base64_encode(mk_buf_need(out, 4 * ((b.n + 2) / 3) + 1), b.p, b.n);
		out->n += 4 * ((b.n + 2) / 3);
	}
	mk_node_wipe(&b);
	mk_buf_free(&seeds.fields);
	mk_ca_pair_free(&ca);
	return r;
}

/* ---- joining ------------------------------------------------------------------------- */

struct token {
	struct mk_str name, address, secret;
	struct mk_str seed[MK_NODES_MAX];
	size_t seeds;
	bool is_recorded;
	uint64_t database;
	struct mk_ca_pair ca, own;
};

static gnutls_datum_t take_der(struct mk_fields *f)
{
	struct mk_str s = mk_field_str(f, TOKEN_MAX);

	return (gnutls_datum_t){ (unsigned char *)s.p, (unsigned)s.n };
}

/* It goes between double quotes into the settings. */
static struct mk_str take_address(struct mk_fields *f)
{
	struct mk_str s = mk_field_str(f, MK_NODE_ADDRESS_MAX);

	for (size_t k = 0; k < s.n; k++)
		f->is_bad |= (unsigned char)s.p[k] <= ' ' || s.p[k] == '"' || s.p[k] == '\\';
	return s;
}

static bool parse(struct mk_str bytes, struct token *t)
{
	struct mk_fields f = mk_fields_of(bytes);
	gnutls_datum_t ca, crt, key;

	t->name = mk_field_str(&f, MK_NODE_NAME_MAX);
	t->address = take_address(&f);
	ca = take_der(&f);
	crt = take_der(&f);
	key = take_der(&f);
	t->secret = mk_field_str(&f, TOKEN_MAX);
	t->seeds = mk_field_int(&f, MK_NODES_MAX);
	for (size_t k = 0; k < t->seeds; k++)
		t->seed[k] = take_address(&f);
	t->is_recorded = mk_field_tagged(&f, TAG_IS_RECORDED) != 0;
	t->database = mk_field_tagged(&f, TAG_DATABASE);
	return mk_fields_end(&f) == 0 && mk_node_name_is_valid(t->name) &&
		mk_ca_pair_init(&t->ca) == 0 && mk_ca_pair_init(&t->own) == 0 &&
		gnutls_x509_crt_import(t->ca.crt, &ca, GNUTLS_X509_FMT_DER) == 0 &&
		gnutls_x509_crt_import(t->own.crt, &crt, GNUTLS_X509_FMT_DER) == 0 &&
		gnutls_x509_privkey_import_pkcs8(t->own.key, &key, GNUTLS_X509_FMT_DER, NULL,
			GNUTLS_PKCS_PLAIN) == 0;
}

/* The texts of t point into bytes. */
static int decode(struct mk_str text, struct mk_buf *bytes, struct token *t, struct mk_diag *d)
{
	size_t mark = sizeof(MARK) - 1;
	int n = -1;

	while (text.n > 0 && (text.p[text.n - 1] == '\n' || text.p[text.n - 1] == ' '))
		text.n--;
	if (text.n > mark && text.n <= TOKEN_MAX && memcmp(text.p, MARK, mark) == 0)
		n = mk_base64_decode(mk_buf_need(bytes, text.n), text.p + mark, text.n - mark);
	if (n >= 0 && parse((struct mk_str){ bytes->p, (size_t)n }, t))
		return 0;
	mk_diag_add(d, "that is no token of 'meerkatctl cluster ca', or only a part of one");
	return -MK_EINVAL;
}

/* True if this server gets its copy of the cluster's database only at its next start. */
static bool needs_copy(const struct token *t)
{
	uint64_t own = mk_replicated_identity();

	return t->database != 0 && own != 0 && own != t->database;
}

static int check_storage(struct mk_store *st, const struct token *t, struct mk_diag *d)
{
	int r = mk_stores_are_shared(d) ? mk_node_table_declare(d) : -MK_ECONFLICT;

	if (r < 0)
		return r;
	return needs_copy(t) ? mk_replicated_join(true, d) : mk_ca_check(st, t->ca.crt, t->is_recorded, d);
}

static int write_files(const char *data_dir, const struct token *t, struct mk_diag *d)
{
	int r;

	pthread_mutex_lock(&lock);
	r = mk_node_write_file(data_dir, MK_NODE_SECRET, t->secret.p, t->secret.n, d);
	if (r == 0)
		r = mk_ca_pair_write(data_dir, MK_NODE_OWN, &t->own, true, d);
	if (r == 0)
		r = mk_ca_install(data_dir, &t->ca, d);
	pthread_mutex_unlock(&lock);
	return r;
}

static void add_settings(const struct token *t, struct mk_buf *out)
{
	if (t->database != 0)
		mk_buf_addz(out, "# The nodes hold the database. It takes three to survive the loss of one.\n"
			"# Without a majority of them, nobody can log in.\n");
	mk_buf_printf(out, "cluster:\n  name: \"%.*s\"\n  address: \"%.*s\"\n  seeds: [", (int)t->name.n,
		t->name.p, (int)t->address.n, t->address.p);
	for (size_t k = 0; k < t->seeds; k++)
		mk_buf_printf(out, "%s \"%.*s\"", k > 0 ? "," : "", (int)t->seed[k].n, t->seed[k].p);
	mk_buf_addz(out, " ]\n");
}

int mk_join_token_use(const struct mk_config *c, struct mk_store *st, struct mk_str text, bool is_dry_run,
	struct mk_buf *settings_out, struct mk_diag *d)
{
	struct mk_buf bytes = { 0 };
	struct token t = { 0 };
	int r = decode(text, &bytes, &t, d);

	if (r == 0)
		r = check_storage(st, &t, d);
	if (r == 0 && !is_dry_run && needs_copy(&t))
		r = mk_replicated_join(false, d);
	if (r == 0 && !is_dry_run)
		r = write_files(c->data_dir, &t, d);
	if (r == 0)
		add_settings(&t, settings_out);
	mk_ca_pair_free(&t.ca);
	mk_ca_pair_free(&t.own);
	mk_node_wipe(&bytes);
	return r;
}
