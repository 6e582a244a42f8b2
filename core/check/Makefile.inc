pkginclude_HEADERS += core/include/meerkat/check.h
libcore_a_SOURCES += core/check/report.c core/check/report.h
