plugin_PROGRAMS += modules/roster.so
modules_roster_so_SOURCES = plugins/roster/commands.c plugins/roster/effects.c plugins/roster/far.c plugins/roster/given.c \
	plugins/roster/memory.c plugins/roster/portable.c plugins/roster/region.c plugins/roster/removal.c plugins/roster/renew.c \
	plugins/roster/roster.c plugins/roster/roster.h plugins/roster/table.c
modules_roster_so_SOURCES += plugins/roster/shared_pushes.c plugins/roster/workarounds.c plugins/roster/workarounds.h
modules_roster_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_roster_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_roster_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/roster/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/roster/roster_test
plugins_roster_roster_test_SOURCES = plugins/roster/roster_test.c plugins/roster/far.c plugins/roster/given.c plugins/roster/memory.c \
	plugins/roster/effects.c plugins/roster/table.c
plugins_roster_roster_test_SOURCES += plugins/roster/workarounds.c
plugins_roster_roster_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_roster_roster_test_CFLAGS = $(TEST_CFLAGS)
plugins_roster_roster_test_LDADD = $(TEST_LIBS)
endif
