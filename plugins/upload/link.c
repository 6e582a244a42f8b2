#include "link.h"

#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <meerkat/escape.h>
#include <stdio.h>
#include <strings.h>

#include "../lib/text/encode.h"

#define SIGNATURE 32                   /* characters: 128 bits              */

/* ---- signing ------------------------------------------------------------------------- */

static void sign(const uint8_t secret[UPLOAD_SECRET], const char *text, char out[SIGNATURE + 1])
{
	uint8_t mac[64];

	mk_hmac(MK_SHA256, secret, UPLOAD_SECRET, text, strlen(text), mac);
	mk_hex_encode(out, mac, SIGNATURE / 2);
}

void upload_key_write(const uint8_t secret[UPLOAD_SECRET], const char *domain, int64_t id,
	char key_out[UPLOAD_KEY])
{
	struct mk_arena *a = mk_arena_new();

	snprintf(key_out, UPLOAD_KEY, "%016llx", (unsigned long long)id);
	sign(secret, mk_arena_printf(a, "file\n%s\n%s", domain, key_out), key_out + 16);
	mk_arena_free(&a);
}

static bool number(const char *hex, int64_t *out)
{
	uint64_t v = 0;

	for (int i = 0; i < 16; i++) {
		char c = hex[i];
		if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f')))
			return false;
		v = v << 4 | (uint64_t)mk_hex_digit(c);
	}
	*out = (int64_t)v;
	return true;
}

int upload_path_read(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET], const char *path,
	const char **domain_out, int64_t *id_out, const char **name_out)
{
	const char *key = strchr(path, '/'), *name = key != NULL ? strchr(key + 1, '/') : NULL;
	const char *domain;
	char right[UPLOAD_KEY];
	int64_t id;

	if (name == NULL || name - key != UPLOAD_KEY || strchr(name + 1, '/') != NULL ||
	    !number(key + 1, &id))
		return -MK_EPERM;
	domain = mk_arena_strndup(a, path, (size_t)(key - path));
	upload_key_write(secret, domain, id, right);
	if (!mk_equal_ct(right, key + 1, UPLOAD_KEY - 1))
		return -MK_EPERM;
	*domain_out = domain;
	*id_out = id;
	*name_out = name + 1;
	return 0;
}

/* The length of the start of p with so many slashes; 0 if there is none. */
static size_t through_slashes(const char *p, const char *end, unsigned slashes)
{
	for (const char *c = p; c < end && (unsigned char)*c > ' '; c++)
		if (*c == '/' && --slashes == 0)
			return (size_t)(c + 1 - p);
	return 0;
}

struct mk_str upload_link_next(struct mk_str *text)
{
	static const char own[] = UPLOAD_PATH, direct[] = "/" UPLOAD_DIRECT;

	for (const char *p; text->n != 0 && (p = memchr(text->p, '/', text->n)) != NULL;) {
		const char *end = text->p + text->n;
		const size_t rest = (size_t)(end - p);
		const bool is_direct = rest >= strlen(direct) && memcmp(p, direct, strlen(direct)) == 0;
		size_t n;

		*text = (struct mk_str){ p + 1, rest - 1 };
		if ((is_direct || (rest >= strlen(own) && memcmp(p, own, strlen(own)) == 0)) &&
		    (n = through_slashes(p + is_direct, end, 4)) != 0)
			return (struct mk_str){ p + is_direct, n };
	}
	return MK_STR_NONE;
}

/* ---- escapes --------------------------------------------------------------------------- */

const char *upload_unescape(struct mk_arena *a, struct mk_str s, char plus)
{
	char *out = mk_arena_alloc(a, s.n + 1);

	mk_percent_decode(out, s, plus);
	return out;
}

/* ---- slots ------------------------------------------------------------------------------- */

static const char *slot_query(struct mk_arena *a, const struct upload_slot *s)
{
	return mk_arena_printf(a, "size=%lld&until=%lld&expires=%lld&user=%s&type=%s", (long long)s->size,
		(long long)s->until_ms, (long long)s->expires_ms, url_encode(a, s->user),
		url_encode(a, s->type));
}

