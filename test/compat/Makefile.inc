EXTRA_DIST += test/compat/README.md test/compat/data test/compat/story.py \
	test/compat/write.py test/compat/test_data.py test/compat/test_abi.py \
	test/compat/releases test/compat/releases.txt test/compat/all_plugins.py test/compat/write_release.py \
	test/compat/test_release.py test/compat/test_abi_1_59.py test/compat/test_mixed_cluster.py \
	test/compat/backup-2 test/compat/test_backup_2.py test/compat/test_abi_1_67.py \
	test/compat/faults.py test/compat/newer_plugins.py test/compat/two_regions.py test/compat/company.py \
	test/compat/test_mixed_settings.py test/compat/test_mixed_caches.py test/compat/test_going_back.py \
	test/compat/test_sync_baselines.py test/compat/test_abi_1_68.py test/compat/postponed.py \
	test/compat/imported.py test/compat/build.sh test/compat/commit.sh test/compat/test_upgrade_retention.py \
	test/compat/test_abi_1_70.py test/compat/test_abi_1_71.py test/compat/test_abi_1_72.py

# The plugins of abi/MAJOR.MINOR/ are built with the public headers of their release, which come from git.
if HAVE_HISTORY
released_headers = $(addprefix released-headers/,0.1.0-1 0.1.0-2 0.1.0-3 0.1.0-4 0.2.0 0.3.0 0.4.0)
$(released_headers): released-headers/%: $(srcdir)/test/compat/releases.txt
	$(AM_V_GEN)rm -rf $@ $@.new && $(MKDIR_P) $@.new && \
		git -C $(srcdir) archive $$($(srcdir)/test/compat/commit.sh $*) core/include | \
		tar -x -C $@.new --strip-components=2 && mv $@.new $@

TEST_MODULES += modules-test/old-notes.so
modules_test_old_notes_so_SOURCES = test/compat/abi/1.1/notes.c test/compat/abi/1.1/notes.h
modules_test_old_notes_so_CPPFLAGS = -Ireleased-headers/0.1.0-1
modules_test_old_notes_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_notes_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_notes_so_OBJECTS): released-headers/0.1.0-1

TEST_MODULES += modules-test/old-lounge.so
modules_test_old_lounge_so_SOURCES = test/compat/abi/1.1/lounge.c
modules_test_old_lounge_so_CPPFLAGS = -Ireleased-headers/0.1.0-1
modules_test_old_lounge_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_lounge_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_lounge_so_OBJECTS): released-headers/0.1.0-1

TEST_MODULES += modules-test/old-polls.so
modules_test_old_polls_so_SOURCES = test/compat/abi/1.59/polls.c test/compat/abi/1.59/polls.h
modules_test_old_polls_so_CPPFLAGS = -Ireleased-headers/0.1.0-2
modules_test_old_polls_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_polls_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_polls_so_OBJECTS): released-headers/0.1.0-2

TEST_MODULES += modules-test/old-stamps.so
modules_test_old_stamps_so_SOURCES = test/compat/abi/1.59/stamps.c
modules_test_old_stamps_so_CPPFLAGS = -Ireleased-headers/0.1.0-2
modules_test_old_stamps_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_stamps_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_stamps_so_OBJECTS): released-headers/0.1.0-2

TEST_MODULES += modules-test/old-memos.so
modules_test_old_memos_so_SOURCES = test/compat/abi/1.67/memos.c
modules_test_old_memos_so_CPPFLAGS = -Ireleased-headers/0.1.0-3
modules_test_old_memos_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_memos_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_memos_so_OBJECTS): released-headers/0.1.0-3

TEST_MODULES += modules-test/old-moderate.so
modules_test_old_moderate_so_SOURCES = test/compat/abi/1.67/moderate.c
modules_test_old_moderate_so_CPPFLAGS = -Ireleased-headers/0.1.0-3
modules_test_old_moderate_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_moderate_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_moderate_so_OBJECTS): released-headers/0.1.0-3

TEST_MODULES += modules-test/old-jotter.so
modules_test_old_jotter_so_SOURCES = test/compat/abi/1.68/jotter.c
modules_test_old_jotter_so_CPPFLAGS = -Ireleased-headers/0.1.0-4
modules_test_old_jotter_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_jotter_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_jotter_so_OBJECTS): released-headers/0.1.0-4

TEST_MODULES += modules-test/old-clips.so
modules_test_old_clips_so_SOURCES = test/compat/abi/1.70/clips.c
modules_test_old_clips_so_CPPFLAGS = -Ireleased-headers/0.2.0
modules_test_old_clips_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_clips_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_clips_so_OBJECTS): released-headers/0.2.0

TEST_MODULES += modules-test/old-door.so
modules_test_old_door_so_SOURCES = test/compat/abi/1.71/door.c
modules_test_old_door_so_CPPFLAGS = -Ireleased-headers/0.3.0
modules_test_old_door_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_door_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_door_so_OBJECTS): released-headers/0.3.0

TEST_MODULES += modules-test/old-tally.so
modules_test_old_tally_so_SOURCES = test/compat/abi/1.72/tally.c
modules_test_old_tally_so_CPPFLAGS = -Ireleased-headers/0.4.0
modules_test_old_tally_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_tally_so_LDFLAGS = $(PLUGIN_LINK)
$(modules_test_old_tally_so_OBJECTS): released-headers/0.4.0
endif
