# Needs hiredis; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/events-redis/README.md

if HAVE_REDIS
plugin_PROGRAMS += modules/events-redis.so
modules_events_redis_so_SOURCES = plugins/events-redis/events-redis.c $(redis_client)
modules_events_redis_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_events_redis_so_CFLAGS = $(PLUGIN_CFLAGS) $(REDIS_CFLAGS) $(GNUTLS_CFLAGS)
modules_events_redis_so_LDFLAGS = $(PLUGIN_LINK)
modules_events_redis_so_LDADD = $(REDIS_LIBS) $(GNUTLS_LIBS)
endif
