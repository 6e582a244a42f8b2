# Needs libunbound and libevent; without them the plugin is left out (configure says so).
names_sources = plugins/names/answer.c plugins/names/lookup.c plugins/names/loop.c plugins/names/names.c \
	plugins/names/health.c plugins/names/names.h plugins/names/order.c plugins/names/records.c plugins/names/resolver.c
EXTRA_DIST += plugins/names/README.md \
	plugins/names/records_fuzz.c plugins/names/records_fuzz.seeds

if HAVE_UNBOUND
plugin_PROGRAMS += modules/names.so
modules_names_so_SOURCES = $(names_sources)
modules_names_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_names_so_CFLAGS = $(PLUGIN_CFLAGS) $(UNBOUND_CFLAGS)
modules_names_so_LDFLAGS = $(PLUGIN_LINK)
modules_names_so_LDADD = $(UNBOUND_LIBS) -lresolv -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += plugins/names/order_test
plugins_names_order_test_SOURCES = plugins/names/names.h plugins/names/order.c plugins/names/order_test.c
plugins_names_order_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_names_order_test_CFLAGS = $(TEST_CFLAGS)
plugins_names_order_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/names/records_fuzz
plugins_names_records_fuzz_SOURCES = plugins/names/names.h plugins/names/records.c \
	plugins/names/records_fuzz.c
plugins_names_records_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_names_records_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_names_records_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_names_records_fuzz_LDADD = libcore.a $(CORE_LIBS) -lresolv
