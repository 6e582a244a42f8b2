# Needs the plugin http-client, and so libcurl, and nettle with its public keys; without them the plugin is left out (configure says so).
webpush_sources = plugins/webpush/post.c plugins/webpush/post.h plugins/webpush/seal.c \
	plugins/webpush/seal.h $(base64url_sources) $(es256_sources)
EXTRA_DIST += plugins/webpush/README.md $(webpush_sources) plugins/webpush/seal_test.c \
	plugins/webpush/webpush.c

if HAVE_WEBPUSH
plugin_PROGRAMS += modules/webpush.so
modules_webpush_so_SOURCES = $(webpush_sources) plugins/webpush/webpush.c
modules_webpush_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_webpush_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS) $(WEBPUSH_CFLAGS)
modules_webpush_so_LDFLAGS = $(PLUGIN_LINK)
modules_webpush_so_LDADD = $(GNUTLS_LIBS) $(WEBPUSH_LIBS) -lgmp -lpthread

if HAVE_CMOCKA
check_PROGRAMS += plugins/webpush/seal_test
plugins_webpush_seal_test_SOURCES = $(webpush_sources) plugins/webpush/seal_test.c
plugins_webpush_seal_test_CPPFLAGS = $(TEST_CPPFLAGS) -D_GNU_SOURCE
plugins_webpush_seal_test_CFLAGS = $(TEST_CFLAGS) $(WEBPUSH_CFLAGS)
plugins_webpush_seal_test_LDADD = $(TEST_LIBS) $(WEBPUSH_LIBS) -lgmp
endif
endif
