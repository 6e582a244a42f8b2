libcore_a_SOURCES += core/domain/running.c core/domain/claim.c core/domain/claim.h core/domain/domain.c core/domain/domain.h \
	core/domain/former.c core/domain/known_services.c \
	core/domain/named.c core/domain/region.c core/domain/region.h core/domain/reserved.c \
	core/domain/service.c core/domain/sid.c core/domain/traffic.c core/domain/traffic.h
pkginclude_HEADERS += core/include/meerkat/compatibility.h core/include/meerkat/region.h core/include/meerkat/reserve.h \
	core/include/meerkat/running.h
EXTRA_DIST += core/domain/README.md

libcore_a_SOURCES += core/domain/carrier.c core/domain/carrier.h
pkginclude_HEADERS += core/include/meerkat/carry.h
libcore_a_SOURCES += core/domain/placement.c
pkginclude_HEADERS += core/include/meerkat/placement.h core/include/meerkat/table_home.h

if HAVE_CMOCKA
check_PROGRAMS += core/domain/domain_test
core_domain_domain_test_SOURCES = core/domain/domain_test.c
core_domain_domain_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_domain_domain_test_CFLAGS = $(TEST_CFLAGS)
core_domain_domain_test_LDADD = $(TEST_LIBS)
endif
