/*
 * convert/uploads.c - uploaded files, as chunks within their owner's account; ejabberd's folder of them
 *
 * The server may not read the old server's files, so they travel in the document. plugins/upload/import.c
 * describes the element. Symbolic links to files and slots are not followed.
 */
#include "convert.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../lib/text/encode.h"
#include "survey.h"
#include "base/ban.h"

#define NS_FILES    "urn:meerkat:portable:upload"
#define CHUNK_BYTES (96u << 10)
#define DEPTH       8                  /* of folders whose files are counted    */

static const char *option;             /* --uploads, while it is ejabberd's docroot */
static char *docroot_domain;           /* whose docroot was counted last        */
static bool is_open;                   /* <files/>                              */
static unsigned long expected, found;  /* files in folders; those that an account had */

/* ---- one file ---------------------------------------------------------------------------------- */

static void put_chunks(int fd, const char *file, int64_t size, const char *path, const char *type)
{
	char *bytes = mk_alloc(CHUNK_BYTES), *text = mk_alloc(CHUNK_BYTES / 3 * 4 + 1);

	for (int64_t offset = 0; offset < size; ) {
		int64_t rest = size - offset;
		ssize_t n = read(fd, bytes, rest < CHUNK_BYTES ? (size_t)rest : CHUNK_BYTES);
		struct mk_arena *a;
		struct mk_elem *chunk;

		if (n <= 0)
			fail("%s: %s", file, n < 0 ? strerror(errno) : "it became shorter while it was read");
		a = mk_arena_new();
		if (!is_open)
			mk_portable_open(out, mk_elem_new(a, "files", NS_FILES));
		is_open = true;
		chunk = mk_elem_new(a, "chunk", NS_FILES);
		mk_elem_set(chunk, "path", path);
		mk_elem_set(chunk, "type", type);
		mk_elem_set_int(chunk, "size", size);
		mk_elem_set_int(chunk, "offset", offset);
		mk_elem_text_add(chunk, (struct mk_str){ text, mk_base64_encode(text, bytes, (size_t)n) });
		mk_portable_put(out, chunk);
		mk_arena_free(&a);
		offset += n;
	}
	mk_free(text);
	mk_free(bytes);
}

