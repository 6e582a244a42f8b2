# Needs libldap; without it the plugin is left out (configure says so).
EXTRA_DIST += plugins/shared-roster/README.md

if HAVE_LDAP
plugin_PROGRAMS += modules/shared-roster.so
modules_shared_roster_so_SOURCES = plugins/shared-roster/people.c plugins/shared-roster/people.h \
	plugins/shared-roster/read.c plugins/shared-roster/read.h plugins/shared-roster/shared-roster.c \
	$(ldap_client_sources)
modules_shared_roster_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_shared_roster_so_CFLAGS = $(PLUGIN_CFLAGS) $(LDAP_CFLAGS)
modules_shared_roster_so_LDFLAGS = $(PLUGIN_LINK)
modules_shared_roster_so_LDADD = $(LDAP_LIBS) -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += plugins/shared-roster/people_test
plugins_shared_roster_people_test_SOURCES = plugins/shared-roster/people.c plugins/shared-roster/people.h \
	plugins/shared-roster/people_test.c
plugins_shared_roster_people_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_shared_roster_people_test_CFLAGS = $(TEST_CFLAGS)
plugins_shared_roster_people_test_LDADD = $(TEST_LIBS)
endif
