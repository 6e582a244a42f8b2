# Without libpq, libmariadb, libcrypt or libargon2 it does what it can without them.
sql_stored = auth/sql/stored.c auth/sql/stored.h $(credentials_scram)
sql_flags =
sql_libs = $(SQLITE_LIBS) -lpthread
EXTRA_DIST += auth/sql/README.md auth/sql/pgsql.c

plugin_PROGRAMS += modules/sql.so
modules_sql_so_SOURCES = auth/sql/sql.c auth/sql/db.h auth/sql/sqlite.c auth/sql/query.c auth/sql/query.h \
	$(sql_stored)
if HAVE_PGSQL
modules_sql_so_SOURCES += auth/sql/pgsql.c
sql_flags += -DSQL_PGSQL $(PGSQL_CFLAGS)
sql_libs += $(PGSQL_LIBS)
endif
if HAVE_MYSQL
modules_sql_so_SOURCES += auth/sql/mysql.c plugins/lib/mariadb/mariadb.c plugins/lib/mariadb/mariadb.h
sql_flags += -DSQL_MYSQL $(MYSQL_CFLAGS)
sql_libs += $(MYSQL_LIBS)
endif
if HAVE_CRYPT
sql_flags += -DSQL_CRYPT $(CRYPT_CFLAGS)
sql_libs += $(CRYPT_LIBS)
endif
if HAVE_ARGON2
sql_flags += -DSQL_ARGON2 $(ARGON2_CFLAGS)
sql_libs += $(ARGON2_LIBS)
endif
modules_sql_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_sql_so_CFLAGS = $(PLUGIN_CFLAGS) $(SQLITE_CFLAGS) $(sql_flags)
modules_sql_so_LDFLAGS = $(PLUGIN_LINK)
modules_sql_so_LDADD = $(sql_libs)

if HAVE_CMOCKA
check_PROGRAMS += auth/sql/stored_test
auth_sql_stored_test_SOURCES = auth/sql/query.c auth/sql/query.h $(sql_stored) auth/sql/stored_test.c
auth_sql_stored_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_sql_stored_test_CFLAGS = $(TEST_CFLAGS) $(sql_flags)
auth_sql_stored_test_LDADD = $(TEST_LIBS) $(sql_libs)
endif
