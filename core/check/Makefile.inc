pkginclude_HEADERS += core/include/meerkat/check.h core/include/meerkat/probe.h
libcore_a_SOURCES += core/check/address.c core/check/address.h core/check/boot.c core/check/call.c \
	core/check/certificates.c core/check/checks.h core/check/commands.c core/check/login.c \
	core/check/machine.c core/check/monitor.c core/check/monitor.h core/check/ports.c core/check/probe.c \
	core/check/probe.h core/check/prober.c core/check/prober.h core/check/quarantine.c core/check/report.c \
	core/check/capacity.c core/check/people.c \
	core/check/report.h core/check/run.c core/check/server.c core/check/services.c core/check/settings.h
pkginclude_HEADERS += core/include/meerkat/connection.h
libcore_a_SOURCES += core/check/connection.c core/check/connection.h core/check/handshake.c
EXTRA_DIST += core/check/README.md
