# Plugins built with the public headers of earlier versions: abi/MAJOR.MINOR/.
EXTRA_DIST += test/compat/README.md test/compat/data test/compat/story.py \
	test/compat/write.py test/compat/test_data.py test/compat/test_abi.py \
	test/compat/releases test/compat/releases.txt test/compat/all_plugins.py test/compat/write_release.py \
	test/compat/test_release.py test/compat/test_abi_1_59.py test/compat/test_mixed_cluster.py \
	test/compat/backup-2 test/compat/test_backup_2.py test/compat/test_abi_1_67.py \
	test/compat/faults.py test/compat/newer_plugins.py test/compat/two_regions.py test/compat/company.py

ABI_1_1 = test/compat/abi/1.1
ABI_1_1_CPPFLAGS = -I$(srcdir)/$(ABI_1_1)
# Each by its name: 'make dist' takes a folder with the objects that were built in it.
EXTRA_DIST += $(ABI_1_1)/notes.h $(ABI_1_1_FILES)
ABI_1_1_FILES = $(ABI_1_1)/meerkat/abi.h $(ABI_1_1)/meerkat/auth.h $(ABI_1_1)/meerkat/backend.h \
	$(ABI_1_1)/meerkat/claim.h $(ABI_1_1)/meerkat/command.h $(ABI_1_1)/meerkat/conf.h \
	$(ABI_1_1)/meerkat/hook.h $(ABI_1_1)/meerkat/iq.h $(ABI_1_1)/meerkat/jid.h $(ABI_1_1)/meerkat/log.h \
	$(ABI_1_1)/meerkat/metric.h $(ABI_1_1)/meerkat/plugin.h $(ABI_1_1)/meerkat/server.h \
	$(ABI_1_1)/meerkat/session.h $(ABI_1_1)/meerkat/slot.h $(ABI_1_1)/meerkat/stanza.h \
	$(ABI_1_1)/meerkat/store.h $(ABI_1_1)/meerkat/svc/adhoc.h $(ABI_1_1)/meerkat/svc/archive.h \
	$(ABI_1_1)/meerkat/svc/http.h $(ABI_1_1)/meerkat/svc/roster.h $(ABI_1_1)/meerkat/svc/sm.h \
	$(ABI_1_1)/meerkat/transport.h $(ABI_1_1)/meerkat/types.h $(ABI_1_1)/meerkat/xml.h

TEST_MODULES += modules-test/old-notes.so
modules_test_old_notes_so_SOURCES = test/compat/abi/1.1/notes.c
modules_test_old_notes_so_CPPFLAGS = $(ABI_1_1_CPPFLAGS)
modules_test_old_notes_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_notes_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/old-lounge.so
modules_test_old_lounge_so_SOURCES = test/compat/abi/1.1/lounge.c
modules_test_old_lounge_so_CPPFLAGS = $(ABI_1_1_CPPFLAGS)
modules_test_old_lounge_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_lounge_so_LDFLAGS = $(PLUGIN_LINK)

