plugin_PROGRAMS += modules/static.so
modules_static_so_SOURCES = plugins/static/static.c $(static_file_sources)
modules_static_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_static_so_CFLAGS = $(PLUGIN_CFLAGS) $(ZLIB_CFLAGS)
modules_static_so_LDADD = $(ZLIB_LIBS)
modules_static_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/static/README.md
