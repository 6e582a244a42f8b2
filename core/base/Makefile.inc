libcore_a_SOURCES += \
	core/base/alloc.c core/base/arena.c core/base/arena.h core/base/assert.c \
	core/base/assert.h core/base/backoff.c core/base/ban.h core/base/buf.c core/base/buf.h core/base/bytes.h core/base/clock.h core/base/crash.c \
	core/base/crash.h core/base/file.c core/base/file.h core/base/guard.c core/base/guard.h core/base/list.h \
	core/base/log.c core/base/log.h core/base/map.c core/base/map.h core/base/metric.c \
	core/base/metric.h core/base/metric_text.c core/base/probe.h core/base/random.c core/base/rate.c core/base/recent.c \
	core/base/recent.h core/base/text.c core/base/thread.c \
	core/base/thread.h core/base/time.c core/base/uid.c core/base/uid.h
libcore_a_SOURCES += core/base/cluster_ops.c core/base/cluster_ops.h core/base/intern.c core/base/rate.h
libcore_a_SOURCES += core/base/cpus.c core/base/cpus.h core/base/version.c core/base/version.h
libcore_a_SOURCES += core/base/cgroup.c core/base/cgroup.h core/base/memory.c core/base/memory.h
libcore_a_SOURCES += core/base/map_scan.h core/base/escape.c core/base/io.c
pkginclude_HEADERS += core/include/meerkat/array.h core/include/meerkat/escape.h core/include/meerkat/io.h
libcore_a_SOURCES += core/base/utf8.c
pkginclude_HEADERS += core/include/meerkat/utf8.h
libcore_a_SOURCES += core/base/arena_cache.h
pkginclude_HEADERS += core/include/meerkat/memory.h
EXTRA_DIST += core/base/README.md

if HAVE_CMOCKA
check_PROGRAMS += core/base/arena_test core/base/file_test core/base/log_test core/base/map_test \
	core/base/metric_test core/base/rate_test core/base/recent_test core/base/text_test core/base/uid_test \
	core/base/backoff_test core/base/cgroup_test core/base/list_test
check_PROGRAMS += core/base/helpers_test
core_base_helpers_test_SOURCES = core/base/helpers_test.c
core_base_helpers_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_helpers_test_CFLAGS = $(TEST_CFLAGS)
core_base_helpers_test_LDADD = $(TEST_LIBS)
core_base_cgroup_test_SOURCES = core/base/cgroup_test.c
core_base_cgroup_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_cgroup_test_CFLAGS = $(TEST_CFLAGS)
core_base_cgroup_test_LDADD = $(TEST_LIBS)
core_base_arena_test_SOURCES = core/base/arena_test.c
core_base_arena_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_arena_test_CFLAGS = $(TEST_CFLAGS)
core_base_arena_test_LDADD = $(TEST_LIBS)
core_base_file_test_SOURCES = core/base/file_test.c
core_base_file_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_file_test_CFLAGS = $(TEST_CFLAGS)
core_base_file_test_LDADD = $(TEST_LIBS)
core_base_log_test_SOURCES = core/base/log_test.c
core_base_log_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_log_test_CFLAGS = $(TEST_CFLAGS)
core_base_log_test_LDADD = $(TEST_LIBS)
core_base_map_test_SOURCES = core/base/map_test.c
core_base_map_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_map_test_CFLAGS = $(TEST_CFLAGS)
core_base_map_test_LDADD = $(TEST_LIBS)
core_base_metric_test_SOURCES = core/base/metric_test.c
core_base_metric_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_metric_test_CFLAGS = $(TEST_CFLAGS)
core_base_metric_test_LDADD = $(TEST_LIBS)
core_base_rate_test_SOURCES = core/base/rate_test.c
core_base_rate_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_rate_test_CFLAGS = $(TEST_CFLAGS)
core_base_rate_test_LDADD = $(TEST_LIBS)
core_base_recent_test_SOURCES = core/base/recent_test.c
core_base_recent_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_recent_test_CFLAGS = $(TEST_CFLAGS)
core_base_recent_test_LDADD = $(TEST_LIBS)
core_base_text_test_SOURCES = core/base/text_test.c
core_base_text_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_text_test_CFLAGS = $(TEST_CFLAGS)
core_base_text_test_LDADD = $(TEST_LIBS)
core_base_uid_test_SOURCES = core/base/uid_test.c
core_base_uid_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_uid_test_CFLAGS = $(TEST_CFLAGS)
core_base_uid_test_LDADD = $(TEST_LIBS)
core_base_uid_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_wall_ms
core_base_list_test_SOURCES = core/base/list_test.c
core_base_list_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_list_test_CFLAGS = $(TEST_CFLAGS)
core_base_list_test_LDADD = $(TEST_LIBS)
core_base_backoff_test_SOURCES = core/base/backoff_test.c
core_base_backoff_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_backoff_test_CFLAGS = $(TEST_CFLAGS)
core_base_backoff_test_LDADD = $(TEST_LIBS)
core_base_backoff_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_now_usec
endif

libcore_a_SOURCES += core/base/url.c
pkginclude_HEADERS += core/include/meerkat/buf.h core/include/meerkat/url.h
if HAVE_CMOCKA
check_PROGRAMS += core/base/url_test
core_base_url_test_SOURCES = core/base/url_test.c
core_base_url_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_url_test_CFLAGS = $(TEST_CFLAGS)
core_base_url_test_LDADD = $(TEST_LIBS)
endif

if HAVE_CMOCKA
check_PROGRAMS += core/base/bytes_test
core_base_bytes_test_SOURCES = core/base/bytes_test.c
core_base_bytes_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_bytes_test_CFLAGS = $(TEST_CFLAGS)
core_base_bytes_test_LDADD = $(TEST_LIBS)
endif

libcore_a_SOURCES += core/base/redact.c core/base/redact.h
pkginclude_HEADERS += core/include/meerkat/audit.h
if HAVE_CMOCKA
check_PROGRAMS += core/base/redact_test
core_base_redact_test_SOURCES = core/base/redact_test.c
core_base_redact_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_redact_test_CFLAGS = $(TEST_CFLAGS)
core_base_redact_test_LDADD = $(TEST_LIBS)
endif
libcore_a_SOURCES += core/base/suspect.c core/base/suspect.h
libcore_a_SOURCES += core/base/registration.c core/base/registration.h
libcore_a_SOURCES += core/base/retention.c core/base/retention.h
pkginclude_HEADERS += core/include/meerkat/retention.h

EXTRA_DIST += core/base/url_fuzz.seeds
fuzz_programs += core/base/url_fuzz
core_base_url_fuzz_SOURCES = core/base/url_fuzz.c
core_base_url_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_base_url_fuzz_CFLAGS = $(CORE_CFLAGS)
core_base_url_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_base_url_fuzz_LDADD = libcore.a $(CORE_LIBS)
