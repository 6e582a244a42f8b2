EXTRA_DIST += test/compat/README.md test/compat/data test/compat/story.py \
	test/compat/write.py test/compat/test_data.py \
	test/compat/releases test/compat/releases.txt test/compat/all_plugins.py test/compat/write_release.py \
	test/compat/test_release.py test/compat/test_mixed_cluster.py \
	test/compat/backup-2 test/compat/test_backup_2.py \
	test/compat/faults.py test/compat/newer_plugins.py test/compat/two_regions.py test/compat/company.py \
	test/compat/write_older.py test/compat/test_mixed_caches.py test/compat/test_going_back.py \
	test/compat/test_sync_baselines.py test/compat/postponed.py \
	test/compat/imported.py test/compat/build.sh test/compat/commit.sh test/compat/test_upgrade_retention.py \
	test/compat/attached.py test/compat/test_abi_1_72.py

# The plugins of abi/MAJOR.MINOR/ are built with the public headers of their release, which come from git.
if HAVE_HISTORY
released_headers = $(addprefix released-headers/,0.4.0)
$(released_headers): released-headers/%: $(srcdir)/test/compat/releases.txt
	$(AM_V_GEN)rm -rf $@ $@.new && $(MKDIR_P) $@.new && \
		git -C $(srcdir) archive $$($(srcdir)/test/compat/commit.sh $*) core/include | \
		tar -x -C $@.new --strip-components=2 && mv $@.new $@

TEST_MODULES += modules-test/old-tally.so
modules_test_old_tally_so_SOURCES = test/compat/abi/1.72/tally.c
modules_test_old_tally_so_CPPFLAGS = -Ireleased-headers/0.4.0
modules_test_old_tally_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_tally_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_tally_so_OBJECTS): released-headers/0.4.0

TEST_MODULES += modules-test/old-edges.so
modules_test_old_edges_so_SOURCES = test/compat/abi/1.72/edges.c
modules_test_old_edges_so_CPPFLAGS = -Ireleased-headers/0.4.0 -DMK_ABI_TARGET=67
modules_test_old_edges_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_edges_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_edges_so_OBJECTS): released-headers/0.4.0

TEST_MODULES += modules-test/old-emulator.so
modules_test_old_emulator_so_SOURCES = test/compat/abi/1.72/emulator.c
modules_test_old_emulator_so_CPPFLAGS = -Ireleased-headers/0.4.0
modules_test_old_emulator_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_emulator_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_emulator_so_OBJECTS): released-headers/0.4.0
endif
