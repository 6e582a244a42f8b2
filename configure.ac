AC_PREREQ([2.69])
AC_INIT([meerkat], [0.1.0], [], [meerkat])
AC_CONFIG_SRCDIR([core/include/meerkat/plugin.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-define dist-xz parallel-tests -Wall -Wno-portability])
AM_SILENT_RULES([yes])
# A release is the same file, byte for byte, whoever makes it.
am__tar='$${TAR-tar} --format=ustar --sort=name --mtime="@$(SOURCE_DATE_EPOCH)" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX -cf - "$$tardir"'

AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS
AM_PROG_AR
AC_PROG_RANLIB
AC_SYS_LARGEFILE
PKG_PROG_PKG_CONFIG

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
	case "$CFLAGS" in *-O0*) ;; *) HARDEN_CFLAGS="-D_FORTIFY_SOURCE=2 -fno-plt $HARDEN_CFLAGS" ;; esac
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
# Optional libraries: what needs them is left out where they are not.
PKG_CHECK_MODULES([PGSQL], [libpq >= 14], [have_pgsql=yes], [have_pgsql=no])
AM_CONDITIONAL([HAVE_PGSQL], [test "$have_pgsql" = yes])
PKG_CHECK_MODULES([MYSQL], [libmariadb >= 3.1], [have_mysql=yes], [have_mysql=no])
AM_CONDITIONAL([HAVE_MYSQL], [test "$have_mysql" = yes])
PKG_CHECK_MODULES([REDIS], [hiredis >= 0.14], [have_redis=yes], [have_redis=no])
AM_CONDITIONAL([HAVE_REDIS], [test "$have_redis" = yes])
PKG_CHECK_MODULES([DQLITE], [dqlite >= 1.11], [have_dqlite=yes], [have_dqlite=no])
AM_CONDITIONAL([HAVE_DQLITE], [test "$have_dqlite" = yes])
PKG_CHECK_MODULES([LDAP], [ldap >= 2.5], [have_ldap=yes], [have_ldap=no])
AM_CONDITIONAL([HAVE_LDAP], [test "$have_ldap" = yes])
PKG_CHECK_MODULES([UNBOUND], [libunbound libevent], [have_unbound=yes], [have_unbound=no])
AM_CONDITIONAL([HAVE_UNBOUND], [test "$have_unbound" = yes])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.66], [have_curl=yes], [have_curl=no])
AM_CONDITIONAL([HAVE_CURL], [test "$have_curl" = yes])
PKG_CHECK_MODULES([WEBPUSH], [hogweed nettle], [have_webpush=yes], [have_webpush=no])
PKG_CHECK_EXISTS([libcurl >= 7.88], [], [have_webpush=no])
AM_CONDITIONAL([HAVE_WEBPUSH], [test "$have_webpush" = yes])
PKG_CHECK_EXISTS([libcurl >= 7.88], [have_s3=yes], [have_s3=no])
AM_CONDITIONAL([HAVE_S3], [test "$have_s3" = yes])
PKG_CHECK_MODULES([RABBITMQ], [librabbitmq >= 0.8], [have_rabbitmq=yes], [have_rabbitmq=no])
AM_CONDITIONAL([HAVE_RABBITMQ], [test "$have_rabbitmq" = yes])
PKG_CHECK_MODULES([NATS], [libnats >= 3.3], [have_nats=yes], [have_nats=no])
AM_CONDITIONAL([HAVE_NATS], [test "$have_nats" = yes])
PKG_CHECK_MODULES([SASL], [libsasl2], [have_sasl=yes], [have_sasl=no])
AM_CONDITIONAL([HAVE_SASL], [test "$have_sasl" = yes])
PKG_CHECK_MODULES([QRENCODE], [libqrencode], [have_qrencode=yes QRENCODE_CFLAGS="$QRENCODE_CFLAGS -DMK_WITH_QRENCODE"],
	[have_qrencode=no])
