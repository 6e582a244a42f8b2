mysql_sources = storage/mysql/conn.c storage/mysql/dialect.c storage/mysql/inner.h storage/mysql/mysql.c \
	storage/mysql/ops.c storage/mysql/parts.c storage/mysql/schema.c \
	plugins/lib/mariadb/mariadb.c plugins/lib/mariadb/mariadb.h \
	storage/sql/call.c storage/sql/call.h storage/sql/months.c storage/sql/months.h \
	storage/mysql/health.c storage/mysql/generation.c storage/sql/primary.c storage/sql/primary.h $(remote_audit) \
	storage/sql/sql.c storage/sql/sql.h storage/sql/ops.h storage/sql/trips.c storage/sql/trips.h $(sql_server)

EXTRA_DIST += storage/mysql/README.md

if HAVE_MYSQL
plugin_PROGRAMS += modules/mysql.so
modules_mysql_so_SOURCES = $(mysql_sources)
modules_mysql_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_mysql_so_CFLAGS = $(PLUGIN_CFLAGS) $(MYSQL_CFLAGS)
modules_mysql_so_LDFLAGS = $(PLUGIN_LINK)
modules_mysql_so_LDADD = $(MYSQL_LIBS) -lpthread

if HAVE_CMOCKA
check_PROGRAMS += storage/mysql/mysql_suite storage/mysql/mysql_test
storage_mysql_mysql_suite_SOURCES = $(mysql_sources) storage/mysql/mysql_suite.c \
	storage/mysql/mysql_server.c storage/mysql/mysql_server.h \
	storage/suite/daemon.c storage/suite/daemon.h storage/suite/suite.c storage/suite/suite.h
storage_mysql_mysql_suite_CPPFLAGS = $(TEST_CPPFLAGS)
storage_mysql_mysql_suite_CFLAGS = $(TEST_CFLAGS) $(MYSQL_CFLAGS)
storage_mysql_mysql_suite_LDADD = $(TEST_LIBS) $(MYSQL_LIBS)
storage_mysql_mysql_test_SOURCES = $(mysql_sources) storage/mysql/mysql_test.c \
	storage/mysql/mysql_server.c storage/mysql/mysql_server.h \
	storage/suite/daemon.c storage/suite/daemon.h storage/suite/served.c storage/suite/served.h
storage_mysql_mysql_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_mysql_mysql_test_CFLAGS = $(TEST_CFLAGS) $(MYSQL_CFLAGS)
storage_mysql_mysql_test_LDADD = $(TEST_LIBS) $(MYSQL_LIBS)
endif
endif
