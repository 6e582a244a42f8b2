libcore_a_SOURCES += core/cache/cache.c core/cache/cache.h
libcore_a_SOURCES += core/cache/table.c core/cache/table.h core/cache/table_rows.c
libcore_a_SOURCES += core/cache/writes.c core/cache/writes.h
EXTRA_DIST += core/cache/README.md

if HAVE_CMOCKA
check_PROGRAMS += core/cache/cache_test
core_cache_cache_test_SOURCES = core/cache/cache_test.c core/session/test_house.h
core_cache_cache_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_cache_cache_test_CFLAGS = $(TEST_CFLAGS)
core_cache_cache_test_LDADD = $(TEST_LIBS)
core_cache_cache_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_now_usec
endif
