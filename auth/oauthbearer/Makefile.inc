# Needs the plugin http-client, and so libcurl; without it the plugin is left out (configure says so).
EXTRA_DIST += auth/oauthbearer/README.md auth/oauthbearer/message_fuzz.seeds

if HAVE_CURL
plugin_PROGRAMS += modules/oauthbearer.so
modules_oauthbearer_so_SOURCES = auth/oauthbearer/message.c auth/oauthbearer/message.h \
	auth/oauthbearer/oauthbearer.c $(credentials_tokens)
modules_oauthbearer_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_oauthbearer_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_oauthbearer_so_LDFLAGS = $(PLUGIN_LINK)
modules_oauthbearer_so_LDADD = -lpthread
endif

if HAVE_CMOCKA
check_PROGRAMS += auth/oauthbearer/message_test
auth_oauthbearer_message_test_SOURCES = auth/oauthbearer/message.c auth/oauthbearer/message.h \
	auth/oauthbearer/message_test.c
auth_oauthbearer_message_test_CPPFLAGS = $(TEST_CPPFLAGS)
auth_oauthbearer_message_test_CFLAGS = $(TEST_CFLAGS)
auth_oauthbearer_message_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += auth/oauthbearer/message_fuzz
auth_oauthbearer_message_fuzz_SOURCES = auth/oauthbearer/message.c auth/oauthbearer/message.h \
	auth/oauthbearer/message_fuzz.c
auth_oauthbearer_message_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
auth_oauthbearer_message_fuzz_CFLAGS = $(CORE_CFLAGS)
auth_oauthbearer_message_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
auth_oauthbearer_message_fuzz_LDADD = libcore.a $(CORE_LIBS)
