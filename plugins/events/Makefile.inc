# Needs libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/events/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/events.so
modules_events_so_SOURCES = plugins/events/events.c plugins/events/events.h plugins/events/post.c \
	plugins/events/queue.c $(http_client_tell)
modules_events_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_events_so_CFLAGS = $(PLUGIN_CFLAGS) $(CURL_CFLAGS)
modules_events_so_LDFLAGS = $(PLUGIN_LINK)
modules_events_so_LDADD = $(CURL_LIBS) -lpthread
endif
