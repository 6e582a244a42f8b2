/*
 * ctl/client/webchat.c - meerkatctl webchat install: gets one release of Converse, verifies it and unpacks it
 *
 * The archive is copied into memory, and parsed only if it has the pinned hash. So the tar reader knows
 * just what that release has: regular files with names below 100 bytes. Nothing in the folder is deleted.
 */
#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>
#include <meerkat/buf.h>

#include "base/file.h"
#include "ctl/client/download.h"
#include "ctl/client/tool.h"

#define RELEASE        "14.0.0"
#define SHA256         "634f31fa0f7b0e47f1abc60d870ff6805c737577399920ebe92da4c7e5bcaff0"
#define ARCHIVE        "converse.js-" RELEASE ".tgz"
#define ARCHIVE_MAX    ((size_t)32 << 20)
#define RELEASE_URL    "https://github.com/conversejs/converse.js/releases/download/v" RELEASE "/" ARCHIVE
#define REGISTRY_PATH  "/converse.js/-/" ARCHIVE
#define DIST           "package/dist/"
/* As in the plugin webchat, which takes MAIN_FILE as the sign of a complete installation. */
#define DEFAULT_FOLDER "/usr/local/lib/node_modules/converse.js/dist"
#define MAIN_FILE      "converse.min.js"

static bool fail(const char *subject, const char *why)
{
	fprintf(stderr, "meerkatctl: %s: ", subject);
	put_escaped(stderr, why, ESCAPE_CELL);
	fputc('\n', stderr);
	return false;
}

/* ---- getting the archive ---------------------------------------------------------------- */

static bool verify(int fd, const char *source)
{
	unsigned char block[16384], digest[32];
	char hex[2 * sizeof digest + 1];
	gnutls_hash_hd_t hash;
	ssize_t n;

	if (gnutls_hash_init(&hash, GNUTLS_DIG_SHA256) < 0)
		return fail(source, "SHA-256 is not available");
	for (off_t at = 0; (n = pread(fd, block, sizeof block, at)) > 0; at += n)
		gnutls_hash(hash, block, (size_t)n);
	gnutls_hash_deinit(hash, digest);
	mk_hex_encode(hex, digest, sizeof digest);
	return strcmp(hex, SHA256) == 0 || fail(source, "not Converse " RELEASE ", whose SHA-256 is " SHA256);
}

static bool get_file(const char *path, int fd)
{
	int in = open(path, O_RDONLY | O_CLOEXEC), error = 0;
	char block[16384];
	size_t total = 0;
	ssize_t n;

	if (in < 0)
		return fail(path, strerror(errno));
	while (error == 0 && (n = read(in, block, sizeof block)) != 0) {
		if (n < 0 || write(fd, block, (size_t)n) < 0)
			error = errno;
		else if ((total += (size_t)n) > ARCHIVE_MAX)
			error = EFBIG;
	}
	close(in);
	return error != 0 ? fail(path, strerror(error)) : verify(fd, path);
}

static bool get_url(const char *url, int fd)
{
	const char *at = strrchr(url, '@'), *shown = at != NULL ? at + 1 : url;    /* without a password */
	const char *why;

	printf("downloading %s\n", shown);
	fflush(stdout);
	if (ftruncate(fd, 0) < 0 || lseek(fd, 0, SEEK_SET) < 0)
		return fail(shown, strerror(errno));
	why = download(url, fd, ARCHIVE_MAX);
	return why != NULL ? fail(shown, why) : verify(fd, shown);
}

/* A machine that has a registry of its own asks no other site. */
static bool get_release(int fd)
{
	char registry[2048], url[sizeof registry + sizeof REGISTRY_PATH];

	if (npm_registry(registry, sizeof registry)) {
		snprintf(url, sizeof url, "%s" REGISTRY_PATH, registry);
		if (get_url(url, fd))
			return true;
	} else if (get_url(RELEASE_URL, fd)) {
		return true;
	}
	fputs("Nothing was installed. You can run 'npm pack converse.js@" RELEASE "' on another machine,\n"
		"copy the file here, and run 'meerkatctl webchat install " ARCHIVE "'.\n", stderr);
	return false;
}

/* ---- unpacking -------------------------------------------------------------------------- */

/* Not libarchive: loading it would add 60 % to the instructions with which every meerkatctl starts. */
struct tar_header { char name[100], mode_and_owner[24], size[12], rest[376]; };

static bool cannot_write(const char *path)
{
	int error = errno;

	fail(path, strerror(error));
	if (error == EACCES || error == EROFS)
		fputs("Run this as root, or name another place with --folder.\n", stderr);
	return false;
}

