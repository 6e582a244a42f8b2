plugin_PROGRAMS += modules/branding.so
modules_branding_so_SOURCES = plugins/branding/branding.c $(static_file_sources)
modules_branding_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_branding_so_CFLAGS = $(PLUGIN_CFLAGS) $(ZLIB_CFLAGS)
modules_branding_so_LDFLAGS = $(PLUGIN_LINK)
modules_branding_so_LDADD = $(ZLIB_LIBS)
EXTRA_DIST += plugins/branding/README.md
