EXTRA_DIST += plugins/region/README.md

plugin_PROGRAMS += modules/region.so
modules_region_so_SOURCES = plugins/region/region.c plugins/region/region.h

modules_region_so_SOURCES += plugins/region/codec.c plugins/region/codec.h
modules_region_so_SOURCES += plugins/region/conn.h plugins/region/members.h plugins/region/rpc.h

modules_region_so_SOURCES += plugins/region/directory.h

modules_region_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_region_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_region_so_LDFLAGS = $(PLUGIN_LINK)
modules_region_so_LDADD = $(GNUTLS_LIBS) -lpthread
