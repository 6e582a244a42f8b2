# Compiled into the plugins that talk to Redis.
redis_client = plugins/lib/redis-client/client.c plugins/lib/redis-client/client.h

EXTRA_DIST += plugins/lib/redis-client/README.md $(redis_client)
