# meerkat-bench shares no code with the core: it must be able to load any server.
BENCH_PARTS = \
	test/bench/hist.c test/bench/hist.h \
	test/bench/options.c test/bench/bench.h \
	test/bench/proc.c test/bench/proc.h \
	test/bench/report.c test/bench/report.h \
	test/bench/scram.c test/bench/scram.h \
	test/bench/stamp.h \
	test/bench/token.c test/bench/token.h
BENCH_STATS = \
	test/bench/scenario/html.c \
	test/bench/scenario/limit.c \
	test/bench/scenario/merge.c \
	test/bench/scenario/plot.c \
	test/bench/scenario/print.c \
	test/bench/scenario/stats.c test/bench/scenario/stats.h \
	test/bench/scenario/summary.c test/bench/scenario/summary.h
BENCH_PLAN = \
	test/bench/scenario/document.c test/bench/scenario/document.h \
	test/bench/scenario/plan.c test/bench/scenario/plan.h \
	test/bench/scenario/script.c
BENCH_RUN = \
	test/bench/scenario/commands.c \
	test/bench/scenario/contacts.c \
	test/bench/scenario/cost.c \
	test/bench/scenario/export.c \
	test/bench/scenario/ledger.c \
	test/bench/scenario/messages.c \
	test/bench/scenario/metrics.c \
	test/bench/scenario/outbox.c \
	test/bench/scenario/phases.c \
	test/bench/scenario/population.c \
	test/bench/scenario/presence.c \
	test/bench/scenario/requests.c \
	test/bench/scenario/rooms.c \
	test/bench/scenario/run.c test/bench/scenario/run.h \
	test/bench/scenario/setup.c \
	test/bench/scenario/task.c \
	test/bench/scenario/timers.c test/bench/scenario/timers.h \
	test/bench/scenario/user.c \
	test/bench/scenario/xml.c test/bench/scenario/xml.h
BENCH_CPPFLAGS = -D_GNU_SOURCE -DMK_VERSION='"$(PACKAGE_VERSION)"'

bin_PROGRAMS += meerkat-bench
meerkat_bench_SOURCES = $(BENCH_PARTS) $(BENCH_STATS) $(BENCH_PLAN) $(BENCH_RUN) \
	test/bench/archive.c \
	test/bench/bosh.c \
	test/bench/chat.c \
	test/bench/conn.c \
	test/bench/idle.c \
	test/bench/login.c \
	test/bench/main.c \
	test/bench/modern.c \
	test/bench/muc.c \
	test/bench/negotiate.c \
	test/bench/offline.c \
	test/bench/pep.c \
	test/bench/presence.c \
	test/bench/ws.c
meerkat_bench_CPPFLAGS = $(BENCH_CPPFLAGS) -DSCENARIO_DIR='"$(scenariodir)"'
meerkat_bench_CFLAGS = $(AM_CFLAGS) $(GNUTLS_CFLAGS) $(JANSSON_CFLAGS) $(YAML_CFLAGS)
meerkat_bench_LDADD = $(GNUTLS_LIBS) $(JANSSON_LIBS) $(YAML_LIBS) -lm
scenariodir = $(datadir)/meerkat-bench
dist_scenario_DATA = \
	test/bench/scenarios/archive.yml \
	test/bench/scenarios/chat.yml \
	test/bench/scenarios/inbox.yml \
	test/bench/scenarios/muc.yml \
	test/bench/scenarios/muc-light.yml \
	test/bench/scenarios/phones.yml \
	test/bench/scenarios/room-archive.yml
noinst_PROGRAMS += test/bench/relay
test_bench_relay_SOURCES = test/bench/relay.c
test_bench_relay_CPPFLAGS = -D_GNU_SOURCE
dist_man_MANS += man/meerkat-bench.1 man/meerkat-bench-scenario.5
EXTRA_DIST += test/bench/README.md test/bench/RESULTS.md test/bench/scenario/README.md
# The benchmarks whose figures the manual cites, and their short runs.
EXTRA_DIST += \
	test/bench/capacity test/bench/chat_commands.py test/bench/cluster-counts test/bench/cluster-load \
	test/bench/counts test/bench/counts.json test/bench/flood test/bench/growth test/bench/install-peers \
	test/bench/everyday.py test/bench/unchanged_accounts.py \
	test/bench/last_sync.py test/bench/levels test/bench/million test/bench/one_node.py test/bench/peers.py \
	test/bench/room-traffic test/bench/scale test/bench/web.py test/bench/chat_events.py test/bench/year \
	test/bench/short_runs.py
# The stress tests.
EXTRA_DIST += test/bench/abuse test/bench/overload test/bench/power-cuts test/bench/reconnect test/bench/soak
# The modules that those scripts import.
EXTRA_DIST += \
	test/bench/callgrind.py test/bench/cpu_limit.py test/bench/cut_ledger.py test/bench/memory_limit.py \
	test/bench/memory_load.py test/bench/modern_phone.py test/bench/phone_cluster.py test/bench/phone_costs.py \
	test/bench/phone_counts.py test/bench/phone_database.py test/bench/phone_figures.py \
	test/bench/everyday_client.py test/bench/everyday_requests.py \
	test/bench/phone_load.py test/bench/phone_servers.py test/bench/soak_faults.py

if HAVE_CMOCKA
check_PROGRAMS += test/bench/bench_test
test_bench_bench_test_SOURCES = $(BENCH_PARTS) test/bench/bench_test.c
test_bench_bench_test_CPPFLAGS = $(BENCH_CPPFLAGS)
test_bench_bench_test_CFLAGS = $(AM_CFLAGS) $(GNUTLS_CFLAGS) $(CMOCKA_CFLAGS)
test_bench_bench_test_LDADD = $(GNUTLS_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += test/bench/scenario/plan_test
test_bench_scenario_plan_test_SOURCES = $(BENCH_PLAN) test/bench/scenario/timers.c test/bench/scenario/plan_test.c
test_bench_scenario_plan_test_CPPFLAGS = $(BENCH_CPPFLAGS)
test_bench_scenario_plan_test_CFLAGS = $(meerkat_bench_CFLAGS) $(CMOCKA_CFLAGS)
test_bench_scenario_plan_test_LDADD = $(YAML_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += test/bench/scenario/stats_test
test_bench_scenario_stats_test_SOURCES = $(BENCH_STATS) test/bench/hist.c test/bench/proc.c \
	test/bench/scenario/stats_test.c
test_bench_scenario_stats_test_CPPFLAGS = $(BENCH_CPPFLAGS)
test_bench_scenario_stats_test_CFLAGS = $(meerkat_bench_CFLAGS) $(CMOCKA_CFLAGS)
test_bench_scenario_stats_test_LDADD = $(meerkat_bench_LDADD) $(CMOCKA_LIBS)
endif