ABI_1_59 = test/compat/abi/1.59
EXTRA_DIST += $(ABI_1_59)/polls.h $(ABI_1_59_FILES)
ABI_1_59_FILES = $(ABI_1_59)/meerkat/abi.h $(ABI_1_59)/meerkat/auth.h $(ABI_1_59)/meerkat/backend.h \
	$(ABI_1_59)/meerkat/claim.h $(ABI_1_59)/meerkat/cluster.h $(ABI_1_59)/meerkat/command.h \
	$(ABI_1_59)/meerkat/conf.h $(ABI_1_59)/meerkat/form.h $(ABI_1_59)/meerkat/hook.h \
	$(ABI_1_59)/meerkat/iq.h $(ABI_1_59)/meerkat/jid.h $(ABI_1_59)/meerkat/json.h \
	$(ABI_1_59)/meerkat/log.h $(ABI_1_59)/meerkat/metric.h $(ABI_1_59)/meerkat/pack.h \
	$(ABI_1_59)/meerkat/plugin.h $(ABI_1_59)/meerkat/rate.h $(ABI_1_59)/meerkat/send.h \
	$(ABI_1_59)/meerkat/server.h $(ABI_1_59)/meerkat/session.h $(ABI_1_59)/meerkat/slot.h \
	$(ABI_1_59)/meerkat/stanza.h $(ABI_1_59)/meerkat/step.h $(ABI_1_59)/meerkat/store.h \
	$(ABI_1_59)/meerkat/svc/adhoc.h $(ABI_1_59)/meerkat/svc/archive.h $(ABI_1_59)/meerkat/svc/blocking.h \
	$(ABI_1_59)/meerkat/svc/caps.h $(ABI_1_59)/meerkat/svc/csi.h $(ABI_1_59)/meerkat/svc/disco.h \
	$(ABI_1_59)/meerkat/svc/events.h $(ABI_1_59)/meerkat/svc/files.h $(ABI_1_59)/meerkat/svc/http.h \
	$(ABI_1_59)/meerkat/svc/inbox.h $(ABI_1_59)/meerkat/svc/invites.h $(ABI_1_59)/meerkat/svc/logins.h \
	$(ABI_1_59)/meerkat/svc/names.h $(ABI_1_59)/meerkat/svc/offline.h $(ABI_1_59)/meerkat/svc/portable.h \
	$(ABI_1_59)/meerkat/svc/posh.h $(ABI_1_59)/meerkat/svc/presence.h $(ABI_1_59)/meerkat/svc/private.h \
	$(ABI_1_59)/meerkat/svc/pubsub.h $(ABI_1_59)/meerkat/svc/rooms.h $(ABI_1_59)/meerkat/svc/roster.h \
	$(ABI_1_59)/meerkat/svc/sm.h $(ABI_1_59)/meerkat/svc/vcard.h $(ABI_1_59)/meerkat/transport.h \
	$(ABI_1_59)/meerkat/types.h $(ABI_1_59)/meerkat/xml.h $(ABI_1_59)/meerkat/xmlstream.h

TEST_MODULES += modules-test/old-polls.so
modules_test_old_polls_so_SOURCES = test/compat/abi/1.59/polls.c
modules_test_old_polls_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_59)
modules_test_old_polls_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_polls_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/old-stamps.so
modules_test_old_stamps_so_SOURCES = test/compat/abi/1.59/stamps.c
modules_test_old_stamps_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_59)
modules_test_old_stamps_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_stamps_so_LDFLAGS = $(PLUGIN_LINK)

ABI_1_67 = test/compat/abi/1.67
# Nothing is built in this folder.
EXTRA_DIST += $(ABI_1_67)/meerkat

TEST_MODULES += modules-test/old-memos.so
modules_test_old_memos_so_SOURCES = test/compat/abi/1.67/memos.c
modules_test_old_memos_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_67)
modules_test_old_memos_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_memos_so_LDFLAGS = $(PLUGIN_LINK)

TEST_MODULES += modules-test/old-moderate.so
modules_test_old_moderate_so_SOURCES = test/compat/abi/1.67/moderate.c
modules_test_old_moderate_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_67)
modules_test_old_moderate_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_moderate_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += test/compat/test_mixed_settings.py
EXTRA_DIST += test/compat/test_mixed_caches.py test/compat/test_going_back.py \
	test/compat/test_sync_baselines.py


ABI_1_68 = test/compat/abi/1.68
EXTRA_DIST += $(ABI_1_68)/meerkat test/compat/test_abi_1_68.py test/compat/postponed.py test/compat/build.sh \
	test/compat/commit.sh

TEST_MODULES += modules-test/old-jotter.so
modules_test_old_jotter_so_SOURCES = test/compat/abi/1.68/jotter.c
modules_test_old_jotter_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_68)
modules_test_old_jotter_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_jotter_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += test/compat/test_upgrade_retention.py

ABI_1_70 = test/compat/abi/1.70
EXTRA_DIST += $(ABI_1_70)/meerkat test/compat/test_abi_1_70.py

TEST_MODULES += modules-test/old-clips.so
modules_test_old_clips_so_SOURCES = test/compat/abi/1.70/clips.c
modules_test_old_clips_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_70)
modules_test_old_clips_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_clips_so_LDFLAGS = $(PLUGIN_LINK)

ABI_1_71 = test/compat/abi/1.71
EXTRA_DIST += $(ABI_1_71)/meerkat test/compat/test_abi_1_71.py

TEST_MODULES += modules-test/old-door.so
modules_test_old_door_so_SOURCES = test/compat/abi/1.71/door.c
modules_test_old_door_so_CPPFLAGS = -I$(srcdir)/$(ABI_1_71)
modules_test_old_door_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_test_old_door_so_LDFLAGS = $(PLUGIN_LINK)

EXTRA_DIST += test/compat/released_commands.py
EXTRA_DIST += test/compat/conversations.py test/compat/expected-failures.txt test/compat/test_conversations.py