/* The values are signed, not the client's spelling of them: HTTP libraries rewrite the escapes. */
static void slot_sign(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET], const struct upload_slot *s,
	char out[SIGNATURE + 1])
{
	char key[UPLOAD_KEY];

	upload_key_write(secret, s->domain, s->id, key);
	sign(secret, mk_arena_printf(a, "slot\n%s/%s/%s\n%s", s->domain, key, s->name, slot_query(a, s)),
		out);
}

const char *upload_slot_write(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET],
	const struct upload_slot *s)
{
	char signature[SIGNATURE + 1];

	slot_sign(a, secret, s, signature);
	/* The purpose is not signed: it gives no right, and nodes of 0.4.0 can ignore it. */
	return mk_arena_printf(a, "%s%s&signature=%s", slot_query(a, s),
		s->is_for_profile ? "&profile=1" : "", signature);
}

/* The value behind the first "name=" in a query. */
static struct mk_str value_of(const char *query, const char *name)
{
	size_t n = strlen(name);

	while (query != NULL && !(strncmp(query, name, n) == 0 && query[n] == '=')) {
		query = strchr(query, '&');
		if (query != NULL)
			query++;
	}
	return query == NULL ? MK_STR_NONE : (struct mk_str){ query + n + 1, strcspn(query + n + 1, "&") };
}

int upload_slot_read(struct mk_arena *a, const uint8_t secret[UPLOAD_SECRET],
	const uint8_t signing[UPLOAD_SECRET], const char *path, const char *query,
	struct upload_slot *slot_out)
{
	struct mk_str signature = value_of(query, "signature");
	char right[SIGNATURE + 1];
	struct upload_slot s = { .is_for_profile = value_of(query, "profile").n != 0 };

	if (signature.n != SIGNATURE || upload_path_read(a, secret, path, &s.domain, &s.id, &s.name) < 0 ||
	    mk_parse_int(value_of(query, "size"), 1, INT64_MAX, &s.size) < 0 ||
	    mk_parse_int(value_of(query, "until"), 0, INT64_MAX, &s.until_ms) < 0 ||
	    mk_parse_int(value_of(query, "expires"), 0, INT64_MAX, &s.expires_ms) < 0)
		return -MK_EPERM;
	/* One library writes + for %2B, another for %20. */
	for (const char *plus = "+ "; *plus != '\0'; plus++) {
		s.user = upload_unescape(a, value_of(query, "user"), *plus);
		s.type = upload_unescape(a, value_of(query, "type"), *plus);
		slot_sign(a, signing, &s, right);
		if (mk_equal_ct(right, signature.p, SIGNATURE)) {
			*slot_out = s;
			return 0;
		}
	}
	return -MK_EPERM;
}

/* ---- names and types ----------------------------------------------------------------------- */

const char *upload_name_clean(struct mk_arena *a, const char *name)
{
	size_t n = strlen(name);
	char *out;

	if (n > UPLOAD_NAME_MAX) {
		name += n - UPLOAD_NAME_MAX;
		while (((unsigned char)*name & 0xc0) == 0x80)
			name++;
	}
	out = mk_arena_strdup(a, name);
	for (char *c = out; *c != '\0'; c++)
		if ((unsigned char)*c < 0x20 || *c == 0x7f || *c == '/' || *c == '\\')
			*c = '_';
	return *out == '\0' || strcmp(out, ".") == 0 || strcmp(out, "..") == 0 ? "file" : out;
}

/* Without its parameters. */
static struct mk_str bare_type(const char *type)
{
	return (struct mk_str){ type, strcspn(type, "; ") };
}

bool upload_type_ok(const char *type)
{
	const char *slash = strchr(type, '/');

	if (slash == NULL || slash == type || slash[1] == '\0' || strlen(type) > UPLOAD_TYPE_MAX)
		return false;
	for (const unsigned char *c = (const unsigned char *)type; *c != '\0'; c++)
		if (*c < 0x20 || *c >= 0x7f)
			return false;
	/* Commas are for the values of parameters. */
	return strchr(type, ',') == NULL || strcspn(type, ",\"") > strcspn(type, ";");
}

