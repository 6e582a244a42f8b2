# Linked to the daemon as a whole. Tests link it in front of libcore.a.
noinst_LIBRARIES += libcluster.a
libcluster_a_SOURCES = cluster/env.h cluster/node/health.c cluster/node/health.h \
	cluster/directory/directory.c cluster/directory/directory.h cluster/directory/share.c \
	cluster/directory/share.h cluster/home/home.c cluster/home/home.h \
	cluster/adapter/bad_disk.c cluster/adapter/drain.h cluster/adapter/late_writes.c \
	cluster/adapter/drain.c cluster/adapter/homes.c cluster/adapter/adapter.h cluster/adapter/move.c \
	cluster/adapter/invalidate.c cluster/adapter/nodes.c cluster/adapter/init.c cluster/adapter/forward.c \
	cluster/adapter/stanza_frames.c \
	cluster/channel/batching.c cluster/channel/batching.h \
	cluster/channel/shared_acks.c cluster/channel/shared_acks.h \
	cluster/channel/channel.c cluster/channel/channel.h cluster/channel/order.c cluster/channel/order.h \
	cluster/link/mesh.c cluster/link/mesh.h cluster/member/member.c cluster/member/member.h \
	cluster/node/ca.c cluster/node/ca.h cluster/node/commands.c cluster/node/files.c cluster/node/inner.h \
	cluster/node/data.c cluster/node/data.h \
	cluster/node/certificates.c cluster/node/certificates.h cluster/node/exchange.c cluster/node/exchange.h \
	cluster/node/heartbeat.c cluster/node/heartbeat.h cluster/node/token.c cluster/node/token.h \
	cluster/node/state.c cluster/node/state.h cluster/node/dialer.c cluster/node/dialer.h \
	cluster/node/node.c cluster/node/node.h cluster/node/id.c cluster/node/id.h \
	cluster/node/auth.c cluster/node/auth.h cluster/node/sockets.c \
	cluster/node/sockets.h cluster/node/connect.c cluster/node/handshake.c \
	cluster/node/listen.c cluster/node/pipe.c cluster/node/pipe.h cluster/node/relay.c \
	cluster/node/inherit.c cluster/node/local.h cluster/node/lookup.c cluster/node/open.c cluster/node/peers.c \
	cluster/node/requests.c cluster/node/view.c \
	cluster/node/tunnel.c cluster/node/tunnel.h cluster/node/tunnels.c cluster/node/tunnels.h \
	cluster/wire/control.c cluster/wire/control.h cluster/wire/field.c cluster/wire/field.h \
	cluster/wire/frame.c cluster/wire/frame.h cluster/wire/types.h
libcluster_a_SOURCES += cluster/adapter/healing.c cluster/adapter/reconcile.c cluster/adapter/reconcile.h
pkginclude_HEADERS += core/include/meerkat/reconcile.h
libcluster_a_SOURCES += cluster/node/changes.c
libcluster_a_SOURCES += cluster/adapter/claim_table.c cluster/adapter/claims.c cluster/adapter/withheld.c \
	cluster/admin/admin.h cluster/admin/barrier.c \
	cluster/admin/commands.c cluster/admin/credentials.c \
	cluster/admin/flush.c cluster/admin/locks.c cluster/admin/merge.c \
	cluster/admin/plugins.c cluster/admin/request.c cluster/node/pack.h \
	cluster/proxy/connection.c cluster/proxy/inner.h cluster/proxy/proxy.h cluster/proxy/stream.c \
	cluster/proxy/table.c
libcluster_a_SOURCES += cluster/adapter/acquire.c cluster/adapter/conflict.c cluster/adapter/later.c \
	cluster/adapter/release.c cluster/adapter/settle.c
libcluster_a_SOURCES += cluster/adapter/handover.c cluster/adapter/handover.h
EXTRA_DIST += cluster/admin/README.md cluster/proxy/README.md
libcluster_a_SOURCES += cluster/settings/compare.c cluster/settings/compare.h cluster/settings/digests.c \
	cluster/settings/digests.h cluster/settings/exchange.c cluster/settings/settings.h
EXTRA_DIST += cluster/settings/README.md
include cluster/table/Makefile.inc
libcluster_a_SOURCES += cluster/replica/backup.c cluster/replica/confirm.c cluster/replica/internal.h \
	cluster/replica/primary.c cluster/replica/protocol.c cluster/replica/replica.h cluster/replica/set.c \
	cluster/replica/tail.c cluster/replica/tail.h \
	cluster/adapter/message_failover.c cluster/adapter/message_replicas.c cluster/adapter/replicas.h \
	cluster/adapter/session_failover.c cluster/adapter/session_ids.c cluster/adapter/session_ids.h \
	cluster/adapter/replay_order.c cluster/adapter/replayed.c cluster/adapter/session_replicas.c
