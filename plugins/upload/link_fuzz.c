/*
 * upload/link_fuzz.c - addresses, queries, names and ranges of anything
 *
 * The input is cut at its first line ends. What was not signed is refused; a range lies inside the
 * file; a clean name can stand in an address.
 */
#include <assert.h>
#include <stdint.h>

#include "../lib/text/encode.h"
#include "link.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const uint8_t secret[UPLOAD_SECRET] = "fuzz";
	struct mk_arena *a = mk_arena_new();
	char *path = mk_arena_strndup(a, (const char *)p, n), *query = strchr(path, '\n'), *range;
	const char *domain, *name;
	struct upload_slot s;
	int64_t id, from, length;

	query = query != NULL ? query : path + strlen(path);
	if (*query != '\0')
		*query++ = '\0';
	range = strchr(query, '\n');
	range = range != NULL ? range : query + strlen(query);
	if (*range != '\0')
		*range++ = '\0';
	if (upload_path_read(a, secret, path, &domain, &id, &name) == 0) {
		char key[UPLOAD_KEY];
		upload_key_write(secret, domain, id, key);
		assert(strstr(path, key) != NULL);
	}
	for (struct mk_str text = { (const char *)p, n }, link; (link = upload_link_next(&text)).n != 0;)
		assert(link.p + link.n <= (const char *)p + n && link.p[link.n - 1] == '/');
	if (upload_slot_read(a, secret, secret, path, query, &s) == 0)
		assert(s.size > 0 && s.user != NULL && s.type != NULL);
	if (upload_range_read(range, 1000, &from, &length) == UPLOAD_PART)
		assert(from >= 0 && length > 0 && from + length <= 1000);
	name = upload_name_clean(a, path);
	assert(*name != '\0' && strlen(name) <= UPLOAD_NAME_MAX && strchr(name, '/') == NULL);
	url_encode(a, path);
	if (upload_type_ok(query))
		assert(upload_type_is_shown(upload_type_field(a, query)) == upload_type_is_shown(query));
	mk_arena_free(&a);
	return 0;
}
