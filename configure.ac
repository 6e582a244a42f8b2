AC_PREREQ([2.69])
# The last release. The commit that changes this number is the next one (debian/README.md).
AC_INIT([meerkat], [0.5.0], [], [meerkat])
AC_CONFIG_SRCDIR([core/include/meerkat/plugin.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-define dist-xz parallel-tests -Wall -Wno-portability])
# Automake's step `depfiles` comes later, and would start several processes for each missing file.
AC_CONFIG_COMMANDS([empty-depfiles], [[
	mk_deps=$(sed -n 's|^include \(.*\)/.(DEPDIR)/\(.*\.Po\) .*|\1/.deps/\2|p' Makefile)
	echo "$mk_deps" | sed 's|/[^/]*$||' | uniq | xargs -r mkdir -p
	echo "$mk_deps" | xargs -r touch -a]])
AM_SILENT_RULES([yes])
# Names the tarball. Makefile.am computes it, so that a new commit needs no run of configure.
VERSION='$(build_version)'
# A release is the same file, byte for byte, whoever makes it.
am__tar='$${TAR-tar} --format=ustar --sort=name --mtime="@$(SOURCE_DATE_EPOCH)" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX -cf - "$$tardir"'

AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS
AM_PROG_AR
AC_PROG_RANLIB
AC_SYS_LARGEFILE
PKG_PROG_PKG_CONFIG

# Debian's compilers build the packages, and those before GCC 14 and clang 18 know C23 only as c2x.
save_CFLAGS=$CFLAGS
CFLAGS="$CFLAGS -std=gnu23"
AC_MSG_CHECKING([for the option of $CC that selects C23])
AC_COMPILE_IFELSE([AC_LANG_PROGRAM()], [STD_CFLAGS=-std=gnu23], [STD_CFLAGS=-std=gnu2x])
AC_MSG_RESULT([$STD_CFLAGS])
AC_SUBST([STD_CFLAGS])
CFLAGS=$save_CFLAGS

# One flag set for everything; what a folder adds stands in its Makefile.inc.
AC_ARG_ENABLE([werror], AS_HELP_STRING([--enable-werror], [warnings are errors]))
AC_ARG_ENABLE([sanitize], AS_HELP_STRING([--enable-sanitize=LIST],
	[build with sanitizers, for example address,undefined or thread]))
AC_ARG_ENABLE([fuzz], AS_HELP_STRING([--enable-fuzz],
	[build the fuzz targets with libFuzzer (needs clang)]))
AC_ARG_ENABLE([probes], AS_HELP_STRING([--disable-probes],
	[no probes for bpftrace, perf and SystemTap; they need sys/sdt.h]))
AC_ARG_WITH([systemdsystemunitdir], AS_HELP_STRING([--with-systemdsystemunitdir=DIR],
	[where the systemd unit goes]), [], [with_systemdsystemunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])

