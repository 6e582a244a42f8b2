/*
 * main/setup.c - what a domain needs before people can log in: settings and a certificate
 *
 * `meerkatctl setup` asks for it. Only makes what is missing, in files of its own. Main thread.
 */
#include "main/inside.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/file.h"
#include "conf/fill.h"
#include "conf/syntax.h"
#include "domain/claim.h"
#include "jid/prep.h"
#include "tls/issue.h"
#include "base/ban.h"

static int fault(struct mk_diag *d, const char *path)
{
	mk_diag_add(d, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

/* ---- settings -------------------------------------------------------------------------- */

/* Versions before 0.1 came with this line. If nobody has touched it, and that domain has no
 * certificate, it would only keep the server from starting. */
static const char example[] = "\n  example.org: { type: people, certificate: ";

static int hide_example(const struct mk_config *c, struct mk_diag *d)
{
	const struct mk_config_domain *dom = mk_config_domain(c, "example.org");
	size_t n = 0;
	char *text, *at;
	int fd, r = 0;

	if (dom == NULL || dom->certificate == NULL || access(dom->certificate, F_OK) == 0)
		return 0;
	fd = open(dom->node->file, O_RDWR | O_CLOEXEC);
	text = fd >= 0 ? mk_file_bytes(fd, 1 << 24, &n) : NULL;
	at = text != NULL ? strstr(text, example) : NULL;
	/* Overwriting two blanks comments the line out, and keeps the file, its owner and its mode. */
	if (text == NULL || (at != NULL && pwrite(fd, "# ", 2, at + 1 - text) != 2))
		r = fault(d, dom->node->file);
	else if (at != NULL)
		printf("%s: example.org is a comment now\n", dom->node->file);
	free(text);
	if (fd >= 0)
		close(fd);
	return r;
}

/* For all to read, whatever the umask is. */
static int make_folder(const char *path, struct mk_diag *d)
{
	if (mkdir(path, 0755) == 0)
		return chmod(path, 0755) == 0 ? 0 : fault(d, path);
	return errno == EEXIST ? 0 : fault(d, path);
}

static int write_settings(const struct mk_config *c, const char *folder, const char *domain,
	struct mk_diag *d)
{
	struct mk_buf path = { 0 }, text = { 0 };
	int r;

	if (c->type_count == 0) {
		mk_diag_add(d, "%s: there is no host type, which says what a domain can do; "
			"see meerkat.yml(5)", c->path);
		return -MK_EINVAL;
	}
	mk_buf_printf(&path, "%s/conf.d", folder);
	r = make_folder(mk_buf_z(&path), d);
	mk_buf_printf(&path, "/%s.yml", domain);
	mk_buf_printf(&text, "# Made by `meerkatctl setup`, which never changes it again.\n"
		"domains:\n  %s: { type: %s, certificate: %s/certs/%s }\n", domain, c->types[0].name,
		folder, domain);
	if (r == 0 && access(mk_buf_z(&path), F_OK) == 0) {
		mk_diag_add(d, "%s is there, but does not have the domain %s: add it, or remove the file",
			mk_buf_z(&path), domain);
		r = -MK_EEXIST;
	}
	if (r == 0 && (mk_file_replace(mk_buf_z(&path), text.p, text.n) < 0 ||
	               chmod(mk_buf_z(&path), 0644) < 0))
		r = fault(d, mk_buf_z(&path));
	if (r == 0)
		printf("%s: made, with the domain %s\n", mk_buf_z(&path), domain);
	mk_buf_free(&path);
	mk_buf_free(&text);
	return r;
}

static int add_domain(const struct mk_config *c, const char *domain, struct mk_diag *d)
{
	char *file = realpath(c->path, NULL);
	int r = file != NULL ? hide_example(c, d) : fault(d, c->path);

	if (r == 0)
		r = write_settings(c, dirname(file), domain, d);
	free(file);
	return r;
}

/* ---- certificate ----------------------------------------------------------------------- */

static bool is_empty(const char *folder)
{
	DIR *dir = opendir(folder);
	const struct dirent *e;
	int n = 0;

	if (dir == NULL)
		return false;
	while ((e = readdir(dir)) != NULL)
		n += e->d_name[0] != '.';
	closedir(dir);
	return n == 0;
}

/* Only the owner and the group of the server's user may read the file. */
static int write_part(const char *folder, const char *name, const gnutls_datum_t *pem,
	const struct passwd *server, struct mk_diag *d)
{
	struct mk_buf path = { 0 };
	int r = 0;

	mk_buf_printf(&path, "%s/%s", folder, name);
	if (mk_file_replace(mk_buf_z(&path), pem->data, pem->size) < 0 ||
	    (server != NULL && (chown(mk_buf_z(&path), (uid_t)-1, server->pw_gid) < 0 ||
	                        chmod(mk_buf_z(&path), 0640) < 0)))
		r = fault(d, mk_buf_z(&path));
	mk_buf_free(&path);
	return r;
}

static int make_certificate(const struct mk_config *c, const char *folder, const char *domain,
	struct mk_diag *d)
{
	gnutls_x509_privkey_t key = NULL;
	gnutls_x509_crt_t crt = NULL;
	gnutls_datum_t key_pem = { 0 }, crt_pem = { 0 };
	int r;

	if (gnutls_x509_privkey_init(&key) < 0 || gnutls_x509_crt_init(&crt) < 0 ||
	    mk_issue(MK_ISSUE_DOMAIN, domain, crt, key, crt, key) < 0 ||
	    gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_PEM, &crt_pem) < 0 ||
	    gnutls_x509_privkey_export2_pkcs8(key, GNUTLS_X509_FMT_PEM, NULL, 0, &key_pem) < 0) {
		mk_diag_add(d, "GnuTLS can't make a certificate");
		r = -MK_EIO;
	} else {
		const struct passwd *server = mk_app_user(c);
		r = write_part(folder, "privkey.pem", &key_pem, server, d);
		if (r == 0)
			r = write_part(folder, "fullchain.pem", &crt_pem, server, d);
	}
	if (key_pem.data != NULL)
		explicit_bzero(key_pem.data, key_pem.size);
	gnutls_free(key_pem.data);
	gnutls_free(crt_pem.data);
	if (key != NULL)
		gnutls_x509_privkey_deinit(key);
	if (crt != NULL)
		gnutls_x509_crt_deinit(crt);
	return r;
}

/* A plugin's service is at the LABEL.@HOST@ of its setting `host`. */
static void print_service(const struct mk_config_plugin *p, const char *domain, struct mk_arena *a)
{
	const struct mk_module *m = mk_module_find(p->name);
	const struct mk_conf_schema *schema = m != NULL ? m->plugin->conf : NULL;
	const struct mk_conf_item *item = schema != NULL ? mk_conf_item(schema, "host") : NULL;
	const struct mk_node *given = mk_node_get(p->node, "host");
	const char *host = item == NULL ? NULL : given != NULL ? given->text : item->dflt;
	char label[254];

	if (host == NULL)
		return;
	host = mk_conf_normal(item, host, a);
	if (mk_domain_ascii((struct mk_str){ host, mk_claim_label(host) }, label) > 0)
		printf(" -d %s.%s", label, domain);
}

static void print_certbot(const struct mk_config *c, const char *path, const char *type, const char *domain)
{
	const struct mk_config_type *t = mk_type_conf(c, type);

	printf("%s: made, a self-signed certificate. Clients will ask whether to trust it.\n"
		"  One that all trust, from Let's Encrypt, once DNS leads each of these names here:\n"
		"  certbot certonly --standalone -d %s", path, domain);
	for (size_t k = 0; k < t->plugin_count; k++)
		print_service(&t->plugins[k], domain, c->arena);
	printf(" --deploy-hook meerkat-certbot\n");
}

/* Creates a certificate if the configured folder is missing or empty. */
static int add_certificate(const struct mk_config *c, const char *domain, struct mk_diag *d)
{
	const struct mk_config_domain *dom = mk_config_domain(c, domain);
	const char *path = dom != NULL ? dom->certificate : NULL;
	char *parent, ascii[254];
	int r;

	if (path == NULL || (access(path, F_OK) == 0 && !is_empty(path)))
		return 0;
	if (mk_domain_ascii(mk_strz(domain), ascii) > 0)
		domain = ascii;
	parent = mk_strdup(path);
	r = make_folder(dirname(parent), d);
	mk_free(parent);
	if (r == 0)
		r = make_folder(path, d);
	if (r == 0)
		r = make_certificate(c, path, domain, d);
	if (r == 0)                    /* this gives up root, so it comes last  */
		r = mk_app_open_plugins(c, d);
	if (r == 0 && mk_app_has_certificate_plugin(c))
		printf("%s: made, a self-signed certificate until the CA has issued one\n", path);
	else if (r == 0)
		print_certbot(c, path, dom->type, domain);
	return r;
}

int mk_app_setup_name(const char *domain, struct mk_diag *d, char *name)
{
	int n = mk_prep_domain_name(mk_strz(domain), name);

	if (n <= 0 || strpbrk(domain, "/[") != NULL) {
		mk_diag_add(d, "'%s' is not a domain", domain);
		return -MK_EINVAL;
	}
	name[n] = '\0';
	return 0;
}

int mk_app_setup(const char *conf_path, const char *domain, struct mk_diag *d)
{
	struct mk_config *c = NULL;
	char name[MK_JID_PART_MAX + 1];
	int r = mk_app_setup_name(domain, d, name);

	if (r == 0)
		r = mk_config_read(conf_path, d, &c);
	if (r == 0 && mk_config_domain(c, name) == NULL) {
		r = add_domain(c, name, d);
		mk_config_free(&c);
		if (r == 0)
			r = mk_config_read(conf_path, d, &c);
	}
	if (r == 0)
		r = add_certificate(c, name, d);
	if (c != NULL)
		mk_config_free(&c);
	return r;
}
