libcore_a_SOURCES += core/route/accepted.c core/route/claimed.c core/route/filter.c core/route/iq.c core/route/nodes.c core/route/nodes.h core/route/rooms.c core/route/route.c core/route/route.h core/route/send.c core/route/stage.c core/route/stage.h
libcore_a_SOURCES += core/route/node_handlers.c core/route/node_inner.h core/route/node_messages.c \
	core/route/node_requests.c core/route/region_messages.c
libcore_a_SOURCES += core/route/replica.c
libcore_a_SOURCES += core/route/recheck.c core/route/recheck.h core/route/retractions.c core/route/retractions.h
libcore_a_SOURCES += core/route/unarchived.c core/route/unarchived.h
libcore_a_SOURCES += core/route/limits.c core/route/limits.h
libcore_a_SOURCES += core/route/copies.c core/route/former_members.c core/route/former_members.h
pkginclude_HEADERS += core/include/meerkat/copies.h
libcore_a_SOURCES += core/route/refusal.c
pkginclude_HEADERS += core/include/meerkat/refusal.h
libcore_a_SOURCES += core/route/relay.c core/route/shared.c core/route/shared.h
pkginclude_HEADERS += core/include/meerkat/relay.h
libcore_a_SOURCES += core/route/fanout.c core/route/fanout.h
pkginclude_HEADERS += core/include/meerkat/fanout.h
libcore_a_SOURCES += core/route/hold.c core/route/hold.h
pkginclude_HEADERS += core/include/meerkat/move.h
pkginclude_HEADERS += core/include/meerkat/delivery.h core/include/meerkat/replica.h
EXTRA_DIST += core/route/README.md

if HAVE_CMOCKA
check_PROGRAMS += core/route/route_test core/route/claimed_test
core_route_route_test_SOURCES = core/route/route_test.c core/session/test_house.h
core_route_route_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_route_route_test_CFLAGS = $(TEST_CFLAGS)
core_route_route_test_LDADD = $(TEST_LIBS)
core_route_claimed_test_SOURCES = core/route/claimed_test.c core/session/test_house.h
core_route_claimed_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_route_claimed_test_CFLAGS = $(TEST_CFLAGS)
core_route_claimed_test_LDADD = $(TEST_LIBS)
endif
libcore_a_SOURCES += core/route/outage_queue.c core/route/outage_queue.h
libcore_a_SOURCES += core/route/unchecked.c core/route/unchecked.h
