plugin_PROGRAMS += modules/muc-light.so
modules_muc_light_so_SOURCES = plugins/muc-light/affs.c plugins/muc-light/affs.h plugins/muc-light/archive.c plugins/muc-light/blocking.c \
	plugins/muc-light/change.c plugins/muc-light/config.c plugins/muc-light/config.h plugins/muc-light/ctl.c plugins/muc-light/light.h \
	plugins/muc-light/message.c plugins/muc-light/muc-light.c plugins/muc-light/portable.c plugins/muc-light/request.c \
	plugins/muc-light/room.c plugins/muc-light/roster.c plugins/muc-light/service.c plugins/muc-light/store.c plugins/muc-light/tell.c
modules_muc_light_so_SOURCES += plugins/muc-light/post.c plugins/muc-light/moderate.c
modules_muc_light_so_SOURCES += plugins/muc-light/workarounds.c plugins/muc-light/workarounds.h
modules_muc_light_so_SOURCES += plugins/muc-light/memberships.c
modules_muc_light_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_muc_light_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_muc_light_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/muc-light/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/muc-light/affs_test
plugins_muc_light_affs_test_SOURCES = plugins/muc-light/affs_test.c plugins/muc-light/affs.c
plugins_muc_light_affs_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_light_affs_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_light_affs_test_LDADD = $(TEST_LIBS)
endif
