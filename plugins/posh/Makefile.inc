# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/posh/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/posh.so
modules_posh_so_SOURCES = plugins/posh/document.c plugins/posh/posh.c plugins/posh/posh.h
modules_posh_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_posh_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_posh_so_LDFLAGS = $(PLUGIN_LINK)
modules_posh_so_LDADD = -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += plugins/posh/document_test
plugins_posh_document_test_SOURCES = plugins/posh/document.c plugins/posh/document_test.c plugins/posh/posh.h
plugins_posh_document_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_posh_document_test_CFLAGS = $(TEST_CFLAGS)
plugins_posh_document_test_LDADD = $(TEST_LIBS)
endif
