plugin_PROGRAMS += modules/vcard.so
modules_vcard_so_SOURCES = plugins/vcard/commands.c plugins/vcard/fields.c plugins/vcard/photo.c plugins/vcard/store.c \
	plugins/vcard/names.c plugins/vcard/profile.c plugins/vcard/vcard.c plugins/vcard/vcard.h
modules_vcard_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_vcard_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_vcard_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/vcard/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/vcard/fields_test
plugins_vcard_fields_test_SOURCES = plugins/vcard/fields.c plugins/vcard/fields_test.c
plugins_vcard_fields_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_vcard_fields_test_CFLAGS = $(TEST_CFLAGS)
plugins_vcard_fields_test_LDADD = $(TEST_LIBS)
endif
