plugin_PROGRAMS += modules/admin.so
modules_admin_so_SOURCES = $(totp_sources) plugins/admin/admin.c plugins/admin/admin.h plugins/admin/any.c \
	plugins/admin/code.c plugins/admin/password.c plugins/admin/setter.c $(qr_sources)
modules_admin_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(QRENCODE_CFLAGS)
modules_admin_so_LDADD = $(QRENCODE_LIBS)
modules_admin_so_SOURCES += plugins/admin/edit_admins.c plugins/admin/shutdown.c plugins/admin/stats.c
modules_admin_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_admin_so_SOURCES += plugins/admin/grants.c plugins/admin/grants.h
modules_admin_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/admin/README.md
