libcore_a_SOURCES += core/retention/delay.c core/retention/delay.h core/retention/domains.c \
	core/retention/inner.h core/retention/settings.c core/retention/upgrade.c core/retention/upgrade.h \
	core/retention/rooms.c core/retention/rooms.h
EXTRA_DIST += core/retention/README.md
