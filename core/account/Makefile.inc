libcore_a_SOURCES += core/account/account.c core/account/account.h core/account/admin.c core/account/cache.c core/account/ended.c core/account/inner.h \
	core/account/login.c core/account/quota.c core/account/quota.h \
	core/account/export.c core/account/invalidate.c core/account/secret.c core/account/source.c core/account/suspend.c
libcore_a_SOURCES += core/account/deadline.c core/account/removal.c core/account/removal.h
libcore_a_SOURCES += core/account/credential.c core/account/credential.h core/account/credential_keys.c
libcore_a_SOURCES += core/account/each.c
libcore_a_SOURCES += core/account/activity.c core/account/activity.h core/account/activity_survey.c
pkginclude_HEADERS += core/include/meerkat/activity.h
libcore_a_SOURCES += core/account/address_state.c
pkginclude_HEADERS += core/include/meerkat/address_state.h
pkginclude_HEADERS += core/include/meerkat/credential.h core/include/meerkat/person.h
libcore_a_SOURCES += core/account/maker.c core/account/maker.h
pkginclude_HEADERS += core/include/meerkat/maker.h
libcore_a_SOURCES += core/account/missing_keys.c core/account/missing_keys.h
libcore_a_SOURCES += core/account/person.c core/account/person.h core/account/person_ask.c \
	core/account/person_login.c core/account/person_round.c
libcore_a_SOURCES += core/account/rights.c core/account/rights.h
libcore_a_SOURCES += core/account/self_service.c core/account/self_service.h
pkginclude_HEADERS += core/include/meerkat/removal.h core/include/meerkat/rights.h
libcore_a_SOURCES += core/account/record.c core/account/record.h core/account/record_cache.c \
	core/account/record_cache.h core/account/ranks.c
pkginclude_HEADERS += core/include/meerkat/account.h core/include/meerkat/export.h
pkginclude_HEADERS += core/include/meerkat/login.h
libcore_a_SOURCES += core/account/omitted.c
pkginclude_HEADERS += core/include/meerkat/import.h
EXTRA_DIST += core/account/README.md

if HAVE_CMOCKA
# The clock is the test's.
check_PROGRAMS += core/account/account_test
core_account_account_test_SOURCES = core/account/account_test.c
core_account_account_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_account_account_test_CFLAGS = $(TEST_CFLAGS)
core_account_account_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_now_usec,--wrap=mk_cond_wait
core_account_account_test_LDADD = $(TEST_LIBS)

check_PROGRAMS += core/account/record_cache_test
core_account_record_cache_test_SOURCES = core/account/record_cache_test.c
core_account_record_cache_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_account_record_cache_test_CFLAGS = $(TEST_CFLAGS)
core_account_record_cache_test_LDADD = $(TEST_LIBS)
endif

pkginclude_HEADERS += core/include/meerkat/password.h
libcore_a_SOURCES += core/account/erasers.c core/account/erasers.h core/account/missed.c core/account/missed.h
libcore_a_SOURCES += core/account/erase.c core/account/erase.h
