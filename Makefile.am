# One non-recursive build: each folder brings a Makefile.inc that adds to the
# lists below. Binaries land at the root of the build tree, plugins in modules/.

AUTOMAKE_OPTIONS = subdir-objects
AM_CFLAGS = $(STD_CFLAGS) -g $(WARN_CFLAGS) $(HARDEN_CFLAGS) $(SAN_CFLAGS)
LINK_FLAGS = $(HARDEN_LDFLAGS) $(SAN_CFLAGS)
AM_LDFLAGS = $(LINK_FLAGS) $(NO_LTO)

# The core sees its own folders and the public headers ...
CORE_CPPFLAGS = -D_GNU_SOURCE -I$(srcdir)/core/include -I$(srcdir)/core \
	-DMK_PLUGIN_DIR='"$(plugindir)"' -DMK_SYSCONF_DIR='"$(sysconfdir)/meerkat"' \
	-DMK_VERSION='"$(PACKAGE_VERSION)"' $(PROBE_CPPFLAGS)
CORE_CFLAGS = $(AM_CFLAGS) $(XML_CFLAGS) $(GNUTLS_CFLAGS) \
	$(YAML_CFLAGS) $(JANSSON_CFLAGS) $(IDN_CFLAGS) $(NETTLE_CFLAGS) $(URING_CFLAGS)
CORE_LIBS = $(XML_LIBS) $(GNUTLS_LIBS) $(YAML_LIBS) $(EVENT_LIBS) \
	$(JANSSON_LIBS) $(IDN_LIBS) $(NETTLE_LIBS) $(UNISTRING_LIBS) $(URING_LIBS) -ldl -lpthread
# ... everything else the public headers only.
PLUGIN_CPPFLAGS = -I$(srcdir)/core/include
PLUGIN_CFLAGS = $(AM_CFLAGS) -fPIC
PLUGIN_LINK = $(AM_LDFLAGS) -shared -Wl,-Bsymbolic
# The daemon refuses plugins that a group may write to, as it could with many a person's umask.
CCLD = umask 022; $(CC)
# A unit test of the core; of a plugin linked into a test program.
TEST_CPPFLAGS = $(CORE_CPPFLAGS) -DMK_PLUGIN_STATIC
TEST_CFLAGS = $(CORE_CFLAGS) $(CMOCKA_CFLAGS)
TEST_LIBS = libcore.a $(CORE_LIBS) $(CMOCKA_LIBS)

bin_PROGRAMS =
sbin_PROGRAMS =
plugin_PROGRAMS =
noinst_PROGRAMS =
# Not built by default: micro benchmarks.
EXTRA_PROGRAMS =
noinst_LIBRARIES = libcore.a
check_PROGRAMS =
dist_man_MANS =
EXTRA_DIST = quickstart README.md COPYING NEWS .ci/run .ci/search .ci/share rpm/README.md rpm/meerkat.rpmlintrc \
	rpm/meerkat.spec rpm/firewalld/meerkat.xml CONTRIBUTING.md SECURITY.md .clang-format .clangd .editorconfig \
	.github/workflows/test.yml
# Automake would distribute this page only from a build that has cmocka.
EXTRA_DIST += man/meerkat-storage-suite.1
# The time of all files in a release: that of the last commit, or of the release it is made from.
SOURCE_DATE_EPOCH ?= $(shell git -C $(srcdir) log -1 --format=%ct 2>/dev/null || \
	stat -c %Y $(srcdir)/configure)
CLEANFILES =
# configure ends with rm -f core && rm ... confdefs.h; our core is a folder.
DISTCLEANFILES = confdefs.h
# Fuzz targets: name_fuzz, source with LLVMFuzzerTestOneInput.
fuzz_programs =

libcore_a_SOURCES =
libcore_a_CPPFLAGS = $(CORE_CPPFLAGS)
libcore_a_CFLAGS = $(CORE_CFLAGS) $(LTO_CFLAGS) -fPIE

pkginclude_HEADERS =

include core/Makefile.inc
include cluster/Makefile.inc
include plugins/Makefile.inc
include auth/Makefile.inc
include storage/Makefile.inc
include test/Makefile.inc
include test/lib/Makefile.inc
include etc/Makefile.inc
include docs/Makefile.inc

# The version changes with each commit, so only this object has it.
build_version := $(shell $(SHELL) $(srcdir)/etc/version.sh)
version_source = const char mk_version[] = "$(build_version)";
.PHONY: new-version
build-version.c: $(shell grep -qsxF '$(version_source)' build-version.c || echo new-version)
	$(AM_V_GEN)echo '$(version_source)' >$@
build-version.o: build-version.c
	$(AM_V_CC)$(CC) $(CPPFLAGS) $(AM_CFLAGS) $(CFLAGS) -fPIE -c -o $@ build-version.c
meerkatd_DEPENDENCIES += build-version.o
meerkatd_LDADD += build-version.o
meerkatctl_LDADD += build-version.o
meerkat_bench_LDADD += build-version.o
meerkat_convert_LDADD += build-version.o
CLEANFILES += build-version.c
EXTRA_DIST += etc/version.sh etc/tarball.sh rpm/build.sh rpm/repository.sh rpm/debian.macros

# A tarball knows its version without git. Folders that are copied whole bring caches and built files along.
dist-hook:
	echo $(build_version) >$(distdir)/.tarball-version
	sed -i -e '/^Version:/s/ 0$$/ $(build_version)/' -e 's/> - 0-1$$/> - $(build_version)-1/' \
		$(distdir)/rpm/meerkat.spec
	rm -rf $(addprefix $(distdir)/,$(sim_programs) test/sim/cache)
	find $(distdir)/test \( -name __pycache__ -o -name .pytest_cache \) -prune -exec rm -rf {} +

TESTS = $(check_PROGRAMS)
if FUZZ
noinst_PROGRAMS += $(fuzz_programs)
endif
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = meerkat.pc
