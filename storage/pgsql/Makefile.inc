pgsql_sources = storage/pgsql/conn.c storage/pgsql/ops.c storage/pgsql/parts.c storage/pgsql/pgsql.c \
	storage/pgsql/pgsql.h storage/pgsql/places.c storage/pgsql/schema.c \
	storage/sql/months.c storage/sql/months.h storage/sql/call.c storage/sql/call.h \
	storage/pgsql/health.c storage/pgsql/union.c storage/pgsql/owners.c $(remote_audit) \
	storage/sql/sql.c storage/sql/sql.h storage/sql/ops.h storage/sql/trips.c storage/sql/trips.h $(sql_server) \
	storage/pgsql/filter_index.c storage/pgsql/generation.c storage/sql/primary.c storage/sql/primary.h

EXTRA_DIST += storage/pgsql/README.md

if HAVE_PGSQL
plugin_PROGRAMS += modules/pgsql.so
modules_pgsql_so_SOURCES = $(pgsql_sources)
modules_pgsql_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_pgsql_so_CFLAGS = $(PLUGIN_CFLAGS) $(PGSQL_CFLAGS)
modules_pgsql_so_LDFLAGS = $(PLUGIN_LINK)
modules_pgsql_so_LDADD = $(PGSQL_LIBS)

if HAVE_CMOCKA
check_PROGRAMS += storage/pgsql/pgsql_suite storage/pgsql/pgsql_test
storage_pgsql_pgsql_suite_SOURCES = $(pgsql_sources) storage/pgsql/pgsql_suite.c \
	storage/pgsql/pgsql_server.c storage/pgsql/pgsql_server.h \
	storage/suite/daemon.c storage/suite/daemon.h storage/suite/suite.c storage/suite/suite.h
storage_pgsql_pgsql_suite_CPPFLAGS = $(TEST_CPPFLAGS)
storage_pgsql_pgsql_suite_CFLAGS = $(TEST_CFLAGS) $(PGSQL_CFLAGS)
storage_pgsql_pgsql_suite_LDADD = $(TEST_LIBS) $(PGSQL_LIBS)
storage_pgsql_pgsql_test_SOURCES = $(pgsql_sources) storage/pgsql/pgsql_test.c \
	storage/pgsql/pgsql_server.c storage/pgsql/pgsql_server.h \
	storage/suite/daemon.c storage/suite/daemon.h storage/suite/served.c storage/suite/served.h
storage_pgsql_pgsql_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_pgsql_pgsql_test_CFLAGS = $(TEST_CFLAGS) $(PGSQL_CFLAGS)
storage_pgsql_pgsql_test_LDADD = $(TEST_LIBS) $(PGSQL_LIBS)
endif
endif
