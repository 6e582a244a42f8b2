# Backends, each a plugin; storage/suite proves them.
EXTRA_DIST += storage/README.md storage/suite/README.md

sql_server = storage/sql/driver.h storage/sql/server.c storage/sql/server.h storage/sql/server_conn.c \
	storage/sql/server_ops.c storage/sql/server_schema.c

include storage/remote/Makefile.inc
include storage/memory/Makefile.inc
include storage/sqlite/Makefile.inc
include storage/dqlite/Makefile.inc
include storage/pgsql/Makefile.inc
include storage/mysql/Makefile.inc
include storage/redis/Makefile.inc
include storage/opensearch/Makefile.inc
include storage/cassandra/Makefile.inc
include storage/riak/Makefile.inc

if HAVE_CMOCKA
# The suite for backends from elsewhere. They find the interface in the program, as in meerkatd.
bin_PROGRAMS += meerkat-storage-suite
meerkat_storage_suite_SOURCES = storage/suite/loader.c storage/suite/suite.c storage/suite/suite.h
meerkat_storage_suite_CPPFLAGS = $(TEST_CPPFLAGS)
meerkat_storage_suite_CFLAGS = $(TEST_CFLAGS)
meerkat_storage_suite_LDFLAGS = $(AM_LDFLAGS) -Wl,--export-dynamic
meerkat_storage_suite_LDADD = $(WHOLE_CORE) $(CORE_LIBS) $(CMOCKA_LIBS)
EXTRA_meerkat_storage_suite_DEPENDENCIES = libcore.a
dist_man_MANS += man/meerkat-storage-suite.1
endif
