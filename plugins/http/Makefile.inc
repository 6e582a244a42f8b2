http_sources = $(totp_sources) plugins/http/conn.c plugins/http/forwarded.c plugins/http/forwarded.h \
	plugins/http/handler.c plugins/http/http.c plugins/http/http.h plugins/http/parse.c plugins/http/parse.h \
	plugins/http/proxy.c plugins/http/ready.c plugins/http/request.c plugins/http/routes.c plugins/http/session.c \
	plugins/http/admit.c plugins/http/recheck.c plugins/http/regions.c plugins/http/relay.c plugins/http/who.c \
	plugins/http/home.c plugins/http/redirect.c plugins/http/limited.c

plugin_PROGRAMS += modules/http.so
modules_http_so_SOURCES = $(http_sources) $(html_page_sources)
nodist_modules_http_so_SOURCES = $(html_page_generated)
modules_http_so_SOURCES += plugins/http/workarounds.c plugins/http/workarounds.h
modules_http_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags)
modules_http_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_http_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/http/README.md plugins/http/parse_fuzz.c plugins/http/parse_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += plugins/http/parse_test
plugins_http_parse_test_SOURCES = plugins/http/parse.c plugins/http/parse.h \
	plugins/http/parse_test.c
plugins_http_parse_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_http_parse_test_CFLAGS = $(TEST_CFLAGS)
plugins_http_parse_test_LDADD = $(TEST_LIBS)

check_PROGRAMS += plugins/http/forwarded_test
plugins_http_forwarded_test_SOURCES = plugins/http/forwarded.c plugins/http/forwarded.h \
	plugins/http/parse.c plugins/http/parse.h plugins/http/forwarded_test.c
plugins_http_forwarded_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_http_forwarded_test_CFLAGS = $(TEST_CFLAGS)
plugins_http_forwarded_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/http/parse_fuzz
plugins_http_parse_fuzz_SOURCES = plugins/http/parse.c plugins/http/parse.h \
	plugins/http/forwarded.c plugins/http/forwarded.h plugins/http/parse_fuzz.c
plugins_http_parse_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_http_parse_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_http_parse_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_http_parse_fuzz_LDADD = libcore.a $(CORE_LIBS)
