plugin_PROGRAMS += modules/upload.so
modules_upload_so_SOURCES = plugins/upload/commands.c plugins/upload/fault.c plugins/upload/get.c \
	plugins/upload/export.c \
	plugins/upload/import.c plugins/upload/link.c plugins/upload/link.h plugins/upload/put.c \
	plugins/upload/health.c plugins/upload/store.c plugins/upload/upload.c plugins/upload/upload.h \
	plugins/upload/direct.c plugins/upload/moved.c plugins/upload/clean.c plugins/upload/owner.c \
	plugins/upload/remove.c plugins/upload/deleted.c plugins/upload/files.c plugins/upload/menu.c
modules_upload_so_SOURCES += plugins/upload/keep.c plugins/upload/workarounds.c plugins/upload/workarounds.h
modules_upload_so_SOURCES += plugins/upload/nodes.c plugins/upload/recent.c plugins/upload/space.c
modules_upload_so_SOURCES += plugins/upload/attached.c plugins/upload/copies.c plugins/upload/peers.c
modules_upload_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_upload_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_upload_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/upload/README.md plugins/upload/link_fuzz.c plugins/upload/link_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += plugins/upload/link_test
plugins_upload_link_test_SOURCES = plugins/upload/link.c plugins/upload/link.h \
	plugins/upload/link_test.c
plugins_upload_link_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_upload_link_test_CFLAGS = $(TEST_CFLAGS)
plugins_upload_link_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/upload/link_fuzz
plugins_upload_link_fuzz_SOURCES = plugins/upload/link.c plugins/upload/link.h \
	plugins/upload/link_fuzz.c
plugins_upload_link_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_upload_link_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_upload_link_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_upload_link_fuzz_LDADD = libcore.a $(CORE_LIBS)