WARN_CFLAGS="-Wall -Wextra -Wformat=2 -Wvla -Wimplicit-fallthrough -Wstrict-prototypes -Wmissing-prototypes"
# Errors since GCC 14, whose users build from the same source.
WARN_CFLAGS="$WARN_CFLAGS -Werror=implicit -Werror=int-conversion -Werror=incompatible-pointer-types"
AS_IF([test "x$enable_werror" = xyes], [WARN_CFLAGS="$WARN_CFLAGS -Werror"])
HARDEN_CFLAGS="-fstack-protector-strong -fno-strict-aliasing -fno-delete-null-pointer-checks -fvisibility=hidden"
HARDEN_LDFLAGS="-Wl,-z,relro -Wl,-z,now -Wl,-z,noexecstack -Wl,--as-needed"
SAN_CFLAGS=
AS_IF([test -n "$enable_sanitize" && test "x$enable_sanitize" != xno], [
	SAN_CFLAGS="-fsanitize=$enable_sanitize -fno-omit-frame-pointer -fno-sanitize-recover=undefined"
], [
	# With -z now a PLT has no use, and it costs a jump in each call from a plugin to the core.
	case "$CFLAGS" in *-O0*) ;; *)
		HARDEN_CFLAGS="-fno-plt $HARDEN_CFLAGS"
		save_CFLAGS=$CFLAGS
		dnl Zeroed locals would double the instructions of a login, and the marks of -fcf-protection=branch
		dnl would take those of a message more than 2 % up.
		for flag in -fstack-clash-protection -fcf-protection=return -mbranch-protection=standard; do
			CFLAGS="$save_CFLAGS -Werror $flag"
			AC_MSG_CHECKING([whether $CC has $flag])
			AC_COMPILE_IFELSE([AC_LANG_PROGRAM()], [AC_MSG_RESULT([yes])
				HARDEN_CFLAGS="$HARDEN_CFLAGS $flag"], [AC_MSG_RESULT([no])])
		done
		dnl Level 3 needs gcc 12 or clang 9; glibc warns otherwise. -Wp comes after any -D of CPPFLAGS.
		CFLAGS="$save_CFLAGS -Werror -Wp,-U_FORTIFY_SOURCE,-D_FORTIFY_SOURCE=3"
		AC_MSG_CHECKING([for the highest _FORTIFY_SOURCE])
		AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <string.h>]])], [level=3], [level=2])
		AC_MSG_RESULT([$level])
		HARDEN_CFLAGS="$HARDEN_CFLAGS -Wp,-U_FORTIFY_SOURCE,-D_FORTIFY_SOURCE=$level"
		CFLAGS=$save_CFLAGS ;;
	esac
])
# The daemon's core is optimised as one; the other programs link the same objects
# one by one (gcc's are both). Not where it would only cost time.
AC_ARG_ENABLE([lto], AS_HELP_STRING([--disable-lto],
	[don't optimise the daemon across its files (gcc only; off with sanitizers and -O0)]))
LTO_CFLAGS= LTO_LDFLAGS= NO_LTO=
AS_IF([test "x$enable_lto" != xno && test -z "$enable_sanitize" && test "x$enable_fuzz" != xyes], [
	case "$CFLAGS" in
	*-O0*) ;;
	*)	save_CFLAGS=$CFLAGS
		CFLAGS="$CFLAGS -Werror -flto -ffat-lto-objects"
		AC_MSG_CHECKING([whether $CC makes objects for both kinds of linking])
		AC_LINK_IFELSE([AC_LANG_PROGRAM()], [
			AC_MSG_RESULT([yes])
			LTO_CFLAGS="-flto -ffat-lto-objects" LTO_LDFLAGS="-flto=auto" NO_LTO="-fno-lto"
		], [AC_MSG_RESULT([no])])
		CFLAGS=$save_CFLAGS ;;
	esac
])
AC_SUBST([LTO_CFLAGS]) AC_SUBST([LTO_LDFLAGS]) AC_SUBST([NO_LTO])
FUZZ_LDFLAGS=
AS_IF([test "x$enable_fuzz" = xyes], [
	SAN_CFLAGS="$SAN_CFLAGS -fsanitize=fuzzer-no-link"
	FUZZ_LDFLAGS="-fsanitize=fuzzer"
])
AC_SUBST([WARN_CFLAGS]) AC_SUBST([HARDEN_CFLAGS]) AC_SUBST([HARDEN_LDFLAGS])
AC_SUBST([SAN_CFLAGS]) AC_SUBST([FUZZ_LDFLAGS])
AM_CONDITIONAL([FUZZ], [test "x$enable_fuzz" = xyes])

PKG_CHECK_MODULES([XML], [libxml-2.0])
PKG_CHECK_MODULES([GNUTLS], [gnutls >= 3.7.2])
PKG_CHECK_MODULES([YAML], [yaml-0.1])
PKG_CHECK_MODULES([JANSSON], [jansson])
PKG_CHECK_MODULES([IDN], [libidn libidn2])
PKG_CHECK_MODULES([EVENT], [libevent_core >= 2.1])
PKG_CHECK_MODULES([SQLITE], [sqlite3])
PKG_CHECK_MODULES([ZLIB], [zlib])
PKG_CHECK_MODULES([ARCHIVE], [libarchive >= 3.3.3])
PKG_CHECK_MODULES([NETTLE], [nettle])
PKG_CHECK_MODULES([PCRE2], [libpcre2-8 >= 10.30])
PKG_CHECK_MODULES([URING], [liburing >= 2.3])
# libunistring brings no .pc file.
AC_CHECK_HEADER([unistr.h], [AC_CHECK_LIB([unistring], [u8_mbsnlen], [UNISTRING_LIBS=-lunistring])])
AS_IF([test -z "$UNISTRING_LIBS"], [AC_MSG_ERROR([libunistring was not found])])
AC_SUBST([UNISTRING_LIBS])

dnl MK_OPTIONAL(NAME, LIBRARY, WHAT-NEEDS-IT, CHECK)
dnl Adds --with-NAME, --without-NAME and the conditional HAVE_NAME. CHECK sets have_NAME=yes if it finds LIBRARY.
AC_DEFUN([MK_OPTIONAL], [
	AC_ARG_WITH([$1], [AS_HELP_STRING([--with-$1, --without-$1], [use $2 for $3 (default: if found)])],
		[], [with_$1=check])
	have_$1=no
	AS_CASE([$with_$1], [yes | check], [$4], [no], [],
		[AC_MSG_ERROR([--with-$1 takes yes, no or check; for another folder, set PKG_CONFIG_PATH])])
	AS_IF([test "$with_$1,$have_$1" = yes,no], [AC_MSG_ERROR([--with-$1 needs $2, which was not found])])
	AM_CONDITIONAL([HAVE_]m4_toupper([$1]), [test "$have_$1" = yes])
	AC_CONFIG_COMMANDS_POST([
		AS_IF([test "$with_$1,$have_$1" = check,no], [AC_MSG_WARN([no $2: building without $3])])
	])
])
dnl MK_OPTIONAL_MODULES(NAME, LIBRARY, WHAT-NEEDS-IT, PKG-CONFIG-MODULES)
AC_DEFUN([MK_OPTIONAL_MODULES],
	[MK_OPTIONAL([$1], [$2], [$3], [PKG_CHECK_MODULES(m4_toupper([$1]), [$4], [have_$1=yes], [:])])])

MK_OPTIONAL_MODULES([pgsql], [libpq 14 or newer], [the plugin pgsql], [libpq >= 14])
MK_OPTIONAL_MODULES([mysql], [libmariadb 3.1 or newer], [the plugin mysql], [libmariadb >= 3.1])
MK_OPTIONAL_MODULES([redis], [hiredis 0.14 or newer], [the plugins redis, events-redis and sessions-redis],
	[hiredis >= 0.14])
MK_OPTIONAL_MODULES([dqlite], [libdqlite 1.11 or newer], [the plugin dqlite], [dqlite >= 1.11])
MK_OPTIONAL_MODULES([ldap], [libldap 2.5 or newer], [the plugins ldap and shared-roster], [ldap >= 2.5])
MK_OPTIONAL_MODULES([unbound], [libunbound with libevent], [the plugin names], [libunbound libevent])
MK_OPTIONAL_MODULES([curl], [libcurl 7.75 or newer],
	[the plugins http-client, acme, app-push, events, filter, http-users, jwt, oauthbearer, oidc, opensearch, otel and posh],
	[libcurl >= 7.75])
have_new_curl=no
PKG_CHECK_EXISTS([libcurl >= 7.88], [have_new_curl=$have_curl])
MK_OPTIONAL([s3], [libcurl 7.88 or newer], [the plugins s3 and events-sns], [have_s3=$have_new_curl])
MK_OPTIONAL([webpush], [nettle with libcurl 7.88 or newer], [the plugin webpush],
	[PKG_CHECK_MODULES([WEBPUSH], [hogweed nettle], [have_webpush=$have_new_curl], [:])])
MK_OPTIONAL_MODULES([rabbitmq], [librabbitmq 0.8 or newer], [the plugin events-rabbitmq], [librabbitmq >= 0.8])
MK_OPTIONAL_MODULES([nats], [libnats 3.3 or newer], [the plugin events-nats], [libnats >= 3.3])
MK_OPTIONAL_MODULES([sasl], [libsasl2], [the plugin sasl], [libsasl2])
MK_OPTIONAL_MODULES([qrencode], [libqrencode], [QR codes], [libqrencode])
AS_IF([test "$have_qrencode" = yes], [QRENCODE_CFLAGS="$QRENCODE_CFLAGS -DMK_WITH_QRENCODE"])
MK_OPTIONAL_MODULES([crypt], [libcrypt], [crypt hashes in the plugin sql], [libcrypt])
MK_OPTIONAL_MODULES([argon2], [libargon2], [Argon2 hashes in the plugin sql], [libargon2])
MK_OPTIONAL_MODULES([cmocka], [cmocka], [unit tests and meerkat-storage-suite], [cmocka])
# PAM brings no .pc file.
MK_OPTIONAL([pam], [libpam 1.4 or newer], [the helper of the plugin pam],
	[AC_CHECK_HEADER([security/pam_appl.h],
		[AC_CHECK_LIB([pam], [pam_start_confdir], [have_pam=yes PAM_LIBS=-lpam])])])
AC_SUBST([PAM_LIBS])

PROBE_CPPFLAGS=
AS_IF([test "x$enable_probes" != xno],
	[AC_CHECK_HEADER([sys/sdt.h], [PROBE_CPPFLAGS=-DMK_WITH_PROBES])])
AC_SUBST([PROBE_CPPFLAGS])
AC_MSG_CHECKING([whether the simulator of the tests can be built])
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <sys/prctl.h>
#include <sys/syscall.h>]], [[return __x86_64__ + __LP64__ + __GLIBC__ + PR_SYS_DISPATCH_ON + SYS_epoll_pwait2;]])],
	[have_sim=yes], [have_sim=no])
