opensearch_sources = storage/opensearch/bulk.c storage/opensearch/conn.c storage/opensearch/document.c \
	storage/opensearch/inner.h storage/opensearch/opensearch.c storage/opensearch/query.c \
	storage/opensearch/scan.c storage/opensearch/schema.c storage/opensearch/text.c \
	storage/opensearch/errors.c storage/opensearch/refresh.c \
	storage/opensearch/health.c storage/opensearch/shards.c $(remote_audit) \
	storage/sql/sql.c storage/sql/sql.h $(remote_http)

EXTRA_DIST += storage/opensearch/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/opensearch.so
modules_opensearch_so_SOURCES = $(opensearch_sources)
modules_opensearch_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_opensearch_so_CFLAGS = $(PLUGIN_CFLAGS) $(CURL_CFLAGS) $(GNUTLS_CFLAGS)
modules_opensearch_so_LDFLAGS = $(PLUGIN_LINK)
modules_opensearch_so_LDADD = $(CURL_LIBS) $(GNUTLS_LIBS) -lpthread
endif
