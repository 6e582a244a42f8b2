plugin_PROGRAMS += modules/search.so
modules_search_so_SOURCES = plugins/search/people.c plugins/search/people.h plugins/search/search.c
modules_search_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_search_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_search_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/search/README.md
