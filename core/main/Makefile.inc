libcore_a_SOURCES += core/main/app.c core/main/app.h core/main/by_hand.c core/main/calls.c \
	core/main/drain.c \
	core/main/certificates.c core/main/check.c core/main/describe.c \
	core/main/connections.c core/main/connections.h \
	core/main/installed_tables.c core/main/installed_tables.h \
	core/main/descriptors.c core/main/descriptors.h \
	core/main/follow.c core/main/handover.c core/main/handover.h core/main/inside.h core/main/later.c \
	core/main/listeners.c core/main/losses.c core/main/losses.h \
	core/main/moving.c core/main/notify.c core/main/notify.h core/main/plugins.c \
	core/main/setup_storage.c core/main/program.c core/main/reload.c core/main/restart.c core/main/setup.c core/main/storage.c \
	core/main/rejoin.c core/main/rejoin.h core/main/slow_start.c core/main/slow_start.h \
	core/main/takeover.c core/main/restore.c core/main/restore.h core/main/restore_job.c \
	core/main/restore_health.c \
	core/main/plugin_pause.c core/main/upgrade.c core/main/wanted.c
pkginclude_HEADERS += core/include/meerkat/drain.h core/include/meerkat/upgrade.h
libcore_a_SOURCES += core/main/last_run.c core/main/last_run.h
libcore_a_SOURCES += core/main/first_domain.c core/main/first_domain.h
pkginclude_HEADERS += core/include/meerkat/first_domain.h
libcore_a_SOURCES += core/main/requirements.c core/main/requirements.h
libcore_a_SOURCES += core/main/certificate_watch.c core/main/certificate_watch.h
sbin_PROGRAMS += meerkatd
meerkatd_SOURCES = core/main/main.c
meerkatd_CPPFLAGS = $(CORE_CPPFLAGS)
meerkatd_CFLAGS = $(CORE_CFLAGS)
# Plugins find the public interface in the daemon itself.
meerkatd_LDFLAGS = $(LINK_FLAGS) $(LTO_LDFLAGS) -Wl,--export-dynamic
meerkatd_LDADD = $(WHOLE_CORE) $(WHOLE_CLUSTER) $(CORE_LIBS)
meerkatd_DEPENDENCIES = libcore.a libcluster.a
libcore_a_SOURCES += core/main/diagnose.c core/main/diagnose.h
libcore_a_SOURCES += core/main/outline.c core/main/outline.h
libcore_a_SOURCES += core/main/site_settings.c core/main/site_settings.h
EXTRA_DIST += core/main/README.md

dist_man_MANS += man/meerkatd.8
nodist_man_MANS = man/meerkat.yml.5
EXTRA_DIST += man/meerkat.yml.5.in man/settings.sed
CLEANFILES += man/meerkat.yml.5 man/meerkat.yml.5.new man/settings.list man/settings.tmp

# The settings in the manual are those in the code.
man/meerkat.yml.5: meerkatd $(srcdir)/man/meerkat.yml.5.in $(srcdir)/man/settings.sed
	$(AM_V_GEN)$(MKDIR_P) man && \
	./meerkatd --settings >man/settings.list && \
	sed -E -f $(srcdir)/man/settings.sed man/settings.list >man/settings.tmp && \
	sed -e '/@SETTINGS@/r man/settings.tmp' -e '/@SETTINGS@/d' \
		$(srcdir)/man/meerkat.yml.5.in >$@.new && \
	rm man/settings.list man/settings.tmp && mv $@.new $@

# A page for each plugin, of its README and its settings.
EXTRA_DIST += man/include.awk man/plugins.sh man/readme.awk
plugin_names = $(patsubst modules/%.so,%,$(plugin_PROGRAMS))
nodist_man7_MANS = $(plugin_names:%=man/meerkat-%.7)
man/plugins.stamp: meerkatd $(plugin_PROGRAMS) $(srcdir)/man/plugins.sh $(srcdir)/man/readme.awk \
		$(srcdir)/man/include.awk $(srcdir)/man/settings.sed \
		$(wildcard $(srcdir)/*/*/README.md $(srcdir)/docs/*/*.md)
	$(AM_V_GEN)sh $(srcdir)/man/plugins.sh $(srcdir) man $(plugin_names) && touch $@
$(plugin_names:%=man/meerkat-%.7): man/plugins.stamp
CLEANFILES += man/plugins.stamp man/meerkat-*.7

if HAVE_CMOCKA
check_PROGRAMS += core/main/handover_test core/main/notify_test
core_main_handover_test_SOURCES = core/main/handover_test.c
core_main_handover_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_main_handover_test_CFLAGS = $(TEST_CFLAGS)
core_main_handover_test_LDADD = $(TEST_LIBS)
core_main_notify_test_SOURCES = core/main/notify_test.c
core_main_notify_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_main_notify_test_CFLAGS = $(TEST_CFLAGS)
core_main_notify_test_LDADD = $(TEST_LIBS)
endif
libcore_a_SOURCES += core/main/reclaim.c core/main/reclaim.h
libcore_a_SOURCES += core/main/slow_replay.c core/main/slow_replay.h
libcore_a_SOURCES += core/main/delays.c core/main/delays.h core/main/retention_clock.c core/main/retention_clock.h
