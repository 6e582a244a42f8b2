# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
jwt_token = auth/jwt/keys.c auth/jwt/keys.h auth/jwt/token.c auth/jwt/token.h $(base64url_sources)

EXTRA_DIST += auth/jwt/README.md auth/jwt/token_fuzz.seeds

if HAVE_CURL
plugin_PROGRAMS += modules/jwt.so
modules_jwt_so_SOURCES = auth/jwt/jwt.c $(jwt_token) $(credentials_claims)
modules_jwt_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_jwt_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_jwt_so_LDFLAGS = $(PLUGIN_LINK)
modules_jwt_so_LDADD = $(GNUTLS_LIBS) -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += auth/jwt/token_test
auth_jwt_token_test_SOURCES = $(jwt_token) auth/jwt/token_test.c
auth_jwt_token_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_jwt_token_test_CFLAGS = $(TEST_CFLAGS) $(GNUTLS_CFLAGS)
auth_jwt_token_test_LDADD = $(TEST_LIBS) $(GNUTLS_LIBS)
endif

fuzz_programs += auth/jwt/token_fuzz
auth_jwt_token_fuzz_SOURCES = $(jwt_token) $(credentials_claims) auth/jwt/token_fuzz.c
auth_jwt_token_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_jwt_token_fuzz_CFLAGS = $(CORE_CFLAGS) $(GNUTLS_CFLAGS)
auth_jwt_token_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_jwt_token_fuzz_LDADD = libcore.a $(CORE_LIBS) $(GNUTLS_LIBS)
