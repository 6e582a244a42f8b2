libcore_a_SOURCES += core/plugin/start.c core/plugin/debugger.c core/plugin/debugger.h
pkginclude_HEADERS += core/include/meerkat/start.h
libcore_a_SOURCES += core/plugin/implicit.c core/plugin/implicit.h core/plugin/portable.c
libcore_a_SOURCES += core/plugin/async.c core/plugin/async.h core/plugin/retry.c
pkginclude_HEADERS += core/include/meerkat/async.h core/include/meerkat/gauge.h core/include/meerkat/pool.h
libcore_a_SOURCES += core/plugin/dispatch.c core/plugin/dispatch.h core/plugin/inst.c core/plugin/inst.h core/plugin/load.c core/plugin/load.h core/plugin/services.h core/plugin/slot.c core/plugin/timer.c core/plugin/wait.c
libcore_a_SOURCES += core/plugin/orphan.c core/plugin/orphan.h
libcore_a_SOURCES += core/plugin/workaround.c core/plugin/workaround.h core/plugin/workaround_table.c
pkginclude_HEADERS += core/include/meerkat/workaround.h
libcore_a_SOURCES += core/plugin/charges.c core/plugin/unique.c core/plugin/unique.h
libcore_a_SOURCES += core/plugin/drop.h core/plugin/descriptor.c core/plugin/descriptor.h
EXTRA_DIST += core/plugin/README.md

if HAVE_CMOCKA
# Modules find the interface in the program that loads them, as in meerkatd.
check_PROGRAMS += core/plugin/load_test
core_plugin_load_test_SOURCES = core/plugin/load_test.c
core_plugin_load_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_plugin_load_test_CFLAGS = $(TEST_CFLAGS)
core_plugin_load_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--export-dynamic
core_plugin_load_test_LDADD = $(WHOLE_CORE) $(CORE_LIBS) $(CMOCKA_LIBS)
EXTRA_core_plugin_load_test_DEPENDENCIES = libcore.a $(TEST_MODULES)

check_PROGRAMS += core/plugin/dispatch_test
core_plugin_dispatch_test_SOURCES = core/plugin/dispatch_test.c
core_plugin_dispatch_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_plugin_dispatch_test_CFLAGS = $(TEST_CFLAGS)
core_plugin_dispatch_test_LDADD = $(TEST_LIBS)

check_PROGRAMS += core/plugin/timer_test
core_plugin_timer_test_SOURCES = core/plugin/timer_test.c
core_plugin_timer_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_plugin_timer_test_CFLAGS = $(TEST_CFLAGS)
core_plugin_timer_test_LDADD = $(TEST_LIBS)
endif
