# Plugins for tests: broken ones, and versions of a sound one. Not installed.
TEST_MODULES =
TEST_MODULE_CPPFLAGS = -I$(srcdir) $(PLUGIN_CPPFLAGS)
noinst_PROGRAMS += $(TEST_MODULES)
EXTRA_DIST += test/plugins/README.md test/plugins/descriptor.h

TEST_MODULES += modules-test/bad-magic.so
modules_test_bad_magic_so_SOURCES = test/plugins/bad-magic.c
modules_test_bad_magic_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_bad_magic_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_bad_magic_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/bad-major.so
modules_test_bad_major_so_SOURCES = test/plugins/bad-major.c
modules_test_bad_major_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_bad_major_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_bad_major_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/newer-minor.so
modules_test_newer_minor_so_SOURCES = test/plugins/newer-minor.c
modules_test_newer_minor_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_newer_minor_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_newer_minor_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/size-lie.so
modules_test_size_lie_so_SOURCES = test/plugins/size-lie.c
modules_test_size_lie_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_size_lie_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_size_lie_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/too-old.so
modules_test_too_old_so_SOURCES = test/plugins/too-old.c
modules_test_too_old_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_too_old_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_too_old_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/short-service.so
modules_test_short_service_so_SOURCES = test/plugins/short-service.c
modules_test_short_service_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_short_service_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_short_service_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/other-build.so
modules_test_other_build_so_SOURCES = test/plugins/other-build.c
modules_test_other_build_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_other_build_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_other_build_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/misnamed.so
modules_test_misnamed_so_SOURCES = test/plugins/misnamed.c
modules_test_misnamed_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_misnamed_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_misnamed_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-flags.so
modules_test_no_flags_so_SOURCES = test/plugins/no-flags.c
modules_test_no_flags_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_no_flags_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_flags_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/stolen-words.so
modules_test_stolen_words_so_SOURCES = test/plugins/stolen-words.c
modules_test_stolen_words_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_stolen_words_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_stolen_words_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/missing-symbol.so
modules_test_missing_symbol_so_SOURCES = test/plugins/missing-symbol.c
modules_test_missing_symbol_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_missing_symbol_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_missing_symbol_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-entry.so
modules_test_no_entry_so_SOURCES = test/plugins/no-entry.c
modules_test_no_entry_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_no_entry_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_entry_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-load.so
modules_test_no_load_so_SOURCES = test/plugins/no-load.c
modules_test_no_load_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_no_load_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_load_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-start.so
modules_test_no_start_so_SOURCES = test/plugins/no-start.c
modules_test_no_start_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_no_start_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_start_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-need.so
modules_test_no_need_so_SOURCES = test/plugins/no-need.c
modules_test_no_need_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_no_need_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_need_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/twice-a.so
modules_test_twice_a_so_SOURCES = test/plugins/twice-a.c
modules_test_twice_a_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_twice_a_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_twice_a_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/twice-b.so
modules_test_twice_b_so_SOURCES = test/plugins/twice-b.c
modules_test_twice_b_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_twice_b_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_twice_b_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/forever.so
modules_test_forever_so_SOURCES = test/plugins/forever.c
modules_test_forever_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_forever_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_forever_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/changing.so
modules_test_changing_so_SOURCES = test/plugins/changing.c
modules_test_changing_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DTEXT='"one"'
modules_test_changing_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_changing_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/ender.so
modules_test_ender_so_SOURCES = test/plugins/ender.c
modules_test_ender_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_ender_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_ender_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/two/changing.so
modules_test_two_changing_so_SOURCES = test/plugins/changing.c
modules_test_two_changing_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DTEXT='"two"'
modules_test_two_changing_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_two_changing_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-load/changing.so
modules_test_no_load_changing_so_SOURCES = test/plugins/changing.c
modules_test_no_load_changing_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DTEXT='"three"' -DFAILS_LOAD
modules_test_no_load_changing_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_load_changing_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/no-start/changing.so
modules_test_no_start_changing_so_SOURCES = test/plugins/changing.c
modules_test_no_start_changing_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DTEXT='"four"' -DFAILS_START
modules_test_no_start_changing_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_no_start_changing_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/echo.so
modules_test_echo_so_SOURCES = test/plugins/echo.c
modules_test_echo_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_echo_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_echo_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/services.so
modules_test_services_so_SOURCES = test/plugins/services.c
modules_test_services_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_services_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_services_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/parts.so
modules_test_parts_so_SOURCES = test/plugins/parts.c
modules_test_parts_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_parts_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_parts_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/crashing.so
modules_test_crashing_so_SOURCES = test/plugins/crashing.c
modules_test_crashing_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_crashing_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_crashing_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/holding.so
modules_test_holding_so_SOURCES = test/plugins/holding.c
modules_test_holding_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_holding_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_holding_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/fragile.so
modules_test_fragile_so_SOURCES = test/plugins/fragile.c
modules_test_fragile_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_fragile_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_fragile_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/deputy.so
modules_test_deputy_so_SOURCES = test/plugins/deputy.c
modules_test_deputy_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_deputy_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_deputy_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/removals.so
modules_test_removals_so_SOURCES = test/plugins/removals.c
modules_test_removals_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_removals_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_removals_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/other-table.so
modules_test_other_table_so_SOURCES = test/plugins/other-table.c
modules_test_other_table_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_other_table_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_other_table_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/pieces.so
modules_test_pieces_so_SOURCES = test/plugins/pieces.c
modules_test_pieces_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_pieces_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_pieces_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/bearer.so
modules_test_bearer_so_SOURCES = test/plugins/bearer.c
modules_test_bearer_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_bearer_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_bearer_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/crowd.so
modules_test_crowd_so_SOURCES = test/plugins/crowd.c
modules_test_crowd_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_crowd_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_crowd_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/desk.so
modules_test_desk_so_SOURCES = test/plugins/desk.c
modules_test_desk_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_desk_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_desk_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/xmlstreams.so
modules_test_xmlstreams_so_SOURCES = test/plugins/xmlstreams.c
modules_test_xmlstreams_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_xmlstreams_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_xmlstreams_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/asking.so
modules_test_asking_so_SOURCES = test/plugins/asking.c
modules_test_asking_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_asking_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_asking_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/stateful.so
modules_test_stateful_so_SOURCES = test/plugins/stateful.c
modules_test_stateful_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_stateful_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_stateful_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/abi-59/stateful.so
modules_test_abi_59_stateful_so_SOURCES = test/plugins/stateful.c
modules_test_abi_59_stateful_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DMK_ABI_TARGET=59
modules_test_abi_59_stateful_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_abi_59_stateful_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/nodes.so
modules_test_nodes_so_SOURCES = test/plugins/nodes.c
modules_test_nodes_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_nodes_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_nodes_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/sluggish.so
modules_test_sluggish_so_SOURCES = test/plugins/sluggish.c
modules_test_sluggish_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_sluggish_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_sluggish_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/disk-recorder.so
modules_test_disk_recorder_so_SOURCES = test/plugins/disk-recorder.c
modules_test_disk_recorder_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_disk_recorder_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_disk_recorder_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/observer.so
modules_test_observer_so_SOURCES = test/plugins/observer.c
modules_test_observer_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_observer_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_observer_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/notes.so
modules_test_notes_so_SOURCES = test/plugins/notes.c
modules_test_notes_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_notes_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_notes_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/http-caller.so
modules_test_http_caller_so_SOURCES = test/plugins/http-caller.c
modules_test_http_caller_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_http_caller_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_http_caller_so_LDFLAGS = $(PLUGIN_LINK)

