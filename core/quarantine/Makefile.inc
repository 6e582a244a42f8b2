libcore_a_SOURCES += core/quarantine/deletion.c core/quarantine/deletion.h
libcore_a_SOURCES += core/quarantine/crashes.c core/quarantine/crashes.h
libcore_a_SOURCES += core/quarantine/crash_message.c core/quarantine/crash_message.h
libcore_a_SOURCES += core/quarantine/poison.c core/quarantine/poison.h
libcore_a_SOURCES += core/quarantine/quarantine.c core/quarantine/quarantine.h
EXTRA_DIST += core/quarantine/README.md
