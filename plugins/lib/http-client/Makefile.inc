# Compiled into the plugins that ask others.
http_client_away = plugins/lib/http-client/away.c plugins/lib/http-client/away.h
http_client_web = plugins/lib/http-client/url.c plugins/lib/http-client/url.h plugins/lib/http-client/web.c plugins/lib/http-client/web.h
http_client_tell = $(http_client_web) plugins/lib/http-client/tell.c plugins/lib/http-client/tell.h
http_client_service = $(http_client_away) $(http_client_web) plugins/lib/http-client/service.c plugins/lib/http-client/service.h

EXTRA_DIST += plugins/lib/http-client/README.md $(http_client_service) plugins/lib/http-client/tell.c plugins/lib/http-client/tell.h

if HAVE_CMOCKA
check_PROGRAMS += plugins/lib/http-client/away_test
plugins_lib_http_client_away_test_SOURCES = $(http_client_away) plugins/lib/http-client/away_test.c
plugins_lib_http_client_away_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_http_client_away_test_CFLAGS = $(TEST_CFLAGS)
plugins_lib_http_client_away_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_now_usec
plugins_lib_http_client_away_test_LDADD = $(TEST_LIBS)

if HAVE_CURL
check_PROGRAMS += plugins/lib/http-client/web_test
plugins_lib_http_client_web_test_SOURCES = $(http_client_web) plugins/lib/http-client/web_test.c
plugins_lib_http_client_web_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_lib_http_client_web_test_CFLAGS = $(TEST_CFLAGS) $(CURL_CFLAGS)
plugins_lib_http_client_web_test_LDADD = $(TEST_LIBS) $(CURL_LIBS)
endif
endif
