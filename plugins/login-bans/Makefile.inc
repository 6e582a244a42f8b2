plugin_PROGRAMS += modules/login-bans.so
modules_login_bans_so_SOURCES = plugins/login-bans/cluster.c plugins/login-bans/commands.c \
	plugins/login-bans/known.c plugins/login-bans/login-bans.c plugins/login-bans/login-bans.h \
	plugins/login-bans/network.c plugins/login-bans/network.h plugins/login-bans/shared.c \
	plugins/login-bans/store.c plugins/login-bans/table.c \
	plugins/login-bans/table.h
modules_login_bans_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_login_bans_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_login_bans_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/login-bans/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/login-bans/table_test
plugins_login_bans_table_test_SOURCES = plugins/login-bans/network.c plugins/login-bans/table.c \
	plugins/login-bans/table_test.c
plugins_login_bans_table_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_login_bans_table_test_CFLAGS = $(TEST_CFLAGS)
plugins_login_bans_table_test_LDADD = $(TEST_LIBS)
endif
