# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/filter/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/filter.so
modules_filter_so_SOURCES = plugins/filter/filter.c plugins/filter/plain.c plugins/filter/plain.h
modules_filter_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_filter_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_filter_so_LDFLAGS = $(PLUGIN_LINK)
modules_filter_so_LDADD = -lpthread
endif