AC_MSG_RESULT([$have_sim])
AM_CONDITIONAL([HAVE_SIM], [test "$have_sim" = yes])
AC_MSG_CHECKING([whether git has the releases, whose headers some test plugins need])
have_history=no
test -e "$srcdir/.git" &&
	git -C "$srcdir" cat-file -e "$("$srcdir/test/compat/commit.sh" 0.1.0-1)" 2>/dev/null && have_history=yes
AC_MSG_RESULT([$have_history])
AM_CONDITIONAL([HAVE_HISTORY], [test "$have_history" = yes])

WHOLE_CORE="-Wl,--whole-archive libcore.a -Wl,--no-whole-archive"
AC_SUBST([WHOLE_CORE])
WHOLE_CLUSTER="-Wl,--whole-archive libcluster.a -Wl,--no-whole-archive"
AC_SUBST([WHOLE_CLUSTER])
AC_SUBST([plugindir], ['${libdir}/meerkat/1'])
AC_CONFIG_FILES([Makefile])
AC_CONFIG_FILES([meerkat.pc:etc/meerkat.pc.in])
AC_CONFIG_FILES([meerkat-uninstalled.pc:etc/meerkat-uninstalled.pc.in])
AC_OUTPUT
AS_IF([test "x$enable_probes" = xyes && test -z "$PROBE_CPPFLAGS"],
	[AC_MSG_WARN([no sys/sdt.h (systemtap-sdt-dev): the probes are left out])])
