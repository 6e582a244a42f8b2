plugin_PROGRAMS += modules/pubsub.so
modules_pubsub_so_SOURCES = plugins/pubsub/access.c plugins/pubsub/collection.c \
	plugins/pubsub/crossing.c plugins/pubsub/crossing.h \
	plugins/pubsub/ctl.c plugins/pubsub/disco.c plugins/pubsub/hometree.c \
	plugins/pubsub/item.c plugins/pubsub/last.c plugins/pubsub/last.h \
	plugins/pubsub/last_batch.c plugins/pubsub/last_batch.h \
	plugins/pubsub/last_read.c plugins/pubsub/last_read.h plugins/pubsub/model.c \
	plugins/pubsub/model.h plugins/pubsub/node.c plugins/pubsub/notify.c plugins/pubsub/owners.c \
	plugins/pubsub/options.c plugins/pubsub/shows.c plugins/pubsub/shows.h plugins/pubsub/tie.c \
	plugins/pubsub/tie.h \
	plugins/pubsub/pending.c plugins/pubsub/people.c plugins/pubsub/pep.c plugins/pubsub/pep.h \
	plugins/pubsub/portable.c plugins/pubsub/pubsub.c plugins/pubsub/push.c plugins/pubsub/push.h \
	plugins/pubsub/pubsub.h plugins/pubsub/request.c plugins/pubsub/service.c plugins/pubsub/table.c \
	plugins/pubsub/reconcile.c plugins/pubsub/removed.c plugins/pubsub/sent.c plugins/pubsub/sent.h \
	plugins/pubsub/sync.c plugins/pubsub/used.c plugins/pubsub/health.c
modules_pubsub_so_SOURCES += plugins/pubsub/workarounds.c plugins/pubsub/workarounds.h
modules_pubsub_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_pubsub_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_pubsub_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/pubsub/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/pubsub/model_test
plugins_pubsub_model_test_SOURCES = plugins/pubsub/model_test.c plugins/pubsub/model.c
plugins_pubsub_model_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_pubsub_model_test_CFLAGS = $(TEST_CFLAGS)
plugins_pubsub_model_test_LDADD = $(TEST_LIBS)
endif
