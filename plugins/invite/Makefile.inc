plugin_PROGRAMS += modules/invite.so
modules_invite_so_SOURCES = plugins/invite/commands.c plugins/invite/contacts.c \
	plugins/invite/invite.c plugins/invite/invite.h plugins/invite/page.c plugins/invite/regions.c plugins/invite/table.c
modules_invite_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_invite_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_invite_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/invite/README.md
