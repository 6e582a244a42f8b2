libcore_a_SOURCES += core/store/segment_space.c
libcore_a_SOURCES += core/store/move.c
libcore_a_SOURCES += core/store/admission.c core/store/admission.h core/store/pace.c core/store/pace.h
pkginclude_HEADERS += core/include/meerkat/admission.h
libcore_a_SOURCES += core/store/append_queue.c core/store/append_queue.h
libcore_a_SOURCES += core/store/writers.c core/store/writers.h core/store/split.c core/store/split.h \
	core/store/call_size.c core/store/call_size.h core/store/lag.c core/store/lag.h core/store/capacity.h
libcore_a_SOURCES += core/store/crc32c.c core/store/crc32c.h core/store/journal.c \
	core/store/journal_inner.h core/store/journal_open.c core/store/journal_sync.c \
	core/store/journal_append.c core/store/journal_move.c \
	core/store/journal.h core/store/segment.c core/store/segment.h core/store/segment_file.c \
	core/store/segment_file.h core/store/segment_load.c core/store/segment_load.h core/store/store.h
libcore_a_SOURCES += core/store/address.c core/store/admin.c core/store/append.c \
	core/store/conns.c core/store/inner.h core/store/login.c core/store/reads.c \
	core/store/append_row.h core/store/deferred.c core/store/deferred.h core/store/shared.c core/store/shared.h \
	core/store/copy.c core/store/mapping.c core/store/mapping.h core/store/turns.c core/store/turns.h \
	core/store/update.c \
	core/store/usage.c core/store/write.c core/store/needs.c core/store/store.c core/store/table.c \
	core/store/words.c
EXTRA_DIST += core/store/README.md \
	core/store/journal_fuzz.c core/store/journal_fuzz.seeds

libcore_a_SOURCES += core/store/reserve.c core/store/reserve.h
libcore_a_SOURCES += core/store/exported.h
libcore_a_SOURCES += core/store/generation.c core/store/generation.h core/store/postponed.c \
	core/store/postponed.h
pkginclude_HEADERS += core/include/meerkat/connection_limit.h
pkginclude_HEADERS += core/include/meerkat/generation.h core/include/meerkat/outage.h
libcore_a_SOURCES += core/store/batched.c core/store/batched.h core/store/batched_reads.c
pkginclude_HEADERS += core/include/meerkat/batched.h
libcore_a_SOURCES += core/store/page.c core/store/page.h
libcore_a_SOURCES += core/store/cursor.c core/store/cursor.h core/store/scratch.c core/store/scratch.h
pkginclude_HEADERS += core/include/meerkat/cursor.h core/include/meerkat/status.h
libcore_a_SOURCES += core/store/in_order.c core/store/in_order.h
pkginclude_HEADERS += core/include/meerkat/read_in_order.h
libcore_a_SOURCES += core/store/filter.c core/store/filter.h
pkginclude_HEADERS += core/include/meerkat/row_filter.h
pkginclude_HEADERS += core/include/meerkat/full.h
libcore_a_SOURCES += core/store/domain_counts.c core/store/domain_counts.h
libcore_a_SOURCES += core/store/inactive.c core/store/inactive.h
libcore_a_SOURCES += core/store/copy.h core/store/copy_finish.c core/store/copy_table.c core/store/notes.c \
	core/store/notes.h
libcore_a_SOURCES += core/store/overdue.c core/store/overdue.h core/store/tombstone.c core/store/tombstone.h
pkginclude_HEADERS += core/include/meerkat/tombstone.h
libcore_a_SOURCES += core/store/replicated.c core/store/replicated.h
pkginclude_HEADERS += core/include/meerkat/replicated.h

if HAVE_CMOCKA
check_PROGRAMS += core/store/store_test core/store/writers_test
core_store_writers_test_SOURCES = core/store/writers_test.c
core_store_writers_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_store_writers_test_CFLAGS = $(TEST_CFLAGS)
core_store_writers_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/store/journal_test
core_store_journal_test_SOURCES = core/store/journal_test.c
core_store_journal_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_store_journal_test_CFLAGS = $(TEST_CFLAGS)
core_store_journal_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_journal_make_room
core_store_journal_test_LDADD = $(TEST_LIBS)
core_store_store_test_SOURCES = core/store/store_test.c
core_store_store_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_store_store_test_CFLAGS = $(TEST_CFLAGS)
core_store_store_test_LDADD = $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += core/store/journal_fuzz
core_store_journal_fuzz_SOURCES = core/store/journal_fuzz.c
core_store_journal_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_store_journal_fuzz_CFLAGS = $(CORE_CFLAGS)
core_store_journal_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_store_journal_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
libcore_a_SOURCES += core/store/watch.c core/store/watch.h
libcore_a_SOURCES += core/store/erase.h core/store/sweep.c
libcore_a_SOURCES += core/store/former_values.c core/store/former_values.h
libcore_a_SOURCES += core/store/restored.c core/store/restored.h
pkginclude_HEADERS += core/include/meerkat/restored.h
libcore_a_SOURCES += core/store/journal_marks.h core/store/journal_delay.h core/store/outage.h

EXTRA_DIST += core/store/words_fuzz.seeds
fuzz_programs += core/store/words_fuzz
core_store_words_fuzz_SOURCES = core/store/words_fuzz.c
core_store_words_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_store_words_fuzz_CFLAGS = $(CORE_CFLAGS)
core_store_words_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_store_words_fuzz_LDADD = libcore.a $(CORE_LIBS)
