# meerkat-convert writes its documents with these, too.
portable_handle = plugins/portable/part.c plugins/portable/items.c plugins/portable/census.c \
	plugins/portable/census.h

plugin_PROGRAMS += modules/portable.so
modules_portable_so_SOURCES = $(portable_handle) plugins/portable/baseline.c \
	plugins/portable/baseline.h plugins/portable/compare.c plugins/portable/credentials.c \
	plugins/portable/csv.c plugins/portable/csv_reader.c plugins/portable/csv_reader.h \
	plugins/portable/domains.c plugins/portable/export.c plugins/portable/gone.c \
	plugins/portable/import.c plugins/portable/import.h plugins/portable/inner.h \
	plugins/portable/items.h plugins/portable/login.c plugins/portable/portable.c \
	plugins/portable/portable.h plugins/portable/source.c plugins/portable/suspension.c \
	plugins/portable/tally.c
modules_portable_so_SOURCES += plugins/portable/limits.c plugins/portable/tenants.c
modules_portable_so_SOURCES += plugins/portable/marks.c plugins/portable/check.c plugins/portable/local.c
modules_portable_so_SOURCES += plugins/portable/aside.c plugins/portable/aside.h \
	plugins/portable/aside_commands.c plugins/portable/aside_move.c plugins/portable/closing.c \
	plugins/portable/holder.c
modules_portable_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_portable_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_portable_so_LDFLAGS = $(PLUGIN_LINK)
modules_portable_so_LDADD = -lpthread
EXTRA_DIST += plugins/portable/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/portable/part_test
plugins_portable_part_test_SOURCES = plugins/portable/part_test.c $(portable_handle)
plugins_portable_part_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_portable_part_test_CFLAGS = $(TEST_CFLAGS)
plugins_portable_part_test_LDADD = $(TEST_LIBS)
endif

EXTRA_DIST += plugins/portable/csv_reader_fuzz.seeds
fuzz_programs += plugins/portable/csv_reader_fuzz
plugins_portable_csv_reader_fuzz_SOURCES = plugins/portable/csv_reader.c plugins/portable/csv_reader_fuzz.c
plugins_portable_csv_reader_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_portable_csv_reader_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_portable_csv_reader_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_csv_reader_fuzz_LDADD = libcore.a $(CORE_LIBS)
