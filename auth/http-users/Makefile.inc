# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += auth/http-users/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/http-users.so
modules_http_users_so_SOURCES = auth/http-users/http-users.c $(credentials_scram)
modules_http_users_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_http_users_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_http_users_so_LDFLAGS = $(PLUGIN_LINK)
modules_http_users_so_LDADD = -lpthread
endif
