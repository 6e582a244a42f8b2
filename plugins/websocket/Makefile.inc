websocket_frame_sources = plugins/websocket/frame.c plugins/websocket/frame.h

plugin_PROGRAMS += modules/websocket.so
modules_websocket_so_SOURCES = $(websocket_frame_sources) plugins/websocket/websocket.c
modules_websocket_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_websocket_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_websocket_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/websocket/README.md plugins/websocket/frame_fuzz.c plugins/websocket/frame_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += plugins/websocket/frame_test
plugins_websocket_frame_test_SOURCES = $(websocket_frame_sources) plugins/websocket/frame_test.c
plugins_websocket_frame_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_websocket_frame_test_CFLAGS = $(TEST_CFLAGS)
plugins_websocket_frame_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/websocket/frame_fuzz
plugins_websocket_frame_fuzz_SOURCES = $(websocket_frame_sources) plugins/websocket/frame_fuzz.c
plugins_websocket_frame_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_websocket_frame_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_websocket_frame_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_websocket_frame_fuzz_LDADD = libcore.a $(CORE_LIBS)
