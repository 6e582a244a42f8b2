/*
 * config/files.c - the files that a configuration names: includes, certificates, keys
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <gnutls/x509.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "conf/yaml.h"
#include "result.h"
#include "base/ban.h"

const char *file_text(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY), error;
	char *bytes = fd >= 0 ? mk_file_text(fd, MK_YAML_FILE_MAX, &(size_t){ 0 }) : NULL;

	error = errno;
	if (fd >= 0)
		close(fd);
	const char *content = bytes != NULL ? format("%s", bytes) : NULL;

	free(bytes);
	errno = error;
	return content;
}

/* A path in a configuration may name a pipe or a device, which would never end. */
static const char *regular_text(const char *path)
{
	struct stat st;

	if (peek(result.files, path) == NULL && stat(path, &st) == 0) {
		errno = EINVAL;
		set(result.files, path, S_ISREG(st.st_mode) ? file_text(path) : NULL);
	}
	return peek_text(peek(result.files, path));
}

const char *file_path(const char *path)
{
	const char *beside, *above;

	if (path == NULL || *path == '/')
		return path;
	/* MongooseIM and ejabberd run in the folder above that of their configuration. */
	beside = format("%s/%s", result.folder, path);
	above = format("%s/../%s", result.folder, path);
	return access(beside, F_OK) != 0 && access(above, F_OK) == 0 ? above : beside;
}

struct node *files_matching(const char *pattern)
{
	struct node *files = add(NULL, NULL, LIST);
	glob_t g = { 0 };

	if (strpbrk(pattern, "*?[") == NULL)
		include(files, pattern);
	else if (glob(pattern, 0, NULL, &g) == 0)
		for (size_t k = 0; k < g.gl_pathc; k++)
			add_text(files, NULL, format("%s", g.gl_pathv[k]));
	globfree(&g);
	return files;
}

void set_file(struct node *map, const char *key, const char *path)
{
	if (path == NULL || *path == '\0')
		return;
	path = file_path(path);
	if (!set(map, key, path))
		note(LEFT, "the file %s: `%s` names another one", path, key);
	else if (access(path, R_OK) != 0)
		note(SUPPLY, "the file %s (`%s`): %s", path, key, strerror(errno));
}

struct node *files_included(const char *from, const char *pattern)
{
	const char *slash = strrchr(from, '/');
	const char *folder = slash != NULL ? format("%.*s", (int)(slash - from), from) : ".";
	struct node *texts = add(NULL, NULL, MAP);

	if (*pattern != '/')
		pattern = format("%s/%s", folder, pattern);
	EACH(file, files_matching(pattern)) {
		const char *content = regular_text(file->text);

		if (content != NULL)
			add_text(texts, file->text, content);
		else
			note(SUPPLY, "the included file %s (%s); its settings and restrictions are missing "
				"until you convert again", file->text, strerror(errno));
	}
	if (is_empty(texts) && strpbrk(pattern, "*?[") != NULL)
		note(LEFT, "the include %s, which names no file here", pattern);
	return texts;
}

/* ---- certificates ----------------------------------------------------------------------------- */

enum fit { NO_CERTIFICATE, UNREADABLE, EXPIRED, FOR_OTHERS, NAMED_LIKE_HOST, FOR_HOST };

static enum fit fit_of(const char *path, const char *host)
{
	const char *pem = regular_text(path);
	gnutls_datum_t data = { (unsigned char *)(uintptr_t)pem, pem != NULL ? (unsigned)strlen(pem) : 0 };
	enum fit best = NO_CERTIFICATE;
	gnutls_x509_crt_t *chain;
	unsigned n;

	if (pem == NULL && (strstr(path, "key.pem") != NULL || strstr(path, ".key") != NULL))
		return NO_CERTIFICATE;
	if (pem == NULL)
		return strstr(path, host) != NULL ? NAMED_LIKE_HOST : UNREADABLE;
	if (gnutls_x509_crt_list_import2(&chain, &n, &data, GNUTLS_X509_FMT_PEM, 0) < 0)
		return NO_CERTIFICATE;
	for (unsigned k = 0; k < n; k++) {
		if (k == 0 || gnutls_x509_crt_check_hostname(chain[k], host) != 0)
			best = gnutls_x509_crt_get_expiration_time(chain[k]) < time(NULL) ? EXPIRED
				: gnutls_x509_crt_check_hostname(chain[k], host) != 0 ? FOR_HOST : FOR_OTHERS;
		gnutls_x509_crt_deinit(chain[k]);
	}
	gnutls_free(chain);
	return best;
}

void set_certificate(struct host *h, const char *certificate, const char *key)
{
	if (certificate == NULL || *certificate == '\0' || !is_empty(h->domain) || !h->is_domain)
		return;
	set_file(h->domain, "certificate", certificate);
	if (!is(key, certificate))
		set_file(h->domain, "key", key);
	if (fit_of(file_path(certificate), h->name) == EXPIRED)
		note(SUPPLY, "a new certificate in %s: it has expired", file_path(certificate));
}

bool has_own_certificate(const struct host *h)
{
	const char *path = peek_text(peek(h->domain, "certificate"));
	enum fit fit = path != NULL ? fit_of(path, h->name) : NO_CERTIFICATE;

	return fit == UNREADABLE || fit >= NAMED_LIKE_HOST;
}

static bool has_key(const char *path)
{
	const char *pem = regular_text(path);

	return pem != NULL ? strstr(pem, "PRIVATE KEY-----") != NULL : fit_of(path, "") == NO_CERTIFICATE;
}

static size_t common_length(const char *a, const char *b)
{
	size_t n = 0;

	while (a[n] != '\0' && a[n] == b[n])
		n++;
	return n;
}

/* The file whose key belongs to the certificate; of unreadable ones, that with the nearest name. */
static const char *key_of(const char *certificate, const struct node *files)
{
	const char *nearest = NULL;

	for (const struct node *f = files->first; f != NULL; f = f->next) {
		gnutls_certificate_credentials_t pair;
		int r;

		if (!has_key(f->text) || gnutls_certificate_allocate_credentials(&pair) < 0)
			continue;
		r = regular_text(certificate) == NULL || regular_text(f->text) == NULL ? -1
			: gnutls_certificate_set_x509_key_file(pair, certificate, f->text,
			GNUTLS_X509_FMT_PEM);
		gnutls_certificate_free_credentials(pair);
		if (r >= 0)
			return f->text;
		if (regular_text(f->text) == NULL && (nearest == NULL ||
		    common_length(f->text, certificate) > common_length(nearest, certificate)))
			nearest = f->text;
	}
	return nearest;
}

void choose_certificate(struct host *h, const struct node *files)
{
	enum fit best = NO_CERTIFICATE;
	const char *chosen = NULL;

	for (const struct node *f = files->first; f != NULL; f = f->next) {
		enum fit fit = fit_of(f->text, h->name);

		if (fit > best || (fit == best && fit != NO_CERTIFICATE &&
		    strstr(f->text, "fullchain") != NULL)) {
			best = fit;
			chosen = f->text;
		}
	}
	if (chosen != NULL)
		set_certificate(h, chosen, key_of(chosen, files));
}
