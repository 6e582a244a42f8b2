plugin_PROGRAMS += modules/http-api.so
modules_http_api_so_SOURCES = plugins/http-api/domains.c plugins/http-api/http-api.c \
	plugins/http-api/http-api.h plugins/http-api/openapi.c plugins/http-api/rest.c plugins/http-api/spool.c \
	plugins/http-api/login.c plugins/http-api/shapes.c plugins/http-api/table.c
modules_http_api_so_SOURCES += plugins/http-api/workarounds.c plugins/http-api/workarounds.h
modules_http_api_so_SOURCES += plugins/http-api/events.c
modules_http_api_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_http_api_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_http_api_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/http-api/README.md
