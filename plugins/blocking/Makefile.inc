plugin_PROGRAMS += modules/blocking.so
modules_blocking_so_SOURCES = plugins/blocking/blocking.c plugins/blocking/blocking.h \
	plugins/blocking/change.c plugins/blocking/document.c plugins/blocking/document.h \
	plugins/blocking/guard.c plugins/blocking/memory.c plugins/blocking/owners.c plugins/blocking/portable.c \
	plugins/blocking/privacy.c plugins/blocking/reconcile.c plugins/blocking/removal.c \
	plugins/blocking/regions.c plugins/blocking/reported.c \
	plugins/blocking/report.c plugins/blocking/rules.c plugins/blocking/rules.h
modules_blocking_so_SOURCES += plugins/blocking/workarounds.c plugins/blocking/workarounds.h
modules_blocking_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_blocking_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_blocking_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/blocking/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/blocking/rules_test
plugins_blocking_rules_test_SOURCES = plugins/blocking/document.c plugins/blocking/rules.c \
	plugins/blocking/rules_test.c
plugins_blocking_rules_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_blocking_rules_test_CFLAGS = $(TEST_CFLAGS)
plugins_blocking_rules_test_LDADD = $(TEST_LIBS)
endif