libcluster_a_SOURCES += cluster/adapter/saved_replicas.c cluster/adapter/spool.c cluster/adapter/spool.h \
	cluster/adapter/spool_review.c cluster/adapter/kept_records.c
libcluster_a_SOURCES += cluster/adapter/shortage.c cluster/adapter/shortage.h
libcluster_a_SOURCES += cluster/wire/delta.c cluster/wire/delta.h
EXTRA_DIST += cluster/replica/README.md cluster/FAILOVER.md
libcluster_a_SOURCES += cluster/adapter/counts.c cluster/adapter/counts.h \
	cluster/adapter/isolation.c cluster/adapter/isolation.h
libcluster_a_SOURCES += cluster/node/promise.c cluster/node/promise.h
libcluster_a_SOURCES += cluster/node/proof.c cluster/node/proof.h
libcluster_a_SOURCES += cluster/node/lease.c cluster/node/lease_row.c cluster/node/lease_row.h \
	cluster/node/visible.c
include cluster/lease/Makefile.inc
libcluster_a_CPPFLAGS = $(CORE_CPPFLAGS)
libcluster_a_CFLAGS = $(CORE_CFLAGS) $(EVENT_CFLAGS)
EXTRA_DIST += cluster/README.md cluster/directory/README.md cluster/home/README.md \
	cluster/adapter/README.md cluster/channel/README.md \
	cluster/link/README.md cluster/member/README.md cluster/node/README.md cluster/sim/README.md \
	cluster/wire/README.md \
	cluster/directory/directory_bench.c cluster/home/home_bench.c cluster/sim/mutants.sh cluster/wire/control_fuzz.c \
	cluster/wire/control_fuzz.seeds

# Nodes in a simulated world; needs no library for tests.
check_PROGRAMS += cluster/link/mesh_test
cluster_link_mesh_test_SOURCES = cluster/link/mesh_test.c cluster/home/test_people.h \
	cluster/sim/dice.h cluster/sim/world.c cluster/sim/world.h
cluster_link_mesh_test_CPPFLAGS = $(CORE_CPPFLAGS)
cluster_link_mesh_test_CFLAGS = $(AM_CFLAGS)
cluster_link_mesh_test_LDADD = libcluster.a libcore.a $(CORE_LIBS)

# Not built by default: make cluster/directory/directory_bench
EXTRA_PROGRAMS += cluster/directory/directory_bench cluster/home/home_bench
cluster_directory_directory_bench_SOURCES = cluster/directory/directory_bench.c
cluster_directory_directory_bench_CPPFLAGS = $(CORE_CPPFLAGS)
cluster_directory_directory_bench_CFLAGS = $(AM_CFLAGS)
cluster_directory_directory_bench_LDADD = libcluster.a libcore.a $(CORE_LIBS)

cluster_home_home_bench_SOURCES = cluster/home/home_bench.c cluster/sim/dice.h
cluster_home_home_bench_CPPFLAGS = $(CORE_CPPFLAGS)
cluster_home_home_bench_CFLAGS = $(AM_CFLAGS)
cluster_home_home_bench_LDADD = libcluster.a libcore.a $(CORE_LIBS)

# The simulated peer of test/bench/capacity.
noinst_PROGRAMS += cluster/node/peer_bench
cluster_node_peer_bench_SOURCES = cluster/node/peer_bench.c cluster/sim/dice.h
cluster_node_peer_bench_CPPFLAGS = $(CORE_CPPFLAGS)
cluster_node_peer_bench_CFLAGS = $(CORE_CFLAGS)
cluster_node_peer_bench_LDADD = libcluster.a libcore.a $(CORE_LIBS)

# Checks that the simulator finds injected bugs. Too slow for "make check".
.PHONY: check-mutants
check-mutants: cluster/link/mesh_test
	CC='$(CC)' FLAGS='$(DEFS) $(DEFAULT_INCLUDES) $(CORE_CPPFLAGS) $(AM_CFLAGS) -O1 -w' \
		REST='$(cluster_link_mesh_test_OBJECTS) $(cluster_link_mesh_test_LDADD) $(AM_LDFLAGS)' \
		bash $(srcdir)/cluster/sim/mutants.sh

