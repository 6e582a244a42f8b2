# The plugin needs no library. Its helper, which is a service of its own, needs libpam.
plugin_PROGRAMS += modules/pam.so
modules_pam_so_SOURCES = auth/pam/pam.c $(auth_helper_sources)
modules_pam_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) -D_GNU_SOURCE
modules_pam_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_pam_so_LDFLAGS = $(PLUGIN_LINK)
modules_pam_so_LDADD = -lpthread

if HAVE_PAM
sbin_PROGRAMS += meerkat-pam
meerkat_pam_SOURCES = auth/pam/meerkat-pam.c core/base/io.c
meerkat_pam_CPPFLAGS = -D_GNU_SOURCE -I$(srcdir)/core -I$(srcdir)/core/include
meerkat_pam_CFLAGS = $(AM_CFLAGS)
meerkat_pam_LDADD = $(PAM_LIBS)
dist_man_MANS += man/meerkat-pam.8

pamd_DATA = auth/pam/meerkat
pamddir = $(sysconfdir)/pam.d
pamunitdir = $(systemdsystemunitdir)
nodist_pamunit_DATA = auth/pam/meerkat-pam.service
dist_pamunit_DATA = auth/pam/meerkat-pam.socket

auth/pam/meerkat-pam.service: $(srcdir)/auth/pam/meerkat-pam.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) auth/pam && \
	sed -e 's|[@]sbindir@|$(sbindir)|g' $(srcdir)/auth/pam/meerkat-pam.service.in >$@
CLEANFILES += auth/pam/meerkat-pam.service
endif

EXTRA_DIST += auth/pam/README.md auth/pam/meerkat auth/pam/meerkat-pam.c auth/pam/meerkat-pam.service.in \
	auth/pam/meerkat-pam.socket man/meerkat-pam.8
