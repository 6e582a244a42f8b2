/*
 * tls/files.c - certificates with their keys, put together from files
 *
 * People have them as one file or four, in any order, and named by one of a dozen programs. So
 * everything is read into one pool first. Then each key is matched with its certificate, and each
 * certificate with its issuers.
 */
#include "tls/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <gnutls/pkcs12.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <meerkat/conf.h>
#include <meerkat/log.h>
#include "base/buf.h"
#include "base/file.h"
#include "base/ban.h"

#define FILE_MAX_BYTES (1 << 20)
#define HEAP_MAX 256                   /* certificates, keys                */
#define FOLDER_MAX 100                 /* files that are looked into        */
#define ID_MAX 32                      /* SHA-256                           */

struct heap_cert {
	gnutls_x509_crt_t crt;
	unsigned char id[ID_MAX];      /* of its public key                     */
};
struct heap_key {
	gnutls_x509_privkey_t key;
	unsigned char id[ID_MAX];
	char *path;
};
struct mk_tls_heap {
	const struct mk_tls_cert_conf *conf;
	struct mk_diag *d;
	struct heap_cert cert[HEAP_MAX];
	struct heap_key key[HEAP_MAX];
	unsigned cert_n, key_n;
	char *locked;                  /* a key that needs a password           */
	char *closed;                  /* a file beside that can't be read      */
	int closed_error;
};

int mk_tls_complain(const struct mk_tls_cert_conf *conf, struct mk_diag *d, const char *path,
	const char *what)
{
	if (conf->may_fail && conf->is_awaited)
		mk_log(NULL, MK_WARN, "a certificate is missing until another node sends it",
			"domain=%s path=%s", conf->domain, path);
	else if (conf->may_fail)
		mk_log(NULL, MK_ERROR, "a certificate can't be used", "domain=%s path=%s reason=%s",
			conf->domain, path, what);
	else if (conf->file != NULL)
		mk_diag_add(d, "%s:%d: certificate of %s: %s: %s", conf->file, conf->line,
			conf->domain, path, what);
	else
		mk_diag_add(d, "certificate of %s: %s: %s", conf->domain, path, what);
	return -MK_EINVAL;
}

static int complain(const struct mk_tls_heap *h, const char *path, const char *what)
{
	return mk_tls_complain(h->conf, h->d, path, what);
}

static void remember(char **place, const char *path)
{
	if (*place == NULL)
		*place = mk_strdup(path);
}

/* ---- onto the heap ------------------------------------------------------------ */

/* Takes crt. */
static void add_cert(struct mk_tls_heap *h, gnutls_x509_crt_t crt)
{
	struct heap_cert c = { .crt = crt };
	size_t n = sizeof c.id;

	for (unsigned i = 0; i < h->cert_n; i++)
		if (gnutls_x509_crt_equals(h->cert[i].crt, crt)) {
			gnutls_x509_crt_deinit(crt);
			return;
		}
	if (h->cert_n == HEAP_MAX ||
	    gnutls_x509_crt_get_key_id(crt, GNUTLS_KEYID_USE_SHA256, c.id, &n) < 0)
		gnutls_x509_crt_deinit(crt);
	else
		h->cert[h->cert_n++] = c;
}

/* Takes key. */
static void add_key(struct mk_tls_heap *h, gnutls_x509_privkey_t key, const char *path)
{
	struct heap_key k = { .key = key };
	size_t n = sizeof k.id;

	if (h->key_n == HEAP_MAX ||
	    gnutls_x509_privkey_get_key_id(key, GNUTLS_KEYID_USE_SHA256, k.id, &n) < 0) {
		gnutls_x509_privkey_deinit(key);
		return;
	}
	k.path = mk_strdup(path);
	h->key[h->key_n++] = k;
}

static bool read_cert(struct mk_tls_heap *h, gnutls_datum_t d, gnutls_x509_crt_fmt_t format)
{
	gnutls_x509_crt_t crt;

	if (gnutls_x509_crt_init(&crt) < 0)
		return false;
	if (gnutls_x509_crt_import(crt, &d, format) < 0) {
		gnutls_x509_crt_deinit(crt);
		return false;
	}
	add_cert(h, crt);
	return true;
}

static bool read_key(struct mk_tls_heap *h, gnutls_datum_t d, gnutls_x509_crt_fmt_t format,
	const char *path)
{
	gnutls_x509_privkey_t key;

	if (gnutls_x509_privkey_init(&key) < 0)
		return false;
	if (gnutls_x509_privkey_import2(key, &d, format, NULL, 0) < 0) {
		gnutls_x509_privkey_deinit(key);
		return false;
	}
	add_key(h, key, path);
	return true;
}

