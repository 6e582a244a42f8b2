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

modules_region_so_SOURCES += plugins/region/domains.c plugins/region/domains.h plugins/region/move.c \
	plugins/region/move.h plugins/region/move_rows.c plugins/region/move_rows.h plugins/region/move_state.c \
	plugins/region/move_state.h plugins/region/removal.c plugins/region/removal.h plugins/region/replace.c \
	plugins/region/replace.h

modules_region_so_SOURCES += plugins/region/changes.c plugins/region/changes.h plugins/region/decide.c \
	plugins/region/decide.h plugins/region/directory.c plugins/region/directory.h plugins/region/homes.c \
	plugins/region/homes.h plugins/region/last_serial.c plugins/region/last_serial.h \
	plugins/region/locate.c plugins/region/locate.h plugins/region/place.c plugins/region/place.h \
	plugins/region/placement.c plugins/region/placement.h

modules_region_so_SOURCES += plugins/region/announce.c plugins/region/announce.h \
	plugins/region/decommission.c plugins/region/decommission.h plugins/region/secret.c plugins/region/secret.h

modules_region_so_SOURCES += plugins/region/carry.c plugins/region/carry.h
modules_region_so_SOURCES += plugins/region/accept.c plugins/region/chunk.c plugins/region/chunk.h \
	plugins/region/entry.c plugins/region/flush.c plugins/region/inbound.c plugins/region/outage.c \
	plugins/region/outbound.c plugins/region/overflow.c plugins/region/pace.c plugins/region/queue.c \
	plugins/region/queue.h plugins/region/receipts.c plugins/region/requests.c plugins/region/spool.c \
	plugins/region/transit.h

modules_region_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_region_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_region_so_LDFLAGS = $(PLUGIN_LINK)
modules_region_so_LDADD = -lpthread

if HAVE_CMOCKA
check_PROGRAMS += plugins/region/homes_test
plugins_region_homes_test_SOURCES = plugins/region/homes_test.c plugins/region/homes.c
plugins_region_homes_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_region_homes_test_CFLAGS = $(TEST_CFLAGS)
plugins_region_homes_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/region/frames_fuzz
plugins_region_frames_fuzz_SOURCES = plugins/region/codec.c plugins/region/entry.c plugins/region/frames.c \
	plugins/region/frames_fuzz.c plugins/region/membership.c
plugins_region_frames_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_region_frames_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_region_frames_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_region_frames_fuzz_LDADD = libcore.a $(CORE_LIBS)
EXTRA_DIST += plugins/region/frames_fuzz.seeds
