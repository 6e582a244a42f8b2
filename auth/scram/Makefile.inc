plugin_PROGRAMS += modules/scram.so
modules_scram_so_SOURCES = auth/scram/scram.c auth/scram/settings.h
modules_scram_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_scram_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_scram_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += auth/scram/README.md auth/scram/scram_fuzz.c auth/scram/scram_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += auth/scram/scram_test
auth_scram_scram_test_SOURCES = auth/scram/scram.c auth/scram/scram_test.c plugins/lib/sasl-mock/fake.h
auth_scram_scram_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_scram_scram_test_CFLAGS = $(TEST_CFLAGS)
auth_scram_scram_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_token
auth_scram_scram_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += auth/scram/scram_fuzz
auth_scram_scram_fuzz_SOURCES = auth/scram/scram.c auth/scram/scram_fuzz.c plugins/lib/sasl-mock/fake.h
auth_scram_scram_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_scram_scram_fuzz_CFLAGS = $(CORE_CFLAGS)
auth_scram_scram_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_scram_scram_fuzz_LDADD = libcore.a $(CORE_LIBS)
