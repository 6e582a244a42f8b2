libcore_a_SOURCES += core/session/backlog.c core/session/backlog.h core/session/busy.c core/session/busy.h core/session/commit.c core/session/commit.h core/session/entity.c core/session/event.c core/session/event.h core/session/give_back.c core/session/kept.c core/session/pack.c core/session/pack.h core/session/parcel.c core/session/parcel.h core/session/session.c core/session/session.h core/session/shut.c core/session/slot.c core/session/step.c core/session/step.h core/session/tables.h core/session/trace.c core/session/trace.h
libcore_a_SOURCES += core/session/credential.c core/session/credential.h
libcore_a_SOURCES += core/session/delivered.c core/session/delivered.h
libcore_a_SOURCES += core/session/dormant.c
libcore_a_SOURCES += core/session/ending.c core/session/ending.h
libcore_a_SOURCES += core/session/erased.c core/session/erased.h
libcore_a_SOURCES += core/session/order.c core/session/order.h core/session/sender.h
libcore_a_SOURCES += core/session/reload.c core/session/reload.h
libcore_a_SOURCES += core/session/walk.c core/session/walk.h
EXTRA_DIST += core/session/README.md

if HAVE_CMOCKA
# The journal, the hooks, jobs and routing are the test's.
check_PROGRAMS += core/session/acks_test
core_session_acks_test_SOURCES = core/session/acks_test.c
core_session_acks_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_session_acks_test_CFLAGS = $(TEST_CFLAGS)
core_session_acks_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_journal_is_open,--wrap=mk_journal_write,--wrap=mk_journal_write_for_ack,--wrap=mk_journal_synced,--wrap=mk_journal_wait,--wrap=mk_journal_wait_for_ack,--wrap=mk_journal_ack_wanted,--wrap=mk_journal_flush,--wrap=mk_event_run,--wrap=mk_journal_is_frozen,--wrap=mk_inst_enter,--wrap=mk_inst_leave,--wrap=mk_worker_run,--wrap=mk_job
core_session_acks_test_LDADD = $(TEST_LIBS)

# Real workers, plugins of the test's own.
check_PROGRAMS += core/session/event_test core/session/pack_test core/session/session_test
core_session_pack_test_SOURCES = core/session/pack_test.c core/session/test_house.h
core_session_pack_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_session_pack_test_CFLAGS = $(TEST_CFLAGS)
core_session_pack_test_LDADD = $(TEST_LIBS)
core_session_event_test_SOURCES = core/session/event_test.c core/session/test_house.h
core_session_event_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_session_event_test_CFLAGS = $(TEST_CFLAGS)
core_session_event_test_LDADD = $(TEST_LIBS)
core_session_session_test_SOURCES = core/session/session_test.c
core_session_session_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_session_session_test_CFLAGS = $(TEST_CFLAGS)
core_session_session_test_LDADD = $(TEST_LIBS)
endif