/* Behind the quoted string that begins at p (RFC 9110 5.6.4), or NULL if it does not end. */
static const char *skip_quoted(const char *p)
{
	for (p++; *p != '"'; p++)
		if (*p == '\0' || (*p == '\\' && *++p == '\0'))
			return NULL;
	return p + 1;
}

const char *upload_type_field(struct mk_arena *a, const char *type)
{
	const char *p = type + strcspn(type, ";"), *out = mk_arena_strndup(a, type, (size_t)(p - type));

	if (strchr(type, ',') == NULL)
		return type;
	/* p is at the semicolon before a parameter. One that is malformed ends the field. */
	while (*p == ';') {
		const char *value = p + 1 + strcspn(p + 1, "=;,\""), *end, *quote;

		if (*value++ != '=')
			break;
		end = *value == '"' ? skip_quoted(value) : value + strcspn(value, ";\"\\");
		if (end == NULL)
			break;
		quote = *value != '"' && memchr(value, ',', (size_t)(end - value)) != NULL ? "\"" : "";
		out = mk_arena_printf(a, "%s%.*s%s%.*s%s", out, (int)(value - p), p, quote,
			(int)(end - value), value, quote);
		p = end + strspn(end, " ");
	}
	return out;
}

bool upload_type_eq(const char *a, const char *b)
{
	size_t n = bare_type(a).n;

	return n == bare_type(b).n && strncasecmp(a, b, n) == 0;
}

bool upload_type_is(const char *type, const char *const *list, uint32_t n)
{
	struct mk_str t = bare_type(type);

	for (uint32_t i = 0; i < n; i++) {
		size_t len = strlen(list[i]);
		if (len > 1 && list[i][len - 1] == '*' ? t.n >= len && strncasecmp(t.p, list[i], len - 1) == 0
		                                       : t.n == len && strncasecmp(t.p, list[i], len) == 0)
			return true;
	}
	return n == 0;
}

bool upload_type_is_shown(const char *type)
{
	/* Not image/svg+xml, which may have scripts. */
	static const char *const shown[] = { "image/png", "image/jpeg", "image/gif", "image/webp",
		"image/avif", "image/heic", "image/jxl", "image/bmp", "audio/*", "video/*", "text/plain" };

	return upload_type_is(type, shown, sizeof shown / sizeof *shown);
}

/* ---- ranges ----------------------------------------------------------------------------------- */

enum upload_range upload_range_read(const char *field, int64_t size, int64_t *from_out,
	int64_t *length_out)
{
	const char *first, *dash;
	int64_t from, to = size - 1;
	struct mk_str last;

	*from_out = 0;
	*length_out = size;
	if (field == NULL || strncasecmp(field, "bytes=", 6) != 0)
		return UPLOAD_ALL;
	first = field + 6;
	dash = strchr(first, '-');
	if (dash == NULL)
		return UPLOAD_ALL;
	last = mk_strz(dash + 1);
	if (dash == first) {                   /* the last so many                  */
		if (mk_parse_int(last, 0, INT64_MAX, &from) < 0)
			return UPLOAD_ALL;
		if (from == 0 || size == 0)
			return UPLOAD_OUTSIDE;
		from = from < size ? size - from : 0;
	} else {
		if (mk_parse_int((struct mk_str){ first, (size_t)(dash - first) }, 0, INT64_MAX, &from) < 0 ||
		    (last.n != 0 && (mk_parse_int(last, 0, INT64_MAX, &to) < 0 || to < from)))
			return UPLOAD_ALL;
		if (from >= size)
			return UPLOAD_OUTSIDE;
		if (to >= size)
			to = size - 1;
	}
	*from_out = from;
	*length_out = to - from + 1;
	return UPLOAD_PART;
}
