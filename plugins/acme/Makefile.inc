# Needs the plugin http-client, and so libcurl; without it the plugin is left out.
acme_pure_sources = plugins/acme/keys.c plugins/acme/keys.h plugins/acme/names.c plugins/acme/names.h \
	plugins/acme/policy.c plugins/acme/policy.h $(base64url_sources) $(es256_sources)
EXTRA_DIST += plugins/acme/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/acme.so
modules_acme_so_SOURCES = $(acme_pure_sources) $(spawn_sources) plugins/acme/acme.c plugins/acme/acme.h \
	plugins/acme/challenge.c plugins/acme/client.c plugins/acme/client.h plugins/acme/domains.c \
	plugins/acme/hook.c plugins/acme/lookup.c plugins/acme/order.c plugins/acme/renew.c \
	plugins/acme/probe.c plugins/acme/status.c plugins/acme/tables.c plugins/acme/wait.c plugins/acme/wanted.c
modules_acme_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_acme_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_acme_so_LDFLAGS = $(PLUGIN_LINK)
modules_acme_so_LDADD = $(GNUTLS_LIBS) -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += plugins/acme/acme_test
plugins_acme_acme_test_SOURCES = $(acme_pure_sources) plugins/acme/acme_test.c
plugins_acme_acme_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_acme_acme_test_CFLAGS = $(TEST_CFLAGS)
plugins_acme_acme_test_LDADD = $(TEST_LIBS)
endif
