# Compiled into the sources that read them.
credentials_scram = plugins/lib/credentials/scram.c plugins/lib/credentials/scram.h
credentials_claims = plugins/lib/credentials/claims.c plugins/lib/credentials/claims.h
credentials_tokens = $(credentials_claims) plugins/lib/credentials/token_settings.c \
	plugins/lib/credentials/token_settings.h

EXTRA_DIST += plugins/lib/credentials/README.md $(credentials_tokens)

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/credentials/scram_test plugins/lib/credentials/claims_test
plugins_lib_credentials_scram_test_SOURCES = $(credentials_scram) plugins/lib/credentials/scram_test.c
plugins_lib_credentials_scram_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_credentials_scram_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_credentials_scram_test_LDADD = $(TEST_LIBS)
plugins_lib_credentials_claims_test_SOURCES = $(credentials_claims) plugins/lib/credentials/claims_test.c
plugins_lib_credentials_claims_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_credentials_claims_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_credentials_claims_test_LDADD = $(TEST_LIBS)
endif
