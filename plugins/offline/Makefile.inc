plugin_PROGRAMS += modules/offline.so
modules_offline_so_SOURCES = plugins/offline/commands.c plugins/offline/empty.c plugins/offline/keep.c \
	plugins/offline/offline.c plugins/offline/offline.h plugins/offline/portable.c \
	plugins/offline/limit.c plugins/offline/markers.c plugins/offline/retract.c
modules_offline_so_SOURCES += plugins/offline/copies.c plugins/offline/workarounds.c plugins/offline/workarounds.h
modules_offline_so_SOURCES += plugins/offline/undelivered.c
modules_offline_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_offline_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_offline_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/offline/README.md