PKG_CHECK_MODULES([CRYPT], [libcrypt], [have_crypt=yes], [have_crypt=no])
AM_CONDITIONAL([HAVE_CRYPT], [test "$have_crypt" = yes])
PKG_CHECK_MODULES([ARGON2], [libargon2], [have_argon2=yes], [have_argon2=no])
AM_CONDITIONAL([HAVE_ARGON2], [test "$have_argon2" = yes])
PROBE_CPPFLAGS=
AS_IF([test "x$enable_probes" != xno],
	[AC_CHECK_HEADER([sys/sdt.h], [PROBE_CPPFLAGS=-DMK_WITH_PROBES])])
AC_SUBST([PROBE_CPPFLAGS])
# PAM brings no .pc file.
have_pam=no PAM_LIBS=
AC_CHECK_HEADER([security/pam_appl.h], [
	save_LIBS=$LIBS
	AC_CHECK_LIB([pam], [pam_start_confdir], [have_pam=yes PAM_LIBS=-lpam])
	LIBS=$save_LIBS
])
AC_SUBST([PAM_LIBS])
AM_CONDITIONAL([HAVE_PAM], [test "$have_pam" = yes])
PKG_CHECK_MODULES([CMOCKA], [cmocka], [have_cmocka=yes], [have_cmocka=no])
AM_CONDITIONAL([HAVE_CMOCKA], [test "$have_cmocka" = yes])
AC_MSG_CHECKING([whether the simulator of the tests can be built])
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <sys/prctl.h>
#include <sys/syscall.h>]], [[return __x86_64__ + __LP64__ + __GLIBC__ + PR_SYS_DISPATCH_ON + SYS_epoll_pwait2;]])],
	[have_sim=yes], [have_sim=no])
AC_MSG_RESULT([$have_sim])
AM_CONDITIONAL([HAVE_SIM], [test "$have_sim" = yes])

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
AS_IF([test "$have_pgsql" = no],
	[AC_MSG_WARN([no libpq 14 or newer: the plugin pgsql is left out])])
AS_IF([test "$have_mysql" = no],
	[AC_MSG_WARN([no libmariadb 3.1 or newer: the plugin mysql is left out])])
AS_IF([test "$have_redis" = no],
	[AC_MSG_WARN([no hiredis 0.14 or newer: the plugins redis, events-redis and sessions-redis are left out])])
AS_IF([test "$have_dqlite" = no],
	[AC_MSG_WARN([no libdqlite 1.11 or newer: the plugin dqlite is left out])])
AS_IF([test "$have_ldap" = no],
	[AC_MSG_WARN([no libldap 2.5 or newer: the plugins ldap and shared-roster are left out])])
AS_IF([test "$have_unbound" = no],
	[AC_MSG_WARN([no libunbound, or no libevent: the plugin names is left out])])
AS_IF([test "$have_curl" = no],
	[AC_MSG_WARN([no libcurl: the plugins http-client, acme, app-push, events, filter, http-users, jwt, oauthbearer, opensearch, otel and posh are left out])])
AS_IF([test "$have_webpush" = no],
	[AC_MSG_WARN([no libcurl 7.88 or newer, or no nettle: the plugin webpush is left out])])
AS_IF([test "$have_s3" = no],
	[AC_MSG_WARN([no libcurl 7.88 or newer: the plugins s3 and events-sns are left out])])
AS_IF([test "$have_rabbitmq" = no],
	[AC_MSG_WARN([no librabbitmq: the plugin events-rabbitmq is left out])])
AS_IF([test "$have_nats" = no],
	[AC_MSG_WARN([no libnats 3.3 or newer: the plugin events-nats is left out])])
AS_IF([test "$have_qrencode" = no],
	[AC_MSG_WARN([no libqrencode: invitations have no QR code])])
AS_IF([test "$have_sasl" = no],
	[AC_MSG_WARN([no libsasl2: the plugin sasl is left out])])
AS_IF([test "$have_pam" = no],
	[AC_MSG_WARN([no libpam 1.4 or newer: the helper of the plugin pam is left out])])
AS_IF([test "$have_crypt" = no],
	[AC_MSG_WARN([no libcrypt: the plugin sql knows no passwords made by crypt])])
AS_IF([test "$have_argon2" = no],
	[AC_MSG_WARN([no libargon2: the plugin sql knows no passwords made by Argon2])])
