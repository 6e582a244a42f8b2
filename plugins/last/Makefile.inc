plugin_PROGRAMS += modules/last.so
modules_last_so_SOURCES = plugins/last/commands.c plugins/last/gone.c plugins/last/logins.c plugins/last/last.c plugins/last/last.h
modules_last_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_last_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_last_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/last/README.md
