# Needs the plugin http-client, and so libcurl.
EXTRA_DIST += auth/oidc/README.md

if HAVE_CURL
plugin_PROGRAMS += modules/oidc.so
modules_oidc_so_SOURCES = auth/oidc/account.c auth/oidc/commands.c auth/oidc/identity.c auth/oidc/login.c \
	auth/oidc/oidc.c auth/oidc/oidc.h auth/oidc/people.c auth/oidc/profile.c auth/oidc/provider.c \
	auth/oidc/refresh.c auth/oidc/seal.c auth/oidc/health.c auth/oidc/name.c auth/oidc/renewal.c \
	auth/oidc/states.c plugins/lib/credentials/device-guard.h $(jwt_token) $(jwt_key_cache) $(credentials_claims) \
	$(html_page_sources) plugins/lib/web-page/login-provider.h
nodist_modules_oidc_so_SOURCES = $(html_page_generated)
modules_oidc_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags)
modules_oidc_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_oidc_so_LDFLAGS = $(PLUGIN_LINK)
modules_oidc_so_LDADD = $(GNUTLS_LIBS) -lpthread
endif
