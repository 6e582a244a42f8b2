plugin_PROGRAMS += modules/push.so
push_sources = plugins/push/chats.c plugins/push/chats.h plugins/push/notice.c plugins/push/notice.h
modules_push_so_SOURCES = $(push_sources) plugins/push/commands.c plugins/push/device.c \
	plugins/push/device.h plugins/push/names.c plugins/push/names.h \
	plugins/push/known.c plugins/push/known.h plugins/push/push.c \
	plugins/push/calls.c plugins/push/calls.h plugins/push/payload.c plugins/push/payload.h \
	plugins/push/publish.c plugins/push/publish.h plugins/push/retry.c plugins/push/retry.h \
	plugins/push/health.c plugins/push/peers.c plugins/push/peers.h plugins/push/portable.c \
	plugins/push/history.c plugins/push/history.h plugins/push/probe.c plugins/push/probe.h \
	plugins/push/order.c plugins/push/order.h plugins/push/rules.c plugins/push/rules.h \
	plugins/push/sender.c plugins/push/sender.h plugins/push/tokens.c $(json_fit_sources)
modules_push_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_push_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_push_so_LDFLAGS = $(PLUGIN_LINK)
modules_push_so_LDADD = $(GNUTLS_LIBS) -lpthread
pkgincludesvc_HEADERS += core/include/meerkat/svc/push.h
EXTRA_DIST += plugins/push/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/push/notice_test
plugins_push_notice_test_SOURCES = $(push_sources) plugins/push/notice_test.c
plugins_push_notice_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_push_notice_test_CFLAGS = $(TEST_CFLAGS)
plugins_push_notice_test_LDADD = $(TEST_LIBS)
endif
