/*
 * upload/link.h - signed URLs of files, and the parsing of request fields
 *
 * A file is at /upload/DOMAIN/KEY/NAME. The key has the file's number and a signature, so nobody
 * can guess it. A slot's upload URL is the same address with a query that says what may be sent
 * there until when, and that is signed, too. So a slot needs no memory. Any thread; results are in
 * a.
 */
#ifndef UPLOAD_LINK_H
#define UPLOAD_LINK_H

#include <meerkat/types.h>

#define UPLOAD_PATH "/upload/"
#define UPLOAD_DIRECT "direct/"        /* how the names of direct files in the bucket begin */
#define UPLOAD_SECRET 32
#define UPLOAD_KEY 49                  /* characters, with the NUL          */
#define UPLOAD_NAME_MAX 255
#define UPLOAD_TYPE_MAX 255            /* RFC 6838 4.2, twice, with a slash */

/* Files of a component have this and its domain as their user. No localpart has it (RFC 7622 3.3.1). */
#define UPLOAD_COMPONENT ':'

struct upload_slot {
	int64_t id;                    /* of the file: mk_uid                   */
	const char *domain, *user;     /* whose it is; user "": the domain's    */
	const char *name;
	const char *type;              /* "" = not said                         */
	int64_t size;
	int64_t until_ms;              /* when the slot ends; wall              */
	int64_t expires_ms;            /* when the file goes; 0 = never         */
	bool has_own_expiry;           /* of an export; `keep` never changes it */
	bool is_for_profile;           /* no deletion of a message takes it along */
};
/* As expires_ms: never, unless the `keep` that waits takes effect. Older nodes take it for the year 9999. */
#define UPLOAD_NO_EXPIRY_YET INT64_C(253370764800000)

void upload_key_write(const uint8_t secret[UPLOAD_SECRET], const char *domain, int64_t id,
	char key_out[UPLOAD_KEY]);
/* Parses an unescaped DOMAIN/KEY/NAME. Returns 0, or -MK_EPERM if we never issued this path. */
int upload_path_read(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET], const char *path,
	const char **domain_out, int64_t *id_out, const char **name_out);

/* Finds the next thing in a text that may be a link to a file, and moves *text into it. Returns it from
 * UPLOAD_PATH or UPLOAD_DIRECT to the slash before the file's name, still escaped. n 0: there is none. */
struct mk_str upload_link_next(struct mk_str *text);

/* Write and parse a slot's query string. -MK_EPERM: it is not signed, or was for another file. */
const char *upload_slot_write(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET],
	const struct upload_slot *s);
int upload_slot_read(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET],
	const uint8_t signing[UPLOAD_SECRET] /* of upload_slot_write */, const char *path, const char *query,
	struct upload_slot *slot_out);

/* Decodes percent escapes, and replaces '+' with the character `plus`. */
const char *upload_unescape(struct mk_arena *a, struct mk_str s, char plus);
/* Makes a file name fit for a URL: it has no slashes or control characters, and keeps its end if it is
 * too long. */
const char *upload_name_clean(struct mk_arena *a, const char *name);
/* "image/png", also with parameters. */
bool upload_type_ok(const char *type);
/* A type that is ok, as a Content-Type. Browsers take what follows an unquoted comma for another type, so
 * codecs=vp8,opus gets quotes. */
const char *upload_type_field(struct mk_arena *a, const char *type);
/* Whether type and subtype are the same. Parameters do not count: HTTP libraries rewrite and add them. */
bool upload_type_eq(const char *a, const char *b);
/* Whether type matches an entry of list, such as "image/png", or "video/" followed by a star. An empty
 * list matches all. */
bool upload_type_is(const char *type, const char *const *list, uint32_t n);
/* Whether a browser can show it without running anything that is in it. */
bool upload_type_is_shown(const char *type);

enum upload_range { UPLOAD_ALL, UPLOAD_PART, UPLOAD_OUTSIDE };
/* Parses a Range field (RFC 9110 14.2; may be NULL) for a file of this size. Anything but a single byte
 * range means the whole file. */
enum upload_range upload_range_read(const char *field, int64_t size, int64_t *from_out,
	int64_t *length_out);

#endif