static bool read_pkcs12(struct mk_tls_heap *h, gnutls_datum_t d, const char *path)
{
	gnutls_pkcs12_t p;
	gnutls_x509_privkey_t key = NULL;
	gnutls_x509_crt_t *chain = NULL, *more = NULL;
	unsigned chain_n = 0, more_n = 0;
	int r = -1;

	if (gnutls_pkcs12_init(&p) < 0)
		return false;
	if (gnutls_pkcs12_import(p, &d, GNUTLS_X509_FMT_DER, 0) == 0) {
		r = gnutls_pkcs12_simple_parse(p, "", &key, &chain, &chain_n, &more, &more_n,
			NULL, 0);
		if (r < 0)
			remember(&h->locked, path);
	}
	gnutls_pkcs12_deinit(p);
	if (r < 0)
		return false;
	for (unsigned i = 0; i < chain_n; i++)
		add_cert(h, chain[i]);
	for (unsigned i = 0; i < more_n; i++)
		add_cert(h, more[i]);
	gnutls_free(chain);
	gnutls_free(more);
	if (key != NULL)
		add_key(h, key, path);
	return true;
}

/* One "-----BEGIN X-----" to "-----END X-----", even if no line ends between two. */
static struct mk_str pem_block(struct mk_str *text, struct mk_str *label)
{
	static const char begin[] = "-----BEGIN ", end[] = "-----END ", dashes[] = "-----";
	struct mk_str block = { 0 };
	const char *stop = text->p + text->n, *from, *to;

	from = memmem(text->p, text->n, begin, sizeof begin - 1);
	if (from == NULL)
		return block;
	label->p = from + sizeof begin - 1;
	to = memmem(label->p, (size_t)(stop - label->p), dashes, sizeof dashes - 1);
	if (to == NULL)
		return block;
	label->n = (size_t)(to - label->p);
	to = memmem(to, (size_t)(stop - to), end, sizeof end - 1);
	if (to == NULL)
		return block;
	to += sizeof end - 1;
	to = memmem(to, (size_t)(stop - to), dashes, sizeof dashes - 1);
	if (to == NULL)
		return block;
	to += sizeof dashes - 1;
	*text = (struct mk_str){ to, (size_t)(stop - to) };
	return (struct mk_str){ from, (size_t)(to - from) };
}

static bool ends_with(struct mk_str s, const char *end)
{
	size_t n = strlen(end);

	return s.n >= n && memcmp(s.p + s.n - n, end, n) == 0;
}

static void read_pem(struct mk_tls_heap *h, struct mk_str text, const char *path)
{
	struct mk_str label, block;

	while ((block = pem_block(&text, &label)).n != 0) {
		gnutls_datum_t d = { (unsigned char *)block.p, (unsigned)block.n };
		if (ends_with(label, "PRIVATE KEY")) {
			if (!read_key(h, d, GNUTLS_X509_FMT_PEM, path) &&
			    memmem(block.p, block.n, "ENCRYPTED", 9) != NULL)
				remember(&h->locked, path);
		} else if (ends_with(label, "CERTIFICATE")) {
			read_cert(h, d, GNUTLS_X509_FMT_PEM);
		}
	}
}

/* Returns 0, or the errno of open() or mk_file_secret. */
static int read_file(struct mk_tls_heap *h, const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY), error;
	size_t n;
	char *text = fd >= 0 ? mk_file_secret(fd, FILE_MAX_BYTES, &n) : NULL;

	error = errno;
	if (fd >= 0)
		close(fd);
	if (text == NULL)
		return error;
	if (memmem(text, n, "-----BEGIN ", 11) != NULL) {
		read_pem(h, (struct mk_str){ text, n }, path);
	} else {
		gnutls_datum_t d = { (unsigned char *)text, (unsigned)n };
		(void)(read_cert(h, d, GNUTLS_X509_FMT_DER) || read_pkcs12(h, d, path) ||
		       read_key(h, d, GNUTLS_X509_FMT_DER, path));
	}
	gnutls_memset(text, 0, n);
	free(text);
	return 0;
}

/* A file that the configuration names. */
static int read_named(struct mk_tls_heap *h, const char *path)
{
	unsigned before = h->cert_n + h->key_n;
	int error = read_file(h, path);

	if (error != 0)
		return complain(h, path, mk_file_error(error));
	if (h->cert_n + h->key_n == before && h->locked == NULL)
		return complain(h, path, "it contains neither a certificate nor a key");
	return 0;
}

