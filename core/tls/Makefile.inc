libcore_a_SOURCES += core/tls/bundle.c core/tls/client.c core/tls/priorities.c core/tls/client.h core/tls/files.c \
	core/tls/files.h core/tls/hash.c core/tls/export.c core/tls/export.h core/tls/issue.c core/tls/issue.h core/tls/peer.c core/tls/peer.h core/tls/record.c core/tls/record.h core/tls/scram_keys.c core/tls/store.c core/tls/store.h \
	core/tls/tls.c core/tls/tls.h
libcore_a_SOURCES += core/tls/anchors.c core/tls/anchors.h core/tls/early.c core/tls/early.h
libcore_a_SOURCES += core/tls/client_ca.c core/tls/client_ca.h
libcore_a_SOURCES += core/tls/hello.c core/tls/hello.h core/tls/installed.c core/tls/installed.h
pkginclude_HEADERS += core/include/meerkat/certificates.h
EXTRA_DIST += core/tls/hello_fuzz.c core/tls/hello_fuzz.seeds
EXTRA_DIST += core/tls/README.md core/tls/record_fuzz.c core/tls/record_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += core/tls/tls_test
core_tls_tls_test_SOURCES = core/tls/tls_test.c core/tls/test_certs.h
core_tls_tls_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_tls_test_CFLAGS = $(TEST_CFLAGS)
core_tls_tls_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/tls/record_test
core_tls_record_test_SOURCES = core/tls/record_test.c core/tls/test_certs.h
core_tls_record_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_record_test_CFLAGS = $(TEST_CFLAGS)
core_tls_record_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/tls/peer_test
core_tls_peer_test_SOURCES = core/tls/peer_test.c core/tls/test_certs.h
core_tls_peer_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_peer_test_CFLAGS = $(TEST_CFLAGS)
core_tls_peer_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/tls/files_test
core_tls_files_test_SOURCES = core/tls/files_test.c core/tls/test_certs.h
core_tls_files_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_files_test_CFLAGS = $(TEST_CFLAGS)
core_tls_files_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/tls/hash_test
core_tls_hash_test_SOURCES = core/tls/hash_test.c
core_tls_hash_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_hash_test_CFLAGS = $(TEST_CFLAGS)
core_tls_hash_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/tls/bundle_test
core_tls_bundle_test_SOURCES = core/tls/bundle_test.c
core_tls_bundle_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_bundle_test_CFLAGS = $(TEST_CFLAGS)
core_tls_bundle_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=access
core_tls_bundle_test_LDADD = $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += core/tls/record_fuzz
core_tls_record_fuzz_SOURCES = core/tls/record_fuzz.c
core_tls_record_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_record_fuzz_CFLAGS = $(CORE_CFLAGS)
core_tls_record_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_tls_record_fuzz_LDADD = libcore.a $(CORE_LIBS)
fuzz_programs += core/tls/hello_fuzz
core_tls_hello_fuzz_SOURCES = core/tls/hello_fuzz.c
core_tls_hello_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_tls_hello_fuzz_CFLAGS = $(CORE_CFLAGS)
core_tls_hello_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_tls_hello_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
