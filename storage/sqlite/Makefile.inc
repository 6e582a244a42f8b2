sqlite_sources = storage/sqlite/append.c storage/sqlite/conn.c storage/sqlite/ops.c \
	storage/sqlite/schema.c storage/sqlite/sqlite.c storage/sqlite/sqlite.h storage/sqlite/sweep.c \
	storage/sqlite/shrink.c storage/sqlite/writer.c storage/sql/call.c storage/sql/call.h storage/sql/ops.h \
	storage/sql/sql.c storage/sql/sql.h storage/sqlite/damage.c storage/sqlite/damage.h storage/sqlite/wal.c \
	storage/sql/fts5.c storage/sql/fts5.h storage/sqlite/admin.c storage/sqlite/btree.c storage/sqlite/btree.h \
	storage/sqlite/checksum.c storage/sqlite/checksum.h storage/sqlite/dump.c storage/sqlite/space.c \
	storage/sqlite/space.h storage/sqlite/vfs.c storage/sqlite/vfs.h storage/sqlite/checkpoint.c \
	storage/sqlite/filter_index.c storage/sqlite/search.c storage/sqlite/holes.c

plugin_PROGRAMS += modules/sqlite.so
modules_sqlite_so_SOURCES = $(sqlite_sources)
modules_sqlite_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_sqlite_so_CFLAGS = $(PLUGIN_CFLAGS) $(SQLITE_CFLAGS)
modules_sqlite_so_LDFLAGS = $(PLUGIN_LINK)
modules_sqlite_so_LDADD = $(SQLITE_LIBS) -lpthread

EXTRA_DIST += storage/sqlite/README.md storage/sql/README.md

if HAVE_CMOCKA
check_PROGRAMS += storage/sqlite/sqlite_suite storage/sqlite/sqlite_test storage/sqlite/damage_test
storage_sqlite_damage_test_SOURCES = $(sqlite_sources) storage/sqlite/damage_test.c
storage_sqlite_damage_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_sqlite_damage_test_CFLAGS = $(TEST_CFLAGS) $(SQLITE_CFLAGS)
storage_sqlite_damage_test_LDADD = $(TEST_LIBS) $(SQLITE_LIBS)
storage_sqlite_sqlite_test_SOURCES = $(sqlite_sources) storage/sqlite/sqlite_test.c
storage_sqlite_sqlite_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_sqlite_sqlite_test_CFLAGS = $(TEST_CFLAGS) $(SQLITE_CFLAGS)
storage_sqlite_sqlite_test_LDADD = $(TEST_LIBS) $(SQLITE_LIBS)
storage_sqlite_sqlite_suite_SOURCES = $(sqlite_sources) storage/sqlite/sqlite_suite.c \
	storage/suite/suite.c storage/suite/suite.h
storage_sqlite_sqlite_suite_CPPFLAGS = $(TEST_CPPFLAGS)
storage_sqlite_sqlite_suite_CFLAGS = $(TEST_CFLAGS) $(SQLITE_CFLAGS)
storage_sqlite_sqlite_suite_LDADD = $(TEST_LIBS) $(SQLITE_LIBS)
check_PROGRAMS += storage/sqlite/pages_test
storage_sqlite_pages_test_SOURCES = $(sqlite_sources) storage/sqlite/pages_test.c
storage_sqlite_pages_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_sqlite_pages_test_CFLAGS = $(TEST_CFLAGS) $(SQLITE_CFLAGS)
storage_sqlite_pages_test_LDADD = $(TEST_LIBS) $(SQLITE_LIBS)
endif
