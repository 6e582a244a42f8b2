libcore_a_SOURCES += core/loop/budget.c core/loop/budget.h core/loop/cause.c core/loop/cause.h
libcore_a_SOURCES += \
	core/loop/defer.c core/loop/defer.h core/loop/gather.c core/loop/gather.h \
	core/loop/job.c core/loop/job.h core/loop/job_wait.h core/loop/mailbox.c core/loop/mailbox.h \
	core/loop/quiesce.c core/loop/quiesce.h core/loop/timer.c core/loop/timer.h \
	core/loop/watch.c core/loop/watch.h core/loop/watchdog.c core/loop/watchdog.h \
	core/loop/worker.c core/loop/worker.h
libcore_a_SOURCES += core/loop/pause.c core/loop/pause.h core/loop/waiting.c core/loop/waiting.h
pkginclude_HEADERS += core/include/meerkat/lease.h core/include/meerkat/waiting.h
libcore_a_SOURCES += core/loop/slices.h
EXTRA_DIST += core/loop/README.md

if HAVE_CMOCKA
check_PROGRAMS += core/loop/job_test core/loop/timer_test core/loop/worker_test
core_loop_job_test_SOURCES = core/loop/job_test.c
core_loop_job_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_loop_job_test_CFLAGS = $(TEST_CFLAGS)
core_loop_job_test_LDADD = $(TEST_LIBS)
core_loop_timer_test_SOURCES = core/loop/timer_test.c
core_loop_timer_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_loop_timer_test_CFLAGS = $(TEST_CFLAGS)
core_loop_timer_test_LDADD = $(TEST_LIBS)
core_loop_worker_test_SOURCES = core/loop/worker_test.c
core_loop_worker_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_loop_worker_test_CFLAGS = $(TEST_CFLAGS)
core_loop_worker_test_LDADD = $(TEST_LIBS)
check_PROGRAMS += core/loop/budget_test core/loop/cause_test
core_loop_budget_test_SOURCES = core/loop/budget_test.c
core_loop_budget_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_loop_budget_test_CFLAGS = $(TEST_CFLAGS)
core_loop_budget_test_LDADD = $(TEST_LIBS)
core_loop_cause_test_SOURCES = core/loop/cause_test.c
core_loop_cause_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_loop_cause_test_CFLAGS = $(TEST_CFLAGS)
core_loop_cause_test_LDADD = $(TEST_LIBS)
endif
