# Compiled into the plugins that post events to a web service.
http_client_events = plugins/lib/http-client/events.c plugins/lib/http-client/events.h

EXTRA_DIST += plugins/lib/http-client/README.md $(http_client_events)
