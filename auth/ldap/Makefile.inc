# Needs libldap; without it the plugin is left out (configure says so).
ldap_sources = auth/ldap/captured.c auth/ldap/captured.h auth/ldap/conf.c auth/ldap/conf.h \
	auth/ldap/members.c auth/ldap/members.h auth/ldap/states.c auth/ldap/states.h \
	auth/ldap/health.c auth/ldap/health.h \
	auth/ldap/ldap.c auth/ldap/who.c auth/ldap/who.h $(ldap_client_sources)

EXTRA_DIST += auth/ldap/README.md auth/ldap/ldap_fuzz.seeds

if HAVE_LDAP
plugin_PROGRAMS += modules/ldap.so
modules_ldap_so_SOURCES = $(ldap_sources)
modules_ldap_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_ldap_so_CFLAGS = $(PLUGIN_CFLAGS) $(LDAP_CFLAGS)
modules_ldap_so_LDFLAGS = $(PLUGIN_LINK)
modules_ldap_so_LDADD = $(LDAP_LIBS) -lpthread

if HAVE_CMOCKA
check_PROGRAMS += auth/ldap/ldap_test
auth_ldap_ldap_test_SOURCES = auth/ldap/captured.c auth/ldap/captured.h auth/ldap/conf.c \
	auth/ldap/conf.h plugins/lib/ldap-client/dir.h plugins/lib/ldap-client/name.c plugins/lib/ldap-client/name.h plugins/lib/ldap-client/settings.c \
	plugins/lib/ldap-client/template.c plugins/lib/ldap-client/template.h auth/ldap/who.h auth/ldap/ldap_test.c
auth_ldap_ldap_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_ldap_ldap_test_CFLAGS = $(TEST_CFLAGS) $(LDAP_CFLAGS)
auth_ldap_ldap_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_wall_ms
auth_ldap_ldap_test_LDADD = $(TEST_LIBS) $(LDAP_LIBS)
endif

fuzz_programs += auth/ldap/ldap_fuzz
auth_ldap_ldap_fuzz_SOURCES = plugins/lib/ldap-client/template.c plugins/lib/ldap-client/template.h \
	auth/ldap/ldap_fuzz.c
auth_ldap_ldap_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_ldap_ldap_fuzz_CFLAGS = $(CORE_CFLAGS) $(LDAP_CFLAGS)
auth_ldap_ldap_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_ldap_ldap_fuzz_LDADD = libcore.a $(CORE_LIBS) $(LDAP_LIBS)
endif
