# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/otel/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/otel.so
modules_otel_so_SOURCES = plugins/otel/otel.c plugins/otel/otel.h plugins/otel/send.c plugins/otel/span.c
modules_otel_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_otel_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_otel_so_LDFLAGS = $(PLUGIN_LINK)
modules_otel_so_LDADD = -lpthread
endif
