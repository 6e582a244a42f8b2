plugin_PROGRAMS += modules/extdisco.so
modules_extdisco_so_SOURCES = plugins/extdisco/extdisco.c plugins/extdisco/service.c \
	plugins/extdisco/service.h plugins/extdisco/health.c plugins/extdisco/stun.c plugins/extdisco/stun.h
modules_extdisco_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_extdisco_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_extdisco_so_LDFLAGS = $(PLUGIN_LINK)
modules_extdisco_so_LDADD = $(GNUTLS_LIBS)
EXTRA_DIST += plugins/extdisco/README.md plugins/extdisco/stun_fuzz.c plugins/extdisco/stun_fuzz.seeds

if HAVE_CMOCKA
check_PROGRAMS += plugins/extdisco/service_test
plugins_extdisco_service_test_SOURCES = plugins/extdisco/service_test.c plugins/extdisco/service.c \
	plugins/extdisco/service.h
plugins_extdisco_service_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_extdisco_service_test_CFLAGS = $(TEST_CFLAGS)
plugins_extdisco_service_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += plugins/extdisco/stun_fuzz
plugins_extdisco_stun_fuzz_SOURCES = plugins/extdisco/stun.c plugins/extdisco/stun.h plugins/extdisco/stun_fuzz.c
plugins_extdisco_stun_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_extdisco_stun_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_extdisco_stun_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_extdisco_stun_fuzz_LDADD = libcore.a $(CORE_LIBS)