/* Reads all files of the folder, ignoring those that are not certificates. */
static void read_folder(struct mk_tls_heap *h, const char *path)
{
	DIR *dir = opendir(path);
	struct dirent *e;
	struct stat st;

	if (dir == NULL && h->closed == NULL) {
		h->closed_error = errno;
		remember(&h->closed, path);
	}
	for (int n = 0; dir != NULL && n < FOLDER_MAX && (e = readdir(dir)) != NULL; n++) {
		struct mk_buf file = { 0 };
		mk_buf_printf(&file, "%s/%s", path, e->d_name);
		if (e->d_name[0] != '.' && stat(mk_buf_z(&file), &st) == 0 && S_ISREG(st.st_mode)) {
			int error = read_file(h, file.p);
			if (error != 0 && h->closed == NULL) {
				remember(&h->closed, file.p);
				h->closed_error = error;
			}
		}
		mk_buf_free(&file);
	}
	if (dir != NULL)
		closedir(dir);
}

/* The names that a folder's certificate and key usually have; %s is the domain. */
static const struct { const char *certificate, *key; } folder_forms[] = {
	{ "fullchain.pem", "privkey.pem" },    /* certbot, dehydrated           */
	{ "cert.pem", "key.pem" },
	{ "tls.crt", "tls.key" },              /* secrets of Kubernetes         */
	{ "%s.crt", "%s.key" },                /* lego, Caddy                   */
};

static char *in_folder(const char *folder, const char *form, const char *domain)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s/", folder);
	if (form[0] == '%') {
		mk_buf_addz(&b, domain);
		form += 2;
	}
	mk_buf_addz(&b, form);
	return mk_buf_z(&b);           /* mk_free, as the buffer is the text    */
}

/* A file, or a folder's usual names, or all that is in the folder. */
static int read_place(struct mk_tls_heap *h, const char *path, bool *is_mixed)
{
	const struct mk_tls_cert_conf *conf = h->conf;
	struct stat st;

	if (stat(path, &st) < 0)
		return complain(h, path, strerror(errno));
	if (!S_ISDIR(st.st_mode))
		return read_named(h, path);
	if (access(path, X_OK) < 0)
		return complain(h, path, strerror(errno));
	for (size_t i = 0; i < sizeof folder_forms / sizeof *folder_forms; i++) {
		char *cert = in_folder(path, folder_forms[i].certificate, conf->domain);
		char *key = in_folder(path, folder_forms[i].key, conf->domain);
		bool there = stat(cert, &st) == 0;
		int r = there ? read_named(h, cert) : 0;
		if (there && r == 0 && conf->key == NULL && stat(key, &st) == 0)
			r = read_named(h, key);
		mk_free(cert);
		mk_free(key);
		if (there) {
			*is_mixed |= folder_forms[i].certificate[0] == '%';
			return r;
		}
	}
	*is_mixed = true;
	read_folder(h, path);
	return 0;
}

static void read_beside(struct mk_tls_heap *h, const char *path)
{
	const char *slash = strrchr(path, '/');
	struct stat st;
	char *folder;

	if (stat(path, &st) == 0 && S_ISDIR(st.st_mode)) {
		read_folder(h, path);
		return;
	}
	folder = slash == NULL ? mk_strdup(".") :
		mk_strndup(path, slash == path ? 1 : (size_t)(slash - path));
	read_folder(h, folder);
	mk_free(folder);
}

/* ---- what belongs together ------------------------------------------------------- */

/* Whether a is a better certificate for the domain than b, which has the same key algorithm. */
static bool is_better(const struct mk_tls_heap *h, gnutls_x509_crt_t a, gnutls_x509_crt_t b)
{
	bool a_names = gnutls_x509_crt_check_hostname(a, h->conf->domain) != 0;
	bool b_names = gnutls_x509_crt_check_hostname(b, h->conf->domain) != 0;

	if (a_names != b_names)
		return a_names;
	return gnutls_x509_crt_get_expiration_time(a) > gnutls_x509_crt_get_expiration_time(b);
}

/* Of the first cert_n certificates, those that have a key. */
static void find_pairs(const struct mk_tls_heap *h, unsigned cert_n, struct mk_tls_files *out)
{
	for (unsigned k = 0; k < h->key_n; k++)
		for (unsigned c = 0; c < cert_n; c++) {
			gnutls_x509_crt_t crt = h->cert[c].crt;
			int pk = gnutls_x509_crt_get_pk_algorithm(crt, NULL);
			unsigned i = 0;
			if (memcmp(h->key[k].id, h->cert[c].id, ID_MAX) != 0)
				continue;
			while (i < out->n &&
			       gnutls_x509_crt_get_pk_algorithm(out->pair[i].chain[0], NULL) != pk)
				i++;
			if (i == MK_TLS_PAIRS_MAX)
				continue;
			if (i < out->n) {
				out->is_of_domain = true;
				if (!is_better(h, crt, out->pair[i].chain[0]))
					continue;
			}
			out->pair[i] = (struct mk_tls_pair){ .chain = { crt }, .chain_n = 1,
				.key = h->key[k].key, .path = h->key[k].path };
			out->n += i == out->n;
		}
}

