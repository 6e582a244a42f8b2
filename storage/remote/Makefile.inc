# Compiled into the backends whose database runs on other hosts, and into meerkat-convert.
remote_hosts = storage/remote/conf.c storage/remote/conf.h storage/remote/hosts.c storage/remote/hosts.h \
	storage/remote/metrics.h
# Needs $(CURL_CFLAGS) and $(CURL_LIBS).
remote_http = $(remote_hosts) storage/remote/http.c storage/remote/http.h $(libcurl_init)
# Needs $(GNUTLS_CFLAGS) and $(GNUTLS_LIBS).
remote_socket = storage/remote/socket.c storage/remote/socket.h
remote_audit = storage/remote/audit.c storage/remote/audit.h storage/remote/audit_hosts.h

EXTRA_DIST += storage/remote/README.md $(remote_http) $(remote_socket)

if HAVE_CMOCKA
if HAVE_CURL
check_PROGRAMS += storage/remote/remote_test
storage_remote_remote_test_SOURCES = $(remote_http) storage/remote/remote_test.c
storage_remote_remote_test_CPPFLAGS = $(TEST_CPPFLAGS)
storage_remote_remote_test_CFLAGS = $(TEST_CFLAGS) $(CURL_CFLAGS)
storage_remote_remote_test_LDADD = $(TEST_LIBS) $(CURL_LIBS)
endif
endif
