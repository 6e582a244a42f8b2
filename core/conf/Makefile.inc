libcore_a_SOURCES += core/conf/ignored.c core/conf/ignored.h core/conf/listener.c core/conf/listener.h
libcore_a_SOURCES += core/conf/config.c core/conf/config.h core/conf/core.c \
	core/conf/show.c core/conf/show.h \
	core/conf/core.h core/conf/cut.c core/conf/describe.c core/conf/diff.c core/conf/fill.c \
	core/conf/fill.h core/conf/node.c core/conf/node.h core/conf/value.c \
	core/conf/value.h core/conf/yaml.c core/conf/yaml.h
libcore_a_SOURCES += core/conf/staged.c core/conf/staged.h core/conf/syntax.c core/conf/syntax.h
libcore_a_SOURCES += core/conf/secret.c core/conf/secret.h
pkginclude_HEADERS += core/include/meerkat/secret.h
EXTRA_DIST += core/conf/README.md core/conf/conf_fuzz.c core/conf/conf_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += core/conf/conf_test
core_conf_conf_test_SOURCES = core/conf/conf_test.c
core_conf_conf_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_conf_conf_test_CFLAGS = $(TEST_CFLAGS)
core_conf_conf_test_LDADD = $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += core/conf/conf_fuzz
core_conf_conf_fuzz_SOURCES = core/conf/conf_fuzz.c
core_conf_conf_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_conf_conf_fuzz_CFLAGS = $(CORE_CFLAGS)
core_conf_conf_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_conf_conf_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
