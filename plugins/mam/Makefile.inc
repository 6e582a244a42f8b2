plugin_PROGRAMS += modules/mam.so
modules_mam_so_SOURCES = plugins/mam/archive.c plugins/mam/bound.c plugins/mam/count.c \
	plugins/mam/ctl.c plugins/mam/keep.c plugins/mam/mam.c plugins/mam/mam.h plugins/mam/order.c \
	plugins/mam/late.c plugins/mam/moved.c plugins/mam/moved.h plugins/mam/nodes.c \
	plugins/mam/oldids.c plugins/mam/roomprefs.c plugins/mam/undecided.c plugins/mam/versions.c \
	plugins/mam/idset.c plugins/mam/portable.c plugins/mam/prefs.c plugins/mam/purged.c \
	plugins/mam/query.c plugins/mam/retract.c plugins/mam/runs.c plugins/mam/sent.c plugins/mam/waits.c
modules_mam_so_SOURCES += plugins/mam/news.c
modules_mam_so_SOURCES += plugins/mam/copies.c plugins/mam/workarounds.c plugins/mam/workarounds.h
modules_mam_so_SOURCES += plugins/mam/deletions.c plugins/mam/history.h plugins/mam/history_commands.c \
	plugins/mam/history_menu.c plugins/mam/retention.c plugins/mam/room_purges.c
modules_mam_so_SOURCES += plugins/mam/sender.c plugins/mam/unread.c
modules_mam_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_mam_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_mam_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/mam/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/mam/mam_test
plugins_mam_mam_test_SOURCES = plugins/mam/mam_test.c plugins/mam/archive.c \
	plugins/mam/count.c plugins/mam/late.c plugins/mam/moved.c plugins/mam/nodes.c \
	plugins/mam/idset.c plugins/mam/oldids.c plugins/mam/prefs.c plugins/mam/roomprefs.c \
	plugins/mam/purged.c plugins/mam/retract.c plugins/mam/undecided.c plugins/mam/versions.c \
	plugins/mam/runs.c plugins/mam/waits.c
plugins_mam_mam_test_SOURCES += plugins/mam/workarounds.c
plugins_mam_mam_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_mam_mam_test_CFLAGS = $(TEST_CFLAGS)
plugins_mam_mam_test_LDADD = libcluster.a $(TEST_LIBS)
endif
