dist_sysusers_DATA = etc/sysusers.d/meerkat.conf
sysusersdir = $(prefix)/lib/sysusers.d
dist_tmpfiles_DATA = etc/tmpfiles.d/meerkat.conf
tmpfilesdir = $(prefix)/lib/tmpfiles.d
dist_logrotate_DATA = etc/logrotate.d/meerkat
logrotatedir = $(sysconfdir)/logrotate.d
nodist_systemdsystemunit_DATA = etc/systemd/meerkat.service etc/systemd/meerkat-backup.service
dist_systemdsystemunit_DATA = etc/systemd/meerkat-backup.timer

etc/systemd/meerkat.service: $(srcdir)/etc/systemd/meerkat.service.in
etc/systemd/meerkat-backup.service: $(srcdir)/etc/systemd/meerkat-backup.service.in
etc/systemd/meerkat.service etc/systemd/meerkat-backup.service: Makefile
	$(AM_V_GEN)$(MKDIR_P) etc/systemd && \
	sed -e 's|[@]sbindir@|$(sbindir)|g' -e 's|[@]bindir@|$(bindir)|g' \
		-e 's|[@]sysconfdir@|$(sysconfdir)|g' \
		$(srcdir)/$@.in >$@

dist_bin_SCRIPTS = etc/meerkat-export-to
dist_man_MANS += man/meerkat-export-to.1
dist_sbin_SCRIPTS = etc/meerkat-backup etc/meerkat-restore-account
dist_man_MANS += man/meerkat-backup.8 man/meerkat-restore-account.8
CLEANFILES += etc/systemd/meerkat-backup.service
EXTRA_DIST += etc/systemd/meerkat-backup.service.in

# What the packages run after an upgrade.
dist_pkgdata_SCRIPTS = etc/packages/check-upgrade

# Completion of meerkatctl, as it prints it itself when it is called without a path.
nodist_bashcompletion_DATA = etc/completions/meerkatctl
bashcompletiondir = $(datadir)/bash-completion/completions
nodist_zshcompletion_DATA = etc/completions/_meerkatctl
zshcompletiondir = $(datadir)/zsh/site-functions
nodist_fishcompletion_DATA = etc/completions/meerkatctl.fish
fishcompletiondir = $(datadir)/fish/vendor_completions.d

etc/completions/meerkatctl: shell = bash
etc/completions/_meerkatctl: shell = zsh
etc/completions/meerkatctl.fish: shell = fish
etc/completions/meerkatctl etc/completions/_meerkatctl etc/completions/meerkatctl.fish: meerkatctl
	$(AM_V_GEN)$(MKDIR_P) etc/completions && \
	PATH=.:$$PATH MEERKAT_SOCKET= meerkatctl completion $(shell) >$@.new && mv $@.new $@

CLEANFILES += etc/completions/meerkatctl etc/completions/_meerkatctl \
	etc/completions/meerkatctl.fish

# What certbot runs after a renewal.
sbin_SCRIPTS = etc/meerkat-certbot
dist_man_MANS += man/meerkat-certbot.8

etc/meerkat-certbot: $(srcdir)/etc/meerkat-certbot.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && \
	sed -e 's|[@]sysconfdir@|$(sysconfdir)|g' $(srcdir)/etc/meerkat-certbot.in >$@ && \
	chmod 755 $@

CLEANFILES += etc/systemd/meerkat.service etc/meerkat-certbot
EXTRA_DIST += etc/README.md etc/meerkat.yml etc/systemd/meerkat.service.in \
	etc/meerkat-certbot.in

# An administrator's configuration is never overwritten, nor removed if changed.
install-data-local:
	$(MKDIR_P) $(DESTDIR)$(sysconfdir)/meerkat/conf.d $(DESTDIR)$(sysconfdir)/meerkat/certs
	test -f $(DESTDIR)$(sysconfdir)/meerkat/meerkat.yml || \
		$(INSTALL_DATA) $(srcdir)/etc/meerkat.yml \
			$(DESTDIR)$(sysconfdir)/meerkat/meerkat.yml
uninstall-local:
	! cmp -s $(srcdir)/etc/meerkat.yml $(DESTDIR)$(sysconfdir)/meerkat/meerkat.yml || \
		rm -f $(DESTDIR)$(sysconfdir)/meerkat/meerkat.yml

# For Grafana, over Prometheus: imported there, or provisioned from here.
dist_dashboard_DATA = etc/grafana/meerkat.json
dashboarddir = $(datadir)/meerkat/grafana
# Alerts for Prometheus, which reads them from here if its rule_files say so.
dist_rules_DATA = etc/prometheus/meerkat.rules.yml etc/prometheus/mongooseim.rules.yml
rulesdir = $(datadir)/meerkat/prometheus
EXTRA_DIST += etc/prometheus/meerkat.test.yml
# A load balancer in front of a cluster.
dist_haproxy_DATA = etc/haproxy/haproxy.cfg
haproxydir = $(datadir)/meerkat/haproxy
# To be copied to /etc/fail2ban.
dist_fail2banfilter_DATA = etc/fail2ban/filter.d/meerkat.conf
fail2banfilterdir = $(datadir)/meerkat/fail2ban/filter.d
dist_fail2banjail_DATA = etc/fail2ban/jail.d/meerkat.conf
fail2banjaildir = $(datadir)/meerkat/fail2ban/jail.d
# Only the package meerkat-turn installs these, because they take over the service of coturn.
EXTRA_DIST += etc/turn man/meerkat-turn.8 rpm/firewalld/meerkat-turn.xml
EXTRA_DIST += etc/containers

include etc/javascript/Makefile.inc
include etc/java/Makefile.inc
