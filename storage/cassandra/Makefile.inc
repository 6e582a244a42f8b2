cql_frames = storage/cassandra/cql.c storage/cassandra/cql.h
# Also compiled into meerkat-convert. Needs $(remote_hosts), $(GNUTLS_CFLAGS) and $(GNUTLS_LIBS).
cql_client = $(cql_frames) storage/cassandra/client.c storage/cassandra/client.h $(remote_socket)

EXTRA_DIST += storage/cassandra/README.md $(cql_client) \
	storage/cassandra/cql_fuzz.c storage/cassandra/cql_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += storage/cassandra/cql_test
storage_cassandra_cql_test_SOURCES = $(cql_frames) storage/cassandra/cql_test.c
storage_cassandra_cql_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_cassandra_cql_test_CFLAGS = $(TEST_CFLAGS)
storage_cassandra_cql_test_LDADD = $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += storage/cassandra/cql_fuzz
storage_cassandra_cql_fuzz_SOURCES = $(cql_frames) storage/cassandra/cql_fuzz.c
storage_cassandra_cql_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
storage_cassandra_cql_fuzz_CFLAGS = $(CORE_CFLAGS)
storage_cassandra_cql_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
storage_cassandra_cql_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
