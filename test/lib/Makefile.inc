# The test kit for authors of plugins (README.md). Links to the programs and the plugins make its folder look
# like a build folder, so the harness treats both alike. The links are relative, and so work under DESTDIR.
testkitdir = $(libdir)/meerkat/test
dist_testkit_SCRIPTS = test/lib/meerkat-test
dist_man_MANS += man/meerkat-test.1

devdocdir = $(datadir)/doc/meerkat-dev
dist_devdoc_DATA = test/lib/README.md plugins/JOBS.md plugins/HOOKS.md plugins/QUOTAS.md plugins/LIMITS.md
dist_devdoc_DATA += storage/BACKENDS.md
# A failure of meerkat-storage-suite names a line of this file.
suitesourcedir = $(devdocdir)/examples/storage-suite
dist_suitesource_DATA = storage/suite/suite.c

install-data-hook:
	$(MKDIR_P) "$(DESTDIR)$(testkitdir)/mk" "$(DESTDIR)$(bindir)"
	$(INSTALL_DATA) $(srcdir)/test/lib/mk/*.py "$(DESTDIR)$(testkitdir)/mk"
	ln -sfnr "$(DESTDIR)$(sbindir)/meerkatd" "$(DESTDIR)$(testkitdir)/meerkatd"
	ln -sfnr "$(DESTDIR)$(bindir)/meerkatctl" "$(DESTDIR)$(testkitdir)/meerkatctl"
	ln -sfnr "$(DESTDIR)$(plugindir)" "$(DESTDIR)$(testkitdir)/modules"
	ln -sfnr "$(DESTDIR)$(testkitdir)/meerkat-test" "$(DESTDIR)$(bindir)/meerkat-test"

uninstall-hook:
	rm -rf "$(DESTDIR)$(testkitdir)/mk"
	rm -f "$(DESTDIR)$(bindir)/meerkat-test" "$(DESTDIR)$(testkitdir)/meerkatd" \
		"$(DESTDIR)$(testkitdir)/meerkatctl" "$(DESTDIR)$(testkitdir)/modules"
