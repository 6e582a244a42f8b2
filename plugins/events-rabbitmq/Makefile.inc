# Needs librabbitmq; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/events-rabbitmq/README.md
events_rabbitmq_pure = plugins/events-rabbitmq/confirm.c plugins/events-rabbitmq/confirm.h \
	plugins/events-rabbitmq/route.c plugins/events-rabbitmq/route.h

if HAVE_RABBITMQ
plugin_PROGRAMS += modules/events-rabbitmq.so
modules_events_rabbitmq_so_SOURCES = plugins/events-rabbitmq/events-rabbitmq.c \
	plugins/events-rabbitmq/link.c plugins/events-rabbitmq/link.h $(events_rabbitmq_pure)
modules_events_rabbitmq_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_events_rabbitmq_so_CFLAGS = $(PLUGIN_CFLAGS) $(RABBITMQ_CFLAGS)
modules_events_rabbitmq_so_LDFLAGS = $(PLUGIN_LINK)
modules_events_rabbitmq_so_LDADD = $(RABBITMQ_LIBS)
endif

if HAVE_CMOCKA
check_PROGRAMS += plugins/events-rabbitmq/publish_test
plugins_events_rabbitmq_publish_test_SOURCES = plugins/events-rabbitmq/publish_test.c $(events_rabbitmq_pure)
plugins_events_rabbitmq_publish_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_events_rabbitmq_publish_test_CFLAGS = $(TEST_CFLAGS)
plugins_events_rabbitmq_publish_test_LDADD = $(TEST_LIBS)
endif
