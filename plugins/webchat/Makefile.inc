plugin_PROGRAMS += modules/webchat.so
modules_webchat_so_SOURCES = plugins/webchat/webchat.c $(static_file_sources)
modules_webchat_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_webchat_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_webchat_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/webchat/README.md
