libcore_a_SOURCES += core/ctl/audit.c core/ctl/maker.c core/ctl/commands/domain_watch.c
pkginclude_HEADERS += core/include/meerkat/domains.h
libcore_a_SOURCES += core/ctl/cmd.c core/ctl/cmd.h core/ctl/ctl.c core/ctl/ctl.h core/ctl/json.c core/ctl/metrics.c \
	core/ctl/page.c core/ctl/result.c core/ctl/spool.c core/ctl/rights.c core/ctl/run.c core/ctl/server.h \
	core/ctl/commands/commands.c core/ctl/commands/commands.h core/ctl/commands/account.c \
	core/ctl/commands/certificate.c core/ctl/commands/descriptors.c core/ctl/commands/person.c \
	core/ctl/commands/domain.c core/ctl/commands/log.c \
	core/ctl/commands/plugin.c core/ctl/commands/server.c core/ctl/commands/session.c \
	core/ctl/commands/backup.c core/ctl/commands/backups.c core/ctl/commands/storage.c core/ctl/commands/top.c
bin_PROGRAMS += meerkatctl
meerkatctl_SOURCES = core/ctl/meerkatctl.c core/base/control.h core/base/distance.h core/base/file.c \
	core/ctl/client/complete.c core/ctl/client/download.c core/ctl/client/download.h \
	core/ctl/client/escape.c core/ctl/client/files.c core/ctl/client/files.h core/ctl/client/findings.c \
	core/ctl/client/help.c core/ctl/client/import.c core/ctl/client/join.c core/ctl/client/mongooseim.c \
	core/ctl/client/remote.c core/ctl/client/restore.c core/ctl/client/setup.c core/ctl/client/setup.h \
	core/ctl/client/setup_access.c \
	core/ctl/client/setup_files.c core/ctl/client/setup_options.c core/ctl/client/setup_service.c \
	core/ctl/client/setup_logins.c \
	core/ctl/client/setup_settings.c core/ctl/client/setup_summary.c core/ctl/client/table.c \
	core/ctl/client/tool.h core/ctl/client/top.c core/ctl/client/webchat.c
meerkatctl_CPPFLAGS = -D_GNU_SOURCE -I$(srcdir)/core -I$(srcdir)/core/include -DMK_VERSION='"$(PACKAGE_VERSION)"'
meerkatctl_CFLAGS = $(AM_CFLAGS) $(JANSSON_CFLAGS) $(GNUTLS_CFLAGS) $(ZLIB_CFLAGS)
meerkatctl_LDADD = $(JANSSON_LIBS) $(GNUTLS_LIBS) $(UNISTRING_LIBS) $(ZLIB_LIBS)
if HAVE_CURL
meerkatctl_CPPFLAGS += -DWITH_CURL
meerkatctl_CFLAGS += $(CURL_CFLAGS)
meerkatctl_LDADD += $(CURL_LIBS)
endif
dist_man_MANS += man/meerkatctl.8
libcore_a_SOURCES += core/ctl/regions.c core/ctl/regions.h
libcore_a_SOURCES += core/ctl/caller.c core/ctl/commands/scram_keys.c
libcore_a_SOURCES += core/ctl/deferred.c
libcore_a_SOURCES += core/ctl/json_numbers.c core/ctl/json_numbers.h
meerkatctl_SOURCES += core/base/network_fs.h
meerkatctl_SOURCES += core/ctl/json_numbers.c core/base/io.c core/base/utf8.c
pkginclude_HEADERS += core/include/meerkat/app_command.h
EXTRA_DIST += core/ctl/README.md

if HAVE_CMOCKA
check_PROGRAMS += core/ctl/cmd_test core/ctl/json_test
core_ctl_cmd_test_SOURCES = core/ctl/cmd_test.c
core_ctl_cmd_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_ctl_cmd_test_CFLAGS = $(TEST_CFLAGS)
core_ctl_cmd_test_LDADD = $(TEST_LIBS)
core_ctl_json_test_SOURCES = core/ctl/json_test.c
core_ctl_json_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_ctl_json_test_CFLAGS = $(TEST_CFLAGS)
core_ctl_json_test_LDADD = $(TEST_LIBS)
endif
libcore_a_SOURCES += core/ctl/commands/quarantine.c core/ctl/commands/retention.c
