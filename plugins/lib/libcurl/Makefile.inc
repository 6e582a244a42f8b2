# Compiled into the plugins that link libcurl.
libcurl_init = plugins/lib/libcurl/init.c plugins/lib/libcurl/init.h

EXTRA_DIST += plugins/lib/libcurl/README.md $(libcurl_init)