/* Puts folder/name into path, and makes the folders above it. */
static bool make_path(const char *folder, const char *name, char path[static PATH_MAX])
{
	if (snprintf(path, PATH_MAX, "%s/%s", folder, name) >= PATH_MAX)
		return fail(folder, strerror(ENAMETOOLONG));
	for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		*slash = '\0';
		if (mkdir(path, 0755) < 0 && errno != EEXIST)
			return cannot_write(path);
	}
	return true;
}

static bool extract(gzFile tar, unsigned size, const char *folder, const char *name)
{
	char path[PATH_MAX], *data = malloc((size_t)size + 1);
	bool ok = make_path(folder, name, path);

	if (ok && (data == NULL || gzread(tar, data, size) != (int)size))
		ok = fail(name, "can't be unpacked");
	if (ok && (mk_file_replace(path, data, size) < 0 || chmod(path, 0644) < 0))
		ok = cannot_write(path);
	free(data);
	return ok;
}

/* The name in the folder, or NULL. Source maps are most of the size, and only a debugger reads them. */
static const char *installed_name(const char *name)
{
	const char *extension = strrchr(name, '.');

	if (strcmp(name, "package/LICENSE") == 0)
		return "LICENSE";
	if (strncmp(name, DIST, strlen(DIST)) != 0 || (extension != NULL && strcmp(extension, ".map") == 0))
		return NULL;
	return name + strlen(DIST);
}

/* One pass over the archive, for MAIN_FILE or for all others. */
static bool unpack_pass(gzFile tar, const char *folder, bool wants_main)
{
	struct tar_header h;

	for (z_off_t at = 0; gzseek(tar, at, SEEK_SET) == at && gzfread(&h, sizeof h, 1, tar) == 1; ) {
		unsigned size = (unsigned)strtoul(h.size, NULL, 8);
		const char *name = installed_name(h.name);

		if (*h.name == '\0')
			return true;
		if (name != NULL && (strcmp(name, MAIN_FILE) == 0) == wants_main &&
		    !extract(tar, size, folder, name))
			return false;
		at += (z_off_t)(sizeof h + (size + sizeof h - 1) / sizeof h * sizeof h);
	}
	return fail(ARCHIVE, "can't be unpacked");
}

static bool unpack(int fd, const char *folder)
{
	gzFile tar = lseek(fd, 0, SEEK_SET) == 0 ? gzdopen(dup(fd), "r") : NULL;
	mode_t mask;
	bool ok;

	if (tar == NULL)
		return fail(ARCHIVE, strerror(errno));
	mask = umask(022);             /* the server runs as another user       */
	ok = unpack_pass(tar, folder, false) && unpack_pass(tar, folder, true);
	umask(mask);
	gzclose(tar);
	return ok;
}

/* ---- the command ------------------------------------------------------------------------ */

bool webchat_is_installed(const char *folder)
{
	char path[PATH_MAX];

	snprintf(path, sizeof path, "%s/" MAIN_FILE, folder != NULL ? folder : DEFAULT_FOLDER);
	return access(path, R_OK) == 0;
}

int webchat_install(const char *archive, const char *folder)
{
	int fd = memfd_create(ARCHIVE, MFD_CLOEXEC);
	bool ok;

	if (fd < 0) {
		perror("meerkatctl");
		return EXIT_FAILED;
	}
	if (folder == NULL)
		folder = DEFAULT_FOLDER;
	ok = (archive != NULL ? get_file(archive, fd) : get_release(fd)) && unpack(fd, folder);
	close(fd);
	if (ok)
		printf("Converse " RELEASE ": verified, and installed in %s\n", folder);
	return ok ? 0 : EXIT_FAILED;
}

json_t *webchat_command(void)
{
	return json_pack("{s:s, s:s, s:[{s:s, s:s, s:b, s:s}, {s:s, s:s, s:b, s:b, s:s}]}",
		"name", "webchat install",
		"doc", "Downloads the web client Converse " RELEASE ", verifies it and installs it.", "args",
		"name", "archive", "type", "text", "optional", 1,
		"doc", "a local copy of " ARCHIVE ", instead of the download",
		"name", "folder", "type", "text", "optional", 1, "named", 1,
		"doc", "the setting `folder` of the plugin webchat (" DEFAULT_FOLDER ")");
}

int webchat_run(int argc, char **argv)
{
	const char *from_stdin = NULL;
	json_t *command = webchat_command(), *args = parse_args(command, argc, argv, &from_stdin);
	const char *folder = json_string_value(json_object_get(args, "folder"));
	int r = EXIT_USAGE;

	if (folder != NULL && *folder == '\0')
		fputs("meerkatctl: --folder needs a value\n", stderr);
	else if (args != NULL)
		r = webchat_install(json_string_value(json_object_get(args, "archive")), folder);
	json_decref(args);
	json_decref(command);
	return r;
}
