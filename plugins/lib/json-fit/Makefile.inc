# Compiled into the plugins that write push notifications.
json_fit_sources = plugins/lib/json-fit/fit.c plugins/lib/json-fit/fit.h

EXTRA_DIST += plugins/lib/json-fit/README.md $(json_fit_sources)

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/json-fit/fit_test
plugins_lib_json_fit_fit_test_SOURCES = $(json_fit_sources) plugins/lib/json-fit/fit_test.c
plugins_lib_json_fit_fit_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_json_fit_fit_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_json_fit_fit_test_LDADD = $(TEST_LIBS)
endif
