# Needs the plugin http-client, and so libcurl 7.88; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/events-sns/README.md

if HAVE_S3
plugin_PROGRAMS += modules/events-sns.so
modules_events_sns_so_SOURCES = plugins/events-sns/events-sns.c $(http_client_events)
modules_events_sns_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_events_sns_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_events_sns_so_LDFLAGS = $(PLUGIN_LINK)
modules_events_sns_so_LDADD = -lpthread
endif
