# Compiled into the plugins that take codes of authenticator apps.
totp_sources = plugins/lib/totp/share.c plugins/lib/totp/totp.c plugins/lib/totp/totp.h

EXTRA_DIST += plugins/lib/totp/README.md $(totp_sources)

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/totp/totp_test
plugins_lib_totp_totp_test_SOURCES = $(totp_sources) plugins/lib/totp/totp_test.c
plugins_lib_totp_totp_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_totp_totp_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_totp_totp_test_LDADD = $(TEST_LIBS)
endif
