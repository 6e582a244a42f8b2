plugin_PROGRAMS += modules/muc.so
modules_muc_so_SOURCES = \
	plugins/muc/absence.c plugins/muc/absent.c plugins/muc/access.c plugins/muc/access.h \
	plugins/muc/activity.c plugins/muc/activity.h plugins/muc/admin.c plugins/muc/affil_list.c \
	plugins/muc/affiliation.c plugins/muc/archive.c plugins/muc/arrive.c plugins/muc/avatar.c \
	plugins/muc/catch_up.c plugins/muc/change.c plugins/muc/cluster.c plugins/muc/cluster.h \
	plugins/muc/copy.c plugins/muc/copy.h plugins/muc/ctl.c plugins/muc/ctl_fields.c \
	plugins/muc/ctl_address.c plugins/muc/ctl_address.h \
	plugins/muc/ctl_fields.h plugins/muc/direct.c plugins/muc/disco.c plugins/muc/export.c \
	plugins/muc/export.h plugins/muc/failover.c plugins/muc/fields.c plugins/muc/fields.h \
	plugins/muc/form.c plugins/muc/form.h plugins/muc/guard.c plugins/muc/hats.c plugins/muc/hats.h \
	plugins/muc/hats_commands.c plugins/muc/history.c plugins/muc/invite.c plugins/muc/join.c \
	plugins/muc/life.c plugins/muc/listing.c plugins/muc/load.c plugins/muc/mav.c plugins/muc/mav.h \
	plugins/muc/members.c plugins/muc/members.h plugins/muc/merge.c plugins/muc/message.c \
	plugins/muc/muc.c plugins/muc/nicks.c plugins/muc/nicks.h plugins/muc/notice.c plugins/muc/owner.c \
	plugins/muc/owner_workarounds.c plugins/muc/ownerless.c plugins/muc/pack.c plugins/muc/password.c \
	plugins/muc/placement.c plugins/muc/placement.h plugins/muc/portable.c plugins/muc/post.c \
	plugins/muc/presence.c plugins/muc/protocol.h plugins/muc/recent.c plugins/muc/regions.c \
	plugins/muc/register.c plugins/muc/reload.c plugins/muc/removal.c plugins/muc/replica.c \
	plugins/muc/requests.h plugins/muc/retract.c plugins/muc/room.c plugins/muc/room.h \
	plugins/muc/room_change.c plugins/muc/rules.c plugins/muc/rules.h plugins/muc/search.c \
	plugins/muc/search.h plugins/muc/search_form.c plugins/muc/seats.c plugins/muc/selfping.c \
	plugins/muc/send.c plugins/muc/service.c plugins/muc/show.c plugins/muc/show.h plugins/muc/slot.c \
	plugins/muc/slow.c plugins/muc/slow.h plugins/muc/storage.h plugins/muc/store.c \
	plugins/muc/store_activity.c plugins/muc/store_lists.c plugins/muc/store_xml.c plugins/muc/tables.c \
	plugins/muc/tables.h plugins/muc/tombstone.c plugins/muc/undecided.c plugins/muc/visit.c \
	plugins/muc/voice.c plugins/muc/watch.c plugins/muc/workarounds.c plugins/muc/workarounds.h
modules_muc_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_muc_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_muc_so_LDFLAGS = $(PLUGIN_LINK)
modules_muc_so_LDADD = $(GNUTLS_LIBS)
EXTRA_DIST += plugins/muc/README.md

if HAVE_CMOCKA
check_PROGRAMS += plugins/muc/absent_test plugins/muc/activity_test plugins/muc/copy_test plugins/muc/form_test plugins/muc/hats_test plugins/muc/mav_test \
	plugins/muc/room_test plugins/muc/rules_test plugins/muc/slow_test
plugins_muc_absent_test_SOURCES = plugins/muc/absent_test.c plugins/muc/absent.c plugins/muc/absence.c
plugins_muc_absent_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_absent_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_absent_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_inst_conf -Wl,--wrap=mk_domain_type \
	-Wl,--wrap=mk_cluster_is_open -Wl,--wrap=mk_entity_find -Wl,--wrap=mk_cluster_ask \
	-Wl,--wrap=mk_timer_start -Wl,--wrap=mk_timer_stop -Wl,--wrap=mk_turn_arena \
	-Wl,--wrap=mk_timer_left -Wl,--wrap=mk_now_usec
plugins_muc_absent_test_LDADD = $(TEST_LIBS)

plugins_muc_activity_test_SOURCES = plugins/muc/activity_test.c plugins/muc/activity.c
plugins_muc_activity_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_activity_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_activity_test_LDADD = $(TEST_LIBS)

plugins_muc_copy_test_SOURCES = plugins/muc/copy_test.c plugins/muc/copy.c
plugins_muc_copy_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_copy_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_copy_test_LDADD = $(TEST_LIBS)

plugins_muc_form_test_SOURCES = plugins/muc/form_test.c plugins/muc/fields.c plugins/muc/form.c plugins/muc/rules.c
plugins_muc_form_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_form_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_form_test_LDADD = $(TEST_LIBS)

plugins_muc_rules_test_SOURCES = plugins/muc/rules_test.c plugins/muc/rules.c
plugins_muc_rules_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_rules_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_rules_test_LDADD = $(TEST_LIBS)

plugins_muc_slow_test_SOURCES = plugins/muc/slow_test.c plugins/muc/slow.c
plugins_muc_slow_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_slow_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_slow_test_LDADD = $(TEST_LIBS)

plugins_muc_hats_test_SOURCES = plugins/muc/hats_test.c plugins/muc/hats.c
plugins_muc_hats_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_hats_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_hats_test_LDADD = $(TEST_LIBS)

plugins_muc_mav_test_SOURCES = plugins/muc/mav_test.c plugins/muc/mav.c plugins/muc/rules.c
plugins_muc_mav_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_mav_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_mav_test_LDADD = $(TEST_LIBS)

plugins_muc_room_test_SOURCES = plugins/muc/room_test.c plugins/muc/fields.c plugins/muc/form.c plugins/muc/hats.c \
	plugins/muc/mav.c plugins/muc/room.c plugins/muc/rules.c plugins/muc/slow.c \
	plugins/muc/history.c plugins/muc/seats.c plugins/muc/service.c plugins/muc/workarounds.c
plugins_muc_room_test_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_muc_room_test_CFLAGS = $(TEST_CFLAGS)
plugins_muc_room_test_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=mk_inst_conf -Wl,--wrap=mk_metric_add
plugins_muc_room_test_LDADD = $(TEST_LIBS)
endif
