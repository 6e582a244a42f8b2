plugin_PROGRAMS += modules/client-api.so
modules_client_api_so_SOURCES = plugins/client-api/ask.c plugins/client-api/client-api.c \
	plugins/client-api/client-api.h plugins/client-api/contacts.c plugins/client-api/events.c \
	plugins/client-api/json.c plugins/client-api/messages.c plugins/client-api/rooms.c $(sse_sources)
modules_client_api_so_SOURCES += plugins/client-api/workarounds.c plugins/client-api/workarounds.h $(as_account_sources)
modules_client_api_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_client_api_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_client_api_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/client-api/README.md
