# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += auth/jwt/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/jwt.so
modules_jwt_so_SOURCES = auth/jwt/jwt.c $(jwt_token) $(jwt_key_cache) $(credentials_tokens)
modules_jwt_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_jwt_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_jwt_so_LDFLAGS = $(PLUGIN_LINK)
modules_jwt_so_LDADD = $(GNUTLS_LIBS) -lpthread
endif
