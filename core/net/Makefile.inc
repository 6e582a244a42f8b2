libcore_a_SOURCES += core/net/address.h core/net/conn.h core/net/connect.h core/net/handshake.h \
	core/net/limit.h core/net/listen.h core/net/out.h core/net/proxy.h core/net/ring.h \
	core/net/keepalive.h core/net/shaper.h \
	core/net/address.c core/net/conn.c core/net/connect.c core/net/handshake.c core/net/limit.c \
	core/net/listen.c core/net/out.c core/net/proxy.c core/net/ring.c core/net/shaper.c
libcore_a_SOURCES += core/net/consumers.c core/net/consumers.h core/net/descriptors.c core/net/descriptors.h \
	core/net/reclaim.c core/net/reclaim.h
pkginclude_HEADERS += core/include/meerkat/descriptors.h
EXTRA_DIST += core/net/README.md core/net/proxy_fuzz.c core/net/proxy_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += core/net/conn_test core/net/connect_test core/net/listen_test core/net/proxy_test \
	core/net/shaper_test
core_net_conn_test_SOURCES = core/net/conn_test.c
core_net_conn_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_conn_test_CFLAGS = $(TEST_CFLAGS)
core_net_conn_test_LDADD = $(TEST_LIBS)
core_net_connect_test_SOURCES = core/net/connect_test.c
core_net_connect_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_connect_test_CFLAGS = $(TEST_CFLAGS)
core_net_connect_test_LDADD = $(TEST_LIBS)
core_net_listen_test_SOURCES = core/net/listen_test.c
core_net_listen_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_listen_test_CFLAGS = $(TEST_CFLAGS)
core_net_listen_test_LDADD = $(TEST_LIBS)
core_net_proxy_test_SOURCES = core/net/proxy_test.c
core_net_proxy_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_proxy_test_CFLAGS = $(TEST_CFLAGS)
core_net_proxy_test_LDADD = $(TEST_LIBS)
core_net_shaper_test_SOURCES = core/net/shaper_test.c
core_net_shaper_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_shaper_test_CFLAGS = $(TEST_CFLAGS)
core_net_shaper_test_LDADD = $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += core/net/proxy_fuzz
core_net_proxy_fuzz_SOURCES = core/net/proxy_fuzz.c
core_net_proxy_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_net_proxy_fuzz_CFLAGS = $(CORE_CFLAGS)
core_net_proxy_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_net_proxy_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
