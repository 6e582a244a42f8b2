plugin_PROGRAMS += modules/anonymous.so
modules_anonymous_so_SOURCES = auth/anonymous/anonymous.c auth/anonymous/guests.c auth/anonymous/guests.h
modules_anonymous_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_anonymous_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_anonymous_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += auth/anonymous/README.md

if HAVE_CMOCKA
check_PROGRAMS += auth/anonymous/anonymous_test
auth_anonymous_anonymous_test_SOURCES = auth/anonymous/anonymous.c auth/anonymous/anonymous_test.c plugins/lib/sasl-mock/fake.h
auth_anonymous_anonymous_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_anonymous_anonymous_test_CFLAGS = $(TEST_CFLAGS)
auth_anonymous_anonymous_test_LDADD = $(TEST_LIBS)
endif
