memory_sources = storage/memory/memory.c storage/memory/skip.c storage/memory/skip.h

plugin_PROGRAMS += modules/memory.so
modules_memory_so_SOURCES = $(memory_sources)
modules_memory_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_memory_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_memory_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += storage/memory/README.md

memoryexampledir = $(devdocdir)/examples/memory
memoryexample_DATA = $(memory_sources)

if HAVE_CMOCKA
check_PROGRAMS += storage/memory/memory_suite
storage_memory_memory_suite_SOURCES = $(memory_sources) storage/memory/memory_suite.c \
	storage/suite/suite.c storage/suite/suite.h
storage_memory_memory_suite_CPPFLAGS = $(TEST_CPPFLAGS)
storage_memory_memory_suite_CFLAGS = $(TEST_CFLAGS)
storage_memory_memory_suite_LDADD = $(TEST_LIBS)
endif
