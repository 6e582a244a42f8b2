plugin_PROGRAMS += modules/markers.so
modules_markers_so_SOURCES = plugins/markers/markers.c plugins/markers/markers.h plugins/markers/rows.c \
	plugins/markers/portable.c plugins/markers/side.c
modules_markers_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_markers_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_markers_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/markers/README.md
