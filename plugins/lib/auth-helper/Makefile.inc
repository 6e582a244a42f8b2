# Compiled into the sources whose users somebody else checks.
auth_helper_sources = plugins/lib/auth-helper/pool.c plugins/lib/auth-helper/pool.h plugins/lib/auth-helper/source.c plugins/lib/auth-helper/source.h \
	plugins/lib/auth-helper/words.c plugins/lib/auth-helper/words.h $(spawn_sources)

EXTRA_DIST += plugins/lib/auth-helper/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/auth-helper/words_test
plugins_lib_auth_helper_words_test_SOURCES = plugins/lib/auth-helper/words.c plugins/lib/auth-helper/words.h plugins/lib/auth-helper/words_test.c
plugins_lib_auth_helper_words_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_auth_helper_words_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_auth_helper_words_test_LDADD = $(TEST_LIBS)
endif
