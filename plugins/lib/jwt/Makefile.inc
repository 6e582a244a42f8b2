# Compiled into the plugins that check signed tokens.
jwt_token = plugins/lib/jwt/keys.c plugins/lib/jwt/keys.h plugins/lib/jwt/token.c plugins/lib/jwt/token.h \
	$(base64url_sources)
jwt_key_cache = plugins/lib/jwt/key_cache.c plugins/lib/jwt/key_cache.h

EXTRA_DIST += plugins/lib/jwt/README.md plugins/lib/jwt/token_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/jwt/token_test
plugins_lib_jwt_token_test_SOURCES = $(jwt_token) plugins/lib/jwt/token_test.c
plugins_lib_jwt_token_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_jwt_token_test_CFLAGS = $(TEST_CFLAGS) $(GNUTLS_CFLAGS)
plugins_lib_jwt_token_test_LDADD = $(TEST_LIBS) $(GNUTLS_LIBS)
endif

fuzz_programs += plugins/lib/jwt/token_fuzz
plugins_lib_jwt_token_fuzz_SOURCES = $(jwt_token) $(credentials_claims) plugins/lib/jwt/token_fuzz.c
plugins_lib_jwt_token_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_jwt_token_fuzz_CFLAGS = $(CORE_CFLAGS) $(GNUTLS_CFLAGS)
plugins_lib_jwt_token_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_lib_jwt_token_fuzz_LDADD = libcore.a $(CORE_LIBS) $(GNUTLS_LIBS)
