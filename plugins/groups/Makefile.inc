plugin_PROGRAMS += modules/groups.so
modules_groups_so_SOURCES = plugins/groups/commands.c plugins/groups/groups.c plugins/groups/groups.h \
	plugins/groups/index.c plugins/groups/portable.c plugins/groups/rooms.c plugins/groups/table.c \
	plugins/groups/copy.c plugins/groups/regions.c plugins/groups/table.h plugins/groups/connected.c
modules_groups_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_groups_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_groups_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/groups/README.md
