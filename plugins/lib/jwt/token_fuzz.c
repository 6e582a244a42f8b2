/*
 * jwt/token_fuzz.c - text as a token, as keys and as claims; nobody finds a signature
 */
#include <assert.h>
#include <stdlib.h>

#include "../credentials/claims.h"
#include "token.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const char key[] = "{\"kty\":\"EC\",\"crv\":\"P-256\",\"x\":"
		"\"f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU\","
		"\"y\":\"x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0\"}";
	const struct claims_rules rules = { "me", "chat", 0 };
	struct mk_str text = { (const char *)p, n };
	struct mk_arena *a = mk_arena_new();
	struct keys *own = keys_new(), *other = keys_new();
	struct mk_json *j = NULL;
	struct mk_jid *user;
	bool is_unknown;
	int64_t left;

	keys_add_secret(own, MK_STR("a secret that nobody finds by chance"));
	if (keys_add(own, mk_strz(key)) != NULL)
		abort();
	assert(token_check(a, text, own, ~0u, &j, &is_unknown) != NULL);
	keys_add(other, text);
	if (mk_json_read(text, NULL, &j) == 0) {
		claims_fault(j, &rules, 1000000, &left);
		user = claims_user(j, "sub", MK_STR("example.org"));
		if (user != NULL)
			mk_jid_unref(&user);
		mk_json_free(&j);
	}
	keys_unref(&own);
	keys_unref(&other);
	mk_arena_free(&a);
	return 0;
}