# LD_PRELOAD also reaches ThreadSanitizer's symbolizer, which can't load an instrumented library.
PRELOAD_CFLAGS = $(PLUGIN_CFLAGS) -fno-sanitize=thread

TEST_MODULES += modules-test/silent-dns.so
modules_test_silent_dns_so_SOURCES = test/plugins/silent-dns.c
modules_test_silent_dns_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_silent_dns_so_CFLAGS = $(PRELOAD_CFLAGS)
modules_test_silent_dns_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/heap.so
modules_test_heap_so_SOURCES = test/plugins/heap.c
modules_test_heap_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_heap_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_heap_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/passing-time.so
modules_test_passing_time_so_SOURCES = test/plugins/passing-time.c
modules_test_passing_time_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_passing_time_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_passing_time_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/kill-at-call.so
modules_test_kill_at_call_so_SOURCES = test/plugins/kill-at-call.c
modules_test_kill_at_call_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_kill_at_call_so_CFLAGS = $(PRELOAD_CFLAGS)
modules_test_kill_at_call_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/network-disk.so
modules_test_network_disk_so_SOURCES = test/plugins/network-disk.c
modules_test_network_disk_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_network_disk_so_CFLAGS = $(PRELOAD_CFLAGS)
modules_test_network_disk_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/observer-global.so
modules_test_observer_global_so_SOURCES = test/plugins/observer.c
modules_test_observer_global_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -DOBSERVER_GLOBAL
modules_test_observer_global_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_observer_global_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/weak.so
modules_test_weak_so_SOURCES = test/plugins/weak.c
modules_test_weak_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE
modules_test_weak_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_weak_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/weak-serial.so
modules_test_weak_serial_so_SOURCES = test/plugins/weak.c
modules_test_weak_serial_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS) -D_GNU_SOURCE -DWEAK_SERIAL
modules_test_weak_serial_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_weak_serial_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/raw-rows.so
modules_test_raw_rows_so_SOURCES = test/plugins/raw-rows.c
modules_test_raw_rows_so_CPPFLAGS = $(TEST_MODULE_CPPFLAGS)
modules_test_raw_rows_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_raw_rows_so_LDFLAGS = $(PLUGIN_LINK)
