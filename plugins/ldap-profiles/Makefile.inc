# Needs libldap; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/ldap-profiles/README.md

if HAVE_LDAP
plugin_PROGRAMS += modules/ldap-profiles.so
modules_ldap_profiles_so_SOURCES = plugins/ldap-profiles/conf.c plugins/ldap-profiles/conf.h \
	plugins/ldap-profiles/copy.c plugins/ldap-profiles/copy.h plugins/ldap-profiles/ldap-profiles.c \
	plugins/ldap-profiles/pattern.c plugins/ldap-profiles/pattern.h plugins/ldap-profiles/profile.c \
	plugins/ldap-profiles/profile.h plugins/ldap-profiles/round.c plugins/ldap-profiles/round.h \
	$(ldap_client_sources)
modules_ldap_profiles_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_ldap_profiles_so_CFLAGS = $(PLUGIN_CFLAGS) $(LDAP_CFLAGS)
modules_ldap_profiles_so_LDFLAGS = $(PLUGIN_LINK)
modules_ldap_profiles_so_LDADD = $(LDAP_LIBS) -lpthread
endif
