# Compiled into the plugins that ask an LDAP directory.
ldap_client_sources = plugins/lib/ldap-client/dir.c plugins/lib/ldap-client/dir.h plugins/lib/ldap-client/name.c plugins/lib/ldap-client/name.h \
	plugins/lib/ldap-client/lock.c plugins/lib/ldap-client/lock.h \
	plugins/lib/ldap-client/health.c plugins/lib/ldap-client/settings.c plugins/lib/ldap-client/template.c plugins/lib/ldap-client/template.h

EXTRA_DIST += plugins/lib/ldap-client/README.md $(ldap_client_sources)
