# Needs hiredis; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/sessions-redis/README.md

if HAVE_REDIS
plugin_PROGRAMS += modules/sessions-redis.so
modules_sessions_redis_so_SOURCES = plugins/sessions-redis/keys.c plugins/sessions-redis/mirror.h \
	plugins/sessions-redis/sessions-redis.c plugins/sessions-redis/writer.c $(redis_master)
modules_sessions_redis_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_sessions_redis_so_CFLAGS = $(PLUGIN_CFLAGS) $(REDIS_CFLAGS) $(GNUTLS_CFLAGS)
modules_sessions_redis_so_LDFLAGS = $(PLUGIN_LINK)
modules_sessions_redis_so_LDADD = $(REDIS_LIBS) $(GNUTLS_LIBS) -lpthread
endif
