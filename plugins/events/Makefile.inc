# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/events/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/events.so
modules_events_so_SOURCES = plugins/events/events.c plugins/events/events.h plugins/events/post.c \
	plugins/events/copies.c plugins/events/health.c plugins/events/prompt.c \
	plugins/events/round.c plugins/events/round.h \
	plugins/events/backlog.c plugins/events/backlog.h plugins/events/queue.c $(http_client_events)
modules_events_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_events_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_events_so_LDFLAGS = $(PLUGIN_LINK)
modules_events_so_LDADD = -lpthread
endif