void uploads_put(const char *file, const char *path, const char *type)
{
	int fd = open(file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
		out_left("uploaded files that can't be read");
	else if (st.st_size == 0)
		out_left("uploaded files that are empty");
	else if (!mk_utf8_valid(path, strlen(path)))
		out_left("uploaded files whose names are no UTF-8");
	else if (!survey_needs_document())
		survey_note_file(st.st_mtime * INT64_C(1000));
	else
		put_chunks(fd, file, st.st_size, path, type);
	if (fd >= 0)
		close(fd);
}

void uploads_close(void)
{
	if (is_open)
		mk_portable_close(out);
	is_open = false;
}

/* ---- folders, in which a file's path is that of its address --------------------------------------- */

/* These servers don't store a file's type. */
static const char *type_of(const char *name)
{
	static const char *const types[][2] = {
		{ "aac", "audio/aac" }, { "avif", "image/avif" }, { "bmp", "image/bmp" },
		{ "flac", "audio/flac" }, { "gif", "image/gif" }, { "heic", "image/heic" },
		{ "jpeg", "image/jpeg" }, { "jpg", "image/jpeg" }, { "m4a", "audio/mp4" },
		{ "mov", "video/quicktime" }, { "mp3", "audio/mpeg" }, { "mp4", "video/mp4" },
		{ "oga", "audio/ogg" }, { "ogg", "audio/ogg" }, { "opus", "audio/ogg" },
		{ "pdf", "application/pdf" }, { "png", "image/png" }, { "svg", "image/svg+xml" },
		{ "txt", "text/plain" }, { "wav", "audio/wav" }, { "webm", "video/webm" },
		{ "webp", "image/webp" }, { "zip", "application/zip" },
	};
	const char *dot = strrchr(name, '.');

	for (size_t k = 0; dot != NULL && k < sizeof types / sizeof *types; k++)
		if (strcasecmp(dot + 1, types[k][0]) == 0)
			return types[k][1];
	return "application/octet-stream";
}

static bool is_name(const char *name)
{
	return *name != '\0' && strchr(name, '/') == NULL && strcmp(name, ".") != 0 &&
		strcmp(name, "..") != 0;
}

static bool is_folder(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

/* Calls fn with PATH/NAME for each name in the folder ROOT/PATH. */
static void each_name(const char *root, const char *path, unsigned depth,
	void (*fn)(const char *root, const char *path, const char *file, unsigned depth))
{
	struct mk_buf file = { 0 };
	DIR *dir;

	mk_buf_printf(&file, "%s/%s", root, path);
	dir = opendir(mk_buf_z(&file));
	if (dir == NULL && errno != ENOENT)
		fail("%s: %s", mk_buf_z(&file), strerror(errno));
	for (const struct dirent *d; dir != NULL && (d = readdir(dir)) != NULL; ) {
		const char *whole;

		if (!is_name(d->d_name))
			continue;
		mk_buf_clear(&file);
		mk_buf_printf(&file, "%s/%s/%s", root, path, d->d_name);
		whole = mk_buf_z(&file);       /* once: each call may move the text */
		fn(root, whole + strlen(root) + 1, whole, depth + 1);
	}
	if (dir != NULL)
		closedir(dir);
	mk_buf_free(&file);
}

static void count(const char *root, const char *path, const char *file, unsigned depth)
{
	if (depth < DEPTH && is_folder(file))
		each_name(root, path, depth, count);
	else
		expected++;
}

void uploads_expect(const char *folder)
{
	each_name(folder, ".", 0, count);
}

static void put_all(const char *root, const char *path, const char *file, unsigned depth)
{
	if (depth < DEPTH && is_folder(file)) {
		each_name(root, path, depth, put_all);
		return;
	}
	found++;
	uploads_put(file, path, type_of(path));
}

bool uploads_put_below(const char *folder, const char *slot, const char *name)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = mk_arena_printf(a, "%s/%s", slot, name);
	const char *file = mk_arena_printf(a, "%s/%s", folder, path);
	bool is_there = is_name(slot) && is_name(name) &&
		is_folder(mk_arena_printf(a, "%s/%s", folder, slot)) && access(file, F_OK) == 0;

	if (is_there)
		put_all(folder, path, file, DEPTH);
	mk_arena_free(&a);
	return is_there;
}

/* ---- ejabberd's docroot: OWNER/SLOT/NAME ------------------------------------------------------------ */

void uploads_set_option(const char *folder)
{
	DIR *dir = strstr(folder, "@HOST@") == NULL ? opendir(folder) : NULL;

	if (dir != NULL)
		closedir(dir);
	else if (strstr(folder, "@HOST@") == NULL)
		fail("%s: %s", folder, strerror(errno));
	option = folder;
}

const char *uploads_take_option(void)
{
	const char *folder = option;

	option = NULL;
	return folder;
}

/* Also counts its files, once. */
static const char *docroot_of(struct mk_arena *a, const char *domain)
{
	const char *at = strstr(option, "@HOST@");
	const char *root = at == NULL ? option
		: mk_arena_printf(a, "%.*s%s%s", (int)(at - option), option, domain, at + strlen("@HOST@"));

	if (docroot_domain == NULL || (at != NULL && strcmp(docroot_domain, domain) != 0)) {
		mk_free(docroot_domain);
		docroot_domain = mk_strdup(domain);
		if (access(root, F_OK) < 0)
			out_left("domains for which --uploads names no folder");
		uploads_expect(root);
	}
	return root;
}

/* jid_in_url: sha1 */
static const char *owner_by_hash(struct mk_arena *a, const char *user, const char *domain)
{
	const char *jid = mk_arena_printf(a, "%s@%s", user, domain);
	uint8_t sha1[20];

	mk_hash_digest(MK_SHA1, jid, strlen(jid), sha1);
	return hex_text(a, sha1, sizeof sha1);
}

/* jid_in_url: node */
static const char *owner_by_name(struct mk_arena *a, const char *user)
{
	char *name = mk_arena_strdup(a, user);

	for (char *c = name; *c != '\0'; c++)
		if ((unsigned char)*c < 0x80 && !isalnum((unsigned char)*c) && strchr(".-", *c) == NULL)
			*c = '_';
	return name;
}

/* Anybody could register a name that is the hash of another's address. */
static bool is_hash(const char *name)
{
	return strlen(name) == 40 && strspn(name, "0123456789abcdef") == 40;
}

void uploads_of_account(const char *user, const char *domain)
{
	if (option == NULL || !is_name(domain))
		return;
	struct mk_arena *a = mk_arena_new();
	const char *root = docroot_of(a, domain), *name = owner_by_name(a, user);
	const char *owners[] = { owner_by_hash(a, user, domain), is_hash(name) ? "" : name };

	for (size_t k = 0; k < sizeof owners / sizeof *owners; k++)
		if (is_name(owners[k]) && is_folder(mk_arena_printf(a, "%s/%s", root, owners[k])))
			each_name(root, owners[k], 1, put_all);
	uploads_close();
	mk_arena_free(&a);
}

void uploads_end(void)
{
	if (option != NULL && docroot_domain == NULL)
		uploads_expect(option);
	out_left_many(expected > found ? expected - found : 0, "uploaded files whose owner has no account");
	mk_free(docroot_domain);
	docroot_domain = NULL;
}
