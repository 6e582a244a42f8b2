EXTRA_DIST += plugins/region/README.md

plugin_PROGRAMS += modules/region.so
modules_region_so_SOURCES = plugins/region/region.c plugins/region/region.h

modules_region_so_SOURCES += plugins/region/codec.c plugins/region/codec.h
modules_region_so_SOURCES += plugins/region/conf.c plugins/region/conf.h plugins/region/conn.c \
	plugins/region/conn.h plugins/region/frames.c plugins/region/frames.h plugins/region/members.h \
	plugins/region/membership.c plugins/region/membership.h plugins/region/peers.c plugins/region/peers.h \
	plugins/region/places.c plugins/region/places.h plugins/region/registry.c plugins/region/registry.h \
	plugins/region/rpc.c plugins/region/rpc.h plugins/region/setup.c plugins/region/setup.h \
	plugins/region/status.c plugins/region/status.h

modules_region_so_SOURCES += plugins/region/directory.h

modules_region_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_region_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_region_so_LDFLAGS = $(PLUGIN_LINK)
modules_region_so_LDADD = -lpthread
