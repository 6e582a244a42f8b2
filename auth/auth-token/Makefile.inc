plugin_PROGRAMS += modules/auth-token.so
modules_auth_token_so_SOURCES = auth/auth-token/auth-token.c auth/auth-token/token.c auth/auth-token/token.h
modules_auth_token_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_auth_token_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_auth_token_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += auth/auth-token/README.md

EXTRA_DIST += auth/auth-token/token_fuzz.seeds
fuzz_programs += auth/auth-token/token_fuzz
auth_auth_token_token_fuzz_SOURCES = auth/auth-token/token.c auth/auth-token/token_fuzz.c
auth_auth_token_token_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_auth_token_token_fuzz_CFLAGS = $(CORE_CFLAGS)
auth_auth_token_token_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_auth_token_token_fuzz_LDADD = libcore.a $(CORE_LIBS)