/* Extends the chain towards a root, as far as the loaded certificates allow. */
static void find_issuers(const struct mk_tls_heap *h, struct mk_tls_pair *p)
{
	gnutls_datum_t place = { NULL, 0 };
	unsigned n = 0;

	while (p->chain_n < MK_TLS_CHAIN_MAX && n != p->chain_n) {
		gnutls_x509_crt_t last = p->chain[p->chain_n - 1];
		n = p->chain_n;
		if (gnutls_x509_crt_check_issuer(last, last))
			return;                /* signed by itself                      */
		for (unsigned c = 0; c < h->cert_n && n == p->chain_n; c++)
			if (gnutls_x509_crt_check_issuer(last, h->cert[c].crt))
				p->chain[p->chain_n++] = h->cert[c].crt;
	}
	/* A certificate that names where to fetch its issuer lacks an intermediate: clients know the
	 * roots. */
	if (p->chain_n == 1 && gnutls_x509_crt_get_authority_info_access(p->chain[0], 0,
			GNUTLS_IA_CAISSUERS_URI, &place, NULL) >= 0) {
		p->lacks_issuer = true;
		gnutls_free(place.data);
	}
}

/* key_n: keys where the configuration says that they are. */
static int no_pair(struct mk_tls_heap *h, unsigned key_n)
{
	const struct mk_tls_cert_conf *conf = h->conf;
	const char *path = conf->certificate;

	if (h->locked != NULL)
		return complain(h, h->locked, "the key is protected by a password; write it without "
			"one (openssl pkey, openssl pkcs12 -nodes)");
	if (h->cert_n != 0 && key_n != 0)
		return complain(h, conf->key != NULL ? conf->key : path,
			"the key does not belong to the certificate");
	if (h->closed != NULL)
		return complain(h, h->closed, mk_file_error(h->closed_error));
	if (h->cert_n != 0)
		return complain(h, path, "there is no private key in it or beside it; name the "
			"key's file with 'key'");
	return complain(h, path, "there is no certificate in it (such as fullchain.pem, with "
		"privkey.pem)");
}

int mk_tls_files_read(const struct mk_tls_cert_conf *conf, struct mk_diag *d,
	struct mk_tls_files *out)
{
	struct mk_tls_heap *h = mk_alloc(sizeof *h);
	bool is_mixed = false, names = false;
	unsigned cert_n, key_n;
	int r;

	*out = (struct mk_tls_files){ .heap = h };
	h->conf = conf;
	h->d = d;
	r = read_place(h, conf->certificate, &is_mixed);
	for (const char *const *more = conf->more; r == 0 && more != NULL && *more != NULL; more++)
		r = read_place(h, *more, &is_mixed);
	if (r == 0 && conf->key != NULL)
		r = read_named(h, conf->key);
	if (r < 0)
		goto out;
	cert_n = h->cert_n;
	key_n = h->key_n;
	find_pairs(h, cert_n, out);
	if (out->n == 0 && conf->key == NULL && cert_n != 0) {
		read_beside(h, conf->certificate);
		find_pairs(h, cert_n, out);
	}
	if (out->n == 0) {
		r = no_pair(h, key_n);
		goto out;
	}
	for (unsigned i = 0; i < out->n; i++) {
		find_issuers(h, &out->pair[i]);
		names |= gnutls_x509_crt_check_hostname(out->pair[i].chain[0], conf->domain) != 0;
	}
	out->is_of_domain |= is_mixed;
	if (is_mixed && !names && key_n > 1)
		r = complain(h, conf->certificate, "none of the certificates there (nor a "
			"fullchain.pem) is for this domain");
	for (unsigned i = 0; r == 0 && i < out->n; i++)
		if (out->pair[i].lacks_issuer && !is_mixed) {
			read_beside(h, conf->certificate);
			out->pair[i].lacks_issuer = false;
			find_issuers(h, &out->pair[i]);
		}
out:
	if (r < 0)
		mk_tls_files_free(out);
	return r;
}

void mk_tls_files_free(struct mk_tls_files *f)
{
	struct mk_tls_heap *h = f->heap;

	if (h == NULL)
		return;
	for (unsigned i = 0; i < h->cert_n; i++)
		gnutls_x509_crt_deinit(h->cert[i].crt);
	for (unsigned i = 0; i < h->key_n; i++) {
		gnutls_x509_privkey_deinit(h->key[i].key);
		mk_free(h->key[i].path);
	}
	mk_free(h->locked);
	mk_free(h->closed);
	mk_free(h);
	f->heap = NULL;
}
