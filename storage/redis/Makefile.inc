redis_sources = storage/redis/conn.c storage/redis/inner.h storage/redis/ops.c storage/redis/redis.c \
	storage/redis/failover.c storage/redis/health.c storage/redis/sentinel.c storage/redis/sentinel.h \
	storage/redis/loss.c storage/redis/rows.c storage/redis/script.c storage/sql/call.c storage/sql/call.h \
	storage/sql/sql.c storage/sql/sql.h $(redis_master) $(remote_audit)

EXTRA_DIST += storage/redis/README.md

if HAVE_REDIS
plugin_PROGRAMS += modules/redis.so
modules_redis_so_SOURCES = $(redis_sources)
modules_redis_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_redis_so_CFLAGS = $(PLUGIN_CFLAGS) $(REDIS_CFLAGS) $(GNUTLS_CFLAGS)
modules_redis_so_LDFLAGS = $(PLUGIN_LINK)
modules_redis_so_LDADD = $(REDIS_LIBS) $(GNUTLS_LIBS) -lpthread

if HAVE_CMOCKA
check_PROGRAMS += storage/redis/redis_suite
storage_redis_redis_suite_SOURCES = $(redis_sources) storage/redis/redis_suite.c \
	storage/redis/redis_server.c storage/redis/redis_server.h \
	storage/suite/daemon.c storage/suite/daemon.h storage/suite/suite.c storage/suite/suite.h
storage_redis_redis_suite_CPPFLAGS = $(TEST_CPPFLAGS)
storage_redis_redis_suite_CFLAGS = $(TEST_CFLAGS) $(REDIS_CFLAGS) $(GNUTLS_CFLAGS)
storage_redis_redis_suite_LDADD = $(TEST_LIBS) $(REDIS_LIBS) $(GNUTLS_LIBS)
endif
endif
