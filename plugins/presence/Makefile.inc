plugin_PROGRAMS += modules/presence.so
modules_presence_so_SOURCES = plugins/presence/own_clients.c plugins/presence/batch.c plugins/presence/absent.c \
	plugins/presence/ask.c plugins/presence/commands.c plugins/presence/presence.c plugins/presence/presence.h \
	plugins/presence/lost.c plugins/presence/session.c plugins/presence/state.c plugins/presence/subscribe.c \
	plugins/presence/failover.c plugins/presence/retry.c plugins/presence/replica.c \
	plugins/presence/regions.c plugins/presence/seen.c plugins/presence/seen.h
modules_presence_so_SOURCES += plugins/presence/unstored.c
modules_presence_so_SOURCES += plugins/presence/workarounds.c plugins/presence/workarounds.h
modules_presence_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_presence_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_presence_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/presence/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/presence/state_test
plugins_presence_state_test_SOURCES = plugins/presence/state_test.c plugins/presence/state.c
plugins_presence_state_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_presence_state_test_CFLAGS = $(TEST_CFLAGS)
plugins_presence_state_test_LDADD = $(TEST_LIBS)
endif
