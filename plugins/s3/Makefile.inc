# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/s3/README.md plugins/s3/s3.c plugins/s3/s3.h plugins/s3/url.c

if HAVE_S3
plugin_PROGRAMS += modules/s3.so
modules_s3_so_SOURCES = plugins/s3/s3.c plugins/s3/s3.h plugins/s3/url.c
modules_s3_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_s3_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_s3_so_LDFLAGS = $(PLUGIN_LINK)
modules_s3_so_LDADD = -lpthread
endif