if HAVE_CMOCKA
check_PROGRAMS += cluster/directory/directory_test cluster/home/home_test cluster/wire/control_test cluster/wire/frame_test
cluster_directory_directory_test_SOURCES = cluster/directory/directory_test.c cluster/sim/dice.h
cluster_directory_directory_test_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_directory_directory_test_CFLAGS = $(TEST_CFLAGS)
cluster_directory_directory_test_LDADD = libcluster.a $(TEST_LIBS)
cluster_home_home_test_SOURCES = cluster/home/home_test.c cluster/sim/dice.h
cluster_home_home_test_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_home_home_test_CFLAGS = $(TEST_CFLAGS)
cluster_home_home_test_LDADD = libcluster.a $(TEST_LIBS)
check_PROGRAMS += cluster/node/sockets_test
cluster_node_sockets_test_SOURCES = cluster/node/sockets_test.c
cluster_node_sockets_test_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_node_sockets_test_CFLAGS = $(TEST_CFLAGS)
cluster_node_sockets_test_LDADD = libcluster.a $(TEST_LIBS)
cluster_wire_control_test_SOURCES = cluster/wire/control_test.c cluster/sim/dice.h
cluster_wire_control_test_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_wire_control_test_CFLAGS = $(TEST_CFLAGS)
cluster_wire_control_test_LDADD = libcluster.a $(TEST_LIBS)
cluster_wire_frame_test_SOURCES = cluster/wire/frame_test.c
cluster_wire_frame_test_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_wire_frame_test_CFLAGS = $(TEST_CFLAGS)
cluster_wire_frame_test_LDADD = libcluster.a $(TEST_LIBS)
endif

if FUZZ
fuzz_programs += cluster/wire/control_fuzz
cluster_wire_control_fuzz_SOURCES = cluster/wire/control_fuzz.c
cluster_wire_control_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_wire_control_fuzz_CFLAGS = $(CORE_CFLAGS)
cluster_wire_control_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
cluster_wire_control_fuzz_LDADD = libcluster.a libcore.a $(CORE_LIBS)
endif
libcluster_a_SOURCES += cluster/node/crash.c cluster/node/crash.h

EXTRA_DIST += cluster/wire/delta_fuzz.seeds
fuzz_programs += cluster/wire/delta_fuzz
cluster_wire_delta_fuzz_SOURCES = cluster/wire/delta_fuzz.c
cluster_wire_delta_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_wire_delta_fuzz_CFLAGS = $(CORE_CFLAGS)
cluster_wire_delta_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
cluster_wire_delta_fuzz_LDADD = libcluster.a libcore.a $(CORE_LIBS)

EXTRA_DIST += cluster/adapter/spool_fuzz.seeds
fuzz_programs += cluster/adapter/spool_fuzz
cluster_adapter_spool_fuzz_SOURCES = cluster/adapter/spool_fuzz.c
cluster_adapter_spool_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_adapter_spool_fuzz_CFLAGS = $(CORE_CFLAGS)
cluster_adapter_spool_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
cluster_adapter_spool_fuzz_LDADD = libcluster.a libcore.a $(CORE_LIBS)

EXTRA_DIST += cluster/adapter/stanza_frames_fuzz.seeds
fuzz_programs += cluster/adapter/stanza_frames_fuzz
cluster_adapter_stanza_frames_fuzz_SOURCES = cluster/adapter/stanza_frames_fuzz.c
cluster_adapter_stanza_frames_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_adapter_stanza_frames_fuzz_CFLAGS = $(CORE_CFLAGS)
cluster_adapter_stanza_frames_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--wrap=mk_input_parser \
	-Wl,--wrap=mk_channel_journal -Wl,--wrap=mk_channel_await -Wl,--wrap=mk_route_arrived
cluster_adapter_stanza_frames_fuzz_LDADD = libcluster.a libcore.a $(CORE_LIBS)

EXTRA_DIST += cluster/replica/protocol_fuzz.seeds
fuzz_programs += cluster/replica/protocol_fuzz
cluster_replica_protocol_fuzz_SOURCES = cluster/replica/protocol_fuzz.c
cluster_replica_protocol_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
cluster_replica_protocol_fuzz_CFLAGS = $(CORE_CFLAGS)
cluster_replica_protocol_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--wrap=mk_channel_confirm \
	-Wl,--wrap=mk_replica_sets -Wl,--wrap=mk_home_of -Wl,--wrap=mk_backup_see_generation \
	-Wl,--wrap=mk_backup_apply
cluster_replica_protocol_fuzz_LDADD = libcluster.a libcore.a $(CORE_LIBS)
