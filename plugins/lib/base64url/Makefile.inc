# Compiled into the plugins that read or write tokens.
base64url_sources = plugins/lib/base64url/base64url.c plugins/lib/base64url/base64url.h

EXTRA_DIST += plugins/lib/base64url/README.md $(base64url_sources)
