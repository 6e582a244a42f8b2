graphql_schema = language types admin user operations
graphql_language = plugins/graphql/check.c plugins/graphql/check.h plugins/graphql/lex.c \
	plugins/graphql/lex.h plugins/graphql/parse.c plugins/graphql/parse.h plugins/graphql/scalar.c \
	plugins/graphql/scalar.h plugins/graphql/schema.c plugins/graphql/schema.h plugins/graphql/texts.h
graphql_functions = plugins/graphql/functions.c plugins/graphql/functions.h plugins/graphql/metrics.c \
	plugins/graphql/metrics.h plugins/graphql/rooms.c plugins/graphql/rooms.h plugins/graphql/vcard.c \
	plugins/graphql/vcard.h plugins/graphql/pep.c plugins/graphql/pep.h

EXTRA_DIST += plugins/graphql/README.md plugins/graphql/parse_fuzz.c plugins/graphql/parse_fuzz.seeds \
	$(graphql_schema:%=plugins/graphql/schema/%.graphql)
CLEANFILES += plugins/graphql/texts.c

plugins/graphql/texts.c: $(graphql_schema:%=$(srcdir)/plugins/graphql/schema/%.graphql)
	$(AM_V_GEN)$(MKDIR_P) plugins/graphql && { echo '#include "texts.h"'; for s in $(graphql_schema); do \
	echo "const char schema_$$s[] ="; \
	sed 's/[\\"]/\\&/g;s/^/"/;s/$$/\\n"/' $(srcdir)/plugins/graphql/schema/$$s.graphql; echo ';'; done; } \
	>$@.new && mv $@.new $@

plugin_PROGRAMS += modules/graphql.so
modules_graphql_so_SOURCES = $(graphql_language) $(sse_sources) $(as_account_sources) \
	plugins/graphql/ask.c plugins/graphql/events.c \
	plugins/graphql/graphql.c \
	plugins/graphql/graphql.h plugins/graphql/json.c plugins/graphql/json.h plugins/graphql/meta.c \
	plugins/graphql/condition.c plugins/graphql/export.c plugins/graphql/export-csv.c \
	plugins/graphql/run.c plugins/graphql/shape.c \
	plugins/graphql/table.c plugins/graphql/traffic.c plugins/graphql/write.c $(graphql_functions)
modules_graphql_so_SOURCES += plugins/graphql/admin-rest.c plugins/graphql/cli.c plugins/graphql/operation.c \
	plugins/graphql/operation.h plugins/graphql/page.c $(static_file_sources)
nodist_modules_graphql_so_SOURCES = plugins/graphql/texts.c
modules_graphql_so_SOURCES += plugins/graphql/workarounds.c plugins/graphql/workarounds.h
modules_graphql_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -I$(srcdir)/plugins/graphql -D_GNU_SOURCE
modules_graphql_so_CFLAGS = $(PLUGIN_CFLAGS) $(ARCHIVE_CFLAGS) $(ZLIB_CFLAGS)
modules_graphql_so_LDADD = $(ARCHIVE_LIBS) $(UNISTRING_LIBS) $(ZLIB_LIBS)
modules_graphql_so_LDFLAGS = $(PLUGIN_LINK)

if HAVE_CMOCKA
check_PROGRAMS += plugins/graphql/parse_test plugins/graphql/check_test
plugins_graphql_parse_test_SOURCES = plugins/graphql/lex.c plugins/graphql/lex.h plugins/graphql/parse.c \
	plugins/graphql/parse.h plugins/graphql/parse_test.c
plugins_graphql_parse_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_graphql_parse_test_CFLAGS = $(TEST_CFLAGS)
plugins_graphql_parse_test_LDADD = $(TEST_LIBS)
plugins_graphql_check_test_SOURCES = $(graphql_language) plugins/graphql/json.c plugins/graphql/json.h \
	plugins/graphql/check_test.c
nodist_plugins_graphql_check_test_SOURCES = plugins/graphql/texts.c
plugins_graphql_check_test_CPPFLAGS = $(TEST_CPPFLAGS) -I$(srcdir)/plugins/graphql
plugins_graphql_check_test_CFLAGS = $(TEST_CFLAGS)
plugins_graphql_check_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += plugins/graphql/operations_test
plugins_graphql_operations_test_SOURCES = $(graphql_language) $(graphql_functions) plugins/graphql/json.c \
	plugins/graphql/table.c plugins/graphql/operations_test.c
nodist_plugins_graphql_operations_test_SOURCES = plugins/graphql/texts.c
plugins_graphql_operations_test_SOURCES += plugins/graphql/workarounds.c
plugins_graphql_operations_test_CPPFLAGS = $(TEST_CPPFLAGS) -I$(srcdir)/plugins/graphql
plugins_graphql_operations_test_CFLAGS = $(TEST_CFLAGS)
plugins_graphql_operations_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/graphql/parse_fuzz
plugins_graphql_parse_fuzz_SOURCES = $(graphql_language) plugins/graphql/parse_fuzz.c
nodist_plugins_graphql_parse_fuzz_SOURCES = plugins/graphql/texts.c
plugins_graphql_parse_fuzz_CPPFLAGS = $(TEST_CPPFLAGS) -I$(srcdir)/plugins/graphql
plugins_graphql_parse_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_graphql_parse_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_graphql_parse_fuzz_LDADD = libcore.a $(CORE_LIBS)
