plugin_PROGRAMS += modules/plain.so
modules_plain_so_SOURCES = auth/plain/plain.c
modules_plain_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_plain_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_plain_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += auth/plain/README.md auth/plain/plain_fuzz.c auth/plain/plain_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += auth/plain/plain_test
auth_plain_plain_test_SOURCES = auth/plain/plain.c auth/plain/plain_test.c plugins/lib/sasl-mock/fake.h
auth_plain_plain_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_plain_plain_test_CFLAGS = $(TEST_CFLAGS)
auth_plain_plain_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += auth/plain/plain_fuzz
auth_plain_plain_fuzz_SOURCES = auth/plain/plain.c auth/plain/plain_fuzz.c plugins/lib/sasl-mock/fake.h
auth_plain_plain_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_plain_plain_fuzz_CFLAGS = $(CORE_CFLAGS)
auth_plain_plain_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_plain_plain_fuzz_LDADD = libcore.a $(CORE_LIBS)
