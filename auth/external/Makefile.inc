plugin_PROGRAMS += modules/external.so
modules_external_so_SOURCES = auth/external/external.c $(auth_helper_sources)
modules_external_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_external_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_external_so_LDFLAGS = $(PLUGIN_LINK)
modules_external_so_LDADD = -lpthread

EXTRA_DIST += auth/external/README.md
