plugin_PROGRAMS += modules/bookmarks.so
modules_bookmarks_so_SOURCES = plugins/bookmarks/bookmarks.c plugins/bookmarks/convert.c plugins/bookmarks/convert.h \
	plugins/bookmarks/defaults.c plugins/bookmarks/defaults.h
modules_bookmarks_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_bookmarks_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_bookmarks_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/bookmarks/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/bookmarks/convert_test
plugins_bookmarks_convert_test_SOURCES = plugins/bookmarks/convert.c plugins/bookmarks/convert_test.c
plugins_bookmarks_convert_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_bookmarks_convert_test_CFLAGS = $(TEST_CFLAGS)
plugins_bookmarks_convert_test_LDADD = $(TEST_LIBS)
endif
